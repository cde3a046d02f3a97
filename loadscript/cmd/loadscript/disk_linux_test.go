//go:build e2e

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/streambus/streambus/loadscript/internal/cluster"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// On a full disk, the summary is still printed and the files are written elsewhere.
func TestRunPlanOnAFullDisk(t *testing.T) {
	dir := t.TempDir()
	if err := syscall.Mount("loadscript-test", dir, "tmpfs", 0, "size=64k"); err != nil {
		t.Skipf("mounting a small disk: %v", err)
	}
	defer syscall.Unmount(dir, 0)
	if err := os.WriteFile(filepath.Join(dir, "ballast"), make([]byte, 60<<10), 0o644); err != nil {
		t.Fatal(err)
	}
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	spare := t.TempDir()
	t.Setenv("TMPDIR", spare)
	var out, errs bytes.Buffer
	code := runPlan(t.Context(), tinyPlan(), runOptions{Brokers: c.ListenAddrs(), Out: filepath.Join(dir, "out"),
		Quiet: true, Stdout: &out, Stderr: &errs})
	if code != plan.ExitInternal || !strings.Contains(errs.String(),
		"no space left on device (free some space, or choose another directory with --out)") {
		t.Errorf("exit code %d\n%s", code, errs.String())
	}
	if !strings.Contains(out.String(), "300 acknowledged, 0 lost") || !strings.Contains(out.String(), spare) {
		t.Errorf("the verdict, or where the report is now, is missing:\n%s", out.String())
	}
	if kept, err := filepath.Glob(filepath.Join(spare, "loadscript-results-*", output.ResultsFile)); err != nil || len(kept) != 1 {
		t.Errorf("results kept elsewhere: %v, %v", kept, err)
	}
}

func TestDataDirIsCheckedAgainstThePlan(t *testing.T) {
	dir := t.TempDir()
	if err := syscall.Mount("loadscript-test", dir, "tmpfs", 0, "size=400m"); err != nil {
		t.Skipf("mounting a small disk: %v", err)
	}
	defer syscall.Unmount(dir, 0)
	t.Setenv("TMPDIR", dir)
	for size, fits := range map[int]bool{100: true, 1 << 20: false} { // for 300 records
		p := tinyPlan()
		p.Scenarios[0].Produce[0].Value = plan.Value{Kind: "bytes", Size: size}
		var notes string
		checkDataDir(p, cluster.Options{Nodes: 1}, func(note string) { notes += note + "\n" })
		if !strings.Contains(notes, "tmpfs") || strings.Contains(notes, "free disk space is 400") == fits {
			t.Errorf("values of %d bytes: %q", size, notes)
		}
	}
}
