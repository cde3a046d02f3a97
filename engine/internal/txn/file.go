package txn

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// A sealed segment's %020d.txnindex holds only its entries, in Kafka's layout, so kafka-dump-log can read it. A segment
// without entries has no file. The seal stores its Sum, because a wrong entry would hide or expose records.

// Suffix is the suffix of a transaction index's file name.
const Suffix = ".txnindex"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Sum is the entry count and checksum of a file. The zero Sum means no entries.
type Sum struct {
	Entries uint32
	CRC     uint32 // CRC-32C of the whole file
}

// Size returns the length of the file in bytes; 0 means that there is no file.
func (s Sum) Size() int64 { return int64(s.Entries) * entrySize }

// Bounds describes a sealed segment. A file that does not fit it is corrupt.
type Bounds struct {
	Size int64        // bytes of the .log
	Next batch.Offset // offset after the last record
	Sum  *Sum         // expected checksum; if nil, only the structure is checked
}

// Name is the path of the file of the segment that begins at base.
func Name(dir string, base batch.Offset) string {
	return path.Join(dir, fmt.Sprintf("%020d%s", base, Suffix))
}

// WriteFile atomically writes a segment's file, or removes it if there are no entries. The caller must sync the
// directory. Errors: I/O errors.
func WriteFile(d disk.FS, dir string, base batch.Offset, entries []Aborted) (Sum, error) {
	name := Name(dir, base)
	if len(entries) == 0 {
		for _, n := range []string{name, name + disk.TmpSuffix} {
			if err := d.Remove(n); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return Sum{}, err
			}
		}
		return Sum{}, nil
	}
	b := appendEntries(make([]byte, 0, len(entries)*entrySize), entries)
	if err := disk.ReplaceFile(d, name, b); err != nil {
		return Sum{}, err
	}
	return sumOf(b), nil
}

func sumOf(b []byte) Sum {
	return Sum{Entries: uint32(len(b) / entrySize), CRC: crc32.Checksum(b, castagnoli)}
}

// ReadFile reads a segment's file into the heap, at 32 bytes per entry. A missing file means no entries, unless b.Sum
// says otherwise. Errors: ErrCorrupt (rebuild from the batches), I/O errors.
func ReadFile(d disk.FS, dir string, base batch.Offset, b Bounds) (Index, error) {
	name := Name(dir, base)
	raw, err := disk.ReadFile(d, name, b.Size/batch.HeaderSize*entrySize) // each entry needs a marker batch in the .log
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case errors.Is(err, disk.ErrOversized), errors.Is(err, io.ErrUnexpectedEOF):
		return Index{}, fmt.Errorf("%w: %w", ErrCorrupt, err)
	case err != nil:
		return Index{}, err
	}
	if got := sumOf(raw); b.Sum != nil && got != *b.Sum {
		return Index{}, fmt.Errorf("%w: %s does not match the seal: %+v, want %+v", ErrCorrupt, name, got, *b.Sum)
	}
	x, err := parseEntries(raw, base, b.Next)
	if err != nil {
		return Index{}, fmt.Errorf("%s: %w", name, err)
	}
	return x, nil
}
