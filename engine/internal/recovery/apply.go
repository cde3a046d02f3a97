package recovery

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/segment"
)

// Apply carries out the plan, or initializes a new data directory. The directory must not have changed since the
// survey. Canceling ctx aborts it. Errors: Refusal, I/O errors.
func (p *Plan) Apply(ctx context.Context) error {
	if p.Refusal != nil {
		return p.Refusal
	}

	a := applier{Plan: p, aside: newAside(p), open: map[uint64]*replayWriter{}}
	defer a.aside.close()
	if err := a.prepare(); err != nil {
		return err
	}

	// Add and copy data first. Nothing is removed from a log until the set-aside copies are durable.
	err := a.replayFrames(ctx)
	if err == nil {
		err = a.setAside()
	}
	if err != nil {
		a.aside.remove() // The originals remain, and the next start copies them again.
		return err
	}

	for _, l := range p.Logs {
		if l.Dir != "" && l.Verdict == Remove {
			if err := a.remove(l); err != nil {
				return err
			}
		}
	}
	if err := eachLog(p.Logs, a.finishLog); err != nil {
		return err
	}

	// The checkpoint comes last, so that the next start repeats the work after a crash (R4).
	return a.writeCheckpoint()
}

// applier is an Apply in progress.
type applier struct {
	*Plan
	aside *aside
	// open holds, by log ID, the writer of the segment that replay last wrote to.
	open map[uint64]*replayWriter
	// dirty holds every segment that replay has written to.
	dirty []*segment.Segment
}

// prepare creates what a data directory needs, and deletes unfinished logs, because their IDs may be reused.
func (a *applier) prepare() error {
	for _, name := range slices.Sorted(maps.Keys(a.Ignored)) {
		a.o.Logger.Info("ignoring a directory that belongs to no log", "dir", a.o.file(name), "reason", a.Ignored[name])
	}
	for _, f := range a.unfinished {
		if err := f.Delete(); err != nil {
			return err
		}
	}

	if a.checkpoint == nil {
		if err := logdir.SyncParents(a.o.FS, path.Clean(a.o.Dir)); err != nil {
			return err
		}
		if err := commit.WriteCheckpoint(a.o.FS, a.o.file(logdir.CheckpointFile), &commit.Checkpoint{Clean: true}); err != nil {
			return err
		}
	} else if err := a.alignCopy(); err != nil {
		return err
	}

	if err := a.o.FS.MkdirAll(a.o.file(logdir.CommitDir)); err != nil {
		return err
	}
	return a.o.FS.SyncDir(a.o.Dir)
}

// alignCopy makes the checkpoint's copy equal to the checkpoint, because another version may not fit the files once recovery has
// changed them.
func (a *applier) alignCopy() error {
	name, want := a.o.file(logdir.CheckpointFile+commit.CopySuffix), a.checkpoint.Append(nil)
	if c, err := commit.ReadCheckpoint(a.o.FS, name); err == nil && slices.Equal(c.Append(nil), want) {
		return nil
	}
	return commit.ReplaceFile(a.o.FS, name, want)
}

// replayedEvery is the number of frames between calls to Options.Replayed.
const replayedEvery = 64

// replayFrames reads the frames a second time, and writes their batches to the segments.
func (a *applier) replayFrames(ctx context.Context) error {
	if a.Torn {
		a.o.Logger.Warn("discarded an incomplete frame at the end of the commit log; this is normal after a crash during a "+
			"write, which was then never acknowledged", "dir", a.o.Dir, "position", int64(a.framesEnd), "bytes", a.TornBytes)
	}
	if a.Frames == 0 {
		return nil
	}

	// Otherwise a power cut could leave batches in a segment that the commit log no longer has.
	if err := commit.SyncFiles(a.o.FS, a.o.file(logdir.CommitDir)); err != nil {
		return err
	}

	// The survey has found the end of the frames. Claiming a clean shutdown spares this pass the search beyond it,
	// unless the pass needs that search to skip corrupt frames.
	from, frames := *a.checkpoint, 0
	from.Clean = from.Clean || len(a.Skipped) == 0
	read, err := a.o.replay(&from, func(at commit.LSN, entries []commit.Entry) error {
		if at >= a.framesEnd {
			return commit.ErrTorn
		}
		frames++
		if a.o.Replayed != nil && frames%replayedEvery == 0 {
			a.o.Replayed(frames)
		}
		for i := range entries {
			if err := a.replayEntry(at, &entries[i]); err != nil {
				return err
			}
		}
		return ctx.Err()
	}, "replaying the commit log", "total_bytes", int64(a.framesEnd-from.LSN))
	if err == nil && read.End != a.framesEnd {
		err = fmt.Errorf("%w: it was readable up to LSN %d, and then only up to LSN %d; check the disk", commit.ErrCorrupt, a.framesEnd, read.End)
	}

	for _, l := range a.Logs {
		if w := a.open[l.State.ID]; w != nil && err == nil {
			err = w.flush()
		}
	}
	return errors.Join(err, segment.SyncAll(a.o.FS, a.dirty))
}

// replayEntry writes an entry's batch to its segment, or sets it aside if the log cannot take it. A placed batch is
// in its segment already.
func (a *applier) replayEntry(at commit.LSN, e *commit.Entry) error {
	l := a.byID[e.Log]
	if e.Kind != commit.Append || e.Placed || l.Verdict == Remove || covered(&l.from, at, e.Batch.NextOffset()) {
		return nil
	}
	if !a.Replays(l, at, e.Batch.NextOffset()) {
		return a.aside.addBatch(l, e.Batch)
	}
	l.relocate(e)

	w := a.open[e.Log]
	if w == nil {
		w = new(replayWriter)
		a.open[e.Log] = w
	}
	if w.seg == nil || w.seg.Base != e.Segment {
		if err := w.flush(); err != nil {
			return err
		}
		seg, err := a.openSegment(l, e.Segment)
		if err != nil {
			return err
		}
		w.seg = seg
		a.dirty = append(a.dirty, seg)
	}
	return w.write(e.Batch, e.Position)
}

// openSegment opens a segment for writing, and creates it if it is missing. An offline log keeps its seals, as evidence.
func (a *applier) openSegment(l *LogPlan, base batch.Offset) (*segment.Segment, error) {
	dir := a.o.logDir(l.Dir)
	if l.Verdict != Offline {
		if err := unseal(dir, base); err != nil {
			return nil, err
		}
	}
	seg, err := dir.Open(base, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return dir.Create(base, 0)
	}
	return seg, err
}

// unseal removes a segment's seal. It checks first, because there is usually none, and the removal syncs the directory.
func unseal(dir logdir.Dir, base batch.Offset) error {
	if sealed, err := dir.HasSeal(base); err != nil || !sealed {
		return err
	}
	return dir.Unseal(base)
}

// setAside durably copies the bytes that recovery is about to remove or skip, if they may hold acknowledged records.
func (a *applier) setAside() error {
	a.SetAside = map[string]string{}
	for _, x := range a.Skipped {
		a.o.Logger.Warn("skipping a corrupt part of the commit log", "err", x.Err)
		as := fmt.Sprintf("%s.from-%d", path.Base(x.File), x.Lo)
		if err := a.aside.addRange(logdir.CommitDir, x.File, as, x.Lo, x.Hi); err != nil {
			return err
		}
	}

	for _, l := range a.Logs {
		if !l.copies(l.Facts) {
			continue
		}
		a.SetAside[l.State.Name] = a.aside.dir(l.State.Name)

		// Each copy is named like a segment, after its first offset. For the rest of the log's last segment that is
		// the log's end, unless a later segment has that name.
		endTaken := slices.ContainsFunc(l.Discard, func(r Range) bool { return r.Segment == l.State.End && r.Hi > 0 })
		for _, r := range l.Discard {
			base := r.Segment
			if r.Segment == l.State.Segment && !endTaken {
				base = l.State.End
			}
			if err := a.aside.addRange(l.State.Name, a.o.logDir(l.Dir).File(r.Segment), segment.Name(base), r.Lo, r.Hi); err != nil {
				return err
			}
		}
	}
	return a.aside.sync()
}

// finishLog makes a log's files durable, and ends them where the plan says.
func (a *applier) finishLog(l *LogPlan) error {
	if l.Dir == "" || l.Verdict == Remove {
		return nil
	}

	dir, s := a.o.logDir(l.Dir), l.State
	if err := rewrite(dir, l.unsynced); err != nil {
		return err
	}

	// The names of new segments must be durable before endLog removes any later segment.
	if len(l.written) > 0 || len(l.unsynced) > 0 {
		if err := dir.Sync(); err != nil {
			return err
		}
	}
	if l.Verdict == Offline {
		return nil
	}

	for _, x := range l.shifts {
		a.o.Logger.Warn("records were lost with a corrupt frame of the commit log", "log", s.Name, "first_offset", int64(x.lost),
			"next_offset", int64(x.from))
	}
	for _, u := range l.Unverified {
		level := slog.LevelWarn
		if u.Damaged {
			level = slog.LevelError
		}
		a.o.Logger.Log(context.Background(), level, "a segment of a compacted log has lost its seal, so nothing proves that it is complete",
			"path", dir.File(u.Segment), "first_absent_offset", int64(u.Next), "next_segment", int64(u.End))
	}

	if l.Verdict == Adopt {
		a.o.Logger.Warn("keeping intact batches that the commit log does not list; this is normal after a crash during a write",
			"log", s.Name, "first_offset", int64(l.tail.known.End), "next_offset", int64(s.End), "case", l.Case)
	}
	return a.endLog(l)
}

// endLog removes what follows the end of a log.
func (a *applier) endLog(l *LogPlan) error {
	dir, s := a.o.logDir(l.Dir), l.State

	// Remove from the back, so that a crash leaves no gap, which would look like a lost segment.
	for _, r := range slices.Backward(l.Discard) {
		if err := a.discard(l, r); err != nil {
			return err
		}
	}

	// The seal of a salvaged log's last segment names a successor that the log no longer has.
	if l.Facts.Sealed && l.Verdict == Salvaged {
		if err := unseal(dir, l.tail.last); err != nil {
			return err
		}
	}

	// If the log's end lies beyond all its segments, the log restarts in a new one.
	if s.Segment > l.tail.last {
		seg, err := a.openSegment(l, s.Segment)
		if err != nil {
			return err
		}
		return errors.Join(seg.Release(), dir.Sync())
	}

	// A direct write may be in flight to the last segment, or to its empty successor.
	ends := []Range{{Segment: s.Segment, Lo: s.Position}}
	if l.tail.last > s.Segment {
		ends = append(ends, Range{Segment: l.tail.last})
	}
	for _, end := range ends {
		if l.tail.known.Placing && !slices.ContainsFunc(l.Discard, func(r Range) bool { return r.Segment == end.Segment }) {
			if err := truncate(dir, end.Segment, end.Lo); err != nil {
				return err
			}
		}
	}

	if slices.ContainsFunc(l.Discard, func(r Range) bool { return r.Remove }) {
		return dir.Sync()
	}
	return nil
}

// discard logs and removes a range at the end of a segment.
func (a *applier) discard(l *LogPlan, r Range) error {
	dir, level := a.o.logDir(l.Dir), slog.LevelWarn
	padding := l.tail.known.Placing && (l.adopts || !l.Facts.Batches) && !l.Facts.Nonzero && r.Hi-r.Lo < disk.PageSize
	if padding || r.Lo == r.Hi || l.Facts.Mode == Truncating {
		level = slog.LevelInfo
	}
	a.o.Logger.Log(context.Background(), level, "discarding bytes after the end of a log", "path", dir.File(r.Segment),
		"from_byte", r.Lo, "to_byte", r.Hi, "end_offset", int64(l.State.End), "case", l.Case, "reason", l.When)
	if r.Remove {
		return dir.Remove(r.Segment)
	}
	if err := unseal(dir, r.Segment); err != nil {
		return err
	}
	return truncate(dir, r.Segment, r.Lo)
}

// truncate durably sets the size of a segment. Even at the current size, that syncs the removal of padding, and waits for
// the direct writes of a killed process that held no fence (disk.Fenced). The file keeps its modification time, which
// retention may use.
func truncate(dir logdir.Dir, base batch.Offset, size int64) error {
	return withFile(dir, base, func(f disk.File) error {
		_, modified, undated := disk.Times(f)
		if err := f.Truncate(size); err != nil {
			return err
		}
		if undated == nil {
			_ = disk.SetModified(f, modified) // on failure its records are only retained longer
		}
		return f.Sync()
	})
}

// rewrite writes ranges of segments again, and syncs them. A killed process may have left them in the disk's cache. After
// a failed sync, a sync alone may skip them there, or in a page cache that cannot be evicted (disk.D3).
func rewrite(dir logdir.Dir, ranges []Range) error {
	for i, r := range ranges {
		err := withFile(dir, r.Segment, func(f disk.File) error {
			if err := rewriteBatches(f, r); err != nil || (i+1 < len(ranges) && ranges[i+1].Segment == r.Segment) {
				return err
			}
			return f.Sync()
		})
		if err != nil {
			return fmt.Errorf("%s: %w", dir.File(r.Segment), err)
		}
	}
	return nil
}

// writeStep is about how many bytes are written with one call.
const writeStep = 64 << 10

// rewriteBatches verifies the batches again, because the kernel may have evicted such clean pages since the survey.
func rewriteBatches(f disk.File, r Range) error {
	var read []byte // the batches just before pos
	for pos := r.Lo; pos < r.Hi; {
		b, err := segment.ReadBatch(f, pos, r.Hi)
		if err != nil {
			return err
		} else if b == nil {
			return fmt.Errorf("the batch at byte %d has changed during the recovery; start again", pos)
		}
		pos += int64(len(b))
		read = append(read, b...)
		if len(read) >= writeStep || pos == r.Hi {
			if err := f.WriteVec([][]byte{read}, pos-int64(len(read))); err != nil {
				return err
			}
			read = read[:0]
		}
	}
	return nil
}

// remove renames the directory of a dropped log for deletion, or moves it to logdir.SetAsideDir if it was to be kept.
func (a *applier) remove(l *LogPlan) error {
	if kept, err := a.o.logDir(l.Dir).Kept(); err != nil {
		return err
	} else if kept {
		return a.keep(l)
	}
	a.o.Logger.Info("removing a log whose deletion was interrupted", "dir", a.o.file(l.Dir))
	gone := logdir.Deleted(a.o.FS, a.o.Dir, l.State.ID)
	a.Remains = append(a.Remains, gone)
	return a.o.logDir(l.Dir).Move(gone.Path)
}

// keep completes an interrupted Engine.SetAside.
func (a *applier) keep(l *LogPlan) error {
	dir := a.o.file(logdir.SetAsideDir)
	to := path.Join(dir, logdir.SetAsideName(l.Dir, a.aside.began))
	a.o.Logger.Info("setting aside a log whose replacement was interrupted", "dir", a.o.file(l.Dir), "to", to)
	if err := a.o.FS.MkdirAll(dir); err != nil {
		return err
	}
	if err := a.o.logDir(l.Dir).Move(to); err != nil {
		return err
	}
	return a.o.FS.SyncDir(dir)
}

// writeCheckpoint writes the checkpoint that supersedes the commit log.
func (a *applier) writeCheckpoint() error {
	c := commit.Checkpoint{LSN: a.End, NextLog: a.NextLog}
	for _, l := range a.Logs {
		if l.Verdict != Remove {
			c.Logs = append(c.Logs, l.State)
		}
	}

	// The new checkpoint supersedes the frames that drop logs, so the removal of their directories must be durable
	// first.
	if len(c.Logs) < len(a.Logs) {
		if err := a.o.FS.SyncDir(a.o.Dir); err != nil {
			return err
		}
	}
	return commit.ReplaceWithCopy(a.o.FS, a.o.file(logdir.CheckpointFile), c.Append(nil))
}
