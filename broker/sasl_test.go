package broker_test

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// saslBroker is a broker with a SASL listener, and a plaintext one for setup.
type saslBroker struct {
	*inProcess
	saslAddr string
}

func startSASL(t *testing.T, dir string, set ...string) *saslBroker {
	t.Helper()
	b := start(t, dir, append([]string{"listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0",
		"sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256,PLAIN",
		"connection.failed.authentication.delay.ms=1", "super.users=User:ANONYMOUS"}, set...)...)
	return &saslBroker{b, b.Address("SASL_PLAINTEXT").String()}
}

// user creates a user as kafka-configs does.
func (l *saslBroker) user(name, password string, ms ...kadm.ScramMechanism) {
	l.t.Helper()
	if len(ms) == 0 {
		ms = []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512}
	}
	var set []kadm.UpsertSCRAM
	for _, m := range ms {
		set = append(set, kadm.UpsertSCRAM{User: name, Mechanism: m, Iterations: 4096, Password: password})
	}
	done, err := l.admin().AlterUserSCRAMs(l.t.Context(), nil, set)
	if err = errors.Join(err, done.Error()); err != nil {
		l.t.Fatal(err)
	}
}

func (l *saslBroker) deleteUser(name string) {
	l.t.Helper()
	var del []kadm.DeleteSCRAM
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		del = append(del, kadm.DeleteSCRAM{User: name, Mechanism: m})
	}
	done, err := l.admin().AlterUserSCRAMs(l.t.Context(), del, nil)
	if err = errors.Join(err, done.Error()); err != nil {
		l.t.Fatal(err)
	}
}

func mechanisms(zid, user, password string) []sasl.Mechanism {
	a := scram.Auth{Zid: zid, User: user, Pass: password}
	return []sasl.Mechanism{a.AsSha512Mechanism(), a.AsSha256Mechanism(), plain.Auth{Zid: zid, User: user, Pass: password}.AsMechanism()}
}

// authenticate sends a request that requires authentication.
func (l *saslBroker) authenticate(m sasl.Mechanism) error {
	l.t.Helper()
	c := client(l.t, l.saslAddr, kgo.SASL(m), kgo.RequestRetries(0))
	defer c.Close()
	_, err := kadm.NewClient(c).Metadata(within(l.t, testTimeout))
	return err
}

// Only the right password authenticates. The client gets the same error for every failure; the log has the reason.
func TestSASLAuthentication(t *testing.T) {
	t.Parallel()
	dir := memDir(t)
	b := startSASL(t, dir)
	b.user("alice", "wonder-alice")
	b.user("bob", "wonder-bob")
	b.user("half", "wonder-half", kadm.ScramSha256)
	for range 2 { // before and after a restart
		for _, m := range mechanisms("", "alice", "wonder-alice") {
			if err := b.authenticate(m); err != nil {
				t.Errorf("%s: %v", m.Name(), err)
			}
		}
		words := map[string]bool{}
		for _, x := range []struct{ zid, user, password, log string }{
			{"", "alice", "wonder-bob", "wrong password"},
			{"", "carol", "wonder-carol", "unknown user"},
			{"bob", "alice", "wonder-alice", "differs from the authenticated user"}, // CVE-2017-12610
		} {
			for _, m := range mechanisms(x.zid, x.user, x.password) {
				err := b.authenticate(m)
				if !errors.Is(err, kerr.SaslAuthenticationFailed) {
					t.Errorf("%s as %+v: %v", m.Name(), x, err)
					continue
				}
				_, text, _ := strings.Cut(err.Error(), "SASL_AUTHENTICATION_FAILED")
				words[text] = true
				b.wantLog("authentication failed", x.log, "user="+x.user, "listener=SASL_PLAINTEXT")
			}
		}
		if len(words) != 1 {
			t.Errorf("clients can distinguish the failures: %q", slices.Collect(maps.Keys(words)))
		}
		if err := b.authenticate(mechanisms("", "half", "wonder-half")[0]); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Error(err)
		}
		b.wantLog("the user has credentials for SCRAM-SHA-256 only", "user=half")
		if strings.Contains(b.logs.String(), "wonder") {
			t.Errorf("a password is in the log:\n%s", b.logs)
		}
		b.stop()
		b = startSASL(t, dir)
	}
}

// Clients before Kafka 1.0, and kafka-python 2.0, use handshake version 0, after which SASL messages have no Kafka
// header.
func TestSASLHandshakeV0(t *testing.T) {
	t.Parallel()
	b := startSASL(t, memDir(t))
	b.user("alice", "wonder")
	for _, m := range mechanisms("", "alice", "wonder") {
		c := dial(t, b.saslAddr)
		var handshake wire.SASLHandshakeResponse
		if c.call(0, &wire.SASLHandshakeRequest{Mechanism: []byte(m.Name())}, &handshake); handshake.ErrorCode != 0 {
			t.Fatalf("%s: %+v", m.Name(), handshake)
		}
		session, out, err := m.Authenticate(t.Context(), "")
		for done := false; !done; {
			if err != nil {
				t.Fatal(err)
			}
			c.message(out)
			in, readErr := wire.ReadFrame(c, 1<<20, nil)
			if readErr != nil {
				t.Fatalf("%s: %v", m.Name(), readErr)
			}
			done, out, err = session.Challenge(in)
		}
		var metadata wire.MetadataResponse
		if c.call(1, &wire.MetadataRequest{}, &metadata); len(metadata.Brokers) != 1 {
			t.Errorf("%s: %+v", m.Name(), metadata)
		}
	}
	c := dial(t, b.saslAddr)
	c.call(0, &wire.SASLHandshakeRequest{Mechanism: []byte("PLAIN")}, &wire.SASLHandshakeResponse{})
	c.message([]byte("\x00alice\x00wrong"))
	c.closed()
	b.wantLog("wrong password", "user=alice")
}

// message sends size-prefixed bytes without a header.
func (c *rawConn) message(b []byte) {
	c.t.Helper()
	c.bytes(append([]byte{byte(len(b) >> 24), byte(len(b) >> 16), byte(len(b) >> 8), byte(len(b))}, b...))
}

// Before authentication, only the requests that it needs are served, and the log says how to configure the client.
func TestRequestsBeforeAuthentication(t *testing.T) {
	t.Parallel()
	b := startSASL(t, memDir(t))
	b.user("alice", "wonder")
	var handshake wire.SASLHandshakeResponse
	choose := func(c *rawConn, mechanism string) wire.ErrorCode {
		c.call(1, &wire.SASLHandshakeRequest{Mechanism: []byte(mechanism)}, &handshake)
		return handshake.ErrorCode
	}
	c := dial(t, b.saslAddr)
	for v := int16(0); v <= 4; v++ {
		var versions wire.APIVersionsResponse
		if c.call(v, &wire.APIVersionsRequest{ClientSoftwareName: []byte("raw"), ClientSoftwareVersion: []byte("1")},
			&versions); versions.ErrorCode != 0 || len(versions.APIKeys) < 50 {
			t.Errorf("ApiVersions %d: %+v", v, versions)
		}
	}
	if code := choose(c, "GSSAPI"); code != wire.CodeUnsupportedSaslMechanism || strings.Join(handshake.Mechanisms,
		",") != "SCRAM-SHA-512,SCRAM-SHA-256,PLAIN" {
		t.Errorf("%v, %q", code, handshake.Mechanisms)
	}
	b.wantLog(`GSSAPI`, "sasl.enabled.mechanisms has only SCRAM-SHA-512, SCRAM-SHA-256, PLAIN")
	if code := choose(c, "PLAIN"); code != 0 { // the client retries with an advertised mechanism
		t.Error(code)
	}
	c.send(1, &wire.MetadataRequest{})
	c.closed()
	b.wantLog("during SASL authentication")

	c = dial(t, b.saslAddr)
	c.send(1, &wire.MetadataRequest{})
	c.closed()
	b.wantLog("sent Metadata before authenticating; set security.protocol=SASL_PLAINTEXT and sasl.mechanism=SCRAM-SHA-512")

	c = dial(t, b.saslAddr)
	var auth wire.SASLAuthenticateResponse
	if c.call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte("\x00alice\x00wonder")},
		&auth); auth.ErrorCode != wire.CodeIllegalSaslState {
		t.Errorf("%+v", auth)
	}
	c.closed()

	c = dial(t, b.saslAddr)
	c.bytes([]byte{0x06, 0, 0, 0}) // 100 MB
	c.closed()

	c = dial(t, b.addr) // the plaintext listener
	if code := choose(c, "PLAIN"); code != wire.CodeIllegalSaslState {
		t.Error(code)
	}
	b.wantLog("SASL is not enabled on this listener", "listener=PLAINTEXT")
}

// A session with a lifetime ends unless the client reauthenticates, with either handshake version (KAFKA-9241).
func TestSessionLifetime(t *testing.T) {
	t.Parallel()
	const life = 4 * time.Second // a request can be slow on a busy machine
	b := startSASL(t, memDir(t), fmt.Sprint("connections.max.reauth.ms=", life.Milliseconds()))
	b.user("alice", "wonder")
	b.user("bob", "builder")
	authenticate := func(c *rawConn, mechanism, message string) (resp wire.SASLAuthenticateResponse) {
		t.Helper()
		var handshake wire.SASLHandshakeResponse
		if c.call(1, &wire.SASLHandshakeRequest{Mechanism: []byte(mechanism)}, &handshake); handshake.ErrorCode != 0 {
			resp.ErrorCode = handshake.ErrorCode
			return resp
		}
		c.call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte(message)}, &resp)
		return resp
	}
	metadata := func(c *rawConn) { t.Helper(); c.call(1, &wire.MetadataRequest{}, &wire.MetadataResponse{}) }
	c := dial(t, b.saslAddr)
	for range 2 {
		if r := authenticate(c, "PLAIN", "\x00alice\x00wonder"); r.ErrorCode != 0 || r.SessionLifetimeMs != life.Milliseconds() {
			t.Fatalf("%+v", r)
		}
		metadata(c)
		time.Sleep(life + 10*time.Millisecond) // the session has expired, and the next may expire too
	}
	c.send(1, &wire.MetadataRequest{})
	c.closed()
	b.wantLog("sent Metadata after its session expired")

	old := dial(t, b.saslAddr) // handshake version 0 has no session lifetime
	old.call(0, &wire.SASLHandshakeRequest{Mechanism: []byte("PLAIN")}, &wire.SASLHandshakeResponse{})
	old.message([]byte("alice\x00alice\x00wonder"))
	if resp, err := wire.ReadFrame(old, 100, nil); err != nil || len(resp) != 0 {
		t.Fatalf("%q, %v", resp, err)
	}
	metadata(old)
	time.Sleep(life + 10*time.Millisecond)
	old.send(1, &wire.MetadataRequest{})
	old.closed()

	for what, second := range map[string][2]string{"another user": {"PLAIN", "\x00bob\x00builder"},
		"a wrong password": {"PLAIN", "\x00alice\x00wrong"}, "another mechanism": {"SCRAM-SHA-512", "n,,n=alice,r=x"}} {
		c := dial(t, b.saslAddr)
		authenticate(c, "PLAIN", "\x00alice\x00wonder")
		if r := authenticate(c, second[0], second[1]); r.ErrorCode == 0 {
			t.Errorf("%s: %+v", what, r)
		}
		c.closed()
	}
}

// Deleting a user closes its idle connections; changing the password does not.
func TestDeletedUsers(t *testing.T) {
	t.Parallel()
	b := startSASL(t, memDir(t))
	b.user("alice", "wonder")
	b.user("bob", "builder")
	in := func(message string) *rawConn {
		c := dial(t, b.saslAddr)
		var auth wire.SASLAuthenticateResponse
		c.call(1, &wire.SASLHandshakeRequest{Mechanism: []byte("PLAIN")}, &wire.SASLHandshakeResponse{})
		if c.call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte(message)}, &auth); auth.ErrorCode != 0 {
			t.Fatalf("%+v", auth)
		}
		return c
	}
	alice, bob := in("\x00alice\x00wonder"), in("\x00bob\x00builder")
	b.user("alice", "other")
	alice.call(1, &wire.MetadataRequest{}, &wire.MetadataResponse{})
	b.deleteUser("alice")
	if _, err := io.ReadFull(alice, make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("alice's connection: %v", err)
	}
	bob.call(1, &wire.MetadataRequest{}, &wire.MetadataResponse{})
}

// JAAS configurations cannot be set dynamically, and the error says what to do instead (CVE-2023-25194).
func TestJAASConfigIsRejected(t *testing.T) {
	t.Parallel()
	b := startSASL(t, memDir(t))
	value := "org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=wonder;"
	for _, key := range []string{"sasl.jaas.config", "listener.name.sasl_plaintext.plain.sasl.jaas.config"} {
		done, err := b.admin().AlterBrokerConfigs(within(t, testTimeout),
			[]kadm.AlterConfig{{Op: kadm.SetConfig, Name: key, Value: &value}}, 1)
		if err != nil || len(done) != 1 || done[0].Err == nil || strings.Contains(done[0].ErrMessage, "wonder") ||
			!strings.Contains(done[0].ErrMessage, "streambus user create NAME") {
			t.Errorf("%s: %+v, %v", key, done, err)
		}
	}
}

// Credentials stored by a release without SASL support still work.
func TestReleasedCredentialsWork(t *testing.T) {
	t.Parallel()
	b := startSASL(t, released(t, "0054844"))
	alice := scram.Auth{User: "alice", Pass: "wonderland"}
	if err := b.authenticate(alice.AsSha512Mechanism()); err != nil {
		t.Error(err)
	}
	if err := b.authenticate(alice.AsSha256Mechanism()); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("with a mechanism for which the user has no credentials: %v", err)
	}
}
