package certs

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
)

// Settings are what a server may choose of TLS.
type Settings struct {
	Versions []string // Kafka's words; none: both that there are
	Suites   []string // IANA's names, of TLS 1.2: nobody may choose those of 1.3; none: Go's
	Auth     tls.ClientAuthType
	Rules    *Rules // by which a client's certificate must make a user; nil: it says nothing of who the client is
}

var versions = map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}

// CheckVersions says what would be right of a list of versions; "": nothing is wrong.
func CheckVersions(names []string) string {
	for _, n := range names {
		if versions[n] == 0 {
			return fmt.Sprintf("%s is not served: it must list TLSv1.2, TLSv1.3 or both", n)
		}
	}
	return ""
}

// CheckSuites does so for a list of cipher suites.
func CheckSuites(names []string) string {
	if _, unknown := suites(names); unknown != "" {
		return fmt.Sprintf("%s is not served; these are, beside those of TLS 1.3, which are always on: %s", unknown, strings.Join(served(), ", "))
	}
	return ""
}

// CheckSuitesFor checks valid cipher suites against the enabled versions. Go cannot restrict the suites of TLS 1.3, so
// the warning says when a list tries to.
func CheckSuitesFor(names, enabled []string) (fault, warning string) {
	on := func(version string) bool { return len(enabled) == 0 || slices.Contains(enabled, version) }
	tls12, _ := suites(names)
	if len(names) == 0 {
		return "", ""
	} else if on("TLSv1.2") && len(tls12) == 0 {
		return "it names suites of TLS 1.3 only, which are always on; name some of TLS 1.2 as well, or say ssl.enabled.protocols=TLSv1.3", ""
	}
	var unlisted []string
	for _, s := range tls.CipherSuites() {
		if slices.Contains(s.SupportedVersions, tls.VersionTLS13) && !slices.Contains(names, s.Name) {
			unlisted = append(unlisted, s.Name)
		}
	}
	if on("TLSv1.3") && len(unlisted) > 0 && (len(tls12) < len(names) || !on("TLSv1.2")) {
		return "", "the cipher suites of TLS 1.3 cannot be restricted: clients may also use " + strings.Join(unlisted, ", ")
	}
	return "", ""
}

func served() (names []string) {
	for _, s := range tls.CipherSuites() {
		if slices.Contains(s.SupportedVersions, tls.VersionTLS12) {
			names = append(names, s.Name)
		}
	}
	return names
}

func suites(names []string) (ids []uint16, unknown string) {
	all := tls.CipherSuites()
	for _, n := range names {
		i := slices.IndexFunc(all, func(s *tls.CipherSuite) bool { return s.Name == n })
		if i < 0 {
			return nil, n
		}
		if slices.Contains(all[i].SupportedVersions, tls.VersionTLS12) {
			ids = append(ids, all[i].ID)
		}
	}
	return ids, ""
}

// Config is for connections with this identity.
func (id *Identity) Config(s Settings) *tls.Config {
	shown := id.Certificate
	if key, ok := shown.PrivateKey.(crypto.Signer); ok {
		shown.PrivateKey = signer{key}
	}
	c := &tls.Config{
		Certificates:           []tls.Certificate{shown},
		MinVersion:             tls.VersionTLS12,
		ClientAuth:             s.Auth,
		SessionTicketsDisabled: true, // T2
		// Answers are large: there is nothing to gain from a first record that arrives a packet earlier.
		DynamicRecordSizingDisabled: true,
	}
	if len(s.Versions) == 1 {
		c.MinVersion, c.MaxVersion = versions[s.Versions[0]], versions[s.Versions[0]]
	}
	c.CipherSuites, _ = suites(s.Suites)
	if s.Auth != tls.NoClientCert {
		c.ClientCAs = x509.NewCertPool()
		for _, ca := range id.Trusted {
			c.ClientCAs.AddCert(ca)
		}
	}
	if s.Rules != nil {
		c.VerifyConnection = func(cs tls.ConnectionState) error {
			_, err := s.Rules.User(&cs)
			return err
		}
	}
	return c
}

// signer is a private key that signs for few connections at a time. Thousands of clients that come back at once would otherwise all be computing,
// and those that are served already would wait behind them.
type signer struct{ crypto.Signer }

var signing = make(chan struct{}, 2*runtime.GOMAXPROCS(0))

// Sign implements crypto.Signer.
func (s signer) Sign(rand io.Reader, digest []byte, o crypto.SignerOpts) ([]byte, error) {
	signing <- struct{}{}
	defer func() { <-signing }()
	return s.Signer.Sign(rand, digest, o)
}
