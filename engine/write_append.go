package engine

import (
	"errors"
	"fmt"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/enginectl"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/seal"
	"github.com/streambus/streambus/engine/internal/segment"
)

// Append checks the producer's sequence and transaction, stamps offsets into the batch in place, and queues it for the
// next group commit. The batch is durable and readable when Observer.Flushed passes Last. The caller must have
// validated the batch with Batch.CheckFresh, because Append does not check the CRC.
//
// Append does no I/O, but it waits for goroutines that do if the queue is full or a segment must grow. The caller must
// therefore not hold a lock that its Observer takes. Replica.Fence ends the wait even if the disk hangs.
//
// A small batch is copied to the tail cache, if that has space, and stamped there. Any other batch is stamped in place,
// and may be borrowed. On success the engine calls own.Release once, when it no longer needs b: before Append returns,
// or when b is in its segment. On error it keeps nothing and does not call Release. own may be nil.
//
// Transaction markers are checked only for their producer and coordinator epochs. They come from the transaction
// coordinator; the caller must reject control batches from clients.
//
// Errors: ErrTooLarge, ErrFull, ErrOutOfOrderSequence, ErrFencedProducer, ErrFencedCoordinator, ErrInvalidTxnState,
// ErrTooManyTransactions, ErrTooManyProducers, ErrFailed, ErrClosed.
func (l *Log) Append(b batch.Batch, epoch batch.Epoch, own Owner) (Appended, error) {
	return appendOp{l: l, epoch: epoch}.produce(b, own)
}

// Appended holds the offsets that a batch was assigned.
type Appended struct {
	Base, Last batch.Offset // offsets of its first and last record
	Duplicate  bool         // the batch is a retry: these are its original offsets, and nothing was written
}

// AppendInSequence implements replicalog.Log.
func (r replicaControl) AppendInSequence(b batch.Batch, epoch batch.Epoch, own Owner) (Appended, error) {
	return appendOp{l: r.l, epoch: epoch, inSequence: true}.produce(b, own)
}

// appendOp is one attempt to append through one committer.
type appendOp struct {
	l          *Log
	via        *commit.Committer
	epoch      batch.Epoch
	verbatim   bool // the batch keeps its offsets and epoch (Replica.Receive)
	inSequence bool // see AppendInSequence
}

// produce appends a new batch through the log's current committer.
func (a appendOp) produce(b batch.Batch, own Owner) (Appended, error) {
	l := a.l
	if limit := l.opts().MaxBatchBytes; len(b) > limit || b.Control() && len(b) > segment.MaxControl {
		return Appended{}, fmt.Errorf("%w: %d bytes; the limit of %s is %d, or %d for a control batch", ErrTooLarge,
			len(b), l.name, limit, segment.MaxControl)
	}
	for {
		a.via = l.via()
		at, err := a.run(b, own)
		if err != errRerouted {
			return at, err
		}
	}
}

// errRerouted means that SetOptions has changed the log's committer. Nothing was appended.
var errRerouted = errors.New("the log's committer has changed")

// run appends b. Errors: those of Append, and errRerouted.
func (a appendOp) run(b batch.Batch, own Owner) (at Appended, err error) {
	l := a.l
	if err := a.via.Admit(len(b), a.fenced); err != nil {
		return Appended{}, l.e.commitError(err)
	}
	var sums seal.Blocks
	held, by, copied := a.holdAndLock(b, &sums)
	if !copied {
		held, by = b, own
	}
	at, queued, err := a.queueAndUnlock(held, by, &sums)
	if !queued {
		a.via.Release(len(b))
		if copied {
			by.Release()
		}
	} else if _, ok := by.(staged); ok && !a.verbatim {
		b.Stamp(at.Base, a.epoch)
	}
	if borrowed := queued && !copied; err != nil {
		l.e.count.countRefusal(err)
	} else if !borrowed && own != nil {
		own.Release()
	}
	return at, err
}

// fenced returns an error if another leader has taken over. It needs no lock.
func (a appendOp) fenced() error { return a.l.replica.checkFence(a.epoch) }

// holdAndLock copies a batch to a cache, if it is likely to be placed or is small, and locks the log.
func (a appendOp) holdAndLock(b batch.Batch, sums *seal.Blocks) (held batch.Batch, by Owner, ok bool) {
	l := a.l
	placed := len(b) >= max(l.e.leastPlacedBatch(), leastStagedEarly) && l.placedLast.Load()
	if placed && a.stagesEarly() {
		return l.stageAndLock(b, sums)
	}
	if !placed && len(b) <= hotBytes {
		held, by, ok = l.e.cache.Hold(b)
	}
	l.mu.Lock()
	return held, by, ok
}

// queueAndUnlock assigns offsets to b and queues it, unless it is a duplicate. The caller holds mu.
func (a appendOp) queueAndUnlock(b batch.Batch, own Owner, sums *seal.Blocks) (at Appended, queued bool, err error) {
	l := a.l
	defer l.mu.Unlock()
	for {
		if l.core.Blocked() != 0 {
			if err := l.locks.awaitOpen(a.epoch); err != nil {
				return at, false, err
			}
		}
		if a.via != l.via() {
			return at, false, errRerouted
		}
		base, duplicate, err := a.check(b)
		if err != nil {
			return at, false, fmt.Errorf("%s: %w", l.name, err)
		}
		if duplicate {
			return Appended{Base: base, Last: base + batch.Offset(b.LastOffsetDelta()), Duplicate: true}, false, nil
		}
		if b.Control() || b.Transactional() { // once a failed Enqueue has left the state ahead of the log, apply nothing more
			if err := l.e.Err(); err != nil {
				return at, false, err
			}
		}
		n := needOf(b)
		if l.segments.hasSpace(n) {
			break
		}
		if err := a.awaitSpace(n); err != nil {
			return at, false, err
		}
	}
	at, err = a.accept(b, own, sums)
	return at, err == nil, err
}

// awaitOpen waits until the leader of an epoch may queue entries for the log. The caller holds mu. Errors: ErrClosed,
// ErrFailed, ErrFencedLeader.
func (x *opLocks) awaitOpen(epoch batch.Epoch) error {
	l := x.l
	for blocked := l.core.Blocked(); blocked != 0; blocked = l.core.Blocked() {
		if blocked&core.Closed != 0 {
			return fmt.Errorf("%w: %s", ErrClosed, l.name)
		}
		if err := l.e.Err(); err != nil { // the blocking operation may have failed before its checkpoint
			return err
		}
		if err := l.replica.checkFence(epoch); err != nil {
			return err
		}
		l.changed.Wait()
	}
	return nil
}

// check reports whether a batch may be appended, or is a duplicate. The caller holds mu.
func (a appendOp) check(b batch.Batch) (base batch.Offset, duplicate bool, err error) {
	l := a.l
	if err := l.replica.checkFence(a.epoch); err != nil {
		return 0, false, err
	}
	if a.verbatim {
		return 0, false, a.checkReceived(b)
	}
	record, _ := replicaOf(l).Erased()
	if base, duplicate, err = l.state.Check(b, record.Producers); err != nil || duplicate {
		return base, duplicate, err
	}
	if a.inSequence && !l.state.Producers.InSequence(b) {
		return 0, false, fmt.Errorf("producer %d sends sequence %d: %w", b.ProducerID(), b.BaseSequence(), enginectl.ErrUnknownSequence)
	}
	return 0, false, l.admitProducer(b)
}

// accept stamps and queues a batch that has space. Both happen under the lock (E2).
func (a appendOp) accept(b batch.Batch, own Owner, sums *seal.Blocks) (Appended, error) {
	l := a.l
	p := l.segments.list[len(l.segments.list)-1]
	if !a.verbatim {
		b.Stamp(l.core.Next, a.epoch)
	}
	at := Appended{Base: b.BaseOffset(), Last: b.LastOffset()}
	size := int64(len(b))
	l.replica.follows.Store(a.epoch == followerEpoch)
	if entry, aborted := l.apply(b); aborted {
		p.seg.Aborted().Add(entry)
	}
	p.draft(b, sums)
	// Once queued, the batch may be released at any moment. If Enqueue fails, the log is permanently failed or closed.
	err := a.via.Enqueue(commit.Entry{Kind: commit.Append, Log: l.id, Segment: p.seg.Base, Position: l.segments.tail,
		Batch: b, Ref: p, Owner: own, Received: a.verbatim})
	if err != nil {
		return Appended{}, l.e.commitError(err)
	}
	l.core.Assign(at.Last + 1)
	if l.segments.tail == 0 {
		p.first = l.e.vol.Elapsed()
	}
	l.segments.tail += size
	if l.segments.runsShort() {
		l.tasks.requestLocked(taskGrow)
	}
	return at, nil
}

// Plug makes the batches that the caller appends before Unplug share one flush, whatever their logs. It is a hint: a
// commit waits for it at most a millisecond, so the caller may block meanwhile.
func (e *Engine) Plug() Plug { return e.committer.Plug() }

// Plug delays the next group commit until its Unplug, which must be called once.
type Plug = commit.Plug
