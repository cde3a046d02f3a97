package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"strings"
	"time"
)

// CommonNameDialer dials with TLS, and verifies certificates as Java does: one without a DNS name in subjectAltName may
// name the host in its common name. crypto/tls has no option for that, so verifyServer replaces its verification.
func CommonNameDialer(base *tls.Config, timeout time.Duration) func(ctx context.Context, network, address string) (net.Conn, error) {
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

// verifyServer checks a server's chain, which the handshake guarantees not to be empty, and its host name
// unless host is empty.
func verifyServer(chain []*x509.Certificate, roots *x509.CertPool, host string) error {
	leaf := *chain[0]
	if !hasSAN(&leaf, host) {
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

// HostAdvice says what to do about a certificate that does not name the host.
func HostAdvice(e x509.HostnameError) string {
	if e.Certificate != nil && !hasSAN(e.Certificate, e.Host) {
		lacks := "subjectAltName"
		if len(e.Certificate.IPAddresses) > 0 {
			lacks = "DNS name in its subjectAltName"
		}
		return fmt.Sprintf("the certificate has no %s: --tls-allow-cn accepts its common name, %q", lacks, e.Certificate.Subject.CommonName)
	}
	return "connect by a name in the certificate, or set the expected name with --tls-server-name"
}

// hasSAN reports whether a certificate has a subjectAltName that takes precedence over its common name. For a host name,
// addresses do not.
func hasSAN(c *x509.Certificate, host string) bool {
	return len(c.DNSNames) > 0 || len(c.IPAddresses) > 0 && net.ParseIP(host) != nil
}
