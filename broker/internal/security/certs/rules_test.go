package certs

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net/url"
	"strings"
	"testing"
	"time"
)

// mappingListener is a server that maps client certificates.
type mappingListener struct {
	plainPeer
	rules Rules
}

func (l mappingListener) server() *tls.Config {
	return l.id.Config(Settings{Auth: tls.RequireAndVerifyClientCert, Rules: &l.rules})
}

func TestAlternativeNamesAsPrincipals(t *testing.T) {
	const spiffe = "spiffe://example.org/ns/shop/sa/cart"
	uri, err := url.Parse(spiffe)
	if err != nil {
		t.Fatal(err)
	}
	ca := newCA(t, time.Hour)
	server := brokerIdentity(t, ca, ca)
	for _, tc := range []struct{ rules, commonName, want string }{
		{"DEFAULT", "alice", "CN=alice"},
		{"DEFAULT", "", ""},
		{"", "", ""},
		{"RULE:^$/nobody/", "", "nobody"},
		{"DEFAULT,URI", "alice", "CN=alice"},
		{"DEFAULT,URI", "", spiffe},
		{"RULE:(.*)/$1/L,URI", "", spiffe},
		{"RULE:.*//,URI", "alice", ""},
		{"URI,DEFAULT", "alice", spiffe},
		{`URI:spiffe:\/\/example\.org\/ns\/(.+)\/sa\/(.+)/$1.$2/U`, "", "SHOP.CART"},
		{`URI:spiffe:\/\/example\.org/x/`, "", ""},
		{`URI:spiffe:\/\/other\.org\/(.*)/$1/, DNS`, "", "cart"},
		{`DNS:(.*)\.svc/$1/`, "", "cart.shop"},
		{`RULE:(spiffe.*)/$1/,DNS:CN=(.*)/$1/`, "alice", ""},
	} {
		rules, err := ParseRules(tc.rules)
		if err != nil {
			t.Fatal(err)
		}
		leaf, err := newPair(&x509.Certificate{Subject: pkix.Name{CommonName: tc.commonName}, URIs: []*url.URL{uri},
			DNSNames: []string{"cart", "cart.shop.svc"}, NotAfter: ca.cert.NotAfter}, ca, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		client := &Identity{Certificate: tls.Certificate{Certificate: [][]byte{leaf.cert.Raw}, PrivateKey: leaf.key}, Trusted: server.Trusted}
		state, err := handshake(t, plainPeer{client}, mappingListener{plainPeer{server}, rules}, 0)
		if tc.want == "" {
			if err == nil || !strings.Contains(err.Error(), "no rule") || tc.commonName == "" && !strings.Contains(err.Error(), spiffe) {
				t.Errorf("%s, CN %q: %v, want a refusal", tc.rules, tc.commonName, err)
			}
		} else if user, _ := rules.User(state); err != nil || user != tc.want {
			t.Errorf("%s, CN %q: %q, %v; want %q", tc.rules, tc.commonName, user, err, tc.want)
		}
	}
	for _, bad := range []string{"URI:x", "URIS", "DNS:(/x/", "EMAIL"} {
		if _, err := ParseRules(bad); err == nil {
			t.Errorf("%s is accepted", bad)
		}
	}
}
