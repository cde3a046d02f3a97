package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire/client"
)

const registryPassword = "made/up+secret"

// securedRegistry starts a read-only registry that requires a client certificate and a password, and has every schema
// under ID 7. It writes the files for the flags into dir; the server's certificate also serves as CA and for the client.
func securedRegistry(t *testing.T, dir string) *httptest.Server {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch user, password, _ := r.BasicAuth(); {
		case user != "key" || password != registryPassword:
			w.WriteHeader(http.StatusUnauthorized)
		case strings.HasSuffix(r.URL.Path, "/versions"):
			w.WriteHeader(http.StatusForbidden)
		default:
			fmt.Fprint(w, `{"id": 7, "version": 1}`)
		}
	}))
	s.TLS, s.Config.ErrorLog = &tls.Config{ClientAuth: tls.RequireAnyClientCert}, log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	key, err := x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{
		"cert.pem": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}),
		"key.pem":  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		"password": []byte(registryPassword + "\r\n"),
		"empty":    nil,
		"e.avsc": []byte(`{"type": "record", "name": "E", "fields": [{"name": "id", "type": "long"},
			{"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}}]}`),
		"s.star": []byte(`
event = gen.avro("e.avsc", gen.json({"id": gen.seq(), "at": gen.now()}))
scenario("s", produce(topic("in", partitions = 4), value = event, key = event["id"]),
    process("in", to = topic("out", partitions = 4, keep = True), group = "g", members = 2, value = event),
    rate = "200/s", duration = "300ms", thresholds = ["produce.latency.max < 1m"])
`),
	} {
		if strings.HasSuffix(name, ".pem") || name == "password" { // as some editors save them
			content = append([]byte("\ufeff"), content...)
		}
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func TestRegistryFlags(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := securedRegistry(t, dir)
	cert, key, password := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), filepath.Join(dir, "password")
	for _, c := range []struct {
		flags          registryFlags
		brokerCA, want string
	}{
		{registryFlags{s.URL, "key", password, cert, cert, key, ""}, "", "<nil>"},
		{registryFlags{s.URL, "key", password, "", cert, key, ""}, cert, "<nil>"},
		{registryFlags{s.URL, "key", password, "", cert, key, ""}, "", "name its CA with --schema-registry-ca"},
		{registryFlags{s.URL, "key", password, cert, "", "", ""}, "", "subject t-value: 127.0.0.1"}, // an alert or a reset
		{registryFlags{s.URL, "other", password, cert, cert, key, ""}, "", "401 Unauthorized; check --schema-registry-user"},
		{registryFlags{s.URL, "key", filepath.Join(dir, "empty"), "", "", "", ""}, "", "the first line is empty"},
		{registryFlags{url: s.URL, cert: cert}, "", "must be used together"},
		{registryFlags{url: s.URL, ca: password}, "", "no PEM certificate"},
		{registryFlags{url: strings.Replace(s.URL, "https", "http", 1), ca: cert}, "", "require an https:// URL"},
		{registryFlags{user: "key"}, "", "require --schema-registry URL"},
	} {
		r, err := c.flags.registry(c.brokerCA, client.Security{})
		if err == nil {
			err = r.Register(t.Context(), &plan.Plan{Scenarios: []plan.Scenario{{Produce: []plan.Produce{{
				Topic: plan.Topic{Name: "t"}, Value: plan.Value{Kind: "pool", Schema: &plan.Schema{Kind: "avro"}},
			}}}}})
		}
		if got := fmt.Sprint(err); !strings.Contains(got, c.want) || strings.Contains(got, "secret") {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestSecurityFilesWithByteOrderMarks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	securedRegistry(t, dir)
	cert, password := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "password")
	f := securityFlags{ca: cert, cert: cert, key: filepath.Join(dir, "key.pem"), user: "u", passwordFile: password}
	if s, err := f.security([]string{"unused"}, &client.Properties{}); err != nil || s.Password != registryPassword || len(s.TLS.Certificates) != 1 {
		t.Errorf("got %+v, %v", s, err)
	}
}

// The output of two process members has the schema ID, unique IDs and the send time, and no result has the password.
func TestRunWithRegistry(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	dir := t.TempDir()
	s := securedRegistry(t, dir)
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	var out, errs bytes.Buffer
	begin, cert := time.Now(), filepath.Join(dir, "cert.pem")
	code := execute(t.Context(), []string{"run", filepath.Join(dir, "s.star"), "--brokers", cluster.ListenAddrs()[0],
		"-q", "--out", filepath.Join(dir, "out"),
		"--schema-registry", strings.Replace(s.URL, "://", "://key:"+registryPassword+"@", 1),
		"--schema-registry-ca", cert, "--schema-registry-cert", cert, "--schema-registry-key", filepath.Join(dir, "key.pem")}, &out, &errs)
	printed := out.String() + errs.String()
	if code != 0 {
		t.Fatalf("exit code %d\n%s", code, printed)
	}
	files, _ := filepath.Glob(filepath.Join(dir, "out", "*"))
	for _, file := range files {
		text, _ := os.ReadFile(file)
		printed += string(text)
	}
	if len(files) == 0 || strings.Contains(printed, "up+secret") {
		t.Errorf("the password is in the output or in one of %q", files)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.ConsumeTopics("out"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for seen := map[int64]bool{}; len(seen) < 60; {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("only %d of 60 records", len(seen))
		}
		for r := range fetches.RecordsAll() {
			body, framed := bytes.CutPrefix(r.Value, []byte{0, 0, 0, 0, 7})
			id, n := binary.Varint(body)
			at, _ := binary.Varint(body[n:])
			if !framed || seen[id] || time.UnixMilli(at).Sub(begin).Abs() > time.Hour {
				t.Fatalf("value %x: id %d (repeated: %t) at %v", r.Value, id, seen[id], time.UnixMilli(at))
			}
			seen[id] = true
		}
	}
}

// Without a script, a topic gets keys and values from its subjects, and plan shows them.
func TestTopicIsLoadedFromItsSubjects(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	responses := map[string]string{
		"/subjects/orders-key/versions/latest":   `{"id": 3, "schema": "\"int\""}`,
		"/subjects/orders-value/versions/latest": `{"id": 4, "schema": "\"S\"", "references": [{"name": "S", "subject": "s", "version": 2}]}`,
		"/subjects/s/versions/2":                 `{"id": 1, "schema": "{\"type\": \"enum\", \"name\": \"S\", \"symbols\": [\"PAID\"]}"}`,
	}
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if responses[r.URL.Path] == "" {
			http.Error(w, `{"error_code": 40401}`, http.StatusNotFound)
		}
		fmt.Fprint(w, responses[r.URL.Path])
	}))
	defer registry.Close()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	dir := t.TempDir()
	file := filepath.Join(dir, "state.json")
	if err := os.WriteFile(file, []byte(`{"const": "from a file"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		code plan.ExitCode
		want string
	}{
		{[]string{"plan", "--topic", "orders"}, plan.ExitPass, `value   "PAID"`},
		{[]string{"plan", "--topic", "other"}, plan.ExitPass, "so a new topic other gets random bytes"},
		{[]string{"plan", "--schema", file}, plan.ExitPass, `value   "from a file"`},
		{[]string{"check", "--subject", "none"}, plan.ExitConfig, "subject none: the registry has no such subject"},
		{[]string{"check", "--schema", file, "--size", "1KiB"}, plan.ExitConfig, "--size does not apply"},
		{[]string{"run", "--topic", "orders", "--rate", "10/s", "--duration", "300ms", "--brokers", cluster.ListenAddrs()[0], "-q", "--out", dir},
			plan.ExitPass, ""},
	} {
		var out bytes.Buffer
		code := execute(t.Context(), append(c.args, "--schema-registry", registry.URL), &out, &out)
		if (code != c.code && code != plan.ExitInvalid) || !strings.Contains(out.String(), c.want) { // a busy machine makes a run invalid
			t.Fatalf("%s: exit code %d, want %d and %q:\n%s", c.args, code, c.code, c.want, &out)
		}
	}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.ConsumeTopics("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	for _, r := range consumer.PollFetches(t.Context()).Records() {
		if !bytes.HasPrefix(r.Key, []byte{0, 0, 0, 0, 3}) || !bytes.Equal(r.Value, []byte{0, 0, 0, 0, 4, 0}) {
			t.Errorf("key %x, value %x", r.Key, r.Value)
		}
	}
}
