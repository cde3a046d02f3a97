package sim

import (
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// holding models the mark that a log has on disk before it reports an unflushed record as held (engine/replica_held.go).
type holding struct {
	marked   bool         // the checkpoint on disk has the mark
	lostHeld bool         // see engine.Log.LostHeld
	reported batch.Offset // the highest end that heldEnd has returned since the broker started

	// lostUpTo is the highest reported end that a crash has taken since the replica was last in the ISR. Only the checks read it.
	lostUpTo batch.Offset
}

// crashed ends a run of the broker, after which the log ends at an offset.
func (h *holding) crashed(end batch.Offset) {
	if h.reported > end {
		h.lostUpTo = max(h.lostUpTo, h.reported)
	}
	h.reported, h.lostHeld = 0, h.marked
}

// markWriter is the part of a replica that writes and removes the mark.
type markWriter struct {
	allowed   bool // see engine.Log.AllowHolding
	reliable  bool // the mark is durable, and no write in progress removes it
	writing   bool
	writeNext bool // another write must follow the one in progress
}

// markDelay is how long the engine waits before a write that a log has asked for.
const markDelay = 20 * time.Millisecond

// allowHolding models engine.Log.AllowHolding.
func (r *replica) allowHolding(on bool) {
	if r.mark.allowed != on {
		r.mark.allowed = on
		r.p.w.after(markDelay, r.p, r.writeMark)
	}
}

// heldEnd models engine.Log.HeldEnd.
func (r *replica) heldEnd() batch.Offset {
	if !r.mark.reliable || !r.mark.allowed {
		return r.log.flushed
	}
	r.log.reported = max(r.log.reported, r.readableEnd())
	return r.readableEnd()
}

// writeMark models a write of the high watermark checkpoint. It is as slow as a flush, and a crash meanwhile leaves the old file.
func (r *replica) writeMark() {
	m, l := &r.mark, r.log
	if m.writing || r.removed {
		m.writeNext = true
		return
	}
	keep := m.allowed || l.reported > l.flushed
	marked := keep || l.lostHeld
	if marked == l.marked {
		m.reliable = keep
		return
	}

	m.writing, m.writeNext, m.reliable = true, false, false
	r.p.w.after(r.p.n.writeTime(), r.p, func() {
		if r.removed || r.p.n.diskFailed {
			return
		}
		l.marked, m.reliable, m.writing = marked, keep, false
		if m.writeNext {
			r.writeMark()
		}
	})
}

// closeLogs models engine.Engine.Close, which flushes everything and removes the marks. A disk that is paused or has failed makes
// the stop a crash.
func (p *process) closeLogs() {
	if p.n.diskFailed || p.n.diskPaused > p.w.now {
		return
	}
	for _, r := range p.replicas {
		r.log.flushed, r.log.marked = r.log.end, r.log.lostHeld
		p.w.oracles[r.at].noteFlushed(p.n, r.log.end)
	}
}
