package authn

import (
	"context"
	"crypto/pbkdf2"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/twmb/franz-go/pkg/sasl"
	franzplain "github.com/twmb/franz-go/pkg/sasl/plain"
	franzscram "github.com/twmb/franz-go/pkg/sasl/scram"
)

// users are verifiers by user and mechanism.
type users map[meta.ScramKey]meta.Scram

func (u users) Image() *meta.Image { return &meta.Image{Scram: immutable.Of(u)} }

func (u users) add(t testing.TB, user, password, salt string, ms ...meta.Mechanism) {
	t.Helper()
	for _, m := range ms {
		v := meta.Scram{Mechanism: m, Iterations: meta.MinIterations, Salt: salt}
		salted, err := pbkdf2.Key(m.Hash(), password, []byte(salt), meta.MinIterations, m.Hash()().Size())
		if err != nil {
			t.Fatal(err)
		}
		stored, err := storedKey(password, v)
		if err != nil {
			t.Fatal(err)
		}
		v.StoredKey, v.ServerKey = string(stored), string(sum(m, salted, []byte("Server Key")))
		u[meta.ScramKey{User: user, Mechanism: m}] = v
	}
}

func newAuthenticator(u users) *Authenticator {
	return New(Options{Verifiers: u, Secret: []byte("secret")})
}

func unbase64(t *testing.T, s string) string {
	t.Helper()
	b, err := base64.StdEncoding.DecodeString(s)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// TestVectors replays the exchanges of RFC 7677, section 3, and of draft-melnikov-scram-sha-512, byte for byte.
func TestVectors(t *testing.T) {
	for _, x := range []struct {
		m                          meta.Mechanism
		salt, nonce, proof, proof2 string
	}{
		{meta.ScramSHA256, "W22ZaJ0SNY7soEsUEjb6gQ==", "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0",
			"dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=", "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="},
		{meta.ScramSHA512, "Yin2FuHTt/M0kJWb0t9OI32n2VmOGi3m+JfjOvuDF88=", "02431b08-2f89-4bad-a4e6-80c0564ec865",
			"Hc5yec3NmCD7t+kFRw4/3yD6/F3SQHc7AVYschRja+Bc3sbdjlA0eH1OjJc0DD4ghn1tnXN5/Wr6qm9xmaHt4A==",
			"BQuhnKHqYDwQWS5jAw4sZed+C9KFUALsbrq81bB0mh+bcUUbbMPNNmBIupnS2AmyyDnG5CTBQtkjJ9kyY4kzmw=="},
	} {
		u := users{}
		u.add(t, "user", "pencil", unbase64(t, x.salt), x.m)
		d := newAuthenticator(u)
		d.o.Nonce = func() string { return x.nonce }
		c, err := d.Begin(x.m.String())
		if err != nil {
			t.Fatal(err)
		}
		nonce := "rOprNGfwEbeRWgbNEkqO" + x.nonce
		out, done, err := c.Step(t.Context(), []byte("n,,n=user,r=rOprNGfwEbeRWgbNEkqO"))
		if want := "r=" + nonce + ",s=" + x.salt + ",i=4096"; string(out) != want || done != nil || err != nil {
			t.Fatalf("%v: %q, %v, %v, want %q", x.m, out, done, err, want)
		}
		out, done, err = c.Step(t.Context(), []byte("c=biws,r="+nonce+",p="+x.proof))
		if string(out) != "v="+x.proof2 || err != nil || done == nil || done.User != "user" || !done.Expires.IsZero() {
			t.Errorf("%v: %q, %+v, %v", x.m, out, done, err)
		}
	}
}

// authenticate runs an exchange with a franz-go client.
func authenticate(ctx context.Context, d *Authenticator, m sasl.Mechanism) (done *Result, challenges []string, err error) {
	c, err := d.Begin(m.Name())
	if err != nil {
		return nil, nil, err
	}
	client, out, err := m.Authenticate(ctx, "host")
	if err != nil {
		return nil, nil, err
	}
	for ended := false; !ended; {
		var in []byte
		if in, done, err = c.Step(ctx, out); err != nil && in == nil {
			return nil, challenges, err
		}
		challenges = append(challenges, string(in))
		if ended, out, err = client.Challenge(in); err != nil {
			return nil, challenges, fmt.Errorf("the client rejects the challenge: %w", err)
		}
	}
	return done, challenges, nil
}

func mechanisms(zid, user, password string) []sasl.Mechanism {
	a := franzscram.Auth{Zid: zid, User: user, Pass: password}
	return []sasl.Mechanism{a.AsSha512Mechanism(), a.AsSha256Mechanism(),
		franzplain.Auth{Zid: zid, User: user, Pass: password}.AsMechanism()}
}

func TestPasswordAuthentication(t *testing.T) {
	u := users{}
	both := []meta.Mechanism{meta.ScramSHA256, meta.ScramSHA512}
	u.add(t, "alice", "wonder", "salt1", both...)
	u.add(t, "bob", "builder", "salt2", both...)
	u.add(t, "a,b=c, ü", "pässword, =2C", "salt3", both...)
	u.add(t, "half", "x", "salt4", meta.ScramSHA256)
	d := newAuthenticator(u)
	for _, x := range []struct{ zid, user, password, why string }{
		{"", "alice", "wonder", ""},
		{"alice", "alice", "wonder", ""},
		{"", "a,b=c, ü", "pässword, =2C", ""},
		{"", "alice", "builder", "wrong password"},
		{"", "Alice", "wonder", "unknown user"},
		{"", "carol", "x", "unknown user"},
		{"bob", "alice", "wonder", `authorization identity "bob" differs from the authenticated user`},
		{"bob", "alice", "builder", "wrong password"},
	} {
		for _, m := range mechanisms(x.zid, x.user, x.password) {
			done, _, err := authenticate(t.Context(), d, m)
			var refused *Failure
			switch {
			case x.why == "" && (err != nil || done == nil || done.User != x.user):
				t.Errorf("%s, %+v: %+v, %v", m.Name(), x, done, err)
			case x.why != "" && (!errors.As(err, &refused) || refused.Why != x.why || refused.User != x.user || done != nil):
				t.Errorf("%s, %+v: %+v, %v", m.Name(), x, done, err)
			}
		}
	}
	for i, want := range []string{"the user has credentials for SCRAM-SHA-256 only: set the password again for both mechanisms", "", ""} {
		m := mechanisms("", "half", "x")[i]
		if _, _, err := authenticate(t.Context(), d, m); want == "" && err != nil || want != "" && (err == nil || err.Error() != want) {
			t.Errorf("%s: %v, want %q", m.Name(), err, want)
		}
	}
	if _, err := d.Begin("GSSAPI"); !errors.Is(err, ErrMechanism) {
		t.Error(err)
	}
	for _, m := range Mechanisms {
		if _, err := d.Begin(m); err != nil {
			t.Error(err)
		}
	}
}

func TestBadMessages(t *testing.T) {
	u := users{}
	u.add(t, "alice", "wonder", "salt", meta.ScramSHA256)
	d := newAuthenticator(u)
	d.o.Nonce = func() string { return "S" }
	for _, first := range []string{
		"", "n", "n,", "n,,", "n,,n=alice", "n,,r=x,n=alice", "n,,n=,r=x", "n,,n=a=b,r=x", "n,,n=a=2,r=x",
		"n,,n=alice,r=", "n,,n=alice,r=a b", "n,,n=alice,r=\x7f",
		"p=tls-unique,,n=alice,r=x", "n,alice,n=alice,r=x", "n,,m=ext,n=alice,r=x", "x,,n=alice,r=x", "\x00alice\x00wonder",
	} {
		c, _ := d.Begin("SCRAM-SHA-256")
		if out, done, err := c.Step(t.Context(), []byte(first)); err == nil || out != nil || done != nil {
			t.Errorf("first %q: %q, %v, %v", first, out, done, err)
		}
	}
	proof := func(signed string) string { // a valid proof of any message
		v := u[meta.ScramKey{User: "alice", Mechanism: meta.ScramSHA256}]
		salted, _ := pbkdf2.Key(v.Mechanism.Hash(), "wonder", []byte(v.Salt), int(v.Iterations), 32)
		key := sum(v.Mechanism, salted, []byte("Client Key"))
		signature := sum(v.Mechanism, []byte(v.StoredKey), []byte("n=alice,r=C,tokenauth=true,r=CS,s=c2FsdA==,i=4096,"+signed))
		for i := range key {
			key[i] ^= signature[i]
		}
		return signed + ",p=" + base64.StdEncoding.EncodeToString(key)
	}
	for _, x := range []struct {
		final string
		good  bool
	}{
		{proof("c=biws,r=CS"), true},
		{proof("c=biws,r=CS,ext=1"), true},
		{proof("c=biws,r=CCS"), true},  // librdkafka before 2.6.1
		{proof("c=biws,r=XCS"), false}, // any other prefix
		{proof("c=biws,r=S"), false},
		{proof("c=biws,r=C"), false},   // without the server's part
		{proof("c=biws,r=CSS"), false}, // with a suffix
		{proof("c=eSws,r=CS"), false},  // the first message had n,, and not y,,
		{proof("c=,r=CS"), false},
		{proof("r=CS,c=biws"), false},
		{proof("c=!,r=CS"), false},
		{"c=biws,r=CS", false}, {"c=biws,r=CS,p=", false}, {"c=biws,r=CS,p=AAAA", false}, {"c=biws,r=CS,p=!", false},
		{",p=", false}, {"", false},
	} {
		c, _ := d.Begin("SCRAM-SHA-256")
		if _, _, err := c.Step(t.Context(), []byte("n,,n=alice,r=C,tokenauth=true")); err != nil {
			t.Fatal(err)
		}
		if _, done, err := c.Step(t.Context(), []byte(x.final)); (err == nil) != x.good || (done != nil) != x.good {
			t.Errorf("final %q: %v, %v", x.final, done, err)
		}
	}
	for _, message := range []string{"", "alice", "alice\x00wonder", "\x00alice\x00", "\x00\x00wonder",
		"\x00alice\x00wonder\x00", "\x00\x00"} {
		c, _ := d.Begin(Plain)
		if _, done, err := c.Step(t.Context(), []byte(message)); err == nil || done != nil {
			t.Errorf("PLAIN %q: %v, %v", message, done, err)
		}
	}
}

// A correct password is hashed once and then needs no hashing slot. A new password applies immediately (P4).
func TestHashedOnce(t *testing.T) {
	u := users{}
	u.add(t, "alice", "wonder", "salt", meta.ScramSHA512)
	d := newAuthenticator(u)
	tryPassword := func(ctx context.Context, password string) error {
		_, _, err := authenticate(ctx, d, franzplain.Auth{User: "alice", Pass: password}.AsMechanism())
		return err
	}
	if err := tryPassword(t.Context(), "wonder"); err != nil {
		t.Fatal(err)
	}
	d.passwords.slots <- struct{}{} // occupy the only slot
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	var wg sync.WaitGroup
	for range 10 {
		wg.Go(func() {
			if err := tryPassword(ended, "wonder"); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if err := tryPassword(ended, "wrong"); !errors.Is(err, context.Canceled) {
		t.Errorf("a wrong password did not wait for a hashing slot: %v", err)
	}
	<-d.passwords.slots
	u.add(t, "alice", "other", "salt", meta.ScramSHA512)
	if err := tryPassword(t.Context(), "wonder"); err == nil {
		t.Error("the old password is still accepted")
	}
	if err := tryPassword(t.Context(), "other"); err != nil {
		t.Error(err)
	}
}

// No message causes a panic or authenticates without the password.
func FuzzSteps(f *testing.F) {
	u := users{}
	u.add(f, "alice", "wonder", "salt", meta.ScramSHA256, meta.ScramSHA512)
	d := newAuthenticator(u)
	d.o.Nonce = func() string { return "S" }
	f.Add(uint8(0), []byte("n,,n=alice,r=C"), []byte("c=biws,r=CS,p=AAAA"))
	f.Add(uint8(1), []byte("y,a=al=2Cice,n=alice,r=C,x=y"), []byte("c=biws,r=CS,e=f,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="))
	f.Add(uint8(2), []byte("alice\x00alice\x00wonde"), []byte{})
	f.Fuzz(func(t *testing.T, m uint8, first, second []byte) {
		c, err := d.Begin(Mechanisms[int(m)%len(Mechanisms)])
		if err != nil {
			t.Fatal(err)
		}
		out, done, err := c.Step(t.Context(), first)
		if err == nil && done == nil {
			if len(out) > len(first)+200 {
				t.Errorf("a message of %d bytes got a response of %d", len(first), len(out))
			}
			_, done, err = c.Step(t.Context(), second)
		}
		if (done == nil) == (err == nil) {
			t.Fatalf("%v, %v", done, err)
		}
		if done != nil && !strings.HasSuffix(string(first), "alice\x00wonder") {
			t.Errorf("%q and %q authenticated %q", first, second, done.User)
		}
	})
}

// BenchmarkScram measures the broker's first SCRAM step, without the network.
func BenchmarkScram(b *testing.B) {
	u := users{}
	u.add(b, "alice", "wonder", "salt", meta.ScramSHA512)
	d := newAuthenticator(u)
	for b.Loop() {
		c, _ := d.Begin("SCRAM-SHA-512")
		_, _, _ = c.Step(b.Context(), []byte("n,,n=alice,r=C"))
	}
}
