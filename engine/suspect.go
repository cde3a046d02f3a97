package engine

import (
	"maps"
	"slices"

	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/recovery"
	"github.com/streambus/streambus/engine/internal/watermark"
)

// Suspect implements replicalog.Log.
func (r replicaControl) Suspect() bool { return r.l.e.watermarks.suspects.has(r.l.id) }

// ClearSuspect implements replicalog.Log.
func (r replicaControl) ClearSuspect() { r.l.e.watermarks.suspects.clear(r.l.id) }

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

func (s *suspects) has(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.logs[id]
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
// nothing wrong. Error: ErrFailed.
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
	if len(w.written) > 0 { // otherwise no log is replicated, or has been for long
		_ = w.write() // run retries after a shortage
	}
	return w.e.Err()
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
