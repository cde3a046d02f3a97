//go:build e2e

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// restartHook ends a supervised broker, much as deleting its pod would.
func restartHook(dir string) string {
	return fmt.Sprintf(`restart=kill "$(cat '%s'/"$BROKER_ID.pid")"`, dir)
}

// supervise runs a broker until the test ends, and starts it again whenever it exits. Its process ID is in dir/ID.pid.
// It returns the first process.
func supervise(t *testing.T, dir string, id int, template *exec.Cmd) *launch.Process {
	t.Helper()
	start := func() (*launch.Process, error) {
		p, err := launch.Start(exec.Command(template.Path, template.Args[1:]...))
		if err != nil {
			return nil, err
		}
		return p, os.WriteFile(filepath.Join(dir, fmt.Sprint(id, ".pid")), fmt.Append(nil, p.Pid()), 0o600)
	}
	first, err := start()
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for p := first; ; {
			_ = p.Await(t.Context(), func() error { return os.ErrExist }) // until it exits or the test ends
			if t.Context().Err() != nil {
				p.Kill()
				return
			}
			if p.Running() {
				continue
			}
			if p, err = start(); err != nil {
				t.Error(err)
				return
			}
		}
	}()
	t.Cleanup(func() { <-done })
	return first
}

func freeAddr(t *testing.T) string {
	t.Helper()
	addr, err := child.FreeAddr("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

// rollThree runs drill.star, and requires one incident for each of the brokers 1 to 3, and no lost record.
func rollThree(t *testing.T, out string, args ...string) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	code := execute(t.Context(), append([]string{"run", "@std/drill.star", "--quiet", "--format", "json", "--out", out,
		"--prepare-limit", "3m", "--hook-timeout", "10m"}, args...), &stdout, &stderr)
	var res report.Results
	if err := json.Unmarshal(stdout.Bytes(), &res); err != nil || len(res.Scenarios) != 1 {
		t.Fatalf("exit code %d, and no results: %v\n%s", code, err, &stderr)
	}
	t.Logf("exit code %d %q\n%s", code, res.Verdict.Reasons, &stderr)
	for _, reason := range res.Verdict.Reasons { // a busy machine can cause these
		if !strings.Contains(reason, "generator") && !strings.Contains(reason, "recovery.time") && !strings.Contains(reason, "unavailable") {
			t.Error(reason)
		}
	}
	sc := res.Scenarios[0]
	var brokers []string
	for _, r := range sc.Recoveries {
		t.Logf("%+v", r)
		if words := strings.Fields(r.Fault); r.Incident && r.EndNs > r.BeginNs && words[0] != "leader" {
			brokers = append(brokers, words[1])
		}
	}
	if got := strings.Join(brokers, " "); got != "1 2 3" || code == plan.ExitInvariant || sc.Totals.Acked == 0 {
		t.Errorf("incidents of brokers %q, exit code %d, %d records acknowledged", got, code, sc.Totals.Acked)
	}
}

func TestDrillOnStreamBus(t *testing.T) {
	if !testenv.Nightly() {
		t.Skip("it takes a minute; set TEST_NIGHTLY=1")
	}
	dir := testenv.MemDir(t)
	var cluster child.Cluster
	for id := 1; id <= 3; id++ {
		cluster = append(cluster, child.Member{ID: id, Client: freeAddr(t), Peer: freeAddr(t)})
	}
	var started []*launch.Process
	for _, m := range cluster {
		cmd := child.Broker(testenv.Program(t, "streambus"), filepath.Join(dir, fmt.Sprint(m.ID)), cluster.Settings(m)...)
		started = append(started, supervise(t, dir, m.ID, cmd))
	}
	for _, p := range started {
		if err := p.AwaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	rollThree(t, t.TempDir(), "--brokers", cluster[0].Client, "--hook", restartHook(dir), "--rate", "200/s", "--partitions", "3")
}
