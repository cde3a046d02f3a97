package meta

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/cluster/quorum"
)

// Quorum replicates metadata changes in a cluster. quorum.Quorum implements it.
type Quorum interface {
	// Leads reports whether this broker is the active controller, and in which Raft term.
	Leads() (term uint64, ok bool)
	// Propose returns when a change made in that term is committed and has been passed to Machine.Apply. After
	// quorum.ErrUnknown the change may still commit; after any other error it never will.
	Propose(ctx context.Context, term uint64, data []byte) (index uint64, err error)
}

// writer serializes changes. It computes each from the latest Image, makes it durable or commits it through the quorum,
// and publishes the result.
type writer struct {
	*publisher
	log    *log
	token  chan struct{} // the write lock; a channel, because it is held across flushes and waiting must be cancelable
	quorum Quorum        // nil on a standalone broker
	// closed when the outcome of a proposal whose caller timed out is known, or nil; guarded by the write lock
	pending   chan struct{}
	admission atomic.Pointer[Admission]         // nil before SetAdmission
	space     atomic.Pointer[func(int64) error] // nil before SetSpaceCheck
}

// lock takes the write lock, and waits for the outcome of an abandoned proposal. It fails if ctx has ended, even if
// the lock is free.
func (w *writer) lock(ctx context.Context) error {
	if err := context.Cause(ctx); err != nil {
		return fmt.Errorf("metadata: %w", err)
	}
	select {
	case <-w.token:
	case <-ctx.Done():
		return fmt.Errorf("metadata: %w", context.Cause(ctx))
	}
	if w.pending == nil {
		return nil
	}
	select {
	case <-w.pending:
		w.pending = nil
		return nil
	case <-ctx.Done():
		w.unlock()
		return fmt.Errorf("metadata: an earlier change is still pending: %w", context.Cause(ctx))
	}
}

func (w *writer) unlock() { w.token <- struct{}{} }

// change makes one change durable and then visible (M1). decide receives the Image that the record will be applied to.
func (w *writer) change(ctx context.Context, decide func(*Image) (record, error)) error {
	return w.changes(ctx, func(i *Image) ([]record, error) {
		r, err := decide(i)
		return []record{r}, err
	})
}

// changes is change for any number of records that are applied atomically.
func (w *writer) changes(ctx context.Context, decide func(*Image) ([]record, error)) error {
	return w.locked(ctx, decide, func(term uint64, recs []record) error { return w.write(ctx, term, recs...) })
}

// steps is changes without atomicity: each record is its own batch, but no other change comes between them.
func (w *writer) steps(ctx context.Context, decide func(*Image) ([]record, error)) error {
	return w.locked(ctx, decide, func(term uint64, recs []record) error {
		for _, r := range recs {
			if err := w.write(ctx, term, r); err != nil {
				return err
			}
		}
		return nil
	})
}

// locked calls decide under the write lock, and then write if there are any records and they fit (ErrCapacity).
func (w *writer) locked(ctx context.Context, decide func(*Image) ([]record, error), write func(term uint64, recs []record) error) error {
	if err := w.lock(ctx); err != nil {
		if _, lost := w.controllerTerm(); lost != nil { // so that the caller retries on the new controller at once
			err = fmt.Errorf("%w: %w", lost, err)
		}
		return err
	}
	defer w.unlock()
	term, err := w.controllerTerm()
	if err != nil {
		return err
	}
	recs, err := decide(w.Image())
	if err != nil || len(recs) == 0 {
		return err
	}
	recs, written, err := w.admission.Load().admit(w.Image(), holderOf(ctx), recs)
	if err != nil {
		return err
	}
	if err := w.checkSpace(recs); err != nil {
		return err
	}
	if err := write(term, recs); err != nil {
		return err
	}
	written()
	w.maybeSnapshot()
	return nil
}

// Decide commits the changes that decide computes from the latest Image, in order and with no other change in between.
// They are atomic unless they exceed one entry, as the changes to all partitions of a broker may. If the controller
// fails between entries, the next one must work out what remains. Errors: decide's, ErrNotController, the journal's or
// the quorum's.
func (w *writer) Decide(ctx context.Context, decide func(*Image) ([]Change, error)) error {
	return w.locked(ctx, func(i *Image) ([]record, error) {
		all, err := decide(i)
		return mergeLosses(recordsOf(all)), err
	}, func(term uint64, recs []record) error {
		for _, some := range split(recs, maxEntry/2) { // leave room for each record's framing
			if err := w.write(ctx, term, some...); err != nil {
				return err
			}
		}
		return nil
	})
}

// write persists records as one batch and applies them. The caller holds the write lock and computed them in that term.
//
// On a standalone broker it ignores ctx, because the log's contents are unknown until the write ends. A write fails
// either before anything was appended or because the disk has failed. In the second case the log may have records that
// the Image lacks, but nothing can be written after them until the next start replays them.
func (w *writer) write(ctx context.Context, term uint64, recs ...record) error {
	next, err := w.Image().applyAll(recs)
	if err != nil {
		return err
	}
	if w.quorum != nil {
		return w.propose(ctx, term, recs)
	}
	if err := w.log.add(recs); err != nil {
		return err
	}
	w.publish(next)
	return nil
}

// propose is write in a cluster. The quorum may block on a hung disk while another controller is elected. A caller
// whose context ends returns, and the next writer waits for the outcome instead.
func (w *writer) propose(ctx context.Context, term uint64, recs []record) error {
	data, err := appendRecords(nil, recs)
	if err != nil {
		return err
	}
	if len(data) > maxEntry {
		return fmt.Errorf("%w: a change of %d bytes, the limit is %d", ErrTooLong, len(data), maxEntry)
	}
	result, known := make(chan error, 1), make(chan struct{})
	go func() { // ends when the quorum closes, at the latest
		_, err := w.quorum.Propose(ctx, term, data)
		result <- err
		close(known)
	}()
	select {
	case err = <-result:
	case <-ctx.Done():
		w.pending, err = known, fmt.Errorf("%w: %w", quorum.ErrUnknown, context.Cause(ctx))
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNotController, err)
	}
	return nil
}

// maxEntry limits one change, so that it fits in a batch with a margin.
const maxEntry = 1 << 20

// controllerTerm returns the term in which this broker is the active controller. Errors: ErrNotController.
func (w *writer) controllerTerm() (term uint64, err error) {
	if w.quorum == nil {
		return 0, nil
	}
	term, ok := w.quorum.Leads()
	if !ok {
		return 0, ErrNotController
	}
	return term, nil
}

// IsController reports whether this broker may change the metadata.
func (w *writer) IsController() bool {
	_, err := w.controllerTerm()
	return err == nil
}

// maybeSnapshot keeps a standalone broker's log short. In a cluster the quorum triggers snapshots. The caller holds the
// write lock.
func (w *writer) maybeSnapshot() {
	if w.quorum == nil {
		w.log.maybeSnapshot(w.Image())
	}
}
