package engine

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/recovery"
	"github.com/streambus/streambus/engine/internal/watermark"
	"github.com/streambus/streambus/engine/internal/work"
)

// This file checkpoints the high watermarks of replicated logs, in a file of their own (internal/watermark). The same file
// lists the suspect logs: those that may have lost acknowledged records at their end, which only another replica can tell.
// It also has the marks of replica_held.go.

// HighWatermark is the last value given to SetHighWatermark. Before the first call it is the lower bound that was
// checkpointed.
func (l *Log) HighWatermark() batch.Offset { return batch.Offset(l.replica.high.Load()) }

// watermarks checkpoints the high watermarks of replicated logs, periodically, before a compaction and at Close.
type watermarks struct {
	e *Engine
	// loaded has the entries that the file had at the start, by log ID. It is read-only after load.
	loaded map[uint64]watermark.Entry
	writes *work.Coalescer
	// written is the file's current content. After a failed write, inDoubt says that the file may have the new one. The write in
	// progress owns both.
	written []watermark.Entry
	inDoubt bool

	// soon asks for a write before the next periodic one.
	soon chan struct{}
	// closing is set for the last write, after all batches are flushed.
	closing atomic.Bool

	suspects logSet
	lostHeld logSet // the logs that had the mark of replica_held.go at the start
}

func (w *watermarks) file() string { return path.Join(w.e.o.Dir, logdir.WatermarkFile) }

// load reads the checkpoint. The engine can start without it.
func (w *watermarks) load() {
	b, err := disk.ReadFile(w.e.o.FS, w.file(), watermark.MaxBytes)
	if err == nil {
		w.written, err = watermark.Parse(b)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		w.e.o.Logger.Warn("cannot read the high watermark checkpoint; partitions below min ISR are unreadable until their ISR recovers",
			"file", w.file(), "err", err)
		// The file may have had either mark for any log.
		w.e.SuspectAll()
		for _, id := range w.suspects.all() {
			w.lostHeld.add(id)
		}
	}

	w.loaded = make(map[uint64]watermark.Entry, len(w.written))
	for _, entry := range w.written {
		switch mark, id, ok := entry.Mark(); {
		case !ok:
			w.loaded[id] = entry
		case mark == watermark.Holding:
			w.lostHeld.add(id)
		default:
			w.suspects.add(id)
		}
	}
}

// findSuspects adds the logs that a recovery makes suspect, and checkpoints that at once, because the next recovery
// would find nothing wrong with them. Error: ErrFailed.
func (w *watermarks) findSuspects(p *recovery.Plan) error {
	for _, l := range p.Logs {
		s := l.State
		entry, checkpointed := w.loaded[s.ID]
		short := checkpointed && entry.High > s.End && l.Verdict != recovery.Remove
		if short {
			w.e.o.Logger.Warn("log ends below its checkpointed high watermark", "log", s.Name, "end_offset", int64(s.End),
				"high_watermark", int64(entry.High))
		}
		if short || l.Suspect {
			w.suspects.add(s.ID)
		}
	}

	// Without entries in the file, no log is replicated, or none has been for long enough to be checkpointed.
	if len(w.written) > 0 {
		_ = w.write() // After a resource shortage, the next periodic write retries.
	}
	return w.e.Err()
}

// restore gives a log that is being opened its checkpointed high watermark.
func (w *watermarks) restore(l *Log) {
	if !l.replica.replicated {
		// The log has no other replica that could ever clear the suspicion.
		w.suspects.clear(l.id)
		w.lostHeld.clear(l.id)
		return
	}

	// Only committed records are deleted or compacted. That gives a lower bound even if the checkpoint is lost.
	high := max(l.core.Start, min(l.ckpt.cleaned, l.core.Flushed))
	if entry, ok := w.loaded[l.id]; ok {
		high = max(high, entry.Committed(&l.state.Epochs, l.core.Flushed))
	}
	l.replica.high.Store(int64(high))

	// The restored high watermark is only a lower bound, so any record above it may have been acknowledged too.
	l.replica.unconfirmed = l.core.Flushed
	w.e.copies.NoteRecoveredEpoch(l.name, l.epochBefore(l.core.Flushed))
}

// run writes the checkpoint at every interval, until the engine stops. The same ticker serves to notice the copies that
// an operator has deleted from set-aside/.
func (w *watermarks) run() {
	tick := time.NewTicker(w.e.o.WatermarkInterval)
	defer tick.Stop()
	for {
		select {
		case <-w.e.vol.Stopped():
			return
		case <-w.e.vol.Failed():
			return
		case <-tick.C:
			_ = w.write() // The volume reports the error, and the next tick retries.
			w.e.forgetDeletedCopies()
		case <-w.soon:
			// The change of a broker's state reaches its logs one by one, and the pause lets them share a write.
			if w.e.vol.Pause(markDelay) {
				_ = w.write()
			}
		}
	}
}

// markDelay is how long a write that a log has asked for waits for other logs.
const markDelay = 20 * time.Millisecond

// writeSoon asks for a write without waiting for it.
func (w *watermarks) writeSoon() {
	select {
	case w.soon <- struct{}{}:
	default:
	}
}

// writeFinal is write for Close, which has flushed all batches.
func (w *watermarks) writeFinal() error {
	w.closing.Store(true)
	return w.write()
}

// write replaces the file if a high watermark has moved. Errors: ErrFull, ErrResourceExhausted, ErrFailed.
func (w *watermarks) write() error { return w.writes.Do(w.replace) }

func (w *watermarks) replace() error {
	entries, holding := w.collect()
	if err := w.e.Err(); err != nil {
		return err
	}

	if !slices.Equal(entries, w.written) || w.inDoubt {
		w.inDoubt = true
		if err := commit.ReplaceFile(w.e.o.FS, w.file(), watermark.Encode(entries)); err != nil {
			return w.e.vol.Classify(err)
		}
		w.written, w.inDoubt = entries, false
	}
	for _, l := range holding {
		l.noteHoldingMark()
	}
	return nil
}

// collect returns the entries of all logs, ordered by ID, and the logs that need the mark of replica_held.go. A log that has not
// been opened keeps the entries that it had.
func (w *watermarks) collect() (all []watermark.Entry, holding []*Log) {
	c, entries := w.e.catalog, maps.Clone(w.loaded)
	c.mu.Lock()
	maps.DeleteFunc(entries, func(id uint64, _ watermark.Entry) bool { _, exists := c.known[id]; return !exists })
	c.mu.Unlock()

	replicated := len(w.written) > 0
	for _, l := range c.open() {
		delete(entries, l.id)
		if !l.replica.replicated {
			continue
		}
		replicated = true
		l.mu.Lock()
		if entry, ok := watermark.Of(l.id, l.replica.ceiling(&l.core), &l.state.Epochs); ok {
			entries[l.id] = entry
		}
		if l.keepsHoldingMark(w.closing.Load()) {
			holding = append(holding, l)
		}
		l.mu.Unlock()
	}

	// Only another replica can clear a suspicion, so an engine without replicated logs stores none.
	all = slices.Collect(maps.Values(entries))
	if replicated {
		all = slices.Concat(all, w.marks(&w.suspects, watermark.Suspect), w.marks(&w.lostHeld, watermark.Holding))
	}
	for _, l := range holding {
		all = append(all, watermark.Holding.On(l.id))
	}
	slices.SortFunc(all, func(a, b watermark.Entry) int { return cmp.Or(cmp.Compare(a.Log, b.Log), cmp.Compare(a.High, b.High)) })
	return slices.Compact(all), holding
}

// marks returns the checkpoint's entries that put a mark on the logs of a set that exist.
func (w *watermarks) marks(logs *logSet, mark watermark.Mark) (entries []watermark.Entry) {
	c, all := w.e.catalog, logs.all()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range all {
		if _, exists := c.known[id]; exists {
			entries = append(entries, mark.On(id))
		}
	}
	return entries
}

// Suspect reports whether the log may have lost acknowledged records at its end, which only another replica can tell.
// After a power cut, recovery cannot distinguish a torn last frame from an acknowledged one that was corrupted, and a log
// that bypasses the commit log may have lost its newest records. A killed process causes neither doubt. A log is also
// suspect if it ends below its checkpointed high watermark, or if frames of the commit log were lost. It stays so across
// restarts, until ClearSuspect.
func (l *Log) Suspect() bool { return l.e.watermarks.suspects.has(l.id) }

// ClearSuspect records that the log has all committed records, as a member of the ISR does.
func (l *Log) ClearSuspect() { l.e.watermarks.suspects.clear(l.id) }

// SuspectAll makes all logs suspect, because the data directory is known to be an old copy.
func (e *Engine) SuspectAll() {
	e.catalog.mu.Lock()
	all := slices.Collect(maps.Keys(e.catalog.known))
	e.catalog.mu.Unlock()
	for _, id := range all {
		e.watermarks.suspects.add(id)
	}
}

// logSet is a set of log IDs.
type logSet struct {
	mu   lock.Mutex
	logs map[uint64]bool
}

func (s *logSet) add(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.logs == nil {
		s.logs = map[uint64]bool{}
	}
	s.logs[id] = true
}

func (s *logSet) has(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.logs[id]
}

func (s *logSet) clear(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.logs, id)
}

func (s *logSet) all() []uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.logs))
}
