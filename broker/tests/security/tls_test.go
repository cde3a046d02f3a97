package security

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Records make a round trip over TLS. A new certificate applies to new connections, and open ones stay up.
func TestTLS(t *testing.T) {
	t.Parallel()
	dir, trusting := harness.NewCerts(t)
	b := harness.Start(t, harness.MemDir(t), harness.OverTLS(dir)...)
	c := b.Client(kgo.DialTLSConfig(trusting), kgo.DefaultProduceTopic("t"), kgo.AllowAutoTopicCreation(),
		kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	value := bytes.Repeat([]byte("0123456789abcdef"), 50_000)
	for range 5 {
		if err := c.ProduceSync(harness.Context(t), &kgo.Record{Value: value}).FirstErr(); err != nil {
			t.Fatalf("%v\n%s", err, b.Logs)
		}
	}
	for n := 0; n < 5; {
		fetched := c.PollFetches(harness.Context(t))
		if err := fetched.Err(); err != nil {
			t.Fatal(err)
		}
		for _, r := range fetched.Records() {
			n++
			if !bytes.Equal(r.Value, value) {
				t.Fatalf("record %d came back as %d other bytes", r.Offset, len(r.Value))
			}
		}
	}

	open, err := tls.Dial("tcp", b.Endpoint, trusting)
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	newer, trustingNewer := harness.NewCerts(t)
	for _, f := range []string{certs.ServerFile, certs.ServerKeyFile} {
		if err := os.Rename(filepath.Join(newer, f), filepath.Join(dir, f)); err != nil {
			t.Fatal(err)
		}
	}
	b.Reload()
	if !strings.Contains(b.Logs.String(), "TLS certificate reloaded") {
		t.Errorf("the reload is not logged:\n%s", b.Logs)
	}
	if _, err := tls.Dial("tcp", b.Endpoint, trusting); err == nil {
		t.Error("a new connection got the old certificate")
	}
	again, err := tls.Dial("tcp", b.Endpoint, trustingNewer)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	for _, conn := range []*tls.Conn{open, again} {
		if err := harness.SendAPIVersions(conn); err != nil {
			t.Errorf("after the change: %v", err)
		}
	}
}

// The broker picks up a new certificate without a signal.
func TestCertificateFilesAreReloaded(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	dir, trusting := harness.NewCerts(t)
	b := harness.Start(t, harness.MemDir(t), harness.OverTLS(dir)...)
	newer, trustingNewer := harness.NewCerts(t)
	for _, f := range []string{certs.ServerFile, certs.ServerKeyFile} {
		if err := os.Rename(filepath.Join(newer, f), filepath.Join(dir, f)); err != nil {
			t.Fatal(err)
		}
	}
	testenv.Eventually(t, "the new certificate is in use", func() bool {
		c, err := tls.Dial("tcp", b.Endpoint, trustingNewer)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
	if _, err := tls.Dial("tcp", b.Endpoint, trusting); err == nil {
		t.Error("the old certificate is still in use")
	}
}

// A misconfigured client fails quickly, and the broker's log says how to fix it.
func TestMisconfiguredTLSClients(t *testing.T) {
	t.Parallel()
	dir, trusting := harness.NewCerts(t)
	_, untrusted := harness.NewCerts(t)
	b := harness.Start(t, harness.MemDir(t), append(harness.OverTLS(dir), "listeners=SSL://127.0.0.1:0,PLAINTEXT://127.0.0.1:0")...)
	clear := b.Address("PLAINTEXT").String()

	t.Run("plaintext on the TLS port", func(t *testing.T) {
		c, err := net.Dial("tcp", b.Endpoint)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(harness.Timeout))
		if _, err := c.Write([]byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255}); err != nil {
			t.Fatal(err)
		}
		// old Java clients read a TLS alert as a size, and run out of memory
		if got, err := io.ReadAll(c); len(got) > 0 || err != nil {
			t.Errorf("response %x, %v; want a close without any bytes", got, err)
		}
		b.WantLog("set security.protocol=SSL")
	})
	t.Run("TLS on a plaintext port", func(t *testing.T) {
		if _, err := tls.Dial("tcp", clear, trusting); err == nil {
			t.Error("the handshake succeeded")
		}
		b.WantLog("set security.protocol=PLAINTEXT")
	})
	t.Run("unknown CA", func(t *testing.T) {
		var unknown x509.UnknownAuthorityError
		if _, err := tls.Dial("tcp", b.Endpoint, untrusted); !errors.As(err, &unknown) {
			t.Errorf("%v", err)
		}
		b.WantLog("give it the CA's certificate")
	})
	t.Run("wrong host name", func(t *testing.T) {
		other := trusting.Clone()
		other.ServerName = "kafka.example"
		var name x509.HostnameError
		if _, err := tls.Dial("tcp", b.Endpoint, other); !errors.As(err, &name) {
			t.Errorf("%v", err)
		}
		b.WantLog("a host name that the certificate lists")
	})
	t.Run("a browser", func(t *testing.T) {
		web := &http.Client{Timeout: harness.Timeout, Transport: &http.Transport{TLSClientConfig: trusting.Clone(), DisableKeepAlives: true}}
		resp, err := web.Get("https://" + b.Endpoint)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if text, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(text), "serves the Kafka protocol") {
			t.Errorf("%s: %q, %v", resp.Status, text, err)
		}
	})
	t.Run("an old version", func(t *testing.T) {
		old := trusting.Clone()
		old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
		if _, err := tls.Dial("tcp", b.Endpoint, old); err == nil {
			t.Error("TLS 1.1 is accepted")
		}
		b.WantLog("TLS handshake: tls: client offered only unsupported versions")
	})
}

// Remote clients can read metrics over TLS with the token. The metrics include the certificate's expiry.
func TestMetricsOverTLS(t *testing.T) {
	t.Parallel()
	dir, trusting := harness.NewCerts(t)
	token := filepath.Join(dir, "token")
	if err := os.WriteFile(token, []byte("let me in"), 0o600); err != nil {
		t.Fatal(err)
	}
	set := append(harness.OverTLS(dir), "http.listeners=https://:0")
	c, err := config.Load(config.Sources{DataDir: t.TempDir(), Set: append(harness.SmallDisk, set...)})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := broker.New(t.Context(),
		broker.Options{Config: c, Logger: slog.New(slog.DiscardHandler)}); !errors.Is(err, broker.ErrPlaintext) ||
		!strings.Contains(err.Error(), "http.token.file") {
		t.Errorf("a public listener starts without a token: %v", err)
	}
	b := harness.Start(t, harness.MemDir(t), append(set, "http.token.file="+token)...)
	web := &http.Client{Timeout: harness.Timeout, Transport: &http.Transport{TLSClientConfig: trusting, DisableKeepAlives: true}}
	_, port, _ := net.SplitHostPort(b.HTTPAddr().String())
	ask := func(path, authorization string) (int, string) {
		r, err := http.NewRequestWithContext(t.Context(), "GET", "https://localhost:"+port+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", authorization)
		resp, err := web.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, string(body)
	}
	if code, body := ask("/readyz", ""); code != 200 {
		t.Errorf("/readyz: %d %s", code, body)
	}
	if code, _ := ask("/metrics", "Bearer x"); code != 401 {
		t.Errorf("/metrics with a wrong token: %d", code)
	}
	if _, err := tls.Dial("tcp", b.Endpoint, trusting); err != nil {
		t.Fatal(err)
	}
	var metrics string
	testenv.Eventually(t, "the handshake is counted", func() bool { // the client may finish the handshake before the broker
		code, body := ask("/metrics", "Bearer let me in")
		if code != 200 {
			t.Fatalf("/metrics: %d %s", code, body)
		}
		metrics = body
		return harness.Sample(t, metrics, `streambus_tls_handshakes_total{listener="SSL",result="done"}`) != "0"
	})
	end, err := strconv.ParseFloat(harness.Sample(t, metrics,
		`streambus_tls_certificate_expiry_timestamp_seconds{listener="SSL",role="server"}`), 64)
	if days := time.Until(time.Unix(int64(end), 0)).Hours() / 24; err != nil || days < 824 || days > 826 {
		t.Errorf("the certificate expires in %v days, %v", days, err)
	}
	lifetime, err := strconv.ParseFloat(harness.Sample(t, metrics,
		`streambus_tls_certificate_lifetime_seconds{listener="SSL",role="server"}`), 64)
	if days := lifetime / (24 * 3600); err != nil || days < 824 || days > 827 {
		t.Errorf("the certificate has a lifetime of %v days, %v", days, err)
	}
	for sample, want := range map[string]string{
		`streambus_tls_handshakes_total{listener="SSL",result="done"}`:   "1",
		`streambus_tls_handshakes_total{listener="SSL",result="failed"}`: "0",
		`streambus_tls_reload_failed{listener="SSL"}`:                    "0", `streambus_tls_reload_failed{listener="http"}`: "0",
	} {
		if got := harness.Sample(t, metrics, sample); got != want {
			t.Errorf("%s is %s, want %s", sample, got, want)
		}
	}
}

// mayCreate returns the result of a client's attempt to create a topic.
func mayCreate(t *testing.T, b *harness.Broker, as *tls.Config, topic string) error {
	t.Helper()
	_, err := kadm.NewClient(b.Client(kgo.DialTLSConfig(as), kgo.RetryTimeout(5*time.Second))).CreateTopic(harness.Within(t,
		harness.Timeout), 1, 1, nil, topic)
	return err
}

// The principal is the certificate's full subject, and ACLs match it exactly. A client without a certificate, or with
// one from another CA, is rejected.
func TestMutualTLSPrincipals(t *testing.T) {
	t.Parallel()
	b, _, as := harness.StartMTLS(t)
	if err := mayCreate(t, b, as("admin"), "t"); err != nil {
		t.Errorf("a super user may not create a topic: %v", err)
	}
	for _, name := range []string{"admin2", "x,OU=CN=admin", "CN=admin"} {
		if err := mayCreate(t, b, as(name), "u"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("%q may create a topic: %v", name, err)
		}
	}
	b.WantLog(`User:CN=admin2`)
	_, trusting := harness.NewCerts(t)
	trusting.InsecureSkipVerify = true // the broker's check is under test
	if c, err := tls.Dial("tcp", b.Endpoint, trusting); err == nil {
		if err = harness.SendAPIVersions(c); err == nil {
			t.Error("a client without a certificate is served")
		}
		c.Close()
	}
	b.WantLog("the client sent no certificate, but ssl.client.auth=required (trusted issuers: CN=StreamBus-CA-")
	other, _ := harness.NewCerts(t)
	made, err := certs.Client(other, "admin", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	trusting.Certificates = []tls.Certificate{harness.LoadKeyPair(t, filepath.Join(other, made[0]), filepath.Join(other, made[1]))}
	// Go's client only sends a certificate from a CA that the broker requests; other clients send any.
	trusting.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &trusting.Certificates[0], nil }
	if c, err := tls.Dial("tcp", b.Endpoint, trusting); err == nil {
		if err = harness.SendAPIVersions(c); err == nil {
			t.Error("an admin certificate from another CA is accepted")
		}
		c.Close()
	}
	b.WantLog("is not trusted (trusted issuers: CN=StreamBus-CA-")
}

// Mapping rules turn subjects into users, and a subject that matches no rule is rejected.
func TestMappedNames(t *testing.T) {
	t.Parallel()
	b, _, as := harness.StartMTLS(t, "ssl.principal.mapping.rules=RULE:CN=([a-z]+)/$1/U", "super.users=User:ALICE")
	if err := mayCreate(t, b, as("alice"), "t"); err != nil {
		t.Errorf("CN=alice is not ALICE: %v", err)
	}
	c, err := tls.Dial("tcp", b.Endpoint, as("bob2"))
	if err == nil {
		if err = harness.SendAPIVersions(c); err == nil {
			t.Error("a client whose subject matches no rule is served")
		}
		c.Close()
	}
	b.WantLog("no rule in ssl.principal.mapping.rules maps the client certificate")
}

// A client whose CA is no longer trusted is rejected on its next connection, despite its session cache.
func TestTrustIsNotResumed(t *testing.T) {
	t.Parallel()
	b, dir, as := harness.StartMTLS(t)
	client := as("admin")
	client.ClientSessionCache = tls.NewLRUClientSessionCache(10)
	connect := func() error {
		c, err := tls.Dial("tcp", b.Endpoint, client)
		if err != nil {
			return err
		}
		defer c.Close()
		return harness.SendAPIVersions(c)
	}
	for range 2 {
		if err := connect(); err != nil {
			t.Fatal(err)
		}
	}
	other, _ := harness.NewCerts(t)
	if err := os.Rename(filepath.Join(other, certs.CAFile), filepath.Join(dir, certs.CAFile)); err != nil {
		t.Fatal(err)
	}
	b.Reload()
	if err := connect(); err == nil {
		t.Error("a client of an untrusted CA is served")
	}
}

// TLS and plaintext clients concurrently read different topics through shared buffers, and each gets only its own
// topic's bytes.
func TestConnectionsDoNotLeakBytes(t *testing.T) {
	t.Parallel()
	dir, trusting := harness.NewCerts(t)
	b := harness.Start(t, harness.MemDir(t), append(harness.OverTLS(dir), "listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0")...)
	const records = 40
	var readers sync.WaitGroup
	for i, listener := range []string{"SSL", "PLAINTEXT", "SSL", "PLAINTEXT", "SSL"} {
		topic := fmt.Sprint("t", i)
		value := bytes.Repeat([]byte{byte('a' + i)}, 100_000)
		transport := func() kgo.Opt {
			if listener == "SSL" {
				return kgo.DialTLSConfig(trusting)
			}
			return kgo.DialTimeout(harness.Timeout)
		}
		producer := harness.Client(t, b.Address(listener).String(), transport(), kgo.DefaultProduceTopic(topic), kgo.AllowAutoTopicCreation())
		for range records {
			producer.Produce(t.Context(), &kgo.Record{Value: value}, nil)
		}
		if err := producer.Flush(harness.Context(t)); err != nil {
			t.Fatal(err)
		}
		readers.Go(func() {
			for range 3 { // from the beginning
				c := harness.Client(t, b.Address(listener).String(), transport(), kgo.ConsumeTopics(topic),
					kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxPartitionBytes(300_000))
				for n := 0; n < records; {
					fetched := c.PollFetches(harness.Context(t))
					if err := fetched.Err(); err != nil {
						t.Error(err)
						return
					}
					for _, r := range fetched.Records() {
						n++
						if !bytes.Equal(r.Value, value) {
							t.Errorf("%s at %s: record %d has %d wrong bytes", topic, listener, r.Offset, len(r.Value))
							return
						}
					}
				}
			}
		})
	}
	readers.Wait()
}

// TestFromPlaintextToTLS follows the guide's migration to an authenticated listener. Clients keep working at each step,
// and no record is lost.
func TestFromPlaintextToTLS(t *testing.T) {
	t.Parallel()
	data := harness.MemDir(t)
	dir, trusting := harness.NewCerts(t)
	secure := append(harness.OverTLS(dir), "ssl.client.auth=required", "tls.ca.file="+filepath.Join(dir, certs.CAFile))
	made, err := certs.Client(dir, "alice", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	trusting.Certificates = []tls.Certificate{harness.LoadKeyPair(t, filepath.Join(dir, made[0]), filepath.Join(dir, made[1]))}
	write := func(b *harness.Broker, listener string, o ...kgo.Opt) {
		t.Helper()
		c := harness.Client(t, b.Address(listener).String(), append(o, kgo.DefaultProduceTopic("t"), kgo.AllowAutoTopicCreation())...)
		if err := c.ProduceSync(harness.Context(t), kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Fatalf("%s: %v", listener, err)
		}
		c.Close()
	}
	b := harness.Start(t, data)
	write(b, "PLAINTEXT")
	b.Stop()
	b = harness.Start(t, data, append(secure, "listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0", "allow.everyone.if.no.acl.found=true")...)
	write(b, "PLAINTEXT")
	write(b, "SSL", kgo.DialTLSConfig(trusting))
	b.Stop()
	b = harness.Start(t, data, append(secure, "super.users=User:CN=alice")...)
	write(b, "SSL", kgo.DialTLSConfig(trusting))
	c := b.Client(kgo.DialTLSConfig(trusting), kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for n := 0; n < 4; {
		fetched := c.PollFetches(harness.Context(t))
		if err := fetched.Err(); err != nil {
			t.Fatal(err)
		}
		n += fetched.NumRecords()
	}
}

// A password in the settings appears in no log line, metric or response, and clients cannot choose which files the
// broker reads.
func TestSecretsAreNotExposed(t *testing.T) {
	t.Parallel()
	dir, trusting := harness.NewCerts(t)
	b := harness.Start(t, harness.MemDir(t), append(harness.OverTLS(dir), harness.AnyHTTP, "ssl.keystore.password=hunter2",
		"ssl.key.password=hunter2",
		"listener.name.ssl.ssl.truststore.password=hunter2")...)
	adm := kadm.NewClient(b.Client(kgo.DialTLSConfig(trusting)))
	described, err := adm.DescribeBrokerConfigs(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	_, metrics := harness.HTTPGet(t, b.HTTPAddr(), "/metrics")
	b.Reload()
	for what, text := range map[string]string{"the log": b.Logs.String(),
		"DescribeConfigs": fmt.Sprintf("%+v", described), "/metrics": metrics} {
		if strings.Contains(text, "hunter2") || len(text) < 100 {
			t.Errorf("%s is empty or contains the password:\n%s", what, text)
		}
	}
	for _, key := range []string{"ssl.keystore.location", "listener.name.ssl.ssl.keystore.location", "tls.cert.file"} {
		path := "/etc/passwd"
		done, err := adm.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Op: kadm.SetConfig, Name: key, Value: &path}}, 1)
		if err != nil {
			t.Fatal(err)
		}
		if r := done[0]; r.Err == nil || !strings.Contains(r.ErrMessage, "replace the file") {
			t.Errorf("%s: %v, %q; want a refusal, and what to do", key, r.Err, r.ErrMessage)
		}
	}
}
