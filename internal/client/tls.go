package client

import (
	"crypto/tls"
	"crypto/x509"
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
	pem, err := textfile.Read(f.CA)
	if err != nil {
		return fmt.Errorf("%s: %w", option, err)
	}
	if !pool.AppendCertsFromPEM(pem) {
		return fmt.Errorf("%s %s: no PEM certificate found", option, f.CA)
	}
	return nil
}

func (f TLSFiles) keyPair() (tls.Certificate, error) {
	cert, err := textfile.Read(f.Cert)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := textfile.Read(f.Key)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
