package sim

import (
	"errors"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// groupCoordinator is a group.Coordinator on the log model. It exists while its broker leads the offsets partition. Its
// groups have no members, so it needs no timers.
type groupCoordinator struct {
	r      *replica
	epoch  batch.Epoch
	groups *group.Coordinator
}

// committedOffsets is the offsets partition's name in a transaction.
var committedOffsets = txn.TopicPartition{Topic: "offsets"}

// runGroupCoordinator loads and unloads the group coordinator of this process.
func (p *process) runGroupCoordinator() {
	r := p.replicas[decisions.Partition{Topic: p.w.txns.topic, Index: 1}]
	if p.groupCoordinator != nil && p.groupCoordinator.deposed() {
		p.close()
	}
	if p.groupCoordinator != nil || r == nil || !r.role.Leads() || !r.core.Readable() {
		return
	}
	p.w.cover(loadBelowMinISR, !r.core.Settled())
	k := &groupCoordinator{r: r, epoch: r.role.Epoch}
	offsets, err := group.OpenOffsets(k, clock.Func(p.w.time))
	if err != nil {
		p.w.failf("broker %d cannot load offsets: %v", p.n.id, err)
	}
	k.groups = group.Start(group.Limits{}, offsets)
	p.groupCoordinator = k
}

// close unloads the group coordinator.
func (p *process) close() {
	if p.groupCoordinator != nil {
		p.groupCoordinator.groups.Close()
		p.groupCoordinator = nil
	}
}

func (k *groupCoordinator) deposed() bool {
	return k.r.removed || !k.r.role.Leads() || k.r.role.Epoch != k.epoch
}

// Append implements group.Log, as partition.Leadership does.
func (k *groupCoordinator) Append(b batch.Batch, _ engine.Owner, waits partition.Waiter) (engine.Appended, error) {
	if k.deposed() {
		return engine.Appended{}, partition.ErrNotLeader
	}
	if !k.r.role.HasMinISR() {
		return engine.Appended{}, partition.ErrNotEnoughReplicas
	}
	e, err := k.r.append(k.epoch, 1, func() (any, error) {
		if !b.Transactional() {
			return b, nil
		}
		known := k.r.log.producer(k.r.p.w.payloads, b.ProducerID())
		if _, by, ok := b.ControlType(); ok {
			return b, known.checkMarker(marker{txn.SendMarker{Producer: txn.Producer{ID: b.ProducerID(),
				Epoch: b.ProducerEpoch()}}, batch.Epoch(by), batch.MarkerNumber(b)})
		}
		if b.ProducerEpoch() < known.epoch {
			return b, engine.ErrFencedProducer
		}
		return b, nil
	})
	if err != nil {
		return engine.Appended{}, err
	}
	k.r.await(k.epoch, e, true, func(e entry, ok bool) {
		if !ok {
			waits.Done(partition.ErrNotLeader)
			return
		}
		k.r.p.w.oracles[k.r.at].ack(k.r.p, e)
		waits.Done(nil)
	})
	return engine.Appended{Base: e.base, Last: e.base}, nil
}

// Replay implements group.Log.
func (k *groupCoordinator) Replay(f func(batch.Batch) error) error {
	for _, e := range k.r.log.read(0, k.r.core.ReplayEnd(), 1<<30) {
		if b, ok := k.r.p.w.payloads[e.value].(batch.Batch); ok {
			if err := f(b); err != nil {
				return err
			}
		}
	}
	return nil
}

// commit handles a transactional offset commit.
func (p *process) commit(id string, producer txn.Producer, offset batch.Offset, protocol int16, respond func(any)) {
	k := p.groupCoordinator
	if k == nil || k.deposed() {
		respond(errNotCoordinator)
		return
	}
	k.r.verifyTxn(id, producer, committedOffsets, protocol, func(l *guard, reason any) {
		switch {
		case reason != nil:
			respond(reason)
		case l.ended:
			respond(partition.ErrTxnEnded)
		default:
			at := []group.Committed{{TopicPartition: consumed, Offset: offset}}
			r := group.CommitRequest{Group: id, Generation: group.NoGeneration,
				Producer: &group.Producer{ID: producer.ID, Epoch: producer.Epoch}, Offsets: at}
			if err := k.groups.CommitOffsets(r, waiterFunc(func(err error) { respond(err) })); err != nil {
				respond(err)
			}
		}
	})
}

// markOffsets writes a transaction marker to the offsets partition, which commits or aborts the pending offsets.
func (p *process) markOffsets(x marker, respond func(any)) {
	k := p.groupCoordinator
	if k == nil || k.deposed() {
		respond(errNotCoordinator)
		return
	}
	err := k.r.invalidateGuards(x)
	if err == nil {
		err = k.groups.Offsets.Marker(group.Producer{ID: x.Producer.ID, Epoch: x.Producer.Epoch}, int32(x.coordinatorEpoch), x.number, x.Commit,
			waiterFunc(func(err error) { respond(err) }))
	}
	switch {
	case errors.Is(err, errDuplicateMarker), errors.Is(err, engine.ErrFencedProducer), errors.Is(err, engine.ErrFencedCoordinator):
		respond(nil)
	case err != nil:
		respond(err)
	}
}

// committer is a consumer that commits increasing offsets and fetches them back.
type committer struct {
	w     *world
	group string
	next  batch.Offset
	acked batch.Offset // the highest acknowledged commit
}

var consumed = group.TopicPartition{Topic: "t"}

func (c *committer) work() {
	if c.w.faultsOff {
		return
	}
	c.w.after(c.w.between(time.Millisecond, 300*time.Millisecond), nil, func() {
		if c.w.chance(2) {
			c.fetchOffset()
			return
		}
		c.next++
		at := c.next
		c.call(func(k *groupCoordinator, respond func(any)) {
			if c.next != at {
				return // the client has timed out and closed its connection
			}
			err := k.groups.Offsets.Commit(c.group,
				[]group.Committed{{TopicPartition: consumed, Offset: at}}, waiterFunc(func(err error) { respond(err) }))
			if err != nil {
				respond(err)
			}
		}, func(result any) {
			if result == nil {
				c.acked = at
				c.w.txns.commits++
			}
		})
	})
}

// fetchOffset checks V22. A deposed coordinator is exempt: a real one confirms its leadership before it responds, which
// the model omits.
func (c *committer) fetchOffset() {
	before := c.acked
	c.call(func(k *groupCoordinator, respond func(any)) {
		got, _ := k.groups.Offsets.Get(c.group, consumed)
		if at := c.w.newest.ByID.Get(c.w.txns.topic).Replicas.At(1); got.Offset < before && at.Epoch == k.epoch {
			c.w.oracles[k.r.at].failf("V22: %s has committed %d, but broker %d returns %d", c.group, before, k.r.p.n.id, got.Offset)
		}
		respond(nil)
	}, func(any) {})
}

func (c *committer) call(f func(k *groupCoordinator, respond func(any)), done func(any)) {
	to := c.w.leader(c.w.newest, c.w.txns.topic, 1)
	c.w.request(nil, to, func(respond func(any)) {
		if to.groupCoordinator == nil || to.groupCoordinator.deposed() {
			respond(errNotCoordinator)
			return
		}
		f(to.groupCoordinator, respond)
	}, func(result any) {
		if err, failed := result.(error); !failed || !errors.Is(err, errTimeout) {
			done(result)
		}
		c.work()
	})
}

// waiterFunc adapts a function to partition.Waiter.
type waiterFunc func(error)

// Done implements partition.Waiter.
func (f waiterFunc) Done(err error) { f(err) }
