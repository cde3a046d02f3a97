package repair_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/inspect"
	"github.com/streambus/streambus/engine/internal/hang"
	"github.com/streambus/streambus/engine/proof/flushwatch"
	"github.com/streambus/streambus/engine/repair"
)

const records = 12

// data returns a closed data directory with one log of several sealed segments.
func data(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	e, l, w := open(t, dir)
	for i := range records {
		var b batch.Builder
		b.Add(time.UnixMilli(1700000000000+int64(i)), nil, fmt.Appendf(nil, "record %d %0*d", i, 100, 0))
		if _, err := l.Append(b.Batch(), 0, nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Wait(records); err != nil {
		t.Fatal(err)
	}
	if _, err := e.Verify(nil); err != nil { // forces write-behind, after which the segments are sealed
		t.Fatal(err)
	}
	hang.Until(func() bool { s := e.Stats(); return s.Sealed >= s.Segments-1 })
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	return dir
}

func open(t *testing.T, dir string) (*engine.Engine, *engine.Log, *flushwatch.Watcher) {
	t.Helper()
	e, err := engine.Open(context.Background(), engine.Options{Dir: dir, CommitFileBytes: 64 << 10, ReserveBytes: -1, ScrubInterval: -1})
	if err != nil {
		t.Fatal(err)
	}
	w := flushwatch.New()
	l, err := e.OpenLog("orders-0", engine.LogOptions{SegmentBytes: 600, IndexIntervalBytes: 100, Observer: w})
	if err != nil {
		t.Fatal(err)
	}
	return e, l, w
}

func verify(t *testing.T, dir string) []inspect.Finding {
	t.Helper()
	var f repair.Findings
	if err := inspect.Path(inspect.ReadOnly(disk.OS{}), dir, inspect.Options{Verify: true}, &f); err != nil {
		t.Fatal(err)
	}
	return f.Damage
}

func flip(t *testing.T, name string, at int) {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	b[at%len(b)] ^= 1
	if err := os.WriteFile(name, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestSideFilesAreRebuilt flips a bit in and after the magic of each kind of side file. After the repair there must be
// no corruption, one note per moved file, and every record.
func TestSideFilesAreRebuilt(t *testing.T) {
	dir := data(t)
	log := filepath.Join(dir, "orders-0")
	entries, err := os.ReadDir(log)
	if err != nil {
		t.Fatal(err)
	}
	tried := map[string]bool{}
	for _, entry := range entries {
		kind := filepath.Ext(entry.Name())
		if entry.Name() == "recap" {
			kind = "recap"
		} else if !slices.Contains([]string{".seal", ".index", ".timeindex"}, kind) {
			continue
		}
		if st, err := entry.Info(); err != nil || st.Size() == 0 || tried[kind] {
			continue
		}
		tried[kind] = true
		for _, at := range []int{5, 20} {
			t.Run(fmt.Sprint(kind, at), func(t *testing.T) { repairOne(t, filepath.Dir(log), entry.Name(), at) })
		}
	}
	for _, kind := range []string{".seal", ".index", ".timeindex"} {
		if !tried[kind] {
			t.Errorf("there was no %s to flip", kind)
		}
	}
}

// repairOne copies a directory, flips a bit of one file, and repairs it.
func repairOne(t *testing.T, whole, name string, at int) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(dir, os.DirFS(whole)); err != nil {
		t.Fatal(err)
	}
	flip(t, filepath.Join(dir, "orders-0", name), at)
	found := verify(t, dir)
	if len(found) == 0 {
		t.Skip("these bytes have no durability guarantee")
	}
	steps, left := repair.PlanOf(found)
	if len(left) > 0 {
		t.Fatalf("left: %+v", left)
	}
	n := 0
	if err := repair.Run(disk.OS{}, steps, func(repair.Step) error { n++; return nil }); err != nil || n == 0 {
		t.Fatalf("%d steps: %v", n, err)
	}
	var after repair.Findings
	if err := inspect.Path(inspect.ReadOnly(disk.OS{}), dir, inspect.Options{Verify: true}, &after); err != nil {
		t.Fatal(err)
	}
	if len(after.Damage) > 0 || after.Notes != n {
		t.Errorf("after the repair: %d notes, want %d; corruption %+v", after.Notes, n, after.Damage)
	}
	e, l, _ := open(t, dir)
	if l.StartOffset() != 0 || l.FlushedEnd() != records {
		t.Errorf("records [%d, %d) are there", l.StartOffset(), l.FlushedEnd())
	}
	if corrupt, err := e.Verify(nil); err != nil || len(corrupt) > 0 {
		t.Errorf("%v, %v", corrupt, err)
	}
	if err := e.Close(); err != nil {
		t.Error(err)
	}
	if found := verify(t, dir); len(found) > 0 {
		t.Errorf("corrupt after a start: %+v", found)
	}
}

// A corrupt .log is not repaired, and keeps its side files (R2).
func TestRecordsAreLeftAlone(t *testing.T) {
	dir := data(t)
	name := filepath.Join(dir, "orders-0", strings.Repeat("0", 20)+".log")
	flip(t, name, 80)
	flip(t, strings.TrimSuffix(name, ".log")+".index", 3)
	before := names(t, dir)
	steps, left := repair.PlanOf(verify(t, dir))
	if len(left) == 0 || slices.ContainsFunc(steps,
		func(s repair.Step) bool { return strings.Contains(s.File, strings.Repeat("0", 20)+".") }) {
		t.Errorf("steps %+v, left %+v", steps, left)
	}
	if after := names(t, dir); !slices.Equal(before, after) {
		t.Errorf("planning changed the directory: %v, %v", before, after)
	}
}

func names(t *testing.T, dir string) (all []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(p string, _ os.DirEntry, err error) error {
		all = append(all, p)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// Files moved aside earlier are kept (R1), and a missing file is not an error.
func TestNothingIsReplaced(t *testing.T) {
	d := disk.NewMem()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(d.MkdirAll("/l"))
	for _, n := range []string{"/l/recap", "/l/recap.damaged"} {
		f, err := d.Create(n)
		must(err)
		must(f.Close())
	}
	var taken []repair.Step
	must(repair.Run(d, []repair.Step{{File: "/l/gone"}, {File: "/l/recap"}}, func(s repair.Step) error {
		taken = append(taken, s)
		return nil
	}))
	if len(taken) != 1 || taken[0].To != "recap.damaged2" {
		t.Errorf("%+v", taken)
	}
	broken := errors.New("no")
	fs := disk.Inject(d, func(op disk.Op, _ string) error {
		if op == "rename" {
			return broken
		}
		return nil
	})
	if err := repair.Run(fs, []repair.Step{{File: "/l/recap.damaged"}}, nil); !errors.Is(err, broken) {
		t.Errorf("Run = %v", err)
	}
}
