package security

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// Only the right password authenticates. The client gets the same error for every failure; the log has the reason.
func TestSASLAuthentication(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.StartSASL(t, dir)
	b.CreateUser("alice", "wonder-alice")
	b.CreateUser("bob", "wonder-bob")
	b.CreateUser("half", "wonder-half", kadm.ScramSha256)
	for range 2 { // before and after a restart
		for _, m := range harness.Mechanisms("", "alice", "wonder-alice") {
			if err := b.Authenticate(m); err != nil {
				t.Errorf("%s: %v", m.Name(), err)
			}
		}
		words := map[string]bool{}
		for _, x := range []struct{ zid, user, password, log string }{
			{"", "alice", "wonder-bob", "wrong password"},
			{"", "carol", "wonder-carol", "unknown user"},
			{"bob", "alice", "wonder-alice", "differs from the authenticated user"}, // CVE-2017-12610
		} {
			for _, m := range harness.Mechanisms(x.zid, x.user, x.password) {
				err := b.Authenticate(m)
				if !errors.Is(err, kerr.SaslAuthenticationFailed) {
					t.Errorf("%s as %+v: %v", m.Name(), x, err)
					continue
				}
				_, text, _ := strings.Cut(err.Error(), "SASL_AUTHENTICATION_FAILED")
				words[text] = true
				b.WantLog("authentication failed", x.log, "user="+x.user, "listener=SASL_PLAINTEXT")
			}
		}
		if len(words) != 1 {
			t.Errorf("clients can distinguish the failures: %q", slices.Collect(maps.Keys(words)))
		}
		if err := b.Authenticate(harness.Mechanisms("", "half", "wonder-half")[0]); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Error(err)
		}
		b.WantLog("the user has credentials for SCRAM-SHA-256 only", "user=half")
		if strings.Contains(b.Logs.String(), "wonder") {
			t.Errorf("a password is in the log:\n%s", b.Logs)
		}
		b.Stop()
		b = harness.StartSASL(t, dir)
	}
}

// Clients before Kafka 1.0, and kafka-python 2.0, use handshake version 0, after which SASL messages have no Kafka
// header.
func TestSASLHandshakeV0(t *testing.T) {
	t.Parallel()
	b := harness.StartSASL(t, harness.MemDir(t))
	b.CreateUser("alice", "wonder")
	for _, m := range harness.Mechanisms("", "alice", "wonder") {
		c := harness.Dial(t, b.SASLEndpoint)
		var handshake wire.SASLHandshakeResponse
		c.Call(0, &wire.SASLHandshakeRequest{Mechanism: []byte(m.Name())}, &handshake)
		if handshake.ErrorCode != 0 {
			t.Fatalf("%s: %+v", m.Name(), handshake)
		}
		session, out, err := m.Authenticate(t.Context(), "")
		for done := false; !done; {
			if err != nil {
				t.Fatal(err)
			}
			sendBare(c, out)
			in, readErr := wire.ReadFrame(c, 1<<20, nil)
			if readErr != nil {
				t.Fatalf("%s: %v", m.Name(), readErr)
			}
			done, out, err = session.Challenge(in)
		}
		var metadata wire.MetadataResponse
		c.Call(1, &wire.MetadataRequest{}, &metadata)
		if len(metadata.Brokers) != 1 {
			t.Errorf("%s: %+v", m.Name(), metadata)
		}
	}
	c := harness.Dial(t, b.SASLEndpoint)
	c.Call(0, &wire.SASLHandshakeRequest{Mechanism: []byte("PLAIN")}, &wire.SASLHandshakeResponse{})
	sendBare(c, []byte("\x00alice\x00wrong"))
	c.WantClosed()
	b.WantLog("wrong password", "user=alice")
}

// sendBare sends size-prefixed bytes without a header.
func sendBare(c *harness.RawConn, b []byte) {
	c.T.Helper()
	c.SendBytes(append([]byte{byte(len(b) >> 24), byte(len(b) >> 16), byte(len(b) >> 8), byte(len(b))}, b...))
}

// Before authentication, only the requests that it needs are served, and the log says how to configure the client.
func TestRequestsBeforeAuthentication(t *testing.T) {
	t.Parallel()
	b := harness.StartSASL(t, harness.MemDir(t))
	b.CreateUser("alice", "wonder")
	var handshake wire.SASLHandshakeResponse
	choose := func(c *harness.RawConn, mechanism string) wire.ErrorCode {
		c.Call(1, &wire.SASLHandshakeRequest{Mechanism: []byte(mechanism)}, &handshake)
		return handshake.ErrorCode
	}
	c := harness.Dial(t, b.SASLEndpoint)
	for v := int16(0); v <= 4; v++ {
		var versions wire.APIVersionsResponse
		c.Call(v, &wire.APIVersionsRequest{ClientSoftwareName: []byte("raw"), ClientSoftwareVersion: []byte("1")},
			&versions)
		if versions.ErrorCode != 0 || len(versions.APIKeys) < 50 {
			t.Errorf("ApiVersions %d: %+v", v, versions)
		}
	}
	if code := choose(c, "GSSAPI"); code != wire.CodeUnsupportedSaslMechanism || strings.Join(handshake.Mechanisms,
		",") != "SCRAM-SHA-512,SCRAM-SHA-256,PLAIN" {
		t.Errorf("%v, %q", code, handshake.Mechanisms)
	}
	b.WantLog(`GSSAPI`, "sasl.enabled.mechanisms has only SCRAM-SHA-512, SCRAM-SHA-256, PLAIN")
	if code := choose(c, "PLAIN"); code != 0 { // the client retries with an advertised mechanism
		t.Error(code)
	}
	c.Send(1, &wire.MetadataRequest{})
	c.WantClosed()
	b.WantLog("during SASL authentication")

	c = harness.Dial(t, b.SASLEndpoint)
	c.Send(1, &wire.MetadataRequest{})
	c.WantClosed()
	b.WantLog("sent Metadata before authenticating; set security.protocol=SASL_PLAINTEXT and sasl.mechanism=SCRAM-SHA-512")

	c = harness.Dial(t, b.SASLEndpoint)
	var auth wire.SASLAuthenticateResponse
	c.Call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte("\x00alice\x00wonder")},
		&auth)
	if auth.ErrorCode != wire.CodeIllegalSaslState {
		t.Errorf("%+v", auth)
	}
	c.WantClosed()

	c = harness.Dial(t, b.SASLEndpoint)
	c.SendBytes([]byte{0x06, 0, 0, 0}) // 100 MB
	c.WantClosed()

	c = harness.Dial(t, b.Endpoint) // the plaintext listener
	if code := choose(c, "PLAIN"); code != wire.CodeIllegalSaslState {
		t.Error(code)
	}
	b.WantLog("SASL is not enabled on this listener", "listener=PLAINTEXT")
}

// A session with a lifetime ends unless the client reauthenticates, with either handshake version (KAFKA-9241).
func TestSessionLifetime(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	const life = 4 * time.Second // a request can be slow on a busy machine
	b := harness.StartSASL(t, harness.MemDir(t), fmt.Sprint("connections.max.reauth.ms=", life.Milliseconds()))
	b.CreateUser("alice", "wonder")
	b.CreateUser("bob", "builder")
	authenticate := func(c *harness.RawConn, mechanism, message string) (resp wire.SASLAuthenticateResponse) {
		t.Helper()
		var handshake wire.SASLHandshakeResponse
		c.Call(1, &wire.SASLHandshakeRequest{Mechanism: []byte(mechanism)}, &handshake)
		if handshake.ErrorCode != 0 {
			resp.ErrorCode = handshake.ErrorCode
			return resp
		}
		c.Call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte(message)}, &resp)
		return resp
	}
	metadata := func(c *harness.RawConn) { t.Helper(); c.Call(1, &wire.MetadataRequest{}, &wire.MetadataResponse{}) }
	c := harness.Dial(t, b.SASLEndpoint)
	for range 2 {
		if r := authenticate(c, "PLAIN", "\x00alice\x00wonder"); r.ErrorCode != 0 || r.SessionLifetimeMs != life.Milliseconds() {
			t.Fatalf("%+v", r)
		}
		metadata(c)
		time.Sleep(life + 10*time.Millisecond) // the session has expired, and the next may expire too
	}
	c.Send(1, &wire.MetadataRequest{})
	c.WantClosed()
	b.WantLog("sent Metadata after its session expired")

	old := harness.Dial(t, b.SASLEndpoint) // handshake version 0 has no session lifetime
	old.Call(0, &wire.SASLHandshakeRequest{Mechanism: []byte("PLAIN")}, &wire.SASLHandshakeResponse{})
	sendBare(old, []byte("alice\x00alice\x00wonder"))
	if resp, err := wire.ReadFrame(old, 100, nil); err != nil || len(resp) != 0 {
		t.Fatalf("%q, %v", resp, err)
	}
	metadata(old)
	time.Sleep(life + 10*time.Millisecond)
	old.Send(1, &wire.MetadataRequest{})
	old.WantClosed()

	for what, second := range map[string][2]string{"another user": {"PLAIN", "\x00bob\x00builder"},
		"a wrong password": {"PLAIN", "\x00alice\x00wrong"}, "another mechanism": {"SCRAM-SHA-512", "n,,n=alice,r=x"}} {
		c := harness.Dial(t, b.SASLEndpoint)
		authenticate(c, "PLAIN", "\x00alice\x00wonder")
		if r := authenticate(c, second[0], second[1]); r.ErrorCode == 0 {
			t.Errorf("%s: %+v", what, r)
		}
		c.WantClosed()
	}
}

// Deleting a user closes its idle connections; changing the password does not.
func TestDeletedUsers(t *testing.T) {
	t.Parallel()
	b := harness.StartSASL(t, harness.MemDir(t))
	b.CreateUser("alice", "wonder")
	b.CreateUser("bob", "builder")
	in := func(message string) *harness.RawConn {
		c := harness.Dial(t, b.SASLEndpoint)
		var auth wire.SASLAuthenticateResponse
		c.Call(1, &wire.SASLHandshakeRequest{Mechanism: []byte("PLAIN")}, &wire.SASLHandshakeResponse{})
		c.Call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte(message)}, &auth)
		if auth.ErrorCode != 0 {
			t.Fatalf("%+v", auth)
		}
		return c
	}
	alice, bob := in("\x00alice\x00wonder"), in("\x00bob\x00builder")
	b.CreateUser("alice", "other")
	alice.Call(1, &wire.MetadataRequest{}, &wire.MetadataResponse{})
	b.DeleteUser("alice")
	if _, err := io.ReadFull(alice, make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("alice's connection: %v", err)
	}
	bob.Call(1, &wire.MetadataRequest{}, &wire.MetadataResponse{})
}

// JAAS configurations cannot be set dynamically, and the error says what to do instead (CVE-2023-25194).
func TestJAASConfigIsRejected(t *testing.T) {
	t.Parallel()
	b := harness.StartSASL(t, harness.MemDir(t))
	value := "org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=wonder;"
	for _, key := range []string{"sasl.jaas.config", "listener.name.sasl_plaintext.plain.sasl.jaas.config"} {
		done, err := b.Admin().AlterBrokerConfigs(harness.Context(t),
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
	b := harness.StartSASL(t, harness.ReleasedDir(t, "0.1"))
	alice := scram.Auth{User: "alice", Pass: "wonderland"}
	if err := b.Authenticate(alice.AsSha512Mechanism()); err != nil {
		t.Error(err)
	}
	if err := b.Authenticate(alice.AsSha256Mechanism()); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("with a mechanism for which the user has no credentials: %v", err)
	}
}
