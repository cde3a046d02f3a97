package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const testGrace = time.Hour

// newCA returns a CA with a new key and always the same subject, as cert-manager renews one.
func newCA(t testing.TB, life time.Duration) *pair {
	t.Helper()
	ca, err := newPair(&x509.Certificate{Subject: pkix.Name{CommonName: "ca"}, NotAfter: time.Now().Add(life), IsCA: true,
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}, nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

// brokerIdentity loads a new broker certificate from issuer, with a CA file that lists trusted.
func brokerIdentity(t testing.TB, issuer *pair, trusted ...*pair) *Identity {
	t.Helper()
	leaf, err := newPair(&x509.Certificate{DNSNames: []string{"broker"}, NotAfter: time.Now().AddDate(1, 0, 0),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}, issuer, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	err = write(dir, ServerFile, 0o600, leaf.private, leaf.certificate())
	f := Files{Identity: []Source{{Path: filepath.Join(dir, ServerFile)}}, Peers: true}
	for i, ca := range trusted {
		err = errors.Join(err, write(dir, fmt.Sprint(i), 0o600, ca.certificate()))
		f.Trust = append(f.Trust, Source{Path: filepath.Join(dir, fmt.Sprint(i))})
	}
	id, loadErr := Load(f, time.Now())
	if err = errors.Join(err, loadErr); err != nil {
		t.Fatal(err)
	}
	return id
}

// testBroker is a Keyring with its disk and clock.
type testBroker struct {
	*Keyring
	t       testing.TB
	id      *Identity
	stored  []byte
	saveErr error
	now     time.Time
	grace   time.Duration
}

func newTestBroker(t testing.TB, id *Identity) *testBroker {
	b := &testBroker{t: t, now: time.Now(), grace: testGrace}
	return b.restart(id)
}

func (b *testBroker) restart(id *Identity) *testBroker {
	b.t.Helper()
	var err error
	b.Keyring, err = NewKeyring(id, b.stored, func(content []byte) error {
		if b.saveErr == nil {
			b.stored = content
		}
		return b.saveErr
	})
	if err != nil {
		b.t.Fatal(err)
	}
	return b.reload(id)
}

func (b *testBroker) reload(id *Identity) *testBroker {
	b.t.Helper()
	b.id = id
	if err := b.Update(id, b.now, Grace{Period: b.grace}); !errors.Is(err, b.saveErr) {
		b.t.Fatal(err)
	}
	return b
}

// endpoint is one side of a handshake.
type endpoint interface {
	client() *tls.Config
	server() *tls.Config
}

var (
	mutual    = Settings{Auth: tls.RequireAndVerifyClientCert}
	anyBroker = &Peers{Own: func() *x509.Certificate { return new(x509.Certificate) }, Hosts: func() []string { return []string{"broker"} }}
)

func (b *testBroker) client() *tls.Config { return b.Client(anyBroker) }
func (b *testBroker) server() *tls.Config { return b.Server(b.id.Config(mutual), anyBroker) }

// plainPeer is a TLS peer without a Keyring.
type plainPeer struct{ id *Identity }

func (o plainPeer) client() *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{o.id.Certificate}, RootCAs: Pool(o.id.Trusted)}
}
func (o plainPeer) server() *tls.Config { return o.id.Config(mutual) }

// handshake connects two endpoints over loopback, and returns the server's view.
func handshake(t *testing.T, from, to endpoint, version uint16) (*tls.ConnectionState, error) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	dialed, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer dialed.Close()
	accepted, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	config := from.client()
	config.ServerName, config.MaxVersion = "broker", version
	done := make(chan error)
	go func() { done <- tls.Client(dialed, config).Handshake() }()
	server := tls.Server(accepted, to.server())
	err = errors.Join(server.Handshake(), <-done)
	return new(server.ConnectionState()), err
}

// wantConnected checks the handshakes in both directions.
func wantConnected(t *testing.T, what string, a, b endpoint, want bool) {
	t.Helper()
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for n, ends := range [][2]endpoint{{a, b}, {b, a}} {
			if _, err := handshake(t, ends[0], ends[1], version); (err == nil) != want {
				t.Errorf("%s, direction %d, %s: %v; want success: %t", what, n, tls.VersionName(version), err, want)
			}
		}
	}
}

// Brokers at any two stages of a CA's replacement authenticate each other at the first attempt.
func TestReplacedCAKeepsBrokersConnected(t *testing.T) {
	old, next, third := newCA(t, 10*testGrace), newCA(t, 10*testGrace), newCA(t, 10*testGrace)
	before, after := brokerIdentity(t, old, old), brokerIdentity(t, next, next)
	stages := map[string]*testBroker{
		"old files":               newTestBroker(t, before),
		"reloaded":                newTestBroker(t, before).reload(after),
		"reloaded, restarted":     newTestBroker(t, before).reload(after).restart(after),
		"certificate first":       newTestBroker(t, before).reload(brokerIdentity(t, next, old)),
		"certificate, then CA":    newTestBroker(t, before).reload(brokerIdentity(t, next, old)).restart(after),
		"CA first":                newTestBroker(t, before).reload(brokerIdentity(t, old, next)),
		"both CAs in the file":    newTestBroker(t, before).reload(brokerIdentity(t, next, old, next)),
		"replaced, then reverted": newTestBroker(t, before).reload(after).reload(before),
		"replaced twice":          newTestBroker(t, before).reload(after).reload(brokerIdentity(t, third, third)),
	}
	for name, a := range stages {
		for other, b := range stages {
			if _, err := handshake(t, a, b, 0); err != nil {
				t.Errorf("from %q to %q: %v", name, other, err)
			}
		}
	}
	switched := stages["reloaded"]
	wantConnected(t, "old files", switched, stages["old files"], true)
	wantConnected(t, "replaced while stopped", switched, newTestBroker(t, before).restart(after), true)
	wantConnected(t, "a new broker", switched, newTestBroker(t, after), true)
	wantConnected(t, "an unrelated CA", switched, newTestBroker(t, brokerIdentity(t, third, third, old, next)), false)
	if s, err := handshake(t, switched, stages["reloaded, restarted"], 0); err != nil || !verifiedBy(s.VerifiedChains, next.cert) {
		t.Errorf("two brokers with the new files do not use them: %v", err)
	}
}

// Each way to end the trust in a replaced CA covers new and open connections, and is final (T4).
func TestReplacedCAEnds(t *testing.T) {
	old, next := newCA(t, 10*testGrace), newCA(t, 100*testGrace)
	before, after := brokerIdentity(t, old, old), brokerIdentity(t, next, next)
	for name, end := range map[string]func(*testBroker){
		"the period ends despite restarts": func(b *testBroker) {
			until := b.now.Add(testGrace)
			b.now = until.Add(-time.Second)
			if got := b.restart(after).Replaced(); len(got) != 1 || !got[0].Until.Equal(until) {
				t.Errorf("after a restart: %v, want until %v", got, until)
			}
			b.now = until
		},
		"the clock is set back": func(b *testBroker) {
			b.now = b.now.Add(-100 * testGrace)
			b.reload(after).now = b.now.Add(testGrace)
		},
		"the CA expires": func(b *testBroker) { b.grace, b.now = 50*testGrace, old.cert.NotAfter },
		"it is revoked":  func(b *testBroker) { b.grace = 0 },
		"it is listed, and then removed from the file": func(b *testBroker) { b.reload(brokerIdentity(t, next, old, next)) },
	} {
		b := newTestBroker(t, before).reload(after)
		// This peer accepts the new CA, so only the broker's own trust can fail a handshake.
		peer := newTestBroker(t, brokerIdentity(t, old, old, next))
		open, err := handshake(t, peer, b, 0)
		if err != nil || b.Distrusts(open) {
			t.Fatalf("%s: before the end: %v", name, err)
		}
		current, err := handshake(t, newTestBroker(t, after), b, 0)
		if err != nil {
			t.Fatal(err)
		}
		end(b)
		b.reload(after)
		if !b.Distrusts(open) || b.Distrusts(current) || len(b.Replaced()) > 0 || b.grace == 0 && b.stored != nil {
			t.Errorf("%s: distrusts the old CA %t, the new %t; %v", name, b.Distrusts(open), b.Distrusts(current), b.Replaced())
		}
		wantConnected(t, name, b, peer, false)
		b.grace = 50 * testGrace
		wantConnected(t, name+", then a restart with a longer period", b.restart(after), peer, false)
	}
}

func TestKeyringStorage(t *testing.T) {
	old, next := newCA(t, 10*testGrace), newCA(t, 10*testGrace)
	before, after := brokerIdentity(t, old, old), brokerIdentity(t, next, next)
	b := newTestBroker(t, before)
	first := b.stored
	b.saveErr = errors.New("disk full")
	b.reload(after)
	if len(b.Replaced()) != 1 || !bytes.Equal(b.stored, first) {
		t.Errorf("with a full disk: %v", b.Replaced())
	}
	b.saveErr = nil
	second := b.reload(after).stored
	if bytes.Equal(second, first) || !bytes.Equal(b.reload(after).stored, second) {
		t.Error("a failed save is not repeated exactly once")
	}
	protected := *after
	protected.password = "\U0001F511"
	b.reload(&protected)
	for name, stored := range map[string][]byte{
		"another password": b.stored, "truncated": second[:len(second)/2],
		"corrupt": slices.Concat(second[:200], []byte("AAAAAAAA"), second[208:]),
	} {
		k, err := NewKeyring(after, stored, func([]byte) error { return nil })
		if !errors.Is(err, errCorruptKeyring) || k.Update(after, b.now, Grace{Period: testGrace}) != nil || len(k.Replaced()) > 0 {
			t.Errorf("%s: %v, %v", name, err, k.Replaced())
		}
	}
	if len(b.restart(&protected).Replaced()) != 1 {
		t.Error("the right password does not open the keyring")
	}
}

// T5
func TestKeyInUseIsNotStored(t *testing.T) {
	old, next, third := newCA(t, 10*testGrace), newCA(t, 10*testGrace), newCA(t, 10*testGrace)
	b := newTestBroker(t, brokerIdentity(t, old, old)).reload(brokerIdentity(t, old, old))
	if b.stored != nil {
		t.Error("a key is stored although no CA was replaced")
	}
	before := b.id
	b.reload(brokerIdentity(t, next, next))
	if all, _, err := decodeKeyring(b.stored, ""); err != nil || len(all) != 1 || !all[0].chain[0].Equal(before.Chain[0]) {
		t.Errorf("%d generations are stored, %v; want only the replaced one", len(all), err)
	}
	b.now = b.now.Add(2 * testGrace) // a broker starts on an old copy of its disk
	b.restart(brokerIdentity(t, third, third))
	if len(b.Replaced()) > 0 || b.stored != nil {
		t.Errorf("an old copy revives %v, or keeps its keys", b.Replaced())
	}
}

func FuzzDecodeKeyring(f *testing.F) {
	old, next := newCA(f, testGrace), newCA(f, testGrace)
	f.Add(newTestBroker(f, brokerIdentity(f, old, old)).reload(brokerIdentity(f, next, next)).stored)
	f.Fuzz(func(t *testing.T, b []byte) {
		all, _, err := decodeKeyring(b, "")
		if len(all) > maxGenerations || err != nil && len(all) > 0 {
			t.Errorf("%d generations, %v", len(all), err)
		}
	})
}

func TestExpired(t *testing.T) {
	short, long := newCA(t, time.Hour), newCA(t, 10*time.Hour)
	outlives := *short // signs certificates that last longer than it does
	outlives.cert = new(*short.cert)
	outlives.cert.NotAfter = long.cert.NotAfter
	for want, id := range map[string]*Identity{
		"":                                 brokerIdentity(t, long, long, short),
		"the certificate of serial number": brokerIdentity(t, short, long),
		"the certificate of the CA":        brokerIdentity(t, &outlives, short, long),
		"no trusted CA is valid":           brokerIdentity(t, long, short),
	} {
		err := id.Expired(time.Now().Add(2 * time.Hour))
		if id.Expired(time.Now()) != nil || (err == nil) != (want == "") || err != nil && !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
