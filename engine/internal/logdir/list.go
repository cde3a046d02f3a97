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
)

// Listing is what the file names in a log's directory say.
type Listing struct {
	Segments []batch.Offset // their base offsets, in order
	Sealed   []batch.Offset // those that have a seal file, valid or not
	Swapping bool           // a compaction has committed a swap and not finished it
}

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
		digits, suffix := strings.TrimSuffix(e.Name, path.Ext(e.Name)), path.Ext(e.Name)
		n, err := strconv.ParseInt(digits, 10, 64)
		valid := err == nil && n >= 0 && segment.Name(batch.Offset(n)) == digits+segment.Suffix
		switch {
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

// LastIndexed returns the position of the last batch that a segment's offset index lists, or -1 if there is none. It
// does not verify the index.
func (f Dir) LastIndexed(base batch.Offset) (int64, error) {
	const entrySize = 8
	file, err := f.FS.Open(strings.TrimSuffix(f.File(base), segment.Suffix) + index.OffsetSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return -1, nil
	} else if err != nil {
		return -1, err
	}
	defer func() { _ = file.Close() }() // read-only
	size, err := file.Size()
	if err != nil || size < entrySize || size%entrySize != 0 {
		return -1, err
	}
	var entry [entrySize]byte
	if err := disk.ReadFull(file, entry[:], size-entrySize); err != nil {
		return -1, err
	}
	return int64(binary.BigEndian.Uint32(entry[4:])), nil
}
