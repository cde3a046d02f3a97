package inspect_test

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/inspect"
	"github.com/streambus/streambus/tools/testenv"
)

// TestCleanDirectoryHasNoFindings checks V4 after a clean shutdown, for the data directory, each subdirectory and each
// file.
func TestCleanDirectoryHasNoFindings(t *testing.T) {
	mem := disk.NewMem()
	s := build(t, mem, "/d")
	s.sealed(t, "orders-0")
	must(t, s.Close())
	before := files(t, mem, "/d")
	for _, o := range []inspect.Options{{Verify: true}, {}, {Records: true, Values: true}} {
		if g := inspectPath(t, mem, "/d", o); len(g.findings) > 0 {
			t.Errorf("%+v: %+v", o, g.findings)
		}
		for _, name := range []string{"/d/commit", "/d/orders-0", "/d/trimmed-0", "/d/cut-0", "/d/loose-0", "/d/timed-0", "/d/ledger-0"} {
			if g := inspectPath(t, mem, name, o); len(g.findings) > 0 {
				t.Errorf("%s: %+v", name, g.findings)
			}
		}
		for name := range before {
			if g := inspectPath(t, mem, name, o); len(g.findings) > 0 {
				t.Errorf("%s: %+v", name, g.findings)
			}
		}
	}
	for name, b := range files(t, mem, "/d") {
		if string(before[name]) != string(b) {
			t.Errorf("%s was changed", name)
		}
	}
}

// The rows show every batch and record, of every codec, in segments and in the commit log.
func TestRowsShowWhatWasWritten(t *testing.T) {
	mem := disk.NewMem()
	s := build(t, mem, "/d")
	s.sealed(t, "orders-0")
	s.sealed(t, "ledger-0")
	must(t, s.Close())
	g := inspectPath(t, mem, "/d/orders-0", inspect.Options{Records: true, Values: true})
	want := map[string]int{"meta": 1, "recap": 1, "heap": 1}
	for i := range 140 {
		want["batch"]++
		want["record"] += int(makeBatch(i).Count())
	}
	for kind, n := range want {
		if g.kinds[kind] != n {
			t.Errorf("%d rows of kind %s, want %d", g.kinds[kind], kind, n)
		}
	}
	for _, kind := range []string{"seal", "block", "point", "time", "epoch", "producer"} {
		if g.kinds[kind] == 0 {
			t.Errorf("no row of kind %s", kind)
		}
	}
	ledger := inspectPath(t, mem, "/d/ledger-0", inspect.Options{})
	if k := ledger.kinds; k["open"] != 30 || k["aborted"] != 30 || k["unsealed"] != 1 {
		t.Errorf("%d open and %d aborted transactions, %d unsealed segments; want 30, 30 and 1", k["open"], k["aborted"], k["unsealed"])
	}
	i, j := 0, 0
	for _, r := range g.rows {
		if r.Kind != "record" {
			continue
		}
		for j >= i%5+1 {
			i, j = i+1, 0
		}
		value := fmt.Sprintf("value %d of batch %d %0*d", j, i, i%7*60, 0)
		if got := string(field(r, "value").(inspect.Bytes)); len(got) != len(value) { // contents are valid during the call only
			t.Fatalf("record %d of batch %d has a value of %d bytes, want %d", j, i, len(got), len(value))
		}
		j++
	}
	all := inspectPath(t, mem, "/d", inspect.Options{})
	if all.kinds["checkpoint"] != 1 || all.kinds["log"] != 6 || all.kinds["frame"] == 0 || all.kinds["entry"] < all.kinds["frame"] {
		t.Errorf("rows: %v", all.kinds)
	}
}

func field(r inspect.Row, name string) any {
	for _, f := range r.Fields {
		if f.Name == name {
			return f.Value
		}
	}
	return nil
}

func TestFromAndMax(t *testing.T) {
	mem := disk.NewMem()
	s := build(t, mem, "/d")
	must(t, s.Close())
	g := inspectPath(t, mem, "/d/orders-0", inspect.Options{Records: true, From: 200})
	for _, r := range g.rows {
		if r.Kind == "record" && field(r, "offset").(int64) < 200 || r.Kind == "batch" && field(r, "last").(int64) < 200 {
			t.Fatalf("%+v", r)
		}
	}
	if g.kinds["record"] == 0 {
		t.Fatal("nothing is left")
	}
	if g := inspectPath(t, mem, "/d/orders-0/00000000000000000000.log", inspect.Options{Max: 3}); len(g.rows) != 3 {
		t.Errorf("%d rows, want 3", len(g.rows))
	}
}

var statesFlag = flag.Int("inspect.states", testenv.Size(30, 150), "number of crash states that TestCrashStatesAreNotCorrupt checks")
var seedFlag = flag.Uint64("inspect.seed", 0, "seed of TestCrashStatesAreNotCorrupt; 0 uses the test tier's seed")

// TestCrashStatesAreNotCorrupt checks V4 after a crash at any moment that keeps any part of the unsynced data, and
// again after recovery.
func TestCrashStatesAreNotCorrupt(t *testing.T) {
	seed := testenv.Seed(*seedFlag)
	n := *statesFlag
	t.Logf("repeat: go test ./engine/inspect -run TestCrashStatesAreNotCorrupt -inspect.seed=%d -inspect.states=%d", seed, n)
	rng := rand.New(rand.NewPCG(seed, 1))
	for states := 0; states < n; {
		mem := disk.NewMem()
		for run := 0; run < 3 && states < n; run++ {
			after, done, err := history(mem, rng)
			must(t, err)
			for _, crashed := range after {
				if g := inspectPath(t, crashed, "/d", inspect.Options{Verify: true}); len(g.corruption()) > 0 {
					t.Fatalf("state %d, run %d: %+v", states, run, g.corruption())
				}
				inspectPath(t, crashed, "/d", inspect.Options{Records: true}) // no error
				states++
			}
			must(t, done())
			mem = after[len(after)-1]
		}
		s, err := openStore(mem, "/d")
		must(t, err)
		if g := inspectPath(t, mem, "/d", inspect.Options{Verify: true}); len(g.corruption()) > 0 {
			t.Fatalf("recovered: %+v", g.corruption())
		}
		must(t, s.Close())
		if g := inspectPath(t, mem, "/d", inspect.Options{Verify: true}); len(g.corruption()) > 0 {
			t.Fatalf("recovered and closed: %+v", g.findings)
		}
	}
}

// history runs a dozen random operations while one log is compacted, and takes crash states between them. done stops
// the engine, which the crashes do not affect.
func history(mem *disk.Mem, rng *rand.Rand) (after []*disk.Mem, done func() error, err error) {
	s, err := openStore(mem, "/d")
	if err != nil {
		return nil, nil, err
	}
	names := []string{"a", "b", "c", "d"}
	for range 12 {
		name := names[rng.IntN(len(names))]
		l := s.logs[name]
		if l == nil {
			if l, err = s.open(name, engine.Durability(rng.IntN(3))); err != nil {
				return nil, nil, err
			}
			l.n = rng.IntN(100)
		}
		// Truncating into the batch that holds the start offset leaves the end below the start.
		somewhere := l.StartOffset() + batch.Offset(rng.Int64N(max(int64(l.FlushedEnd()-l.StartOffset()), 0)+1))
		switch k := rng.IntN(10); {
		case k < 6:
			err = l.append(rng.IntN(40) + 1)
		case k < 7:
			err = l.Trim(min(somewhere, l.FlushedEnd()))
		case k < 9:
			err = l.Truncate(somewhere)
		default:
			delete(s.logs, name)
			err = s.Drop(name)
		}
		if err != nil {
			return nil, nil, err
		}
		for range rng.IntN(8) * rng.IntN(200) { // let background work run
			runtime.Gosched()
		}
		if rng.IntN(3) == 0 {
			after = append(after, mem.Crash(rng, []float64{0, 0.1, 0.5, 1}[rng.IntN(4)]))
		}
	}
	after = append(after, mem.Crash(rng, rng.Float64()))
	return after, s.Close, nil
}

// TestLiveCopy verifies the directory of a running, idle engine on a real disk, both in place and as a file-by-file
// copy.
func TestLiveCopy(t *testing.T) {
	dir := t.TempDir()
	s := build(t, disk.OS{}, filepath.Join(dir, "live"))
	for name := range s.logs {
		if name != "gone-0" {
			s.sealed(t, name)
		}
	}
	s.removed(t)
	for _, where := range []string{"live", "copy"} {
		if where == "copy" {
			err := fs.ErrNotExist
			for errors.Is(err, fs.ErrNotExist) { // the engine renamed a file during the copy
				must(t, os.RemoveAll(filepath.Join(dir, "copy")))
				err = os.CopyFS(filepath.Join(dir, "copy"), os.DirFS(filepath.Join(dir, "live")))
			}
			must(t, err)
		}
		if g := inspectPath(t, disk.OS{}, filepath.Join(dir, where), inspect.Options{Verify: true}); len(g.corruption()) > 0 {
			t.Errorf("%s: %+v", where, g.corruption())
		}
	}
	must(t, s.Close())
}

// An engine that constantly writes, trims, recycles and checkpoints never appears corrupt.
func TestBusyEngine(t *testing.T) {
	mem := disk.NewMem()
	s := build(t, mem, "/d")
	stop, stopped := make(chan struct{}), make(chan error)
	go func() {
		for n := 0; ; n++ {
			select {
			case <-stop:
				stopped <- nil
				return
			default:
			}
			l := s.logs[[]string{"orders-0", "trimmed-0", "cut-0"}[n%3]]
			err := l.append(10)
			if err == nil && n%5 == 0 {
				err = l.Trim(l.FlushedEnd() - 20)
			}
			if err != nil {
				stopped <- err
				return
			}
		}
	}()
	for i := range 60 {
		if g := inspectPath(t, mem, []string{"/d", "/d/commit", "/d/trimmed-0"}[i%3],
			inspect.Options{Verify: true, Online: i%2 == 0}); len(g.corruption()) > 0 {
			t.Errorf("pass %d: %+v", i, g.corruption())
		}
	}
	close(stop)
	must(t, <-stopped)
	must(t, s.Close())
}

// TestReadOnly: V1.
func TestReadOnly(t *testing.T) {
	mem := diskOf(t, map[string][]byte{"/d/x": {1}})
	d := inspect.ReadOnly(mem)
	f, err := d.Open("/d/x")
	must(t, err)
	_, create := d.Create("/d/y")
	_, lock := d.Lock("/d/.lock")
	for what, err := range map[string]error{
		"create": create, "lock": lock, "rename": d.Rename("/d/x", "/d/y"), "remove": d.Remove("/d/x"),
		"mkdir": d.MkdirAll("/e"), "syncdir": d.SyncDir("/d"),
		"write": f.WriteVec([][]byte{{2}}, 0), "sync": f.Sync(), "truncate": f.Truncate(0), "allocate": f.Allocate(9),
	} {
		if !errors.Is(err, syscall.EROFS) {
			t.Errorf("%s says %v", what, err)
		}
	}
	if got := files(t, mem, "/d"); len(got) != 1 || got[path.Join("/d", "x")][0] != 1 {
		t.Errorf("changed: %v", got)
	}
}
