//go:build clients

package clients

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
)

// helloLimit is how long a client may take to fail. Each client also gets its own timeout, which is generous when it
// should succeed, to tolerate a loaded machine.
const helloLimit = hangTimeout

// endpoint is a client's connection configuration.
type endpoint struct {
	addr string
	ca   string // CA file; empty for plaintext
	cert string // client certificate NAME.pem, with its key in NAME.key; empty for none

	timeout time.Duration
}

// environment passes the timeout to a client program.
func (d endpoint) environment() []string {
	return append(os.Environ(), fmt.Sprint("TIMEOUT_MS=", d.timeout.Milliseconds()))
}

// hellos has, for each client, a function that produces one record, consumes it and returns the client's error.
var hellos = map[string]func(ctx context.Context, t *testing.T, d endpoint, topic string) error{
	"Java 3.9":     javaHello("kafka-3"),
	"Java 4.4":     javaHello("kafka-4"),
	"kcat":         kcatHello,
	"librdkafka":   pythonHello("confluent"),
	"kafka-python": pythonHello("kafka-python"),
	"kafkajs":      nodeHello,
	"Sarama":       saramaHello,
	"franz-go":     franzHello,
}

// TestClientsOverTLS runs each client over TLS with certificates from `streambus tls init`, then with common
// misconfigurations. The client must fail within its timeout, and the broker's log must say what to fix.
func TestClientsOverTLS(t *testing.T) {
	only := regexp.MustCompile(*onlyRows)
	program := testenv.Program(t, "streambus")
	if only.MatchString("Sarama") {
		sarama = buildSarama(t, "hello")
	}
	if only.MatchString("Java 3.9") || only.MatchString("Java 4.4") {
		buildJava(t)
	}
	for name, hello := range hellos {
		if !only.MatchString(name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startTLSBroker(t, program)
			for i, c := range []struct {
				row, what string
				d         endpoint
				logged    string // empty if the client must succeed
			}{
				{"mTLS", "correct configuration", endpoint{addr: b.at["SSL"], ca: b.ca, cert: b.admin}, ""},
				{"unknown CA", "untrusted CA", endpoint{addr: b.at["SSL"], ca: b.other, cert: b.admin}, "give it the CA's certificate"},
				{"wrong host name", "host name not in the certificate",
					endpoint{addr: b.at["ELSEWHERE"], ca: b.ca, cert: b.admin}, "a host name that the certificate lists"},
				{"no certificate", "no client certificate", endpoint{addr: b.at["SSL"], ca: b.ca}, "the client sent no certificate"},
				{"no ACL", "principal without ACLs", endpoint{addr: b.at["SSL"], ca: b.ca, cert: b.bob},
					"streambus acl create --allow User:CN=bob"},
				{"no TLS", "plaintext on the TLS port", endpoint{addr: b.at["SSL"]}, "set security.protocol=SSL"},
				{"unexpected TLS", "TLS on the plaintext port", endpoint{addr: b.at["PLAINTEXT"], ca: b.ca},
					"set security.protocol=PLAINTEXT"},
			} {
				c.d.timeout = time.Minute
				if c.logged != "" {
					c.d.timeout = 15 * time.Second
				}
				ctx, cancel := context.WithTimeout(t.Context(), helloLimit)
				seen := len(b.logs.String())
				start := time.Now()
				err := hello(ctx, t, c.d, fmt.Sprintf("hello-%d", i))
				cancel()
				t.Logf("%s (%.1f s): %v", c.what, time.Since(start).Seconds(), err)
				for until := time.Now().Add(30 * time.Second); !strings.Contains(b.logs.String()[seen:], c.logged) &&
					time.Now().Before(until); {
					time.Sleep(10 * time.Millisecond) // the log arrives through a pipe
				}
				log := b.logs.String()[seen:]
				securityChart.set(c.row, name,
					passed((c.logged == "") == (err == nil) && !errors.Is(err, context.DeadlineExceeded) &&
						strings.Contains(log, c.logged)))
				switch {
				case c.logged == "" && err != nil:
					t.Errorf("%s: %v\n%s", c.what, err, log)
				case c.logged != "" && (err == nil || errors.Is(err, context.DeadlineExceeded)):
					t.Errorf("%s: %v; want an error in time", c.what, err)
				case c.logged != "" && !strings.Contains(log, c.logged):
					t.Errorf("%s: the log lacks %q:\n%s", c.what, c.logged, log)
				}
			}
		})
	}
}

// tlsBroker is a broker with TLS and no proxy.
type tlsBroker struct {
	at         map[string]string // addresses, by listener
	ca, other  string            // CA files: the broker's issuer, and an unrelated one
	admin, bob string            // client certificate files
	logs       *launch.Log
}

func startTLSBroker(t *testing.T, program string) *tlsBroker {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"certs", "other"} {
		if out, err := exec.Command(program, "tls", "init", "--client-certs", filepath.Join(dir, name)).CombinedOutput(); err != nil {
			t.Fatalf("tls init: %v\n%s", err, out)
		}
	}
	if out, err := exec.Command(program, "tls", "client", "bob", "--dir", filepath.Join(dir, "certs")).CombinedOutput(); err != nil {
		t.Fatalf("tls client: %v\n%s", err, out)
	}
	b := &tlsBroker{
		at: map[string]string{}, ca: filepath.Join(dir, "certs", "ca.pem"), other: filepath.Join(dir, "other", "ca.pem"),
		admin: filepath.Join(dir, "certs", "admin.pem"), bob: filepath.Join(dir, "certs", "bob.pem"),
	}
	names := []string{"SSL", "ELSEWHERE", "PLAINTEXT"} // the certificate is not for 127.0.0.2
	cmd := brokerCommand(t, filepath.Join(dir, "data"), "listeners=SSL://127.0.0.1:0,ELSEWHERE://127.0.0.2:0,PLAINTEXT://127.0.0.1:0",
		"listener.security.protocol.map=ELSEWHERE:SSL", "commit.log.file.bytes=2097152")
	cmd.Args = append(cmd.Args, "--config", filepath.Join(dir, "certs", "streambus.yaml"))
	p := serve(t, cmd)
	b.logs = p.Log
	for i, name := range names {
		b.at[name] = strings.Split(p.Listeners(), ",")[i]
	}
	return b
}

// outcomeOf runs a hello program, which prints "pass", or "fail" and a reason.
func outcomeOf(ctx context.Context, cmd *exec.Cmd) error {
	cmd.WaitDelay = 5 * time.Second
	out, err := cmd.Output()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if text := strings.TrimSpace(string(out)); text != "pass" {
		return fmt.Errorf("%w: %s", errors.Join(err, errors.New("it failed")), text)
	}
	return err
}

func settings(t *testing.T, v any) string {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func javaHello(name string) func(context.Context, *testing.T, endpoint, string) error {
	return func(ctx context.Context, t *testing.T, d endpoint, topic string) error {
		jars := requireJars(t, name)
		text := "bootstrap.servers=" + d.addr + "\n"
		if d.ca != "" {
			text += "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=" + d.ca + "\n"
		}
		if d.cert != "" {
			text += "ssl.keystore.type=PEM\nssl.keystore.location=" + d.cert + "\n"
		}
		file := filepath.Join(t.TempDir(), "client.properties")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		args := jvm(jars, "Hello", file, topic)
		args[1] += ":" + javaClasses
		cmd := exec.CommandContext(ctx, "java", args...)
		cmd.Env = d.environment()
		return outcomeOf(ctx, cmd)
	}
}

func kcatHello(ctx context.Context, _ *testing.T, d endpoint, topic string) error {
	set := []string{"-b", d.addr, "-t", topic}
	for key, value := range rdkafka(d) {
		set = append(set, "-X", key+"="+value)
	}
	produce := exec.CommandContext(ctx, "kcat", append(set, "-P", "-X", fmt.Sprint("message.timeout.ms=", d.timeout.Milliseconds()))...)
	produce.Stdin = strings.NewReader("hello\n")
	if out, err := produce.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	out, err := exec.CommandContext(ctx, "kcat", append(set, "-C", "-e", "-q")...).CombinedOutput()
	if err != nil || string(out) != "hello\n" {
		return fmt.Errorf("%w: %s", errors.Join(err, io.ErrUnexpectedEOF), out)
	}
	return nil
}

// rdkafka returns the librdkafka settings for an endpoint.
func rdkafka(d endpoint) map[string]string {
	set := map[string]string{}
	if d.ca != "" {
		set["security.protocol"], set["ssl.ca.location"] = "ssl", d.ca
	}
	if d.cert != "" {
		set["ssl.certificate.location"], set["ssl.key.location"] = d.cert, strings.TrimSuffix(d.cert, ".pem")+".key"
	}
	return set
}

func pythonHello(library string) func(context.Context, *testing.T, endpoint, string) error {
	return func(ctx context.Context, t *testing.T, d endpoint, topic string) error {
		dir, err := require("python")
		if err != nil {
			t.Fatal(err)
		}
		set := rdkafka(d)
		set["bootstrap.servers"] = d.addr
		if library == "kafka-python" {
			set = map[string]string{"bootstrap_servers": d.addr}
			if d.ca != "" {
				set["security_protocol"], set["ssl_cafile"] = "SSL", d.ca
			}
			if d.cert != "" {
				set["ssl_certfile"], set["ssl_keyfile"] = d.cert, strings.TrimSuffix(d.cert, ".pem")+".key"
			}
		}
		cmd := exec.CommandContext(ctx, filepath.Join(dir, "bin", "python"), "-B", filepath.Join("python", "hello.py"),
			library, settings(t, set), topic)
		cmd.Env = d.environment()
		return outcomeOf(ctx, cmd)
	}
}

func nodeHello(ctx context.Context, t *testing.T, d endpoint, topic string) error {
	dir, err := require("node")
	if err != nil {
		t.Fatal(err)
	}
	set := map[string]any{"brokers": []string{d.addr}}
	if d.ca != "" {
		ssl := map[string]any{"ca": []string{text(t, d.ca)}}
		if d.cert != "" {
			ssl["cert"], ssl["key"] = text(t, d.cert), text(t, strings.TrimSuffix(d.cert, ".pem")+".key")
		}
		set["ssl"] = ssl
	}
	cmd := exec.CommandContext(ctx, "node", filepath.Join("node", "hello.js"), settings(t, set), topic)
	cmd.Env = append(d.environment(), "NODE_PATH="+filepath.Join(dir, "node_modules"), "KAFKAJS_NO_PARTITIONER_WARNING=1")
	return outcomeOf(ctx, cmd)
}

func text(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// Hello programs that must be built first.
var sarama, javaClasses string

func buildJava(t *testing.T) {
	t.Helper()
	javaClasses = t.TempDir()
	if out, err := exec.Command("javac", "-nowarn", "-d", javaClasses, "-cp",
		filepath.Join(requireJars(t, "kafka-3"), "*"), "java/Hello.java").CombinedOutput(); err != nil {
		t.Fatalf("javac: %v\n%s", err, out)
	}
}

func saramaHello(ctx context.Context, _ *testing.T, d endpoint, topic string) error {
	args := []string{d.addr, topic}
	if d.ca != "" {
		args = append(args, d.ca)
	}
	if d.cert != "" {
		args = append(args, d.cert, strings.TrimSuffix(d.cert, ".pem")+".key")
	}
	cmd := exec.CommandContext(ctx, sarama, args...)
	cmd.Env = d.environment()
	return outcomeOf(ctx, cmd)
}

func franzHello(ctx context.Context, t *testing.T, d endpoint, topic string) error {
	o := []kgo.Opt{kgo.SeedBrokers(d.addr), kgo.DefaultProduceTopic(topic), kgo.AllowAutoTopicCreation(),
		kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.RecordDeliveryTimeout(d.timeout), kgo.Dialer((&net.Dialer{Timeout: d.timeout}).DialContext)}
	if d.ca != "" {
		c := &tls.Config{RootCAs: x509.NewCertPool()}
		c.RootCAs.AppendCertsFromPEM([]byte(text(t, d.ca)))
		if d.cert != "" {
			pair, err := tls.LoadX509KeyPair(d.cert, strings.TrimSuffix(d.cert, ".pem")+".key")
			if err != nil {
				t.Fatal(err)
			}
			c.Certificates = []tls.Certificate{pair}
		}
		o = append(o[:len(o)-1], kgo.DialTLSConfig(c))
	}
	c, err := kgo.NewClient(o...)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.ProduceSync(ctx, kgo.StringRecord("hello")).FirstErr(); err != nil {
		return err
	}
	fetched := c.PollFetches(ctx)
	if all := fetched.Records(); len(all) != 1 || string(all[0].Value) != "hello" {
		return fmt.Errorf("%d records came back: %w", len(all), fetched.Err())
	}
	return nil
}
