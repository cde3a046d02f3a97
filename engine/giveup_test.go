package engine

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/engine/disk"
)

// A rebuilt checkpoint ends a log at its first damaged batch, so only the segment shows that more was acknowledged.
func TestDamageBelowARebuiltCheckpoint(t *testing.T) {
	for name, c := range map[string]struct{ batch, at, kept int }{
		"record": {4, 300, 4}, "record of the last batch": {11, 300, 11}, "length": {4, 9, 4}, "magic": {4, 16, 4},
		"lower offset of the last batch": {11, 7, 11}, "impossible offset of the last batch": {11, 1, 11},
		"length of the last batch": {11, 9, 11}, "magic of the last batch": {11, 16, 11},
		"offset": {4, 6, 5}, // looks like a gap from compaction, so the next batch does not continue the log
	} {
		t.Run(name, func(t *testing.T) {
			mem := disk.NewMem()
			e := mustOpen(t, smallOptions(mem, "/d"))
			l, batches := numbered(t, e, "t-0", 500, LogOptions{})
			must(t, e.Close())
			files, _ := mem.ReadDir("/d/commit")
			for _, f := range files {
				must(t, mem.Remove("/d/commit/"+f.Name))
			}
			must(t, errors.Join(mem.Remove("/d/commit"), mem.Remove("/d/checkpoint"), mem.Remove("/d/checkpoint.copy")))
			batches[c.batch][c.at] ^= 8
			overwrite(t, mem, l.dir.File(0), slices.Concat(batches...), 0)
			must(t, RebuildCheckpoint(mem, "/d"))
			for range 2 {
				if got := verdictOf(t, mem, "/d/t-0"); got != "M offline" {
					t.Fatalf("the verdict is %s", got)
				}
				e, _ := restart(t, mem)
				must(t, e.Close())
			}
			salvaged(t, mem, Salvage{GiveUp: []string{"t-0"}})
			holds(t, smallOptions(mem, "/d"), slices.Concat(batches[:c.kept]...))
			if !bytes.Equal(filesBelow(mem, "/d/set-aside"), slices.Concat(batches[c.kept:]...)) {
				t.Error("the rest is not set aside")
			}
		})
	}
}

// A length that reaches beyond the file looks like an interrupted write, but the next batch is intact.
func TestFlippedLengthOfAnUnloggedLog(t *testing.T) {
	mem := disk.NewMem()
	l, batches := numbered(t, mustOpen(t, smallOptions(booted{mem, "first"}, "/d")), "t-0", 500, LogOptions{Durability: PageCache})
	after := booted{crashed(mem, 1), "first"}
	must(t, disk.ReplaceFile(after, "/d/checkpoint.running", []byte("first\n")))
	batches[4][9] ^= 4
	must(t, disk.ReplaceFile(after, l.dir.File(0), batches...))
	if got := verdictOf(t, after, "/d/t-0"); got != "I offline" {
		t.Errorf("the verdict is %s", got)
	}
}

// A log whose end is missing, as after restoring an older backup, can be given up without losing its intact records.
func TestGiveUpAMissingEnd(t *testing.T) {
	for name, c := range map[string]struct {
		cut  bool // the last segment keeps one and a half batches instead of being removed
		want int
	}{"cut": {true, 10}, "removed": {false, 9}} {
		for _, frames := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				mem := disk.NewMem()
				e := mustOpen(t, roomyOptions(mem))
				l, batches := numbered(t, e, "t-0", 500, LogOptions{SegmentBytes: 2000})
				must(t, e.checkpoints.await())
				awaitSealed(t, l)
				if frames {
					must(t, l.SetOptions(LogOptions{Observer: l.opts().Observer}))
					appendAll(t, l, l.opts().Observer.(*watcher), makeBatch("later", 1, 0))
				} else {
					must(t, e.Close())
				}
				after := crashed(mem, 1)
				if must(t, after.Remove(l.dir.File(9))); c.cut {
					must(t, disk.ReplaceFile(after, l.dir.File(9), batches[9], batches[10][:300]))
				}
				if got := verdictOf(t, after, "/d/t-0"); got != "D offline" {
					t.Fatalf("the verdict is %s", got)
				}
				salvaged(t, after, Salvage{GiveUp: []string{"t-0"}})
				holds(t, smallOptions(after, "/d"), slices.Concat(batches[:c.want]...))
				if kept := bytes.Contains(filesBelow(after, "/d/set-aside"), []byte("later")); kept != frames {
					t.Errorf("the batch of the frame is set aside: %t", kept)
				}
			})
		}
	}
}

func TestRebuildRefusesToChooseBetweenCopies(t *testing.T) {
	dir := t.TempDir()
	e := mustOpen(t, smallOptions(disk.OS{}, dir))
	mustLog(t, e, "t-0", LogOptions{})
	must(t, e.Close())
	must(t, os.CopyFS(filepath.Join(dir, "t-0.bak"), os.DirFS(filepath.Join(dir, "t-0"))))
	must(t, os.Remove(filepath.Join(dir, "checkpoint")))
	must(t, os.Remove(filepath.Join(dir, "checkpoint.copy")))
	if err := RebuildCheckpoint(disk.OS{}, dir); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "t-0 and t-0.bak") {
		t.Error(err)
	}
}

// A log behind a symbolic link is offline, but gets its frames, so it is whole when its directory is back.
func TestLinkedDirectory(t *testing.T) {
	live, dir, away := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "t-0")
	o := roomyOptions(disk.OS{})
	o.Dir = live
	e := mustOpen(t, o)
	_, batches := numbered(t, e, "t-0", 500, LogOptions{})
	must(t, os.CopyFS(dir, os.DirFS(live)))
	must(t, e.Close())
	name := filepath.Join(dir, "t-0")
	must(t, errors.Join(os.Rename(name, away), os.Symlink(away, name)))
	o.Dir = dir
	e = mustOpen(t, o)
	if _, err := e.OpenLog("t-0", LogOptions{}); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "symbolic link") {
		t.Error(err)
	}
	must(t, errors.Join(e.Close(), os.Remove(name), os.Rename(away, name)))
	holds(t, o, slices.Concat(batches...))
}
