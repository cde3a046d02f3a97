package engine

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// overlay is a disk whose lower layer has the directories of seededImage, so that they cannot be renamed. It calls
// before, if that is not nil, ahead of every other operation.
func overlay(mem *disk.Mem, before func(disk.Op, string) error) disk.FS {
	return disk.Inject(mem, func(op disk.Op, name string) error {
		if op == "rename" && slices.Contains([]string{"/d/t-0", "/d/t-0/notes", "/d/renamed"}, name) {
			return syscall.EXDEV
		}
		if before == nil {
			return nil
		}
		return before(op, name)
	})
}

// seededImage returns a data directory whose log t-0 has several segments and a subdirectory with an operator's file,
// and the contents of those files by their paths within the log's directory.
func seededImage(t *testing.T) (*disk.Mem, map[string][]byte) {
	mem, w := disk.NewMem(), newWatcher()
	e := mustOpen(t, smallOptions(mem, "/d"))
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 1024})
	appendAll(t, l, w, makeBatch("a", 50, 0), makeBatch("b", 50, 0))
	must(t, e.Close())
	must(t, mem.MkdirAll("/d/t-0/notes"))
	must(t, disk.ReplaceFile(mem, "/d/t-0/notes/why", []byte("keep me")))
	mem = mem.Crash(rand.New(rand.NewPCG(1, 1)), 1)
	files := map[string][]byte{}
	for _, name := range []string{"00000000000000000000.log", "00000000000000000050.log", "log.meta", "notes/why"} {
		content, err := disk.ReadFile(mem, path.Join("/d/t-0", name), 1<<20)
		must(t, err)
		files[name] = content
	}
	return mem, files
}

// holdsAll reports whether one subdirectory of parent has all the files.
func holdsAll(fs disk.FS, parent string, files map[string][]byte) bool {
	entries, _ := fs.ReadDir(parent)
	return slices.ContainsFunc(entries, func(dir disk.Entry) bool {
		for name, want := range files {
			if got, _ := disk.ReadFile(fs, path.Join(parent, dir.Name, name), 1<<20); !bytes.Equal(got, want) {
				return false
			}
		}
		return true
	})
}

// removal is a way to take t-0 out of the data directory.
type removal struct {
	name  string
	keeps bool
	do    func(e *Engine) error
}

var removals = []removal{
	{"drop", false, func(e *Engine) error { return e.Drop("t-0") }},
	{"set aside", true, func(e *Engine) error { _, err := e.SetAside("t-0"); return err }},
}

// check requires that t-0 is either whole, or gone with its name free and the files that must outlive it intact.
func (r removal) check(t *testing.T, e *Engine, mem *disk.Mem, files map[string][]byte) (gone bool) {
	t.Helper()
	gone = !slices.Contains(e.Names(), "t-0")
	got, want := len(values(t, mustLog(t, e, "t-0", LogOptions{}), 0, 1<<20)), 100
	if gone {
		want = 0
	}
	must(t, e.Close())
	switch {
	case got != want:
		t.Fatalf("the log has %d records, want %d", got, want)
	case gone && r.keeps && !holdsAll(mem, "/d/set-aside", files):
		t.Fatal("no directory in set-aside has all files of the log")
	case gone && !r.keeps && !holdsAll(mem, "/d", map[string][]byte{"notes/why": files["notes/why"]}):
		t.Fatal("the operator's file is gone")
	}
	return gone
}

func TestRemovalFromALowerLayerSurvivesACrashAnywhere(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipSlowRace(t)
	for _, r := range removals {
		t.Run(r.name, func(t *testing.T) {
			mem, files := seededImage(t)
			var mu sync.Mutex
			var armed bool
			var crashes []*disk.Mem
			rng := rand.New(rand.NewPCG(2, 2))
			e := mustOpen(t, smallOptions(overlay(mem, func(op disk.Op, _ string) error {
				mu.Lock()
				defer mu.Unlock()
				if armed && slices.Contains([]disk.Op{"mkdir", "rename", "remove", "syncdir"}, op) {
					crashes = append(crashes, mem.Crash(rng, 0), mem.Crash(rng, 0.7), mem.Crash(rng, 1))
				}
				return nil
			}), "/d"))
			arm := func(on bool) {
				mu.Lock()
				defer mu.Unlock()
				armed = on
			}
			arm(true)
			must(t, r.do(e))
			arm(false)
			if !r.check(t, e, mem, files) {
				t.Fatal("the log is still there")
			}
			for _, crashed := range crashes {
				r.check(t, mustOpen(t, smallOptions(overlay(crashed, nil), "/d")), crashed, files)
			}
		})
	}
}

func TestRemovalFromALowerLayerResumesAfterAShortage(t *testing.T) {
	for _, r := range removals {
		for n, reached := int64(1), true; reached; n++ {
			reached = false // a subtest that is filtered out ends the loop
			t.Run(fmt.Sprint(r.name, " ", n), func(t *testing.T) {
				mem, files := seededImage(t)
				var left atomic.Int64
				e := mustOpen(t, smallOptions(overlay(mem, func(op disk.Op, name string) error {
					if op != "sync" && op != "syncdir" && strings.HasPrefix(name, "/d/t-0") && left.Add(-1) == 0 {
						return syscall.ENOSPC
					}
					return nil
				}), "/d"))
				left.Store(n)
				err := r.do(e)
				reached = left.Swap(0) <= 0
				if gone := r.check(t, e, mem, files); gone != (err == nil) {
					t.Fatalf("the removal returns %v, and the log is gone: %v", err, gone)
				}
			})
		}
	}
}

func TestRepairRenamesADirectoryOfALowerLayer(t *testing.T) {
	mem, files := seededImage(t)
	must(t, mem.Rename("/d/t-0", "/d/renamed"))
	_, err := RepairLogDirs(overlay(mem, nil), "/d", false)
	must(t, err)
	if _, err := mem.ReadDir("/d/renamed"); err == nil {
		t.Error("the old directory is still there")
	}
	if (removal{}).check(t, mustOpen(t, smallOptions(mem, "/d")), mem, files) {
		t.Fatal("the log is gone")
	}
}
