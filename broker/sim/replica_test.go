package sim

import (
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// replica is a partition.Core and a model of the partition.Partition around it.
type replica struct {
	p       *process
	at      decisions.Partition
	name    string
	log     *log
	role    partition.Role
	core    partition.Core
	removed bool

	fetcher        *fetcher // nil unless it is fetched
	readers        []awaited
	sendable       batch.Offset // the end of the last append that woke the followers
	announcedStart batch.Offset // the log start offset last announced to followers
	reportedStart  batch.Offset // the log start offset last reported to the leader

	mark          markWriter
	transferUntil int32 // the partition epoch that ends the last leadership transfer

	flushing  bool
	failed    bool     // a flush has failed
	committed []waiter // appends with acks=all
	local     []waiter // appends with acks=1
	exposed   batch.Offset
	epochHigh batch.Offset     // the last high watermark in this leader epoch
	proposed  []int32          // the brokers in the ISR changes proposed in this partition epoch
	racks     map[int32]string // of its last partition.Cluster
	guards    map[batch.ProducerID][]*guard
}

type waiter struct {
	until batch.Offset
	done  func(ok bool)
}

// reader models partition.Reader.
type reader struct {
	ready []*replica
	wake  func()
}

func (x *reader) markReady(r *replica) {
	x.ready = append(x.ready, r)
	x.wake()
}

func (x *reader) take(n int) []*replica {
	n = min(n, len(x.ready))
	out := x.ready[:n:n]
	x.ready = x.ready[n:]
	return out
}

// awaited is a reader that waits for records beyond an offset: sendable ones on a leader, flushed ones on a follower.
type awaited struct {
	reader *reader
	from   batch.Offset
}

func (r *replica) register(x *reader, from batch.Offset) {
	r.cancelAwait(x)
	r.readers = append(r.readers, awaited{x, from})
}

func (r *replica) cancelAwait(x *reader) {
	r.readers = slices.DeleteFunc(r.readers, func(a awaited) bool { return a.reader == x })
}

// wakeReaders wakes the readers that wait for an offset below end.
func (r *replica) wakeReaders(end batch.Offset) {
	r.readers = slices.DeleteFunc(r.readers, func(a awaited) bool {
		if a.from < end {
			a.reader.markReady(r)
		}
		return a.from < end
	})
}

// announceLogStart wakes the followers if the log start offset has changed.
func (r *replica) announceLogStart() {
	if r.announcedStart != r.log.start {
		r.announcedStart = r.log.start
		r.wakeReaders(math.MaxInt64)
	}
}

// readableEnd models engine.Log.ReadableEnd.
func (r *replica) readableEnd() batch.Offset {
	if r.failed {
		return r.log.flushed
	}
	return r.log.end
}

// ceiling returns the end of the records that the engine may delete, compact or checkpoint as committed.
func (r *replica) ceiling() batch.Offset { return min(r.HighWatermark(), r.log.flushed) }

func (r *replica) compacted() bool { return r.p.w.workloadOf(r.at) == keyedRecords }

// The following methods implement replication.Source.

func (r *replica) Role() *partition.Role                { return &r.role }
func (r *replica) History() partition.History           { return r.log }
func (r *replica) HighWatermark() batch.Offset          { return r.core.HighWatermark() }
func (r *replica) Replicated() batch.Offset             { return r.core.Replicated() }
func (r *replica) ProducerSnapshot(batch.Offset) []byte { return nil }

func (r *replica) Erased() (engine.Erased, bool) { return r.log.erased, r.compacted() }

func (r *replica) Err() error {
	switch {
	case r.removed:
		return partition.ErrClosed
	case r.failed:
		return engine.ErrFailed
	}
	return nil
}

// setRole models partition.Partition.SetRole.
func (r *replica) setRole(role partition.Role) {
	if role.Epoch < r.role.Epoch || role.PartitionEpoch < r.role.PartitionEpoch {
		r.p.w.failf("V17: the role of broker %d regresses from %+v to %+v", r.p.n.id, r.role, role)
	}
	if role.Epoch != r.role.Epoch {
		r.epochHigh = 0
		r.p.w.tracef("broker %d: partition %d has leader %d, epoch %d, ISR %v; log start %d, flushed %d, end %d",
			r.p.n.id, r.at.Index, role.Leader, role.Epoch, role.ISR, r.log.start, r.log.flushed, r.log.end)
	}
	r.log.fence = max(r.log.fence, role.Epoch)
	r.p.w.oracles[r.at].noteFlushed(r.p.n, r.log.flushed) // a restart may have found more than was flushed
	if slices.Contains(role.ISR, role.Self) {
		r.log.erased = r.log.erased.Complete(r.log.end)
		if r.compacted() && !slices.Contains(r.role.ISR, role.Self) {
			r.checkSequences()
		}
	}
	r.step(partition.RoleChanged{Role: role, High: max(r.log.high, r.log.start, min(r.log.cleaned, r.log.flushed)), End: r.log.end, Flushed: r.log.flushed, Now: r.p.monotonic()})
	if slices.Contains(role.ISR, role.Self) {
		r.log.suspect, r.log.syncing, r.log.lostHeld, r.log.lostUpTo = false, false, false, 0
		delete(r.p.w.oracles[r.at].emptied, role.Self)
	}
	if high := r.core.HighWatermark(); high < r.log.high {
		r.p.w.failf("V38: broker %d, partition %d: high watermark %d is below the checkpointed %d", r.p.n.id, r.at.Index, high, r.log.high)
	}
}

// close closes a replica that is no longer assigned to this broker.
func (r *replica) close() {
	r.unfollow(nil)
	r.removed = true
	r.failWaiters()
	delete(r.p.replicas, r.at)
}

func (r *replica) failWaiters() {
	all := append(r.committed, r.local...)
	r.committed, r.local = nil, nil
	r.wakeReaders(math.MaxInt64)
	for _, w := range all {
		w.done(false)
	}
}

// step feeds an event to the Core and carries out its effects, as partition.Partition does.
func (r *replica) step(e partition.Event) {
	w := r.p.w
	fx := r.core.Step(e)
	if r.core.Role().PartitionEpoch != r.role.PartitionEpoch {
		r.proposed = nil
	}
	r.role = r.core.Role()
	switch e := e.(type) {
	case partition.RoleChanged, partition.Cluster:
		r.allowHolding(r.core.MayHold())
	case partition.TransferStarted:
		r.transferUntil = max(r.transferUntil, e.Until)
	case partition.Truncated, partition.Restarted:
		r.sendable = 0
	}
	r.check()
	if fx.Resign || fx.Fail {
		r.failWaiters()
	}
	if fx.Committed != batch.NoOffset {
		r.committed = notify(r.committed, fx.Committed)
	}
	if fx.LocalAck != batch.NoOffset {
		r.local = notify(r.local, fx.LocalAck)
	}
	if fx.Flushed != batch.NoOffset {
		r.wakeReaders(fx.Flushed)
	}
	if fx.ProposeISR != nil {
		w.tracef("broker %d proposes ISR %v for partition %d in partition epoch %d", r.p.n.id, fx.ProposeISR, r.at.Index,
			r.role.PartitionEpoch)
		r.checkDemotionFloor(fx.ProposeISR)
		r.proposed = append(r.proposed, fx.ProposeISR...)
		r.p.propose(r, fx.ProposeISR)
	}
}

// check checks the invariants of the high watermark.
func (r *replica) check() {
	high := r.core.HighWatermark()
	if r.role.Leads() {
		r.p.w.oracles[r.at].checkLogStart(r)
		r.checkMaximalISR()
		if high < r.epochHigh {
			r.p.w.failf("V12: broker %d leads partition %d in epoch %d, and its high watermark decreases from %d to %d",
				r.p.n.id, r.at.Index, r.role.Epoch, r.epochHigh, high)
		}
		r.epochHigh = high
	}
	if high > r.exposed {
		r.checkCommit(high)
		r.p.w.oracles[r.at].expose(r, r.exposed, high)
	}
	r.exposed = high
}

func notify(all []waiter, end batch.Offset) []waiter {
	for len(all) > 0 && all[0].until <= end {
		done := all[0].done
		all = all[1:]
		done(true)
	}
	return all
}

func insertWaiter(all []waiter, w waiter) []waiter {
	i := len(all)
	for i > 0 && all[i-1].until > w.until {
		i--
	}
	return slices.Insert(all, i, w)
}

// produce models Partition.Append if all is set, and AppendLocal otherwise. The appending goroutine may be delayed
// between its steps. done receives the appended entry, which is zero if the append was rejected.
func (r *replica) produce(records int, all bool, done func(e entry, ok bool)) {
	if r.compacted() {
		r.write(1, all, r.nextChange, done)
		return
	}
	r.write(records, all, func() (any, error) { return nil, nil }, done)
}

// write is produce with a payload. The callback runs at the moment of the append, and returns the payload or rejects
// the append.
func (r *replica) write(records int, all bool, what func() (any, error), done func(e entry, ok bool)) {
	w, role := r.p.w, r.role
	if least := min(max(role.MinISR, 1), len(role.Replicas)); !role.Leads() || all && len(role.ISR) < least {
		done(entry{}, false)
		return
	}
	wait := func(f func()) {
		if d := w.stallTime(3 * time.Second); d > 0 {
			w.after(d, r.p, f)
			return
		}
		f()
	}
	wait(func() {
		e, err := r.append(role.Epoch, records, what)
		if err != nil {
			done(entry{}, false)
			return
		}
		wait(func() { r.await(role.Epoch, e, all, done) })
	})
}

// append appends records to the log and starts a flush.
func (r *replica) append(epoch batch.Epoch, records int, what func() (any, error)) (entry, error) {
	w := r.p.w
	payloads, err := what()
	if err != nil {
		return entry{}, err
	}
	w.values++
	if r.removed {
		return entry{}, partition.ErrClosed
	}
	if r.p.n.full {
		return entry{}, engine.ErrFull
	}
	e, err := r.log.append(epoch, records, w.values)
	if err != nil {
		return entry{}, err
	}
	w.oracles[r.at].appended(r, e)
	if payloads != nil {
		w.payloads[e.value] = payloads
	}
	r.flush()
	return e, nil
}

// await calls done when an entry that was appended in an epoch is acknowledged or has failed.
func (r *replica) await(epoch batch.Epoch, e entry, all bool, done func(e entry, ok bool)) {
	ready, lost := r.core.AckStatus(epoch, e.next, all)
	if !lost {
		r.core.Step(partition.Appended{End: e.next})
		r.sendable = max(r.sendable, e.next)
		r.wakeReaders(e.next)
	}
	q := &r.local
	if all {
		q = &r.committed
	}
	respond := func(ok bool) {
		if ok {
			r.checkAck(epoch, e, all)
		}
		done(e, ok)
	}
	if ready || lost || r.removed {
		respond(ready)
		return
	}
	*q = insertWaiter(*q, waiter{e.next, respond})
}

// flush flushes the log up to its current end, after a random delay.
func (r *replica) flush() {
	if r.flushing || r.log.flushed == r.log.end {
		return
	}
	r.flushing = true
	end, cut := r.log.end, r.log.truncations
	r.p.w.after(r.p.n.writeTime(), r.p, func() {
		r.flushing = false
		if r.removed {
			return
		}
		if r.p.n.diskFailed {
			r.p.w.cover(flushFails, !r.failed && len(r.replicated(r.log.flushed)) > 0)
			r.failed = true
			r.step(partition.Failed{})
			return
		}
		if r.log.truncations == cut {
			r.wrote(end)
		}
		r.flush()
	})
}

func (r *replica) wrote(end batch.Offset) {
	r.log.flushed = end
	r.p.w.oracles[r.at].noteFlushed(r.p.n, end)
	r.step(partition.Flushed{End: end})
}

type proposal struct {
	decisions.Proposal
	failed func()
}

// propose queues an ISR change. As in lifecycle.Lifecycle.ProposeISR, changes are batched, with one request in flight.
func (p *process) propose(r *replica, isr []int32) {
	p.proposals[r.at] = proposal{decisions.Proposal{Partition: r.at, Epoch: r.role.Epoch, PartitionEpoch: r.role.PartitionEpoch,
		ISR: isr}, func() { r.step(partition.ProposalFailed{}) }}
	p.w.after(0, p, p.proposeAll)
}

func (p *process) proposeAll() {
	if p.proposing || len(p.proposals) == 0 {
		return
	}
	var all []proposal
	ask := make([]decisions.Proposal, 0, len(p.proposals))
	for _, at := range sortedKeys(p.proposals) {
		all, ask = append(all, p.proposals[at]), append(ask, p.proposals[at].Proposal)
	}
	clear(p.proposals)
	epoch := int64(0)
	if b := p.registered(p.store.Image()); b != nil {
		epoch = b.Epoch
	}
	p.proposing = true
	refused := make([]bool, len(all))
	p.submit(2*time.Second, func(i *meta.Image) ([]meta.Change, error) {
		changes, errs, err := p.w.policy().Alter(i, p.n.id, epoch, ask)
		for n, e := range errs {
			refused[n] = e != nil
		}
		return changes, err
	}, func(err error) {
		p.proposing = false
		for n, x := range all {
			if err != nil || refused[n] {
				x.failed()
			}
		}
		p.proposeAll()
	})
}
