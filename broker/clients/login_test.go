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
	"github.com/streambus/streambus/broker/internal/freeport"
	"github.com/streambus/streambus/tools/testenv"
)

// guarded is a broker where clients log in: a listener for each mechanism over TLS, and some in the clear.
type guarded struct {
	t       *testing.T
	dir     string // of its data
	certs   string // the folder of its certificates
	program string // streambus
	logs    *tail
	broker  *broker.Broker
	tokens  *provider
}

// logins are the listeners by name, and what they take.
var logins = []struct{ name, mechanism, protocol string }{
	{"S512", "SCRAM-SHA-512", "SASL_PLAINTEXT"}, {"PLAIN", "PLAIN", "SASL_PLAINTEXT"},
	{"TLS512", "SCRAM-SHA-512", "SASL_SSL"}, {"TLS256", "SCRAM-SHA-256", "SASL_SSL"}, {"TLSPLAIN", "PLAIN", "SASL_SSL"}, {"TOKENS", "OAUTHBEARER", "SASL_SSL"},
}

func startGuarded(t *testing.T, set ...string) *guarded {
	t.Helper()
	g := &guarded{t: t, dir: t.TempDir(), certs: filepath.Join(t.TempDir(), "certs"), program: testenv.Program(t, "streambus"), logs: &tail{}, tokens: startProvider(t)}
	if out, err := exec.Command(g.program, "tls", "init", g.certs).CombinedOutput(); err != nil {
		t.Fatalf("tls init: %v\n%s", err, out)
	}
	ports := freeport.Find(t, len(logins))
	var listeners, protocols []string
	for i, l := range logins {
		listeners = append(listeners, fmt.Sprintf("%s://127.0.0.1:%d", l.name, ports[i]))
		protocols = append(protocols, l.name+":"+l.protocol)
		set = append(set, fmt.Sprintf("listener.name.%s.sasl.enabled.mechanisms=%s", strings.ToLower(l.name), l.mechanism))
	}
	set = append(set, g.tokens.settings()...)
	set = append(set, "listeners="+strings.Join(listeners, ","), "listener.security.protocol.map="+strings.Join(protocols, ","),
		"tls.cert.file="+filepath.Join(g.certs, "server.pem"), "tls.key.file="+filepath.Join(g.certs, "server.key"),
		"http.listeners=http://127.0.0.1:0", "allow.everyone.if.no.acl.found=true", "commit.log.file.bytes=2097152", "commit.log.files=2", "log.reserve.bytes=0")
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
	})
	g.run("s3cret, \"pass\\word\" = ü\n", "user", "create", "alice", "--password-file", "-")
	g.run("", "topic", "create", "t")
	return g
}

// thePassword has what configurations have to quote.
const thePassword = `s3cret, "pass\word" = ü`

// run runs streambus on the broker's own machine.
func (g *guarded) run(stdin string, args ...string) string {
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

// longest is how long a client may take to say that it does not get in: kafka-python tries for half a minute, whatever it is told.
const longest = patience

// visitor is a kind of client.
type visitor struct {
	name   string
	config string                            // as `client config --for` calls it
	quote  func(password string) string      // as it stands in the configuration, in place of PASSWORD
	run    func(r *visit) (*exec.Cmd, error) // for so long
}

// visit is a client that wants to come in.
type visit struct {
	dir  string
	file string // with the configuration
	text string
	ms   int
	t    *testing.T
}

func plainly(s string) string { return s }

// quoted is right in Go, JavaScript and Python.
func quoted(s string) string { return strings.NewReplacer(`\`, `\\`, `"`, `\"`, `'`, `\'`).Replace(s) }

// inJAAS is quoted twice: once for the login module, once for the file.
func inJAAS(s string) string {
	s = strings.ReplaceAll(quoted(s), `\`, `\\`)
	return strings.ReplaceAll(s, "ü", `\u00fc`)
}

var visitors = []visitor{
	{"Java 3.9", "java", inJAAS, javaVisit("kafka-3")},
	{"Java 4.4", "java", inJAAS, javaVisit("kafka-4")},
	{"kcat", "librdkafka", plainly, func(v *visit) (*exec.Cmd, error) {
		cmd := exec.Command("kcat", "-F", v.file, "-P", "-t", "t", "-X", "message.timeout.ms=10000")
		cmd.Stdin = strings.NewReader("kcat\n")
		return cmd, nil
	}},
	{"librdkafka", "librdkafka", plainly, pythonVisit("confluent.py")},
	{"kafka-python", "python", quoted, pythonVisit("kafka_python.py")},
	{"kafkajs", "kafkajs", quoted, func(v *visit) (*exec.Cmd, error) {
		dir, err := require("node")
		cmd := exec.Command("node", "login/kafkajs.js", v.file, "t", fmt.Sprint(v.ms))
		cmd.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(dir, "node_modules"), "KAFKAJS_NO_PARTITIONER_WARNING=1")
		return cmd, err
	}},
	{"franz-go", "go", quoted, goVisit("franz.go.txt")},
	{"Sarama", "sarama", quoted, goVisit("sarama.go.txt")},
}

func javaVisit(name string) func(*visit) (*exec.Cmd, error) {
	return func(v *visit) (*exec.Cmd, error) {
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
			more, err := require("kafka-4") // whose tools bring what Kafka 3's client wants for tokens, and has not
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

func pythonVisit(name string) func(*visit) (*exec.Cmd, error) {
	return func(v *visit) (*exec.Cmd, error) {
		dir, err := require("python")
		return exec.Command(filepath.Join(dir, "bin", "python"), "-B", filepath.Join("login", name), v.file, "t", fmt.Sprint(v.ms)), err
	}
}

// goVisit builds a program around the configuration, which is a piece of one.
func goVisit(name string) func(*visit) (*exec.Cmd, error) {
	return func(v *visit) (*exec.Cmd, error) {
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
		program := strings.NewReplacer("// CONFIG\n", code+"\n", "// TYPES\n", types, "MECHANISM", mechanism, `os.Getenv("ADDRESS")`, fmt.Sprintf("%q", address)).Replace(string(frame))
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

// visit has a client come by a listener with what `client config` says for it, as change makes it, and gives what became of it, and the
// time that it took.
func (g *guarded) visit(t *testing.T, w visitor, listener, user, password string, ms int, change func(string) string) (said string, took time.Duration) {
	t.Helper()
	v := &visit{dir: t.TempDir(), ms: ms, t: t}
	ask := []string{"client", "config", "--for", w.config, "--user", user, "--listener", listener}
	if strings.HasPrefix(listener, "T") {
		ask = append(ask, "--trust", filepath.Join(g.certs, "ca.pem"))
	}
	token := filepath.Join(v.dir, "token")
	if err := os.WriteFile(token, []byte(g.tokens.token("streambus")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	v.text = strings.NewReplacer("PASSWORD", w.quote(password), "TOKEN_FILE", token, "TOKEN_URL", g.tokens.at).Replace(g.run("", ask...))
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
	var out, errs tail
	cmd.Stdout, cmd.Stderr = &out, &errs
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	begin := time.Now()
	if err = cmd.Start(); err != nil {
		t.Fatal(err)
	}
	late := time.AfterFunc(longest+time.Duration(ms)*time.Millisecond, func() { _ = cmd.Process.Kill() }) // Wait says what became of it
	err = cmd.Wait()
	late.Stop()
	took = time.Since(begin)
	said = strings.TrimSpace(out.String())
	switch {
	case w.name == "kcat" && err == nil:
		said = "in 1"
	case err != nil:
		said = fmt.Sprintf("out %v: %s", err, strings.TrimSpace(errs.String()))
	}
	return said, took
}

// TestLogins has each client come in by what `streambus client config` prints for it, by each mechanism; and hears that it does not where
// something is wrong, from the client soon, and from the broker's log with what to do.
func TestLogins(t *testing.T) {
	g := startGuarded(t)
	only := regexp.MustCompile(*onlyRows)
	for _, w := range visitors {
		if !only.MatchString(w.name) {
			continue
		}
		t.Run(w.name, func(t *testing.T) {
			t.Parallel() // who does not get in waits for most of its time
			for _, l := range logins {
				if l.name == "PLAIN" { // it is for those who want something else
					continue
				}
				if w.name == "kcat" && l.mechanism == "OAUTHBEARER" {
					secured.note(l.mechanism, w.name, "n.a.") // Debian's librdkafka gets no tokens
					continue
				}
				said, took := g.visit(t, w, l.name, "alice", thePassword, 0, nil)
				if l.protocol == "SASL_SSL" {
					secured.note(l.mechanism, w.name, passed(strings.HasPrefix(said, "in ")))
					secured.note("TLS", w.name, passed(strings.HasPrefix(said, "in ")))
				}
				if !strings.HasPrefix(said, "in ") {
					t.Errorf("%s over %s: %s (%v); the broker's log:\n%s", l.mechanism, l.protocol, said, took, g.logs)
				} else {
					t.Logf("%s over %s: %s (%v)", l.mechanism, l.protocol, said, took)
				}
			}
			own := strings.ToLower(strings.ReplaceAll(w.name, " ", "-")) // so that the log's lines are about this client
			g.run("right\n", "user", "create", own, "--password-file", "-")
			for _, x := range []struct {
				what, user, password string
				change               func(string) string
				log                  string
			}{
				{"wrong password", own, "wrong", nil, `why="wrong password" user=` + own},
				{"unknown user", "no-" + own, "right", nil, `why="unknown user" user=no-` + own},
				{"other mechanism", own, "right", g.elsewhere, "served are PLAIN"},
				{"no login", own, "right", withoutLogin, "it needs security.protocol=SASL_PLAINTEXT and sasl.mechanism=SCRAM-SHA-512"},
			} {
				t.Run(x.what, func(t *testing.T) {
					t.Parallel()
					said, took := g.visit(t, w, "S512", x.user, x.password, 0, x.change)
					ok := strings.HasPrefix(said, "out ") && took < longest && strings.Contains(g.logs.String(), x.log)
					if secured.note(x.what, w.name, passed(ok)); !ok {
						t.Errorf("%s (%v); the broker's log:\n%s", said, took, g.logs)
					} else {
						t.Logf("%s (%v)", said, took)
					}
				})
			}
		})
	}
}

// elsewhere sends a client for SCRAM-SHA-512 to where only PLAIN is taken.
func (g *guarded) elsewhere(text string) string {
	other := regexp.MustCompile(`127\.0\.0\.1:\d+`)
	return other.ReplaceAllString(text, other.FindString(g.run("", "client", "config", "--for", "librdkafka", "--user", "alice", "--listener", "PLAIN")))
}

// withoutLogin takes the login out of any configuration.
func withoutLogin(text string) string {
	text = regexp.MustCompile(`(?m)^.*(sasl\.|SASL\.|sasl_|sasl:|kgo\.SASL).*\n`).ReplaceAllString(text, "")
	return regexp.MustCompile(`(?i)SASL_PLAINTEXT`).ReplaceAllString(text, "PLAINTEXT")
}

// TestLoginsAreRenewed: clients that can log in again on a live connection do so under load, and lose nothing by it (KIP-368).
func TestLoginsAreRenewed(t *testing.T) {
	only := regexp.MustCompile(*onlyRows)
	for _, w := range visitors {
		if w.name == "kcat" {
			secured.note("new logins", w.name, "n.a.") // it sends one record, and goes
			continue
		} else if !only.MatchString(w.name) {
			continue
		}
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			g := startGuarded(t, "connections.max.reauth.ms=10000") // whose logins are this client's; some begin the next one shortly before the last one ends
			before := g.renewals(t)
			said, _ := g.visit(t, w, "S512", "alice", thePassword, 35_000, nil)
			logins := g.renewals(t) - before
			t.Logf("%s; %d logins", said, logins)
			ok := strings.HasPrefix(said, "in ") && logins >= 3
			if secured.note("new logins", w.name, passed(ok)); !ok {
				t.Errorf("%s, after %d logins; the broker's log:\n%s", said, logins, g.logs)
			}
		})
	}
}

// renewals is how many messages of logins the broker has answered, halved: SCRAM takes two.
func (g *guarded) renewals(t *testing.T) int {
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
