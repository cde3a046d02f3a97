package certs

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// Peers decides which certificates belong to brokers of the cluster. The CA's signature alone does not show that,
// because one CA often signs applications and web servers too. Any goroutine may use it.
type Peers struct {
	Own        func() *x509.Certificate   // this broker's current certificate
	Former     func() []*x509.Certificate // its certificates from replaced CAs, which others may still share; may be nil
	Hosts      func() []string            // current inter-broker hosts; "*.domain" is any host directly in that domain
	SuperUsers []string                   // principals
	Mapping    Rules                      // from a certificate to a principal's name
	OnUnknown  func()                     // called when Admit refuses a server's certificate, which may be a broker's; may be nil

	dialed sync.Map // public keys that Dialed has recorded
}

// ErrNotBroker reports a trusted certificate that does not identify a broker.
var ErrNotBroker = errors.New("the inter-broker listener admits brokers only")

// Dialed records the verified certificate of a broker that this broker has connected to. A broker with empty or stale
// metadata learns the controller's address from its peers, and must admit that controller to receive the metadata.
func (p *Peers) Dialed(leaf *x509.Certificate) {
	p.dialed.Store(string(leaf.RawSubjectPublicKeyInfo), true)
}

// Admit checks that a certificate with a verified chain identifies a broker. Errors: ErrNotBroker.
func (p *Peers) Admit(leaf *x509.Certificate) error {
	if !IsFor(leaf, x509.ExtKeyUsageServerAuth) {
		return fmt.Errorf("%w, and the certificate of %q lacks the extended key usage serverAuth: clients connect to another port",
			ErrNotBroker, nameOf(leaf))
	}
	if _, dialed := p.dialed.Load(string(leaf.RawSubjectPublicKeyInfo)); dialed || sameOwner(leaf, p.Own()) || p.Listed(leaf) {
		return nil
	}
	if p.Former != nil && slices.ContainsFunc(p.Former(), func(own *x509.Certificate) bool { return sameOwner(leaf, own) }) {
		return nil
	}
	if p.OnUnknown != nil {
		p.OnUnknown()
	}
	return fmt.Errorf("%w, and the certificate of %q (for %s) names no known broker host; if this is a new broker, run "+
		"`streambus config set --all-brokers inter.broker.allowed.hosts=HOST`; clients connect to another port",
		ErrNotBroker, nameOf(leaf), strings.Join(Hosts(leaf), ", "))
}

// Listed reports whether a certificate is valid for one of Hosts or belongs to a super user.
func (p *Peers) Listed(leaf *x509.Certificate) bool {
	if slices.ContainsFunc(p.Hosts(), func(host string) bool { return validFor(leaf, host) }) {
		return true
	}
	user, _, err := p.Mapping.Map(leaf)
	return err == nil && slices.Contains(p.SuperUsers, "User:"+user)
}

// sameOwner reports whether two certificates have the same key or subject, as a shared certificate does before and
// after a renewal. A subject without a common name, such as O=Example, does not identify an owner.
func sameOwner(a, b *x509.Certificate) bool {
	return bytes.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo) ||
		a.Subject.CommonName != "" && bytes.Equal(a.RawSubject, b.RawSubject)
}

func validFor(leaf *x509.Certificate, host string) bool {
	domain, wildcard := strings.CutPrefix(host, "*.")
	if !wildcard {
		return leaf.VerifyHostname(host) == nil
	}
	return slices.ContainsFunc(leaf.DNSNames, func(name string) bool {
		_, parent, _ := strings.Cut(name, ".")
		return strings.EqualFold(parent, domain)
	})
}
