// Package flushwatch lets a test wait until the engine has flushed a log.
package flushwatch

import (
	"sync"

	"github.com/streambus/streambus/engine/batch"
)

// Watcher is an engine.Observer. It is safe for concurrent use.
type Watcher struct {
	mu        sync.Mutex
	changed   sync.Cond
	end       batch.Offset
	err       error
	failures  int
	regressed bool
}

// New returns a Watcher at offset 0. For a log with records, the first Flushed call sets the end.
func New() *Watcher {
	w := &Watcher{}
	w.changed.L = &w.mu
	return w
}

// Flushed implements engine.Observer.
func (w *Watcher) Flushed(end batch.Offset) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.regressed = w.regressed || end < w.end
	w.end = end
	w.changed.Broadcast()
}

// Failed implements engine.Observer.
func (w *Watcher) Failed(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = err
	w.failures++
	w.changed.Broadcast()
}

// Wait blocks until all offsets below end are flushed, or returns the error that prevents it.
func (w *Watcher) Wait(end batch.Offset) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.end < end && w.err == nil {
		w.changed.Wait()
	}
	if w.end >= end {
		return nil
	}
	return w.err
}

// End returns the flushed end offset.
func (w *Watcher) End() batch.Offset {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.end
}

// Reset sets the flushed end, which the engine does not report after a truncation or when it opens a log.
func (w *Watcher) Reset(end batch.Offset) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.end = end
}

// Failures returns how often Failed was called.
func (w *Watcher) Failures() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failures
}

// Regressed reports whether Flushed has ever lowered the end.
func (w *Watcher) Regressed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.regressed
}
