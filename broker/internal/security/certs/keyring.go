package certs

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Keyring lets brokers authenticate each other while they switch to a new CA at different moments. A broker that still
// has the old files cannot verify the new certificate, so one that has switched keeps its old certificate and CA for a
// grace period, and presents whichever certificate its peer can verify:
//
//   - A client lists the CAs that it trusts as ALPN protocols, which the server reads but never selects. TLS's own lists
//     of CAs hold only subjects, and a renewed CA keeps its subject.
//   - A client presents its certificate from the CA that has signed the server's.
//
// It stores only the keys of replaced certificates, and only for the grace period (T5). It is safe for concurrent use.
type Keyring struct {
	save func([]byte) error
	view atomic.Pointer[keyringView]

	mu          sync.Mutex // held by Update; guards the next three
	generations []generation
	grace       Grace
	unsaved     bool
}

// keyringView is an immutable state of a Keyring.
type keyringView struct {
	identity *Identity
	offers   []offer             // the current certificate, and then the valid ones from replaced CAs
	trusted  []*x509.Certificate // those of the offers come first
	pool     *x509.CertPool      // of trusted
	replaced []ReplacedCA
}

// offer is a certificate that a broker can present.
type offer struct {
	certificate tls.Certificate
	ca          *x509.Certificate // nil if no trusted CA has signed it
}

// Grace is how long a replaced CA stays trusted.
type Grace struct {
	Period time.Duration `json:"period_ns"`
	// Dynamic says that the period is from the cluster's metadata. A broker that starts needs the period to connect to the
	// brokers that have that metadata, so the Keyring stores it with the replaced certificates.
	Dynamic bool `json:"dynamic,omitzero"`
}

// ReplacedCA is a CA that is trusted although the files no longer list it.
type ReplacedCA struct {
	Subject     string
	Fingerprint string // SHA-256 of its certificate, in hexadecimal
	Until       time.Time
}

var errCorruptKeyring = errors.New("it is corrupt")

// NewKeyring returns a Keyring that presents id and trusts only its CAs until the first Update. stored is the last
// argument of save in an earlier run, or nil. save must be durable, and gets nil when there is nothing to keep. If stored
// is unusable, NewKeyring returns an error and a Keyring without it.
func NewKeyring(id *Identity, stored []byte, save func([]byte) error) (k *Keyring, err error) {
	k = &Keyring{save: save, unsaved: true}
	k.view.Store(newKeyringView(id, nil, time.Time{}, 0))
	if stored != nil {
		k.generations, k.grace, err = decodeKeyring(stored, id.password)
	}
	return k, err
}

// Grace returns the argument of the last Update, which may be that of an earlier run.
func (k *Keyring) Grace() Grace {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.grace
}

// Update makes id the current identity, and drops the CAs whose grace period has ended. It takes effect even if it cannot
// save the result; it then returns the error, and the next call tries again.
func (k *Keyring) Update(id *Identity, now time.Time, grace Grace) (err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	next := advance(k.generations, id, now, grace.Period)
	former := replacedOnly(next)
	if !slices.EqualFunc(former, replacedOnly(k.generations), generation.equal) || grace != k.grace ||
		id.password != k.view.Load().identity.password {
		k.unsaved = true
	}
	k.generations, k.grace = next, grace
	k.view.Store(newKeyringView(id, next, now, grace.Period))
	if !k.unsaved {
		return nil
	}
	var content []byte
	if len(former) > 0 {
		if content, err = encodeKeyring(former, grace, id.password); err != nil {
			return err
		}
	}
	err = k.save(content)
	k.unsaved = err != nil
	return err
}

func newKeyringView(id *Identity, generations []generation, now time.Time, grace time.Duration) *keyringView {
	v := &keyringView{identity: id, offers: []offer{{withSigningLimit(id.Certificate), id.anchor}}}
	for _, g := range generations {
		v.trusted = append(v.trusted, g.ca)
		if g.replaced.IsZero() {
			continue
		}
		if !now.After(g.chain[0].NotAfter) {
			v.offers = append(v.offers, offer{g.certificate(), g.ca})
		}
		if !hasCA(id.Trusted, g.ca) {
			sum := sha256.Sum256(g.ca.Raw)
			v.replaced = append(v.replaced, ReplacedCA{nameOf(g.ca), hex.EncodeToString(sum[:]), g.end(grace)})
		}
	}
	v.trusted = append(v.trusted, id.Trusted...)
	v.pool = Pool(v.trusted)
	return v
}

// Replaced returns the CAs that are trusted only because of the grace period. The caller must not modify them.
func (k *Keyring) Replaced() []ReplacedCA { return k.view.Load().replaced }

// Former returns this broker's certificates from replaced CAs.
func (k *Keyring) Former() (leaves []*x509.Certificate) {
	for _, o := range k.view.Load().offers[1:] {
		leaves = append(leaves, o.certificate.Leaf)
	}
	return leaves
}

// Distrusts reports whether the CA that authenticated the peer of an open connection is no longer trusted.
func (k *Keyring) Distrusts(s *tls.ConnectionState) bool {
	trusted := k.view.Load().trusted
	return !slices.ContainsFunc(trusted, func(ca *x509.Certificate) bool { return verifiedBy(s.VerifiedChains, ca) })
}

func verifiedBy(chains [][]*x509.Certificate, ca *x509.Certificate) bool {
	return ca != nil && slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool { return hasCA(chain, ca) })
}

const (
	hintPrefix = "streambus-ca/" // of an ALPN protocol; brokers of different releases meet, so it never changes
	maxHints   = 32
)

// hint names a CA by its key. It only selects a certificate, so a collision cannot grant anything.
func hint(ca *x509.Certificate) string {
	sum := sha256.Sum256(ca.RawSubjectPublicKeyInfo)
	return hintPrefix + hex.EncodeToString(sum[:8])
}

// Client returns the configuration for one connection to another broker.
func (k *Keyring) Client(peers *Peers) *tls.Config {
	v := k.view.Load()
	c := &tls.Config{RootCAs: v.pool, MinVersion: tls.VersionTLS12}
	for _, ca := range v.trusted[:min(len(v.trusted), maxHints)] {
		c.NextProtos = append(c.NextProtos, hint(ca))
	}
	var server [][]*x509.Certificate
	c.VerifyConnection = func(s tls.ConnectionState) error { // runs after the chain and the host name are verified
		server = s.VerifiedChains
		peers.Dialed(s.PeerCertificates[0])
		return nil
	}
	c.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		i := slices.IndexFunc(v.offers, func(o offer) bool { return verifiedBy(server, o.ca) })
		if i < 0 { // the server's certificate is from a third CA
			i = slices.IndexFunc(v.offers, func(o offer) bool { return request.SupportsCertificate(&o.certificate) == nil })
		}
		return &v.offers[max(i, 0)].certificate, nil
	}
	return c
}

// Server returns the configuration for one connection from another broker. listener has the other settings, and must
// require a client certificate.
func (k *Keyring) Server(listener *tls.Config, peers *Peers) *tls.Config {
	v, c := k.view.Load(), listener.Clone()
	c.Certificates, c.ClientCAs = nil, v.pool
	c.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		i := slices.IndexFunc(v.offers, func(o offer) bool { return o.ca != nil && slices.Contains(hello.SupportedProtos, hint(o.ca)) })
		return &v.offers[max(i, 0)].certificate, nil
	}
	c.VerifyConnection = func(s tls.ConnectionState) error { // runs after the chain is verified
		return peers.Admit(s.PeerCertificates[0])
	}
	return c
}
