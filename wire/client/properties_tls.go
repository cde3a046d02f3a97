package client

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/streambus/streambus/internal/keystore"
)

const byFlag = "a flag overrides it"

// SecureTLS sets s.TLS from the file, and keeps what flags have already put there. It reads the stores.
func (p *Properties) SecureTLS(s *Security) (err error) {
	protocol := p.Take("security.protocol")
	if !strings.HasSuffix(protocol, "SSL") {
		p.ignoreGroup(TLS, "security.protocol does not use TLS")
		if s.TLS != nil {
			p.Qualify("security.protocol", "with TLS, which a flag adds")
		}
		return nil
	}
	c := cmp.Or(s.TLS, &tls.Config{}).Clone()
	if c.RootCAs == nil {
		if c.RootCAs, err = p.roots(); err != nil {
			return err
		}
	}
	if len(c.Certificates) == 0 {
		if c.Certificates, err = p.certificates(); err != nil {
			return err
		}
	}
	if err := p.limitVersions(c); err != nil {
		return err
	}
	p.Take("enable.ssl.certificate.verification")
	// Both Java and librdkafka fall back to the common name.
	s.TLS, s.AllowCommonName = c, true
	if c.ServerName == "" && p.Take("ssl.endpoint.identification.algorithm") == "none" {
		s.AllowCommonName, c.InsecureSkipVerify = false, true
		c.VerifyConnection = func(s tls.ConnectionState) error { return verifyServer(s.PeerCertificates, c.RootCAs, "") }
	}
	p.ignoreGroup(TLS, byFlag)
	return nil
}

func (p *Properties) limitVersions(c *tls.Config) error {
	enabled := cmp.Or(p.Take("ssl.enabled.protocols"), "TLSv1.2,TLSv1.3")
	v12, v13 := strings.Contains(enabled, "TLSv1.2"), p.Take("ssl.protocol") != "TLSv1.2" && strings.Contains(enabled, "TLSv1.3")
	switch {
	case !v12 && !v13:
		return p.refuse("ssl.enabled.protocols", "must include TLSv1.2, or TLSv1.3 if ssl.protocol allows that")
	case !v12:
		c.MinVersion = tls.VersionTLS13
	case !v13:
		c.MaxVersion = tls.VersionTLS12
	}
	return nil
}

// readSources collects the content of the files and inline PEM that the properties name. last is the last property that
// has a value, or "" if none does.
func (p *Properties) readSources(secret keystore.Secrets, trust bool, passwords string, names ...string) (b keystore.Bundle, last string, err error) {
	b.Client, b.SkipInvalid = true, true
	for _, name := range names {
		value := p.Take(name)
		if value == "" || strings.HasSuffix(name, ".ca.location") && value == "probe" { // librdkafka's word for the system's CAs
			continue
		}
		last = name
		sources := []keystore.Source{{Text: value}}
		if strings.HasSuffix(name, ".location") && !strings.Contains(value, "-----") { // errors would quote PEM as a path
			sources = filesAt(value, trust)
		}
		before := len(b.Skipped)
		for _, source := range sources {
			switch err := b.Read(source, secret, trust); {
			case err == nil:
			case source.Path != "" && source.Path != value: // OpenSSL opens only the files of a directory that it needs
				b.Skipped = append(b.Skipped, "a file that cannot be used ("+source.Path+")")
			case errors.Is(err, keystore.ErrNoPassword):
				return b, last, p.refuse(name, "%v: set %s", err, passwords)
			default:
				return b, last, p.refuse(name, "%v", err)
			}
		}
		if skipped := b.Skipped[before:]; len(skipped) == 1 {
			p.omit(name, skipped[0])
		} else if len(skipped) > 1 {
			p.omit(name, fmt.Sprintf("%s and %d more", skipped[0], len(skipped)-1))
		}
	}
	return b, last, nil
}

// certificateFile matches the names of certificates in a directory. OpenSSL numbers those whose subjects have one hash.
var certificateFile = regexp.MustCompile(`\.(pem|crt|[0-9])$`)

// filesAt returns the file at a path. For trusted certificates, the path may be a directory, as for OpenSSL.
func filesAt(path string, trust bool) (list []keystore.Source) {
	entries, _ := os.ReadDir(path) // reading the path as a file reports any error
	for _, e := range entries {
		if trust && certificateFile.MatchString(e.Name()) {
			list = append(list, keystore.Source{Path: filepath.Join(path, e.Name())})
		}
	}
	if list == nil {
		return []keystore.Source{{Path: path}}
	}
	return list
}

// roots returns the trusted certificates, or nil for those of the system.
func (p *Properties) roots() (*x509.CertPool, error) {
	p.Take("ssl.truststore.type") // as in Java, the content decides between JKS and PKCS#12
	b, name, err := p.readSources(keystore.Secrets{Store: p.Take("ssl.truststore.password")}, true, "ssl.truststore.password",
		"ssl.truststore.location", "ssl.truststore.certificates", "ssl.ca.location", "ssl.ca.pem")
	switch {
	case err != nil:
		return nil, err
	case name == "":
		p.Ignore("the file names no trust store", "ssl.truststore.type", "ssl.truststore.password")
		return nil, nil
	case len(b.Certs) == 0:
		return nil, p.refuse(name, "holds %s, but no certificate to trust", b.Holds())
	}
	return poolOf(b.Certs), nil
}

// certificates returns the client's keys with their certificates.
func (p *Properties) certificates() ([]tls.Certificate, error) {
	p.Take("ssl.keystore.type")
	secret := keystore.Secrets{Store: p.Take("ssl.keystore.password"), Key: p.Take("ssl.key.password")}
	b, name, err := p.readSources(secret, false, "ssl.keystore.password for a store, or ssl.key.password for a key",
		"ssl.keystore.certificate.chain", "ssl.certificate.location", "ssl.certificate.pem",
		"ssl.keystore.location", "ssl.keystore.key", "ssl.key.location", "ssl.key.pem")
	pairs := b.Pairs()
	switch {
	case err != nil:
		return nil, err
	case name == "":
		p.Ignore("the file names no key store", "ssl.keystore.type", "ssl.keystore.password", "ssl.key.password")
	case len(pairs) == 0:
		return nil, p.refuse(name, "needs a private key and the certificate that matches it; found %s", b.Holds())
	}
	return pairs, nil
}
