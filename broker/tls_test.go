package broker_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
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
	"github.com/streambus/streambus/broker/internal/certs"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// newCerts makes certificates as `streambus tls init` does, and a client's settings that trust them.
func newCerts(t *testing.T) (dir string, trusting *tls.Config) {
	t.Helper()
	dir = t.TempDir()
	if _, err := certs.Init(dir, nil, time.Now()); err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(filepath.Join(dir, certs.CAFile))
	if err != nil {
		t.Fatal(err)
	}
	trusting = &tls.Config{RootCAs: x509.NewCertPool()}
	trusting.RootCAs.AppendCertsFromPEM(ca)
	return dir, trusting
}

// overTLS are the settings of a broker that speaks TLS.
func overTLS(dir string) []string {
	return []string{"listeners=SSL://127.0.0.1:0", "tls.cert.file=" + filepath.Join(dir, certs.ServerFile), "tls.key.file=" + filepath.Join(dir, certs.ServerKeyFile)}
}

// TestTLS: records go there and back, and a new certificate counts from the next connection on, while those that are open live on.
func TestTLS(t *testing.T) {
	t.Parallel()
	dir, trusting := newCerts(t)
	b := start(t, memDir(t), overTLS(dir)...)
	c := b.client(kgo.DialTLSConfig(trusting), kgo.DefaultProduceTopic("t"), kgo.AllowAutoTopicCreation(), kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	value := bytes.Repeat([]byte("0123456789abcdef"), 50_000)
	for range 5 {
		if err := c.ProduceSync(within(t, testTimeout), &kgo.Record{Value: value}).FirstErr(); err != nil {
			t.Fatalf("%v\n%s", err, b.logs)
		}
	}
	for n := 0; n < 5; {
		fetched := c.PollFetches(within(t, testTimeout))
		if err := fetched.Err(); err != nil {
			t.Fatal(err)
		}
		for _, r := range fetched.Records() {
			if n++; !bytes.Equal(r.Value, value) {
				t.Fatalf("record %d came back as %d other bytes", r.Offset, len(r.Value))
			}
		}
	}

	open, err := tls.Dial("tcp", b.addr, trusting)
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	newer, trustingNewer := newCerts(t)
	for _, f := range []string{certs.ServerFile, certs.ServerKeyFile} {
		if err := os.Rename(filepath.Join(newer, f), filepath.Join(dir, f)); err != nil {
			t.Fatal(err)
		}
	}
	b.Reload()
	if !strings.Contains(b.logs.String(), "TLS certificate reloaded") {
		t.Errorf("nothing is said of a new certificate:\n%s", b.logs)
	}
	if _, err := tls.Dial("tcp", b.addr, trusting); err == nil {
		t.Error("a new connection got the old certificate")
	}
	again, err := tls.Dial("tcp", b.addr, trustingNewer)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	for _, conn := range []*tls.Conn{open, again} {
		if err := apiVersions(conn); err != nil {
			t.Errorf("after the change: %v", err)
		}
	}
}

// apiVersions asks the shortest question that there is.
func apiVersions(c net.Conn) error {
	if _, err := c.Write([]byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255}); err != nil {
		return err
	}
	size := make([]byte, 4)
	if _, err := io.ReadFull(c, size); err != nil {
		return err
	}
	_, err := io.ReadFull(c, make([]byte, binary.BigEndian.Uint32(size)))
	return err
}

// TestFilesAreFollowed: nobody has to say that a certificate is new.
func TestFilesAreFollowed(t *testing.T) {
	t.Parallel()
	dir, trusting := newCerts(t)
	b := start(t, memDir(t), overTLS(dir)...)
	newer, trustingNewer := newCerts(t)
	for _, f := range []string{certs.ServerFile, certs.ServerKeyFile} {
		if err := os.Rename(filepath.Join(newer, f), filepath.Join(dir, f)); err != nil {
			t.Fatal(err)
		}
	}
	testenv.Eventually(t, "the new certificate is in use", func() bool {
		c, err := tls.Dial("tcp", b.addr, trustingNewer)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
	if _, err := tls.Dial("tcp", b.addr, trusting); err == nil {
		t.Error("the old certificate is still in use")
	}
}

// TestWrongWays: who comes in the wrong way hears it soon, and the broker's log says what he needs.
func TestWrongWays(t *testing.T) {
	t.Parallel()
	dir, trusting := newCerts(t)
	_, stranger := newCerts(t)
	b := start(t, memDir(t), append(overTLS(dir), "listeners=SSL://127.0.0.1:0,PLAINTEXT://127.0.0.1:0")...)
	clear := b.Address("PLAINTEXT").String()

	t.Run("in the clear at the TLS port", func(t *testing.T) {
		c, err := net.Dial("tcp", b.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(testTimeout))
		if _, err := c.Write([]byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255}); err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(c); len(got) > 0 || err != nil { // old Java clients take a TLS alert for a size, and run out of memory
			t.Errorf("answered with %x, %v; want an end without a byte", got, err)
		}
		b.wantLog("set security.protocol=SSL")
	})
	t.Run("TLS at a port in the clear", func(t *testing.T) {
		if _, err := tls.Dial("tcp", clear, trusting); err == nil {
			t.Error("there is TLS")
		}
		b.wantLog("set security.protocol=PLAINTEXT")
	})
	t.Run("the authority is unknown", func(t *testing.T) {
		var unknown x509.UnknownAuthorityError
		if _, err := tls.Dial("tcp", b.addr, stranger); !errors.As(err, &unknown) {
			t.Errorf("%v", err)
		}
		b.wantLog("give it the CA's certificate")
	})
	t.Run("another host's name", func(t *testing.T) {
		other := trusting.Clone()
		other.ServerName = "kafka.example"
		var name x509.HostnameError
		if _, err := tls.Dial("tcp", b.addr, other); !errors.As(err, &name) {
			t.Errorf("%v", err)
		}
		b.wantLog("a host name that the certificate lists")
	})
	t.Run("a browser", func(t *testing.T) {
		web := &http.Client{Timeout: testTimeout, Transport: &http.Transport{TLSClientConfig: trusting.Clone(), DisableKeepAlives: true}}
		resp, err := web.Get("https://" + b.addr)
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
		if _, err := tls.Dial("tcp", b.addr, old); err == nil {
			t.Error("TLS 1.1 is spoken")
		}
		b.wantLog("TLS handshake: tls: client offered only unsupported versions")
	})
}

// TestMetricsOverTLS: others may read metrics who have the token, over TLS; the certificate's end is among them.
func TestMetricsOverTLS(t *testing.T) {
	t.Parallel()
	dir, trusting := newCerts(t)
	token := filepath.Join(dir, "token")
	if err := os.WriteFile(token, []byte("let me in"), 0o600); err != nil {
		t.Fatal(err)
	}
	set := append(overTLS(dir), "http.listeners=https://:0")
	c, err := config.Load(config.Sources{DataDir: t.TempDir(), Set: append(small, set...)})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := broker.New(t.Context(), broker.Options{Config: c, Logger: slog.New(slog.DiscardHandler)}); !errors.Is(err, broker.ErrPlaintext) || !strings.Contains(err.Error(), "http.token.file") {
		t.Errorf("without a token others are let in: %v", err)
	}
	b := start(t, memDir(t), append(set, "http.token.file="+token)...)
	web := &http.Client{Timeout: testTimeout, Transport: &http.Transport{TLSClientConfig: trusting, DisableKeepAlives: true}}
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
	if _, err := tls.Dial("tcp", b.addr, trusting); err != nil {
		t.Fatal(err)
	}
	var metrics string
	testenv.Eventually(t, "told of the handshake", func() bool { // the client may be done with it before the broker
		code, body := ask("/metrics", "Bearer let me in")
		if code != 200 {
			t.Fatalf("/metrics: %d %s", code, body)
		}
		metrics = body
		return value(t, metrics, `streambus_tls_handshakes_total{listener="SSL",result="done"}`) != "0"
	})
	end, err := strconv.ParseFloat(value(t, metrics, `streambus_tls_certificate_expiry_timestamp_seconds{listener="SSL",role="server"}`), 64)
	if days := time.Until(time.Unix(int64(end), 0)).Hours() / 24; err != nil || days < 824 || days > 826 {
		t.Errorf("the certificate ends in %v days, %v", days, err)
	}
	for sample, want := range map[string]string{
		`streambus_tls_handshakes_total{listener="SSL",result="done"}`: "1", `streambus_tls_handshakes_total{listener="SSL",result="failed"}`: "0",
		`streambus_tls_reload_failed{listener="SSL"}`: "0", `streambus_tls_reload_failed{listener="http"}`: "0",
	} {
		if got := value(t, metrics, sample); got != want {
			t.Errorf("%s is %s, want %s", sample, got, want)
		}
	}
}

// certified starts a broker that only lets in who shows a certificate, and gives the settings of a client that has NAME's.
func certified(t *testing.T, set ...string) (b *inProcess, dir string, as func(name string) *tls.Config) {
	t.Helper()
	dir, trusting := newCerts(t)
	b = start(t, memDir(t), append(append(overTLS(dir), "ssl.client.auth=required", "tls.ca.file="+filepath.Join(dir, certs.CAFile), "super.users=User:CN=admin"), set...)...)
	return b, dir, func(name string) *tls.Config {
		made, err := certs.Client(dir, name, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		c := trusting.Clone()
		c.Certificates = []tls.Certificate{pairOf(t, filepath.Join(dir, made[0]), filepath.Join(dir, made[1]))}
		return c
	}
}

func pairOf(t *testing.T, cert, key string) tls.Certificate {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	return pair
}

// mayCreate says what becomes of a topic that a client creates.
func mayCreate(t *testing.T, b *inProcess, as *tls.Config, topic string) error {
	t.Helper()
	_, err := kadm.NewClient(b.client(kgo.DialTLSConfig(as), kgo.RetryTimeout(5*time.Second))).CreateTopic(within(t, testTimeout), 1, 1, nil, topic)
	return err
}

// TestClientsAreWhoTheirCertificatesSay: the whole name counts, part by part; rules go by it; and who shows none, or one of another authority, hears so.
func TestClientsAreWhoTheirCertificatesSay(t *testing.T) {
	t.Parallel()
	b, _, as := certified(t)
	if err := mayCreate(t, b, as("admin"), "t"); err != nil {
		t.Errorf("a super user may not create a topic: %v", err)
	}
	for _, name := range []string{"admin2", "x,OU=CN=admin", "CN=admin"} {
		if err := mayCreate(t, b, as(name), "u"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("%q may create a topic: %v", name, err)
		}
	}
	b.wantLog(`User:CN=admin2`)
	_, trusting := newCerts(t)
	trusting.InsecureSkipVerify = true // this is about the broker's judgement
	if c, err := tls.Dial("tcp", b.addr, trusting); err == nil {
		if err = apiVersions(c); err == nil {
			t.Error("somebody without a certificate is served")
		}
		c.Close()
	}
	b.wantLog("the client sent no certificate, but ssl.client.auth=required (trusted issuers: CN=StreamBus-CA-")
	other, _ := newCerts(t)
	made, err := certs.Client(other, "admin", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	trusting.Certificates = []tls.Certificate{pairOf(t, filepath.Join(other, made[0]), filepath.Join(other, made[1]))}
	// Go's client shows no certificate that the broker does not ask for; others do.
	trusting.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &trusting.Certificates[0], nil }
	if c, err := tls.Dial("tcp", b.addr, trusting); err == nil {
		if err = apiVersions(c); err == nil {
			t.Error("an admin of another authority is served")
		}
		c.Close()
	}
	b.wantLog("is not trusted (trusted issuers: CN=StreamBus-CA-")
}

// TestMappedNames: rules make users of certificates, and whose name fits none is not let in.
func TestMappedNames(t *testing.T) {
	t.Parallel()
	b, _, as := certified(t, "ssl.principal.mapping.rules=RULE:CN=([a-z]+)/$1/U", "super.users=User:ALICE")
	if err := mayCreate(t, b, as("alice"), "t"); err != nil {
		t.Errorf("CN=alice is not ALICE: %v", err)
	}
	c, err := tls.Dial("tcp", b.addr, as("bob2"))
	if err == nil {
		if err = apiVersions(c); err == nil {
			t.Error("a client whose name fits no rule is served")
		}
		c.Close()
	}
	b.wantLog("no rule in ssl.principal.mapping.rules maps the client certificate")
}

// TestTrustIsNotResumed: who is no longer trusted is refused at the next connection, whatever the client remembers of the last one.
func TestTrustIsNotResumed(t *testing.T) {
	t.Parallel()
	b, dir, as := certified(t)
	client := as("admin")
	client.ClientSessionCache = tls.NewLRUClientSessionCache(10)
	connect := func() error {
		c, err := tls.Dial("tcp", b.addr, client)
		if err != nil {
			return err
		}
		defer c.Close()
		return apiVersions(c)
	}
	for range 2 {
		if err := connect(); err != nil {
			t.Fatal(err)
		}
	}
	other, _ := newCerts(t)
	if err := os.Rename(filepath.Join(other, certs.CAFile), filepath.Join(dir, certs.CAFile)); err != nil {
		t.Fatal(err)
	}
	b.Reload()
	if err := connect(); err == nil {
		t.Error("a client is served whose authority is no longer trusted")
	}
}

// TestNobodyGetsAnothersBytes: clients with TLS and without read different topics at the same time, over buffers that connections share, and each
// gets what is its topic's.
func TestNobodyGetsAnothersBytes(t *testing.T) {
	t.Parallel()
	dir, trusting := newCerts(t)
	b := start(t, memDir(t), append(overTLS(dir), "listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0")...)
	const records = 40
	var readers sync.WaitGroup
	for i, listener := range []string{"SSL", "PLAINTEXT", "SSL", "PLAINTEXT", "SSL"} {
		topic := fmt.Sprint("t", i)
		value := bytes.Repeat([]byte{byte('a' + i)}, 100_000)
		way := func() kgo.Opt {
			if listener == "SSL" {
				return kgo.DialTLSConfig(trusting)
			}
			return kgo.DialTimeout(testTimeout)
		}
		producer := client(t, b.Address(listener).String(), way(), kgo.DefaultProduceTopic(topic), kgo.AllowAutoTopicCreation())
		for range records {
			producer.Produce(t.Context(), &kgo.Record{Value: value}, nil)
		}
		if err := producer.Flush(within(t, testTimeout)); err != nil {
			t.Fatal(err)
		}
		readers.Go(func() {
			for range 3 { // from the beginning
				c := client(t, b.Address(listener).String(), way(), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxPartitionBytes(300_000))
				for n := 0; n < records; {
					fetched := c.PollFetches(within(t, testTimeout))
					if err := fetched.Err(); err != nil {
						t.Error(err)
						return
					}
					for _, r := range fetched.Records() {
						if n++; !bytes.Equal(r.Value, value) {
							t.Errorf("%s at %s: record %d has %d bytes of another topic, or others", topic, listener, r.Offset, len(r.Value))
							return
						}
					}
				}
			}
		})
	}
	readers.Wait()
}

// TestFromPlaintextToTLS: the guide's way from a broker that asks nobody who he is to one that does. Clients go on at each step, and keep what they
// have written.
func TestFromPlaintextToTLS(t *testing.T) {
	t.Parallel()
	data := memDir(t)
	dir, trusting := newCerts(t)
	secure := append(overTLS(dir), "ssl.client.auth=required", "tls.ca.file="+filepath.Join(dir, certs.CAFile))
	made, err := certs.Client(dir, "alice", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	trusting.Certificates = []tls.Certificate{pairOf(t, filepath.Join(dir, made[0]), filepath.Join(dir, made[1]))}
	write := func(b *inProcess, listener string, o ...kgo.Opt) {
		t.Helper()
		c := client(t, b.Address(listener).String(), append(o, kgo.DefaultProduceTopic("t"), kgo.AllowAutoTopicCreation())...)
		if err := c.ProduceSync(within(t, testTimeout), kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Fatalf("%s: %v", listener, err)
		}
		c.Close()
	}
	b := start(t, data)
	write(b, "PLAINTEXT")
	b.stop()
	b = start(t, data, append(secure, "listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0", "allow.everyone.if.no.acl.found=true")...)
	write(b, "PLAINTEXT")
	write(b, "SSL", kgo.DialTLSConfig(trusting))
	b.stop()
	b = start(t, data, append(secure, "super.users=User:CN=alice")...)
	write(b, "SSL", kgo.DialTLSConfig(trusting))
	c := b.client(kgo.DialTLSConfig(trusting), kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for n := 0; n < 4; {
		fetched := c.PollFetches(within(t, testTimeout))
		if err := fetched.Err(); err != nil {
			t.Fatal(err)
		}
		n += fetched.NumRecords()
	}
}

// TestSecretsStayWhereTheyAre: a password that was given in the settings is in no log line, metric or answer, and no client says which files are read.
func TestSecretsStayWhereTheyAre(t *testing.T) {
	t.Parallel()
	dir, trusting := newCerts(t)
	b := start(t, memDir(t), append(overTLS(dir), anyHTTP, "ssl.keystore.password=hunter2", "ssl.key.password=hunter2", "listener.name.ssl.ssl.truststore.password=hunter2")...)
	adm := kadm.NewClient(b.client(kgo.DialTLSConfig(trusting)))
	told, err := adm.DescribeBrokerConfigs(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	_, metrics := get(t, b.HTTPAddr(), "/metrics")
	b.Reload()
	for what, text := range map[string]string{"the log": b.logs.String(), "DescribeConfigs": fmt.Sprintf("%+v", told), "/metrics": metrics} {
		if strings.Contains(text, "hunter2") || len(text) < 100 {
			t.Errorf("%s has the password, or nothing:\n%s", what, text)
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
