package segment

import (
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// pages is a file with a simulated page cache and readahead.
type pages struct {
	disk.File
	rng    *rand.Rand
	disk   []byte
	memory map[int64][]byte
	reads  int // pages
}

func (p *pages) load(page int64) {
	if at := page * disk.PageSize; p.memory[page] == nil && at < int64(len(p.disk)) {
		p.memory[page] = slices.Clone(p.disk[at:min(at+disk.PageSize, int64(len(p.disk)))])
	}
}

func (p *pages) ReadAt(b []byte, off int64) (n int, err error) {
	last := (off + int64(len(b)) - 1) / disk.PageSize
	ahead := last
	for n < len(b) {
		page, in := (off+int64(n))/disk.PageSize, (off+int64(n))%disk.PageSize
		if p.memory[page] == nil {
			ahead = last + p.rng.Int64N(readAhead*blockSize/disk.PageSize)
		}
		p.load(page)
		if int64(len(p.memory[page])) <= in {
			return n, io.EOF
		}
		n += copy(b[n:], p.memory[page][in:])
		p.reads++
	}
	for page := last + 1; page <= ahead; page++ {
		p.load(page)
	}
	return n, nil
}

func (p *pages) ReadCached([]byte, int64) (int, error) { return 0, disk.ErrCold }

func (p *pages) InCache(off, n int64) bool {
	for page := off / disk.PageSize; page <= (off+n-1)/disk.PageSize; page++ {
		if p.memory[page] == nil {
			return false
		}
	}
	return true
}

// TestCheckColdServesNothingUnverified reads through a page cache that evicts and reads ahead, from a disk that flips
// bits. CheckCold must pass only correct data, and must not verify cached data twice within trustFor.
func TestCheckColdServesNothingUnverified(t *testing.T) {
	checkLeaks(t)
	synctest.Test(t, readThroughEvictions)
}

// Another program may have reloaded an evicted page, so being cached is no proof for long.
func TestTrustExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := sized(t, disk.NewMem(), "/d", 300, 20_000, 150_000)
		file := &pages{File: s.file, disk: make([]byte, s.size), memory: map[int64][]byte{}}
		if err := s.ReadAt(file.disk, 0); err != nil {
			t.Fatal(err)
		}
		file.disk[100_000] ^= 4
		for page := range s.size/disk.PageSize + 1 {
			file.load(page)
		}
		s.file = file
		time.Sleep(trustFor)
		if err := s.Sums().CheckCold(100_000, 100_001); !errors.Is(err, ErrCorrupt) {
			t.Errorf("a corrupt page in the cache passed: %v", err)
		}
		s.file = file.File
		release(t, s)
	})
}

func readThroughEvictions(t *testing.T) {
	rng := testenv.Rand(t)
	steps := testenv.Size(40, 400)
	found, passed := 0, 0
	for round := range 6 {
		d := disk.NewMem()
		var sizes []int
		for range 25 {
			sizes = append(sizes, []int{300, 20_000, 150_000, 400_000}[rng.IntN(4)])
		}
		s, _ := sized(t, d, "/d", sizes...)
		want := make([]byte, s.size)
		if err := s.ReadAt(want, 0); err != nil {
			t.Fatal(err)
		}
		if round%2 == 1 {
			sealIt(t, s)
		}
		file := &pages{File: s.file, rng: rng, disk: slices.Clone(want), memory: map[int64][]byte{}}
		if round < 4 { // it was just written
			for page := range s.size/disk.PageSize + 1 {
				file.load(page)
			}
		} else {
			s.trust = new(trust)
		}
		s.file = file
		x := s.Sums()
		if err := x.CheckCold(0, x.size); err != nil || file.reads > 0 != (round >= 4 || s.Sealed()) {
			t.Fatalf("the first check read %d pages: %v", file.reads, err)
		}
		for range steps {
			for range rng.IntN(200) {
				delete(file.memory, rng.Int64N(s.size/disk.PageSize+1))
			}
			if rng.IntN(20) == 0 {
				clear(file.memory)
			}
			at := rng.Int64N(s.size)
			file.disk[at] ^= 1 << rng.IntN(8)
			lo := rng.Int64N(s.size)
			for range rng.IntN(4) { // a sequential reader
				hi := min(lo+1+rng.Int64N(300_000), x.size)
				err := x.CheckCold(lo, hi)
				got := make([]byte, hi-lo)
				_, _ = file.ReadAt(got, lo)
				switch {
				case err == nil && !slices.Equal(got, want[lo:hi]):
					t.Fatalf("[%d, %d) passed the check but is corrupt", lo, hi)
				case err == nil:
					passed++
					before := file.reads
					if err := x.CheckCold(lo, hi); err != nil || file.reads != before {
						t.Fatalf("[%d, %d) is verified and cached, but %d pages were read again: %v", lo, hi, file.reads-before, err)
					}
				default:
					found++
				}
				if lo = hi; lo == x.size {
					break
				}
			}
			file.disk[at] = want[at]
			if rng.IntN(2) == 0 { // the corrupt page may be evicted before it is read
				delete(file.memory, at/disk.PageSize)
			}
		}
		s.file = file.File
		release(t, s)
	}
	if passed < steps || found < steps/10 {
		t.Errorf("too little coverage: %d ranges passed, %d were corrupt", passed, found)
	}
}
