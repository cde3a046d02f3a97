package sim

import (
	"errors"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// txnData is a data record of a transaction.
type txnData struct {
	producer txn.Producer
	sequence int
	txnNum   int // the transaction's number
}

// marker is a transaction marker.
type marker struct {
	txn.SendMarker
	coordinatorEpoch batch.Epoch
	number           int64 // numbers the markers in the order sent
}

// producer models the producer state of engine.Log; TestProducers compares the two.
type producer struct {
	epoch            batch.ProducerEpoch
	last             int           // the last sequence in that epoch, or -1
	batches          map[int]entry // the batches of that epoch, by sequence
	coordinatorEpoch batch.Epoch   // of its last marker
	number           int64         // the highest marker number of that coordinator
	open             bool          // it has an open transaction
	began            bool          // its first known batch is a marker, so any sequence may follow
}

func (l *log) producer(payloads map[uint64]any, id batch.ProducerID) producer {
	k := producer{epoch: txn.NoEpoch, last: -1, coordinatorEpoch: batch.NoEpoch}
	in := func(epoch batch.ProducerEpoch) {
		if epoch != k.epoch {
			k.began = k.epoch == txn.NoEpoch
			k.epoch, k.last, k.batches = epoch, -1, map[int]entry{}
		}
	}
	end := func(coordinatorEpoch batch.Epoch, number int64) {
		if coordinatorEpoch != k.coordinatorEpoch {
			k.number = 0
		}
		k.open, k.coordinatorEpoch, k.number = false, coordinatorEpoch, max(k.number, number)
	}
	for _, e := range l.entries {
		switch x := payloads[e.value].(type) {
		case txnData:
			if x.producer.ID == id {
				in(x.producer.Epoch)
				k.last, k.batches[x.sequence] = x.sequence, e
				k.open = true
			}
		case marker:
			if x.Producer.ID == id {
				in(x.Producer.Epoch)
				end(x.coordinatorEpoch, x.number)
			}
		case batch.Batch: // of committed offsets
			if x.Transactional() && x.ProducerID() == id {
				in(x.ProducerEpoch())
				k.open = !x.Control()
				if x.Control() {
					_, coordinatorEpoch, _ := x.ControlType()
					end(batch.Epoch(coordinatorEpoch), batch.MarkerNumber(x))
				}
			}
		}
	}
	return k
}

// window is how many of a producer's last batches are recognized as duplicates.
const window = 5

// checkRecord reports whether a record may be appended. For a duplicate it returns the original.
func (k producer) checkRecord(x txnData) (at entry, duplicate bool, err error) {
	switch e, there := k.batches[x.sequence]; {
	case k.epoch == txn.NoEpoch:
		return at, false, nil
	case x.producer.Epoch < k.epoch:
		return at, false, engine.ErrFencedProducer
	case x.producer.Epoch == k.epoch && there && x.sequence > k.last-window:
		return e, true, nil
	case x.producer.Epoch == k.epoch && k.began && k.last < 0:
		return at, false, nil
	case x.producer.Epoch > k.epoch && x.sequence > 0, x.producer.Epoch == k.epoch && x.sequence != k.last+1:
		return at, false, engine.ErrOutOfOrderSequence
	}
	return at, false, nil
}

// checkMarker reports whether a marker may be appended.
func (k producer) checkMarker(x marker) error {
	switch {
	case x.Producer.Epoch < k.epoch:
		return engine.ErrFencedProducer
	case x.coordinatorEpoch < k.coordinatorEpoch:
		return engine.ErrFencedCoordinator
	// the producer has begun its next transaction
	case k.open && x.coordinatorEpoch == k.coordinatorEpoch && x.number > 0 && x.number <= k.number:
		return engine.ErrFencedCoordinator
	}
	return nil
}

// guard models partition.VerificationGuard.
type guard struct {
	epoch batch.ProducerEpoch
	ended bool
}

var errUnknownOutcome = errors.New("the outcome of the write is unknown")

// verifyTxn verifies with the coordinator that the partition is in the transaction, as package api does. It skips that
// if the transaction is already open in this log.
func (r *replica) verifyTxn(id string, producer txn.Producer, part txn.TopicPartition, protocol int16, then func(l *guard, reason any)) {
	l := &guard{epoch: producer.Epoch}
	if r.guards == nil {
		r.guards = map[batch.ProducerID][]*guard{}
	}
	r.guards[producer.ID] = append(r.guards[producer.ID], l)
	p := r.p
	if k := r.log.producer(p.w.payloads, producer.ID); k.open && k.epoch == producer.Epoch {
		then(l, nil)
		return
	}
	to := p.w.leader(p.store.Image(), p.w.txns.topic, 0)
	p.w.request(p, to, func(respond func(any)) {
		to.callCoordinator(id, func(t txn.Ticket) txn.Event {
			return txn.Admit{Ticket: t, Producer: producer, Partitions: []txn.TopicPartition{part}, Implicit: protocol >= 2}
		}, respond)
	}, func(result any) {
		if a, ok := result.(txn.AdmitResult); ok {
			result = nil
			if a.Errs[0] != nil {
				result = a.Errs[0]
			}
		}
		then(l, result)
	})
}

// produceTxn handles a transactional produce request.
func (p *process) produceTxn(at decisions.Partition, id string, x txnData, protocol int16, respond func(any)) {
	r := p.replicas[at]
	if r == nil || !r.role.Leads() {
		respond(partition.ErrNotLeader)
		return
	}
	r.verifyTxn(id, x.producer, txn.TopicPartition{Topic: "t", Partition: at.Index}, protocol, func(l *guard, reason any) {
		if reason != nil {
			respond(reason)
			return
		}
		r.appendGuarded(l, x, respond)
	})
}

// appendGuarded appends a verified record, unless a marker has invalidated its guard.
func (r *replica) appendGuarded(l *guard, x txnData, respond func(any)) {
	var reason error
	var there entry
	var duplicate bool
	r.write(1, true, func() (any, error) {
		reason = partition.ErrTxnEnded
		if !l.ended {
			there, duplicate, reason = r.log.producer(r.p.w.payloads, x.producer.ID).checkRecord(x)
		}
		if duplicate {
			reason = errUnknownOutcome // the original may not be committed yet
		}
		return x, reason
	}, func(e entry, ok bool) {
		tell := func(e entry, ok bool) {
			if !ok {
				respond(errUnknownOutcome)
				return
			}
			r.p.w.oracles[r.at].ack(r.p, e)
			respond(nil)
		}
		switch {
		case duplicate:
			r.await(r.role.Epoch, there, true, tell)
		case reason != nil:
			respond(reason)
		default:
			tell(e, ok)
		}
	})
}

// writeMarker models partition.Leader.AppendMarker and its caller.
func (p *process) writeMarker(at decisions.Partition, x marker, respond func(any)) {
	r := p.replicas[at]
	if r == nil || !r.role.Leads() {
		respond(partition.ErrNotLeader)
		return
	}
	var reason error
	r.write(1, true, func() (any, error) {
		if reason = r.invalidateGuards(x); reason == nil {
			reason = r.log.producer(p.w.payloads, x.Producer.ID).checkMarker(x)
		}
		return x, reason
	}, func(_ entry, ok bool) {
		switch {
		case ok, errors.Is(reason, errDuplicateMarker), errors.Is(reason, engine.ErrFencedProducer),
			errors.Is(reason, engine.ErrFencedCoordinator):
			respond(nil)
		default:
			respond(errUnknownOutcome)
		}
	})
}

var errDuplicateMarker = errors.New("duplicate marker")

// invalidateGuards prevents appends of a transaction after its marker. It returns errDuplicateMarker if the marker was
// already written.
func (r *replica) invalidateGuards(x marker) error {
	if k := r.log.producer(r.p.w.payloads, x.Producer.ID); x.EpochBumped && k.open && k.epoch >= x.Producer.Epoch {
		return errDuplicateMarker
	}
	for _, l := range r.guards[x.Producer.ID] {
		l.ended = l.ended || !x.EpochBumped || l.epoch < x.Producer.Epoch
	}
	return nil
}
