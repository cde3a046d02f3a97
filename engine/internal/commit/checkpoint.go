package commit

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

var errUnexpectedEOF = io.ErrUnexpectedEOF

// Checkpoint records where commit log replay starts, and how much of each log is durable in its segments.
//
// It is stored in DIR/checkpoint, little-endian, and replaced atomically (write a temporary file, sync, rename, sync
// the directory):
//
//	 0  8  magic    "SBCHKPT3"
//	 8  4  crc      CRC-32C of bytes [12, end), then of [0, 8)
//	12  4  logs     number of logs
//	16  8  lsn      replay starts here
//	24  8  nextLog  first unused log ID
//	32  4  flags    bit 0: clean shutdown; nothing follows lsn
//	36  4  file     sequence of the newest commit log file in use, plus 1; 0 if there is none
//	40  …  for each log, 72 bytes, its name and its rolled segments:
//	           0  8  id
//	           8  8  start     log start offset
//	          16  8  end       offset after the last durable record
//	          24  8  segment   base offset of the segment that contains end
//	          32  4  position  bytes of that segment below end
//	          36  4  name      length of the name
//	          40  8  lsn       this entry covers all frames below it, and possibly later ones
//	          48  4  cuts      number of times the log has been truncated
//	          52  4  flags     bit 0: unlogged; complete batches that are not in the commit log may follow end
//	                           bit 1: truncating; data after end was truncated and must be removed
//	                           bit 2: compacted; offsets may have gaps
//	                           bit 3: placing; padding and the batches of one torn frame may follow end
//	                           bit 4: held; recovery found damage after end that no power cut explains
//	                           bit 5: unflushed; the log was unlogged at a crash that the broker has yet to record
//	                           bits 8 to 31: initial sync (InitialSyncTag)
//	                           Older releases ignore bits 4 to 31, and write 0
//	          56  8  cleaned   where the last compaction ended
//	          64  4  prefixes  batch.PrefixSum of that segment's batches below position
//	          68  4  rolled    number of earlier segments that are not sealed yet
//	          72  …  name
//	           …  …  rolled segments, 12 bytes each:  0 8 base offset · 8 4 batch.PrefixSum of all its batches
type Checkpoint struct {
	LSN     LSN
	NextLog uint64
	Clean   bool
	File    uint32 // sequence of the newest commit log file in use, plus 1 (wrapping); 0 if there is none
	Logs    []LogState
}

// LogState is the state of one log at a checkpoint.
type LogState struct {
	ID          uint64
	Name        string
	Start, End  batch.Offset
	Segment     batch.Offset
	Position    int64  // < 2^31
	Prefix      uint32 // batch.PrefixSum over the batches of Segment below Position
	Rolled      []Chain
	LSN         LSN
	Truncations uint32
	Unlogged    bool
	Truncating  bool
	Compacted   bool
	Placing     bool
	Held        bool
	Unflushed   bool
	Cleaned     batch.Offset
	InitialSync uint32 // InitialSyncTag of a replica in initial sync; 0 if the log is not known to be one
}

// InitialSyncTag encodes, in 24 bits, the leader epoch in which a replica began its initial sync.
func InitialSyncTag(epoch batch.Epoch) uint32 { return uint32(epoch)%(1<<24-1) + 1 }

// Accepts reports whether a batch with this base offset may come next. A gap is valid only if compaction removed the
// offsets, here or on the leader.
func (s *LogState) Accepts(base batch.Offset) bool {
	return base == s.End || (base > s.End && s.Compacted)
}

// Chain is the checksum of all batch headers of a rolled segment. Until the segment is sealed, only the checkpoint
// stores it.
type Chain struct {
	Base   batch.Offset // the segment's base offset
	Prefix uint32       // batch.PrefixSum
}

const (
	checkpointMagic  = "SBCHKPT3"
	olderCheckpoint  = "SBCHKPT2"
	checkpointHeader = 40
	logStateSize     = 72
	chainSize        = 12
	maxName          = 255
	maxCheckpoint    = 1 << 30
)

// Append encodes the checkpoint.
func (c *Checkpoint) Append(dst []byte) []byte {
	at := len(dst)
	dst = append(dst, checkpointMagic...)
	dst = append(dst, 0, 0, 0, 0) // crc
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(c.Logs)))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(c.LSN))
	dst = binary.LittleEndian.AppendUint64(dst, c.NextLog)
	dst = binary.LittleEndian.AppendUint32(dst, asBit(c.Clean))
	dst = binary.LittleEndian.AppendUint32(dst, c.File)

	for _, l := range c.Logs {
		dst = binary.LittleEndian.AppendUint64(dst, l.ID)
		dst = binary.LittleEndian.AppendUint64(dst, uint64(l.Start))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(l.End))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(l.Segment))
		dst = binary.LittleEndian.AppendUint32(dst, uint32(l.Position))
		dst = binary.LittleEndian.AppendUint32(dst, uint32(len(l.Name)))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(l.LSN))
		dst = binary.LittleEndian.AppendUint32(dst, l.Truncations)
		dst = binary.LittleEndian.AppendUint32(dst,
			asBit(l.Unlogged)|asBit(l.Truncating)<<1|asBit(l.Compacted)<<2|asBit(l.Placing)<<3|asBit(l.Held)<<4|
				asBit(l.Unflushed)<<5|l.InitialSync<<8)
		dst = binary.LittleEndian.AppendUint64(dst, uint64(l.Cleaned))
		dst = binary.LittleEndian.AppendUint32(dst, l.Prefix)
		dst = binary.LittleEndian.AppendUint32(dst, uint32(len(l.Rolled)))
		dst = append(dst, l.Name...)
		for _, r := range l.Rolled {
			dst = binary.LittleEndian.AppendUint64(dst, uint64(r.Base))
			dst = binary.LittleEndian.AppendUint32(dst, r.Prefix)
		}
	}

	binary.LittleEndian.PutUint32(dst[at+8:], checkpointCRC(dst[at:]))
	return dst
}

// checkpointCRC covers every byte except the CRC field.
func checkpointCRC(b []byte) uint32 {
	return crc32.Update(crc32.Checksum(b[12:], castagnoli), castagnoli, b[:8])
}

func asBit(b bool) uint32 {
	if b {
		return 1
	}
	return 0
}

// ParseCheckpoint decodes the output of Append. Errors: ErrCorrupt, or a different error for an intact checkpoint in an
// older format.
func ParseCheckpoint(b []byte) (*Checkpoint, error) {
	if len(b) < checkpointHeader {
		return nil, fmt.Errorf("%w: not a checkpoint", ErrCorrupt)
	}
	crc := binary.LittleEndian.Uint32(b[8:])
	switch magic := string(b[:8]); {
	// The older format's checksum excludes the magic. A match proves that the file has that format, and not a
	// flipped bit.
	case magic == olderCheckpoint && crc32.Checksum(b[12:], castagnoli) == crc:
		return nil, fmt.Errorf("checkpoint has the older format %s; this release reads %s", olderCheckpoint, checkpointMagic)
	case magic != checkpointMagic:
		return nil, fmt.Errorf("%w: not a checkpoint", ErrCorrupt)
	case checkpointCRC(b) != crc:
		return nil, fmt.Errorf("%w: checkpoint checksum mismatch", ErrCorrupt)
	}

	n := int(binary.LittleEndian.Uint32(b[12:]))
	c := &Checkpoint{
		LSN:     LSN(binary.LittleEndian.Uint64(b[16:])),
		NextLog: binary.LittleEndian.Uint64(b[24:]),
		Clean:   binary.LittleEndian.Uint32(b[32:])&1 != 0,
		File:    binary.LittleEndian.Uint32(b[36:]),
	}

	b = b[checkpointHeader:]
	if n > len(b)/logStateSize {
		return nil, fmt.Errorf("%w: checkpoint claims %d logs in %d bytes", ErrCorrupt, n, len(b))
	}
	c.Logs = make([]LogState, 0, n)
	for range n {
		l, rest, ok := parseLogState(b)
		if !ok {
			return nil, fmt.Errorf("%w: checkpoint has a truncated log entry", ErrCorrupt)
		}
		c.Logs = append(c.Logs, l)
		b = rest
	}
	if len(b) != 0 {
		return nil, fmt.Errorf("%w: %d bytes after the checkpoint's last log", ErrCorrupt, len(b))
	}
	return c, nil
}

func parseLogState(b []byte) (l LogState, rest []byte, ok bool) {
	if len(b) < logStateSize {
		return l, nil, false
	}

	l = LogState{
		ID:          binary.LittleEndian.Uint64(b),
		Start:       batch.Offset(binary.LittleEndian.Uint64(b[8:])),
		End:         batch.Offset(binary.LittleEndian.Uint64(b[16:])),
		Segment:     batch.Offset(binary.LittleEndian.Uint64(b[24:])),
		Position:    int64(binary.LittleEndian.Uint32(b[32:])),
		LSN:         LSN(binary.LittleEndian.Uint64(b[40:])),
		Truncations: binary.LittleEndian.Uint32(b[48:]),
		Unlogged:    binary.LittleEndian.Uint32(b[52:])&1 != 0,
		Truncating:  binary.LittleEndian.Uint32(b[52:])&2 != 0,
		Compacted:   binary.LittleEndian.Uint32(b[52:])&4 != 0,
		Placing:     binary.LittleEndian.Uint32(b[52:])&8 != 0,
		Held:        binary.LittleEndian.Uint32(b[52:])&16 != 0,
		Unflushed:   binary.LittleEndian.Uint32(b[52:])&32 != 0,
		Cleaned:     batch.Offset(binary.LittleEndian.Uint64(b[56:])),
		Prefix:      binary.LittleEndian.Uint32(b[64:]),
		InitialSync: binary.LittleEndian.Uint32(b[52:]) >> 8,
	}

	n, rolled := int64(binary.LittleEndian.Uint32(b[36:])), int64(binary.LittleEndian.Uint32(b[68:]))
	b = b[logStateSize:]
	if n > maxName || n+rolled*chainSize > int64(len(b)) {
		return l, nil, false
	}
	l.Name = string(b[:n])
	b = b[n:]
	for range rolled {
		l.Rolled = append(l.Rolled, Chain{batch.Offset(binary.LittleEndian.Uint64(b)), binary.LittleEndian.Uint32(b[8:])})
		b = b[chainSize:]
	}
	return l, b, true
}

// ReadCheckpoint loads a checkpoint file, with its amendment. Errors: fs.ErrNotExist, ErrCorrupt, I/O errors.
func ReadCheckpoint(d disk.FS, name string) (*Checkpoint, error) {
	b, err := disk.ReadFile(d, name, maxCheckpoint)
	if errors.Is(err, disk.ErrOversized) {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	} else if err != nil {
		return nil, err
	}
	c, marked, err := parseMarked(b)
	if marked {
		err = c.readAmendment(d, name+AmendmentSuffix)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return c, nil
}

// WriteCheckpoint replaces the file durably.
func WriteCheckpoint(d disk.FS, name string, c *Checkpoint) error {
	return ReplaceFile(d, name, c.Append(nil))
}

// ReplaceFile replaces a small file atomically and durably. A crash at any moment leaves the complete old or new
// content.
func ReplaceFile(d disk.FS, name string, content []byte) error {
	if err := disk.ReplaceFile(d, name, content); err != nil {
		return err
	}
	return d.SyncDir(path.Dir(name))
}
