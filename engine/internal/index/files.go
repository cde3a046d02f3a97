package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sort"
	"syscall"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// Bounds describes a sealed segment. An index that does not fit it is corrupt.
type Bounds struct {
	Size int64        // bytes of the .log, below 2^31
	Next batch.Offset // offset after the last record
	Sums *Sums        // expected checksums; if nil, only the structure is checked
}

// Files is the index of a sealed segment. It is safe for concurrent use until Close.
type Files struct {
	base           batch.Offset
	size           int64
	offsets, times content
}

// content holds one file: mapped in m, or copied to b if mapping is not possible.
type content struct {
	m    *disk.Mapping
	b    []byte
	n    int // entries
	name string

	entry int      // bytes in one entry
	sums  []uint32 // one checksum for every sumEntries entries, as Open found them
}

// sumEntries is how many entries share a checksum. The kernel may evict a mapped page and load it again from a disk
// that has changed it since Open, and a floor beyond its target would make a reader skip records.
const sumEntries = 64

// sum computes the checksum that covers entry i. Call it only under disk.Guard.
func (c *content) sum(i int) uint32 {
	first := i - i%sumEntries
	return crc32.Checksum(c.bytes()[first*c.entry:min(first+sumEntries, c.n)*c.entry], castagnoli)
}

// intact reports whether entry i is unchanged since Open, or does not exist. Call it only under disk.Guard.
func (c *content) intact(i int) bool { return i < 0 || i >= c.n || c.sum(i) == c.sums[i/sumEntries] }

// takeSums records all checksums. Call it only under disk.Guard.
func (c *content) takeSums() {
	c.sums = make([]uint32, (c.n+sumEntries-1)/sumEntries)
	for i := range c.sums {
		c.sums[i] = c.sum(i * sumEntries)
	}
}

func (c *content) bytes() []byte {
	if c.m != nil {
		return c.m.Bytes()
	}
	return c.b
}

// Open maps a segment's index files and validates their length, the order and bounds of the first and last entries,
// and, with b.Sums, every byte. Mapping populates the pages, so the checks need no further reads.
//
// If the FS cannot map, or the budget of mappings is used up, the files are read into the heap. Errors: ErrCorrupt
// (rebuild the index), fs.ErrNotExist, I/O errors.
func Open(d disk.FS, dir string, base batch.Offset, b Bounds) (*Files, error) {
	x := &Files{base: base, size: b.Size}
	err := x.offsets.load(d, offsetName(dir, base), offsetEntry, maxEntries(b.Size))
	if err == nil {
		err = x.times.load(d, timeName(dir, base), timeEntry, maxEntries(b.Size)+1)
	}
	if err == nil {
		err = x.check(b)
	}
	if err != nil {
		return nil, errors.Join(err, x.Close())
	}
	return x, nil
}

// maxEntries bounds the index of a .log of size bytes: at most one entry per batch header.
func maxEntries(size int64) int64 { return size / batch.HeaderSize }

func (c *content) load(d disk.FS, name string, entry, limit int64) error {
	c.name = name
	m, err := disk.Map(d, name)
	switch {
	case err == nil:
		c.m = m
	case errors.Is(err, disk.ErrTooLarge):
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	case errors.Is(err, errors.ErrUnsupported), errors.Is(err, syscall.ENOMEM):
		if c.b, err = readAll(d, name, entry*limit); err != nil {
			return err
		}
	default:
		return err
	}
	size := int64(len(c.bytes()))
	if size%entry != 0 || size/entry > limit {
		return fmt.Errorf("%w: %s has %d bytes: want a multiple of %d, at most %d", ErrCorrupt, name, size, entry, entry*limit)
	}
	c.n, c.entry = int(size/entry), int(entry)
	return nil
}

// readAll reads a whole file of at most limit bytes.
func readAll(d disk.FS, name string, limit int64) ([]byte, error) {
	b, err := disk.ReadFile(d, name, limit)
	if errors.Is(err, disk.ErrOversized) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return b, err
}

// check validates the files against the segment.
func (x *Files) check(b Bounds) (err error) {
	var bad error
	err = disk.Guard(func() { // the closure's result is valid only if nothing faulted
		x.offsets.takeSums()
		x.times.takeSums()
		bad = x.checkShape(b)
		if bad == nil && b.Sums != nil {
			bad = x.checkSums(*b.Sums)
		}
	})
	if err != nil {
		return fmt.Errorf("%w: %s: %w", ErrCorrupt, x.offsets.name, err)
	}
	return bad
}

func (x *Files) checkShape(b Bounds) error {
	if n := x.offsets.n; n > 0 {
		first, last := x.last(0), x.last(n-1)
		if first < x.base || first >= last && n > 1 || last >= b.Next {
			return fmt.Errorf("%w: %s covers offsets %d to %d, but the segment holds [%d, %d)",
				ErrCorrupt, x.offsets.name, first, last, x.base, b.Next)
		}
		if from, to := x.pos(0), x.pos(n-1); from <= 0 || from >= to && n > 1 || to > b.Size-batch.HeaderSize {
			return fmt.Errorf("%w: %s covers bytes %d to %d, but the segment has %d", ErrCorrupt, x.offsets.name, from, to, b.Size)
		}
	}
	if n := x.times.n; n > 0 {
		first, last := x.newestLast(0), x.newestLast(n-1)
		if first < x.base || first >= last && n > 1 || last >= b.Next {
			return fmt.Errorf("%w: %s covers offsets %d to %d, but the segment holds [%d, %d)", ErrCorrupt, x.times.name,
				first, last, x.base, b.Next)
		}
		if from, to := x.newest(0), x.newest(n-1); from <= NoTime || from >= to && n > 1 {
			return fmt.Errorf("%w: %s has invalid timestamps %d to %d", ErrCorrupt, x.times.name, from, to)
		}
	}
	return nil
}

func (x *Files) checkSums(want Sums) error {
	got := Sums{
		Offsets: uint32(x.offsets.n), OffsetsCRC: crc32.Checksum(x.offsets.bytes(), castagnoli),
		Times: uint32(x.times.n), TimesCRC: crc32.Checksum(x.times.bytes(), castagnoli),
	}
	if got != want {
		return fmt.Errorf("%w: %s and %s do not match the seal: %+v, want %+v",
			ErrCorrupt, x.offsets.name, x.times.name, got, want)
	}
	return nil
}

// Len is the number of entries of the .index and the .timeindex.
func (x *Files) Len() (offsets, times int) { return x.offsets.n, x.times.n }

// Mapped reports whether the files are mapped rather than copied to the heap.
func (x *Files) Mapped() bool { return x.offsets.m != nil && x.times.m != nil }

// Close unmaps the files. No lookup may follow.
func (x *Files) Close() (err error) {
	for _, c := range []*content{&x.offsets, &x.times} {
		if c.m != nil {
			err = errors.Join(err, c.m.Close())
		}
	}
	return err
}

// last, pos, newest and newestLast read the fields of entry i. Call them only under disk.Guard.

func (x *Files) last(i int) batch.Offset {
	return x.base + batch.Offset(int32(binary.BigEndian.Uint32(x.offsets.bytes()[i*offsetEntry:])))
}

func (x *Files) pos(i int) int64 {
	return int64(int32(binary.BigEndian.Uint32(x.offsets.bytes()[i*offsetEntry+4:])))
}

func (x *Files) newest(i int) int64 {
	return int64(binary.BigEndian.Uint64(x.times.bytes()[i*timeEntry:]))
}

func (x *Files) newestLast(i int) batch.Offset {
	return x.base + batch.Offset(int32(binary.BigEndian.Uint32(x.times.bytes()[i*timeEntry+8:])))
}

// FloorOffset implements Index. Errors: disk.ErrFault, ErrCorrupt.
func (x *Files) FloorOffset(offset batch.Offset) (pos int64, err error) {
	err = disk.Guard(func() { pos = x.floorOffset(offset) })
	return x.checked(pos, err)
}

// FloorPosition implements Index. Errors: disk.ErrFault, ErrCorrupt.
func (x *Files) FloorPosition(pos int64) (floor int64, err error) {
	err = disk.Guard(func() { floor = x.floor(func(i int) bool { return x.pos(i) > pos }) })
	return x.checked(floor, err)
}

// FloorTime implements Index. Errors: disk.ErrFault, ErrCorrupt.
func (x *Files) FloorTime(ms int64) (pos int64, err error) {
	err = disk.Guard(func() { pos = x.floorTime(ms) })
	return x.checked(pos, err)
}

// NextPosition is the position of the first indexed batch that begins at or after pos; ok is false when there is none.
// It skips corrupt entries. Errors: disk.ErrFault, ErrCorrupt.
func (x *Files) NextPosition(pos int64) (next int64, ok bool, err error) {
	err = disk.Guard(func() {
		// A corrupt entry can end a search early, so search again after it.
		for from := 0; from < x.offsets.n && !ok; {
			i := from + sort.Search(x.offsets.n-from, func(i int) bool { return x.pos(from+i) >= pos })
			ok = i < x.offsets.n && x.offsets.intact(i)
			if ok {
				next = x.pos(i)
			}
			from = i - i%sumEntries + sumEntries
		}
	})
	next, err = x.checked(next, err)
	return next, ok && err == nil, err
}

// Ceiling is Heap.Ceiling. If entries are corrupt or unreadable, it returns a later intact one, or none.
func (x *Files) Ceiling(offset batch.Offset, pos int64) (e Entry, ok bool) {
	err := disk.Guard(func() {
		i := sort.Search(x.offsets.n, func(i int) bool { return x.last(i) >= offset && x.pos(i) >= pos })
		ok = i < x.offsets.n && x.offsets.intact(i)
		if ok {
			e = Entry{x.last(i), x.pos(i)}
		}
	})
	_, err = x.checked(e.Pos, err)
	return e, ok && err == nil
}

func (x *Files) floorOffset(offset batch.Offset) int64 {
	return x.floor(func(i int) bool { return x.last(i) > offset })
}

// floorTime finds the first time entry at or after ms. It was written with the first index entry at or after the batch
// that it names, so the index entry before that batch's last offset is the last one that only older batches precede.
func (x *Files) floorTime(ms int64) int64 {
	if ms <= NoTime {
		return 0
	}
	i := sort.Search(x.times.n, func(i int) bool { return x.newest(i) >= ms })
	if !x.times.intact(i-1) || !x.times.intact(i) {
		return 0
	}
	if i == x.times.n { // all batches are older
		return x.floor(func(int) bool { return false })
	}
	return x.floorOffset(x.newestLast(i) - 1)
}

// floor is the position of an intact entry that is not beyond the target: the last one, unless entries are corrupt.
func (x *Files) floor(beyond func(i int) bool) int64 {
	for n := x.offsets.n; ; {
		i := sort.Search(n, beyond) - 1
		if i < 0 {
			return 0
		}
		if x.offsets.intact(i) {
			return x.pos(i)
		}
		n = i - i%sumEntries
	}
}

// checked rejects a position outside the segment. Open without Sums does not validate the inner entries.
func (x *Files) checked(pos int64, err error) (int64, error) {
	if err != nil {
		return 0, fmt.Errorf("%s: %w", x.offsets.name, err)
	}
	if pos < 0 || pos >= x.size && pos > 0 {
		return 0, fmt.Errorf("%w: %s points to byte %d of %d", ErrCorrupt, x.offsets.name, pos, x.size)
	}
	return pos, nil
}
