package recovery

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/segment"
)

// apply redoes one frame.
func (r *recovery) apply(at commit.LSN, entries []commit.Entry) error {
	if err := r.confirm(at, entries); err != nil {
		return err
	}
	for i := range entries {
		e := &entries[i]
		r.NextLog = max(r.NextLog, e.Log+1)
		if _, known := r.Logs[e.Log]; !known { // created after the checkpoint and has no directory: dropped or lost
			r.Logs[e.Log] = commit.LogState{ID: e.Log}
		}
		if e.Announce {
			s := r.Logs[e.Log]
			s.Placing = true
			r.Logs[e.Log] = s
		}
		switch {
		case e.Kind == commit.Drop:
			r.dropped[e.Log] = true
		case e.Kind == commit.Trim:
			if s := r.Logs[e.Log]; at >= s.LSN { // otherwise the checkpoint already covers it
				s.Start = max(s.Start, e.Offset)
				r.Logs[e.Log] = s
			}
		case r.Corrupt[e.Log] == nil:
			if err := r.redo(at, e); errors.Is(err, fault.ErrCorrupt) {
				r.Corrupt[e.Log] = err
				r.skipBatch(e)
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

// skipBatch advances the log's state past a batch that cannot be written. The next start no longer replays this frame,
// but finds the log too short and still reports corruption.
func (r *recovery) skipBatch(e *commit.Entry) {
	s := r.Logs[e.Log]
	if e.Segment > s.Segment {
		s.Segment, s.Position = e.Segment, 0
	}
	s.End, s.Position = max(s.End, e.Batch.NextOffset()), max(s.Position, e.Position)+e.Size()
	r.Logs[e.Log] = s
}

// redo writes a batch to its segment, unless the checkpoint covers it. For a log without a directory it only tracks the
// end. A placed batch is already durable in its segment: opening the log checks its header, and reading checks the
// rest.
func (r *recovery) redo(at commit.LSN, e *commit.Entry) error {
	s := r.Logs[e.Log]
	base, next := e.Batch.BaseOffset(), e.Batch.NextOffset()
	if covered(&s, at, e) {
		return nil
	}
	sameSegment := e.Segment == s.Segment && e.Position == s.Position
	newSegment := e.Position == 0 && (e.Segment == s.End || emptied(&s, e.Segment))
	if !s.Accepts(base) || !sameSegment && !newSegment {
		return fmt.Errorf("%w: log %s ends at offset %d (byte %d of segment %d), but the commit log continues at LSN %d with offset %d at byte %d of segment %d",
			fault.ErrCorrupt, s.Name, s.End, s.Position, s.Segment, at, base, e.Position, e.Segment)
	}
	if dir, exists := r.dirs[e.Log]; exists && !e.Placed {
		seg, err := r.segment(dir, e)
		if err != nil {
			return err
		}
		if err := seg.Write([][]byte{e.Batch}, e.Position); err != nil {
			return err
		}
	}
	if e.Segment != s.Segment {
		roll(&s, e.Segment)
	}
	s.End, s.Segment, s.Position, s.Prefix = next, e.Segment, e.Position+e.Size(), e.Batch.PrefixSum(s.Prefix)
	r.Logs[e.Log] = s
	return nil
}

// covered reports whether the log's state includes the entry's batch, or a later truncation removed it.
func covered(s *commit.LogState, at commit.LSN, e *commit.Entry) bool {
	return at < s.LSN || e.Batch.NextOffset() <= s.End
}

// emptied reports whether the segment at base may be the last one although the log ends above base. That happens when a
// compacted log is truncated in a gap at the start of that segment.
func emptied(s *commit.LogState, base batch.Offset) bool {
	return s.Compacted && base > s.Segment && base < s.End
}

// roll advances the state to the segment at base.
func roll(s *commit.LogState, base batch.Offset) {
	if s.Position > 0 {
		s.Rolled = append(s.Rolled, commit.Chain{Base: s.Segment, Prefix: s.Prefix})
	}
	s.Segment, s.Position, s.Prefix = base, 0, 0
}

// segment opens the file that an entry belongs to, keeping the last one of each log open.
func (r *recovery) segment(name string, e *commit.Entry) (*segment.Segment, error) {
	if seg := r.open[e.Log]; seg != nil && seg.Base == e.Segment {
		return seg, nil
	}
	f := r.logDir(name)
	if err := f.Unseal(e.Segment); err != nil {
		return nil, err
	}
	seg, err := f.Open(e.Segment, 0)
	if errors.Is(err, fs.ErrNotExist) && e.Position == 0 {
		r.names[name] = true
		seg, err = f.Create(e.Segment, 0)
	} else if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w: the commit log continues at byte %d of segment %s of log %s, which is missing; restore it from a backup",
			fault.ErrCorrupt, e.Position, segment.Name(e.Segment), name)
	}
	if err != nil {
		return nil, err
	}
	r.open[e.Log] = seg
	r.dirty = append(r.dirty, seg)
	return seg, nil
}

func (r *recovery) syncReplayed() error {
	err := segment.SyncAll(r.o.FS, r.dirty)
	r.dirty, r.open = nil, nil
	for name := range r.names {
		if err == nil {
			err = r.logDir(name).Sync()
		}
	}
	return err
}
