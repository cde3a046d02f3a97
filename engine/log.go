package engine

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/tail"
)

// Log is one partition's log. It is safe for concurrent use.
//
// One short lock guards what it knows; who works on its files for longer has a lane (lanes.go). What changes its files hangs on that lane's
// type, what a committer does on the publisher's (publish.go), what a checkpoint asks on the account's (account.go).
type Log struct {
	e      *Engine
	id     uint64
	name   string
	folder logdir.Dir
	o      atomic.Pointer[LogOptions] // never changed, but replaced by SetOptions

	mu       lock.Mutex     // guards all below. Never held across I/O; under it at most one leaf
	moved    sync.Cond      // a lane was left, all is told, the log is closed, or the disk has failed
	core     core.State     // how far it reaches, and who works on it
	memory   logstate.State // of all below core.Next; transactions.go says why
	recent   tail.Recent    // where the newest batches lie
	behind   []pending      // what is flushed, or is to be, and not in a segment yet
	flushing flushing       // what followers may read before it is flushed
	shelf    shelf          // its segments
	rank     rank           // among its replicas
	lanes    lanes          // the ways to work on it
	todo     todo           // what is wanted soon
	account  account        // for checkpoints

	spare []pending // owned by who has the Pen: behind's other half
	debt  debt      // guarded by the engine's behind
	share int       // owned by the committing goroutine while it splits a group: the index of the log's share, plus 1
}

func newLog(e *Engine, s commit.LogState, o LogOptions) *Log {
	l := &Log{e: e, id: s.ID, name: s.Name, folder: logdir.In(e.o.FS, e.o.Dir, s.Name), core: core.New(s.Start, s.End)}
	l.shelf.l, l.todo.l = l, l
	l.lanes = lanes{l: l, asked: make(chan struct{})}
	l.account = account{l: l, lsn: s.LSN, cuts: s.Truncations, compacted: s.Compacted, gaps: s.Compacted, cleaned: s.Cleaned, half: s.InitialSync}
	l.rank.replicated = o.Replicated
	l.moved.L = &l.mu
	l.o.Store(&o)
	return l
}

// opts are the options as they are now.
func (l *Log) opts() *LogOptions { return l.o.Load() }

// via is the committer that the log's batches go through.
func (l *Log) via() *commit.Committer {
	if l.opts().Durability == Fsync {
		return l.e.committer
	}
	return l.e.unlogged
}

// Appended says where a batch went.
type Appended struct {
	Base, Last batch.Offset // offsets of its first and last record
	Duplicate  bool         // the producer had sent it before: these are the offsets it got then, and nothing was written
}

// Append checks the producer's sequence and transaction, gives the batch its offsets by stamping them in place, and queues it for the next
// group commit. It does no I/O. When the queue is full, or a segment must grow, it waits for goroutines that do, so the caller must not hold a lock that
// its Observer takes. If the disk does not answer, Replica.Fence ends that. The caller must have accepted the batch by Batch.CheckFresh: Append does not
// look at the CRC again. The batch is durable, and readable, when Observer.Flushed passes Last.
//
// A small batch is copied to the cache of newest batches, if there is room, and stamped there: the one copy of its bytes. Else it
// is borrowed. Control batches that end a transaction are taken like others (the transaction coordinator appends them; what a client sends
// must have been refused), but for the epochs of their producer and their coordinator alone. On success the engine calls own.Release (own may be nil) once, when it needs b no more: before Append returns, or when
// b is in its segment; on error it keeps nothing and does not call it.
// Errors: ErrTooLarge, ErrFull, ErrOutOfOrderSequence, ErrFencedProducer, ErrFencedCoordinator, ErrInvalidTxnState, ErrTooManyTransactions, ErrFailed, ErrClosed.
func (l *Log) Append(b batch.Batch, epoch batch.Epoch, own Owner) (Appended, error) {
	if most := l.opts().MaxBatchBytes; len(b) > most || b.Control() && len(b) > segment.MaxControl {
		return Appended{}, fmt.Errorf("%w: %d bytes, %s takes %d, and control batches of %d", ErrTooLarge, len(b), l.name, most, segment.MaxControl)
	}
	for {
		at, err := appending{l, l.via(), epoch, false}.run(b, own)
		if err != errRerouted {
			return at, err
		}
	}
}

// errRerouted says that SetOptions has changed the way that the log's batches go, and nothing was taken.
var errRerouted = errors.New("the log's committer has changed")

// appending is an Append by way of one committer.
type appending struct {
	l     *Log
	via   *commit.Committer
	epoch batch.Epoch
	as    bool // the batch is taken as it is: another log has it so (Replica.Receive)
}

// run appends b. Errors: those of Append, and errRerouted.
func (a appending) run(b batch.Batch, own Owner) (at Appended, err error) {
	l := a.l
	if err := a.via.Admit(len(b), a.replaced); err != nil {
		return Appended{}, l.e.refusal(err)
	}
	var queued, borrowed bool
	if held, by, ok := l.e.hold(b); ok {
		if at, queued, err = a.queue(held, by); !queued {
			by.Release()
		}
	} else {
		at, queued, err = a.queue(b, own)
		borrowed = queued
	}
	if !queued {
		a.via.Release(len(b))
	}
	if err != nil {
		l.e.count.countRefusal(err)
	} else if !borrowed && own != nil {
		own.Release()
	}
	return at, err
}

// replaced says whether another leader has taken over. It needs no lock.
func (a appending) replaced() error { return a.l.rank.refuses(a.epoch) }

// hold copies a batch that is small enough to the cache of newest batches.
func (e *Engine) hold(b batch.Batch) (held batch.Batch, by *tail.Chunk, ok bool) {
	if len(b) > hotBytes {
		return nil, nil, false
	}
	return e.cache.Hold(b)
}

// queue gives b its offsets and queues it, unless it is there since.
func (a appending) queue(b batch.Batch, own Owner) (at Appended, queued bool, err error) {
	l := a.l
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		if l.core.Blocked() != 0 {
			if err := l.lanes.open(a.epoch); err != nil {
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
		if b.Control() || b.Transactional() { // after a batch that was noted and then not taken, nothing more may be noted
			if err := l.e.Err(); err != nil {
				return at, false, err
			}
		}
		n := needOf(b)
		if l.shelf.hasRoom(n) {
			break
		}
		if err := a.awaitRoom(n); err != nil {
			return at, false, err
		}
	}
	at, err = a.take(b, own)
	return at, err == nil, err
}

// check says whether a batch may follow what there is, or is there already. Callers hold mu.
func (a appending) check(b batch.Batch) (base batch.Offset, duplicate bool, err error) {
	l := a.l
	if err := l.rank.refuses(a.epoch); err != nil {
		return 0, false, err
	}
	if a.as {
		return 0, false, a.follows(b)
	}
	return l.memory.Check(b)
}

// open waits until something can be queued for the log by the leader of an epoch. Callers hold mu. Errors: ErrClosed, ErrFailed, ErrFencedLeader.
func (x *lanes) open(epoch batch.Epoch) error {
	l := x.l
	for shut := l.core.Blocked(); shut != 0; shut = l.core.Blocked() {
		if shut&core.Closed != 0 {
			return fmt.Errorf("%w: %s", ErrClosed, l.name)
		}
		if err := l.e.Err(); err != nil { // who keeps others out may have gone without a checkpoint
			return err
		}
		if err := l.rank.refuses(epoch); err != nil {
			return err
		}
		l.moved.Wait()
	}
	return nil
}

// take stamps and queues a batch for which there is room (E2: both under the lock).
func (a appending) take(b batch.Batch, own Owner) (Appended, error) {
	l := a.l
	p := l.shelf.parts[len(l.shelf.parts)-1]
	if !a.as {
		b.Stamp(l.core.Next, a.epoch)
	}
	at := Appended{Base: b.BaseOffset(), Last: b.LastOffset()}
	size := int64(len(b))
	l.rank.follows.Store(a.epoch == copyist)
	if entry, aborted := l.memory.Apply(b); aborted {
		p.seg.Aborted().Add(entry)
	}
	// Once it is queued the batch may be given back at any moment. If it is not taken, the log is failed or closed for good.
	err := a.via.Enqueue(commit.Entry{Kind: commit.Append, Log: l.id, Segment: p.seg.Base, Position: l.shelf.tail, Batch: b, Ref: p, Owner: own})
	if err != nil {
		return Appended{}, l.e.refusal(err)
	}
	l.core.Assign(at.Last + 1)
	l.shelf.tail += size
	if l.shelf.runsShort() {
		l.todo.want(wantRoom)
	}
	return at, nil
}

// StartOffset is the first offset kept.
func (l *Log) StartOffset() batch.Offset { return l.ends().Start }

// FlushedEnd is the offset after the last durable record.
func (l *Log) FlushedEnd() batch.Offset { return l.ends().Flushed }

// EndOffset is the next offset to be given.
func (l *Log) EndOffset() batch.Offset { return l.ends().Next }

func (l *Log) ends() core.State {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.core
}

// Name is the name that the log was opened by.
func (l *Log) Name() string { return l.name }

// SizeBytes is the size of all segments, with what is flushed and not yet written to them.
func (l *Log) SizeBytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.e.behind.of(l)
	for _, p := range l.shelf.parts {
		n += p.seg.Size()
	}
	return n
}

// stop makes Append refuse; what is queued still goes on. Who works on its segments, slowly, ends at once.
func (l *Log) stop() {
	l.mu.Lock()
	l.core.Close()
	l.lanes.callOff()
	l.moved.Broadcast()
	l.mu.Unlock()
}

// close stops appends and lets the segments go; spans keep theirs.
func (l *Log) close() error {
	l.stop()
	l.mu.Lock()
	l.lanes.pen().forgive()
	if l.todo.timer != nil {
		l.todo.timer.Stop()
	}
	gone := append(l.account.condemned, l.account.hidden...) // their files go when the log is opened again
	for _, p := range l.shelf.parts {
		gone = append(gone, p.seg)
	}
	l.shelf.parts, l.account.condemned, l.account.hidden = nil, nil, nil
	l.core.Unlock(core.WriteBackLock)
	l.moved.Broadcast()
	l.mu.Unlock()
	var err error
	for _, seg := range gone {
		err = errors.Join(err, seg.Release())
	}
	return err
}
