//go:build e2e

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/cluster"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

func TestRunPlanWithEmbeddedBroker(t *testing.T) {
	bin := testenv.Program(t, "fakestreambus")
	var out, errs bytes.Buffer
	dir := t.TempDir()
	t.Setenv("TMPDIR", t.TempDir())
	code := runPlan(t.Context(), tinyPlan(), runOptions{Streambus: bin, Out: dir, Format: "json", Quiet: true, Stdout: &out, Stderr: &errs})
	var res report.Results
	if err := json.Unmarshal(out.Bytes(), &res); err != nil {
		t.Fatalf("stdout is no JSON: %v\n%s%s", err, out.String(), errs.String())
	}
	if code != plan.ExitPass || !res.Verdict.Pass || !res.Cluster.Embedded || res.Scenarios[0].Totals.Acked != 300 {
		t.Errorf("exit code %d, results %+v", code, res.Verdict)
	}
	if len(res.Preflight) < 8 {
		t.Errorf("no preflight checks: %v", res.Preflight)
	}
	if errs.Len() > 0 && !strings.Contains(errs.String(), "in memory") { // the temporary directory may be a tmpfs
		t.Errorf("quiet, and on stderr: %s", errs.String())
	}
	if log, err := os.ReadFile(filepath.Join(dir, brokerLog)); err != nil || !strings.Contains(string(log), "starting on") {
		t.Errorf("the broker's log: %q, %v", log, err)
	}
	if left, _ := os.ReadDir(os.TempDir()); len(left) != 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestOnlyARunThatBeginsReplacesTheBrokerLog(t *testing.T) {
	opts := runOptions{Streambus: testenv.Program(t, "fakestreambus"), Out: t.TempDir(), Quiet: true, Stdout: t.Output(), Stderr: t.Output()}
	path := filepath.Join(opts.Out, brokerLog)
	if err := os.WriteFile(path, []byte(cluster.LogHeader+"earlier run"), 0o644); err != nil {
		t.Fatal(err)
	}
	refused := tinyPlan()
	flow := &refused.Scenarios[0].Produce[0]
	flow.Pinned, flow.Partition = true, 99
	for _, p := range []*plan.Plan{refused, tinyPlan()} {
		code := runPlan(t.Context(), p, opts)
		log, err := os.ReadFile(path)
		kept := string(log) == cluster.LogHeader+"earlier run"
		if err != nil || code.Refusal() != (p == refused) || kept != (p == refused) || exists(path+earlierSuffix) {
			t.Errorf("exit code %d, and the log is %q, %v", code, log, err)
		}
	}
}

func TestARunKeepsTheUsersFilesInAUsedDirectory(t *testing.T) {
	opts := runOptions{Streambus: testenv.Program(t, "fakestreambus"), Out: t.TempDir(), Quiet: true, Stdout: io.Discard, Stderr: t.Output()}
	if code := runPlan(t.Context(), tinyPlan(), opts); code.Refusal() {
		t.Fatalf("exit code %d", code)
	}
	files, err := os.ReadDir(opts.Out)
	if err != nil || len(files) != 8 {
		t.Fatalf("the run wrote %v, %v", files, err)
	}
	for _, file := range files {
		path := filepath.Join(opts.Out, file.Name())
		own, err := os.ReadFile(path)
		if err = errors.Join(err, os.WriteFile(path, []byte(`{"run_id": "mine"}`), 0o644)); err != nil {
			t.Fatal(err)
		}
		code := runPlan(t.Context(), tinyPlan(), opts)
		if got, _ := os.ReadFile(path); string(got) != `{"run_id": "mine"}` || code.Refusal() == (file.Name() == brokerLog) {
			t.Errorf("exit code %d, and %s has %.40q", code, file.Name(), got)
		}
		if err := os.WriteFile(path, own, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRunPlanWhenTheBrokerCrashes(t *testing.T) {
	bin := testenv.Program(t, "fakestreambus")
	t.Setenv("FAKE_STREAMBUS", "crash")
	var out, errs bytes.Buffer
	code := runPlan(t.Context(), tinyPlan(), runOptions{Streambus: bin, Out: t.TempDir(), Format: "text", Quiet: true,
		Stdout: &out, Stderr: &errs})
	if code != plan.ExitUnreachable || !strings.Contains(out.String(), "something terrible happened") {
		t.Errorf("exit code %d, want %d and the end of the log\n%s%s", code, plan.ExitUnreachable, out.String(), errs.String())
	}
}

func TestRunPlanInterruptedAtOnce(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out, errs bytes.Buffer
	if code := runPlan(ctx, tinyPlan(), runOptions{Streambus: testenv.Program(t, "fakestreambus"), Out: t.TempDir(),
		Stdout: &out, Stderr: &errs}); code != plan.ExitSignal {
		t.Errorf("exit code %d, want %d: %s", code, plan.ExitSignal, errs.String())
	}
	if noted := errs.String(); !strings.Contains(noted, "before the cluster was up") || strings.Contains(noted, "its log ends with") {
		t.Errorf("it says %q", noted)
	}
}

func TestABInterleaves(t *testing.T) {
	bin := testenv.Program(t, "fakestreambus")
	t.Setenv("TMPDIR", t.TempDir())
	dir := t.TempDir()
	stale := filepath.Join(dir, "base", "3") // of an earlier run with more repetitions
	if err := output.WriteFiles(stale, &report.Results{Schema: report.SchemaVersion}); err != nil {
		t.Fatal(err)
	}
	var out, errs bytes.Buffer
	m := &repeatFlags{repeat: 2, sides: []side{{"base", bin}, {"cand", bin}}}
	if code := m.run(t.Context(), tinyPlan(), runOptions{Out: dir, Format: "text", Quiet: true, Stdout: &out,
		Stderr: &errs}); code != plan.ExitPass {
		t.Fatalf("exit code %d\n%s%s", code, out.String(), errs.String())
	}
	if _, err := output.ReadResults(stale); err == nil {
		t.Error("an earlier run's results are still there")
	}
	at := -1
	for _, d := range []string{"base/1", "cand/1", "base/2", "cand/2"} {
		i := strings.Index(out.String(), filepath.Join(dir, d))
		if i <= at {
			t.Errorf("%s ran out of order:\n%s", d, out.String())
		}
		at = i
		if _, err := output.ReadResults(filepath.Join(dir, d)); err != nil {
			t.Error(err)
		}
	}
	if !strings.Contains(out.String(), "produce.latency.p50") || !strings.Contains(out.String(), comparePage) {
		t.Errorf("no comparison:\n%s", out.String())
	}
}
