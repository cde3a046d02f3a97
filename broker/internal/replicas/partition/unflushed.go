package partition

import (
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// The high watermark may be above this replica's flushed end (P1). The operations in this file need the records on disk, so
// they wait for the flush.

// OffsetForTime is engine.Log.OffsetForTime, and covers all committed records. Errors: those of that, and Err.
func (p *Partition) OffsetForTime(ms int64) (engine.Timestamped, bool, error) {
	high := p.HighWatermark()
	if p.log.FlushedEnd() < high {
		// A flushed match precedes any unflushed one.
		if t, ok, err := p.log.OffsetForTime(ms); ok || err != nil {
			return t, ok, err
		}
		if err := p.awaitFlushed(high); err != nil {
			return engine.Timestamped{}, false, err
		}
	}
	return p.log.OffsetForTime(ms)
}

// MaxTimestamp is engine.Log.MaxTimestamp, and covers all committed records. Errors: those of that, and Err.
func (p *Partition) MaxTimestamp() (engine.Timestamped, bool, error) {
	if err := p.awaitFlushed(p.HighWatermark()); err != nil {
		return engine.Timestamped{}, false, err
	}
	return p.log.MaxTimestamp()
}

// awaitFlushed waits until this replica has flushed its committed records below end. Errors: Err, and ErrNotLeader if the leader
// changes meanwhile, as it does when the disk hangs.
func (p *Partition) awaitFlushed(end batch.Offset) error {
	r, role := NewReader(), p.Role()
	defer p.CancelAwait(r)
	for {
		p.mu.Lock()
		flushed, changed, err := p.core.flushed >= min(end, p.core.high), p.core.role.LeaderChanged(role), p.err
		p.waiters.readers[r] = RoleChangeOnly
		p.waiters.followers[r] = p.core.flushed
		p.mu.Unlock()

		switch {
		case flushed:
			return nil
		case err != nil:
			return err
		case changed:
			return ErrNotLeader
		}
		<-r.C
	}
}
