package commit

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// Files are named DIR/commit/%020d.commit by sequence number. Each is preallocated and zero-filled once (fill.go), and is
// recycled by renaming it to a later sequence once a checkpoint covers it. Files may differ in size (growth.go).
// The first page is the file header:
//
//	 0  8  magic       "SBCOMMIT"
//	 8  4  version     3 if frames may use kind 4 and flags; otherwise 2
//	12  4  crc         CRC-32C of bytes [16, 48), then of [0, 12)
//	16  8  sequence
//	24  8  generation  random, and new for each use of the file, so that neither a stale frame nor
//	                   client data can pass for a current frame
//	32  8  start       LSN of byte PageSize of this file
//	40  8  size        file size in bytes
//
// One frame follows for each group. Frames are page-aligned, so no write touches a page that holds durable bytes:
//
//	 0  4  magic       "SBFR"
//	 4  4  crc         CRC-32C of bytes [8, 48 + 48 x entries): the header and the table, not the payload
//	 8  8  generation  same as the file's
//	16  8  lsn         of this frame's first byte
//	24  8  durable     every frame below this LSN was flushed before this one was written
//	32  8  payload     bytes after the table
//	40  4  entries     0 for a mark
//	44  4  rotate      1 in a mark if the log continues in the next file; otherwise 0
//	48  …  the table, 48 bytes per entry:
//	           0  1  kind      1 batch, 2 drop, 3 trim, 4 placed batch
//	           1  1  flags     bit 0: later frames may place batches of this log
//	           2  2  zero
//	           4  4  epoch     leader epoch    ┐
//	           8  8  base      base offset     │ these protect the batch's first 21 bytes, and its own CRC
//	          16  4  size      batch size      │ protects the rest (for a trim, base is the new start offset)
//	          20  4  crc       batch CRC       ┘
//	          24  8  log       log ID
//	          32  8  segment   base offset of the batch's segment
//	          40  8  position  of the batch in that segment
//	 …  …  the batches, back to back
//
// The payload of a placed batch is its 61-byte header; size is then 61, and crc is the CRC-32C of those bytes.
//
// A mark is a frame header with no entries or payload. It ends the log and states that all frames below durable were
// flushed, so that a corrupt last frame is not mistaken for a torn write. An idle committer writes one within
// markDelay, unsynced, at the position of the next frame, which later overwrites it. A crash is harmless: the mark's 48
// bytes lie in one sector, which is written atomically (disk.D2). The sector then holds its old content, the mark, or
// the start of the next frame, and that frame is not acknowledged until all of its sectors are flushed.
//
// Before the first frame is written to the next file, a rotation mark is flushed in the current one, so that recovery
// detects a missing file. Frames never use the last page, so the mark always fits.
//
// All integers are little-endian (batches keep their own byte order). An LSN is a byte address that increases across
// all files: a file of size s covers [start, start + s - PageSize).

// LSN is a log sequence number: a byte address in the commit log.
type LSN uint64

// These constants are part of the on-disk format and must not change.
const (
	fileMagic      = "SBCOMMIT"
	fileVersion    = 2
	placingVersion = 3
	placedKind     = 4
	announceFlag   = 1
	fileHeader     = 48
	frameMagic     = "SBFR"
	frameHeader    = 48
	entrySize      = 48
	maxEntries     = 1 << 16
	maxFramePay    = 1 << 31
	minFileBytes   = 64 << 10
)

// Kind is the type of an entry.
type Kind uint8

// The kinds of entries.
const (
	Append Kind = 1 // a batch was appended to a log
	Drop   Kind = 2 // a log was removed
	Trim   Kind = 3 // a log's start was moved to Offset
)

// ErrCorrupt means that flushed data in the commit log is corrupt.
var ErrCorrupt = errors.New("commit log is corrupt")

// ErrTorn is what Replay's apply returns, having applied nothing, for a frame whose Unconfirmed batches are not all in
// their segments.
var ErrTorn = errors.New("the last frame is torn")

// MaxPlaced is the maximum number of bytes that one frame places for one log. Recovery truncates no more than that, so
// it must not change.
const MaxPlaced = 32 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Entry is an operation to make durable. The commit log borrows Batch until Target.Flushed or Target.Failed.
type Entry struct {
	Kind     Kind
	Log      uint64
	Segment  batch.Offset // base offset of the batch's segment
	Position int64        // byte position of the batch in that segment
	Batch    batch.Batch  // Append only; already stamped
	Offset   batch.Offset // Trim only
	Ref      any          // for the caller's use; not stored
	Owner    Owner        // owns Batch's memory; not stored
	Received bool         // a follower has fetched the batch; not stored

	// Target.Write sets these on an Append if Options.Placing allows it.
	Placed   bool // the batch is in its segment. In Replay, Batch is only its header
	Announce bool // later frames may place batches of this log

	Unconfirmed bool // set by Replay: the batch is placed, and nothing proves that its flush completed (C7)
}

// Size is the length of the whole batch.
func (e *Entry) Size() int64 {
	if !e.Placed {
		return int64(len(e.Batch))
	}
	size, _ := batch.SizeOf(e.Batch) // parseEntry has checked it
	return size
}

// payload returns the part of the batch that the frame stores.
func (e *Entry) payload() []byte {
	if e.Placed {
		return e.Batch[:batch.HeaderSize]
	}
	return e.Batch
}

// Owner owns the memory of a borrowed batch. The commit log only passes it along.
type Owner interface{ Release() }

// header is a file's first page.
type header struct {
	sequence, generation uint64
	start                LSN
	size                 int64
	placing              bool // version 3
}

func (h header) append(dst []byte) []byte {
	at := len(dst)
	dst = append(dst, make([]byte, fileHeader)...)
	b := dst[at:]
	copy(b, fileMagic)
	binary.LittleEndian.PutUint32(b[8:], fileVersion)
	if h.placing {
		binary.LittleEndian.PutUint32(b[8:], placingVersion)
	}
	binary.LittleEndian.PutUint64(b[16:], h.sequence)
	binary.LittleEndian.PutUint64(b[24:], h.generation)
	binary.LittleEndian.PutUint64(b[32:], uint64(h.start))
	binary.LittleEndian.PutUint64(b[40:], uint64(h.size))
	binary.LittleEndian.PutUint32(b[12:], headerCRC(b))
	return dst
}

// headerCRC covers every header byte except the CRC field.
func headerCRC(b []byte) uint32 {
	return crc32.Update(crc32.Checksum(b[16:fileHeader], castagnoli), castagnoli, b[:12])
}

// parseHeader decodes a file header. Errors: ErrCorrupt, or a different error for an intact header of an unsupported
// version.
func parseHeader(b []byte) (h header, err error) {
	if len(b) < fileHeader || string(b[:8]) != fileMagic {
		return h, fmt.Errorf("%w: no file header", ErrCorrupt)
	}

	v, crc := binary.LittleEndian.Uint32(b[8:]), binary.LittleEndian.Uint32(b[12:])
	// The checksum of version 1 excludes the version field.
	older := v == 1 && crc32.Checksum(b[16:fileHeader], castagnoli) == crc
	switch good := headerCRC(b) == crc; {
	case older, good && v != fileVersion && v != placingVersion:
		return h, fmt.Errorf("commit log file has unsupported version %d; this release reads %d and %d", v, fileVersion, placingVersion)
	case !good:
		return h, fmt.Errorf("%w: file header checksum mismatch", ErrCorrupt)
	}

	h.placing = v == placingVersion
	h.sequence = binary.LittleEndian.Uint64(b[16:])
	h.generation = binary.LittleEndian.Uint64(b[24:])
	h.start = LSN(binary.LittleEndian.Uint64(b[32:]))
	h.size = int64(binary.LittleEndian.Uint64(b[40:]))
	if h.size < minFileBytes || h.size%disk.PageSize != 0 {
		return h, fmt.Errorf("%w: file header claims a size of %d", ErrCorrupt, h.size)
	}
	return h, nil
}

// end is the LSN after the file's last byte.
func (h header) end() LSN { return h.start + LSN(h.size-disk.PageSize) }

// position converts an LSN to a file position.
func (h header) position(at LSN) int64 { return int64(at-h.start) + disk.PageSize }

// frame is a parsed frame header.
type frame struct {
	lsn, durable LSN
	payload      int64
	entries      int
	rotate       bool
}

// mark reports whether the frame is a mark.
func (f frame) mark() bool { return f.entries == 0 }

// size is the length of the whole frame in bytes.
func (f frame) size() int64 { return frameHeader + int64(f.entries)*entrySize + f.payload }

// end is the LSN at which the next frame begins.
func (f frame) end() LSN { return LSN(disk.PageUp(int64(f.lsn) + f.size())) }

// frameSize is the length of a frame for the group, before padding.
func frameSize(group []Entry) int64 {
	f := frame{entries: len(group)}
	for i := range group {
		f.payload += int64(len(group[i].payload()))
	}
	return f.size()
}

// appendMark appends a mark at lsn, the position of the next frame. Everything below durable, which is at most lsn, is
// flushed. rotate means that the next frame goes to the next file instead.
func appendMark(dst []byte, generation uint64, lsn, durable LSN, rotate bool) []byte {
	at := len(dst)
	dst = appendFrame(dst, nil, generation, lsn, durable)
	if rotate {
		binary.LittleEndian.PutUint32(dst[at+44:], 1)
		binary.LittleEndian.PutUint32(dst[at+4:], crc32.Checksum(dst[at+8:], castagnoli))
	}
	return dst
}

// appendFrame appends a frame's header and table. The caller writes the batches after them.
func appendFrame(dst []byte, group []Entry, generation uint64, lsn, durable LSN) []byte {
	at := len(dst)
	dst = append(dst, frameMagic...)
	dst = append(dst, 0, 0, 0, 0) // crc
	dst = binary.LittleEndian.AppendUint64(dst, generation)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(lsn))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(durable))

	var payload int64
	for i := range group {
		payload += int64(len(group[i].payload()))
	}
	dst = binary.LittleEndian.AppendUint64(dst, uint64(payload))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(group)))
	dst = append(dst, 0, 0, 0, 0)

	for i := range group {
		dst = group[i].append(dst)
	}
	binary.LittleEndian.PutUint32(dst[at+4:], crc32.Checksum(dst[at+8:], castagnoli))
	return dst
}

func (e *Entry) append(dst []byte) []byte {
	base := e.Offset
	var epoch batch.Epoch
	var crc uint32
	if len(e.Batch) > 0 {
		base, epoch, crc = e.Batch.BaseOffset(), e.Batch.LeaderEpoch(), e.Batch.CRC()
	}
	kind := byte(e.Kind)
	if e.Placed {
		kind, crc = placedKind, crc32.Checksum(e.payload(), castagnoli)
	}
	dst = append(dst, kind, byte(asBit(e.Announce))*announceFlag, 0, 0)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(epoch))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(base))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(e.payload())))
	dst = binary.LittleEndian.AppendUint32(dst, crc)
	dst = binary.LittleEndian.AppendUint64(dst, e.Log)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(e.Segment))
	return binary.LittleEndian.AppendUint64(dst, uint64(e.Position))
}

// parseFrame parses the frame header at the start of b. ok is false unless it has this generation and LSN. A mark is
// fully verified here; parseEntries verifies other frames.
func parseFrame(b []byte, generation uint64, at LSN) (f frame, ok bool) {
	if len(b) < frameHeader || string(b[:4]) != frameMagic || binary.LittleEndian.Uint64(b[8:]) != generation {
		return f, false
	}

	f.lsn = LSN(binary.LittleEndian.Uint64(b[16:]))
	f.durable = LSN(binary.LittleEndian.Uint64(b[24:]))
	pay := binary.LittleEndian.Uint64(b[32:])
	n := binary.LittleEndian.Uint32(b[40:])
	if f.lsn != at || f.durable > at || pay > maxFramePay || n > maxEntries {
		return f, false
	}
	f.payload, f.entries = int64(pay), int(n)

	if f.mark() {
		rotate := binary.LittleEndian.Uint32(b[44:])
		f.rotate = rotate == 1
		return f, pay == 0 && rotate <= 1 && crc32.Checksum(b[8:frameHeader], castagnoli) == binary.LittleEndian.Uint32(b[4:])
	}
	return f, true
}

// parseEntries parses the table and payload of a frame, and appends entries that alias b to dst. ok is false if any
// byte is wrong: the frame's CRC covers the table, and the table and each batch's CRC cover the batches. The entries
// are then those that are intact.
func parseEntries(dst []Entry, b []byte, f frame) (entries []Entry, ok bool) {
	if int64(len(b)) < f.size() {
		return dst, false
	}
	table := frameHeader + f.entries*entrySize
	if crc32.Checksum(b[8:table], castagnoli) != binary.LittleEndian.Uint32(b[4:]) {
		return dst, false
	}

	rest, ok := b[table:f.size()], true
	for i := range f.entries {
		e, after, intact := parseEntry(b[frameHeader+i*entrySize:][:entrySize], rest)
		rest = after
		ok = ok && intact
		if intact {
			dst = append(dst, e)
		}
	}
	return dst, ok && len(rest) == 0
}

// parseEntry parses the table entry t, and takes its batch from the start of payload. rest is the payload of the
// later entries. ok is false if the entry and its batch disagree, or the batch is corrupt.
func parseEntry(t, payload []byte) (e Entry, rest []byte, ok bool) {
	size := int64(binary.LittleEndian.Uint32(t[16:]))
	if size > int64(len(payload)) {
		return e, nil, false
	}

	e = Entry{
		Kind:     Kind(t[0]),
		Announce: t[1]&announceFlag != 0,
		Log:      binary.LittleEndian.Uint64(t[24:]),
		Segment:  batch.Offset(binary.LittleEndian.Uint64(t[32:])),
		Position: int64(binary.LittleEndian.Uint64(t[40:])),
	}
	if size == 0 && (e.Kind == Drop || e.Kind == Trim) {
		e.Offset = batch.Offset(binary.LittleEndian.Uint64(t[8:]))
		return e, payload, e.Offset >= 0
	}

	// A placed batch has only its header here, and the table holds the checksum of that header.
	if e.Kind == placedKind {
		e.Kind = Append
		e.Placed = true
		e.Batch = payload[:size]
		_, err := batch.SizeOf(e.Batch)
		matches := crc32.Checksum(e.Batch, castagnoli) == binary.LittleEndian.Uint32(t[20:])
		return e, payload[size:], size == batch.HeaderSize && err == nil && matches && e.Position >= 0
	}

	// A batch's CRC omits its first fields, so they are compared with the table, which the frame's CRC covers.
	b, err := batch.First(payload[:size])
	if e.Kind != Append || err != nil || int64(len(b)) != size {
		return e, payload[size:], false
	}
	e.Batch = b
	matches := b.BaseOffset() == batch.Offset(binary.LittleEndian.Uint64(t[8:])) &&
		b.LeaderEpoch() == batch.Epoch(binary.LittleEndian.Uint32(t[4:])) &&
		b.CRC() == binary.LittleEndian.Uint32(t[20:])
	return e, payload[size:], matches && b.ComputeCRC() == b.CRC() && e.Position >= 0
}
