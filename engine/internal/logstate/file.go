package logstate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/epochs"
)

// The snapshot files in a log's directory.
const (
	SnapshotFile      = "recap"       // the state at the end of the log
	StartSnapshotFile = "recap.first" // the state derived from records below the first segment
)

// ErrCorrupt means that the data is not a valid snapshot of this log.
var ErrCorrupt = errors.New("invalid state snapshot")

const (
	magic        = "SBRECAP3"
	header       = 64
	epochSize    = 12
	maxBytes     = 256 << 20
	unsealedSize = 20
)

// A snapshot is stored in LOG/recap or LOG/recap.first. The file is little-endian and replaced atomically:
//
//	 0  8  magic     "SBRECAP3"
//	 8  4  crc       CRC-32C of bytes [12, end)
//	12  4  cuts      number of times the log has been truncated
//	16  8  log       log ID
//	24  8  segment   base offset of the active segment
//	32  8  position  bytes of that segment that the snapshot covers
//	40  8  next      offset after the last covered record
//	48  8  lastPos   position of the last covered batch, or -1
//	56  4  lastCRC   CRC of that batch; the segment must still match it
//	60  4  epochs    number of epoch entries
//	64  …  each epoch, 12 bytes:  0 4 epoch · 4 8 first offset
//	 …  …  the index (internal/index, Heap) and the prefix sums (internal/segment, prefixes)
//	 …  …  the producers (internal/producer)
//	 …  …  the transactions (internal/txn, Table)
//	 0  4  segments  number of unsealed segments; the active segment is last
//	   then for each:
//	    0  8  base
//	    8  8  size      in bytes
//	   16  4  prefixes  batch.PrefixSum of its batches; the index is used only if this matches
//	   20  …  its aborted transactions (internal/txn, Index)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Point is the position in a log at which a snapshot was taken.
type Point struct {
	Log         uint64
	Truncations uint32
	Segment     batch.Offset
	Position    int64
	Next        batch.Offset
	LastPos     int64
	LastCRC     uint32
}

// body is a snapshot with only its Point and epochs decoded.
type body struct {
	Point
	epochs []epochs.Entry
	rest   []byte // the index and everything after it
}

// append encodes everything except rest, which the caller appends before it calls putCRC.
func (r *body) append(dst []byte) []byte {
	dst = append(dst, magic...)
	dst = append(dst, 0, 0, 0, 0)
	dst = binary.LittleEndian.AppendUint32(dst, r.Truncations)
	dst = binary.LittleEndian.AppendUint64(dst, r.Log)
	for _, v := range []int64{int64(r.Segment), r.Position, int64(r.Next), r.LastPos} {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(v))
	}
	dst = binary.LittleEndian.AppendUint32(dst, r.LastCRC)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(r.epochs)))
	for _, e := range r.epochs {
		dst = binary.LittleEndian.AppendUint32(dst, uint32(e.Epoch))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(e.Start))
	}
	return dst
}

// putCRC stores the checksum in a complete snapshot.
func putCRC(b []byte) { binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli)) }

// parseBody decodes a snapshot; rest aliases b. Error: ErrCorrupt.
func parseBody(b []byte) (*body, error) {
	if len(b) < header || string(b[:8]) != magic || crc32.Checksum(b[12:], castagnoli) != binary.LittleEndian.Uint32(b[8:]) {
		return nil, fmt.Errorf("%w: missing header or checksum mismatch in %d bytes", ErrCorrupt, len(b))
	}
	r := &body{Point: Point{
		Truncations: binary.LittleEndian.Uint32(b[12:]), Log: binary.LittleEndian.Uint64(b[16:]),
		Segment: batch.Offset(binary.LittleEndian.Uint64(b[24:])), Position: int64(binary.LittleEndian.Uint64(b[32:])),
		Next: batch.Offset(binary.LittleEndian.Uint64(b[40:])), LastPos: int64(binary.LittleEndian.Uint64(b[48:])),
		LastCRC: binary.LittleEndian.Uint32(b[56:]),
	}}
	n := int(binary.LittleEndian.Uint32(b[60:]))
	b = b[header:]
	if n > len(b)/epochSize || r.Position < 0 || r.LastPos < -1 || r.LastPos >= max(r.Position, 1) {
		return nil, fmt.Errorf("%w: %d epochs in %d bytes, position %d, last batch at %d", ErrCorrupt, n, len(b), r.Position, r.LastPos)
	}
	for range n {
		r.epochs = append(r.epochs, epochs.Entry{Epoch: batch.Epoch(binary.LittleEndian.Uint32(b)),
			Start: batch.Offset(binary.LittleEndian.Uint64(b[4:]))})
		b = b[epochSize:]
	}
	r.rest = b
	return r, nil
}

// Read loads a snapshot file. Errors: ErrCorrupt, fs.ErrNotExist, I/O errors.
func Read(d disk.FS, name string) (*Snapshot, error) {
	b, err := disk.ReadFile(d, name, maxBytes)
	if errors.Is(err, disk.ErrOversized) {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	} else if err != nil {
		return nil, err
	}
	r, err := Parse(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return r, nil
}

// Write replaces the file without an fsync. After a crash it may be old, new or invalid.
func Write(d disk.FS, name string, b []byte) error {
	tmp := name + ".tmp"
	if err := d.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := d.Create(tmp)
	if err != nil {
		return err
	}
	err = f.WriteVec([][]byte{b}, 0)
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return errors.Join(err, d.Remove(tmp))
	}
	return d.Rename(tmp, name)
}
