package partition

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// A Refill replaces a new leader's log with a longer copy from tiered storage. Until it is done, it is also the error that
// keeps the replica offline. It is safe for concurrent use.
type Refill struct {
	p     *Partition
	Epoch batch.Epoch  // the leader epoch that waits for it
	end   batch.Offset // the end offset of the old log, which the new one must reach too

	// setAside is nil once it has succeeded. Only Replace uses it.
	setAside func() error

	mu              sync.Mutex // held for each change of the log
	done, cancelled bool
}

var errRefillCancelled = errors.New("the download is no longer needed")

// NewRefill returns the Refill of a partition that neither fetches nor serves. setAside must save the log's records.
func NewRefill(p *Partition, epoch batch.Epoch, setAside func() error) *Refill {
	r := &Refill{p: p, Epoch: epoch, setAside: setAside}
	if r.Empty() {
		r.end = p.log.EndOffset()
	}
	return r
}

func (r *Refill) Error() string { return "the compacted log is being downloaded from tiered storage" }

// Empty reports whether the log has no records.
func (r *Refill) Empty() bool { return r.p.Start() == r.p.log.EndOffset() }

// Cancel returns once the Refill no longer changes the log. The log is then either unchanged or a prefix of the copy.
func (r *Refill) Cancel() { _ = r.change(func() error { r.cancelled = true; return nil }) }

// Cancelled reports whether Cancel was called, or the partition has closed or failed.
func (r *Refill) Cancelled() bool { return r.change(r.p.Err) != nil }

// KeepLocal ends the Refill with the log as it is.
func (r *Refill) KeepLocal() { _ = r.change(func() error { r.done = true; return nil }) }

// Done reports whether the replica may lead.
func (r *Refill) Done() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.done
}

// change calls f under the lock, unless the Refill is cancelled.
func (r *Refill) change(f func() error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cancelled {
		return errRefillCancelled
	}
	return f()
}

// RemoteLog is a copy of committed records.
type RemoteLog struct {
	Start, End batch.Offset
	LastEpoch  batch.Epoch
	Scan       func(func(batch.Batch) error) error // yields the batches in order, checked, and for the callee to keep
	Markers    []batch.Batch                       // the markers that end its open transactions
}

// Replace writes the copy in place of the log. The log reaches the copy's end last, so after a crash it is behind again.
// Calls must not overlap. Errors: Scan's, the engine's, the context's.
func (r *Refill) Replace(ctx context.Context, from RemoteLog) error {
	p, log := r.p, r.p.log

	// Saving the old records takes long, so it must not hold mu. It happens only once: after a failed attempt, the log
	// has only the records that the attempt downloaded.
	if r.setAside != nil && !r.Cancelled() {
		if err := r.setAside(); err != nil {
			return err
		}
		r.setAside = nil
	}
	if err := r.change(func() error { return p.emptyAt(from.Start) }); err != nil {
		return err
	}

	// The bucket does not record what compaction had removed before the upload, so any record may be missing.
	all := engine.ErasedOffsets{Compacted: from.End, Deletes: from.End, Producers: from.End}
	if err := r.change(func() error { return log.Inherit(all, engine.ErasedSource{}) }); err != nil {
		return err
	}

	receive := func(b batch.Batch) error {
		return r.change(func() error {
			switch {
			case b.NextOffset() <= from.Start:
				return nil
			case b.BaseOffset() < from.Start:
				// The copy starts inside this batch, and the log can take only the whole batch.
				if err := p.RestartAt(b.BaseOffset()); err != nil {
					return err
				}
			}
			return log.Receive(b, nil)
		})
	}
	if err := from.Scan(receive); err != nil {
		return err
	}

	// Extend the log to its former end with a placeholder, so that no offset is assigned twice.
	if end := max(from.End, r.end); p.log.EndOffset() < end {
		b := batch.Placeholder(end - 1)
		b.Stamp(end-1, max(from.LastEpoch, 0))
		if err := receive(b); err != nil {
			return err
		}
	}
	for _, b := range from.Markers {
		b.Stamp(p.log.EndOffset(), r.Epoch)
		if err := receive(b); err != nil {
			return err
		}
	}

	for p.log.FlushedEnd() < p.log.EndOffset() {
		if err := errors.Join(ctx.Err(), r.change(p.Err)); err != nil {
			return err
		}
		time.Sleep(time.Millisecond)
	}
	return r.change(func() error {
		// Every record was committed or decided before its upload, so the whole log counts as committed.
		p.step(Restarted{p.log.EndOffset()}, nil)
		log.SetHighWatermark(p.log.EndOffset())
		r.done = true
		return nil
	})
}
