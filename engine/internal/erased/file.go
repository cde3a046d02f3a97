package erased

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/streambus/streambus/engine/batch"
)

// A record is stored in LOG/erased. The file is little-endian, and replaced atomically and durably:
//
//	 0  8  magic      "SBERASE1"
//	 8  4  crc        CRC-32C of bytes [12, end)
//	12  4  epoch      Source.Epoch
//	16  8  log        log ID
//	24  8  compacted
//	32  8  deletes
//	40  8  producers
//	48  8  removals
//	56  8  source     Source.Removals
//	64  8  required
//	72  1  stale      0 or 1
//	73  …  name       of the log, which identifies a copy that was set aside
const (
	magic      = "SBERASE1"
	headerSize = 73

	// MaxBytes bounds the file: a log's name has at most 255 bytes.
	MaxBytes = headerSize + 255
)

// ErrCorrupt means that the bytes are not a record.
var ErrCorrupt = errors.New("corrupt record of what compaction has erased")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// File is a record, and the log that it belongs to.
type File struct {
	Record
	Log  uint64
	Name string
}

// Encode returns the file's content.
func (f File) Encode() []byte {
	b := append(make([]byte, 0, headerSize+len(f.Name)), magic+"\x00\x00\x00\x00"...)
	b = binary.LittleEndian.AppendUint32(b, uint32(f.Source.Epoch))
	b = binary.LittleEndian.AppendUint64(b, f.Log)
	for _, v := range []int64{int64(f.Compacted), int64(f.Deletes), int64(f.Producers), f.Removals, f.Source.Removals, int64(f.Required)} {
		b = binary.LittleEndian.AppendUint64(b, uint64(v))
	}
	stale := byte(0)
	if f.Stale {
		stale = 1
	}
	b = append(append(b, stale), f.Name...)
	binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
	return b
}

// Parse decodes what Encode wrote. It allocates only the name. Error: ErrCorrupt.
func Parse(b []byte) (File, error) {
	if len(b) < headerSize || len(b) > MaxBytes || string(b[:8]) != magic {
		return File{}, fmt.Errorf("%w: wrong magic or length (%d bytes)", ErrCorrupt, len(b))
	}
	if binary.LittleEndian.Uint32(b[8:]) != crc32.Checksum(b[12:], castagnoli) {
		return File{}, fmt.Errorf("%w: wrong checksum", ErrCorrupt)
	}
	at := func(pos int) batch.Offset { return batch.Offset(binary.LittleEndian.Uint64(b[pos:])) }
	r := Record{
		Offsets: Offsets{Compacted: at(24), Deletes: at(32), Producers: at(40)}, Removals: int64(at(48)),
		Source:   Source{Epoch: batch.Epoch(binary.LittleEndian.Uint32(b[12:])), Removals: int64(at(56))},
		Required: at(64), Stale: b[72] == 1,
	}
	if min(r.Compacted, r.Deletes, r.Producers, r.Required) < 0 || b[72] > 1 {
		return File{}, fmt.Errorf("%w: invalid values %+v", ErrCorrupt, r)
	}
	return File{Record: r, Log: binary.LittleEndian.Uint64(b[16:]), Name: string(b[headerSize:])}, nil
}
