package certs

import (
	"crypto"
	"crypto/tls"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
)

// Settings are a listener's TLS options.
type Settings struct {
	Versions []string // Kafka's protocol names; empty enables both versions
	Suites   []string // IANA names, for TLS 1.2 only; empty selects Go's defaults
	Auth     tls.ClientAuthType
	Rules    *Rules // must map a client certificate to a user; nil if certificates do not authenticate
}

var versions = map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}

// CheckVersions describes the problem with a list of TLS versions, or returns "".
func CheckVersions(names []string) string {
	for _, n := range names {
		if versions[n] == 0 {
			return fmt.Sprintf("%s is not supported: list TLSv1.2, TLSv1.3 or both", n)
		}
	}
	return ""
}

// CheckSuites describes the problem with a list of cipher suites, or returns "".
func CheckSuites(names []string) string {
	if _, unknown := suites(names); unknown != "" {
		return fmt.Sprintf("%s is not supported; the TLS 1.3 suites are always enabled, and the supported TLS 1.2 suites are: %s",
			unknown, strings.Join(supportedSuites(), ", "))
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
		return "it lists only TLS 1.3 suites, which are always enabled; add TLS 1.2 suites, or set ssl.enabled.protocols=TLSv1.3", ""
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

func supportedSuites() (names []string) {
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

// Config returns a server configuration with this identity.
func (id *Identity) Config(s Settings) *tls.Config {
	c := &tls.Config{
		Certificates:           []tls.Certificate{withSigningLimit(id.Certificate)},
		MinVersion:             tls.VersionTLS12,
		ClientAuth:             s.Auth,
		SessionTicketsDisabled: true, // T2
		// Responses are large, so small initial TLS records gain nothing.
		DynamicRecordSizingDisabled: true,
	}
	if len(s.Versions) == 1 {
		c.MinVersion, c.MaxVersion = versions[s.Versions[0]], versions[s.Versions[0]]
	}
	c.CipherSuites, _ = suites(s.Suites)
	if s.Auth != tls.NoClientCert {
		c.ClientCAs = Pool(id.Trusted)
	}
	if s.Rules != nil {
		c.VerifyConnection = func(cs tls.ConnectionState) error {
			_, err := s.Rules.User(&cs)
			return err
		}
	}
	return c
}

// signer limits concurrent signing, so that thousands of reconnecting clients cannot starve established connections of
// CPU.
type signer struct{ crypto.Signer }

var signing = make(chan struct{}, 2*runtime.GOMAXPROCS(0))

func withSigningLimit(c tls.Certificate) tls.Certificate {
	if key, ok := c.PrivateKey.(crypto.Signer); ok {
		c.PrivateKey = signer{key}
	}
	return c
}

// Sign implements crypto.Signer.
func (s signer) Sign(rand io.Reader, digest []byte, o crypto.SignerOpts) ([]byte, error) {
	signing <- struct{}{}
	defer func() { <-signing }()
	return s.Signer.Sign(rand, digest, o)
}
