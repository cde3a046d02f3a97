package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire/client"
)

// tinyPlan offers 300 records in 0.3 s. Its latency threshold keeps a busy machine from invalidating the run; see the
// validity rules in package evaluate.
func tinyPlan() *plan.Plan {
	topic := plan.Topic{Name: "orders", Partitions: 2, Replication: 1}
	return &plan.Plan{Script: "tiny.star", Scenarios: []plan.Scenario{{
		Name: "tiny",
		Produce: []plan.Produce{{
			Topic: topic, Producers: 1, Value: plan.Value{Kind: "bytes", Size: 100}, Key: plan.Key{Kind: "none"}, Acks: "all",
			Idempotent: true, Compression: "none", BatchBytes: 1 << 20,
		}},
		Consume:    []plan.Consume{{Topic: topic, Group: "g", Members: 1, Start: "earliest", Isolation: "read_uncommitted"}},
		Stages:     []plan.Stage{{Kind: "hold", Name: "steady", Duration: 300 * time.Millisecond, From: 1000, To: 1000}},
		Arrivals:   plan.Uniform,
		Drain:      10 * time.Second,
		Verify:     []plan.Invariant{plan.NoLoss, plan.NoDuplicates, plan.InOrder, plan.NoCorruption},
		Thresholds: []plan.Threshold{{Expr: "produce.latency.max < 1m", Metric: "produce.latency", Stat: "max", Op: "<=", Value: 60e9}},
		Seed:       1,
	}}}
}

func TestRunPlanAgainstBrokers(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var out, errs bytes.Buffer
	dir := filepath.Join(t.TempDir(), "results")
	code := runPlan(t.Context(), tinyPlan(), runOptions{Brokers: c.ListenAddrs(), Out: dir, Format: "text", Stdout: &out, Stderr: &errs})
	if code != plan.ExitPass || !strings.Contains(out.String(), "PASS  exit code 0") || !strings.Contains(out.String(),
		"300 acknowledged, 0 lost") {
		t.Errorf("exit code %d\n%s%s", code, out.String(), errs.String())
	}
	if !strings.Contains(errs.String(), "tiny: preparing") {
		t.Errorf("no progress on stderr: %q", errs.String())
	}
	for _, name := range []string{output.PageFile, output.ResultsFile, output.SeriesFile} {
		if st, err := os.Stat(filepath.Join(dir, name)); err != nil || st.Size() == 0 {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRunPlanWithoutBinary(t *testing.T) {
	t.Parallel()
	var out, errs bytes.Buffer
	code := runPlan(t.Context(), tinyPlan(), runOptions{Streambus: "/nowhere/streambus", Out: t.TempDir(), Stdout: &out, Stderr: &errs})
	if code != plan.ExitConfig || !strings.Contains(errs.String(), "no streambus binary") {
		t.Errorf("exit code %d: %s", code, errs.String())
	}
}

// If the broker disappears for good, the report keeps what was acknowledged and the verdict says what to check.
func TestRunPlanWhenBrokersGoAway(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	var requests atomic.Int64
	c.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		requests.Add(1)
		return nil, nil, false
	})
	p := tinyPlan()
	p.Scenarios[0].Stages[0].Duration = 5 * time.Second
	p.Scenarios[0].Drain = time.Second
	var wg sync.WaitGroup
	wg.Go(func() {
		for stored := int64(0); stored < 200; time.Sleep(5 * time.Millisecond) {
			stored = 0
			for _, info := range c.PartitionInfos("orders") {
				stored += info.HighWatermark
			}
		}
		// at most five records are in flight
		for before := requests.Load(); requests.Load() < before+6; time.Sleep(5 * time.Millisecond) {
		}
		c.Close()
	})
	defer wg.Wait()
	var out, errs bytes.Buffer
	dir := t.TempDir()
	code := runPlan(t.Context(), p, runOptions{Brokers: c.ListenAddrs(), Out: dir, Format: "text", Quiet: true,
		Stdout: &out, Stderr: &errs})
	if code != plan.ExitUnreachable || !strings.Contains(out.String(), "is the broker running") ||
		!strings.Contains(out.String(), "not verified") {
		t.Errorf("exit code %d\n%s%s", code, out.String(), errs.String())
	}
	var res report.Results
	if text, err := os.ReadFile(filepath.Join(dir, output.ResultsFile)); err != nil ||
		json.Unmarshal(text, &res) != nil || res.Scenarios[0].Totals.Acked < 100 {
		t.Errorf("the results so far are not kept: %v", err)
	}
}

// Authentication with a correct and with a wrong password.
func TestRunPlanWithAWrongPassword(t *testing.T) {
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-256", "alice", "secret"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for password, want := range map[string]struct {
		code plan.ExitCode
		text string
	}{
		"secret": {plan.ExitPass, "300 acknowledged, 0 lost"},
		"guess":  {plan.ExitUnreachable, `authentication of "alice"`},
	} {
		file := filepath.Join(t.TempDir(), "password")
		if err := os.WriteFile(file, []byte(password+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		flags := securityFlags{mechanism: "scram-sha-256", user: "alice", passwordFile: file}
		secure, err := flags.security(c.ListenAddrs(), &client.Properties{})
		if err != nil {
			t.Fatal(err)
		}
		var out, errs bytes.Buffer
		code := runPlan(t.Context(), tinyPlan(), runOptions{Brokers: c.ListenAddrs(), Security: secure, Out: t.TempDir(),
			Quiet: true, Stdout: &out, Stderr: &errs})
		if code != want.code || !strings.Contains(out.String(), want.text) {
			t.Errorf("password %s: exit code %d\n%s%s", password, code, out.String(), errs.String())
		}
	}
}

func TestLocal(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]bool{"127.0.0.1:9092": true, "localhost:9092": true, "[::1]:9092": true,
		"10.1.2.3:9092": false, "kafka:9092": false} {
		if got := local([]string{addr}); got != want {
			t.Errorf("local(%s) = %t", addr, got)
		}
	}
}
