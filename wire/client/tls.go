package client

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/streambus/streambus/internal/keystore"
	"github.com/streambus/streambus/internal/textfile"
)

// TLSFiles names the PEM files of a TLS client. All are optional.
type TLSFiles struct {
	CA         string // default: the system's trust store
	Cert, Key  string // set both or neither
	ServerName string // to verify, if it differs from the address

	Flag string // how the flags that set these begin, such as --tls; errors name them if it is set
}

// name returns what an error calls an option: its flag if there is one, and otherwise the words.
func name(flag, suffix, words string) string {
	if flag == "" {
		return words
	}
	return flag + suffix
}

// Load reads the files.
func (f TLSFiles) Load() (*tls.Config, error) {
	cert, key := name(f.Flag, "-cert", "the client certificate"), name(f.Flag, "-key", "its key")
	if (f.Cert == "") != (f.Key == "") {
		return nil, fmt.Errorf("%s and %s must be used together", cert, key)
	}
	c := &tls.Config{ServerName: f.ServerName}
	if f.CA != "" {
		c.RootCAs = x509.NewCertPool()
		if err := f.AddRoots(c.RootCAs); err != nil {
			return nil, err
		}
	}
	if f.Cert != "" {
		pair, err := f.keyPair()
		if err != nil {
			return nil, fmt.Errorf("%s %s, %s %s: %w", cert, f.Cert, key, f.Key, err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// AddRoots adds the certificates in the CA file to a pool.
func (f TLSFiles) AddRoots(pool *x509.CertPool) error {
	option := name(f.Flag, "-ca", "the CA file")
	pem, err := readPEM(f.CA)
	if err != nil {
		return fmt.Errorf("%s: %w", option, err)
	}
	if !pool.AppendCertsFromPEM(pem) {
		return fmt.Errorf("%s %s: no PEM certificate found", option, f.CA)
	}
	return nil
}

func (f TLSFiles) keyPair() (tls.Certificate, error) {
	cert, err := readPEM(f.Cert)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readPEM(f.Key)
	if err != nil {
		return tls.Certificate{}, err
	}
	if bytes.Contains(key, []byte("BEGIN ENCRYPTED PRIVATE KEY")) || bytes.Contains(key, []byte("Proc-Type: 4,ENCRYPTED")) {
		return tls.Certificate{}, errors.New("the key is encrypted: name it and its password in a --command-config file, or decrypt it with `openssl pkey -in FILE -out key.pem`")
	}
	return tls.X509KeyPair(cert, key)
}

// readPEM reads a PEM file, and says how to convert a binary one.
func readPEM(path string) ([]byte, error) {
	b, err := textfile.Read(path)
	if errors.Is(err, textfile.ErrBinary) {
		err = fmt.Errorf("%w; convert it to PEM: PKCS#12 with `openssl pkcs12 -nodes -in FILE`, DER with `openssl x509 -inform der -in FILE` "+
			"or `openssl pkey -inform der -in FILE`, and JKS first to PKCS#12 with `keytool -importkeystore`", err)
	}
	return b, err
}

// Store is a key store or trust store in PKCS#12 or JKS format, as a flag names it.
type Store struct {
	Path         string
	PasswordFile string // optional; its first line is the password, which can be empty
}

// Certificates returns the private keys with their certificates. flag is the flag that names the store, for errors.
func (s Store) Certificates(flag string) ([]tls.Certificate, error) {
	b, err := s.read(flag, false)
	if err == nil && len(b.Pairs()) == 0 {
		err = fmt.Errorf("%s %s holds %s, but needs a private key and its certificate", flag, s.Path, b.Holds())
	}
	return b.Pairs(), err
}

// Roots returns the trusted certificates. flag is as in Certificates.
func (s Store) Roots(flag string) (*x509.CertPool, error) {
	b, err := s.read(flag, true)
	if err == nil && len(b.Certs) == 0 {
		err = fmt.Errorf("%s %s holds %s, but no certificate to trust", flag, s.Path, b.Holds())
	}
	return poolOf(b.Certs), err
}

func (s Store) read(flag string, trust bool) (b keystore.Bundle, err error) {
	if s.Path == "" {
		return b, fmt.Errorf("%s-password-file needs %[1]s", flag)
	}
	var password string
	if s.PasswordFile != "" {
		if password, err = textfile.FirstLine(s.PasswordFile); err != nil {
			return b, fmt.Errorf("%s-password-file: %w", flag, err)
		}
	}
	b.Client = true
	switch err := b.Read(keystore.Source{Path: s.Path}, keystore.Secrets{Store: password, Key: password}, trust); {
	case errors.Is(err, keystore.ErrNoPassword):
		return b, fmt.Errorf("%s %w: pass %[1]s-password-file", flag, err)
	case err != nil:
		return b, fmt.Errorf("%s %w", flag, err)
	}
	return b, nil
}

func poolOf(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool
}
