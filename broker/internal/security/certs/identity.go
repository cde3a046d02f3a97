package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/keystore"
)

// Files locates a server's key and certificates.
type Files struct {
	Identity []Source // key and chain, in one or several files
	Format   string   // declared type of Identity: PEM, PKCS12 or JKS; "" to detect it
	Secrets  Secrets
	KeyFile  string // optional; its first line is Secrets.Key

	Trust       []Source // CAs for client certificates; if empty, none is accepted
	TrustFormat string
	TrustSecret string

	Hosts []string // advertised to clients
	Peers bool     // the certificate is also used between brokers
}

// Identity is a server's certificate chain and trusted CAs.
type Identity struct {
	Certificate tls.Certificate // with its Leaf
	Chain       []*x509.Certificate
	Trusted     []*x509.Certificate
	Warnings    []string

	rejections []string          // the Warnings that predict rejection by clients or brokers
	anchor     *x509.Certificate // with Files.Peers, the trusted CA that verifies Chain; nil if none does
	password   string            // of the private key's file
}

// Load reads and validates all files. Errors name the file, what it holds, and the fix.
func Load(f Files, now time.Time) (*Identity, error) {
	secret, err := withPasswordFile(f.Secrets, f.KeyFile)
	if err != nil {
		return nil, err
	}
	var p keystore.Bundle
	out := &Identity{password: cmp.Or(secret.Key, secret.Store)}
	for _, s := range f.Identity {
		before := len(p.Keys)
		if err := p.Read(s, secret, false); err != nil {
			return nil, withPasswordHint(err, "set ssl.key.password.file")
		}
		if err := sameFormat(f.Format, p.Format, s); err != nil {
			return nil, err
		}
		if len(p.Keys) > before {
			out.Warnings = append(out.Warnings, warnIfReadable(s)...)
		}
	}
	names := make([]string, len(f.Identity))
	for i, s := range f.Identity {
		names[i] = s.String()
	}
	if err := out.assemble(&p, strings.Join(names, " and ")); err != nil {
		return nil, err
	}
	if err := out.check(f.Hosts, now); err != nil {
		return nil, err
	}
	if err := out.trust(f); err != nil {
		return nil, err
	}
	if f.Peers {
		out.anchor = out.findAnchor(now)
		out.rejections = append(out.rejections, out.peerWarnings()...)
	}
	out.Warnings = append(out.Warnings, out.rejections...)
	return out, nil
}

func (id *Identity) trust(f Files) error {
	var p keystore.Bundle
	for _, s := range f.Trust {
		if err := p.Read(s, Secrets{Store: f.TrustSecret}, true); err != nil {
			return withPasswordHint(err, "ssl.truststore.password")
		}
		if err := sameFormat(f.TrustFormat, p.Format, s); err != nil {
			return err
		}
		if len(p.Certs) == 0 {
			return fmt.Errorf("%s holds %s, but no certificate to trust", s, p.Holds())
		}
	}
	id.Trusted = p.Certs
	for _, skipped := range slices.Compact(p.Skipped) {
		id.Warnings = append(id.Warnings, "the trust store has "+skipped+", which is not trusted")
	}
	return nil
}

// sameFormat checks a file's declared type against the detected one. Many .jks files are PKCS#12: keytool has written
// that format since Java 9, and Java accepts it under either type.
func sameFormat(declared, detected string, s Source) error {
	if declared == "" || strings.EqualFold(declared, detected) || strings.EqualFold(declared, "JKS") && detected == "PKCS12" {
		return nil
	}
	return fmt.Errorf("%s is %s, but its type is configured as %s: remove the type setting", s, detected, strings.ToUpper(declared))
}

// warnIfReadable warns of a private key that other users can read. It is not an error, because Kubernetes mounts
// secrets that way.
func warnIfReadable(s Source) []string {
	if s.Path == "" {
		return nil
	}
	info, err := os.Stat(s.Path)
	if err != nil || info.Mode().Perm()&0o077 == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the private key in %s is readable by other users: chmod 600 %s", s.Path, keystore.ShellQuote(s.Path))}
}

// assemble finds the certificate that matches the key and builds its chain.
func (id *Identity) assemble(p *keystore.Bundle, files string) error {
	switch {
	case len(p.Keys) == 0:
		return fmt.Errorf("%s: it holds %s, but no private key", files, p.Holds())
	case len(p.Certs) == 0:
		return fmt.Errorf("%s: it holds %s, but no certificate", files, p.Holds())
	}
	var key crypto.Signer
	var leaf *x509.Certificate
	for _, k := range p.Keys {
		for _, c := range p.Certs {
			switch {
			case !keystore.SamePublic(c.PublicKey, k.Public()):
			case key != nil && key != k:
				return fmt.Errorf("%s: it holds %s; keep only one key and its certificates", files, p.Holds())
			case leaf == nil || c.NotAfter.After(leaf.NotAfter): // a renewed certificate may reuse the key
				key, leaf = k, c
			}
		}
	}
	if leaf == nil {
		return fmt.Errorf("%s: the private key does not match the certificate of %s: %w", files, nameOf(p.Certs[0]), errMismatch)
	}
	id.Chain = keystore.Chain(leaf, p.Certs)
	id.Certificate = tls.Certificate{PrivateKey: key, Leaf: leaf}
	for _, c := range id.Chain {
		id.Certificate.Certificate = append(id.Certificate.Certificate, c.Raw)
	}
	for _, c := range p.Certs {
		if !slices.ContainsFunc(id.Chain, c.Equal) {
			id.Warnings = append(id.Warnings,
				fmt.Sprintf("%s: the certificate of %s is not part of the chain and is not sent", files, nameOf(c)))
		}
	}
	if len(id.Chain) == 1 && len(leaf.IssuingCertificateURL) > 0 && !selfSigned(leaf) {
		id.Warnings = append(id.Warnings, fmt.Sprintf("%s: the issuer certificate %s is missing, so clients may not trust the chain; "+
			"use the file with the full chain (fullchain.pem)", files, leaf.Issuer.CommonName))
	}
	return nil
}

// errMismatch reports a key that matches no certificate, as happens while two files are being replaced.
var errMismatch = errors.New("use the key with which the certificate was requested")

func nameOf(c *x509.Certificate) string {
	name, err := Name(c.RawSubject)
	if err != nil || name == "" {
		return "serial number " + c.SerialNumber.String()
	}
	return name
}

func selfSigned(c *x509.Certificate) bool { return bytes.Equal(c.RawIssuer, c.RawSubject) }

// check rejects a certificate that no client would accept, and warns of one that most would reject.
func (id *Identity) check(hosts []string, now time.Time) error {
	for _, c := range id.Chain {
		if err := checkValidity(c, now); err != nil {
			return err
		}
	}
	leaf := id.Certificate.Leaf
	var missing []string
	for _, h := range hosts {
		if leaf.VerifyHostname(h) != nil && !slices.Contains(missing, h) {
			missing = append(missing, h)
		}
	}
	if len(missing) > 0 {
		id.rejections = append(id.rejections,
			fmt.Sprintf("the advertised host %s is not in the certificate of %s (valid for %s): most clients will reject it",
				strings.Join(missing, " and "), nameOf(leaf), strings.Join(Hosts(leaf), ", ")))
	}
	if len(leaf.ExtKeyUsage) > 0 && !IsFor(leaf, x509.ExtKeyUsageServerAuth) {
		id.rejections = append(id.rejections,
			fmt.Sprintf("the certificate of %s lacks the extended key usage serverAuth: clients will reject it", nameOf(leaf)))
	}
	return nil
}

// IsFor reports whether a certificate lists an extended key usage. A certificate that lists none is valid for any, but
// does not distinguish a broker from a client, so IsFor returns false.
func IsFor(c *x509.Certificate, use x509.ExtKeyUsage) bool {
	return slices.Contains(c.ExtKeyUsage, use) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// peerWarnings lists the reasons why other brokers would reject the certificate as a client certificate.
func (id *Identity) peerWarnings() (warnings []string) {
	leaf := id.Certificate.Leaf
	if !IsFor(leaf, x509.ExtKeyUsageServerAuth) || !IsFor(leaf, x509.ExtKeyUsageClientAuth) {
		warnings = append(warnings,
			fmt.Sprintf("the certificate of %s needs the extended key usages serverAuth and clientAuth for inter-broker mTLS: other brokers will reject it", nameOf(leaf)))
	}
	if id.anchor == nil {
		warnings = append(warnings,
			fmt.Sprintf("the certificate of %s is not signed by a trusted CA (tls.ca.file, ssl.truststore.location): brokers with the same CAs will reject it", nameOf(leaf)))
	}
	return warnings
}

// findAnchor returns the trusted CA that verifies the identity's own chain for the longest time, or nil.
func (id *Identity) findAnchor(now time.Time) (anchor *x509.Certificate) {
	chains, _ := id.Certificate.Leaf.Verify(x509.VerifyOptions{Roots: Pool(id.Trusted), Intermediates: Pool(id.Chain[1:]),
		CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	for _, chain := range chains {
		if ca := chain[len(chain)-1]; anchor == nil || ca.NotAfter.After(anchor.NotAfter) {
			anchor = ca
		}
	}
	return anchor
}

// Pool returns a pool of these certificates. It is never nil, which would select the system's CAs.
func Pool(all []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range all {
		pool.AddCert(c)
	}
	return pool
}

// Expired returns an error if handshakes fail because a certificate has expired: one of the chain, the CA with which
// brokers verify that chain, or every trusted CA. One expired CA among several breaks only its own clients.
func (id *Identity) Expired(now time.Time) error {
	expired := func(c *x509.Certificate) bool { return now.After(c.NotAfter) }
	describe := func(what string, c *x509.Certificate) error {
		return fmt.Errorf("%s %s expired at %s", what, nameOf(c), c.NotAfter.UTC().Format(time.RFC3339))
	}
	if i := slices.IndexFunc(id.Chain, expired); i >= 0 {
		return describe("the certificate of", id.Chain[i])
	}
	if id.anchor != nil && expired(id.anchor) {
		return describe("the certificate of the CA", id.anchor)
	}
	if len(id.Trusted) > 0 && !slices.ContainsFunc(id.Trusted, func(c *x509.Certificate) bool { return !expired(c) }) {
		return describe("no trusted CA is valid: the certificate of", id.Trusted[0])
	}
	return nil
}

func checkValidity(c *x509.Certificate, now time.Time) error {
	switch {
	case now.After(c.NotAfter):
		return fmt.Errorf("the certificate of %s expired on %s: renew it", nameOf(c), day(c.NotAfter))
	case now.Before(c.NotBefore):
		return fmt.Errorf("the certificate of %s is not valid before %s: check this machine's clock", nameOf(c),
			c.NotBefore.UTC().Format(time.RFC3339))
	}
	return nil
}

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// Hosts returns the DNS names and IP addresses for which a certificate is valid.
func Hosts(c *x509.Certificate) []string {
	out := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		out = append(out, ip.String())
	}
	if len(out) == 0 {
		return []string{"no host"}
	}
	return out
}
