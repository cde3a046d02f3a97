package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/cold"
	"github.com/streambus/streambus/engine/internal/digest"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/txn"
)

// This file computes the digest by which replicas compare their logs. Log.View pins the segments of a range,
// and View.Digest reads and verifies them, and passes their batches to internal/digest.

type (
	// DigestRange selects what a Digest covers. Package internal/digest defines that.
	DigestRange = digest.Range
	// Digest sums up the effective contents of a range. It is the same on all replicas that agree.
	Digest = digest.Digest
)

// ErrCompactedBeyond means that compaction may have replaced records of a DigestRange with later ones. A range that ends
// at the current last stable offset avoids that.
var ErrCompactedBeyond = errors.New("compaction has passed the end of the range")

// View is a range of a log as it was at one moment. Compaction and retention continue, but the segments that they remove
// keep their disk space until Release.
type View struct {
	l *Log
	r DigestRange
	// resets is the log's core.State.Resets at that moment. A later value means that the offsets may have other records.
	resets int
	// open and compacted are digest.Log.Open and digest.Log.Compacted.
	open      batch.Offset
	compacted batch.Offset
	parts     []viewPart
	// aborted has the aborted transactions of each of the log's segments, if the digest has a table.
	aborted [][]txn.Aborted
}

// viewPart is the bytes [from, size) of an acquired segment.
type viewPart struct {
	p          *logSegment
	sums       segment.Sums
	from, size int64
}

// View returns a View, which the caller must release. high is a high watermark that this replica has reached. The range
// must end at or below the leader's last stable offset for it, or at or below high if it is Unstable. Errors:
// ErrOffsetOutOfRange, ErrCompactedBeyond, ErrCorrupt if any range of the log is quarantined, ErrClosed, ErrFailed.
func (l *Log) View(of DigestRange, high batch.Offset) (*View, error) {
	if err := l.writePending(); err != nil {
		return nil, err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	ends, list := &l.core, l.segments.list
	stable := l.state.LastStable(min(max(high, l.replica.ceiling(ends)), ends.Written))
	erased, _ := l.Erased()
	// Compaction never passes the last stable offset, so a record above it is one that an unclean election has outdated.
	compacted := min(erased.Compacted, stable)

	switch {
	case ends.Closed():
		return nil, fmt.Errorf("%w: %s", ErrClosed, l.name)
	case of.From < ends.Start || of.To > ends.Written:
		return nil, fmt.Errorf("%w: %s holds [%d, %d), asked for [%d, %d)", ErrOffsetOutOfRange, l.name, ends.Start, ends.Written,
			of.From, of.To)
	case of.HasTable() && compacted > of.To:
		return nil, ErrCompactedBeyond
	}
	if i := slices.IndexFunc(list, func(p *logSegment) bool { return len(p.outstanding()) > 0 }); i >= 0 {
		return nil, list[i].outstanding()[0].Err
	}

	// A transaction that is open at the log's start may have begun in deleted records, which another replica may never
	// have had. The view does not report that one.
	v := &View{l: l, r: of, resets: ends.Resets, open: batch.NoOffset, compacted: compacted}
	if stable > ends.Start {
		v.open = stable
	}

	// The marker that aborts a transaction may lie above the range, so the table needs the aborts of all segments.
	for i, p := range list {
		if of.HasTable() {
			v.aborted = append(v.aborted, p.seg.Aborted().Entries())
		}
		if p.seg.Base < of.To && (i+1 == len(list) || list[i+1].seg.Base > of.From) {
			p.seg.Acquire()
			v.parts = append(v.parts, viewPart{p, p.seg.Sums(), p.pastCorruption(p.seg.FloorOffset(of.From), of.From), p.seg.Size()})
		}
	}
	return v, nil
}

// Release releases the segments.
func (v *View) Release() {
	for _, part := range v.parts {
		_ = part.p.seg.Release() // The segment was only read.
	}
	v.parts = nil
}

// DigestOptions bound the resources of View.Digest.
type DigestOptions struct {
	// MaxKeys limits the keys that are in memory at once, at up to DigestKeyBytes each. More keys take more passes over
	// the range.
	MaxKeys int
	// Awaited means that a caller waits for the result. Otherwise the reads share the scrubber's rate.
	Awaited bool
	// Read is called with the size of each read. It may be nil.
	Read func(n int)
}

// DigestKeyBytes is about the most memory that one key takes in View.Digest.
const DigestKeyBytes = 40

// digestStep is how many bytes are read at once.
const digestStep = 256 << 10

// Digest reads and verifies the range under the pacer, and quarantines what is corrupt. Errors: ErrCorrupt, ErrClosed,
// ErrFull if the disk needs the space of removed segments, the context's, I/O errors.
func (v *View) Digest(ctx context.Context, o DigestOptions) (Digest, error) {
	var buf []byte
	scan := func(f func(batch.Batch) error) (err error) {
		for i := 0; i < len(v.parts) && err == nil; i++ {
			buf, err = v.scan(ctx, &o, &v.parts[i], buf[:0], f)
			err = v.quarantine(v.parts[i].p, err)
		}
		return err
	}
	log := digest.Log{Scan: scan, Aborted: txn.Lookup(slices.Concat(v.aborted...)), Open: v.open, Compacted: v.compacted}
	return digest.Compute(log, v.r, o.MaxKeys)
}

// scan calls f with the batches of a part that overlap the range, and returns the buffer for reuse.
func (v *View) scan(ctx context.Context, o *DigestOptions, part *viewPart, buf []byte, f func(batch.Batch) error) ([]byte, error) {
	in := part.p.scan(part.sums, cold.Bypass)
	defer in.close()

	for pos := part.from; pos < part.size; {
		before := len(buf)
		var err error
		buf, err = v.read(part, in, buf, pos)
		if err != nil {
			return buf, err
		}
		n := len(buf) - before
		pos += int64(n)
		if err := v.pace(ctx, o, n); err != nil {
			return buf, err
		}

		// The part starts at an index entry, which may lie below the range. The scan skips to the range and stops at its end.
		used, more, err := eachBatch(buf, func(b batch.Batch) (bool, error) {
			switch {
			case b.NextOffset() <= v.r.From, b.BaseOffset() >= v.r.To:
				return b.BaseOffset() < v.r.To, nil
			case b.ComputeCRC() != b.CRC():
				return false, fmt.Errorf("%w: the batch at offset %d fails its CRC", batch.ErrCorrupt, b.BaseOffset())
			}
			return true, f(b)
		})
		if err != nil || !more {
			return buf, err
		}

		// A read may end inside a batch, whose beginning stays in the buffer for the next one.
		buf = buf[:copy(buf, buf[used:])]
	}

	if len(buf) > 0 {
		return buf, fmt.Errorf("%w: %s ends in the middle of a batch", segment.ErrCorrupt, part.p.seg.Path)
	}
	return buf, nil
}

// read appends the next bytes of a part, which it verifies against the segment's checksums. One checksum may cover both the
// first records of the range and corrupt records below it. Those bytes are read unverified, and scan checks their CRCs.
func (v *View) read(part *viewPart, in scan, buf []byte, pos int64) ([]byte, error) {
	buf, err := in.appendTo(buf, pos, min(pos+digestStep, part.size))
	if d, ok := errors.AsType[*segment.Corruption](err); ok && d.Next <= v.r.From && d.After() <= pos && pos < d.Resume {
		rest := make([]byte, d.Resume-pos)
		err = part.p.seg.ReadAt(rest, pos)
		buf = append(buf, rest...)
	}
	return buf, err
}

// pace accounts for a read, and returns when the next one may start.
func (v *View) pace(ctx context.Context, o *DigestOptions, n int) error {
	l, task := v.l, pace.Scrub
	if o.Awaited {
		task = pace.Digest
	}
	if o.Read != nil {
		o.Read(n)
	}
	switch {
	case !l.e.pacer.Wait(task, int64(n), ctx.Done()) && ctx.Err() != nil:
		return ctx.Err()
	case l.locks.closed():
		return fmt.Errorf("%w: %s", ErrClosed, l.name)
	case l.e.vol.Full() && slices.ContainsFunc(v.parts, func(part viewPart) bool { return !l.segments.has(part.p) }):
		// The view keeps a removed segment's space from being freed, and the disk needs it.
		return ErrFull
	}
	return l.e.Err()
}

// quarantine quarantines the corruption that a scan's error reports, and returns the error for the caller. If the log has
// been truncated or has replaced the segment meanwhile, or is about to, the mismatch proves no corruption.
func (v *View) quarantine(p *logSegment, err error) error {
	if !errors.Is(asCorrupt(err), ErrCorrupt) && !errors.Is(err, batch.ErrCorrupt) {
		return err
	}
	if l := v.l; l.locks.busy() || l.ends().Resets != v.resets || !l.segments.has(p) {
		return fmt.Errorf("%s was changed during the read", p.seg.Path)
	}
	if d, located := errors.AsType[*segment.Corruption](err); located {
		p.quarantine(p.corruptionOf(d))
	}
	return fmt.Errorf("%w: %w", ErrCorrupt, err)
}
