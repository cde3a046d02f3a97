package certs

import (
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/streambus/streambus/internal/keystore"
	"github.com/streambus/streambus/internal/textfile"
)

// Source is a file with keys or certificates, or their text.
type Source = keystore.Source

// Secrets are the passwords of a key store and a private key.
type Secrets = keystore.Secrets

// withPasswordHint tells the user where to supply a missing password.
func withPasswordHint(err error, where string) error {
	if errors.Is(err, keystore.ErrNoPassword) {
		return fmt.Errorf("%w: %s", err, where)
	}
	return err
}

// Read returns all certificates in a file. The first line of the optional passwordFile is the password.
func Read(path, passwordFile string) ([]*x509.Certificate, error) {
	secret, err := withPasswordFile(Secrets{}, passwordFile)
	if err != nil {
		return nil, err
	}
	var p keystore.Bundle
	err = p.Read(Source{Path: path}, secret, false)
	if len(p.Certs) > 0 {
		return p.Certs, nil // an undecryptable key does not matter here
	}
	if err == nil {
		err = fmt.Errorf("%s holds %s, but no certificate", path, p.Holds())
	}
	return nil, withPasswordHint(err, "use --password-file")
}

// withPasswordFile adds the password from the first line of a file.
func withPasswordFile(s Secrets, file string) (Secrets, error) {
	if file == "" {
		return s, nil
	}
	var err error
	if s.Key, err = textfile.FirstLine(file); err != nil {
		return s, fmt.Errorf("cannot read the password file: %w", err)
	}
	if s.Store == "" {
		s.Store = s.Key
	}
	return s, nil
}
