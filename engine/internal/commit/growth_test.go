package commit

import (
	"errors"
	"path"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

const initialBytes, fullBytes = 64 << 10, 1 << 20

// growing is a commit log of two files that start small. It takes a checkpoint after every entry.
type growing struct {
	*testing.T
	fs disk.FS
	r  *recorder
}

func startGrowing(t *testing.T, fs disk.FS, at LSN) growing {
	r := newRecorder()
	c, err := Start(Options{FS: fs, Dir: testDir, InitialBytes: initialBytes, FileBytes: fullBytes, Files: 2,
		GroupBytes: fullBytes, QueueBytes: 4 * fullBytes, Target: r}, at)
	if err != nil {
		t.Fatal(err)
	}
	r.c = c
	t.Cleanup(func() { _ = c.Close() })
	return growing{t, fs, r}
}

// write commits n entries of size bytes, with a pause after each.
func (g growing) write(n, size int, pause time.Duration) {
	g.Helper()
	for range n {
		before := g.r.numFlushed()
		put(g.T, g.r.c, appendEntry(1, batch.Offset(before), size))
		if err := g.r.waitFor(before + 1); err != nil {
			g.Fatal(err)
		}
		synctest.Wait()
		g.r.c.Recycle(&Checkpoint{LSN: g.r.c.Durable(), File: g.r.c.File()})
		time.Sleep(pause)
	}
}

func (g growing) wantSizes(want ...int64) {
	g.Helper()
	synctest.Wait()
	entries, _ := g.fs.ReadDir(testDir)
	var got []int64
	for _, e := range entries {
		f, err := g.fs.Open(path.Join(testDir, e.Name))
		if err != nil {
			g.Fatal(err)
		}
		size, _ := f.Size()
		got = append(got, size)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		g.Errorf("the files have %v bytes, want %v", got, want)
	}
}

func TestFilesGrowWithTheLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startGrowing(t, newDisk(t), 0)
		g.write(100, 100, time.Second)
		g.wantSizes(initialBytes, initialBytes)
		g.write(700, 100, time.Millisecond)
		g.wantSizes(fullBytes, fullBytes)

		if err := g.r.c.Close(); err != nil {
			t.Fatal(err)
		}
		startGrowing(t, g.fs, g.r.c.Durable()).wantSizes(fullBytes, fullBytes)
	})
}

// A new log's first burst leaves files of all sizes, and the oldest are the smallest.
func TestRestartKeepsTheLargestFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newDisk(t)
		for seq, size := range []int{initialBytes, initialBytes, fullBytes, fullBytes, initialBytes} {
			if err := disk.ReplaceFile(fs, fileName(testDir, uint64(seq)), make([]byte, size)); err != nil {
				t.Fatal(err)
			}
		}
		startGrowing(t, fs, 0).wantSizes(fullBytes, fullBytes)
	})
}

// Placed batches fill no file, so it is their backlog that asks for a larger one.
func TestPreparedFileIsEnlarged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startGrowing(t, newDisk(t), 0)
		g.wantSizes(initialBytes, initialBytes)
		if !g.r.c.files.enlargeReady(fullBytes) {
			t.Fatal("no file is prepared")
		}
		g.wantSizes(initialBytes, fullBytes)
		from := g.r.c.Durable()
		for i := range 3 { // the second frame rotates
			put(t, g.r.c, appendEntry(1, batch.Offset(i), initialBytes/2))
		}
		if err := g.r.waitFor(3); err != nil {
			t.Fatal(err)
		}
		if got, _, err := replay(g.fs, from, false); err != nil || len(got) != 3 {
			t.Errorf("replayed %v, %v", got, err)
		}
	})
}

func TestLargeBatchGetsALargerFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startGrowing(t, newDisk(t), 0)
		g.write(1, 100, 0)
		from := g.r.c.Durable()
		large := appendEntry(1, 1, fullBytes/2)
		put(t, g.r.c, large)
		if err := g.r.waitFor(2); err != nil {
			t.Fatal(err)
		}
		g.wantSizes(initialBytes, fullBytes)
		if got, _, err := replay(g.fs, from, false); err != nil || !slices.Equal(got, []string{describe(large)}) {
			t.Errorf("replayed %v, %v", got, err)
		}
	})
}

// On a nearly full disk the log keeps its small files, and refuses a batch that does not fit them instead of blocking.
func TestFilesDoNotGrowOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newDisk(t)
		fs.Capacity = 6 * initialBytes
		g := startGrowing(t, fs, 0)
		g.write(100, 100, 0)
		if err := g.r.c.Admit(2*initialBytes, keepWaiting); !errors.Is(err, ErrNoSpace) {
			t.Errorf("a batch larger than the files: %v", err)
		}
		g.write(100, 100, 0)
		g.wantSizes(initialBytes, initialBytes)
	})
}
