package broker

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/security/certs"
)

// Neither principal mapping rules nor a certificate without a subject keep a broker out.
func TestBrokersBypassPrincipalMapping(t *testing.T) {
	dir := t.TempDir()
	if _, err := certs.Init(dir, nil, time.Now()); err != nil {
		t.Fatal(err)
	}
	c, err := config.Load(config.Sources{DataDir: t.TempDir(), Set: []string{
		"listeners=PLAINTEXT://127.0.0.1:0,BROKERS://127.0.0.1:0", "listener.security.protocol.map=BROKERS:SSL",
		"inter.broker.listener.name=BROKERS",
		"tls.cert.file=" + filepath.Join(dir, certs.ServerFile),
		"tls.key.file=" + filepath.Join(dir, certs.ServerKeyFile), "tls.ca.file=" + filepath.Join(dir, certs.CAFile),
		"ssl.principal.mapping.rules=RULE:CN=([^,]+),OU=apps/$1/",
	}})
	if err != nil {
		t.Fatal(err)
	}
	var d listeners
	if err := d.check(c, false, time.Now); err != nil {
		t.Fatal(err)
	}
	if err := d.bind(slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	defer d.close()
	addr, server := d.forBrokers(false, nil, nil), d.certificate("BROKERS").Reloader.Identity().Certificate.Leaf
	for want, x := range map[string]*x509.Certificate{
		"CN=" + server.Subject.CommonName: server, "kafka-1": {RawSubject: []byte{0x30, 0}, DNSNames: []string{"kafka-1"}},
	} {
		if name, err := addr.User(&tls.ConnectionState{PeerCertificates: []*x509.Certificate{x}}); err != nil || name != want {
			t.Errorf("a broker whose certificate is of %s: %q, %v", want, name, err)
		}
	}
}

// The suggested flag keeps the other listeners' addresses.
func TestBusyPortAmongSeveral(t *testing.T) {
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	d := listeners{configured: []config.Listener{
		{Name: "PLAINTEXT", Bind: config.Endpoint{Host: "127.0.0.1"}},
		{Name: "BROKERS", Bind: config.Endpoint{Host: "127.0.0.1", Port: busy.Addr().(*net.TCPAddr).Port}},
	}}
	if err := d.bind(slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), "--set listeners=PLAINTEXT://127.0.0.1:0,BROKERS://127.0.0.1:PORT") {
		t.Error(err)
	}
}

// The inter-broker listener is described as advertised to brokers, not to clients.
func TestDescribeInterBrokerListener(t *testing.T) {
	c, err := config.Load(config.Sources{DataDir: t.TempDir(), Set: []string{
		"listeners=PLAINTEXT://127.0.0.1:1,BROKERS://127.0.0.1:2",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,BROKERS:PLAINTEXT", "inter.broker.listener.name=BROKERS",
	}})
	if err != nil {
		t.Fatal(err)
	}
	lines, _, err := Describe(c)
	if err != nil || len(lines) != 2 || !strings.HasSuffix(lines[0], "advertised to clients as 127.0.0.1:1") ||
		!strings.HasSuffix(lines[1], "advertised to other brokers as 127.0.0.1:2") {
		t.Errorf("%q, %v", lines, err)
	}
}
