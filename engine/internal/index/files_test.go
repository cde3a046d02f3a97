package index

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

func TestOpenRejectsCorruption(t *testing.T) {
	checkLeaks(t)
	rng := testenv.Rand(t)
	var d *disk.Mem
	var size int64
	var next batch.Offset
	var sums Sums
	for times := 0; times < 3; { // the cases below need at least three time entries
		d = disk.NewMem()
		var all []placed
		all, size = log(rng, 300)
		next = all[len(all)-1].NextOffset()
		var x *Files
		_, x, sums = both(t, d, "/", all, size, 500)
		_, times = x.Len()
	}
	whole := map[string][]byte{}
	for _, suffix := range []string{OffsetSuffix, TimeSuffix} {
		whole[suffix], _ = readAll(d, fileName("/", base, suffix), 1<<30)
	}
	put := func(change func(map[string][]byte)) disk.FS {
		files := map[string][]byte{OffsetSuffix: slices.Clone(whole[OffsetSuffix]), TimeSuffix: slices.Clone(whole[TimeSuffix])}
		change(files)
		d := disk.NewMem()
		for suffix, b := range files {
			write(t, d, fileName("/", base, suffix), b)
		}
		return d
	}
	swap := func(b []byte, width int) { // the first entry and the last
		last := slices.Clone(b[len(b)-width:])
		copy(b[len(b)-width:], b[:width])
		copy(b, last)
	}
	for what, change := range map[string]func(map[string][]byte){
		"half an entry of .index":       func(f map[string][]byte) { f[OffsetSuffix] = f[OffsetSuffix][:len(f[OffsetSuffix])-4] },
		"half an entry of .timeindex":   func(f map[string][]byte) { f[TimeSuffix] = append(f[TimeSuffix], 1) },
		"more entries than batches":     func(f map[string][]byte) { f[OffsetSuffix] = make([]byte, 8*(size/61+1)) },
		"an offset before the base":     func(f map[string][]byte) { f[OffsetSuffix][0] = 0x80 },
		"an offset beyond the end":      func(f map[string][]byte) { f[OffsetSuffix][len(f[OffsetSuffix])-8] = 0x70 },
		"a position beyond the end":     func(f map[string][]byte) { f[OffsetSuffix][len(f[OffsetSuffix])-4] = 0x70 },
		"a negative position":           func(f map[string][]byte) { f[OffsetSuffix][4] = 0x80 },
		"decreasing entries":            func(f map[string][]byte) { swap(f[OffsetSuffix], 8) },
		"decreasing times":              func(f map[string][]byte) { swap(f[TimeSuffix], 12) },
		"a negative time":               func(f map[string][]byte) { f[TimeSuffix][0] = 0x80 },
		"a time's offset beyond":        func(f map[string][]byte) { f[TimeSuffix][len(f[TimeSuffix])-4] = 0x70 },
		"nothing but zeros":             func(f map[string][]byte) { clear(f[OffsetSuffix]) },
		"nothing but zeros, time index": func(f map[string][]byte) { clear(f[TimeSuffix]) },
	} {
		for _, b := range []Bounds{{size, next, nil}, {size, next, &sums}} {
			for _, d := range []disk.FS{put(change), unmappable{put(change)}} {
				if _, err := Open(d, "/", base, b); !errors.Is(err, ErrCorrupt) {
					t.Errorf("%s (sums %t): %v", what, b.Sums != nil, err)
				}
			}
		}
	}
	for suffix := range whole { // the checksums detect any flip and any truncation
		for i := range whole[suffix] {
			flip := put(func(f map[string][]byte) { f[suffix][i] ^= 1 << (i % 8) })
			if _, err := Open(flip, "/", base, Bounds{size, next, &sums}); !errors.Is(err, ErrCorrupt) {
				t.Fatalf("byte %d of %s changed: %v", i, suffix, err)
			}
		}
		if _, err := Open(put(func(f map[string][]byte) { f[suffix] = nil }), "/", base,
			Bounds{size, next, &sums}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("an empty %s: %v", suffix, err)
		}
		one := put(func(map[string][]byte) {})
		if err := one.Remove(fileName("/", base, suffix)); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(one, "/", base, Bounds{size, next, nil}); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("no %s: %v", suffix, err)
		}
	}
}

func write(t testing.TB, d disk.FS, name string, b []byte) {
	t.Helper()
	f, err := d.Create(name)
	if err == nil {
		err = errors.Join(f.WriteVec([][]byte{b}, 0), f.Sync(), f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// An index is empty for a segment of one batch, or of batches without timestamps.
func TestAnEmptyIndex(t *testing.T) {
	checkLeaks(t)
	for name, d := range map[string]disk.FS{"os": disk.OS{}, "mem": disk.NewMem()} {
		dir := t.TempDir()
		if err := d.MkdirAll(dir); err != nil {
			t.Fatal(name, err)
		}
		h, x, _ := both(t, d, dir, nil, 0, 0)
		for _, f := range []func(Index) (int64, error){
			func(x Index) (int64, error) { return x.FloorOffset(base + 7) },
			func(x Index) (int64, error) { return x.FloorPosition(99) },
			func(x Index) (int64, error) { return x.FloorTime(99) },
		} {
			a, aerr := f(h)
			b, berr := f(x)
			if a != 0 || b != 0 || aerr != nil || berr != nil {
				t.Error(name, a, aerr, b, berr)
			}
		}
	}
}

// Truncating a mapped file violates disk.M1, but must not kill the process.
func TestAFaultIsAnError(t *testing.T) {
	checkLeaks(t)
	dir := t.TempDir()
	all, size := log(testenv.Rand(t), 1000)
	_, x, _ := both(t, disk.OS{}, dir, all, size, 1)
	for _, suffix := range []string{OffsetSuffix, TimeSuffix} {
		f, err := disk.OS{}.Open(fileName(dir, base, suffix))
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f.Truncate(0), f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	for i, f := range []func() (int64, error){
		func() (int64, error) { return x.FloorOffset(base + 1000) },
		func() (int64, error) { return x.FloorPosition(size - 1) },
		func() (int64, error) { return x.FloorTime(500) },
		func() (int64, error) { pos, _, err := x.NextPosition(size / 2); return pos, err },
	} {
		if pos, err := f(); pos != 0 || !errors.Is(err, disk.ErrFault) {
			t.Errorf("lookup %d: %d, %v", i, pos, err)
		}
	}
}

// At the kernel's mapping limit the files are read instead. Other errors are returned.
func TestMappingLimit(t *testing.T) {
	checkLeaks(t)
	d := disk.NewMem()
	all, size := log(testenv.Rand(t), 100)
	_, _, sums := both(t, d, "/", all, size, 300)
	b := Bounds{size, all[len(all)-1].NextOffset(), &sums}
	fail := func(op disk.Op, err error) disk.FS {
		return disk.Inject(d, func(o disk.Op, name string) error {
			if o == op && strings.HasSuffix(name, TimeSuffix) {
				return err
			}
			return nil
		})
	}
	x, err := Open(fail("map", syscall.ENOMEM), "/", base, b)
	if err != nil || x.Mapped() {
		t.Fatal("ENOMEM:", err)
	}
	if pos, err := x.FloorPosition(size / 2); err != nil || pos == 0 {
		t.Error(pos, err)
	}
	if err := x.Close(); err != nil {
		t.Error(err)
	}
	if _, err := Open(fail("map", syscall.EIO), "/", base, b); !errors.Is(err, syscall.EIO) || errors.Is(err, ErrCorrupt) {
		t.Error("EIO:", err)
	}
}

// FuzzOpen opens arbitrary index files. No floor may lie outside the segment.
func FuzzOpen(f *testing.F) {
	d := disk.NewMem()
	all, size := log(rand.New(rand.NewPCG(1, 2)), 50)
	_, _, _ = both(f, d, "/", all, size, 300)
	offsets, _ := readAll(d, offsetName("/", base), 1<<20)
	times, _ := readAll(d, timeName("/", base), 1<<20)
	f.Add(offsets, times)
	f.Add(offsets[:16], times[:12])
	f.Add(make([]byte, 64), make([]byte, 24))
	f.Add([]byte{}, []byte{1})
	f.Fuzz(func(t *testing.T, offsets, times []byte) {
		d := disk.NewMem()
		write(t, d, offsetName("/", base), offsets)
		write(t, d, timeName("/", base), times)
		x, err := Open(d, "/", base, Bounds{Size: size, Next: all[len(all)-1].NextOffset()})
		if err != nil {
			if !errors.Is(err, ErrCorrupt) {
				t.Fatal(err)
			}
			return
		}
		for v := int64(-100); v < size+100; v += 53 {
			for i, f := range []func(int64) (int64, error){
				func(v int64) (int64, error) { return x.FloorOffset(base + batch.Offset(v)) }, x.FloorPosition, x.FloorTime,
				func(v int64) (int64, error) { pos, _, err := x.NextPosition(v); return pos, err },
			} {
				pos, err := f(v)
				if pos < 0 || pos >= size || err != nil && (pos != 0 || !errors.Is(err, ErrCorrupt)) {
					t.Fatalf("lookup %d of %d: %d, %v", i, v, pos, err)
				}
			}
		}
		if err := x.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// The disk changes a mapped page after Open has verified it (I1, I5).
func TestLookupsAvoidEntriesThatChanged(t *testing.T) {
	checkLeaks(t)
	rng, dir := testenv.Rand(t), t.TempDir()
	all, size := log(rng, 300)
	starts := map[int64]bool{}
	for i, p := range all {
		var b batch.Builder
		b.Add(time.UnixMilli(int64(10*i+1)), nil, nil) // every batch gets a time entry
		all[i].Batch, starts[p.pos] = b.Batch(), true
		all[i].Stamp(p.BaseOffset(), 1)
	}
	_, x, _ := both(t, disk.OS{}, dir, all, size, 1)
	check := func(suffix string, at int64, mask byte) {
		name := fileName(dir, base, suffix)
		f, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		whole, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		at %= int64(len(whole))
		if _, err := f.WriteAt([]byte{whole[at] ^ mask}, at); err != nil {
			t.Fatal(err)
		}
		for _, p := range all {
			byOffset, err1 := x.FloorOffset(p.BaseOffset())
			byTime, err2 := x.FloorTime(p.MaxTimestamp())
			byPosition, err3 := x.FloorPosition(p.pos)
			next, ok, err4 := x.NextPosition(p.pos)
			if err := errors.Join(err1, err2, err3, err4); err != nil || max(byOffset, byTime, byPosition) > p.pos ||
				!starts[byOffset] || !starts[byTime] || !starts[byPosition] || ok && (next < p.pos || !starts[next]) {
				t.Fatalf("byte %d of %s changed: the batch at %d has floors %d, %d and %d, and next position %d: %v",
					at, name, p.pos, byOffset, byTime, byPosition, next, err)
			}
		}
		if _, err := f.WriteAt(whole[at:at+1], at); errors.Join(err, f.Close()) != nil {
			t.Fatal("cannot restore the index:", err)
		}
	}
	for range 100 {
		check([]string{OffsetSuffix, TimeSuffix}[rng.IntN(2)], rng.Int64(), 1<<rng.IntN(8))
	}
	entries, _ := x.Len()
	for i := range int64(entries) { // a huge offset or position misleads a binary search
		check(OffsetSuffix, i*offsetEntry, 0x40)
		check(OffsetSuffix, i*offsetEntry+4, 0x40)
	}
}
