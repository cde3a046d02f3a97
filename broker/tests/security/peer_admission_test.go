package security

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/wire"
)

// issueServer writes a key and a certificate for serverAuth and clientAuth, signed by the CA in dir, to one PEM file.
func issueServer(t *testing.T, dir, name, host string) (path string) {
	t.Helper()
	ca, err := tls.LoadX509KeyPair(filepath.Join(dir, certs.CAFile), filepath.Join(dir, certs.CAKeyFile))
	if err != nil {
		t.Fatal(err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{host}, NotBefore: ca.Leaf.NotBefore, NotAfter: ca.Leaf.NotAfter,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, ca.Leaf, key.Public(), ca.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	path = filepath.Join(dir, name+".pem")
	text := slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}))
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// admits reports whether a broker's inter-broker listener responds to a client with the certificate in a PEM file.
func admits(t *testing.T, b *harness.Broker, host, path string, roots *x509.CertPool) bool {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(path, path)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := net.Dial("tcp", b.Address("BROKERS").String())
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	_ = raw.SetDeadline(time.Now().Add(harness.Timeout))
	conn := tls.Client(raw, &tls.Config{ServerName: host, RootCAs: roots, Certificates: []tls.Certificate{pair}})
	if _, err = conn.Write(wire.AppendRequestFrame(nil, wire.RequestHeader{}, &wire.APIVersionsRequest{})); err == nil {
		_, err = wire.ReadFrame(conn, 1<<20, nil)
	}
	return err == nil
}

// TestBrokersWithOwnCertificates grows a cluster whose CA also signs applications. Broker 1 has no bootstrap servers,
// and broker 3 knows only broker 2, so it must admit the controller before it has any metadata.
func TestBrokersWithOwnCertificates(t *testing.T) {
	t.Parallel()
	dir, trusting := harness.NewCerts(t)
	c := harness.NewCluster(t, harness.MemDir)
	var addresses, overrides, files []string
	for i, m := range c.Members {
		_, port, _ := strings.Cut(m.Peer, ":")
		host := fmt.Sprintf("kafka-%d.test", i+1)
		addresses = append(addresses, host+":"+port)
		overrides = append(overrides, host+":"+port+"=127.0.0.1:"+port)
		files = append(files, issueServer(t, dir, fmt.Sprint("broker-", i+1), host))
	}
	for i, bootstrap := range []string{"", addresses[0], addresses[1]} {
		c.Settings[i] = append(c.Settings[i], "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,BROKERS:SSL",
			"ssl.keystore.location="+files[i], "tls.ca.file="+filepath.Join(dir, certs.CAFile),
			"advertised.listeners=BROKERS://"+addresses[i], "controller.quorum.bootstrap.servers="+bootstrap,
			"inter.broker.address.overrides="+strings.Join(overrides, ","))
	}
	const advice = "streambus config set --all-brokers inter.broker.allowed.hosts="
	second, err := config.Load(config.Sources{Set: c.Settings[1]})
	if err != nil {
		t.Fatal(err)
	}
	if _, warnings, err := broker.Describe(second); err != nil || !strings.Contains(fmt.Sprint(warnings), advice+"kafka-2.test") {
		t.Errorf("config check of broker 2: %q, %v", warnings, err)
	}

	c.Start(0)
	first := c.Brokers[0]
	if admits(t, first, "kafka-1.test", files[1], trusting.RootCAs) {
		t.Error("an unknown host is admitted")
	}
	first.WantLog("admits brokers only", "CN=broker-2", advice)
	change := func(set map[string]string, unset ...string) {
		if _, err := harness.Connect(t, first.Endpoint).AlterSettings(t.Context(), admin.Resource{}, set, unset, false); err != nil {
			t.Fatal(err)
		}
	}
	change(map[string]string{"inter.broker.allowed.hosts": "kafka-2.test,kafka-3.test"})
	c.Start(1)
	c.Start(2)
	if t.Failed() {
		t.FailNow()
	}

	// Registered brokers need no setting, which is also how a cluster passes a rolling upgrade.
	change(nil, "inter.broker.allowed.hosts")
	c.Brokers[1].Stop()
	c.Start(1)
	renewed, alice := issueServer(t, dir, "renewed", "kafka-3.test"), issueServer(t, dir, "alice", "alice.apps.test")
	for i, b := range c.Brokers {
		host := fmt.Sprintf("kafka-%d.test", i+1)
		if !admits(t, b, host, renewed, trusting.RootCAs) {
			t.Errorf("%s rejects a new certificate of a registered broker", host)
		}
		if admits(t, b, host, alice, trusting.RootCAs) {
			t.Errorf("%s admits an application", host)
		}
	}
}
