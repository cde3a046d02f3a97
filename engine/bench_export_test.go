package engine

import "github.com/streambus/streambus/engine/internal/cold"

// Checkpoint returns when all flushed batches are written to their segments, and those are synced.
func Checkpoint(e *Engine) error { return e.checkpoints.await() }

// ForgetReads makes the next reader of a log its first one. No read may be in progress or parked.
func ForgetReads(l *Log) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.segments.list {
		p.cold = cold.File{}
	}
}
