package engine

import (
	"fmt"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
)

// Trim moves the log's start to an offset: what lies below cannot be read any more, durably, when it returns. Segments that are
// wholly below go after the next checkpoint, which on a full disk follows at once. A start that is there already is no error. Errors: ErrOffsetOutOfRange when to
// is above the flushed end, ErrFailed, ErrClosed.
func (l *Log) Trim(to batch.Offset) error { return (&trimming{log: l, to: to}).run() }

// run returns when the trim is durable.
func (t *trimming) run() error {
	l, to := t.log, t.to
	for {
		sent, written, err := t.send()
		if err != nil || !sent && written {
			return err
		}
		if sent {
			break
		}
		if err := l.writeOut(); err != nil { // segments go as a whole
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
	return l.shelf.rollEmpty(to)
}

// trimming is a Trim on its way through the commit log.
type trimming struct {
	log   *Log
	to    batch.Offset
	soon  bool // one that is on its way will do
	moves *int // core.State.Moves when the offset was chosen, for who does not keep Cut and Restart away meanwhile; nil: it holds anyway
	done  chan struct{}
}

// send queues a trim as appends are queued: none comes after a Drop, which recovery would take for an entry of a log that is lost, and who
// wants the log quiet waits for it. It is not sent where the log begins there already, is another one by now, or is not written so far.
func (t *trimming) send() (sent, written bool, err error) {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.lanes.open(copyist); err != nil {
		return false, false, err
	}
	switch {
	case t.moves != nil && *t.moves != l.core.Resets, t.to <= l.core.Start, t.soon && t.to <= l.account.begins:
		return false, true, nil
	case t.to > l.core.Flushed:
		return false, false, fmt.Errorf("%w: %s ends at %d, it cannot begin at %d", ErrOffsetOutOfRange, l.name, l.core.Flushed, t.to)
	case t.to > l.core.Written:
		return false, false, nil
	}
	t.done = make(chan struct{})
	if err := l.e.committer.Enqueue(commit.Entry{Kind: commit.Trim, Log: l.id, Offset: t.to, Ref: t}); err != nil {
		return false, false, l.e.refusal(err)
	}
	l.core.Trim()
	l.account.begins = t.to
	return true, true, nil
}

// land makes the new start visible, which is durable by the frame at an LSN.
func (t *trimming) land(at commit.LSN) {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	l.account.trimmed = at
	l.core.Trimmed(t.to)
	l.memory.Trim(l.core.Start)
	l.shelf.tidy() // those below the start are written as a whole
	if l.core.Idle() {
		l.moved.Broadcast()
	}
	close(t.done)
}
