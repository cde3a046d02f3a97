package engine

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/internal/enginectl"
)

// restartedReplica returns a log with six records in several segments, which knew two to be committed when it stopped.
func restartedReplica(t *testing.T, o Options) (*Engine, *Log, *watcher) {
	e, w := mustOpen(t, o), newWatcher()
	options := LogOptions{Observer: w, Replicated: true, SegmentBytes: 2500}
	l := mustLog(t, e, "t-0", options)
	for i := range 6 {
		appendAll(t, l, w, keyed(fmt.Sprint("key", i), strings.Repeat("x", 1000), 1))
	}
	ReplicaOf(l).SetHighWatermark(2)
	must(t, e.Close())
	e = mustOpen(t, o)
	return e, mustLog(t, e, "t-0", options), w
}

// keptOffsets returns the offsets of the intact batches in set-aside/.
func keptOffsets(t *testing.T, e *Engine) (all []batch.Offset) {
	for _, c := range e.Control().Copies() {
		dir := logdir.Dir{FS: e.o.FS, Path: c.Dir}
		bases, err := dir.Segments()
		must(t, err)
		for _, base := range bases {
			rest, err := disk.ReadFile(e.o.FS, dir.File(base), 1<<20)
			must(t, err)
			for len(rest) > 0 {
				b, err := batch.First(rest)
				must(t, err)
				must(t, b.Check())
				if !bytes.Contains(b, fmt.Append(nil, "key", b.BaseOffset())) || c.State != enginectl.UnconfirmedCopy {
					t.Errorf("offset %d of %+v is not the original record", b.BaseOffset(), c)
				}
				all, rest = append(all, b.BaseOffset()), rest[len(b):]
			}
		}
	}
	return all
}

func TestTruncationKeepsUnconfirmedRecords(t *testing.T) {
	const mark = -1 // in place of a truncation
	for name, x := range map[string]struct {
		to   []batch.Offset // one record is appended before each truncation
		want string
	}{
		"above the checkpointed high watermark":   {[]batch.Offset{3}, "[3 4 5 6]"},
		"at it":                                   {[]batch.Offset{2}, "[2 3 4 5 6]"},
		"below it, as after an unclean election":  {[]batch.Offset{1}, "[]"},
		"only records of this run":                {[]batch.Offset{6}, "[]"},
		"those that have replaced truncated ones": {[]batch.Offset{5, 5}, "[5 6]"},
		"records of this run, after a mark":       {[]batch.Offset{mark, 6}, "[6 7]"},
		"those that follow the mark":              {[]batch.Offset{mark, 7}, "[]"},
	} {
		mem := disk.NewMem()
		e, l, w := restartedReplica(t, crashOptions(mem))
		for _, to := range x.to {
			appendAll(t, l, w, keyed(fmt.Sprint("key", l.EndOffset()), "x", 1))
			if to == mark {
				e.Control().MarkUnconfirmed()
			} else {
				must(t, l.Truncate(to))
			}
		}
		after := mustOpen(t, crashOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 0)))
		if now, later := fmt.Sprint(keptOffsets(t, e)), fmt.Sprint(keptOffsets(t, after)); now != x.want || later != x.want {
			t.Errorf("%s: set-aside/ has offsets %s, and %s after a power cut; want %s", name, now, later, x.want)
		}
	}
}

// A follower restarts its log if it has nothing in common with the leader's, which may have come back empty.
func TestRestartKeepsUnconfirmedRecords(t *testing.T) {
	for at, want := range map[batch.Offset]string{1: "[]", 2: "[2 3 4 5]", 5: "[5]", 6: "[]", 9: "[]"} {
		e, l, _ := restartedReplica(t, crashOptions(disk.NewMem()))
		must(t, ReplicaOf(l).Restart(at))
		if got := fmt.Sprint(keptOffsets(t, e)); got != want {
			t.Errorf("after a restart at %d, set-aside/ has offsets %s, want %s", at, got, want)
		}
	}
}

func TestTruncationWaitsForItsCopy(t *testing.T) {
	mem := disk.NewMem()
	d := &refusingDisk{FS: mem}
	o := crashOptions(d)
	mem.Capacity, o.ReserveBytes = 64<<20, 8<<20
	e, l, _ := restartedReplica(t, o)
	d.foreign.Store(true)
	if err := l.Truncate(3); err == nil || errors.Is(err, ErrFailed) || l.EndOffset() != 6 {
		t.Fatalf("with another user's set-aside/: %v, and the log ends at %d", err, l.EndOffset())
	}
	d.foreign.Store(false)
	must(t, e.checkpoints.await())
	rest, err := mem.Create("/d/rest")
	must(t, err)
	free, _ := mem.Free("")
	must(t, rest.Allocate(free))
	if err := l.Truncate(3); err != nil || len(keptOffsets(t, e)) != 3 {
		t.Errorf("on a full disk: %v, with offsets %v in set-aside/", err, keptOffsets(t, e))
	}
}

// The copy of an older release has no state file, like one whose creation a crash has interrupted.
func TestTruncatedCopyIsDescribedAndDeleted(t *testing.T) {
	mem := disk.NewMem()
	e, l, _ := restartedReplica(t, crashOptions(mem))
	must(t, l.Truncate(3))
	restart := func() []enginectl.Copy {
		mem = mem.Crash(rand.New(rand.NewPCG(1, 1)), 0)
		e = mustOpen(t, crashOptions(mem))
		return e.Control().Copies()
	}
	c := restart()[0]
	if c.Log != "t-0" || c.Committed.Epoch == enginectl.UnknownEpoch {
		t.Errorf("after a restart: %+v", c)
	}
	must(t, mem.Remove(c.Dir+"/"+logdir.KeepFile))
	must(t, mem.SyncDir(c.Dir))
	if c = restart()[0]; c.Log != "t-0" || c.State != enginectl.UnconfirmedCopy || c.Committed.Epoch != enginectl.UnknownEpoch {
		t.Errorf("without a state file: %+v", c)
	}
	if sum, err := e.Control().CopyContents(c.Dir); err != nil || sum.Start != 3 || sum.End != 6 || sum.Records != 3 || sum.Corrupt {
		t.Errorf("contents: %+v, %v", sum, err)
	}
	must(t, disk.ReplaceFile(mem, c.Dir+"/notes.txt", nil))
	must(t, mem.SyncDir(c.Dir))
	if c = restart()[0]; c.State != enginectl.KeptCopy || e.Control().DeleteCopy(c.Dir) == nil {
		t.Errorf("a directory with an operator's file is not protected: %+v", c)
	}
	must(t, mem.Remove(c.Dir+"/notes.txt"))
	must(t, e.Control().DeleteCopy(c.Dir))
	if left := restart(); len(left) > 0 {
		t.Errorf("after the deletion and a power cut: %+v", left)
	}
}

// checkRecoveredCopy takes a disk whose recovery sets the end of t-0 aside. Only that start knows which records those bytes followed.
func checkRecoveredCopy(t *testing.T, fs disk.FS) {
	for _, known := range []bool{true, false} {
		e, _ := restart(t, fs)
		mustLog(t, e, "t-0", LogOptions{Replicated: true})
		all := e.Control().Copies()
		if len(all) != 1 || all[0].State != enginectl.UnconfirmedCopy || (all[0].Committed.Epoch != enginectl.UnknownEpoch) != known {
			t.Errorf("the copies are %+v; the epoch should be known: %v", all, known)
		}
		must(t, e.Close())
	}
}
