package security

import (
	"crypto/tls"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Three brokers authenticate each other with certificates from `streambus tls init`. Their inter-broker listener
// rejects plaintext, TLS without a certificate, a client certificate from the same CA, and a broker certificate from
// another CA.
func TestBrokersOverTLS(t *testing.T) {
	t.Parallel()
	dir, trusting := harness.NewCerts(t)
	c := harness.StartCluster(t, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,BROKERS:SSL",
		"tls.cert.file="+filepath.Join(dir, certs.ServerFile),
		"tls.key.file="+filepath.Join(dir, certs.ServerKeyFile), "tls.ca.file="+filepath.Join(dir, certs.CAFile))
	cl := c.Client(kgo.DefaultProduceTopic("orders"))
	harness.CreateReplicated(t, kadm.NewClient(cl), 3, "orders")
	if err := cl.ProduceSync(harness.Context(t), kgo.StringRecord("over TLS")).FirstErr(); err != nil {
		t.Fatal(err)
	}

	files, err := certs.Client(dir, "alice", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	pair := func(dir, cert, key string) []tls.Certificate {
		t.Helper()
		p, err := tls.LoadX509KeyPair(filepath.Join(dir, cert), filepath.Join(dir, key))
		if err != nil {
			t.Fatal(err)
		}
		return []tls.Certificate{p}
	}
	other, _ := harness.NewCerts(t)
	addr := c.Brokers[0].Address("BROKERS").String()
	responds := func(config *tls.Config) bool {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(harness.Timeout))
		if config != nil {
			config.ServerName = "localhost"
			conn = tls.Client(conn, config)
		}
		if _, err := conn.Write(wire.AppendRequestFrame(nil, wire.RequestHeader{Version: 0}, &wire.APIVersionsRequest{})); err != nil {
			return false
		}
		_, err = wire.ReadFrame(conn, 1<<20, nil)
		return err == nil
	}
	with := func(c []tls.Certificate) *tls.Config { return &tls.Config{RootCAs: trusting.RootCAs, Certificates: c} }
	for who, config := range map[string]*tls.Config{
		"in plaintext": nil, "without a certificate": with(nil), "with a client certificate": with(pair(dir, files[0], files[1])),
		"with another CA's certificate": with(pair(other, certs.ServerFile, certs.ServerKeyFile)),
	} {
		if responds(config) {
			t.Errorf("the inter-broker listener responds to a connection %s", who)
		}
	}
	if !responds(with(pair(dir, certs.ServerFile, certs.ServerKeyFile))) {
		t.Error("a broker gets no response")
	}
}
