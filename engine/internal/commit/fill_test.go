package commit

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/tools/testenv"
)

const (
	fileChunks    = 4
	framesPerFile = 31 // of filling.frames
)

// filling is a commit log whose files have fileChunks chunks. A chunk of zeros is written only when the test allows it.
// It runs in a synctest bubble.
type filling struct {
	t      *testing.T
	r      *recorder
	put    []string
	permit chan error // receives the result of each chunk

	mu     sync.Mutex
	before func() // called before every disk mutation
}

// gated is a disk on which the direct writes of zeros wait for a permit.
type gated struct {
	disk.FS
	permit chan error
}

type gatedFile struct {
	disk.File
	permit chan error
}

func (d gated) OpenDirect(name string) (disk.File, error) {
	f, err := disk.OpenDirect(d.FS, name)
	return gatedFile{f, d.permit}, err
}

func (f gatedFile) WriteVec(bufs [][]byte, off int64) error {
	if &bufs[0][0] == &zeros[0] {
		if err := <-f.permit; err != nil {
			return err
		}
	}
	return f.File.WriteVec(bufs, off)
}

// newFilling returns when the first chunk of the second file waits. The first file is written.
func newFilling(t *testing.T, fsys disk.FS) *filling {
	t.Helper()
	f := &filling{t: t, r: newRecorder(), permit: make(chan error)}
	c, err := Start(Options{
		FS: gated{disk.Inject(fsys, f.rule), f.permit}, Dir: testDir, FileBytes: fileChunks * fillChunk, Files: 3,
		GroupBytes: 8 << 10, QueueBytes: 1 << 20, Direct: true, Target: f.r,
	}, 0)
	if err != nil {
		t.Fatal(err)
	}
	f.r.c = c
	synctest.Wait()
	return f
}

func (f *filling) rule(op disk.Op, _ string) error {
	f.mu.Lock()
	before := f.before
	f.mu.Unlock()
	if before != nil && slices.Contains([]disk.Op{"create", "allocate", "write", "truncate", "sync", "rename", "syncdir"}, op) {
		before()
	}
	return nil
}

// frames commits n frames of 8 pages, one at a time. A rotation may wait for the chunk in flight, and gets it.
func (f *filling) frames(n int) {
	f.t.Helper()
	for range n {
		e := appendEntry(1, batch.Offset(len(f.put)), 30_000)
		f.put = append(f.put, describe(e))
		put(f.t, f.r.c, e)
		synctest.Wait()
		if f.r.c.files.awaited.Load() {
			f.chunks(1)
		}
		if got := f.r.numFlushed(); got != len(f.put) {
			f.t.Fatalf("%d of %d frames are flushed", got, len(f.put))
		}
	}
}

// chunks allows up to n chunks, and returns how many were written.
func (f *filling) chunks(n int) (written int) {
	for ; written < n; written++ {
		select {
		case f.permit <- nil:
			synctest.Wait()
			if !f.waits() { // the fill may be resting
				time.Sleep(idleChunkTime)
				synctest.Wait()
			}
		default:
			return written
		}
	}
	return written
}

// wantFile checks that the committer is in its n-th file.
func (f *filling) wantFile(n uint32) {
	f.t.Helper()
	if got := f.r.c.File(); got != n {
		f.t.Fatalf("after %d frames the log is in file %d, want %d", len(f.put), got, n)
	}
}

func (f *filling) close() error {
	close(f.permit)
	return f.r.c.Close()
}

// closeAndReplay checks that the log has every frame.
func (f *filling) closeAndReplay(fsys disk.FS) {
	f.t.Helper()
	if err := f.close(); err != nil {
		f.t.Error(err)
	}
	if got, _, err := replay(fsys, 0, false); err != nil || !slices.Equal(got, f.put) {
		f.t.Errorf("replayed %d of %d entries: %v", len(got), len(f.put), err)
	}
}

// A burst takes a file that has one chunk written. The log leaves it when it has used that chunk and the next file is
// complete, and finishes it when it is recycled.
func TestUnwrittenFileIsLeftAndFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := newDisk(t)
		f := newFilling(t, mem)
		f.frames(framesPerFile + 1)
		f.wantFile(2)
		f.chunks(fileChunks - 1)
		f.frames(15) // into the third chunk
		f.wantFile(2)
		f.chunks(1)
		f.frames(1)
		f.wantFile(3)
		if got, _, err := replay(mem, 0, false); err != nil || !slices.Equal(got, f.put) {
			t.Fatalf("replayed %d of %d entries: %v", len(got), len(f.put), err)
		}

		f.r.c.Recycle(&Checkpoint{LSN: f.r.c.Durable(), File: f.r.c.File()})
		written := 0
		for n := uint32(4); n <= 6; n++ { // a lap through all files
			synctest.Wait()
			written += f.chunks(100)
			f.frames(framesPerFile - 1)
			f.wantFile(n - 1)
			f.frames(1)
			f.wantFile(n)
			f.r.c.Recycle(&Checkpoint{LSN: f.r.c.Durable(), File: f.r.c.File()})
		}
		if written != 2 {
			t.Errorf("%d chunks were written to recycled files, want the last 2 of the second file", written)
		}
		if err := f.close(); err != nil {
			t.Error(err)
		}
	})
}

func TestHeavyLoadPausesTheFillAndUsesEveryFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := newDisk(t)
		f := newFilling(t, mem)
		f.frames(framesPerFile + 1)
		f.r.c.files.noteHeavyGroup()
		if got := f.chunks(100); got != 1 {
			t.Errorf("%d chunks after a heavy group, want the one in flight", got)
		}
		time.Sleep(fillPause)
		synctest.Wait()
		if got := f.chunks(100); got != fileChunks-1 {
			t.Errorf("%d chunks after the pause, want %d", got, fileChunks-1)
		}
		f.r.c.files.noteHeavyGroup()
		f.frames(15)
		f.wantFile(2)
		time.Sleep(fillPause)
		f.frames(1)
		f.wantFile(3)
		f.closeAndReplay(mem)
	})
}

// There is no pacer here, so only the fill's own rest can slow it down.
func TestFillYieldsToCommits(t *testing.T) {
	for name, c := range map[string]struct {
		frames     int
		took, rest time.Duration
	}{
		"a fast disk":          {1, time.Millisecond, 7 * time.Millisecond},
		"a slow disk":          {1, 40 * time.Millisecond, 280 * time.Millisecond},
		"one long stall":       {1, time.Minute, fillPause},
		"an idle, fast disk":   {0, time.Millisecond, 3 * time.Millisecond},
		"an idle cloud volume": {0, 3 * time.Millisecond, time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			mem := newDisk(t)
			f := newFilling(t, mem)
			f.frames(c.frames)
			time.Sleep(c.took)
			f.permit <- nil
			time.Sleep(c.rest - time.Microsecond)
			synctest.Wait()
			if f.waits() {
				t.Errorf("%s: the next chunk began before %v", name, c.rest)
			}
			time.Sleep(time.Microsecond)
			synctest.Wait()
			if !f.waits() {
				t.Errorf("%s: the next chunk had not begun after %v", name, c.rest)
			}
			f.closeAndReplay(mem)
		})
	}
}

// waits reports whether a chunk is in flight.
func (f *filling) waits() bool {
	s := f.r.c.files
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.filling
}

func TestFillWaitsForALightLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := supply{o: Options{Pacer: pace.New(nil, nil)}}
		for _, load := range []int64{maxFillLoad / 2, 2 * maxFillLoad, 0} {
			for range 300 {
				s.o.Pacer.Appended(pace.Appends{Bytes: load / 100})
				time.Sleep(10 * time.Millisecond)
			}
			if s.busy() != (load > maxFillLoad) {
				t.Errorf("at %d bytes per second, the fill pauses: %t", load, s.busy())
			}
		}
	})
}

// A chunk that finds no space is repeated later, and any other error is final.
func TestErrorsOfAFill(t *testing.T) {
	for cause, want := range map[error]error{syscall.ENOSPC: nil, syscall.EINVAL: nil, syscall.EIO: syscall.EIO} {
		synctest.Test(t, func(t *testing.T) {
			f := newFilling(t, newDisk(t))
			f.permit <- cause
			time.Sleep(idleChunkTime + retryDelay)
			synctest.Wait()
			f.chunks(100)
			if complete := f.r.c.files.hasWritten(0); complete != (want == nil) {
				t.Errorf("after %v the file is complete: %t", cause, complete)
			}
			if err := f.close(); !errors.Is(err, want) {
				t.Errorf("after %v, Close returned %v", cause, err)
			}
		})
	}
}

// thin is a disk without fallocate.
type thin struct{ disk.FS }

type thinFile struct{ disk.File }

func (thinFile) Allocate(int64) error { return nil }

func (thinFile) Reserve(int64) (bool, error) { return false, nil }

func (thinFile) WriteBack(_, n int64) error {
	if n > fillChunk {
		return fmt.Errorf("%d bytes are written back at once", n)
	}
	return nil
}

func (d thin) Create(name string) (disk.File, error) {
	f, err := d.FS.Create(name)
	return thinFile{f}, err
}

func (d thin) OpenDirect(name string) (disk.File, error) { return disk.OpenDirect(d.FS, name) }

// The frames of a prepared file can be written on a full disk (E5), whether its space is reserved or written.
func TestPreparedFileNeedsNoSpace(t *testing.T) {
	for _, reserves := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			mem := newDisk(t)
			var below disk.FS = mem
			if !reserves {
				below = thin{mem}
			}
			var faults disk.Failpoints
			f := newFilling(t, faults.Over(below))
			faults.Set(disk.Fault{Full: true})
			f.frames(2 * framesPerFile)
			f.closeAndReplay(mem)
		})
	}
}

// On a real disk, an unwritten file has its full length and all of its blocks, and a restart finds where its zeros end.
func TestRestartFindsUnwrittenSpace(t *testing.T) {
	o := Options{FS: disk.OS{}, Dir: t.TempDir(), FileBytes: fileChunks * fillChunk, Files: 2}
	name := path.Join(o.Dir, "1"+spareSuffix)
	b, err := beginSpare(o.FS, name, o.FileBytes)
	if err != nil {
		t.Fatal(err)
	}
	if !b.reserved || disk.InMemory(name) {
		_ = b.Close()
		t.Skip("the file system has no unwritten extents")
	}
	if err := b.WriteVec([][]byte{zeros}, 0); err != nil {
		t.Fatal(err)
	}
	if _, err := b.finish(o.FS, true); err != nil {
		t.Fatal(err)
	}
	st, err := os.Stat(name)
	if err != nil {
		t.Fatal(err)
	}
	if allocated := st.Sys().(*syscall.Stat_t).Blocks * 512; st.Size() != o.FileBytes || allocated < o.FileBytes {
		t.Errorf("size %d with %d bytes allocated, want %d", st.Size(), allocated, o.FileBytes)
	}
	if _, err := os.ReadFile(name); err != nil { // as recovery does
		t.Fatal(err)
	}
	s, err := openSupply(o, 0)
	if err != nil {
		t.Fatal(err)
	}
	if want := []spareFile{{name, o.FileBytes, fillChunk, unknownFrames(o.FileBytes)}}; !slices.Equal(s.spare, want) {
		t.Errorf("the spares are %v, want %v", s.spare, want)
	}
}

// TestPowerCutWhileFilesAreFilled cuts the power before random disk operations while files are created, filled, taken
// half filled and left early. Replay must return every flushed entry, and only entries that were enqueued.
func TestPowerCutWhileFilesAreFilled(t *testing.T) {
	rng := testenv.Rand(t)
	cuts, rounds := 0, testenv.Size(5, 20)
	for range rounds {
		synctest.Test(t, func(t *testing.T) {
			mem := newDisk(t)
			f := newFilling(t, mem)
			first, second := rng.IntN(fileChunks-1), 1+rng.IntN(framesPerFile-7)
			f.frames(framesPerFile - 1)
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
			f.chunks(first)
			f.frames(1 + second)
			f.chunks(fileChunks)
			f.frames(framesPerFile - second)
			f.wantFile(3)
			if err := f.close(); err != nil {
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
