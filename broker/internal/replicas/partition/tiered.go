package partition

import (
	"fmt"
	"sort"

	"github.com/streambus/streambus/engine/batch"
)

// SetRemoteStart makes LogStart ask f, which returns the start that is committed for a tiered partition, if any. Call it
// before the partition is shared.
func (p *Partition) SetRemoteStart(f func() (start batch.Offset, ok bool)) { p.remoteStart = f }

// LogStart returns the log start offset that clients see. The records from there to Start are in tiered storage only.
func (p *Partition) LogStart() batch.Offset {
	// Read the local start first. Records are deleted locally only after the remote start is committed, so if they are
	// gone, remoteStart reports it.
	local := p.Start()
	if p.remoteStart != nil {
		if start, ok := p.remoteStart(); ok {
			return start
		}
	}
	return local
}

// Extends reports whether the log continues a history that ends at end with a batch of the given leader epoch. It does
// unless it ends earlier, or has a batch of another epoch there. Errors: those of engine.Log.Read.
func (p *Partition) Extends(end batch.Offset, last batch.Epoch) (bool, error) {
	switch epoch, epochEnd, _ := p.log.EpochEnd(last); {
	case p.log.EndOffset() < end:
		return false, nil
	case p.Start() >= end || last == batch.NoEpoch || (epoch == last && epochEnd >= end):
		return true, nil
	}

	// The epoch history may lack an epoch whose batches compaction has removed, so only a batch proves a divergence.
	span, err := p.log.ReadAppended(end-1, maxOffset, 1)
	if err != nil {
		return false, err
	}
	defer span.Release()
	bytes, err := span.AppendTo(nil)
	if err != nil || len(bytes) == 0 {
		return err == nil, err
	}
	b := batch.Batch(bytes)
	return b.BaseOffset() >= end || b.LeaderEpoch() == last, nil
}

// RestartAt starts an empty log at an offset. It must not be fetching or serving. It refuses a log with records, which only the
// gate of package reconcile may give up. Errors: the engine's.
func (p *Partition) RestartAt(at batch.Offset) error {
	if start, end := p.Start(), p.log.EndOffset(); start < end {
		return fmt.Errorf("restart the log at offset %d: it has offsets [%d, %d)", at, start, end)
	}
	return p.emptyAt(at)
}

// emptyAt is RestartAt for a log whose records are set aside.
func (p *Partition) emptyAt(at batch.Offset) error {
	if err := p.log.Restart(at); err != nil {
		return fmt.Errorf("restart the log at offset %d: %w", at, err)
	}
	p.step(Restarted{at}, nil)
	p.log.SetHighWatermark(at)
	return nil
}

// HoldTxns says whether the log of the next leader epoch may lack the markers of transactions in tiered storage. If so,
// the leader rejects transactional batches and markers until ResumeTxns. Otherwise consumers would read a producer's
// next transaction as a continuation of the one that lacks its marker.
func (p *Partition) HoldTxns(hold bool, epoch batch.Epoch) {
	if hold {
		p.verifications.held.Store(&epoch)
	} else {
		p.verifications.held.Store(nil)
	}
}

// TxnsHeld reports whether HoldTxns is in effect.
func (l Leader) TxnsHeld() bool { return l.verifications.held.Load() != nil }

// ResumeTxns ends the HoldTxns of a leader epoch, or of an earlier one.
func (l Leader) ResumeTxns(epoch batch.Epoch) {
	if held := l.verifications.held.Load(); held != nil && *held <= epoch {
		l.verifications.held.CompareAndSwap(held, nil)
	}
}

// AppendLostMarker calls append with transactional batches and other markers locked out, also during HoldTxns.
func (l Leader) AppendLostMarker(append func() error) error {
	l.verifications.mu.Lock()
	defer l.verifications.mu.Unlock()
	return append()
}

// EpochAt returns the leader epoch of an offset: the current one at the end of the log, and NoEpoch below the local log,
// where only the bucket knows it.
func (p *Partition) EpochAt(offset batch.Offset) batch.Epoch {
	if offset < p.Start() {
		return batch.NoEpoch
	}
	return batch.Epoch(sort.Search(int(p.Epoch()), func(e int) bool {
		_, end, ok := p.log.EpochEnd(batch.Epoch(e))
		return ok && end > offset
	}))
}
