package inspect

import (
	"encoding/binary"

	"github.com/streambus/streambus/engine/batch"
)

// The index formats; see engine/internal/index/doc.go.
const (
	indexSuffix = ".index"
	timeSuffix  = ".timeindex"
	indexEntry  = 8
	timeEntry   = 12
)

// points reads an index file entry by entry.
type points struct {
	*window
	entry int64
	pos   int64 // of the entry that follows
	bad   bool  // a mismatch was reported, so later entries are not compared
}

// next returns the next entry's position or timestamp, and its relative offset. ok is false at the end.
func (p *points) next() (value int64, relative int32, ok bool, err error) {
	if p.pos+p.entry > p.size {
		return 0, 0, false, nil
	}
	b, err := p.bytes(p.pos, int(p.entry))
	if err != nil {
		return 0, 0, false, err
	}
	p.pos += p.entry
	if p.entry == indexEntry {
		return int64(int32(binary.BigEndian.Uint32(b[4:]))), int32(binary.BigEndian.Uint32(b)), true, nil
	}
	return int64(binary.BigEndian.Uint64(b)), int32(binary.BigEndian.Uint32(b[8:])), true, nil
}

// openPoints opens an index file, and checks its length.
func (r indexes) openPoints(name string, entry int64) (*points, error) {
	w, err := r.open(name)
	if err != nil {
		return nil, err
	}
	p := &points{window: w, entry: entry}
	if left := w.size % entry; left != 0 {
		if err := r.corrupt(at(name, w.size-left, w.size),
			"size %d is not a multiple of %d; remove the file, and the next start rebuilds it", w.size, entry); err != nil {
			w.close()
			return nil, err
		}
	}
	return p, nil
}

// index prints an index file and checks that both fields increase.
func (r indexes) index(name, suffix string, entry int64) error {
	base, ok := baseOf(name, suffix)
	if !ok {
		if err := r.corrupt(at(name, 0, 0), "invalid index name: want 20 digits and %s", suffix); err != nil {
			return err
		}
	}
	p, err := r.openPoints(name, entry)
	if err != nil {
		return err
	}
	defer p.close()

	lastValue, lastRelative := int64(-1), int32(-1)
	for {
		pos := p.pos
		value, relative, ok, err := p.next()
		if err != nil || !ok {
			return r.unreadable(p.window, pos, err)
		}
		good := value > lastValue && relative > lastRelative
		lastValue, lastRelative = value, relative
		if !good {
			if err := r.corrupt(at(name, pos, pos+entry), "the entry is out of order: %d, offset %d", value, relative); err != nil {
				return err
			}
		}

		offset := base + batch.Offset(relative)
		if !r.show() || offset < r.o.From {
			continue
		}
		kind, second := "point", Field{"position", value}
		if entry == timeEntry {
			kind, second = "time", Field{"time", Millis(value)}
		}
		if err := r.row(name, kind, Field{"at", pos}, Field{"offset", int64(offset)}, second, Field{"state", state(good)}); err != nil {
			return err
		}
	}
}

// indexCheck compares a segment's index files with its batches as they are read. A nil indexCheck checks nothing.
type indexCheck struct {
	base           batch.Offset
	offsets, times *points // nil: there is none
	hasOffset      bool
	position       int64
	relative       int32
	hasTime        bool
	time           int64
	timeRelative   int32
	newest         int64
	last           batch.Offset
	reportTo       *run // receives the findings; if nil, the run that reads the .log does
}

// openIndexCheck opens the index files that exist.
func (r indexes) openIndexCheck(offsets, times string, base batch.Offset) (*indexCheck, error) {
	c := &indexCheck{base: base, newest: -1, last: base - 1}
	var err error
	if offsets != "" {
		if c.offsets, err = r.openPoints(offsets, indexEntry); err != nil {
			return nil, err
		}
		if err = c.nextOffset(); err != nil {
			c.close()
			return nil, err
		}
	}
	if times != "" {
		if c.times, err = r.openPoints(times, timeEntry); err == nil {
			err = c.nextTime()
		}
		if err != nil {
			c.close()
			return nil, err
		}
	}
	return c, nil
}

func (c *indexCheck) close() {
	for _, p := range []*points{c.offsets, c.times} {
		if p != nil {
			p.close()
		}
	}
}

func (c *indexCheck) nextOffset() (err error) {
	c.position, c.relative, c.hasOffset, err = c.offsets.next()
	return err
}

func (c *indexCheck) nextTime() (err error) {
	c.time, c.timeRelative, c.hasTime, err = c.times.next()
	return err
}

func (c *indexCheck) reporter(r *run) *run {
	if c.reportTo != nil {
		return c.reportTo
	}
	return r
}

const rebuildAdvice = "stop the broker and remove the segment's .seal, .index and .timeindex; the next start rebuilds them"

// batch checks the entries that refer to the batch at pos.
func (c *indexCheck) batch(r *run, h batch.Batch, pos int64) error {
	if c == nil {
		return nil
	}
	r = c.reporter(r)
	c.last = h.LastOffset()
	c.newest = max(c.newest, h.MaxTimestamp())
	for c.hasOffset && !c.offsets.bad && c.position <= pos {
		if c.position < pos || c.base+batch.Offset(c.relative) != h.LastOffset() {
			c.offsets.bad = true
			return r.corrupt(at(c.offsets.name, c.offsets.pos-indexEntry, c.offsets.pos),
				"the entry says that the batch with last offset %d begins at byte %d, but the batch at byte %d has last offset %d; %s",
				c.base+batch.Offset(c.relative), c.position, pos, h.LastOffset(), rebuildAdvice)
		}
		if err := c.nextOffset(); err != nil {
			return r.unreadable(c.offsets.window, c.offsets.pos, err)
		}
	}

	for c.hasTime && !c.times.bad && c.base+batch.Offset(c.timeRelative) <= h.LastOffset() {
		if c.base+batch.Offset(c.timeRelative) != h.LastOffset() || c.time != h.MaxTimestamp() || c.time != c.newest {
			c.times.bad = true
			return r.corrupt(at(c.times.name, c.times.pos-timeEntry, c.times.pos),
				"the entry says that %d is the largest timestamp up to offset %d, but the batch with last offset %d has %d, and the largest is %d; %s",
				c.time, c.base+batch.Offset(c.timeRelative), h.LastOffset(), h.MaxTimestamp(), c.newest, rebuildAdvice)
		}
		if err := c.nextTime(); err != nil {
			return r.unreadable(c.times.window, c.times.pos, err)
		}
	}
	return nil
}

// skip stops comparing entries after an unreadable range.
func (c *indexCheck) skip(int64) {
	if c == nil {
		return
	}
	for _, p := range []*points{c.offsets, c.times} {
		if p != nil {
			p.bad = true // the .log's corruption is already reported, and the seal's checksums cover the indexes
		}
	}
}

// end reports entries beyond the last batch.
func (c *indexCheck) end(r *run, size int64) error {
	if c == nil {
		return nil
	}
	r = c.reporter(r)
	if c.hasOffset && !c.offsets.bad {
		return r.corrupt(at(c.offsets.name, c.offsets.pos-indexEntry, c.offsets.size),
			"the entry points to byte %d, where no batch begins; the .log has %d bytes; %s", c.position, size, rebuildAdvice)
	}
	if c.hasTime && !c.times.bad {
		return r.corrupt(at(c.times.name, c.times.pos-timeEntry, c.times.size),
			"the entry refers to offset %d, but the .log ends at %d; %s", c.base+batch.Offset(c.timeRelative), c.last, rebuildAdvice)
	}
	return nil
}
