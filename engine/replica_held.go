package engine

import (
	"sync/atomic"

	"github.com/streambus/streambus/engine/batch"
)

// A partition may commit records that one of its replicas holds only in memory. If that replica crashes, it lacks committed
// records, and nothing in its log shows that. So before it reports any unflushed record as held, the log has a mark in the
// high watermark checkpoint (replica_watermark.go). The mark goes when the log no longer needs it, at the latest in Close.
// A start that finds the mark therefore knows that the log may lack records that it held (E11).

// holding is a log's state for that mark. The log's lock guards all but allowed.
type holding struct {
	allowed  atomic.Bool  // see AllowHolding
	marked   bool         // the checkpoint on disk has the mark, and no write in progress removes it
	reported batch.Offset // the highest unflushed end that HeldEnd has returned
}

// AllowHolding sets whether HeldEnd may exceed FlushedEnd. It does not wait for the mark, and takes no lock.
func (l *Log) AllowHolding(on bool) {
	if l.replica.holding.allowed.Swap(on) != on {
		l.e.watermarks.writeSoon()
	}
}

// HeldEnd returns the end of the records that this replica may report as held. ReadAppended serves them, and if the log loses
// any in a crash, it reports LostHeld afterwards.
func (l *Log) HeldEnd() batch.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := &l.replica.holding
	if !h.marked || !h.allowed.Load() {
		return l.core.Flushed
	}
	end := l.readableEnd()
	h.reported = max(h.reported, end)
	return end
}

// LostHeld reports whether the log may lack records that HeldEnd covered in an earlier run, because that run did not end with
// Close. It stays so across restarts, until ConfirmComplete or Engine.AcceptLostHeld.
func (l *Log) LostHeld() bool { return l.e.watermarks.lostHeld.has(l.id) }

// AcceptLostHeld makes LostHeld false for all logs, because an operator has given up the replicas that could show what they lack.
// The next checkpoint of the high watermarks stores that, at the latest in Close.
func (e *Engine) AcceptLostHeld() {
	for _, id := range e.watermarks.lostHeld.all() {
		e.watermarks.lostHeld.clear(id)
	}
}

// keepsHoldingMark reports whether the next checkpoint must have the mark. If not, HeldEnd stops relying on the mark from now on.
// The caller holds mu.
func (l *Log) keepsHoldingMark(closing bool) bool {
	h := &l.replica.holding
	// A truncation, which leaves nothing unflushed, may have removed reported records.
	h.reported = min(h.reported, l.core.Next)
	keep := h.reported > l.core.Flushed || (h.allowed.Load() && l.listsUnflushed() && !closing)
	h.marked = h.marked && keep
	return keep
}

// noteHoldingMark records that a checkpoint with the mark is durable.
func (l *Log) noteHoldingMark() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.replica.holding.marked = true
}
