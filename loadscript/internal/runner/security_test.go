package runner

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/standins"
	"github.com/streambus/streambus/wire/client"
)

// certified returns a TLS configuration for 127.0.0.1 and a pool that trusts it.
func certified(t *testing.T) (server *tls.Config, roots *x509.CertPool) {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	roots = x509.NewCertPool()
	roots.AddCert(s.Certificate())
	return &tls.Config{Certificates: s.TLS.Certificates}, roots
}

// secured runs a small load with the given Security. It uses its own topic, because tests share the broker.
func secured(t *testing.T, addrs []string, s client.Security, prepare time.Duration) *report.Results {
	topic := "orders" + strings.Map(func(r rune) rune {
		if (r < '0' || r > '9') && (r < 'A' || r > 'z') { // keep digits: SCRAM-SHA-256 and -512 run concurrently
			return '-'
		}
		return r
	}, t.Name())
	p := load(func(sc *plan.Scenario) { sc.Produce[0].Topic.Name = topic }, withGroup(1), func(sc *plan.Scenario) {
		sc.Consume[0].Group = topic
		sc.Stages = []plan.Stage{{Kind: "hold", Name: "steady", Duration: 200 * time.Millisecond, From: 1000, To: 1000}}
	})
	return Run(t.Context(), p, lenient(Options{Brokers: addrs, Security: s, Prepare: prepare, Note: t.Logf}))
}

func TestAuthentication(t *testing.T) {
	t.Parallel()
	conf, roots := certified(t)
	var opts []kfake.Opt
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("a.b.c"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, m := range client.Mechanisms {
		if m == client.OAuthBearer { // kfake supports only passwords
			continue
		}
		opts = append(opts, kfake.Superuser(m, "alice", "secret"))
	}
	open, closed := loopback(t), loopback(t, append(opts, kfake.EnableSASL(), kfake.TLS(conf))...)
	encrypted := &tls.Config{RootCAs: roots}
	for name, c := range map[string]struct {
		broker   fakeBroker
		security client.Security
		refused  string // expected in the reason; empty if the run passes
	}{
		"PLAIN": {closed, client.Security{TLS: encrypted, Mechanism: "PLAIN", User: "alice",
			Password: "secret", TokenFile: ""}, ""},
		"SCRAM-SHA-256": {closed, client.Security{TLS: encrypted, Mechanism: "SCRAM-SHA-256",
			User: "alice", Password: "secret", TokenFile: ""}, ""},
		"SCRAM-SHA-512": {closed, client.Security{TLS: encrypted, Mechanism: "SCRAM-SHA-512",
			User: "alice", Password: "secret", TokenFile: ""}, ""},
		"wrong password": {closed, client.Security{TLS: encrypted, Mechanism: "PLAIN", User: "alice",
			Password: "guess", TokenFile: ""}, `authentication of "alice"`},
		"wrong SCRAM": {closed, client.Security{TLS: encrypted, Mechanism: "SCRAM-SHA-256",
			User: "alice", Password: "guess", TokenFile: ""}, `authentication of "alice"`},
		"unknown user": {closed, client.Security{TLS: encrypted, Mechanism: "SCRAM-SHA-512", User: "bob",
			Password: "secret", TokenFile: ""}, `authentication of "bob"`},
		"a token": {closed, client.Security{TLS: encrypted, Mechanism: client.OAuthBearer,
			TokenFile: token}, "do not support OAUTHBEARER"},
		"no SASL": {closed, client.Security{TLS: encrypted}, "--sasl-mechanism"},
		"no TLS": {closed, client.Security{TLS: nil, Mechanism: "PLAIN", User: "alice",
			Password: "secret", TokenFile: ""}, "--tls"},
		"unknown authority": {closed, client.Security{TLS: &tls.Config{RootCAs: x509.NewCertPool()},
			Mechanism: "PLAIN", User: "alice", Password: "secret", TokenFile: ""}, "--tls-ca"},
		"another name": {closed,
			client.Security{TLS: &tls.Config{RootCAs: roots, ServerName: "kafka.invalid"}, Mechanism: "PLAIN",
				User: "alice", Password: "secret", TokenFile: ""}, "--tls-server-name"},
		"TLS to a plaintext listener": {open, client.Security{TLS: encrypted}, "--tls"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			prepare := time.Duration(0)
			if c.broker.Cluster == open.Cluster { // the broker never responds, so the run waits for the whole timeout
				prepare = 3 * time.Second
			}
			res := secured(t, c.broker.ListenAddrs(), c.security, prepare)
			if c.refused == "" {
				expect(t, res, plan.ExitPass)
				return
			}
			expect(t, res, plan.ExitUnreachable)
			if got := strings.Join(res.Verdict.Reasons, "\n"); !strings.Contains(got, c.refused) {
				t.Errorf("the reason does not say %q:\n%s", c.refused, got)
			}
		})
	}
}

// A certificate without subjectAltName is accepted only on request, also behind the proxies of network faults.
func TestCommonName(t *testing.T) {
	t.Parallel()
	public, private, _ := ed25519.GenerateKey(nil)
	leaf := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "127.0.0.1"}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(nil, leaf, leaf, public, private)
	if err == nil {
		leaf, err = x509.ParseCertificate(der)
	}
	if err != nil {
		t.Fatal(err)
	}
	addrs := loopback(t, kfake.TLS(&tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}})).ListenAddrs()
	s := client.Security{TLS: &tls.Config{RootCAs: x509.NewCertPool()}}
	s.TLS.RootCAs.AddCert(leaf)
	if got := strings.Join(secured(t, addrs, s, 0).Verdict.Reasons, "\n"); !strings.Contains(got, "--tls-allow-cn") {
		t.Errorf("without the option: %s", got)
	}
	s.AllowCommonName = true
	expect(t, secured(t, addrs, s, 0), plan.ExitPass)
	conn, err := flow.Upstream(kclient.Config{Security: s})(t.Context(), "tcp", addrs[0])
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

// Each connection failure is reported with advice.
func TestConnectionAdvice(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0") // accepts, by its backlog, and never responds
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	for name, c := range map[string]struct {
		addr, want string
		prepare    time.Duration
	}{
		"connection refused": {"127.0.0.1:1", "is the broker running", DefaultPrepare},
		"no response":        {silent.Addr().String(), "no response within 1s", time.Second},
		"HTTP":               {standins.HTTP(t), "this port serves HTTP", DefaultPrepare},
		// The resolver rejects the empty label itself, so the test does not depend on a name server.
		"no such host": {"no-such-host..invalid:9092", "cannot resolve no-such-host..invalid", DefaultPrepare},
	} {
		res := Run(t.Context(), load(), Options{Brokers: []string{c.addr}, Prepare: c.prepare})
		expect(t, res, plan.ExitUnreachable)
		if got := strings.Join(res.Verdict.Reasons, "\n"); !strings.Contains(got, c.want) || !strings.Contains(got, c.addr) {
			t.Errorf("%s: the reason does not say %q:\n%s", name, c.want, got)
		}
	}
}
