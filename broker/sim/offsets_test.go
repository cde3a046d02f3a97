package sim

import (
	"context"
	"errors"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// keeper has the committed offsets, for as long as its broker leads their partition: a group.Coordinator over the model of a log. It has no members, so
// nothing in it goes by the clock.
type keeper struct {
	r      *replica
	epoch  batch.Epoch
	groups *group.Coordinator
}

// committedOffsets is what a transaction calls their partition.
var committedOffsets = txn.TopicPartition{Topic: "offsets"}

// keep has one begin and end here.
func (p *process) keep() {
	r := p.replicas[control.Partition{Topic: p.w.deals.topic, Index: 1}]
	if p.keeper != nil && p.keeper.over() {
		p.close()
	}
	if p.keeper != nil || r == nil || !r.role.Leads() || !r.core.Readable() {
		return
	}
	p.w.plays(loadBelowMinISR, !r.core.Settled())
	k := &keeper{r: r, epoch: r.role.Epoch}
	offsets, err := group.OpenOffsets(context.Background(), func(context.Context, bool) ([]group.Log, error) { return []group.Log{k}, nil }, p.w.time)
	if err != nil {
		p.w.broken("broker %d cannot load offsets: %v", p.n.id, err)
	}
	k.groups = group.Start(group.Limits{}, offsets)
	p.keeper = k
}

// close ends it.
func (p *process) close() {
	if p.keeper != nil {
		p.keeper.groups.Close()
		p.keeper = nil
	}
}

func (k *keeper) over() bool {
	return k.r.gone || !k.r.role.Leads() || k.r.role.Epoch != k.epoch
}

// Append implements group.Log, as partition.Term does.
func (k *keeper) Append(b batch.Batch, _ engine.Owner, waits partition.Waiter) (engine.Appended, error) {
	if k.over() {
		return engine.Appended{}, partition.ErrNotLeader
	}
	if !k.r.role.HasMinISR() {
		return engine.Appended{}, partition.ErrNotEnoughReplicas
	}
	e, err := k.r.append(k.epoch, 1, func() (any, error) {
		if !b.Transactional() {
			return b, nil
		}
		known := k.r.log.producer(k.r.p.w.means, b.ProducerID())
		if _, by, ok := b.ControlType(); ok {
			return b, known.ends(ended{txn.SendMarker{Producer: txn.Producer{ID: b.ProducerID(), Epoch: b.ProducerEpoch()}}, batch.Epoch(by), batch.MarkerNumber(b)})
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
		k.r.p.w.truth[k.r.at].ack(k.r.p, e)
		waits.Done(nil)
	})
	return engine.Appended{Base: e.base, Last: e.base}, nil
}

// Replay implements group.Log.
func (k *keeper) Replay(f func(batch.Batch) error) error {
	for _, e := range k.r.log.read(0, k.r.core.ReplayEnd(), 1<<30) {
		if b, ok := k.r.p.w.means[e.value].(batch.Batch); ok {
			if err := f(b); err != nil {
				return err
			}
		}
	}
	return nil
}

// commit takes an offset that counts if a transaction is committed.
func (p *process) commit(id string, who txn.Producer, offset batch.Offset, protocol int16, answer func(any)) {
	k := p.keeper
	if k == nil || k.over() {
		answer(errNotCoordinator)
		return
	}
	k.r.expect(id, who, committedOffsets, protocol, func(l *leave, why any) {
		switch {
		case why != nil:
			answer(why)
		case l.ended:
			answer(partition.ErrTxnEnded)
		default:
			at := []group.Committed{{TopicPartition: consumed, Offset: offset}}
			r := group.CommitRequest{Group: id, Generation: group.NoGeneration, Producer: &group.Producer{ID: who.ID, Epoch: who.Epoch}, Offsets: at}
			if err := k.groups.CommitOffsets(context.Background(), r, hears(func(err error) { answer(err) })); err != nil {
				answer(err)
			}
		}
	})
}

// markOffsets writes a marker behind offsets that were committed in a transaction, and decides them.
func (p *process) markOffsets(x ended, answer func(any)) {
	k := p.keeper
	if k == nil || k.over() {
		answer(errNotCoordinator)
		return
	}
	err := k.r.forbid(x)
	if err == nil {
		err = k.groups.Offsets.Marker(context.Background(), 0, group.Producer{ID: x.Producer.ID, Epoch: x.Producer.Epoch}, int32(x.by), x.number, x.Commit, hears(func(err error) { answer(err) }))
	}
	switch {
	case errors.Is(err, errWritten), errors.Is(err, engine.ErrFencedProducer), errors.Is(err, engine.ErrFencedCoordinator):
		answer(nil)
	case err != nil:
		answer(err)
	}
}

// committer is a consumer that commits larger and larger offsets, and asks what it has committed.
type committer struct {
	w     *world
	group string
	next  batch.Offset
	acked batch.Offset // the largest one that it was told counts
}

var consumed = group.TopicPartition{Topic: "t"}

func (c *committer) work() {
	if c.w.calm {
		return
	}
	c.w.after(c.w.between(time.Millisecond, 300*time.Millisecond), nil, func() {
		if c.w.chance(2) {
			c.look()
			return
		}
		c.next++
		at := c.next
		c.ask(func(k *keeper, answer func(any)) {
			if c.next != at {
				return // the client has given up, and its connection is gone
			}
			err := k.groups.Offsets.Commit(context.Background(), c.group, []group.Committed{{TopicPartition: consumed, Offset: at}}, hears(func(err error) { answer(err) }))
			if err != nil {
				answer(err)
			}
		}, func(said any) {
			if said == nil {
				c.acked = at
				c.w.deals.commits++
			}
		})
	})
}

// look asks for what is committed. A broker that does not know yet that another one leads has what counted before: it asks the others before it tells that
// to a client, which is not played here.
func (c *committer) look() {
	before := c.acked
	c.ask(func(k *keeper, answer func(any)) {
		got, _ := k.groups.Offsets.Get(c.group, consumed)
		if at := c.w.newest.ByID.Get(c.w.deals.topic).Replicas[1]; got.Offset < before && at.Epoch == k.epoch {
			c.w.broken("V22: %s has committed %d, and broker %d says %d", c.group, before, k.r.p.n.id, got.Offset)
		}
		answer(nil)
	}, func(any) {})
}

func (c *committer) ask(f func(k *keeper, answer func(any)), done func(any)) {
	to := c.w.leader(c.w.newest, c.w.deals.topic, 1)
	c.w.request(nil, to, func(answer func(any)) {
		if to.keeper == nil || to.keeper.over() {
			answer(errNotCoordinator)
			return
		}
		f(to.keeper, answer)
	}, func(said any) {
		if err, failed := said.(error); !failed || !errors.Is(err, errTimeout) {
			done(said)
		}
		c.work()
	})
}

// hears is a partition.Waiter.
type hears func(error)

// Done implements partition.Waiter.
func (f hears) Done(err error) { f(err) }
