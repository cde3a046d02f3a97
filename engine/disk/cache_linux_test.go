//go:build !portable

package disk

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// cold creates a file of size bytes and evicts it from the page cache. It skips the test if that is not possible.
func cold(t testing.TB, name string, size int) File {
	t.Helper()
	f, err := OS{}.Create(name)
	if err == nil {
		err = f.WriteVec([][]byte{bytes.Repeat([]byte{7}, size)}, 0)
	}
	if err == nil {
		err = f.Sync()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	if !InCache(f, 0, int64(size)) {
		t.Skip("this kernel does not report page cache residency, or has already evicted the file")
	}
	evict(t, f)
	if InCache(f, 0, PageSize) {
		t.Skip("this file system keeps its files in the page cache")
	}
	return f
}

func evict(t testing.TB, f File) {
	t.Helper()
	fd, _ := f.Descriptor()
	if err := unix.Fadvise(int(fd), 0, 0, unix.FADV_DONTNEED); err != nil {
		t.Fatal(err)
	}
	if err := unix.Fadvise(int(fd), 0, 0, unix.FADV_RANDOM); err != nil { // disable readahead
		t.Fatal(err)
	}
}

// TestInCache reads pages of a cold file in random order: a range is in the cache when all of its pages were read, and
// only then.
func TestInCache(t *testing.T) {
	const pages = 40
	f := cold(t, path.Join(t.TempDir(), "f"), pages*PageSize-100)
	rng := rand.New(rand.NewPCG(1, 2))
	read := map[int64]bool{}
	for _, page := range rng.Perm(pages) {
		if _, err := f.ReadAt(make([]byte, 1), int64(page)*PageSize+rng.Int64N(PageSize-100)); err != nil {
			t.Fatal(err)
		}
		read[int64(page)] = true
		for range 30 {
			off := rng.Int64N(pages*PageSize - 101)
			n := rng.Int64N(pages*PageSize-100-off) + 1
			if rng.IntN(2) == 0 {
				n = min(n, 1+rng.Int64N(3*PageSize))
			}
			want := true
			for p := off / PageSize; p <= (off+n-1)/PageSize; p++ {
				want = want && read[p]
			}
			if !want { // ReadCached would start reading them
				if InCache(f, off, n) {
					t.Fatalf("after %d pages, [%d, %d) is in the cache", len(read), off, off+n)
				}
				continue
			}
			if !eventually(func() bool { return ReadFull(f, make([]byte, n), off) == nil && InCache(f, off, n) }) {
				t.Fatalf("after %d pages, [%d, %d) is not in the cache", len(read), off, off+n)
			}
			if !eventually(func() bool { _, err := ReadCached(f, make([]byte, n), off); return err == nil }) {
				t.Fatalf("after %d pages, [%d, %d) is cached but ReadCached fails", len(read), off, off+n)
			}
		}
	}
	for _, r := range [][2]int64{{-1, 5}, {0, 0}, {5, -5}} {
		if InCache(f, r[0], r[1]) {
			t.Errorf("%d bytes at %d are in the cache", r[1], r[0])
		}
	}
	if InCache(f, 0, (pages+1)*PageSize) {
		t.Error("a range past the end of the file is reported as cached")
	}
	if n := testing.AllocsPerRun(100, func() { InCache(f, 0, 1<<20) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// Mem treats every read as a disk read.
func TestMemHasNoCache(t *testing.T) {
	f, err := NewMem().Create("/f")
	if err == nil {
		err = f.WriteVec([][]byte{make([]byte, 100)}, 0)
	}
	if err != nil || InCache(f, 0, 100) {
		t.Error(err, "in the cache")
	}
}

func BenchmarkInCache(b *testing.B) {
	f := cold(b, path.Join(b.TempDir(), "f"), 1<<20)
	for _, warm := range []bool{true, false} {
		for _, n := range []int64{4 << 10, 64 << 10, 1 << 20} {
			if warm {
				if _, err := f.ReadAt(make([]byte, 1<<20), 0); err != nil {
					b.Fatal(err)
				}
			} else {
				evict(b, f)
			}
			b.Run(fmt.Sprintf("warm=%t/%dK", warm, n>>10), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if InCache(f, 0, n) != warm {
						b.Fatal("page cache residency changed")
					}
				}
			})
		}
	}
}

// On Linux 5.9 and 5.10 an uncached read returns 0 bytes, so only the file size identifies EOF.
func TestUncachedReadIsNotEOF(t *testing.T) {
	f, err := OS{}.Create(filepath.Join(t.TempDir(), "f"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.WriteVec([][]byte{make([]byte, 100)}, 0); err != nil {
		t.Fatal(err)
	}
	for off, want := range map[int64]error{0: ErrCold, 99: ErrCold, 100: io.EOF, 1000: io.EOF} {
		if got := f.(*osFile).nothingAt(off); !errors.Is(got, want) {
			t.Errorf("at byte %d of 100: %v, want %v", off, got, want)
		}
	}
}
