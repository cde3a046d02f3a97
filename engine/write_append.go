package engine

import (
	"errors"
	"fmt"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/seal"
	"github.com/streambus/streambus/engine/internal/segment"
)

// This file is the first stage of the write path, which runs on the caller's goroutine. Append reserves space in a
// committer's queue, checks the batch, assigns its offsets and queues it. A batch then passes through these stages:
//
//  1. The committer (internal/commit) takes the queued batches of all logs as one group, and calls publisher.Write
//     (write_publish.go). That writes large portions straight to their segments (write_place.go).
//  2. The committer writes the other batches to the commit log, syncs everything, and calls publisher.Flushed. That
//     makes the batches readable and calls Observer.Flushed, so the producers can be acknowledged.
//  3. The segment writer writes the batches of the commit log from memory to their segments (write_behind.go).
//  4. Write-back sends the segments' dirty pages to the disk (checkpoint_writeback.go).
//  5. A checkpoint syncs the segments, after which the commit log can reuse its files (checkpoint.go).
//
// The segment's space is allocated before the batch is accepted (write_roll.go).

// Append checks the producer's sequence and transaction, assigns offsets to the batch, and queues it for the next group
// commit. The batch is durable and readable when Observer.Flushed passes Last. The caller must have validated the batch
// with Batch.CheckFresh, or with Batch.CheckFreshHeader and a scan of its own, because Append does not check the CRC.
//
// Append reads and writes no file, but it waits for goroutines that do if the queue is full or a segment must grow. The
// caller must therefore not hold a lock that its Observer takes. Log.Fence ends the wait even if the disk
// hangs.
//
// A small batch is copied to the tail cache, if that has space, and its offsets and epoch are stamped into the copy. Any
// other batch is stamped in place, and may be borrowed. On success the engine calls own.Release once, when it no longer
// needs b: before Append returns, or when b is in its segment. On error it keeps nothing and does not call Release. own
// may be nil.
//
// Transaction markers are checked only for their producer and coordinator epochs. They come from the transaction
// coordinator; the caller must reject control batches from clients.
//
// Errors: ErrTooLarge, ErrFull, ErrResourceExhausted, ErrOutOfOrderSequence, ErrFencedLeader, ErrFencedProducer,
// ErrFencedCoordinator, ErrInvalidTxnState, ErrTooManyTransactions, ErrTooManyProducers, ErrFailed, ErrClosed.
func (l *Log) Append(b batch.Batch, epoch batch.Epoch, own Owner) (Appended, error) {
	return appendOp{l: l, epoch: epoch}.produce(b, own)
}

// Appended holds the offsets that a batch was assigned.
type Appended struct {
	Base, Last batch.Offset // offsets of its first and last record
	Duplicate  bool         // the batch is a retry: these are its original offsets, and nothing was written
	Readable   bool         // ReadAppended serves the batch at once, and not only after its flush
}

// AppendInSequence is Log.Append, but a producer whose next sequence the log does not know must begin with 0. Errors: those
// of Append, and ErrUnknownSequence.
func (l *Log) AppendInSequence(b batch.Batch, epoch batch.Epoch, own Owner) (Appended, error) {
	return appendOp{l: l, epoch: epoch, inSequence: true}.produce(b, own)
}

// appendOp is one attempt to append through one committer.
type appendOp struct {
	l     *Log
	via   *commit.Committer
	epoch batch.Epoch

	// verbatim is set for a follower's batch (Log.Receive), which keeps the offsets and the epoch that the
	// leader has given it.
	verbatim bool
	// inSequence requires a producer whose next sequence the log does not know to begin with 0 (AppendInSequence).
	inSequence bool
}

// produce appends a new batch through the log's current committer.
func (a appendOp) produce(b batch.Batch, own Owner) (Appended, error) {
	l := a.l
	if limit := l.opts().MaxBatchBytes; len(b) > limit || (b.Control() && len(b) > segment.MaxControl) {
		return Appended{}, fmt.Errorf("%w: %d bytes; the limit of %s is %d, or %d for a control batch", ErrTooLarge,
			len(b), l.name, limit, segment.MaxControl)
	}

	for {
		a.via = l.committer()
		at, err := a.run(b, own)
		if err != errRerouted {
			return at, err
		}
	}
}

// errRerouted means that SetOptions has changed the log's committer. Nothing was appended.
var errRerouted = errors.New("the log's committer has changed")

// run appends b through the committer a.via. Errors: those of Append, and errRerouted.
func (a appendOp) run(b batch.Batch, own Owner) (at Appended, err error) {
	l := a.l

	// Admit blocks while the committer's queue is full, so it must precede the log's lock.
	if err := a.via.Admit(len(b), a.fenced); err != nil {
		return Appended{}, l.e.commitError(err)
	}

	// The committer gets a cache's copy of the batch if there is one. Otherwise it borrows the caller's memory.
	var sums seal.Blocks
	held, by, copied := a.cacheAndLock(b, &sums)
	if !copied {
		held, by = b, own
	}

	at, queued, err := a.queueAndUnlock(held, by, &sums)
	if !queued {
		// The batch was rejected or is a duplicate, so it needs neither its queue space nor its copy.
		a.via.Release(len(b))
		if copied {
			by.Release()
		}
	} else if _, ok := by.(staged); ok && !a.verbatim {
		// accept has stamped only the staged copy, but Append promises to stamp a large batch in place.
		b.Stamp(at.Base, a.epoch)
	}

	// After an error the caller keeps its memory. A borrowed batch is released when it is in its segment.
	borrowed := queued && !copied
	if err != nil {
		l.e.count.countRefusal(err)
	} else if !borrowed && own != nil {
		own.Release()
	}
	return at, err
}

// fenced returns an error if another leader has taken over. It needs no lock.
func (a appendOp) fenced() error { return a.l.replica.checkFence(a.epoch) }

// cacheAndLock copies a batch to a cache if it is small or likely to be placed, and then locks the log. The copy is
// held, and by is its owner. ok is false if there is no copy; the log is locked in either case.
//
// There are two caches. A batch that is likely to be placed is staged: it is copied to the cache of large batches, aligned
// for a direct write (write_place.go). Any other batch of at most hotBytes goes to the cache of small batches.
func (a appendOp) cacheAndLock(b batch.Batch, sums *seal.Blocks) (held batch.Batch, by Owner, ok bool) {
	l := a.l

	// Only the committer decides what is placed. The log's previous portion predicts that decision.
	likelyPlaced := len(b) >= max(l.e.leastPlacedBatch(), leastStagedEarly) && l.placedLast.Load()
	if likelyPlaced && a.stagesEarly() {
		return l.stageAndLock(b, sums)
	}

	if !likelyPlaced && len(b) <= hotBytes {
		held, by, ok = l.e.cache.Hold(b)
	}
	l.mu.Lock()
	return held, by, ok
}

// queueAndUnlock assigns offsets to b and queues it, unless it is a duplicate. The caller holds mu, and queueAndUnlock
// releases it.
func (a appendOp) queueAndUnlock(b batch.Batch, own Owner, sums *seal.Blocks) (at Appended, queued bool, err error) {
	l := a.l
	defer l.mu.Unlock()

	// awaitSpace releases mu, and other batches may be accepted meanwhile. So all checks are repeated after it.
	for {
		if l.core.Blocked() != 0 {
			if err := l.locks.awaitOpen(a.epoch); err != nil {
				return at, false, err
			}
		}
		if a.via != l.committer() {
			return at, false, errRerouted
		}

		base, duplicate, err := a.check(b)
		if err != nil {
			return at, false, fmt.Errorf("%s: %w", l.name, err)
		}
		if duplicate {
			return Appended{Base: base, Last: base + batch.Offset(b.LastOffsetDelta()), Duplicate: true}, false, nil
		}

		// accept updates the transaction state before it calls Enqueue, which fails once the disk has failed. Such a
		// failure leaves the state ahead of the log, so no further transactional batch may change it.
		if b.Control() || b.Transactional() {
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

// awaitOpen waits while an operation such as a roll or a truncation blocks appends. It gives up if the leader of the
// given epoch is fenced. The caller holds mu. Errors: ErrClosed, ErrFailed, ErrFencedLeader.
func (x *opLocks) awaitOpen(epoch batch.Epoch) error {
	l := x.l
	for blocked := l.core.Blocked(); blocked != 0; blocked = l.core.Blocked() {
		if blocked&core.Closed != 0 {
			return fmt.Errorf("%w: %s", ErrClosed, l.name)
		}
		// If the disk fails before a truncation's checkpoint, appends stay blocked for good.
		if err := l.e.Err(); err != nil {
			return err
		}
		if err := l.replica.checkFence(epoch); err != nil {
			return err
		}
		l.changed.Wait()
	}
	return nil
}

// check returns an error if a batch must be rejected. For a duplicate, it returns the base offset of the original. The
// caller holds mu.
func (a appendOp) check(b batch.Batch) (base batch.Offset, duplicate bool, err error) {
	l := a.l
	if err := l.replica.checkFence(a.epoch); err != nil {
		return 0, false, err
	}

	// The leader has already checked the producer of a batch that a follower receives.
	if a.verbatim {
		return 0, false, a.checkReceived(b)
	}

	record, _ := l.Erased()
	base, duplicate, err = l.state.Check(b, record.Producers)
	if err != nil || duplicate {
		return base, duplicate, err
	}
	if a.inSequence && !l.state.Producers.InSequence(b) {
		return 0, false, fmt.Errorf("producer %d sends sequence %d: %w", b.ProducerID(), b.BaseSequence(), ErrUnknownSequence)
	}
	return 0, false, l.admitProducer(b)
}

// accept stamps and queues a batch for which the active segment has space. The caller holds mu across both steps, so
// the order of the offsets is the order of the commit log (E2).
func (a appendOp) accept(b batch.Batch, own Owner, sums *seal.Blocks) (Appended, error) {
	l := a.l
	p := l.segments.list[len(l.segments.list)-1]
	if !a.verbatim {
		b.Stamp(l.core.Next, a.epoch)
	}

	// The committer needs mu before it releases a queued batch, so b stays valid until the caller unlocks.
	at := Appended{Base: b.BaseOffset(), Last: b.LastOffset(), Readable: l.listsUnflushed()}
	size := int64(len(b))
	l.replica.follows.Store(a.epoch == followerEpoch)
	if entry, aborted := l.apply(b); aborted {
		p.seg.Aborted().Add(entry)
	}
	p.draft(b, sums)

	// Enqueue fails only if the engine has failed or closed for good, so the changes above need not be undone.
	err := a.via.Enqueue(commit.Entry{Kind: commit.Append, Log: l.id, Segment: p.seg.Base, Position: l.segments.tail,
		Batch: b, Ref: p, Owner: own, Received: a.verbatim})
	if err != nil {
		return Appended{}, l.e.commitError(err)
	}

	// The batch now has its offsets and its position in the segment, although its bytes are written there later.
	l.core.Assign(at.Last + 1)
	l.state.Epochs.Add(b.LeaderEpoch(), at.Base)
	if at.Readable {
		l.unflushed.add(b, at.Last+1, own, l.e.vol.Elapsed())
	}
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
