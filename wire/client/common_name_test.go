package client

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestCommonName(t *testing.T) {
	t.Parallel()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	issue := func(c, parent *x509.Certificate) *x509.Certificate {
		c.SerialNumber, c.NotAfter = big.NewInt(1), time.Now().Add(time.Hour)
		der, err := x509.CreateCertificate(nil, c, parent, public, private)
		if err == nil {
			c, err = x509.ParseCertificate(der)
		}
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	ca := &x509.Certificate{Subject: pkix.Name{CommonName: "CA"}, IsCA: true, BasicConstraintsValid: true}
	ca = issue(ca, ca)
	roots := x509.NewCertPool()
	roots.AddCert(ca)
	for name, c := range map[string]struct {
		cn, serverName string
		sans           []string
		roots          *x509.CertPool
		refusal        string
	}{
		"the host":          {cn: "Kafka1", serverName: "kafka1", roots: roots},
		"the address":       {cn: "127.0.0.1", roots: roots},
		"another host":      {cn: "kafka2", serverName: "kafka1", roots: roots, refusal: "not kafka1"},
		"another address":   {cn: "kafka1", roots: roots, refusal: "127.0.0.1"},
		"a SAN comes first": {cn: "kafka1", serverName: "kafka1", sans: []string{"kafka2"}, roots: roots, refusal: "not kafka1"},
		"an unknown CA":     {cn: "kafka1", serverName: "kafka1", roots: x509.NewCertPool(), refusal: "unknown authority"},
	} {
		leaf := issue(&x509.Certificate{Subject: pkix.Name{CommonName: c.cn}, DNSNames: c.sans}, ca)
		server := httptest.NewUnstartedServer(nil)
		server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{leaf.Raw}, PrivateKey: private}}}
		server.StartTLS()
		dial := CommonNameDialer(&tls.Config{RootCAs: c.roots, ServerName: c.serverName}, time.Minute)
		conn, err := dial(t.Context(), "tcp", server.Listener.Addr().String())
		if err == nil {
			conn.Close()
		}
		server.Close()
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s: %v", name, err)
		}
		if hint := HostAdvice(x509.HostnameError{Certificate: leaf, Host: "kafka1"}); strings.Contains(hint, "--tls-allow-cn") != (c.sans == nil) {
			t.Errorf("%s: the advice without the option is %q", name, hint)
		}
	}
}
