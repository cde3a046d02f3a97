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
	"github.com/streambus/streambus/engine/internal/folder"
	"github.com/streambus/streambus/engine/internal/hang"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(hang.Guard(m)) }

// flushes is a commit log's Target that counts what is flushed.
type flushes chan int

func (f flushes) Write([]commit.Entry, disk.Queue) ([]disk.SyncOp, error) { return nil, nil }

func (f flushes) Flushed(_ commit.LSN, group []commit.Entry) error { f <- len(group); return nil }

func (f flushes) Full() {}

func (f flushes) Failed(error, []commit.Entry) { f <- 0 }

// crashed is a data directory with one log, t-0 of id 1, which a checkpoint knows and the commit log speaks of.
type crashed struct {
	t   *testing.T
	mem *disk.Mem
	log folder.Folder
}

const dir = "/d"

func run(mem *disk.Mem) (*Found, error) {
	return Run(context.Background(), Options{FS: mem, Dir: dir, Logger: slog.New(slog.DiscardHandler)})
}

// crash makes one: s is what the checkpoint knows of the log, whose segments hold stored.
func crash(t *testing.T, s commit.LogState, stored []batch.Batch, frames []commit.Entry) *crashed {
	t.Helper()
	x := &crashed{t: t, mem: disk.NewMem()}
	x.log = folder.In(x.mem, dir, "t-0")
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
	if err := commit.WriteCheckpoint(x.mem, path.Join(dir, folder.CheckpointFile), &c); err != nil {
		t.Fatal(err)
	}
	told := make(flushes, len(frames))
	log, err := commit.Start(commit.Options{
		FS: x.mem, Dir: path.Join(dir, folder.CommitDir), FileBytes: 64 << 10, Files: 2, GroupBytes: 1 << 10, QueueBytes: 1 << 20, Target: told,
	}, found.End)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range frames {
		if err := errors.Join(log.Admit(len(e.Batch), wanted), log.Enqueue(e)); err != nil {
			t.Fatal(err)
		}
		<-told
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

// Each case is what a crash leaves, and what is made of it: "[start, end) of its segments", or what the damage says.
func TestRun(t *testing.T) {
	const later = 1 << 40 // an LSN behind all frames: the checkpoint covers them
	for name, c := range map[string]struct {
		s      commit.LogState
		stored []batch.Batch
		frames []commit.Entry
		want   string
	}{
		"nothing happened":                     {want: "[0, 0) [0]"},
		"the commit log goes on":               {stored: []batch.Batch{one(0)}, frames: []commit.Entry{appended(0, size, 1), appended(0, 2*size, 2)}, want: "[0, 3) [0]"},
		"in a new segment":                     {stored: []batch.Batch{one(0)}, frames: []commit.Entry{appended(0, size, 1), appended(2, 0, 2)}, want: "[0, 3) [0 2]"},
		"what the checkpoint covers":           {stored: []batch.Batch{one(0), one(1)}, frames: []commit.Entry{appended(0, 0, 0), appended(0, size, 1), appended(0, 2*size, 2)}, want: "[0, 3) [0]"},
		"what was cut off stays away":          {s: commit.LogState{LSN: later}, stored: []batch.Batch{one(0)}, frames: []commit.Entry{appended(0, size, 1)}, want: "[0, 1) [0]"},
		"a trim":                               {stored: []batch.Batch{one(0), one(1)}, frames: []commit.Entry{trimmed(1)}, want: "[1, 2) [0]"},
		"an old trim of a log that began anew": {s: commit.LogState{LSN: later}, stored: []batch.Batch{one(0)}, frames: []commit.Entry{trimmed(1)}, want: "[0, 1) [0]"},
		"records are missing":                  {stored: []batch.Batch{one(0)}, frames: []commit.Entry{appended(0, 2*size, 2)}, want: "the commit log goes on"},
		"offsets are missing":                  {stored: []batch.Batch{one(0)}, frames: []commit.Entry{appended(0, size, 2)}, want: "the commit log goes on"},
		"in a copy of a compacted log":         {s: commit.LogState{Compacted: true}, stored: []batch.Batch{one(0)}, frames: []commit.Entry{appended(0, size, 2), appended(3, 0, 7)}, want: "[0, 8) [0 3]"},
		"but no bytes may be":                  {s: commit.LogState{Compacted: true}, stored: []batch.Batch{one(0)}, frames: []commit.Entry{appended(0, 2*size, 2)}, want: "the commit log goes on"},
		"it was dropped":                       {stored: []batch.Batch{one(0)}, frames: []commit.Entry{appended(0, size, 1), {Kind: commit.Drop, Log: 1}}, want: "gone"},
	} {
		t.Run(name, func(t *testing.T) {
			x := crash(t, c.s, c.stored, c.frames)
			for life := range 2 { // the second finds what the first has left
				found, err := run(x.mem)
				if err != nil {
					t.Fatal(err)
				}
				got := x.describe(found)
				if damaged := strings.HasSuffix(c.want, "goes on"); damaged && life == 1 { // it is not forgotten with the commit log
					if found.Damaged[1] == nil {
						t.Errorf("the next start says %s", got)
					}
				} else if !strings.Contains(got, c.want) {
					t.Errorf("life %d: %s; want %s", life, got, c.want)
				}
				if found.Frames != 0 && life == 1 {
					t.Errorf("%d frames are replayed twice", found.Frames)
				}
			}
		})
	}
}

func (x *crashed) describe(found *Found) string {
	s, there := found.Logs[1]
	if err := found.Damaged[1]; err != nil {
		if !errors.Is(err, fault.ErrCorrupt) {
			x.t.Errorf("damage is %v", err)
		}
		return err.Error()
	}
	if !there {
		return "gone"
	}
	bases, err := x.log.Segments()
	if err != nil {
		x.t.Fatal(err)
	}
	return fmt.Sprintf("[%d, %d) %v", s.Start, s.End, bases)
}

// What was written to a segment ahead of a flush that never came is cut off. A whole batch there says that the commit log lost its end.
func TestWhatLiesBehindTheEnd(t *testing.T) {
	for name, c := range map[string]struct {
		behind []byte
		want   string
	}{
		"half a batch":  {one(1)[:size/2], "[0, 1) [0]"},
		"another's":     {one(9), "[0, 1) [0]"},
		"the next one":  {one(1), "its end was lost"},
		"reserved room": {make([]byte, 4096), "[0, 1) [0]"},
	} {
		t.Run(name, func(t *testing.T) {
			x := crash(t, commit.LogState{}, []batch.Batch{one(0)}, nil)
			f, err := x.mem.Open(x.log.File(0))
			if err == nil {
				err = errors.Join(f.WriteVec([][]byte{c.behind}, size), f.Close())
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
			if n, err := x.log.Size(0); err != nil || (n > size) != (found.Damaged[1] != nil) {
				t.Errorf("the segment has %d bytes, %v", n, err)
			}
		})
	}
}

// A log is known by the id in its folder. Without that, or without the folder, it is damaged as a whole, with its end, and no other takes its place.
func TestALogWithoutItsFolder(t *testing.T) {
	for name, lose := range map[string]func(x *crashed) error{
		"is missing":         func(x *crashed) error { return x.mem.Rename(x.log.Path, path.Join(dir, folder.CommitDir, "away")) },
		"has another name":   func(x *crashed) error { return x.mem.Rename(x.log.Path, path.Join(dir, "t-9")) },
		folder.MetaFile:      func(x *crashed) error { return x.mem.Remove(path.Join(x.log.Path, folder.MetaFile)) },
		"segment 00000000":   func(x *crashed) error { return x.mem.Remove(x.log.File(0)) },
		"bytes, but":         func(x *crashed) error { return x.truncate() },
		"commit log goes on": func(x *crashed) error { return nil },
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
			if why := found.Damaged[1]; why == nil || !strings.Contains(why.Error(), name) || found.Logs[1].End == 0 || found.NextLog < 2 {
				t.Errorf("%v; it is known to end at %d, and the next log is %d", why, found.Logs[1].End, found.NextLog)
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

// wanted is who goes on waiting for room in the queue.
func wanted() error { return nil }
