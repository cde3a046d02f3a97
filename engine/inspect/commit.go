package inspect

import (
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// The commit log format; see engine/internal/commit/frame.go.
const (
	commitSuffix = ".commit"
	spareSuffix  = ".spare"
	commitMagic  = "SBCOMMIT"
	commitVer    = 2
	placingVer   = 3
	commitHeader = 48
	frameMagic   = "SBFR"
	frameHeader  = 48
	entrySize    = 48
	maxEntries   = 1 << 16
	maxPayload   = 1 << 31
	minCommit    = 64 << 10
)

const (
	kindAppend = 1
	kindDrop   = 2
	kindTrim   = 3
	kindPlaced = 4
)

// commitFile is a file of the commit log being read.
type commitFile struct {
	*run
	*window
	seq, generation, start uint64
	bytes                  int64  // the file's size according to its header
	tab                    []byte // header and table of one frame
}

func (c *commitFile) end() uint64              { return c.start + uint64(c.bytes-disk.PageSize) }
func (c *commitFile) position(at uint64) int64 { return int64(at-c.start) + disk.PageSize }

// frame is a frame's header.
type frame struct {
	pos          int64
	lsn, durable uint64
	payload      int64
	entries      int
	crc          uint32
	rotate       bool // in a mark: the log continues in the next file
}

// mark reports whether f is a mark: an empty frame that states that everything below durable was flushed.
func (f frame) mark() bool { return f.entries == 0 }

func (f frame) table() int64 { return frameHeader + int64(f.entries)*entrySize }
func (f frame) size() int64  { return f.table() + f.payload }
func (f frame) next() uint64 {
	return (f.lsn + uint64(f.size()) + disk.PageSize - 1) &^ uint64(disk.PageSize-1)
}

// entry is one entry of a frame's table.
type entry struct {
	kind     byte
	epoch    batch.Epoch
	base     batch.Offset
	size     int64
	crc      uint32
	log      uint64
	segment  batch.Offset
	position int64
	next     batch.Offset // offset after the batch
	header   batch.Batch  // of a placed batch
}

// replay is the state of a pass over the frames. each receives the entries of intact frames.
type replay struct {
	from  uint64        // frames below are covered by the checkpoint
	clean bool          // clean shutdown: nothing follows from
	prev  *filePosition // the previous file, or nil
	each  func(f frame, e entry) error
}

// filePosition is the end of a file's frames.
type filePosition struct {
	file     string
	sequence uint64
	pos      int64  // where the next frame would begin
	lsn      uint64 // the LSN at pos
}

// replayOf returns the replay state from a data directory's checkpoint, for a file or directory that is inspected
// alone.
func (r dirs) replayOf(dir string) *replay {
	if k := checkpoints(r).loadIfValid(path.Join(dir, checkpointName)); k != nil {
		return &replay{from: k.lsn, clean: k.clean}
	}
	return &replay{}
}

// commitLog reads one file. p is nil if the file is inspected alone.
func (r dirs) commitLog(name string, p *replay) error {
	w, err := r.open(name)
	if err != nil {
		return err
	}
	defer w.close()
	c := &commitFile{run: r.run, window: w}
	ok, err := c.header()
	if err != nil || !ok {
		return err
	}
	if p == nil {
		p = r.replayOf(path.Dir(path.Dir(name)))
	}
	if w.size != c.bytes {
		if err := r.corrupt(at(name, min(w.size, c.bytes), max(w.size, c.bytes)),
			"the file has %d bytes, but its header says %d", w.size, c.bytes); err != nil {
			return err
		}
	}
	return c.frames(p)
}

// header reads the first page; ok is false when the frames cannot be read.
func (c *commitFile) header() (ok bool, err error) {
	b, err := c.window.bytes(0, int(min(commitHeader, c.size)))
	if err != nil {
		return false, c.unreadable(c.window, 0, err)
	}
	if len(b) < commitHeader || string(b[:8]) != commitMagic {
		if strings.HasSuffix(c.name, spareSuffix) {
			return false, c.blank()
		}
		return false, c.corrupt(at(c.name, 0, commitHeader),
			"no header of a commit log file: it does not begin with %q; `streambus log repair` keeps every intact record", commitMagic)
	}

	version, crc, got := le.Uint32(b[8:]), le.Uint32(b[12:]), crc32.Update(crcOf(b[16:commitHeader]), castagnoli, b[:12])
	c.seq, c.generation, c.start, c.bytes = le.Uint64(b[16:]), le.Uint64(b[24:]), le.Uint64(b[32:]), int64(le.Uint64(b[40:]))
	ok = true
	digits, named := strings.CutSuffix(path.Base(c.name), commitSuffix)
	seq, serr := strconv.ParseUint(digits, 10, 64)
	switch here := at(c.name, 0, commitHeader); {
	case got != crc:
		ok, err = false, c.corrupt(here, "header checksum is %s, want %s; `streambus log repair` keeps every intact record", hex32(got), hex32(crc))
	case version != commitVer && version != placingVer:
		ok, err = false, c.corrupt(here, "unsupported version %d; this release reads %d and %d", version, commitVer, placingVer)
	case c.bytes < minCommit || c.bytes%disk.PageSize != 0 || c.start%disk.PageSize != 0 || c.start > 1<<62 || c.bytes > 1<<62:
		ok, err = false, c.corrupt(here, "invalid header: %d bytes from LSN %d", c.bytes, c.start)
	case named && (serr != nil || seq != c.seq):
		err = c.corrupt(here, "the header belongs to file %d", c.seq)
	}

	if err != nil || !c.show() {
		return ok, err
	}
	return ok, c.row(c.name, "file", Field{"at", int64(0)}, Field{"sequence", c.seq}, Field{"generation", hex64(c.generation)},
		Field{"lsn", c.start}, Field{"bytes", c.bytes}, Field{"crc", hex32(crc)}, Field{"state", state(ok)})
}

// blank prints a spare that was never used.
func (c *commitFile) blank() error {
	if !c.show() {
		return nil
	}
	return c.row(c.name, "spare", Field{"at", int64(0)}, Field{"bytes", c.size})
}

// frames reads the frames of the file's current generation.
func (c *commitFile) frames(p *replay) error {
	at := c.start
	defer func() { p.prev = &filePosition{c.name, c.seq, c.position(at), at} }()
	for at < c.end() {
		f, bad, err := c.frame(at, p)
		if err != nil {
			return err
		}
		if bad == "" && f.mark() {
			return nil
		}
		if bad == "" {
			at = f.next()
			continue
		}
		next, err := c.invalidFrame(at, bad, p)
		if err != nil || next == 0 {
			return err
		}
		at = next
	}
	return nil
}

// frame reads, prints and checks the frame at an LSN. bad says why there is no intact one.
func (c *commitFile) frame(at uint64, p *replay) (f frame, bad string, err error) {
	f, bad, err = c.parse(at)
	if err != nil || bad != "" {
		return f, bad, err
	}
	if bad, err = c.check(f); err != nil {
		return f, "", err
	}
	if c.show() && f.mark() {
		err = c.row(c.name, "mark", Field{"at", f.pos}, Field{"lsn", f.lsn}, Field{"durable", f.durable},
			Field{"generation", hex64(c.generation)}, Field{"crc", hex32(f.crc)}, Field{"turn", f.rotate}, Field{"state", state(true)})
	} else if c.show() {
		err = c.row(c.name, "frame", Field{"at", f.pos}, Field{"lsn", f.lsn}, Field{"durable", f.durable},
			Field{"entries", int64(f.entries)},
			Field{"payload", f.payload}, Field{"size", f.size()}, Field{"generation", hex64(c.generation)},
			Field{"crc", hex32(f.crc)}, Field{"state", state(bad == "")})
	}
	if err == nil && bad == "" {
		err = c.checkPreviousFile(f, p)
	}
	if err != nil || bad != "" {
		return f, bad, err
	}
	return f, "", c.entries(f, p)
}

// checkPreviousFile reports frames of the previous file that this file's first frame proves were flushed but that
// cannot be read. If recovery needs them, it refuses to start.
func (c *commitFile) checkPreviousFile(f frame, p *replay) error {
	r := p.prev
	if r == nil || r.sequence+1 != c.seq || f.lsn != c.start || f.durable <= r.lsn || r.lsn >= p.from {
		return nil
	}
	return c.corrupt(at(r.file, r.pos, r.pos+int64(f.durable-r.lsn)),
		"the frame at LSN %d is corrupt or missing, but the frame at LSN %d in the next file says that it was flushed; the checkpoint covers it, so recovery does not need it", r.lsn, f.lsn)
}

// parse reads a frame's header.
func (c *commitFile) parse(at uint64) (f frame, bad string, err error) {
	f.pos = c.position(at)
	if c.size-f.pos < frameHeader {
		return f, "unexpected end of file", nil
	}
	b, err := c.window.bytes(f.pos, frameHeader)
	if err != nil {
		return f, "", err
	}
	return c.parseAt(b, at)
}

func (c *commitFile) parseAt(b []byte, at uint64) (f frame, bad string, err error) {
	f.pos = c.position(at)
	if string(b[:4]) != frameMagic {
		return f, "no frame", nil
	}
	if g := le.Uint64(b[8:]); g != c.generation {
		return f, "no frame", nil // a stale frame of an earlier generation
	}
	pay, n := le.Uint64(b[32:]), le.Uint32(b[40:])
	f.crc, f.lsn, f.durable = le.Uint32(b[4:]), le.Uint64(b[16:]), le.Uint64(b[24:])
	if f.lsn != at || f.durable > at || pay > maxPayload || n > maxEntries {
		return f, fmt.Sprintf("invalid header: LSN %d, durable %d, %d entries, %d bytes", f.lsn, f.durable, n, pay), nil
	}
	f.payload, f.entries = int64(pay), int(n)
	turn := le.Uint32(b[44:])
	if got := crcOf(b[8:frameHeader]); f.mark() && (pay != 0 || turn > 1 || got != f.crc) {
		return f, fmt.Sprintf("invalid mark: %d payload bytes, turn %d, checksum %s, want %s", pay, turn, hex32(got), hex32(f.crc)), nil
	}
	f.rotate = f.mark() && turn == 1
	if f.pos+f.size() > c.bytes || f.pos+f.size() > c.size {
		return f, fmt.Sprintf("its %d bytes extend past the end of the file", f.size()), nil
	}
	return f, "", nil
}

// readTable buffers a frame's header and table, at most 3 MiB, so that entries and batches can be read alternately.
func (c *commitFile) readTable(f frame) error {
	n := int(f.table())
	c.tab = slices.Grow(c.tab[:0], n)[:n]
	return disk.ReadFull(c.f, c.tab, f.pos)
}

// check verifies the table's checksum, and every batch against the table.
func (c *commitFile) check(f frame) (bad string, err error) {
	if err := c.readTable(f); err != nil {
		return "", err
	}
	if got := crcOf(c.tab[8:]); got != f.crc {
		return fmt.Sprintf("table checksum is %s, want %s", hex32(got), hex32(f.crc)), nil
	}
	pos, end := f.pos+f.table(), f.pos+f.size()
	for i := range f.entries {
		e := c.entry(i)
		if bad, err = c.checkEntry(&e, pos, end); bad != "" || err != nil {
			return fmt.Sprintf("entry %d of %d (log %d, offset %d, byte %d): %s", i, f.entries, e.log, e.base, pos, bad), err
		}
		pos += e.size
	}
	if pos != end {
		return fmt.Sprintf("%d bytes after the last batch", end-pos), nil
	}
	return "", nil
}

// entry is the i-th entry of the table read last.
func (c *commitFile) entry(i int) entry {
	b := c.tab[frameHeader+i*entrySize:]
	return entry{
		kind: b[0], epoch: batch.Epoch(le.Uint32(b[4:])), base: batch.Offset(le.Uint64(b[8:])),
		size: int64(le.Uint32(b[16:])), crc: le.Uint32(b[20:]),
		log: le.Uint64(b[24:]), segment: batch.Offset(le.Uint64(b[32:])), position: int64(le.Uint64(b[40:])),
	}
}

// checkEntry verifies the batch at pos against its entry, and sets e.next.
func (c *commitFile) checkEntry(e *entry, pos, end int64) (bad string, err error) {
	if e.size == 0 && (e.kind == kindDrop || e.kind == kindTrim) {
		if e.base < 0 {
			return "the offset is negative", nil
		}
		return "", nil
	}
	if e.kind == kindPlaced {
		return c.checkPlaced(e, pos, end)
	}
	if e.kind != kindAppend || e.size < batch.HeaderSize || e.size > end-pos || e.position < 0 {
		return fmt.Sprintf("invalid entry: kind %d, size %d with %d bytes remaining, segment position %d", e.kind,
			e.size, end-pos, e.position), nil
	}

	b, err := c.window.bytes(pos, batch.HeaderSize)
	if err != nil {
		return "", err
	}
	h := batch.Batch(b)
	n, serr := batch.SizeOf(b)
	e.next = h.NextOffset()
	switch {
	case serr != nil:
		return serr.Error(), nil
	case n != e.size || h.BaseOffset() != e.base || h.LeaderEpoch() != e.epoch || h.CRC() != e.crc:
		return fmt.Sprintf("the batch has offset %d, epoch %d, %d bytes and CRC %s, but the table says %d, %d, %d and %s",
			h.BaseOffset(), h.LeaderEpoch(), n, hex32(h.CRC()), e.base, e.epoch, e.size, hex32(e.crc)), nil
	}

	// The header agrees with the table. The batch's own CRC covers the rest.
	got, err := c.crc(pos+batchCRCFrom, pos+e.size)
	if err != nil {
		return "", err
	}
	if got != e.crc {
		return fmt.Sprintf("batch CRC is %s, want %s", hex32(got), hex32(e.crc)), nil
	}
	return "", nil
}

// batchCRCFrom is the first byte that a batch's CRC covers.
const batchCRCFrom = 21

// entries prints the entries of an intact frame and passes them to p.each.
func (c *commitFile) entries(f frame, p *replay) error {
	if !c.show() && p.each == nil {
		return nil
	}
	var err error
	pos := f.pos + f.table()
	for i := range f.entries {
		e := c.entry(i)
		inFrame := e.size
		if e.kind == kindAppend || e.kind == kindPlaced {
			err = c.head(&e, pos)
		}
		if err == nil && p.each != nil && f.lsn >= p.from {
			err = p.each(f, e)
		}
		if err == nil && c.show() {
			err = c.row(c.name, "entry", Field{"at", pos}, Field{"frame", f.lsn}, Field{"does", kindName(e.kind)}, Field{"log", e.log},
				Field{"base", int64(e.base)}, Field{"next", int64(e.next)}, Field{"size", e.size},
				Field{"epoch", int64(e.epoch)}, Field{"crc", hex32(e.crc)},
				Field{"segment", int64(e.segment)}, Field{"position", e.position})
		}
		if err != nil {
			return err
		}
		pos += inFrame
	}
	return nil
}

// head completes a checked entry from its batch header: the next offset and, for a placed batch, its size and CRC.
func (c *commitFile) head(e *entry, pos int64) error {
	b, err := c.window.bytes(pos, batch.HeaderSize)
	if err != nil {
		return err
	}
	e.next = batch.Batch(b).NextOffset()
	if e.kind == kindPlaced {
		e.header = slices.Clone(b)
		e.size, _ = batch.SizeOf(b) // checkPlaced has checked it
		e.crc = e.header.CRC()
	}
	return nil
}

func kindName(k byte) string {
	switch k {
	case kindAppend:
		return "append"
	case kindDrop:
		return "drop"
	case kindTrim:
		return "trim"
	case kindPlaced:
		return "place"
	}
	return fmt.Sprintf("kind%d", k)
}

// invalidFrame classifies an invalid frame as the end of the log, a torn write or corruption. No frame is written
// before the previous one is flushed, so a later frame proves corruption (commit.C1, C2). next is the LSN at which
// frames resume, or 0.
func (c *commitFile) invalidFrame(lsn uint64, bad string, p *replay) (next uint64, err error) {
	// Search the rest of the file for a frame that says that this one was flushed. begun means that a header of this
	// generation is at lsn.
	begun := false
	for pos := c.position(lsn); pos+frameHeader <= min(c.bytes, c.size); pos += disk.PageSize {
		b, err := c.window.bytes(pos, frameHeader)
		if err != nil {
			return 0, c.unreadable(c.window, pos, err)
		}
		here := c.start + uint64(pos-disk.PageSize)
		f, why, err := c.parseAt(b, here)
		if err != nil {
			return 0, err
		}
		if here == lsn {
			begun = why != "no frame"
			continue
		}
		if why == "" && f.durable > lsn {
			if p.clean && here >= p.from {
				break // Nothing follows a clean shutdown, so the frame is stale.
			}
			return here, c.corrupt(at(c.name, c.position(lsn), pos),
				"the frame at LSN %d is corrupt (%s), but the frame at LSN %d says that it was flushed; `streambus log repair` keeps every intact record", lsn, bad, here)
		}
	}

	// Without such a frame, only the checkpoint can prove that this one was flushed. Otherwise it is a torn write.
	if lsn < p.from && p.from > c.end() && begun {
		return 0, c.corrupt(at(c.name, c.position(lsn), c.position(c.end())),
			"the frame at LSN %d is corrupt (%s), and the log continued in the next file; the checkpoint covers it, so recovery does not need it", lsn, bad)
	}
	if lsn < p.from && p.from <= c.end() {
		return p.from, c.corrupt(at(c.name, c.position(lsn), c.position(p.from)),
			"the frame at LSN %d is corrupt (%s); the checkpoint covers everything below LSN %d, so recovery does not need it",
			lsn, bad, p.from)
	}
	if begun {
		return 0, c.note(at(c.name, c.position(lsn), c.position(lsn)+frameHeader),
			"torn: the last frame, at LSN %d, is incomplete (%s); it was being written at a crash and was never acknowledged", lsn, bad)
	}
	return 0, nil
}
