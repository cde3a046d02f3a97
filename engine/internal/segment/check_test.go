package segment

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/index"
	"github.com/streambus/streambus/tools/testenv"
)

// sized creates an active segment with one batch for each record size.
func sized(t testing.TB, d disk.FS, dir string, sizes ...int) (*Segment, []placed) {
	t.Helper()
	if err := d.MkdirAll(dir); err != nil {
		t.Fatal(err)
	}
	s, err := Create(d, dir, 300, 4096)
	if err != nil {
		t.Fatal(err)
	}
	var all []placed
	for i, n := range sizes {
		v := make([]byte, n)
		for j := range v {
			v[j] = byte(j * (i + 3) >> 2)
		}
		var b batch.Builder
		b.Add(time.UnixMilli(int64(i)), nil, v)
		if i%4 == 3 {
			b.Add(time.UnixMilli(int64(i)), nil, nil)
		}
		one := b.Batch()
		one.Stamp(s.Next()+batch.Offset(i%3), 5) // compaction leaves gaps
		if err := s.Write([][]byte{one}, s.Size()); err != nil {
			t.Fatal(err)
		}
		all = append(all, placed{one, s.Size()})
		s.Append(one, int64(len(one)))
	}
	if err := s.Sync(); err != nil {
		t.Fatal(err)
	}
	return s, all
}

// mixedSizes returns record sizes of all kinds: small, ending on a block boundary, larger than a block, and larger than
// a read.
func mixedSizes(rng *rand.Rand) (sizes []int) {
	for range 3 {
		for range rng.IntN(300) {
			sizes = append(sizes, rng.IntN(1500))
		}
		sizes = append(sizes, 40_000+rng.IntN(200_000), blockSize-61-9, rng.IntN(300))
		if rng.IntN(2) == 0 {
			sizes = append(sizes, 300_000+rng.IntN(400_000))
		}
	}
	return sizes
}

func sealIt(t testing.TB, s *Segment) {
	t.Helper()
	if err := s.Seal(s.fs, new(sync.Mutex), logID, farEnd, nil); err != nil {
		t.Fatal(err)
	}
}

// bits flips bits of a file.
type bits struct {
	t testing.TB
	f disk.File
}

func (b bits) flip(bit int64) {
	var one [1]byte
	if err := disk.ReadFull(b.f, one[:], bit/8); err != nil {
		b.t.Fatal(err)
	}
	one[0] ^= 1 << (bit % 8)
	if err := b.f.WriteVec([][]byte{one[:]}, bit/8); err != nil {
		b.t.Fatal(err)
	}
}

// wantCorruption checks that err is a Corruption that covers the byte and all records of its batch.
func wantCorruption(t testing.TB, err error, s *Segment, all []placed, at int64) *Corruption {
	t.Helper()
	var d *Corruption
	if !errors.As(err, &d) || !errors.Is(err, ErrCorrupt) {
		t.Fatalf("byte %d: %v, want a Corruption", at, err)
	}
	i := slices.IndexFunc(all, func(p placed) bool { return at < p.pos+int64(len(p.Batch)) })
	p := all[i]
	if d.Path != s.Path || d.Lo > at || at >= d.Hi || d.First > p.BaseOffset() || d.Next < p.NextOffset() {
		t.Fatalf("byte %d, in the batch at %d with offsets [%d, %d): %+v", at, p.pos, p.BaseOffset(), p.NextOffset(), d)
	}
	return d
}

// TestEveryFlipIsFoundByCheck flips every bit of a small segment: active, restored from a snapshot, sealed, opened from
// its seal, and with its seal removed (S7).
func TestEveryFlipIsFoundByCheck(t *testing.T) {
	checkLeaks(t)
	d := disk.NewMem()
	s, all := sized(t, d, "/d", 0, 10, 100, 1500, 1, 700, 3, 900)
	file := bits{t, s.file}
	size, next, snapshot := s.Size(), s.Next(), s.AppendIndex(nil)
	every := func(what string, s *Segment, width int64) {
		t.Helper()
		if err := s.Sums().Check(0, size); err != nil {
			t.Fatal(what, err)
		}
		stride := testenv.Size(31, int64(1))
		for bit := int64(0); bit < size*8; bit += stride {
			file.flip(bit)
			err := s.Sums().Check(0, size)
			file.flip(bit)
			if x := wantCorruption(t, err, s, all, bit/8); x.Hi-x.Lo > width {
				t.Fatalf("%s, bit %d: %+v", what, bit, x)
			}
			if bit/stride%20_000 == 0 {
				if err := s.Sync(); err != nil { // Mem keeps every unsynced write
					t.Fatal(err)
				}
			}
		}
		if err := s.Sums().Check(0, size); err != nil {
			t.Fatal(what, err)
		}
	}
	every("active", s, size)
	for _, part := range []int64{0, all[5].pos} {
		again, err := Open(d, "/d", 300, 4096)
		if err != nil {
			t.Fatal(err)
		}
		if part == 0 {
			if rest, err := again.Restore(append(slices.Clone(snapshot), 1, 2), size, next); err != nil || len(rest) != 2 {
				t.Fatalf("%v, %v", rest, err)
			}
		} else if _, err := again.Scan(size, nil); err != nil {
			t.Fatal(err)
		}
		if again.PrefixSum() != s.PrefixSum() {
			t.Error("the prefix sum changed")
		}
		every("reopened", again, size)
		release(t, again)
	}
	sealIt(t, s)
	every("sealed", s, size)
	again, err := OpenSealed(d, "/d", 300, logID)
	if err != nil {
		t.Fatal(err)
	}
	if again.PrefixSum() != s.PrefixSum() || again.End() != farEnd {
		t.Errorf("sum %08x, end %d", again.PrefixSum(), again.End())
	}
	release(t, s)
	if err := Unseal(d, "/d", 300); err != nil { // as before a truncation; readers continue
		t.Fatal(err)
	}
	every("without its seal", again, size)
	release(t, again)
}

// TestCorruptionIsLocated flips random bits and checks random ranges. Check must locate corruption in the units that a
// range overlaps as precisely as possible, and report nothing else.
func TestCorruptionIsLocated(t *testing.T) {
	checkLeaks(t)
	rng := testenv.Rand(t)
	rounds := testenv.Size(4, 30)
	for round := range rounds {
		d := disk.NewMem()
		s, all := sized(t, d, "/d", mixedSizes(rng)...)
		file := bits{t, s.file}
		if round%2 == 1 {
			sealIt(t, s)
		}
		x := s.Sums()
		if err := x.load(); err != nil {
			t.Fatal(err)
		}
		for range 150 {
			at := rng.Int64N(s.Size())
			p := all[rng.IntN(len(all))]
			if rng.IntN(2) == 0 { // in a header
				at = p.pos + rng.Int64N(batch.HeaderSize)
			}
			lo := max(0, at-rng.Int64N(400_000))
			hi := lo + 1 + rng.Int64N(400_000)
			u, end := x.units(lo, min(hi, s.Size()))
			if x.at(u) > lo || x.at(end) < min(hi, s.Size()) || x.at(u+1) <= lo || x.at(end-1) >= hi {
				t.Fatalf("[%d, %d) lies in units [%d, %d): bytes [%d, %d)", lo, hi, u, end, x.at(u), x.at(end))
			}
			file.flip(at*8 + rng.Int64N(8))
			copied := make([]byte, 1)
			_ = disk.ReadFull(s.file, copied, at)
			err := x.Check(lo, hi)
			if x.at(u) <= at && at < x.at(end) {
				exact(t, wantCorruption(t, err, s, all, at), &x, all, at)
			} else if err != nil {
				t.Fatalf("byte %d was flipped, [%d, %d) touches [%d, %d): %v", at, lo, hi, x.at(u), x.at(end), err)
			}
			i := slices.IndexFunc(all, func(p placed) bool { return at < p.pos+int64(len(p.Batch)) })
			if err := s.file.WriteVec([][]byte{all[i].Batch[at-all[i].pos:][:1]}, at); err != nil {
				t.Fatal(err)
			}
		}
		if err := x.Check(0, 1<<40); err != nil {
			t.Fatal("the restored segment fails its check:", err)
		}
		release(t, s)
	}
}

// exact checks the reported range: the batch if its CRC covers the flip, otherwise the group; in a sealed segment, the
// block.
func exact(t *testing.T, d *Corruption, x *Sums, all []placed, at int64) {
	t.Helper()
	lo, hi := x.at(int(at/blockSize)), x.at(int(at/blockSize)+1)
	if x.table == nil {
		u, end := x.units(at, at+1)
		lo, hi = x.at(u), x.at(end)
		p := all[slices.IndexFunc(all, func(p placed) bool { return at < p.pos+int64(len(p.Batch)) })]
		if at-p.pos >= batch.PrefixSize {
			lo, hi = p.pos, p.pos+int64(len(p.Batch))
			if d.First != p.BaseOffset() || d.Next > p.NextOffset()+2 {
				t.Fatalf("offsets [%d, %d) are corrupt, got %+v", p.BaseOffset(), p.NextOffset(), d)
			}
		}
	}
	if d.Lo != lo || d.Hi != hi {
		t.Fatalf("byte %d was flipped, want [%d, %d): %+v", at, lo, hi, d)
	}
}

// Seal must detect a changed batch prefix, which no batch CRC covers.
func TestSealFindsWhatChangedSinceTheAppend(t *testing.T) {
	checkLeaks(t)
	d := disk.NewMem()
	s, all := sized(t, d, "/d", 100, 70_000, 200, 30, 500)
	file := bits{t, s.file}
	for _, p := range all {
		for bit := range int64(8 * batch.PrefixSize) {
			file.flip(p.pos*8 + bit)
			wantCorruption(t, s.Seal(d, new(sync.Mutex), logID, farEnd, nil), s, all, p.pos+bit/8)
			file.flip(p.pos*8 + bit)
			if entries, _ := d.ReadDir("/d"); len(entries) != 1 || s.Sealed() {
				t.Fatalf("bit %d of the batch at %d: it was sealed", bit, p.pos)
			}
		}
	}
	sealIt(t, s)
	release(t, s)
}

// Missing bytes are corruption. A read error is not, because the bytes may be intact.
func TestCheckOfAFileThatEndsEarly(t *testing.T) {
	checkLeaks(t)
	for _, sealed := range []bool{false, true} {
		d := disk.NewMem()
		s, all := sized(t, d, "/d", 100, 70_000, 200, 30_000, 90_000, 500)
		if sealed {
			sealIt(t, s)
		}
		x, last := s.Sums(), all[len(all)-1]
		s.file = failing{s.file, syscall.EIO}
		if err := x.Check(0, x.size); !errors.Is(err, syscall.EIO) || !errors.Is(err, ErrCorrupt) {
			t.Errorf("sealed %t: %v", sealed, err)
		}
		s.file = failing{s.file.(failing).File, syscall.ENOMEM} // says nothing about the data
		if err := x.Check(0, x.size); !errors.Is(err, syscall.ENOMEM) || errors.Is(err, ErrCorrupt) {
			t.Errorf("sealed %t: %v", sealed, err)
		}
		s.file = s.file.(failing).File
		for _, size := range []int64{x.size - 1, last.pos, all[3].pos, 0} {
			if err := s.file.Truncate(size); err != nil {
				t.Fatal(err)
			}
			if got := wantCorruption(t, x.Check(0, x.size), s, all, x.size-1); got.Hi != x.size || got.Lo > size || got.Next != s.Next() {
				t.Errorf("sealed %t, truncated to %d of %d: %+v", sealed, size, x.size, got)
			}
		}
		release(t, s)
	}
}

// failing is a file that cannot be read.
type failing struct {
	disk.File
	err error
}

func (f failing) ReadAt([]byte, int64) (int, error) { return 0, f.err }

// Sums are taken under the lock and checked without it, during appends and Seal. Run it with -race.
func TestCheckDuringAppends(t *testing.T) {
	checkLeaks(t)
	rng := testenv.Rand(t)
	d := disk.NewMem()
	s, _ := sized(t, d, "/d", 10)
	var mu sync.Mutex
	var readers sync.WaitGroup
	done := make(chan struct{})
	for r := range uint64(3) {
		s.Acquire()
		readers.Go(func() {
			defer func() { _ = s.Release() }()
			rng := rand.New(rand.NewPCG(1, r))
			for checks := 0; ; checks++ {
				mu.Lock()
				x := s.Sums()
				mu.Unlock()
				lo := rng.Int64N(x.size)
				if err := errors.Join(x.Check(lo, lo+rng.Int64N(100_000)), x.CheckCold(lo, x.size)); err != nil {
					t.Error(err)
					return
				}
				select {
				case <-done:
					return
				default:
				}
			}
		})
	}
	for i := range 400 {
		var b batch.Builder
		b.Add(time.UnixMilli(int64(i)), nil, make([]byte, rng.IntN(3000)))
		one := b.Batch()
		one.Stamp(s.Next(), 5)
		if err := s.Write([][]byte{one}, s.Size()); err != nil {
			t.Fatal(err)
		}
		mu.Lock()
		s.Append(one, int64(len(one)))
		mu.Unlock()
	}
	if err := s.Seal(d, &mu, logID, farEnd, nil); err != nil {
		t.Error(err)
	}
	close(done)
	readers.Wait()
	release(t, s)
}

// Check does not allocate in steady state, with or without batched reads.
func TestCheckAllocatesNothing(t *testing.T) {
	checkLeaks(t)
	dir := t.TempDir()
	for name, d := range map[string]disk.FS{"mem": disk.NewMem(), "os": disk.OS{}} {
		for _, sealed := range []bool{false, true} {
			s, _ := sized(t, d, path.Join(dir, fmt.Sprint(name, sealed)), 100, 90_000, 200, 300, 400_000, 600_000, 10)
			if sealed {
				sealIt(t, s)
			}
			for what, f := range map[string]func() error{
				"Check":     func() error { return s.Sums().Check(0, s.size) },
				"CheckCold": func() error { return s.Sums().CheckCold(1000, 700_000) },
			} {
				if err := f(); err != nil {
					t.Fatal(err)
				}
				if n := testing.AllocsPerRun(50, func() {
					if err := f(); err != nil {
						t.Error(err)
					}
				}); n >= 1 && !testenv.Race { // the race detector makes sync.Pool drop items
					t.Errorf("%s, sealed %t: %s allocates %.1f times", name, sealed, what, n)
				}
			}
			release(t, s)
		}
	}
}

// FuzzRestore feeds arbitrary index and prefix sums to Restore. Whatever it accepts must be checkable and must
// round-trip.
func FuzzRestore(f *testing.F) {
	d := disk.NewMem()
	s, _ := sized(f, d, "/d", 100, 70_000, 200, 30_000, 90_000, 500)
	size, next := s.Size(), s.Next()
	f.Add(s.AppendIndex(nil))
	f.Add(s.AppendIndex(nil)[:90])
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := Open(d, "/d", 300, 4096)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.Release() }()
		rest, err := s.Restore(b, size, next)
		if err != nil {
			return
		}
		_, sums, err := index.ParseHeap(b, 300, size, next)
		if again := append(s.prefixes.append(nil), rest...); err != nil || !slices.Equal(again, sums) {
			t.Error("round trip changed the prefix sums")
		}
		for _, r := range [][2]int64{{0, size}, {70_000, 70_001}, {size - 1, size}} {
			if err := s.Sums().Check(r[0], r[1]); err != nil && !errors.Is(err, ErrCorrupt) {
				t.Error(err)
			}
		}
	})
}

// BenchmarkCheck measures verification of bytes in the page cache.
func BenchmarkCheck(b *testing.B) {
	testenv.Heavy(b)
	for _, sealed := range []bool{false, true} {
		for _, record := range []int{1 << 10, 16 << 10, 1 << 20} {
			s, _ := sized(b, disk.OS{}, b.TempDir(), slices.Repeat([]int{record}, 16<<20/record)...)
			if sealed {
				sealIt(b, s)
			}
			x := s.Sums()
			if err := x.CheckCold(0, x.size); err != nil {
				b.Fatal(err)
			}
			for _, n := range []int64{64 << 10, 1 << 20} {
				for what, f := range map[string]func(lo, hi int64) error{"Check": x.Check, "CheckCold": x.CheckCold} {
					b.Run(fmt.Sprintf("%s/sealed=%t/record=%d/read=%d", what, sealed, record, n), func(b *testing.B) {
						b.SetBytes(n)
						b.ReportAllocs()
						for i := int64(0); b.Loop(); i++ {
							lo := i % (15 << 20 / n) * n
							if err := f(lo, lo+n); err != nil {
								b.Fatal(err)
							}
						}
					})
				}
			}
			release(b, s)
		}
	}
}

// BenchmarkAppend measures making a batch readable.
func BenchmarkAppend(b *testing.B) {
	d := disk.NewMem()
	s, all := sized(b, d, "/d", 16<<10)
	one := all[0].Batch
	for b.Loop() {
		if s.size > 1<<30 {
			s.size, s.heap, s.prefixes = 0, open(nil, nil, "", 300, 4096).heap, prefixes{}
			one.Stamp(300, 1)
		}
		one.Stamp(one.NextOffset(), 1)
		s.Append(one, int64(len(one)))
	}
	release(b, s)
}
