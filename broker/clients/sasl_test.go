//go:build clients

package clients

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
)

// saslBroker is a broker that requires authentication: one TLS listener per mechanism, and some plaintext ones.
type saslBroker struct {
	t       *testing.T
	dir     string // data directory
	certs   string // certificate directory
	program string // streambus
	logs    *launch.Log
	broker  *broker.Broker
	tokens  *provider
}

// saslListeners lists the listeners and their mechanisms.
var saslListeners = []struct{ name, mechanism, protocol string }{
	{"S512", "SCRAM-SHA-512", "SASL_PLAINTEXT"}, {"PLAIN", "PLAIN", "SASL_PLAINTEXT"},
	{"TLS512", "SCRAM-SHA-512", "SASL_SSL"}, {"TLS256", "SCRAM-SHA-256", "SASL_SSL"}, {"TLSPLAIN", "PLAIN", "SASL_SSL"},
	{"TOKENS", "OAUTHBEARER", "SASL_SSL"},
}

func startSASLBroker(t *testing.T, set ...string) *saslBroker {
	t.Helper()
	g := &saslBroker{t: t, dir: t.TempDir(), certs: filepath.Join(t.TempDir(), "certs"),
		program: testenv.Program(t, "streambus"), logs: &launch.Log{}, tokens: startProvider(t)}
	if out, err := exec.Command(g.program, "tls", "init", g.certs).CombinedOutput(); err != nil {
		t.Fatalf("tls init: %v\n%s", err, out)
	}
	ports := freeport.Find(t, len(saslListeners))
	var listeners, protocols []string
	for i, l := range saslListeners {
		listeners = append(listeners, fmt.Sprintf("%s://127.0.0.1:%d", l.name, ports[i]))
		protocols = append(protocols, l.name+":"+l.protocol)
		set = append(set, fmt.Sprintf("listener.name.%s.sasl.enabled.mechanisms=%s", strings.ToLower(l.name), l.mechanism))
	}
	set = append(set, g.tokens.settings()...)
	set = append(set, "listeners="+strings.Join(listeners, ","), "listener.security.protocol.map="+strings.Join(protocols, ","),
		"tls.cert.file="+filepath.Join(g.certs, "server.pem"), "tls.key.file="+filepath.Join(g.certs, "server.key"),
		"http.listeners=http://127.0.0.1:0", "allow.everyone.if.no.acl.found=true", "commit.log.file.bytes=2097152",
		"commit.log.files=2", "log.reserve.bytes=0")
	c, err := config.Load(config.Sources{DataDir: g.dir, Set: set})
	if err != nil {
		t.Fatal(err)
	}
	b, err := broker.New(t.Context(), broker.Options{Config: c, Logger: slog.New(slog.NewTextHandler(g.logs, nil))})
	if err != nil {
		t.Fatal(err)
	}
	g.broker = b
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
		launch.CheckLog(t, g.logs.String())
	})
	g.run("s3cret, \"pass\\word\" = ü\n", "user", "create", "alice", "--password-file", "-")
	g.run("", "topic", "create", "t")
	return g
}

// testPassword contains characters that client configurations must quote.
const testPassword = `s3cret, "pass\word" = ü`

// run runs a streambus command against the local data directory.
func (g *saslBroker) run(stdin string, args ...string) string {
	g.t.Helper()
	cmd := exec.Command(g.program, append(args, "--data-dir", g.dir)...)
	cmd.Stdin = strings.NewReader(stdin)
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		g.t.Fatalf("streambus %v: %v\n%s", args, err, &errs)
	}
	return string(out)
}

// authFailureTimeout is how long a client may take to report a failed authentication. kafka-python retries for 30 s
// regardless of its settings.
const authFailureTimeout = hangTimeout

// clientKind is a client library or tool.
type clientKind struct {
	name   string
	config string                              // its name in `client config --for`
	quote  func(password string) string        // quotes the password that replaces PASSWORD
	run    func(r *attempt) (*exec.Cmd, error) // returns the command for one attempt
}

// attempt is one client's attempt to authenticate and produce.
type attempt struct {
	dir  string
	file string // the configuration file
	text string
	ms   int
	t    *testing.T
}

func unquoted(s string) string { return s }

// quoted escapes a string for Go, JavaScript and Python.
func quoted(s string) string { return strings.NewReplacer(`\`, `\\`, `"`, `\"`, `'`, `\'`).Replace(s) }

// inJAAS escapes twice: for the login module and for the properties file.
func inJAAS(s string) string {
	s = strings.ReplaceAll(quoted(s), `\`, `\\`)
	return strings.ReplaceAll(s, "ü", `\u00fc`)
}

var clientKinds = []clientKind{
	{"Java 3.9", "java", inJAAS, javaAttempt("kafka-3")},
	{"Java 4.4", "java", inJAAS, javaAttempt("kafka-4")},
	{"kcat", "librdkafka", unquoted, func(v *attempt) (*exec.Cmd, error) {
		cmd := exec.Command("kcat", "-F", v.file, "-P", "-t", "t", "-X", "message.timeout.ms=10000")
		cmd.Stdin = strings.NewReader("kcat\n")
		return cmd, nil
	}},
	{"librdkafka", "librdkafka", unquoted, pythonAttempt("confluent.py")},
	{"kafka-python", "python", quoted, pythonAttempt("kafka_python.py")},
	{"kafkajs", "kafkajs", quoted, func(v *attempt) (*exec.Cmd, error) {
		dir, err := require("node")
		cmd := exec.Command("node", "login/kafkajs.js", v.file, "t", fmt.Sprint(v.ms))
		cmd.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(dir, "node_modules"), "KAFKAJS_NO_PARTITIONER_WARNING=1")
		return cmd, err
	}},
	{"franz-go", "go", quoted, goAttempt("franz.go.txt")},
	{"Sarama", "sarama", quoted, goAttempt("sarama.go.txt")},
}

func javaAttempt(name string) func(*attempt) (*exec.Cmd, error) {
	return func(v *attempt) (*exec.Cmd, error) {
		jars, err := require(name)
		if err != nil {
			return nil, err
		}
		classes, err := compileJava(v.t.Context(), jars, "Login.java")
		if err != nil {
			return nil, err
		}
		args := jvm(jars, "Login", v.file, "t", fmt.Sprint(v.ms))
		args[1] += ":" + classes
		if at := regexp.MustCompile(`(?m)^sasl\.oauthbearer\.token\.endpoint\.url=(.*)$`).FindStringSubmatch(v.text); at != nil {
			more, err := require("kafka-4") // Kafka 3's client needs Jackson for OAuth but does not ship it
			if err != nil {
				return nil, err
			}
			jackson, err := filepath.Glob(filepath.Join(more, "jackson-*.jar"))
			if err != nil {
				return nil, err
			}
			args[1] += ":" + strings.Join(jackson, ":")
			args = append([]string{"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=" + at[1]}, args...)
		}
		return exec.Command("java", args...), nil
	}
}

func pythonAttempt(name string) func(*attempt) (*exec.Cmd, error) {
	return func(v *attempt) (*exec.Cmd, error) {
		dir, err := require("python")
		return exec.Command(filepath.Join(dir, "bin", "python"), "-B", filepath.Join("login", name), v.file, "t", fmt.Sprint(v.ms)), err
	}
}

// goAttempt builds a program around the configuration, which is a Go snippet.
func goAttempt(name string) func(*attempt) (*exec.Cmd, error) {
	return func(v *attempt) (*exec.Cmd, error) {
		frame, err := os.ReadFile(filepath.Join("login", name))
		if err != nil {
			return nil, err
		}
		code, types := v.text, ""
		if at := regexp.MustCompile(`(?m)^// (scramClient|tokenFile) `).FindStringIndex(v.text); at != nil {
			code, types = v.text[:at[0]], v.text[at[0]:]
		}
		address := regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(v.text)
		mechanism := "scram"
		if strings.Contains(code, "plain.Auth") {
			mechanism = "plain"
		} else if strings.Contains(code, "oauth.Auth") {
			mechanism = "oauth"
		}
		program := strings.NewReplacer("// CONFIG\n", code+"\n", "// TYPES\n", types, "MECHANISM", mechanism,
			`os.Getenv("ADDRESS")`, fmt.Sprintf("%q", address)).Replace(string(frame))
		errs := []error{os.WriteFile(filepath.Join(v.dir, "main.go"), []byte(program), 0o600)}
		for _, f := range []string{"go.mod", "go.sum"} {
			b, err := os.ReadFile(filepath.Join("login", f))
			errs = append(errs, err, os.WriteFile(filepath.Join(v.dir, f), b, 0o600))
		}
		if err := errors.Join(errs...); err != nil {
			return nil, err
		}
		build := exec.CommandContext(v.t.Context(), "go", "build", "-o", "visitor", ".")
		build.Dir = v.dir
		if out, err := build.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("%w\n%s\n%s", err, out, program)
		}
		return exec.Command(filepath.Join(v.dir, "visitor"), "t", fmt.Sprint(v.ms)), nil
	}
}

// connect runs a client against a listener with the output of `client config`, optionally edited by change. It returns
// the client's result and the elapsed time.
func (g *saslBroker) connect(t *testing.T, w clientKind, listener, user, password string, ms int,
	change func(string) string) (result string, took time.Duration) {
	t.Helper()
	v := &attempt{dir: t.TempDir(), ms: ms, t: t}
	ask := []string{"client", "config", "--for", w.config, "--user", user, "--listener", listener}
	if strings.HasPrefix(listener, "T") {
		ask = append(ask, "--trust", filepath.Join(g.certs, "ca.pem"))
	}
	token := filepath.Join(v.dir, "token")
	if err := os.WriteFile(token, []byte(g.tokens.token("streambus")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	v.text = strings.NewReplacer("PASSWORD", w.quote(password), "TOKEN_FILE", token, "TOKEN_URL",
		g.tokens.endpoint).Replace(g.run("", ask...))
	if change != nil {
		v.text = change(v.text)
	}
	v.file = filepath.Join(v.dir, "config")
	if err := os.WriteFile(v.file, []byte(v.text), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd, err := w.run(v)
	if err != nil {
		t.Fatal(err)
	}
	var out, errs launch.Log
	cmd.Stdout, cmd.Stderr = &out, &errs
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	begin := time.Now()
	if err = cmd.Start(); err != nil {
		t.Fatal(err)
	}
	// Wait reports the kill
	late := time.AfterFunc(authFailureTimeout+time.Duration(ms)*time.Millisecond, func() { _ = cmd.Process.Kill() })
	err = cmd.Wait()
	late.Stop()
	took = time.Since(begin)
	result = strings.TrimSpace(out.String())
	switch {
	case w.name == "kcat" && err == nil:
		result = "in 1"
	case err != nil:
		result = fmt.Sprintf("out %v: %s", err, strings.TrimSpace(errs.String()))
	}
	return result, took
}

// TestAuthentication authenticates each client with each mechanism, using the output of `streambus client config`. With
// a misconfiguration, the client must fail promptly and the broker's log must say what to fix.
func TestAuthentication(t *testing.T) {
	g := startSASLBroker(t)
	only := regexp.MustCompile(*onlyRows)
	for _, w := range clientKinds {
		if !only.MatchString(w.name) {
			continue
		}
		t.Run(w.name, func(t *testing.T) {
			t.Parallel() // failing clients mostly wait
			for _, l := range saslListeners {
				if l.name == "PLAIN" { // only used for the wrong-mechanism case
					continue
				}
				if w.name == "kcat" && l.mechanism == "OAUTHBEARER" {
					securityChart.set(l.mechanism, w.name, "n.a.") // Debian's librdkafka cannot fetch tokens
					continue
				}
				result, took := g.connect(t, w, l.name, "alice", testPassword, 0, nil)
				if l.protocol == "SASL_SSL" {
					securityChart.set(l.mechanism, w.name, passed(strings.HasPrefix(result, "in ")))
					securityChart.set("TLS", w.name, passed(strings.HasPrefix(result, "in ")))
				}
				if !strings.HasPrefix(result, "in ") {
					t.Errorf("%s over %s: %s (%v); the broker's log:\n%s", l.mechanism, l.protocol, result, took, g.logs)
				} else {
					t.Logf("%s over %s: %s (%v)", l.mechanism, l.protocol, result, took)
				}
			}
			own := strings.ToLower(strings.ReplaceAll(w.name, " ", "-")) // a user per client, to attribute log lines
			g.run("right\n", "user", "create", own, "--password-file", "-")
			for _, x := range []struct {
				what, user, password string
				change               func(string) string
				log                  string
			}{
				{"wrong password", own, "wrong", nil, `why="wrong password" user=` + own},
				{"unknown user", "no-" + own, "right", nil, `why="unknown user" user=no-` + own},
				{"other mechanism", own, "right", g.toPlainListener, "sasl.enabled.mechanisms has only PLAIN"},
				{"no authentication", own, "right", withoutSASL, "set security.protocol=SASL_PLAINTEXT and sasl.mechanism=SCRAM-SHA-512"},
			} {
				t.Run(x.what, func(t *testing.T) {
					t.Parallel()
					result, took := g.connect(t, w, "S512", x.user, x.password, 0, x.change)
					ok := strings.HasPrefix(result, "out ") && took < authFailureTimeout && strings.Contains(g.logs.String(), x.log)
					securityChart.set(x.what, w.name, passed(ok))
					if !ok {
						t.Errorf("%s (%v); the broker's log:\n%s", result, took, g.logs)
					} else {
						t.Logf("%s (%v)", result, took)
					}
				})
			}
		})
	}
}

// toPlainListener points a SCRAM-SHA-512 configuration at the listener that accepts only PLAIN.
func (g *saslBroker) toPlainListener(text string) string {
	other := regexp.MustCompile(`127\.0\.0\.1:\d+`)
	return other.ReplaceAllString(text,
		other.FindString(g.run("", "client", "config", "--for", "librdkafka", "--user", "alice", "--listener", "PLAIN")))
}

// withoutSASL removes the SASL settings from any client configuration.
func withoutSASL(text string) string {
	text = regexp.MustCompile(`(?m)^.*(sasl\.|SASL\.|sasl_|sasl:|kgo\.SASL).*\n`).ReplaceAllString(text, "")
	return regexp.MustCompile(`(?i)SASL_PLAINTEXT`).ReplaceAllString(text, "PLAINTEXT")
}

// TestReauthentication checks that clients re-authenticate on live connections under load without losing records
// (KIP-368).
func TestReauthentication(t *testing.T) {
	only := regexp.MustCompile(*onlyRows)
	for _, w := range clientKinds {
		if w.name == "kcat" {
			securityChart.set("re-authentication", w.name, "n.a.") // it sends one record and exits
			continue
		} else if !only.MatchString(w.name) {
			continue
		}
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			// A broker per client isolates the count. Some clients re-authenticate just before the session expires.
			g := startSASLBroker(t, "connections.max.reauth.ms=10000")
			before := g.authentications(t)
			result, _ := g.connect(t, w, "S512", "alice", testPassword, 35_000, nil)
			logins := g.authentications(t) - before
			t.Logf("%s; %d logins", result, logins)
			ok := strings.HasPrefix(result, "in ") && logins >= 3
			securityChart.set("re-authentication", w.name, passed(ok))
			if !ok {
				t.Errorf("%s, after %d logins; the broker's log:\n%s", result, logins, g.logs)
			}
		})
	}
}

// authentications returns the number of SCRAM authentications so far: each takes two SaslAuthenticate requests.
func (g *saslBroker) authentications(t *testing.T) int {
	t.Helper()
	resp, err := http.Get("http://" + g.broker.HTTPAddr().String() + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	all, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile(`streambus_requests_total\{api="SaslAuthenticate"\} (\d+)`).FindSubmatch(all)
	if m == nil {
		return 0
	}
	n, err := strconv.Atoi(string(m[1]))
	if err != nil {
		t.Fatal(err)
	}
	return n / 2
}
