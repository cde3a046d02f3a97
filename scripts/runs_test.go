//go:build e2e

package scripts

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
)

// short is each script in a form that takes seconds.
var short = map[string]string{
	"smoke":           "",
	"load":            "--duration 2s --rate 300 --size 100B --partitions 2 --group loadscript-readers",
	"throughput":      "--duration 2s --rate 500 --producers 2 --consumers 2",
	"latency":         "--duration 2s --rate 500",
	"stress":          "--duration 2s --rate 2k/s --usual 200/s --producers 3 --consumers 3",
	"soak":            "--duration 3s --rate 500",
	"spike":           "--duration 7s --rate 200 --spike-rate 2000 --spike-duration 1s --producers 2 --consumers 2",
	"failover":        "--duration 10s --rate 300",
	"consumer_group":  "--duration 4s --rate 300 --consumers 3",
	"queue":           "--duration 3s --rate 300 --workers 3 --reject 2% --poison 1% --crash 0.5% --order key --keys 50",
	"lifecycle":       "--duration 3s --rate 100",
	"exactly_once":    "--duration 6s --rate 300 --kill",
	"partition":       "--duration 10s --rate 300",
	"rolling_restart": "--duration 15s --rate 300",
	"disk_faults":     "--duration 20s --rate 300",
	"cross_region":    "--duration 6s --rate 300",
	"sizing":          "--duration 10s --small 200/s --medium 500/s --large 1k/s --producers 2 --consumers 2",
	"compare":         "--duration 4s --rounds 2 --rate 300",

	// A dead voter is replaced only after 30 s, so brokers 4 and 5, which die sooner in a row, must not both be voters.
	"autopilot": "--duration 15s --rate 200 --streambus testdata/racks.sh",
}

// Each script runs against a cluster of its own.
func TestShortRuns(t *testing.T) {
	testenv.Costly(t)
	t.Parallel()
	for _, name := range all(t) {
		if name == "drill" {
			continue // it needs a cluster that something else restarts: see TestDrillOnStreamBus in loadscript/cmd/loadscript
		}
		flags, ok := short[name]
		if !ok {
			t.Errorf("%s has no short form here", name)
			continue
		}
		if name == "smoke" {
			continue // it has one form only, which makes benchmark-load and the README run
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runShort(t, name, strings.Fields(flags)...)
		})
	}
}

// maxAttempts bounds the runs of one script.
const maxAttempts = 3

// runShort runs a script and fails unless one run confirms every planned fault.
//
// loadscript injects faults by the wall clock, so on a busy machine the load may end before the last one has found its
// target. Such a run proves too little, and the script runs again with twice the time between faults. Nothing else is
// retried: every attempt must pass checkRun.
func runShort(t *testing.T, name string, flags ...string) {
	t.Helper()
	for attempt := 1; ; attempt++ {
		missed := checkRun(t, name, flags)
		if len(missed) == 0 || t.Failed() {
			return
		}
		if attempt == maxAttempts {
			t.Fatalf("no run confirmed all planned faults; the last one:\n%s", strings.Join(missed, "\n"))
		}
		t.Logf("running again at half the pace:\n%s", strings.Join(missed, "\n"))
		flags = halfPace(t, flags)
	}
}

// halfPace doubles the durations that determine the time between faults.
func halfPace(t *testing.T, flags []string) []string {
	flags = slices.Clone(flags)
	for i, flag := range flags {
		if flag == "--duration" || flag == "--every" {
			d, err := time.ParseDuration(flags[i+1])
			if err != nil {
				t.Fatal(err)
			}
			flags[i+1] = fmt.Sprintf("%dms", 2*d.Milliseconds())
		}
	}
	return flags
}

// checkRun runs a script once and returns the planned faults that were not confirmed. A busy machine may miss thresholds
// (exit code 99) or overload the generator (95). But no record is ever lost, and no script asks for what is not measured.
func checkRun(t *testing.T, name string, flags []string) (missed []string) {
	t.Helper()
	args := []string{"run", name + ".star", "--quiet", "--format", "json", "--prepare-limit", "5m",
		"--out", filepath.Join(testenv.MemDir(t), "results"), "--streambus", testenv.Program(t, "streambus")}
	out, errs, code := loadscript(t, append(args, flags...)...)
	var r results
	if err := json.Unmarshal([]byte(out), &r); err != nil || len(r.Scenarios) == 0 {
		t.Fatalf("no results: %v\n%s%s", err, out, errs)
	}
	if !slices.Contains([]int{0, 95, 99}, code) {
		t.Errorf("exit code %d: %s\n%s", code, strings.Join(r.Verdict.Reasons, "\n"), errs)
	}
	for _, sc := range r.Scenarios {
		t.Logf("scenario %s: exit code %d, %d faults planned", sc.Name, code, sc.plannedFaults())
		if !sc.Ran || sc.Totals.Acked == 0 {
			t.Errorf("scenario %s: ran %t, %d records acknowledged", sc.Name, sc.Ran, sc.Totals.Acked)
		}
		for _, inv := range sc.Invariants {
			if inv.Judged && !inv.Pass {
				t.Errorf("scenario %s: %s: %s", sc.Name, inv.Name, inv.Detail)
			}
		}
		for _, th := range sc.Thresholds {
			if th.Shown == "not measured" && !lacksBaseline(th.Detail) {
				t.Errorf("scenario %s: %s is not measured: %s", sc.Name, th.Expr, th.Detail)
			}
			failure, noErrors := fmt.Sprintf("scenario %s: %s, and yet %s", sc.Name, th.Expr, th.Shown), th.Expr == "errors.rate <= 0%"
			switch {
			case th.Pass:
			case noErrors && code == 95:
				// On an overloaded machine the cluster may not recover between faults, so that records time out.
				missed = append(missed, failure)
			case noErrors, strings.HasSuffix(th.Expr, "p50 > 50ms"):
				t.Error(failure)
			}
		}
		for _, reason := range sc.invalid() {
			t.Errorf("scenario %s: %s", sc.Name, reason)
		}
		missed = append(missed, sc.missedFaults()...)
	}
	return missed
}

// A day of soak.star's faults, scaled to four minutes, never stalls the group for its session timeout.
func TestScaledSoak(t *testing.T) {
	t.Parallel()
	if !testenv.Nightly() {
		t.Skip("it takes four minutes; set TEST_NIGHTLY=1")
	}
	out, errs, _ := loadscript(t, "run", "soak.star", "--duration", "4m", "--every", "10s", "--rate", "100", "--quiet",
		"--format", "json", "--out", filepath.Join(testenv.MemDir(t), "results"), "--streambus", testenv.Program(t, "streambus"))
	var r results
	if err := json.Unmarshal([]byte(out), &r); err != nil || len(r.Scenarios) == 0 {
		t.Fatalf("no results: %v\n%s%s", err, out, errs)
	}
	if missed := r.Scenarios[0].missedFaults(); len(missed) > 0 {
		t.Error(missed)
	}
	for _, reason := range r.Verdict.Reasons {
		if !strings.Contains(reason, "latency") && !strings.Contains(reason, "generator") { // a busy machine can cause these
			t.Error(reason)
		}
	}
}
