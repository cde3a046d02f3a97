package commit

import (
	"fmt"
	"os"
	"path"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// filling is a commit log with files of four chunks. The test advances the log while the second file is being filled.
// It runs in a synctest bubble.
type filling struct {
	t   *testing.T
	r   *recorder
	put []string

	second  string        // spare name of the second file
	hold    int           // the chunk whose write blocks
	unblock chan struct{} // closed to unblock it

	mu     sync.Mutex
	chunks int    // chunk writes started on the second file
	filled bool   // the fill has ended
	before func() // called before every disk mutation
}

func newFilling(t *testing.T, fsys disk.FS, hold int) *filling {
	t.Helper()
	f := &filling{t: t, r: newRecorder(), second: path.Join(testDir, "2"+spareSuffix), hold: hold, unblock: make(chan struct{})}
	c, err := Start(Options{
		FS: disk.Inject(fsys, f.rule), Dir: testDir, FileBytes: 4 * int64(len(zeros)), Files: 3, GroupBytes: 8 << 10,
		QueueBytes: 1 << 20, Target: f.r,
	}, 0)
	if err != nil {
		t.Fatal(err)
	}
	f.r.c = c
	synctest.Wait() // until the second file's fill blocks
	return f
}

func (f *filling) rule(op disk.Op, name string) error {
	f.mu.Lock()
	wait, before := false, f.before
	if name == f.second && !f.filled {
		switch op {
		case "write":
			f.chunks++
			wait = f.chunks == f.hold
		case "sync":
			f.filled = true
		}
	}
	f.mu.Unlock()
	if before != nil && slices.Contains([]disk.Op{"create", "allocate", "write", "truncate", "sync", "rename", "syncdir"}, op) {
		before()
	}
	if wait {
		<-f.unblock
	}
	return nil
}

// frames commits n frames of 8 pages, one at a time. A file holds 31.
func (f *filling) frames(n int) {
	f.t.Helper()
	for range n {
		e := appendEntry(1, batch.Offset(len(f.put)), 30_000)
		f.put = append(f.put, describe(e))
		put(f.t, f.r.c, e)
		if err := f.r.waitFor(len(f.put)); err != nil {
			f.t.Fatal(err)
		}
	}
}

// release unblocks the fill and returns the number of chunks it wrote.
func (f *filling) release() int {
	close(f.unblock)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.chunks
}

// thin is a disk without fallocate.
type thin struct{ disk.FS }

type thinFile struct{ disk.File }

func (thinFile) Allocate(int64) error { return nil }

func (thinFile) Reserve(int64) (bool, error) { return false, nil }

func (d thin) Create(name string) (disk.File, error) {
	f, err := d.FS.Create(name)
	return thinFile{f}, err
}

// The next file is filled completely while the log is slow. Once the log is ahead, the rest is only reserved, if the
// disk supports that. In both cases the file reads as zeros, its frames can be written on a full disk (E5), and replay
// finds them.
func TestFilesAreFilledNoFasterThanTheLog(t *testing.T) {
	for _, c := range []struct {
		hold, frames int // frames to commit while chunk number hold is blocked
		thin         bool
		want         int
	}{
		{hold: 1, frames: 0, want: 4},
		{hold: 1, frames: 1, want: 4},
		{hold: 1, frames: 9, want: 4},  // 292 KiB committed, 256 KiB filled: not far enough ahead
		{hold: 1, frames: 10, want: 1}, // 324 KiB: more than a sixteenth of a file ahead
		{hold: 2, frames: 10, want: 4},
		{hold: 2, frames: 20, want: 2},
		{hold: 4, frames: 31, want: 4},
		{hold: 1, frames: 31, want: 1},
		{hold: 1, frames: 31, want: 4, thin: true},
	} {
		t.Run(fmt.Sprintf("%d frames in chunk %d, thin %t", c.frames, c.hold, c.thin), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := newDisk(t)
				var below disk.FS = mem
				if c.thin {
					below = thin{mem}
				}
				var faults disk.Failpoints
				f := newFilling(t, faults.Over(below), c.hold)
				f.frames(c.frames)
				if got := f.release(); got != c.want {
					t.Errorf("wrote %d chunks of zeros, want %d", got, c.want)
				}
				onlyZeros(t, mem, fileName(testDir, 1))
				faults.Set(disk.Fault{Full: true})
				f.frames(62 - c.frames) // both files, to the end
				if err := f.r.c.Close(); err != nil {
					t.Error(err)
				}
				if got, _, err := replay(mem, 0, false); err != nil || !slices.Equal(got, f.put) {
					t.Errorf("replayed %d of %d entries: %v", len(got), len(f.put), err)
				}
			})
		})
	}
}

// onlyZeros checks that a prepared file holds only zeros after its header.
func onlyZeros(t *testing.T, fsys disk.FS, name string) {
	t.Helper()
	b, err := disk.ReadFile(fsys, name, 1<<30)
	if err != nil || len(b) != 4*len(zeros) {
		t.Fatalf("%d bytes, %v", len(b), err)
	}
	if i := slices.IndexFunc(b[disk.PageSize:], func(x byte) bool { return x != 0 }); i >= 0 {
		t.Errorf("byte %d is not zero", disk.PageSize+i)
	}
}

// On a real disk, a partly filled file has its full length and all of its blocks.
func TestUnfilledSpaceIsReserved(t *testing.T) {
	name, size := path.Join(t.TempDir(), "1.spare"), 4*int64(len(zeros))
	b, err := beginSpare(disk.OS{}, name, size)
	if err != nil {
		t.Fatal(err)
	}
	if !b.reserved {
		_ = b.Close()
		t.Skip("the file system does not support preallocation")
	}
	if err := b.fill(disk.OS{}, func(filled int64) bool { return filled > 0 }); err != nil {
		t.Fatal(err)
	}
	st, err := os.Stat(name)
	if err != nil {
		t.Fatal(err)
	}
	if allocated := st.Sys().(*syscall.Stat_t).Blocks * 512; st.Size() != size || allocated < size {
		t.Errorf("size %d with %d bytes allocated, want %d", st.Size(), allocated, size)
	}
}

// TestPowerCutInAReservedFile cuts the power before random disk operations while a mostly reserved file is created,
// activated and written. Replay must return every flushed entry, and only entries that were enqueued.
func TestPowerCutInAReservedFile(t *testing.T) {
	rng := newRand(t)
	cuts, rounds := 0, testenv.Size(5, 20)
	for range rounds {
		synctest.Test(t, func(t *testing.T) {
			mem := newDisk(t)
			f := newFilling(t, mem, 1)
			f.frames(10 + rng.IntN(20))
			var (
				mu     sync.Mutex
				checks []func() error
			)
			f.mu.Lock()
			f.before = func() {
				mu.Lock()
				defer mu.Unlock()
				if rng.IntN(8) > 0 {
					return
				}
				flushed, left := f.r.numFlushed(), mem.Crash(rng, rng.Float64())
				checks = append(checks, func() error { return checkReplay(left, flushed, f.put) })
			}
			f.mu.Unlock()
			if got := f.release(); got != 1 {
				t.Fatalf("wrote %d chunks of zeros, want 1", got)
			}
			f.frames(50 - len(f.put))
			if err := f.r.c.Close(); err != nil {
				t.Fatal(err)
			}
			for _, check := range checks {
				if err := check(); err != nil {
					t.Fatal(err)
				}
			}
			cuts += len(checks)
		})
	}
	if cuts < 5*rounds {
		t.Errorf("only %d power cuts", cuts)
	}
}

// checkReplay verifies that a crashed disk replays a prefix of put that includes all flushed entries.
func checkReplay(left disk.FS, flushed int, put []string) error {
	got, _, err := replay(left, 0, false)
	if err != nil {
		return fmt.Errorf("after a power cut with %d entries flushed: %w", flushed, err)
	}
	if len(got) < flushed || !slices.Equal(got, put[:len(got)]) {
		return fmt.Errorf("after a power cut: replayed %d entries, but %d were flushed", len(got), flushed)
	}
	return nil
}
