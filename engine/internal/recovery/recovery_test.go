package recovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/hang"
	"github.com/streambus/streambus/engine/internal/logdir"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(hang.Guard(m)) }

// flushes is a commit.Target that reports the size of each flushed group.
type flushes chan int

func (f flushes) Write([]commit.Entry, disk.Queue) (commit.Placement, error) {
	return commit.Placement{}, nil
}

func (f flushes) Confirm([]commit.Entry) (bool, error) { return true, nil }

func (f flushes) Flushed(_ commit.LSN, group []commit.Entry) error { f <- len(group); return nil }

func (f flushes) Full() {}

func (f flushes) Failed(error, []commit.Entry) { f <- 0 }

// crashed is a data directory with one log, t-0 with ID 1, in both the checkpoint and the commit log.
type crashed struct {
	t   *testing.T
	mem *disk.Mem
	log logdir.Dir
}

const dir = "/d"

func run(mem *disk.Mem) (*Plan, error) {
	p, err := Survey(context.Background(), Options{FS: mem, Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, err
	}
	return p, p.Apply(context.Background())
}

// crash builds a crashed directory from the log's checkpoint state, its stored batches, and the commit log's frames.
func crash(t *testing.T, s commit.LogState, stored []batch.Batch, frames []commit.Entry) *crashed {
	t.Helper()
	x := &crashed{t: t, mem: disk.NewMem()}
	x.log = logdir.In(x.mem, dir, "t-0")
	if err := x.mem.MkdirAll(dir); err != nil {
		t.Fatal(err)
	}
	found, err := run(x.mem)
	if err == nil {
		err = x.log.Make(1, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	f, err := x.mem.Open(x.log.File(0))
	for _, b := range stored {
		if err == nil {
			err = f.WriteVec([][]byte{b}, s.Position)
		}
		s.End, s.Position, s.Prefix = b.NextOffset(), s.Position+int64(len(b)), b.PrefixSum(s.Prefix)
	}
	if err = errors.Join(err, f.Sync(), f.Close(), x.mem.SyncDir(dir)); err != nil {
		t.Fatal(err)
	}
	s.ID, s.Name = 1, "t-0"
	c := commit.Checkpoint{LSN: found.End, NextLog: 2, Logs: []commit.LogState{s}}
	if err := commit.WriteCheckpoint(x.mem, path.Join(dir, logdir.CheckpointFile), &c); err != nil {
		t.Fatal(err)
	}
	flushed := make(flushes, len(frames))
	log, err := commit.Start(commit.Options{
		FS: x.mem, Dir: path.Join(dir, logdir.CommitDir), FileBytes: 64 << 10, Files: 2, GroupBytes: 1 << 10,
		QueueBytes: 1 << 20, Target: flushed,
	}, found.End)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range frames {
		if err := errors.Join(log.Admit(len(e.Batch), keepWaiting), log.Enqueue(e)); err != nil {
			t.Fatal(err)
		}
		<-flushed
	}
	x.mem = x.mem.Crash(rand.New(rand.NewPCG(1, 1)), 1)
	x.log.FS = x.mem
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	return x
}

// one is a batch of one record.
func one(base batch.Offset) batch.Batch {
	var b batch.Builder
	b.Add(time.UnixMilli(1), nil, []byte("r"))
	x := b.Batch()
	x.Stamp(base, 1)
	return x
}

var size = int64(len(one(0)))

func appended(segment batch.Offset, position int64, base batch.Offset) commit.Entry {
	return commit.Entry{Kind: commit.Append, Log: 1, Segment: segment, Position: position, Batch: one(base)}
}

func trimmed(to batch.Offset) commit.Entry {
	return commit.Entry{Kind: commit.Trim, Log: 1, Offset: to}
}

// Each case gives the state after a crash and the expected result: "[start, end) [segments]", or part of the error.
func TestRun(t *testing.T) {
	const later = 1 << 40 // an LSN after all frames, so that the checkpoint covers them
	for name, c := range map[string]struct {
		s      commit.LogState
		stored []batch.Batch
		frames []commit.Entry
		want   string
	}{
		"nothing happened": {want: "[0, 0) [0]"},
		"the commit log continues": {stored: []batch.Batch{one(0)},
			frames: []commit.Entry{appended(0, size, 1), appended(0, 2*size, 2)}, want: "[0, 3) [0]"},
		"in a new segment": {stored: []batch.Batch{one(0)},
			frames: []commit.Entry{appended(0, size, 1), appended(2, 0, 2)}, want: "[0, 3) [0 2]"},
		"frames that the checkpoint covers": {stored: []batch.Batch{one(0), one(1)},
			frames: []commit.Entry{appended(0, 0, 0), appended(0, size, 1), appended(0, 2*size, 2)}, want: "[0, 3) [0]"},
		"truncated records stay removed": {s: commit.LogState{LSN: later}, stored: []batch.Batch{one(0)},
			frames: []commit.Entry{appended(0, size, 1)}, want: "[0, 1) [0]"},
		"a trim": {stored: []batch.Batch{one(0), one(1)},
			frames: []commit.Entry{trimmed(1)}, want: "[1, 2) [0]"},
		"a trim from before a reset": {s: commit.LogState{LSN: later}, stored: []batch.Batch{one(0)},
			frames: []commit.Entry{trimmed(1)}, want: "[0, 1) [0]"},
		"records are missing": {stored: []batch.Batch{one(0)},
			frames: []commit.Entry{appended(0, 2*size, 2)}, want: "the commit log continues"},
		"offsets are missing": {stored: []batch.Batch{one(0)},
			frames: []commit.Entry{appended(0, size, 2)}, want: "the commit log continues"},
		"gaps in a replica of a compacted log": {s: commit.LogState{Compacted: true}, stored: []batch.Batch{one(0)},
			frames: []commit.Entry{appended(0, size, 2), appended(3, 0, 7)}, want: "[0, 8) [0 3]"},
		"missing bytes in a compacted log": {s: commit.LogState{Compacted: true}, stored: []batch.Batch{one(0)},
			frames: []commit.Entry{appended(0, 2*size, 2)}, want: "the commit log continues"},
		"it was dropped": {stored: []batch.Batch{one(0)},
			frames: []commit.Entry{appended(0, size, 1), {Kind: commit.Drop, Log: 1}}, want: "gone"},
	} {
		t.Run(name, func(t *testing.T) {
			x := crash(t, c.s, c.stored, c.frames)
			for attempt := range 2 { // the second run must agree with the first
				found, err := run(x.mem)
				if err != nil {
					t.Fatal(err)
				}
				got := x.describe(found)
				// the corruption outlives the commit log
				if corrupt := strings.HasSuffix(c.want, "continues"); corrupt && attempt == 1 {
					if found.Log(1).Err == nil {
						t.Errorf("the second run reports %s", got)
					}
				} else if !strings.Contains(got, c.want) {
					t.Errorf("run %d: %s; want %s", attempt, got, c.want)
				}
				if found.Frames != 0 && attempt == 1 {
					t.Errorf("%d frames are replayed twice", found.Frames)
				}
			}
		})
	}
}

func (x *crashed) describe(found *Plan) string {
	l := found.Log(1)
	if l == nil || l.Verdict == Remove {
		return "gone"
	}
	if err := l.Err; err != nil {
		if !errors.Is(err, fault.ErrCorrupt) {
			x.t.Errorf("got %v, want ErrCorrupt", err)
		}
		return err.Error()
	}
	bases, err := x.log.Segments()
	if err != nil {
		x.t.Fatal(err)
	}
	return fmt.Sprintf("[%d, %d) %v", l.State.Start, l.State.End, bases)
}

// Recovery truncates data that was written to a segment before an incomplete flush. A complete next batch there means
// that the commit log lost its tail, and one with another offset is corrupt.
func TestDataAfterTheEnd(t *testing.T) {
	for name, c := range map[string]struct {
		trailing []byte
		want     string
	}{
		"partial batch":      {one(1)[:size/2], "[0, 1) [0]"},
		"another's":          {one(9), "is corrupt"},
		"next batch":         {one(1), "its tail was lost"},
		"preallocated space": {make([]byte, 4096), "[0, 1) [0]"},
	} {
		t.Run(name, func(t *testing.T) {
			x := crash(t, commit.LogState{}, []batch.Batch{one(0)}, nil)
			f, err := x.mem.Open(x.log.File(0))
			if err == nil {
				err = errors.Join(f.WriteVec([][]byte{c.trailing}, size), f.Close())
			}
			if err != nil {
				t.Fatal(err)
			}
			found, err := run(x.mem)
			if err != nil {
				t.Fatal(err)
			}
			got := x.describe(found)
			if !strings.Contains(got, c.want) {
				t.Errorf("%s, want %s", got, c.want)
			}
			if n, err := x.log.Size(0); err != nil || (n > size) != (found.Log(1).Err != nil) {
				t.Errorf("the segment has %d bytes, %v", n, err)
			}
		})
	}
}

// Batches after the end of a truncated log may be later appends whose frames were erased, so they are copied first.
func TestInterruptedTruncationKeepsACopy(t *testing.T) {
	x := crash(t, commit.LogState{Truncating: true}, []batch.Batch{one(0)}, nil)
	err := withFile(x.log, 0, func(f disk.File) error { return f.WriteVec([][]byte{one(1)}, size) })
	if err != nil {
		t.Fatal(err)
	}
	found, err := run(x.mem)
	if err != nil {
		t.Fatal(err)
	}
	if got, l := x.describe(found), found.Log(1); got != "[0, 1) [0]" || l.Damaged() {
		t.Errorf("%s, damaged %t", got, l.Damaged())
	}
	copies, err := x.mem.ReadDir(path.Join(dir, logdir.SetAsideDir))
	if err != nil || len(copies) != 1 {
		t.Fatalf("set aside %v, %v", copies, err)
	}
	if n, err := logdir.In(x.mem, path.Join(dir, logdir.SetAsideDir), copies[0].Name).Size(1); err != nil || n != size {
		t.Errorf("the copy has %d bytes, %v; want %d", n, err, size)
	}
}

// An interrupted Restart leaves an empty segment, which may begin inside the last one. In a compacted log it must not
// pass for the segment that a truncation has emptied.
func TestStraySegment(t *testing.T) {
	x := crash(t, commit.LogState{Compacted: true}, []batch.Batch{one(0), one(1)}, nil)
	if err := disk.ReplaceFile(x.mem, x.log.File(1)); err != nil {
		t.Fatal(err)
	}
	found, err := run(x.mem)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := x.describe(found), "[0, 2) [0]"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// A log without its directory or ID is corrupt as a whole. It keeps its end offset, and its ID is not reused.
func TestLogWithoutItsDirectory(t *testing.T) {
	for name, lose := range map[string]func(x *crashed) error{
		"is missing":           func(x *crashed) error { return x.mem.Rename(x.log.Path, path.Join(dir, logdir.CommitDir, "away")) },
		"was renamed":          func(x *crashed) error { return x.mem.Rename(x.log.Path, path.Join(dir, "t-9")) },
		logdir.MetaFile:        func(x *crashed) error { return x.mem.Remove(path.Join(x.log.Path, logdir.MetaFile)) },
		"segment 00000000":     func(x *crashed) error { return x.mem.Remove(x.log.File(0)) },
		"bytes, but":           func(x *crashed) error { return x.truncate() },
		"commit log continues": func(x *crashed) error { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			frames := []commit.Entry{appended(0, size, 1)}
			if strings.HasPrefix(name, "commit") {
				frames[0] = appended(0, size, 5)
			}
			if strings.HasPrefix(name, "bytes") {
				frames = nil
			}
			x := crash(t, commit.LogState{}, []batch.Batch{one(0)}, frames)
			if err := lose(x); err != nil {
				t.Fatal(err)
			}
			found, err := run(x.mem)
			if err != nil {
				t.Fatal(err)
			}
			if why := found.Log(1).Err; why == nil || !strings.Contains(why.Error(), name) || found.Log(1).State.End == 0 || found.NextLog < 2 {
				t.Errorf("%v; end offset %d, next log ID %d", why, found.Log(1).State.End, found.NextLog)
			}
		})
	}
}

func (x *crashed) truncate() error {
	f, err := x.mem.Open(x.log.File(0))
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size/2), f.Sync(), f.Close())
}

// keepWaiting is an Admit callback that never cancels.
func keepWaiting() error { return nil }
