package admin

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"strings"
	"time"
)

// commonNameDialer dials with TLS, and verifies certificates as Java does: one without subjectAltName may name the host
// in its common name. crypto/tls has no option for that, so verifyServer replaces its verification.
func commonNameDialer(base *tls.Config, timeout time.Duration) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conf := base.Clone()
		if conf.ServerName == "" {
			host, _, err := net.SplitHostPort(address)
			if err != nil {
				return nil, err
			}
			conf.ServerName = host
		}
		conf.InsecureSkipVerify = true
		conf.VerifyConnection = func(s tls.ConnectionState) error {
			return verifyServer(s.PeerCertificates, conf.RootCAs, conf.ServerName)
		}
		return (&tls.Dialer{NetDialer: &net.Dialer{Timeout: timeout}, Config: conf}).DialContext(ctx, network, address)
	}
}

// verifyServer checks a server's chain, which the handshake guarantees not to be empty, and its host name.
func verifyServer(chain []*x509.Certificate, roots *x509.CertPool, host string) error {
	leaf := *chain[0]
	if !hasSAN(&leaf) {
		// The chain is verified as if the common name were a subjectAltName, so wildcards work as usual.
		if ip := net.ParseIP(leaf.Subject.CommonName); ip != nil {
			leaf.IPAddresses = []net.IP{ip}
		} else {
			leaf.DNSNames = []string{strings.ToLower(leaf.Subject.CommonName)}
		}
	}
	o := x509.VerifyOptions{DNSName: host, Roots: roots, Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := leaf.Verify(o)
	return err
}

func hasSAN(c *x509.Certificate) bool { return len(c.DNSNames)+len(c.IPAddresses) > 0 }
