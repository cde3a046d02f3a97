package logdir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/index"
	"github.com/streambus/streambus/engine/internal/seal"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/txn"
)

// Listing is what the file names in a log's directory say.
type Listing struct {
	Segments []batch.Offset // their base offsets, in order
	Sealed   []batch.Offset // those that have a seal file, valid or not
	Repaired []batch.Offset // those whose seal `log repair` has renamed
	Swapping bool           // a compaction has committed a swap and not finished it
}

// DamagedSuffix is added to the name of a file that `log repair` takes out of use.
const DamagedSuffix = ".damaged"

var numbered = regexp.MustCompile(`^\d+\.[a-z]+(\.swap)?$`)

// IsNumbered reports whether a name consists of a number and a suffix, as those of a segment's files do. Files such as
// broker.log are someone else's.
func IsNumbered(name string) bool { return numbered.MatchString(name) }

// List reads the directory. Errors: ErrCorrupt for a .log with an invalid number, I/O errors.
func (f Dir) List() (l Listing, err error) {
	entries, err := f.FS.ReadDir(f.Path)
	if err != nil {
		return l, err
	}
	for _, e := range entries {
		name, damaged := strings.CutSuffix(e.Name, DamagedSuffix)
		digits, suffix := strings.TrimSuffix(name, path.Ext(name)), path.Ext(name)
		n, err := strconv.ParseInt(digits, 10, 64)
		valid := err == nil && n >= 0 && segment.Name(batch.Offset(n)) == digits+segment.Suffix
		switch {
		case damaged && suffix == seal.Suffix && valid:
			l.Repaired = append(l.Repaired, batch.Offset(n))
		case !IsNumbered(e.Name): // someone else's, or no segment's
		case suffix == segment.Suffix && !valid:
			return l, fmt.Errorf("%w: %s is not a valid segment name; move the file out of the directory",
				fault.ErrCorrupt, path.Join(f.Path, e.Name))
		case suffix == segment.Suffix:
			l.Segments = append(l.Segments, batch.Offset(n))
		case suffix == seal.Suffix && valid:
			l.Sealed = append(l.Sealed, batch.Offset(n))
		case strings.HasSuffix(e.Name, segment.Suffix+swapSuffix):
			l.Swapping = true
		}
	}
	slices.Sort(l.Segments)
	slices.Sort(l.Sealed)
	return l, nil
}

// HasSeal reports whether a segment has a seal file.
func (l Listing) HasSeal(base batch.Offset) bool {
	_, found := slices.BinarySearch(l.Sealed, base)
	return found
}

// Segments returns the base offsets of the directory's segments, in order.
func (f Dir) Segments() ([]batch.Offset, error) {
	l, err := f.List()
	return l.Segments, err
}

// indexLayouts says where the entries of each index have an offset of their segment.
var indexLayouts = []struct {
	suffix string
	size   int64
	offset func(base batch.Offset, entry []byte) batch.Offset
}{
	{index.OffsetSuffix, 8, func(base batch.Offset, e []byte) batch.Offset { return base + batch.Offset(binary.BigEndian.Uint32(e)) }},
	{index.TimeSuffix, 12, func(base batch.Offset, e []byte) batch.Offset {
		return base + batch.Offset(binary.BigEndian.Uint32(e[8:]))
	}},
	{txn.Suffix, 34, func(_ batch.Offset, e []byte) batch.Offset { return batch.Offset(binary.BigEndian.Uint64(e[18:])) }},
}

// Indexed returns the path of an index of a segment whose last entry has an offset in [lo, hi), and that offset. The path
// is "" if there is none. It does not verify the indexes.
func (f Dir) Indexed(base, lo, hi batch.Offset) (name string, offset batch.Offset, err error) {
	for _, x := range indexLayouts {
		name = strings.TrimSuffix(f.File(base), segment.Suffix) + x.suffix
		entry, err := lastEntry(f.FS, name, x.size)
		if err != nil {
			return "", 0, err
		}
		if entry == nil {
			continue
		}
		if offset = x.offset(base, entry); lo <= offset && offset < hi {
			return name, offset, nil
		}
	}
	return "", 0, nil
}

// lastEntry returns the last whole entry of a file, or nil if the file has none or is missing.
func lastEntry(fsys disk.FS, name string, entrySize int64) ([]byte, error) {
	file, err := fsys.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // read-only
	size, err := file.Size()
	if err != nil || size < entrySize {
		return nil, err
	}
	entry := make([]byte, entrySize)
	return entry, disk.ReadFull(file, entry, (size/entrySize-1)*entrySize)
}
