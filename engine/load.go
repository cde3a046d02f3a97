package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/txn"
)

// loading is the opening of a recovered log: its segments, and what is kept in memory, from the recap and the seals where they can be
// believed, from the batch headers where not. Nobody else knows the log yet.
type loading struct {
	l     *Log
	s     commit.LogState
	recap *logstate.Snapshot // what lies below it need not be looked at; nil: none can be believed
	lacks bool               // a segment with markers has neither a seal nor a place in the recap
	learn logstate.Rebuilder
}

// begin opens the segment of a log that was made just now.
func (x *loading) begin() error {
	seg, err := x.l.folder.Open(0, x.l.opts().IndexIntervalBytes)
	if err == nil {
		x.l.shelf.parts = []*part{newPart(x.l, seg)}
	}
	return err
}

// run opens a log that was there before.
func (x *loading) run() error {
	l := x.l
	if err := l.folder.Recover(); err != nil {
		return err
	}
	if err := x.segments(); err != nil {
		return err
	}
	l.memory = x.learn.State
	l.memory.Epochs.TrimTo(l.core.Start)
	return nil
}

func (x *loading) segments() error {
	bases, err := x.wanted()
	if err != nil {
		return err
	}
	if bases[0] > x.s.Start {
		return fmt.Errorf("%w: log %s begins at offset %d, but its first segment at %d: one is missing; restore it from a copy", ErrCorrupt, x.l.name, x.s.Start, bases[0])
	}
	if err := x.remember(bases); err != nil {
		return err
	}
	next := bases[0]
	for i, base := range bases {
		switch {
		case base < next:
			return fmt.Errorf("%w: log %s: segment %s begins before the one below it ends (%d)", ErrCorrupt, x.l.name, segment.Name(base), next)
		case base > next && !x.s.Compacted:
			return fmt.Errorf("%w: log %s: the segment that begins at offset %d is missing; restore it from a copy", ErrCorrupt, x.l.name, next)
		}
		if end := x.sealedEnd(); end != batch.NoOffset && base != end {
			return fmt.Errorf("%w: log %s: segment %s followed when the one below it was sealed, and it is missing; restore it from a copy", ErrCorrupt, x.l.name, segment.Name(end))
		}
		if next, err = x.segment(base, i == len(bases)-1); err != nil {
			return err
		}
	}
	if x.lacks {
		if err := x.relearnTransactions(); err != nil {
			return err
		}
	}
	if next > x.s.End || next < x.s.End && !x.s.Compacted { // a compacted log may have been cut in a gap
		return fmt.Errorf("%w: log %s ends at offset %d, the checkpoint says %d", ErrCorrupt, x.l.name, next, x.s.End)
	}
	if last := bases[len(bases)-1]; last < x.s.Segment {
		return fmt.Errorf("%w: log %s: segment %s is missing; restore it from a copy", ErrCorrupt, x.l.name, segment.Name(x.s.Segment))
	}
	return x.unchanged()
}

// sealedEnd is where the segment begins that follows the last part, as its seal says; NoOffset when there is none.
func (x *loading) sealedEnd() batch.Offset {
	if n := len(x.l.shelf.parts); n > 0 {
		return x.l.shelf.parts[n-1].seg.End()
	}
	return batch.NoOffset
}

// unchanged says whether the offsets, lengths and epochs of batches, which no CRC covers until a segment is sealed, are those that the
// checkpoint summed. Of an empty segment it summed nothing, and a compaction may have put what followed in its place since: it takes empty
// segments, and sealed ones.
func (x *loading) unchanged() error {
	for _, p := range x.l.shelf.parts {
		i := slices.IndexFunc(x.s.Rolled, func(c commit.Chain) bool { return c.Base == p.seg.Base })
		if i >= 0 && !p.seg.Sealed() && p.seg.PrefixSum() != x.s.Rolled[i].Prefix && (x.s.Rolled[i].Prefix != 0 || !x.s.Compacted) {
			return fmt.Errorf("%w: log %s: the headers in segment %s add up to %08x, the checkpoint says %08x; restore it from a copy",
				ErrCorrupt, x.l.name, segment.Name(p.seg.Base), p.seg.PrefixSum(), x.s.Rolled[i].Prefix)
		}
		if p.seg.Base == x.s.Segment && (p.seg.Size() != x.s.Position || p.seg.PrefixSum() != x.s.Prefix) {
			return fmt.Errorf("%w: log %s: the headers in segment %s have %d bytes of batches and add up to %08x, the checkpoint says %d and %08x; restore it from a copy",
				ErrCorrupt, x.l.name, segment.Name(x.s.Segment), p.seg.Size(), p.seg.PrefixSum(), x.s.Position, x.s.Prefix)
		}
	}
	return nil
}

// wanted lists the segments of the log. Those that a trim made useless go after the next checkpoint: the one on the disk may
// still name them.
func (x *loading) wanted() ([]batch.Offset, error) {
	bases, err := x.l.folder.Segments()
	if err != nil {
		return nil, err
	}
	for len(bases) > 1 && bases[1] <= x.s.Start {
		seg, err := x.l.folder.Open(bases[0], x.l.opts().IndexIntervalBytes)
		if err != nil {
			return nil, err
		}
		x.l.account.condemned = append(x.l.account.condemned, seg)
		x.l.account.newNames = true // the segment that follows may be new, too
		x.l.account.beheaded = true
		bases = bases[1:]
	}
	if len(bases) == 0 {
		return nil, fmt.Errorf("%w: log %s has no segment files in %s", ErrCorrupt, x.l.name, x.l.folder.Path)
	}
	return bases, nil
}

// remember begins with what a recap says that is of this log as it is now: the one that knows more, if both are. It may end in a segment that is about
// to go.
func (x *loading) remember(bases []batch.Offset) error {
	there := slices.Clone(bases)
	for _, seg := range x.l.account.condemned {
		there = append(there, seg.Base)
	}
	for _, name := range []string{logstate.SnapshotFile, logstate.StartSnapshotFile} {
		r, err := x.l.account.readRecap(name, x.s.Truncations, x.s.End)
		if err != nil {
			return err
		}
		if r == nil || r.Next < x.learn.From || !slices.Contains(there, r.Segment) {
			continue
		}
		seg, err := x.l.folder.Open(r.Segment, 0)
		if err != nil {
			return err
		}
		same, err := r.Matches(seg)
		if _ = seg.Release(); err != nil { // only read
			return err
		}
		if same {
			x.recap, x.learn = r, logstate.Rebuilder{State: r.State, From: r.Next}
		}
		if x.learn.From >= bases[0] {
			break
		}
	}
	return x.learnGoing(bases[0])
}

// learnGoing learns what stands in segments that are about to go, and in no recap: the power went before the first checkpoint after a trim. They end at
// next. Where they are not whole, a checkpoint has spoken, which had no room for a recap: then nothing is known.
func (x *loading) learnGoing(next batch.Offset) error {
	going := x.l.account.condemned
	for i, seg := range going {
		end := next
		if i+1 < len(going) {
			end = going[i+1].Base
		}
		if end <= x.learn.From {
			continue
		}
		size, err := seg.FileSize()
		if err != nil {
			return err
		}
		at := seg.Base
		err = logstate.Walk(seg, size, end, func(h batch.Batch) error {
			at = h.NextOffset()
			return x.learn.Replay(h, nil)
		})
		if errors.Is(err, ErrCorrupt) && at == end { // only padding is left
			continue
		}
		if errors.Is(err, ErrCorrupt) || err == nil && at < end && !x.s.Compacted {
			x.recap, x.learn = nil, logstate.Rebuilder{}
			return nil
		} else if err != nil {
			return err
		}
	}
	return nil
}

// readRecap reads a recap; nil when there is none of a log that was cut so often and ends at or above its end. No cut reaches below the first segment.
func (x *account) readRecap(name string, cuts uint32, end batch.Offset) (*logstate.Snapshot, error) {
	l := x.l
	r, err := logstate.Read(l.folder.FS, path.Join(l.folder.Path, name))
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, logstate.ErrCorrupt):
		return nil, nil
	case err != nil:
		return nil, err
	case r.Log != l.id || r.Truncations != cuts && name == logstate.SnapshotFile || r.Next > end:
		return nil, nil
	}
	return r, nil
}

// segment opens one segment. What is owed by batches beyond the recap is read from their headers, and from the markers.
func (x *loading) segment(base batch.Offset, last bool) (next batch.Offset, err error) {
	p, err := x.open(base, last)
	if err != nil {
		return 0, err
	}
	x.l.shelf.parts = append(x.l.shelf.parts, p)
	size := p.seg.Size()
	if p.seg.Sealed() {
		if next = p.seg.Next(); next > x.learn.From {
			x.l.account.sinceRecap += size // it must be read, and should not be again
			err = logstate.Walk(p.seg, size, next, func(h batch.Batch) error { return x.learn.Replay(h, nil) })
		}
	} else {
		if size, err = p.seg.FileSize(); err != nil {
			return 0, err
		}
		x.l.account.sinceRecap += size - p.seg.Size() // nor should this
		next, err = x.scan(p, size)
	}
	p.clean = size
	if size > 0 {
		p.opened()
	}
	if last {
		x.l.shelf.tail = size
		p.seg.SetAllocated(size)
	}
	return next, err
}

// scan reads the headers of a segment that has no seal.
func (x *loading) scan(p *part, size int64) (next batch.Offset, err error) {
	var bad error
	markers := false
	next, err = p.seg.Scan(size, func(h batch.Batch) {
		markers = markers || h.Control()
		if p.note(h); bad == nil {
			bad = x.learn.Replay(h, p.seg.Aborted())
		}
	})
	if r := x.recap; r != nil && p.seg.Base < r.Next && p.seg.Base != r.Segment && !r.RestoreAborted(p.seg) && markers {
		x.lacks = true
	}
	return next, logstate.AsCorrupt(errors.Join(err, bad))
}

// open opens a segment by its seal, or as one that is appended to. The last one is always the latter.
func (x *loading) open(base batch.Offset, last bool) (*part, error) {
	if !last {
		seg, err := x.l.folder.OpenSealed(base, x.l.id)
		if err == nil {
			return newPart(x.l, seg), nil
		}
		if !errors.Is(err, segment.ErrUnsealed) {
			return nil, logstate.AsCorrupt(err)
		}
	} else if err := x.l.folder.Unseal(base); err != nil { // it is appended to again
		return nil, err
	}
	seg, err := x.l.folder.Open(base, x.l.opts().IndexIntervalBytes)
	if err != nil {
		return nil, err
	}
	p := newPart(x.l, seg)
	if r := x.recap; r != nil && base == r.Segment {
		if err := r.Restore(seg); err != nil { // parsed before: a bug
			return nil, errors.Join(err, seg.Release())
		}
		p.lastPos, p.lastCRC = r.LastPos, r.LastCRC
		x.lacks = !r.RestoreAborted(seg) || x.lacks
	}
	return p, nil
}

// relearnTransactions learns all that is known of transactions from the batches, in order. Errors: ErrCorrupt, I/O errors.
func (x *loading) relearnTransactions() error {
	x.learn.Txns = txn.Table{}
	for _, p := range x.l.shelf.parts {
		var into *txn.Index // of one that is sealed it is there
		if !p.seg.Sealed() {
			into = p.seg.Aborted()
			*into = txn.Index{}
		}
		err := logstate.Walk(p.seg, p.seg.Size(), p.seg.Next(), func(h batch.Batch) error { return x.learn.ReplayTransaction(h, into) })
		if err != nil {
			return fmt.Errorf("log %s: %w", x.l.name, err)
		}
	}
	return nil
}
