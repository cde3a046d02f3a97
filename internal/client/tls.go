package client

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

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
		return tls.Certificate{}, errors.New("the key is encrypted, which only the broker supports: decrypt it with `openssl pkey -in FILE -out key.pem`")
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
