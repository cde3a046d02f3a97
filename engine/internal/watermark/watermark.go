// Package watermark is the checkpoint of the high watermarks of replicated logs: its file format, and the rule by which
// an entry applies to a recovered log. It does no I/O.
//
// The file DIR/checkpoint.hwm, little-endian, is replaced as a whole:
//
//	 0  8  magic   "SBHIGHW1"
//	 8  4  crc     CRC-32C of bytes [12, end)
//	12  …  an entry, 20 bytes:  0 8 log id · 8 8 high watermark · 16 4 leader epoch of the last record below it
//
// An entry whose log id has the top bit set says that the log may have lost its tail. In place of the high watermark it has the
// reason, a Mark, and its epoch is 0. A release that knows no reasons takes every such log for suspect, which is the safe reading.
//
// It is only a lower bound. If it is missing, corrupt or stale, records are hidden until the ISR confirms them again.
package watermark

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/epochs"
)

const (
	magic      = "SBHIGHW1"
	headerSize = 12
	entrySize  = 20

	// MaxBytes bounds the file, at three million logs.
	MaxBytes = 64 << 20

	// markBit is the bit of Entry.Log that makes the entry a Mark.
	markBit = 1 << 63
)

// Mark is a reason why a log may lack records at its end.
type Mark int64

// The marks.
const (
	Suspect Mark = 0 // it may have lost flushed records
	Holding Mark = 1 // it may have reported unflushed records as held
)

// On returns the entry that puts the mark on a log.
func (m Mark) On(log uint64) Entry { return Entry{Log: log | markBit, High: batch.Offset(m)} }

// Mark is the inverse of Mark.On. ok is false for the entry of a high watermark.
func (e Entry) Mark() (m Mark, log uint64, ok bool) {
	return Mark(e.High), e.Log &^ markBit, e.Log&markBit != 0
}

// ErrCorrupt means that the bytes are not a high watermark checkpoint.
var ErrCorrupt = errors.New("corrupt high watermark checkpoint")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Entry says that a log's records below High were committed.
type Entry struct {
	Log   uint64
	High  batch.Offset
	Epoch batch.Epoch // of the record before High
}

// Of returns the entry for a log's high watermark. ok is false if the log has no record below it.
func Of(log uint64, high batch.Offset, history *epochs.History) (e Entry, ok bool) {
	before := history.Before(high)
	if len(before) == 0 {
		return e, false
	}
	return Entry{Log: log, High: high, Epoch: before[len(before)-1].Epoch}, true
}

// Committed returns how much of a log the entry proves committed; 0 if nothing.
//
// The log may have lost its tail, or been truncated and refilled, since the entry was written, even by a release that
// does not know this file. Two logs that have a record of the same epoch at the same offset are equal up to there, so
// the entry holds as far as the log still has records of the entry's epoch.
func (e Entry) Committed(history *epochs.History, end batch.Offset) batch.Offset {
	if same, ok := Of(e.Log, min(e.High, end), history); ok && same.Epoch == e.Epoch {
		return same.High
	}
	return 0
}

// Encode returns the file's content.
func Encode(entries []Entry) []byte {
	b := make([]byte, headerSize, headerSize+len(entries)*entrySize)
	copy(b, magic)
	for _, e := range entries {
		b = binary.LittleEndian.AppendUint64(b, e.Log)
		b = binary.LittleEndian.AppendUint64(b, uint64(e.High))
		b = binary.LittleEndian.AppendUint32(b, uint32(e.Epoch))
	}
	binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[headerSize:], castagnoli))
	return b
}

// Parse decodes what Encode wrote. Its memory is bounded by the input. Error: ErrCorrupt.
func Parse(b []byte) ([]Entry, error) {
	if len(b) < headerSize || string(b[:8]) != magic || (len(b)-headerSize)%entrySize != 0 {
		return nil, fmt.Errorf("%w: wrong magic or length (%d bytes)", ErrCorrupt, len(b))
	}
	if binary.LittleEndian.Uint32(b[8:]) != crc32.Checksum(b[headerSize:], castagnoli) {
		return nil, fmt.Errorf("%w: wrong checksum", ErrCorrupt)
	}
	entries := make([]Entry, 0, len(b)/entrySize)
	for b = b[headerSize:]; len(b) > 0; b = b[entrySize:] {
		entries = append(entries, Entry{
			Log:   binary.LittleEndian.Uint64(b),
			High:  batch.Offset(binary.LittleEndian.Uint64(b[8:])),
			Epoch: batch.Epoch(binary.LittleEndian.Uint32(b[16:])),
		})
	}
	return entries, nil
}
