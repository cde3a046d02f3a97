package engine

import (
	"maps"
	"slices"

	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/recovery"
	"github.com/streambus/streambus/engine/internal/watermark"
)

// Suspect reports whether the log may have lost acknowledged records at its end, which only another replica can tell.
// Recovery cannot distinguish a torn last frame from an acknowledged one that was corrupted. A log is also suspect if it
// ends below its checkpointed high watermark, or bypassed the commit log in a run that crashed. It stays so across
// restarts, until ClearSuspect.
func (r Replica) Suspect() bool {
	s := &r.l.e.watermarks.suspects
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.logs[r.l.id]
}

// ClearSuspect records that the log has all committed records, as a member of the ISR does.
func (r Replica) ClearSuspect() { r.l.e.watermarks.suspects.clear(r.l.id) }

// SuspectAll makes all logs suspect, because the data directory is known to be an old copy.
func (e *Engine) SuspectAll() {
	e.catalog.mu.Lock()
	all := slices.Collect(maps.Keys(e.catalog.known))
	e.catalog.mu.Unlock()
	for _, id := range all {
		e.watermarks.suspects.add(id)
	}
}

// suspects is the set of suspect logs. The high watermark checkpoint stores it.
type suspects struct {
	mu   lock.Mutex
	logs map[uint64]bool
}

func (s *suspects) add(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.logs == nil {
		s.logs = map[uint64]bool{}
	}
	s.logs[id] = true
}

func (s *suspects) clear(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.logs, id)
}

func (s *suspects) all() []uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.logs))
}

// findSuspects adds the logs that a recovery makes suspect, and checkpoints that at once: the next recovery would find
// nothing wrong.
func (w *watermarks) findSuspects(r *recovery.Result) {
	if r.Torn {
		w.e.o.Logger.Warn("discarded an incomplete frame at the end of the commit log; this is normal after a crash during a "+
			"write, which was then never acknowledged", "dir", w.e.o.Dir, "position", int64(r.End))
	}
	for id, s := range r.Logs {
		entry, checkpointed := w.loaded[id]
		short := checkpointed && entry.High > s.End
		if short {
			w.e.o.Logger.Warn("log ends below its checkpointed high watermark", "log", s.Name, "end_offset", int64(s.End),
				"high_watermark", int64(entry.High))
		}
		if short || r.Torn || s.Unlogged && !r.Clean {
			w.suspects.add(id)
		}
	}
	if len(w.written) > 0 { // otherwise no log is replicated, or has been for long
		_ = w.write() // the volume reports the error, and run retries
	}
}

// suspectEntries returns the checkpoint's entries for the suspect logs that exist.
func (w *watermarks) suspectEntries() (entries []watermark.Entry) {
	c, all := w.e.catalog, w.suspects.all()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range all {
		if _, exists := c.known[id]; exists {
			entries = append(entries, watermark.Entry{Log: id | watermark.Suspect})
		}
	}
	return entries
}
