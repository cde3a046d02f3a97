package recovery

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/segment"
)

// tail is what a log's segments hold after its known end.
type tail struct {
	known   commit.LogState // the log up to that end
	state   commit.LogState // the log with the intact batches that follow
	all     []Range         // everything after the known end
	batches []Range         // the intact batches at the start of all
	rest    []Range         // what follows those batches
	kind    Rest
	nonzero bool         // the rest holds more than zeros
	gaps    bool         // the batches skip offsets
	last    batch.Offset // the last segment that continues the log; it may be empty
	sealed  bool         // that segment has a seal
	synced  bool         // some of the tail lies in a sealed segment
}

func (t *tail) lastName() string { return segment.Name(t.last) }

// readEnd compares a log's files with the end that the checkpoint and the frames give it. Files that cannot be read
// concern only this log.
func (s *survey) readEnd(l *LogPlan) error {
	// Replay would write through a page cache that may lose those batches again (evict.go), so the start must fail.
	if l.notEvicted != nil && len(l.written) > 0 && l.Facts.Defect != Dropped {
		return l.notEvicted
	}
	if d := l.Facts.Defect; d != NoDefect && d < Unknown {
		return nil
	}
	err := l.notEvicted
	if err == nil {
		err = s.readFiles(l)
	}
	if errors.Is(err, fault.ErrCorrupt) || errors.Is(err, fs.ErrPermission) || disk.IsUnreadable(err) {
		l.addDefect(MissingBytes, "%w", err)
		return nil
	}
	return err
}

// readFiles checks that a log's segments reach its known end, and records what they hold beyond it.
func (s *survey) readFiles(l *LogPlan) error {
	if !l.unplayed {
		l.tail.known = l.State
	}
	l.tail.known.Start = l.State.Start
	known, f := l.tail.known, &l.Facts
	files, err := s.list(l)
	if err != nil {
		return err
	}

	// A log that neither the checkpoint nor a frame knows must be empty.
	if !l.listed && known.End == 0 && !f.Frames {
		for _, base := range files.Segments {
			if size, err := s.size(l, base); err != nil {
				return err
			} else if size > 0 {
				l.addDefect(Unknown, "%s holds records that are in neither the checkpoint nor the commit log; if it was copied from elsewhere, move it out of the data directory",
					s.o.file(l.Dir))
				f.Accepted = f.Accepted && files.Segments[0] == 0
				if !f.Accepted {
					return nil
				}
			}
		}
	}

	// The last segment must have all durable bytes. If the operator accepts their loss, the log is rewound to the
	// start of the last segment that exists at or below that one.
	if size, err := s.size(l, known.Segment); err != nil {
		return err
	} else if size < known.Position || len(files.Segments) == 0 {
		s.tooShort(l, known.Segment, size, known.Position)
		n, _ := slices.BinarySearch(files.Segments, known.Segment+1)
		if f.Defect == MissingBytes || n == 0 || known.Truncating {
			l.addDefect(MissingBytes, "log %s has no segment in which it could end; restore it from a backup", known.Name)
			return nil
		}
		known = rewound(known, files.Segments[n-1])
	}

	if first := files.Segments[0]; first > known.Start {
		l.addDefect(MissingBytes, "log %s begins at offset %d, but its first segment at %d: segments are missing; restore them from a backup",
			known.Name, known.Start, first)
	}
	if err := s.checkUnsealed(l, files); err != nil || s.o.Live {
		l.tail.state = known
		return err
	}

	t, err := s.readTail(l, known, math.MaxInt64)
	if err != nil {
		return err
	}
	l.tail = t
	f.Batches = len(t.batches) > 0
	f.Rest = t.kind
	f.Sealed = t.sealed
	f.OneFrame = t.fitsOneFrame()
	f.Nonzero = t.nonzero
	// No CRC covers a batch's offset and epoch, so only an offset that continues the log exactly is trusted. Even
	// that does not suffice if a frame shows that the batch's group was torn.
	f.Exact = !t.gaps && !s.placedTorn
	return nil
}

// rewound returns the state of a log that is truncated to the beginning of a segment.
func rewound(s commit.LogState, base batch.Offset) commit.LogState {
	s.End, s.Segment, s.Position, s.Prefix = base, base, 0, 0
	s.Rolled = slices.DeleteFunc(slices.Clone(s.Rolled), func(c commit.Chain) bool { return c.Base >= base })
	s.Truncations++ // invalidates the snapshot
	return s
}

// fitsOneFrame reports whether the tail lies in one unsealed segment, apart from padding, and has at most the size that
// one frame places.
func (t *tail) fitsOneFrame() bool {
	segments := 0
	for _, r := range t.all {
		if r.Hi-r.Lo >= disk.PageSize || slices.ContainsFunc(t.batches, func(b Range) bool { return b.Segment == r.Segment }) {
			segments++
		}
	}
	return segments <= 1 && !t.synced && bytesOf(t.all) < commit.MaxPlaced+disk.PageSize
}

// list returns a log's files as replay leaves them.
func (s *survey) list(l *LogPlan) (logdir.Listing, error) {
	files, err := s.o.logDir(l.Dir).List()
	files.Segments = append(files.Segments, l.written...)
	slices.Sort(files.Segments)
	files.Segments = slices.Compact(files.Segments)
	return files, err
}

// size returns the size of a segment as replay leaves it, or -1 if it is missing.
func (s *survey) size(l *LogPlan, base batch.Offset) (int64, error) {
	if size, ok := l.sizes[base]; ok {
		return size, nil
	}
	size, err := s.o.logDir(l.Dir).Size(base)
	if errors.Is(err, fs.ErrNotExist) {
		size = -1
	} else if err != nil {
		return 0, err
	}
	if l.sizes == nil {
		l.sizes = map[batch.Offset]int64{}
	}
	l.sizes[base] = size
	return size, nil
}

// tooShort records that a segment lacks durable bytes. For a log that the operator gives up, that only says where it ends.
func (s *survey) tooShort(l *LogPlan, base batch.Offset, size, durable int64) {
	file, defect := s.o.logDir(l.Dir).File(base), MissingBytes
	if l.Facts.Defect == NoDefect {
		l.File = file
	}
	if s.givesUp(l) {
		defect = Discontinuous
	}
	what := fmt.Sprintf("%s has %d bytes, but %d were durable", file, size, durable)
	if size < 0 {
		what = fmt.Sprintf("segment %s of log %s is missing", segment.Name(base), l.State.Name)
	}
	l.addDefect(defect, "%s; restore it from a backup, or end the log at the damage: `streambus log repair --give-up %s %s`", what, l.State.Name, s.o.Dir)
}

// readTail reads what follows a log's known end. It takes the intact batches that continue the log below an offset.
func (s *survey) readTail(l *LogPlan, known commit.LogState, below batch.Offset) (tail, error) {
	t := tail{known: known, state: known, last: known.Segment}
	files, err := s.list(l)
	if err != nil {
		return t, err
	}

	// stuck is set once a sealed segment has invalid bytes. No later segment continues the log then.
	stuck := false
	for _, base := range files.Segments {
		if base < known.Segment {
			continue
		}
		size, err := s.size(l, base)
		if err != nil {
			return t, err
		}

		r := Range{Segment: base, Hi: size}
		// An interrupted Restart leaves an empty segment at any offset. Below the end, only a seal needs one.
		stray := size == 0 && base < t.state.End && !files.HasSeal(t.last)
		if base == known.Segment {
			r.Lo = known.Position
		} else if stuck || stray || !succeeds(&t.state, base) {
			// The file is removed, unless the log is empty and restarts in it.
			r.Remove = base != known.Start || t.state.End > base
			if size > 0 {
				t.kind, t.nonzero = LaterSegments, true
			}
			t.all = append(t.all, r)
			t.rest = append(t.rest, r)
			continue
		}

		t.last = base
		sealed := files.HasSeal(base) && !files.Swapping
		end := r.Lo
		if r.Lo < size {
			if end, err = s.readBatches(l, &t, r, below); err != nil {
				return t, err
			}
			t.synced = t.synced || sealed
			// If the batches are discarded, a segment that begins above the known end has no place in the log.
			t.all = append(t.all, Range{Segment: base, Lo: r.Lo, Hi: size, Remove: base != known.Segment && !succeeds(&known, base)})
		} else if base != known.Segment && !succeeds(&known, base) {
			t.all = append(t.all, Range{Segment: base, Remove: true})
		}
		t.sealed = sealed
		stuck = sealed && end < size
	}
	return t, nil
}

// readBatches adds a range of a segment to the tail, and returns the position at which its intact batches end.
func (s *survey) readBatches(l *LogPlan, t *tail, r Range, below batch.Offset) (end int64, err error) {
	end, kind := r.Lo, Invalid
	if !t.known.Truncating { // the batches after the end of a truncated log are not its own
		err = withFile(s.o.logDir(l.Dir), r.Segment, func(f disk.File) (err error) {
			if end, err = t.scan(f, r, below); err == nil && end < r.Hi {
				kind, err = classify(f, end, r.Hi, t.known.Placing)
			}
			if err == nil && !t.nonzero {
				t.nonzero, err = hasNonzero(f, end, r.Hi)
			}
			// Direct writes and a power cut may leave a hole in front of intact batches.
			if err == nil && end < r.Hi && !t.known.Placing && (!t.known.Unlogged || l.Facts.Killed) {
				kind, err = findCorruption(f, Range{Segment: r.Segment, Lo: end, Hi: r.Hi}, kind)
			}
			return err
		})
	}
	if end > r.Lo {
		t.batches = append(t.batches, Range{Segment: r.Segment, Lo: r.Lo, Hi: end})
	}
	if end < r.Hi {
		t.rest = append(t.rest, Range{Segment: r.Segment, Lo: end, Hi: r.Hi})
		t.kind = max(t.kind, kind)
	}
	return end, err
}

// scan advances t.state past the intact batches in a range that continue it below an offset, and returns where they end.
func (t *tail) scan(f disk.File, r Range, below batch.Offset) (end int64, err error) {
	s := &t.state
	for end = r.Lo; end < r.Hi; {
		b, err := segment.ReadBatch(f, end, r.Hi)
		if err != nil || b == nil || !s.Accepts(b.BaseOffset()) || b.NextOffset() > below ||
			b.BaseOffset()-r.Segment > segment.MaxRelative {
			return end, err
		}
		end += int64(len(b))
		t.gaps = t.gaps || b.BaseOffset() != s.End
		advance(s, r.Segment, end, b)
	}
	return end, nil
}

// hasNonzero reports whether bytes [lo, hi) of a file are not all zero.
func hasNonzero(f disk.File, lo, hi int64) (bool, error) {
	buf := make([]byte, min(hi-lo, writeStep))
	for pos := lo; pos < hi; pos += writeStep {
		p := buf[:min(writeStep, hi-pos)]
		if err := disk.ReadFull(f, p, pos); err != nil || slices.ContainsFunc(p, func(b byte) bool { return b != 0 }) {
			return true, err
		}
	}
	return false, nil
}

// classify tells what an interrupted write leaves at the end of a file from other invalid bytes.
func classify(f disk.File, pos, size int64, padded bool) (Rest, error) {
	if left := size - pos; left < batch.HeaderSize || (padded && left < disk.PageSize) {
		return Partial, nil
	}
	var h [batch.HeaderSize]byte
	if err := disk.ReadFull(f, h[:], pos); err != nil {
		return Invalid, err
	}
	if n, err := batch.SizeOf(h[:]); err == nil && n > size-pos {
		return Partial, nil
	}
	return Invalid, nil
}

// crcFrom is the first byte of a batch that its CRC covers.
const crcFrom = 21

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// findCorruption returns Corrupt if a rest of the given kind holds a whole batch, and otherwise that kind. The first
// batch is whole if its length fits, or if its CRC matches all the rest, whatever the fields before the CRC say.
func findCorruption(f disk.File, r Range, kind Rest) (Rest, error) {
	if r.Hi-r.Lo < batch.HeaderSize {
		return kind, nil
	}

	buf := make([]byte, min(r.Hi-r.Lo, writeStep+batch.HeaderSize))
	var claimed batch.Offset // where the first batch ends, according to its header
	var want, crc uint32
	for pos := r.Lo; pos+batch.HeaderSize <= r.Hi; pos += writeStep {
		p := buf[:min(int64(len(buf)), r.Hi-pos)]
		if err := disk.ReadFull(f, p, pos); err != nil {
			return kind, err
		}
		if pos == r.Lo {
			claimed, want = batch.Batch(p).NextOffset(), batch.Batch(p).CRC()
			if _, err := batch.SizeOf(p); err == nil && kind == Invalid {
				return Corrupt, nil
			}
		}

		summed := p[max(r.Lo+crcFrom-pos, 0):]
		if pos+writeStep+batch.HeaderSize <= r.Hi { // the next step reads the overlap again
			summed = summed[:len(summed)-batch.HeaderSize]
		}
		crc = crc32.Update(crc, castagnoli, summed)

		// Search at every byte for an intact later batch.
		for i := 1; i+batch.HeaderSize <= len(p); i++ {
			// The records of a batch that is really cut off may contain anything, so only its successor counts.
			base := batch.Batch(p[i:]).BaseOffset()
			if base < r.Segment || base-r.Segment > segment.MaxRelative || (kind == Partial && base != claimed) {
				continue
			}
			if n, err := batch.SizeOf(p[i:]); err != nil || n > r.Hi-pos-int64(i) {
				continue
			}
			if b, err := segment.ReadBatch(f, pos+int64(i), r.Hi); err != nil || b != nil {
				return Corrupt, err
			}
		}
	}

	if crc == want {
		return Corrupt, nil
	}
	return kind, nil
}

// withFile calls use with a segment's open file.
func withFile(dir logdir.Dir, base batch.Offset, use func(disk.File) error) error {
	f, err := dir.FS.Open(dir.File(base))
	if err != nil {
		return err
	}
	return errors.Join(use(f), f.Close())
}
