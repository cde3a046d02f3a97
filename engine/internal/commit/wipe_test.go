package commit

import (
	"bytes"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// wiped is a commit log whose checkpoints succeed within a second. It runs in a synctest bubble.
type wiped struct {
	t   *testing.T
	mem *disk.Mem
	r   *recorder
	// zeros counts the chunks that the fill has written.
	zeros atomic.Int64
}

type countingZeros struct {
	disk.FS
	n *atomic.Int64
}

type countingZerosFile struct {
	disk.File
	n *atomic.Int64
}

func (d countingZeros) Open(name string) (disk.File, error) {
	f, err := d.FS.Open(name)
	return countingZerosFile{f, d.n}, err
}

func (f countingZerosFile) WriteVec(bufs [][]byte, off int64) error {
	if &bufs[0][0] == &zeros[0] {
		f.n.Add(1)
	}
	return f.File.WriteVec(bufs, off)
}

func startWiped(t *testing.T, mem *disk.Mem, at LSN) *wiped {
	w := &wiped{t: t, mem: mem, r: newRecorder()}
	start(t, countingZeros{mem, &w.zeros}, w.r, at)
	t.Cleanup(func() { _ = w.r.c.Close() })
	return w
}

// write commits n frames of one page, whose values have that size, and takes a checkpoint after each.
func (w *wiped) write(n, size int) {
	for range n {
		put(w.t, w.r.c, appendEntry(1, 0, size))
		w.pass(time.Second, time.Second)
	}
}

// pass lets time pass, with a checkpoint after each step.
func (w *wiped) pass(d, step time.Duration) {
	for ; d > 0; d -= step {
		time.Sleep(step)
		synctest.Wait()
		w.r.c.Recycle(&Checkpoint{LSN: w.r.c.Durable(), File: w.r.c.File()})
	}
	synctest.Wait()
}

// holders returns the number of files with the end of a value of 3000 bytes.
func (w *wiped) holders() (n int) {
	names, err := Files(w.mem, testDir)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, name := range names {
		b, err := disk.ReadFile(w.mem, name, 1<<20)
		if err != nil {
			w.t.Fatal(err)
		}
		if bytes.Contains(b, bytes.Repeat([]byte("v"), 100)) {
			n++
		}
	}
	return n
}

// Whenever a frame was written, and whether its file is the current one, a spare or the prepared one, it is gone a day later.
func TestFramesAreWipedWithinADay(t *testing.T) {
	testenv.SkipSlowRace(t)
	for _, idle := range []time.Duration{0, wipePeriod - time.Minute, wipePeriod + wipeGrace, 50 * time.Hour} {
		for _, frames := range []int{1, 20, 50} {
			synctest.Test(t, func(t *testing.T) {
				w := startWiped(t, newDisk(t), 0)
				w.pass(idle, time.Minute)
				w.write(frames, 3000)
				if w.holders() == 0 {
					t.Fatal("no file holds the values")
				}
				w.pass(24*time.Hour, time.Minute)
				if n := w.holders(); n > 0 {
					t.Errorf("%d frames after %v: a day later, %d files hold them", frames, idle, n)
				}
			})
		}
	}
}

func TestFramesAreWipedAfterAStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startWiped(t, newDisk(t), 0)
		w.write(50, 3000)
		if err := w.r.c.Close(); err != nil || w.holders() != 3 {
			t.Fatalf("%d files hold the values: %v", w.holders(), err)
		}

		w = startWiped(t, w.mem, w.r.c.Durable())
		w.pass(2*time.Minute, time.Second)
		if n := w.holders(); n > 0 {
			t.Errorf("%d files hold values from before the start", n)
		}

		// The wipe ends.
		zeros, file := w.zeros.Load(), w.r.c.File()
		w.pass(wipePeriod, time.Minute)
		if w.zeros.Load() != zeros || w.r.c.File() != file {
			t.Errorf("%d more chunks and %d more rotations", w.zeros.Load()-zeros, w.r.c.File()-file)
		}
	})
}

// Small frames overwrite whole pages, so they leave nothing of larger ones, and nothing for the wipe to do.
func TestLogThatOverwritesItsFilesIsNotWiped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startWiped(t, newDisk(t), 0)
		w.write(50, 3000)
		zeros, file := w.zeros.Load(), w.r.c.File()
		const frames, framesPerFile = 14 * 30, 14
		for range frames {
			w.write(1, 10)
			w.pass(5*time.Minute, time.Minute)
		}
		if w.zeros.Load() != zeros || w.r.c.File()-file != frames/framesPerFile || w.holders() > 0 {
			t.Errorf("%d chunks of zeros and %d rotations, and %d files hold old values", w.zeros.Load()-zeros, w.r.c.File()-file, w.holders())
		}
	})
}

// After a start, the wipe leaves the disk to a heavy load, but only for wipeGrace.
func TestHeavyLoadDelaysTheWipe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startWiped(t, newDisk(t), 0)
		w.write(50, 3000)
		if err := w.r.c.Close(); err != nil {
			t.Fatal(err)
		}
		w = startWiped(t, w.mem, w.r.c.Durable())
		w.r.c.files.mu.Lock()
		w.r.c.files.busyUntil = time.Now().Add(48 * time.Hour)
		w.r.c.files.mu.Unlock()

		w.pass(wipeGrace-time.Minute, time.Minute)
		if w.zeros.Load() > 0 || w.holders() != 3 {
			t.Errorf("%d chunks of zeros under a heavy load", w.zeros.Load())
		}
		w.pass(10*time.Minute, time.Minute)
		if n := w.holders(); n > 0 {
			t.Errorf("%d files hold values from before the start", n)
		}
	})
}
