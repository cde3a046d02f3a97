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

// filling is a commit log of files of four pieces of zeros, the second of which is filled while a test says how far the log is. It lives in
// a bubble of synctest.
type filling struct {
	t   *testing.T
	r   *recorder
	put []string

	second string        // the name that the second file is made by
	hold   int           // the piece of it that waits for
	let    chan struct{} // this

	mu     sync.Mutex
	pieces int    // of zeros that were written to it, or are about to be
	filled bool   // no more will be
	before func() // called before every change of the disk
}

func newFilling(t *testing.T, fsys disk.FS, hold int) *filling {
	t.Helper()
	f := &filling{t: t, r: newRecorder(), second: path.Join(testDir, "2"+spareSuffix), hold: hold, let: make(chan struct{})}
	c, err := Start(Options{
		FS: disk.Inject(fsys, f.rule), Dir: testDir, FileBytes: 4 * int64(len(zeros)), Files: 3, GroupBytes: 8 << 10, QueueBytes: 1 << 20, Target: f.r,
	}, 0)
	if err != nil {
		t.Fatal(err)
	}
	f.r.c = c
	synctest.Wait() // the second file waits in its piece
	return f
}

func (f *filling) rule(op disk.Op, name string) error {
	f.mu.Lock()
	wait, before := false, f.before
	if name == f.second && !f.filled {
		switch op {
		case "write":
			f.pieces++
			wait = f.pieces == f.hold
		case "sync":
			f.filled = true
		}
	}
	f.mu.Unlock()
	if before != nil && slices.Contains([]disk.Op{"create", "allocate", "write", "truncate", "sync", "rename", "syncdir"}, op) {
		before()
	}
	if wait {
		<-f.let
	}
	return nil
}

// frames has the log write n of 8 pages, one after another: 31 fill a file.
func (f *filling) frames(n int) {
	f.t.Helper()
	for range n {
		e := one(1, batch.Offset(len(f.put)), 30_000)
		f.put = append(f.put, describe(e))
		put(f.t, f.r.c, e)
		if err := f.r.waitFor(len(f.put)); err != nil {
			f.t.Fatal(err)
		}
	}
}

// release lets the second file be made, and says how many pieces of zeros were written to it.
func (f *filling) release() int {
	close(f.let)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.pieces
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

// TestFilesAreFilledNoFasterThanTheLog: while the log is slow the next file is filled whole; once it is ahead, the rest is only reserved, if
// the disk can do that. Either way the file reads as zeros, its frames are written also when the disk is full by then (E5), and a start
// finds them.
func TestFilesAreFilledNoFasterThanTheLog(t *testing.T) {
	for _, c := range []struct {
		hold, frames int // so many frames are written while this piece of the next file is
		thin         bool
		want         int
	}{
		{hold: 1, frames: 0, want: 4},
		{hold: 1, frames: 1, want: 4},
		{hold: 1, frames: 9, want: 4},  // 292 KiB, and 256 are filled: not far enough
		{hold: 1, frames: 10, want: 1}, // 324: more than a sixteenth of a file ahead
		{hold: 2, frames: 10, want: 4},
		{hold: 2, frames: 20, want: 2},
		{hold: 4, frames: 31, want: 4},
		{hold: 1, frames: 31, want: 1},
		{hold: 1, frames: 31, want: 4, thin: true},
	} {
		t.Run(fmt.Sprintf("%d frames in piece %d, thin %t", c.frames, c.hold, c.thin), func(t *testing.T) {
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
					t.Errorf("%d pieces of zeros were written, want %d", got, c.want)
				}
				onlyZeros(t, mem, fileName(testDir, 1))
				faults.Set(disk.Fault{Full: true})
				f.frames(62 - c.frames) // both files, to the end
				if err := f.r.c.Close(); err != nil {
					t.Error(err)
				}
				if got, _, err := replay(mem, 0, false); err != nil || !slices.Equal(got, f.put) {
					t.Errorf("%d of %d entries are read, %v", len(got), len(f.put), err)
				}
			})
		})
	}
}

// onlyZeros checks a file that was made and is not in use yet: behind its header.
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

// TestWhatIsNotFilledIsReserved on a real disk: a file that is left half filled has its length, and room for all of it.
func TestWhatIsNotFilledIsReserved(t *testing.T) {
	name, size := path.Join(t.TempDir(), "1.spare"), 4*int64(len(zeros))
	b, err := beginSpare(disk.OS{}, name, size)
	if err != nil {
		t.Fatal(err)
	}
	if !b.reserved {
		_ = b.Close()
		t.Skip("the file system reserves no room")
	}
	if err := b.fill(disk.OS{}, func(filled int64) bool { return filled > 0 }); err != nil {
		t.Fatal(err)
	}
	st, err := os.Stat(name)
	if err != nil {
		t.Fatal(err)
	}
	if room := st.Sys().(*syscall.Stat_t).Blocks * 512; st.Size() != size || room < size {
		t.Errorf("%d bytes and room for %d, want %d", st.Size(), room, size)
	}
}

// TestPowerCutInAReservedFile cuts the power before any change of the disk, while a file that is mostly reserved is made, taken into use and
// written: what was told is there, and nothing that was not put.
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
				told, left := f.r.told(), mem.Crash(rng, rng.Float64())
				checks = append(checks, func() error { return holds(left, told, f.put) })
			}
			f.mu.Unlock()
			if got := f.release(); got != 1 {
				t.Fatalf("%d pieces of zeros were written, want 1", got)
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

// holds says whether a disk after a power cut has at least what was told by then, and nothing that was not put.
func holds(left disk.FS, told int, put []string) error {
	got, _, err := replay(left, 0, false)
	if err != nil {
		return fmt.Errorf("after a power cut, with %d entries told: %w", told, err)
	}
	if len(got) < told || !slices.Equal(got, put[:len(got)]) {
		return fmt.Errorf("after a power cut %d entries are read, %d were told", len(got), told)
	}
	return nil
}
