package recovery

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/segment"
)

// progressBytes is how much of the commit log a pass reads between two log lines.
const progressBytes = 256 << 20

// replay makes one pass over the frames above a checkpoint. It logs its progress with the given message and attributes.
func (o *Options) replay(c *commit.Checkpoint, apply func(commit.LSN, []commit.Entry) error, message string, attrs ...any) (commit.Recovered, error) {
	var logged int64
	each := func(at commit.LSN, entries []commit.Entry) error {
		if done := int64(at - c.LSN); o.Logger != nil && done-logged >= progressBytes {
			logged = done
			o.Logger.Info(message, append([]any{"dir", o.Dir, "done_bytes", done}, attrs...)...)
		}
		return apply(at, entries)
	}
	if o.Salvage.CommitLog {
		return commit.Salvage(o.FS, o.file(logdir.CommitDir), c, each)
	}
	return commit.Replay(o.FS, o.file(logdir.CommitDir), c, each)
}

// readFrames advances the state of each log as a replay would, and notes where a frame does not fit the files.
func (s *survey) readFrames(ctx context.Context) (err error) {
	s.Recovered, err = s.o.replay(s.checkpoint, func(at commit.LSN, entries []commit.Entry) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		return s.frame(at, entries)
	}, "verifying the commit log")
	s.framesEnd = s.End
	if errors.Is(err, commit.ErrCorrupt) {
		s.defect, s.why = BadCommitLog, err
		return nil
	}
	return err
}

// frame advances the logs past the entries of one frame.
func (s *survey) frame(at commit.LSN, entries []commit.Entry) error {
	if err := s.confirm(at, entries); err != nil {
		s.placedTorn = errors.Is(err, commit.ErrTorn)
		return err
	}
	for i := range entries {
		e := &entries[i]
		l := s.log(e.Log)
		l.State.Placing = l.State.Placing || e.Announce
		switch {
		case e.Kind == commit.Drop:
			l.addDefect(Dropped, "the log was dropped")
		case e.Kind == commit.Trim && at >= l.State.LSN: // otherwise the checkpoint already covers it
			l.State.Start = max(l.State.Start, e.Offset)
		case e.Kind == commit.Append && !covered(&l.State, at, e.Batch.NextOffset()):
			if err := s.batch(l, at, *e); err != nil {
				return err
			}
		}
	}
	return nil
}

// covered reports whether a log's state includes the batch that ends at next, or a later truncation removed it.
func covered(s *commit.LogState, at commit.LSN, next batch.Offset) bool {
	return at < s.LSN || next <= s.End
}

// confirm checks the batches that the last frame places, if no mark proves that its flush completed (commit.C7). If one
// is incomplete in its segment, no part of the frame was acknowledged, and the error is commit.ErrTorn.
func (s *survey) confirm(at commit.LSN, entries []commit.Entry) error {
	var intact []*commit.Entry
	for i := range entries {
		e := &entries[i]
		l := s.byID[e.Log]
		if !e.Unconfirmed || l == nil || l.Dir == "" || l.unplayed || covered(&l.State, at, e.Batch.NextOffset()) {
			continue
		}

		var b batch.Batch
		err := withFile(s.o.logDir(l.Dir), e.Segment, func(f disk.File) error {
			size, err := f.Size()
			if err == nil {
				b, err = segment.ReadBatch(f, e.Position, size)
			}
			return err
		})

		switch {
		case disk.IsUnreadable(err):
			// The batch may have been acknowledged, so the frame is kept. A read of its log reports the corruption.
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return err
		case b == nil || !bytes.Equal(b[:batch.HeaderSize], e.Batch):
			return commit.ErrTorn
		default:
			intact = append(intact, e)
		}
	}

	// The frame counts. Its batches may not be durable yet, so Apply writes and syncs them again (R5).
	for _, e := range intact {
		l := s.byID[e.Log]
		l.unsynced = append(l.unsynced, Range{Segment: e.Segment, Lo: e.Position, Hi: e.Position + e.Size()})
	}
	return nil
}

// batch advances a log past one batch of a frame. From the first batch that cannot be replayed on, the log's end still
// advances, so that a later start finds the log too short and keeps it offline.
func (s *survey) batch(l *LogPlan, at commit.LSN, e commit.Entry) error {
	x := &l.State
	// An append waits until a truncation has removed its bytes, so a batch proves that the truncation has finished.
	l.Facts.Frames = true
	x.Truncating = false
	l.relocate(&e)

	if !l.unplayed && l.Dir != "" {
		if s.o.Salvage.CommitLog && !continues(x, &e) {
			if err := s.bridge(l, &e); err != nil {
				return err
			}
		}
		fits, err := s.fits(l, at, &e)
		if err != nil {
			return err
		}
		if fits {
			if e.Segment != x.Segment && x.Position > 0 {
				l.rolled = append(l.rolled, Range{Segment: x.Segment, Hi: x.Position})
			}
			advance(x, e.Segment, e.Position+e.Size(), e.Batch)
			l.replayTo = x.End
			return nil
		}
	}

	// The batch cannot be replayed. Remember where the replayable part of the log ends.
	if !l.unplayed {
		l.unplayed = true
		l.tail.known = *x
	}
	if e.Segment > x.Segment {
		x.Segment, x.Position = e.Segment, 0
	}
	x.End = e.Batch.NextOffset()
	x.Position = max(x.Position, e.Position) + e.Size()
	return nil
}

// fits reports whether a batch continues the log, and its segment has all bytes before it. A placed batch must be in
// the segment itself: opening the log checks its header, and reading checks the rest.
func (s *survey) fits(l *LogPlan, at commit.LSN, e *commit.Entry) (bool, error) {
	x := &l.State
	if !continues(x, e) {
		l.addDefect(Discontinuous, "log %s ends at offset %d (byte %d of segment %d), but the commit log continues at LSN %d with offset %d at byte %d of segment %d; restore the data directory from a backup, or delete the topic",
			x.Name, x.End, x.Position, x.Segment, at, e.Batch.BaseOffset(), e.Position, e.Segment)
		return false, nil
	}

	size, err := s.size(l, e.Segment)
	if err != nil {
		return false, err
	}
	need, end := e.Position, e.Position+e.Size()
	if e.Placed {
		need = end
	}
	if max(size, 0) < need {
		s.tooShort(l, e.Segment, size, need)
		return false, nil
	}

	if !e.Placed {
		l.sizes[e.Segment] = max(size, end)
		if !slices.Contains(l.written, e.Segment) {
			l.written = append(l.written, e.Segment)
		}
	}
	return true, nil
}

// continues reports whether an entry's batch comes next in a log.
func continues(s *commit.LogState, e *commit.Entry) bool {
	sameSegment := e.Segment == s.Segment && e.Position == s.Position
	return s.Accepts(e.Batch.BaseOffset()) && (sameSegment || (e.Position == 0 && succeeds(s, e.Segment)))
}

// succeeds reports whether the segment at base may be the next one. It begins at the log's end, unless a compacted log
// was truncated in a gap at the start of that segment.
func succeeds(s *commit.LogState, base batch.Offset) bool {
	return base == s.End || (s.Compacted && base > s.Segment && base < s.End)
}

// advance moves a log's end past the batch with header h, which ends at a position of a segment.
func advance(s *commit.LogState, base batch.Offset, position int64, h batch.Batch) {
	if base != s.Segment {
		if s.Position > 0 {
			s.Rolled = append(slices.Clip(s.Rolled), commit.Chain{Base: s.Segment, Prefix: s.Prefix})
		}
		s.Segment, s.Prefix = base, 0
	}
	s.End = h.NextOffset()
	s.Position = position
	s.Prefix = h.PrefixSum(s.Prefix)
}

// shift says that offsets [lost, from) were lost with a frame, so the later batches of a segment move towards its start.
type shift struct {
	lost, from batch.Offset
	segment    batch.Offset
	bytes      int64
}

// relocate applies the log's shifts to an entry.
func (l *LogPlan) relocate(e *commit.Entry) {
	for _, x := range l.shifts {
		if e.Segment == x.segment && e.Batch.BaseOffset() >= x.from && !e.Placed {
			e.Position -= x.bytes
		}
	}
}

// bridge continues a log up to an entry, across frames that Salvage has skipped. It takes their batches from the
// segments. If those lack some, and Salvage.Gaps allows it, the log gets an offset gap.
func (s *survey) bridge(l *LogPlan, e *commit.Entry) error {
	x, base := &l.State, e.Batch.BaseOffset()
	t, err := s.readTail(l, *x, base)
	if err != nil {
		return err
	}
	*x = t.state
	l.unsynced = append(l.unsynced, t.batches...)
	l.replayTo = x.End
	if continues(x, e) || base <= x.End || !s.o.Salvage.Gaps || x.Unlogged || e.Placed {
		return nil
	}

	// The segments lack some batches, so the log gets an offset gap, and later batches move up to close the gap in
	// bytes.
	gap := shift{lost: x.End, from: base, segment: e.Segment, bytes: e.Position - x.Position}
	if e.Segment != x.Segment {
		for _, r := range t.rest {
			if r.Segment < e.Segment {
				l.Discard = append(l.Discard, r)
			}
		}
		gap.bytes = e.Position
		x.End = e.Segment
	}
	l.shifts = append(l.shifts, gap)
	x.Compacted = true
	l.addDefect(Discontinuous, "offsets [%d, %d) of log %s are lost", gap.lost, gap.from, x.Name)
	e.Position -= gap.bytes
	return nil
}
