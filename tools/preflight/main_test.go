package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/streambus/streambus/bench/support/checks"
	"github.com/streambus/streambus/tools/standins"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire/client"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func preflight(args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = run(context.Background(), args, &out, &errs)
	return code, out.String(), errs.String()
}

func TestPassedChecksNeedAll(t *testing.T) {
	for _, args := range [][]string{nil, {"--all"}} {
		_, out, _ := preflight(append(args, "--window", "10ms", "--dir", "")...)
		if strings.Contains(out, " ok\n") != (args != nil) || !strings.Contains(out, "\n\nThis machine ") {
			t.Errorf("%v:\n%s", args, out)
		}
	}
}

// The file names the broker and its CA. The broker closes a connection at its second request, like Kafka's SASL listeners.
func TestCommandConfig(t *testing.T) {
	testenv.RealTime(t)
	const files = "../../wire/client/testdata/"
	pair, err := tls.LoadX509KeyPair(files+"server.pem", files+"server.key")
	if err != nil {
		t.Fatal(err)
	}
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.TLS(&tls.Config{Certificates: []tls.Certificate{pair}}))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	requests := 0
	cluster.ControlKey(int16(kmsg.ApiVersions), func(kmsg.Request) (kmsg.Response, error, bool) {
		requests++
		return nil, errors.New("not authenticated"), requests > 1
	})
	path := filepath.Join(t.TempDir(), "client.properties")
	text := "bootstrap.servers=" + strings.Replace(cluster.ListenAddrs()[0], "127.0.0.1", "localhost", 1) +
		"\nsecurity.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nssl.truststore.location=" + files + "truststore.jks"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	metrics := httptest.NewServer(http.NotFoundHandler())
	defer metrics.Close()
	_, out, notes := preflight("--window", "10ms", "--dir", t.TempDir(), "--metrics", metrics.URL, "--command-config", path)
	if !strings.Contains(out, "the listener allows one request") || !strings.HasSuffix(notes, "this command: sasl.mechanism\n") {
		t.Error(out, notes)
	}
}

func TestChecklist(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	plan := filepath.Join(t.TempDir(), "plan.md")
	if err := os.WriteFile(plan, []byte("stop the load\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	// The test may run on tmpfs, which is fatal, so check individual results and not the exit code.
	_, out, errs := preflight("--json", "--window", "10ms", "--dir", ".", "--brokers", cluster.ListenAddrs()[0],
		"--rollback-plan", plan, "--baseline", "../../bench/results")
	var all []checks.Result
	if err := json.Unmarshal([]byte(out), &all); err != nil {
		t.Fatalf("%v: %s", err, errs)
	}
	passed := map[string]bool{}
	for _, r := range all {
		passed[r.Condition] = r.Passed
	}
	for _, c := range []string{"rollback plan", "baseline on record", "free disk space"} {
		if !passed[c] {
			t.Errorf("%s failed: %s", c, out)
		}
	}
	if held, ok := passed["metrics at http://127.0.0.1:9644/metrics"]; !ok {
		t.Errorf("monitoring was not checked (passed: %t): %s", held, out)
	}
}

// The probe of a TLS listener succeeds only with TLS and a trusted certificate.
func TestTLS(t *testing.T) {
	testenv.RealTime(t)
	web := httptest.NewTLSServer(nil) // only for its certificate, which is valid for 127.0.0.1
	defer web.Close()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.TLS(&tls.Config{Certificates: web.TLS.Certificates}))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	const byteOrderMark = "\ufeff"
	text := byteOrderMark + string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}))
	if err := os.WriteFile(ca, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	trip := func(args ...string) checks.Result {
		t.Helper()
		_, out, errs := preflight(append(args, "--json", "--window", "10ms", "--brokers", cluster.ListenAddrs()[0])...)
		var all []checks.Result
		if err := json.Unmarshal([]byte(out), &all); err != nil {
			t.Fatalf("%v: %s", err, errs)
		}
		for _, r := range all {
			if strings.HasPrefix(r.Condition, "round trip") {
				return r
			}
		}
		t.Fatalf("no round trip in %s", out)
		return checks.Result{}
	}
	if r := trip("--tls-ca", ca); !strings.Contains(r.Current, "median") {
		t.Errorf("with its certificate: %+v", r)
	}
	if r := trip("--tls"); r.Passed || r.Severity != checks.Stop || !strings.Contains(r.Current, "certificate") {
		t.Errorf("with the system's certificates: %+v", r)
	}
	if r := trip(); r.Passed || !strings.Contains(r.Do, "--tls") {
		t.Errorf("plaintext: %+v", r)
	}
}

func TestFatal(t *testing.T) {
	testenv.RealTime(t)
	code, out, _ := preflight("--window", "10ms", "--dir", t.TempDir(), "--need-space", "1000000TiB")
	if code != exitFailure || !strings.Contains(out, "free some") {
		t.Errorf("exit code %d\n%s", code, out)
	}
	code, out, _ = preflight("--window", "10ms", "--dir", t.TempDir(), "--brokers", "127.0.0.1:1")
	if code != exitFailure || !strings.Contains(out, "start the broker") {
		t.Errorf("exit code %d\n%s", code, out)
	}
}

func TestUsage(t *testing.T) {
	for _, c := range []struct{ args, want string }{
		{"--need-space lots", "invalid size"},
		{"here", "flags only"},
		{"--bandwidth", "needs --brokers"},
		{"--window 1ns", "10ms to 1h"},
		{"--brokers a:9092,,b:9092", "is empty"},
		{"--metrics=", "is empty"},
		{"--tls-ca main.go", "no PEM certificate"},
		{"--warp", "--help"},
	} {
		if code, _, errs := preflight(strings.Fields(c.args)...); code != exitUsage || !strings.Contains(errs, c.want) {
			t.Errorf("%s: exit code %d: %s", c.args, code, errs)
		}
	}
	if code, out, _ := preflight("--help"); code != exitOK || !strings.Contains(out, "--need-write") {
		t.Errorf("--help: exit code %d\n%s", code, out)
	}
}

func TestWrongAdvertisedAddressIsFatal(t *testing.T) {
	testenv.RealTime(t)
	advertised := standins.HTTP(t)
	bootstrap, listen := standins.Misadvertised(t, advertised)
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ListenFn(listen), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	code, out, _ := preflight("--json", "--window", "10ms", "--dir", "", "--brokers", bootstrap, "--metrics", "http://"+advertised)
	for _, want := range []string{"address " + bootstrap + " answers", "advertises " + advertised, "advertised.listeners"} {
		if code != exitFailure || !strings.Contains(out, want) {
			t.Errorf("exit code %d, want %q in %s", code, want, out)
		}
	}
}

func TestOneBrokerDownIsAWarning(t *testing.T) {
	testenv.RealTime(t)
	cluster, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.ListenFn(standins.SecondAt(t, standins.HTTP(t))))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	results := advertised(t.Context(), cluster.ListenAddrs()[:1], client.Security{})
	if len(results) != 1 || results[0].Passed || checks.Fatal(results) {
		t.Errorf("%+v", results)
	}
}
