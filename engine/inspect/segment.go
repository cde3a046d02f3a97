package inspect

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"path"
	"regexp"
	"strconv"
	"strings"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

const logSuffix = ".log"

// extent describes what is guaranteed about a segment.
type extent struct {
	durable int64        // the bytes below this must be intact batches; math.MaxInt64 for the whole file
	next    batch.Offset // the offset after them; NoOffset: unknown
	final   int64        // the size at which the commit log shows it to have rolled; 0 if unknown
	above   string       // why later bytes may be invalid; "" if there must be none
	limit   batch.Offset // exclusive upper bound of the offsets; NoOffset if unknown
	gap     bool         // offsets below next may be missing, because a compacted log may have been truncated in a gap
	cut     bool         // a truncation may have removed only some of the later segments

	prefixes  uint32 // batch.PrefixSum of the batches below durable
	sumSource string // the source of prefixes; "" if there is none
}

// everything is the extent of a segment about which nothing else is known: all of it must be intact.
var everything = extent{durable: math.MaxInt64, next: batch.NoOffset, limit: batch.NoOffset}

// segmentReader reads a segment once, in order.
type segmentReader struct {
	*run
	*window
	base  batch.Offset
	ext   extent
	want  batch.Offset // offsets below have been seen
	pos   int64
	count int64       // good batches
	sum   uint32      // the prefix sum of all batches
	holes bool        // some batches were unreadable, so sum is meaningless
	check *indexCheck // may be nil
	tail  bool        // the reader is past the durable part, where it stops at the first invalid batch
	comp  *compaction // gaps of the log
	body  []byte      // of a batch with its records decompressed
}

// compaction collects a log's offset gaps, which are valid only if it was compacted.
type compaction struct {
	seen bool // there is evidence of compaction
	gaps []location
}

const maxGaps = 1000

// baseOf reads the base offset in a file's name: 20 digits and a suffix.
func baseOf(name, suffix string) (batch.Offset, bool) {
	digits, ok := strings.CutSuffix(path.Base(name), suffix)
	n, err := strconv.ParseInt(digits, 10, 64)
	return batch.Offset(n), ok && err == nil && n >= 0 && fmt.Sprintf("%020d", n) == digits
}

// objectName matches a segment from the bucket of tiered storage: BASE.EPOCH-SEQUENCE-NONCE.log.
var objectName = regexp.MustCompile(`^\d{20}\.\d+-\d+-[0-9a-f]{16}\.log$`)

// segment shows and checks one .log. next is the offset after its last batch, its base when there is none.
func (r *run) segment(name string, ext extent, check *indexCheck, comp *compaction) (next batch.Offset, err error) {
	base, named := baseOf(strings.TrimSuffix(name, swapSuffix), logSuffix)
	w, err := r.open(name)
	if err != nil {
		return base, err
	}
	defer w.close()
	if objectName.MatchString(path.Base(name)) {
		// It starts wherever its first batch does, and may be compacted. The bucket's manifest has its offset range.
		if h, err := w.bytes(0, int(min(w.size, 8))); err == nil && len(h) == 8 {
			base = max(batch.Offset(binary.BigEndian.Uint64(h)), 0)
		}
		comp = &compaction{seen: true}
	} else if !named {
		if err := r.corrupt(at(name, 0, w.size),
			"invalid segment name: want 20 digits and %s; move the file out of the directory", logSuffix); err != nil {
			return base, err
		}
		base = 0
	}
	s := &segmentReader{run: r, window: w, base: base, ext: ext, want: base, check: check, comp: comp}
	if err := s.batches(); err != nil {
		return s.want, err
	}
	return s.want, s.finish()
}

// mustBeIntact reports whether the byte at pos must be valid.
func (s *segmentReader) mustBeIntact(pos int64) bool { return pos < s.ext.durable || s.ext.above == "" }

func (s *segmentReader) batches() error {
	for s.pos < s.size {
		if !s.tail && !s.mustBeIntact(s.pos) {
			s.tail = true
			if err := s.checkDurableEnd(); err != nil {
				return err
			}
		}
		h, n, bad, err := s.header(s.pos)
		if err != nil {
			return s.unreadable(s.window, s.pos, err)
		}
		if bad != "" {
			if s.tail {
				return s.rest(bad)
			}
			if err := s.lost(bad); err != nil {
				return err
			}
			continue
		}
		if err := s.batch(h, n); err != nil {
			return err
		}
	}
	return nil
}

// header returns a copy of the header at pos. bad says why it is invalid.
func (s *segmentReader) header(pos int64) (h batch.Batch, n int64, bad string, err error) {
	left := s.size - pos
	if left < batch.HeaderSize {
		return nil, 0, fmt.Sprintf("only %d bytes left, but a batch header has %d", left, batch.HeaderSize), nil
	}
	b, err := s.bytes(pos, batch.HeaderSize)
	if err != nil {
		return nil, 0, "", err
	}
	n, serr := batch.SizeOf(b)
	h = batch.Batch(append([]byte(nil), b...))
	o, delta := h.BaseOffset(), int64(h.LastOffsetDelta())
	switch {
	case serr != nil:
		return nil, 0, serr.Error(), nil
	case n > left:
		return nil, 0, fmt.Sprintf("a batch of %d bytes, but only %d are left", n, left), nil
	case o < s.want:
		return nil, 0, fmt.Sprintf("offset %d, want at least %d", o, s.want), nil
	case delta < 0 || int64(o-s.base) > math.MaxInt32-delta:
		return nil, 0, fmt.Sprintf("base offset %d with last offset delta %d does not fit a segment that begins at %d",
			o, delta, s.base), nil
	case s.mustBeIntact(pos) && s.ext.limit >= 0 && o+batch.Offset(delta) >= s.ext.limit:
		return nil, 0, fmt.Sprintf("base offset %d with last offset delta %d, but the segment's offsets must be below %d",
			o, delta, s.ext.limit), nil
	}
	return h, n, "", nil
}

// batch prints and checks the batch at pos, and advances past it.
func (s *segmentReader) batch(h batch.Batch, n int64) error {
	pos := s.pos
	shown := s.show() && h.NextOffset() > s.o.From
	var bad error
	var b batch.Batch
	// A dump does not read the batches that it skips. Verification shows none, and reads them all.
	if shown || !s.show() {
		var err error
		if b, bad, err = s.readBatch(h, n); err != nil {
			return s.unreadable(s.window, pos, err)
		}
	}

	if bad != nil && s.tail {
		return s.rest(bad.Error())
	}
	s.gap(h)
	s.comp.observe(h)
	if bad != nil {
		err := s.corrupt(at(s.name, pos, pos+n).offsets(h.BaseOffset(), h.NextOffset()),
			"%v; restore the file from a backup, or delete the records", bad)
		if err != nil {
			return err
		}
	}

	if shown {
		if err := s.showBatch(h, b, pos, n, bad == nil); err != nil {
			return err
		}
	}
	if err := s.check.batch(s.run, h, pos); err != nil {
		return err
	}
	s.pos = pos + n
	s.want = h.NextOffset()
	s.sum = sumOf(h, s.sum)
	s.count++
	return nil
}

// sumOf extends the prefix sum with a batch.
func sumOf(h batch.Batch, sum uint32) uint32 { return crc32.Update(sum, castagnoli, h[:batchCRCFrom]) }

// checkPrefixSum compares the prefix sum below pos with the expected one.
func (s *segmentReader) checkPrefixSum() error {
	if s.ext.sumSource == "" || s.holes || s.sum == s.ext.prefixes {
		return nil
	}
	return s.corrupt(at(s.name, 0, s.pos).offsets(s.base, s.want),
		"the checksum of the first %d bytes of all batches is %s, but %s says %s: an offset, epoch or length was changed; restore the file from a backup",
		batchCRCFrom, hex32(s.sum), s.ext.sumSource, hex32(s.ext.prefixes))
}

// readBatch reads and checks the batch. If it exceeds MaxBatch, only its CRC is checked and b is nil.
func (s *segmentReader) readBatch(h batch.Batch, n int64) (b batch.Batch, bad, err error) {
	if n > MaxBatch {
		got, err := s.crc(s.pos+batchCRCFrom, s.pos+n)
		if err == nil && got != h.CRC() {
			bad = fmt.Errorf("%w: CRC is %08x, header says %08x", batch.ErrCorrupt, got, h.CRC())
		}
		return nil, bad, err
	}
	raw, err := s.bytes(s.pos, int(n))
	if err != nil {
		return nil, nil, err
	}
	b = batch.Batch(raw)
	return b, b.Check(), nil
}

// gap records offsets that no batch holds.
func (s *segmentReader) gap(h batch.Batch) {
	if h.BaseOffset() == s.want || s.o.Compacted {
		return
	}
	s.comp.gap(at(s.name, s.pos, s.pos+8).offsets(s.want, h.BaseOffset())) // the base offset itself may be corrupt
}

// gap saves a gap for report.
func (c *compaction) gap(p location) {
	if c != nil && len(c.gaps) < maxGaps {
		c.gaps = append(c.gaps, p)
	}
}

// observe looks for evidence of the log cleaner: a delete horizon, or missing offsets within a batch.
func (c *compaction) observe(h batch.Batch) {
	if c != nil && !h.Control() && (h.Attributes()&horizonBit != 0 || h.Count() != h.LastOffsetDelta()+1) {
		c.seen = true
	}
}

// report reports the gaps, after all batches of the log have been read.
func (c *compaction) report(r *run) error {
	for _, p := range c.gaps {
		if c.seen {
			continue
		}
		err := r.corrupt(p, "offsets [%d, %d) are missing at byte %d: data was lost, or the offset there is corrupt; restore the file from a backup (if the log is compacted, use --compacted)",
			p.first, p.next, p.lo)
		if err != nil {
			return err
		}
	}
	return nil
}

// checkDurableEnd compares the reader's position with the end that the checkpoint records.
func (s *segmentReader) checkDurableEnd() error {
	if s.ext.gap && s.pos == s.ext.durable {
		s.want = max(s.want, s.ext.next)
	}
	if s.ext.next != batch.NoOffset && s.pos == s.ext.durable && s.want != s.ext.next {
		return s.corrupt(at(s.name, s.pos, s.pos).offsets(min(s.want, s.ext.next), max(s.want, s.ext.next)),
			"the next offset at byte %d is %d, but the checkpoint says %d", s.pos, s.want, s.ext.next)
	}
	if s.pos > s.ext.durable {
		return s.corrupt(at(s.name, s.ext.durable, s.pos),
			"the checkpoint says that a batch ends at byte %d, but it extends to byte %d", s.ext.durable, s.pos)
	}
	if s.pos == s.ext.durable {
		return s.checkPrefixSum()
	}
	return nil
}

// rest reports invalid data after the durable part, as a note.
func (s *segmentReader) rest(bad string) error {
	lo := s.pos
	s.pos = s.size
	if s.size%disk.PageSize == 0 && s.size-lo < disk.PageSize {
		if b, err := s.bytes(lo, int(s.size-lo)); err == nil && len(bytes.Trim(b, "\x00")) == 0 {
			return s.note(at(s.name, lo, s.size), "zero padding of a direct write, which is normal in a log's last segment")
		}
	}
	return s.note(at(s.name, lo, s.size), "incomplete batch: %s; %s", bad, s.ext.above)
}

// finish checks the end of the segment.
func (s *segmentReader) finish() error {
	if s.ext.final > 0 && s.size > s.ext.final { // recovery truncates only a log's last segment
		return s.corrupt(at(s.name, s.ext.final, s.size),
			"the commit log says that the segment ends at byte %d, but the file has %d; restore it from a backup", s.ext.final, s.size)
	}
	if s.ext.durable != math.MaxInt64 {
		switch {
		case s.size < s.ext.durable:
			return s.corrupt(at(s.name, s.size, s.ext.durable).offsets(s.want, max(s.ext.next, batch.NoOffset)),
				"the file has %d bytes, but %d were durable; restore it from a backup", s.size, s.ext.durable)
		case s.ext.above == "" && s.size > s.ext.durable:
			return s.corrupt(at(s.name, s.ext.durable, s.size),
				"the checkpoint of a clean shutdown says %d bytes, but the file has %d; restore one of them from a backup",
				s.ext.durable, s.size)
		case !s.tail:
			if err := s.checkDurableEnd(); err != nil {
				return err
			}
		}
	}
	if s.ext.durable == math.MaxInt64 && s.pos == s.size {
		if err := s.checkPrefixSum(); err != nil {
			return err
		}
	}
	return s.check.end(s.run, s.size)
}

// maxTries bounds the number of candidate positions tried after a corrupt batch.
const maxTries = 64

// lost reports a byte range without a valid batch, and resumes after it.
func (s *segmentReader) lost(bad string) error {
	lo := s.pos
	first := s.want
	s.holes = true
	pos, next, err := s.resync(lo + 1)
	if err != nil {
		return s.unreadable(s.window, lo, err)
	}
	p := at(s.name, lo, pos).offsets(first, next)
	if next == batch.NoOffset {
		p = p.offsets(first, max(s.ext.next, batch.NoOffset))
	}
	s.pos = pos
	if next != batch.NoOffset {
		s.want = next
	} else if s.ext.next > s.want {
		s.want = s.ext.next
	}
	s.check.skip(pos)
	if s.show() {
		if err := s.row(s.name, "lost", Field{"at", lo}, Field{"size", pos - lo}, Field{"state", "bad"}); err != nil {
			return err
		}
	}
	return s.corrupt(p, "invalid batch: %s; restore the file from a backup", bad)
}

// resync finds the next valid batch from pos on. If there is none, it returns the end of the file and NoOffset.
func (s *segmentReader) resync(pos int64) (at int64, next batch.Offset, err error) {
	for tries := 0; pos+batch.HeaderSize <= s.size && tries < maxTries; pos++ {
		b, err := s.bytes(pos, batch.HeaderSize)
		if err != nil {
			return pos, batch.NoOffset, err
		}
		if b[16] != 2 || b[0] != 0 && s.base < 1<<56 {
			continue
		}
		h, n, bad, err := s.header(pos)
		if err != nil {
			return pos, batch.NoOffset, err
		}
		if bad != "" || n > MaxBatch {
			continue
		}
		tries++
		raw, err := s.bytes(pos, int(n))
		if err != nil {
			return pos, batch.NoOffset, err
		}
		if batch.Batch(raw).Check() == nil {
			return pos, h.BaseOffset(), nil
		}
	}
	return s.size, batch.NoOffset, nil
}
