package engine

import (
	"fmt"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
)

// Trim durably advances the log start offset to to, after which lower offsets cannot be read. Segments entirely below
// it are deleted after the next checkpoint, which follows at once on a full disk. An offset at or below the current
// start is not an error. Errors: ErrOffsetOutOfRange if to is above the flushed end, ErrFailed, ErrClosed.
func (l *Log) Trim(to batch.Offset) error { return (&trimOp{log: l, to: to}).run() }

// run returns when the trim is durable.
func (t *trimOp) run() error {
	l, to := t.log, t.to
	for {
		sent, written, err := t.send()
		if err != nil || !sent && written {
			return err
		}
		if sent {
			break
		}
		if err := l.writeOut(); err != nil { // only fully written segments can be deleted
			return err
		}
	}
	select {
	case <-t.done:
	case <-l.e.vol.Failed():
		return l.e.Err()
	}
	if to < l.FlushedEnd() {
		return nil
	}
	return l.segments.rollEmpty(to)
}

// trimOp is a Trim on its way through the commit log.
type trimOp struct {
	log    *Log
	to     batch.Offset
	async  bool // a queued trim to this offset is sufficient
	resets *int // core.State.Resets when to was chosen, so that a Truncate or Restart voids the trim; nil skips the check
	done   chan struct{}
}

// send queues the trim like an append. It therefore never follows a Drop, where recovery would take it for an entry of
// a lost log, and the exclusive lock waits for it. send does nothing if the log already starts there, was reset
// meanwhile, or is not yet written that far.
func (t *trimOp) send() (sent, written bool, err error) {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.locks.awaitOpen(followerEpoch); err != nil {
		return false, false, err
	}
	switch {
	case t.resets != nil && *t.resets != l.core.Resets, t.to <= l.core.Start, t.async && t.to <= l.ckpt.trimTarget:
		return false, true, nil
	case t.to > l.core.Flushed:
		return false, false, fmt.Errorf("%w: %s ends at %d, it cannot begin at %d", ErrOffsetOutOfRange, l.name, l.core.Flushed, t.to)
	case t.to > l.core.Written:
		return false, false, nil
	}
	t.done = make(chan struct{})
	if err := l.e.committer.Enqueue(commit.Entry{Kind: commit.Trim, Log: l.id, Offset: t.to, Ref: t}); err != nil {
		return false, false, l.e.commitError(err)
	}
	l.core.Trim()
	l.ckpt.trimTarget = t.to
	return true, true, nil
}

// apply makes the new start visible, once the frame at an LSN has made it durable.
func (t *trimOp) apply(at commit.LSN) {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ckpt.trimLSN = at
	l.core.Trimmed(t.to)
	l.state.Trim(l.core.Start)
	l.segments.removeTrimmed() // the segments below the start are fully written
	if l.core.Idle() {
		l.changed.Broadcast()
	}
	close(t.done)
}
