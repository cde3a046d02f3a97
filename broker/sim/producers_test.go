package sim

import (
	"errors"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// sent is a record of a transaction.
type sent struct {
	who      txn.Producer
	sequence int
	deal     int // the transaction, as its client counts them
}

// ended is a marker of a transaction.
type ended struct {
	txn.SendMarker
	by     batch.Epoch // of the coordinator
	number int64       // counts what coordinators have sent
}

// producer is what a log knows of a producer, as engine.Log does: TestProducers holds it against one.
type producer struct {
	epoch  batch.ProducerEpoch
	last   int           // sequence in that epoch; -1: none
	there  map[int]entry // in that epoch, by sequence
	by     batch.Epoch   // the coordinator that ended its last transaction
	number int64         // the highest of that one's markers
	open   bool          // it has a transaction open
	began  bool          // a marker is the first that is known of it: it may go on with any sequence
}

func (l *log) producer(means map[uint64]any, id batch.ProducerID) producer {
	k := producer{epoch: txn.NoEpoch, last: -1, by: batch.NoEpoch}
	in := func(epoch batch.ProducerEpoch) {
		if epoch != k.epoch {
			k.began = k.epoch == txn.NoEpoch
			k.epoch, k.last, k.there = epoch, -1, map[int]entry{}
		}
	}
	end := func(by batch.Epoch, number int64) {
		if by != k.by {
			k.number = 0
		}
		k.open, k.by, k.number = false, by, max(k.number, number)
	}
	for _, e := range l.entries {
		switch x := means[e.value].(type) {
		case sent:
			if x.who.ID == id {
				in(x.who.Epoch)
				k.last, k.there[x.sequence] = x.sequence, e
				k.open = true
			}
		case ended:
			if x.Producer.ID == id {
				in(x.Producer.Epoch)
				end(x.by, x.number)
			}
		case batch.Batch: // of committed offsets
			if x.Transactional() && x.ProducerID() == id {
				in(x.ProducerEpoch())
				if k.open = !x.Control(); x.Control() {
					_, by, _ := x.ControlType()
					end(batch.Epoch(by), batch.MarkerNumber(x))
				}
			}
		}
	}
	return k
}

// window is how many batches of a producer are known again.
const window = 5

// takes says whether a record may follow, or where it is already.
func (k producer) takes(x sent) (at entry, again bool, err error) {
	switch e, there := k.there[x.sequence]; {
	case k.epoch == txn.NoEpoch:
		return at, false, nil
	case x.who.Epoch < k.epoch:
		return at, false, engine.ErrFencedProducer
	case x.who.Epoch == k.epoch && there && x.sequence > k.last-window:
		return e, true, nil
	case x.who.Epoch == k.epoch && k.began && k.last < 0:
		return at, false, nil
	case x.who.Epoch > k.epoch && x.sequence > 0, x.who.Epoch == k.epoch && x.sequence != k.last+1:
		return at, false, engine.ErrOutOfOrderSequence
	}
	return at, false, nil
}

// ends says whether a marker may follow.
func (k producer) ends(x ended) error {
	switch {
	case x.Producer.Epoch < k.epoch:
		return engine.ErrFencedProducer
	case x.by < k.by:
		return engine.ErrFencedCoordinator
	case k.open && x.by == k.by && x.number > 0 && x.number <= k.number: // it has begun the next transaction
		return engine.ErrFencedCoordinator
	}
	return nil
}

// leave is partition.Leave.
type leave struct {
	epoch batch.ProducerEpoch
	ended bool
}

var errLost = errors.New("it is not known whether it counts")

// expect asks for leave to append records of a transaction, as api does: the transaction's coordinator is asked, unless it goes on here.
func (r *replica) expect(id string, who txn.Producer, part txn.TopicPartition, protocol int16, then func(l *leave, why any)) {
	l := &leave{epoch: who.Epoch}
	if r.leaves == nil {
		r.leaves = map[batch.ProducerID][]*leave{}
	}
	r.leaves[who.ID] = append(r.leaves[who.ID], l)
	p := r.p
	if k := r.log.producer(p.w.means, who.ID); k.open && k.epoch == who.Epoch {
		then(l, nil)
		return
	}
	to := p.w.leader(p.store.Image(), p.w.deals.topic, 0)
	p.w.request(p, to, func(answer func(any)) {
		to.consult(id, func(t txn.Ticket) txn.Event {
			return txn.Admit{Ticket: t, Producer: who, Partitions: []txn.TopicPartition{part}, Implicit: protocol >= 2}
		}, answer)
	}, func(said any) {
		if a, ok := said.(txn.AdmitResult); ok {
			if said = nil; a.Errs[0] != nil {
				said = a.Errs[0]
			}
		}
		then(l, said)
	})
}

// take has the leader of a partition take a record of a transaction.
func (p *process) take(at control.Partition, id string, x sent, protocol int16, answer func(any)) {
	r := p.replicas[at]
	if r == nil || !r.role.Leads() {
		answer(partition.ErrNotLeader)
		return
	}
	r.expect(id, x.who, txn.TopicPartition{Topic: "t", Partition: at.Index}, protocol, func(l *leave, why any) {
		if why != nil {
			answer(why)
			return
		}
		r.enter(l, x, answer)
	})
}

// enter appends a record for which there is leave.
func (r *replica) enter(l *leave, x sent, answer func(any)) {
	var why error
	var there entry
	var again bool
	r.write(1, true, func() (any, error) {
		if why = partition.ErrTxnEnded; !l.ended {
			there, again, why = r.log.producer(r.p.w.means, x.who.ID).takes(x)
		}
		if again {
			why = errLost // that it is there does not say that it counts
		}
		return x, why
	}, func(e entry, ok bool) {
		tell := func(e entry, ok bool) {
			if !ok {
				answer(errLost)
				return
			}
			r.p.w.truth[r.at].ack(r.p, e)
			answer(nil)
		}
		switch {
		case again:
			r.await(r.role.Epoch, there, true, tell)
		case why != nil:
			answer(why)
		default:
			tell(e, ok)
		}
	})
}

// mark has the leader of a partition write a marker, as partition.Lead.Mark does, and who calls it.
func (p *process) mark(at control.Partition, x ended, answer func(any)) {
	r := p.replicas[at]
	if r == nil || !r.role.Leads() {
		answer(partition.ErrNotLeader)
		return
	}
	var why error
	r.write(1, true, func() (any, error) {
		if why = r.forbid(x); why == nil {
			why = r.log.producer(p.w.means, x.Producer.ID).ends(x)
		}
		return x, why
	}, func(_ entry, ok bool) {
		switch {
		case ok, errors.Is(why, errWritten), errors.Is(why, engine.ErrFencedProducer), errors.Is(why, engine.ErrFencedCoordinator):
			answer(nil)
		default:
			answer(errLost)
		}
	})
}

var errWritten = errors.New("it is there already")

// forbid has nothing more of a transaction land behind its marker, unless that is there already.
func (r *replica) forbid(x ended) error {
	if k := r.log.producer(r.p.w.means, x.Producer.ID); x.EpochBumped && k.open && k.epoch >= x.Producer.Epoch {
		return errWritten
	}
	for _, l := range r.leaves[x.Producer.ID] {
		l.ended = l.ended || !x.EpochBumped || l.epoch < x.Producer.Epoch
	}
	return nil
}
