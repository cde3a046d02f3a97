package txn

import "github.com/streambus/streambus/engine/batch"

// onInit issues a new epoch (KIP-98), or the same epoch again to a retry (KIP-360). An ongoing transaction is aborted
// first, and the producer retries.
//
//	unknown ID                            new producer ID, epoch 0
//	Prepare state                         ErrConcurrent
//	Ongoing                               abort with a bumped epoch, ErrConcurrent
//	otherwise, the request has no epoch   bump the epoch; new producer ID if the epochs are exhausted, or it is ambiguous
//	           the current epoch          the same, and remember that epoch for a retry
//	           the previous epoch         return the current epoch: the last response was lost
//	           any other epoch            ErrFenced
func (t *Txn) onInit(e Init) {
	fail := func(err error) { t.respond(e.Ticket, InitResult{None, err}) }
	switch {
	case t.lost != nil:
		fail(t.lost)
	case t.pending != nil, t.restored:
		fail(ErrConcurrent)
	case t.fresh:
		if id, ok := t.takeProducerID(e, fail); ok {
			t.initialize(e, Producer{id, 0}, NoEpoch)
		}
	case t.meta.State.prepared():
		if e.Expected != nil && !t.couldBeCurrent(*e.Expected) {
			fail(ErrFenced)
			return
		}
		fail(ErrConcurrent)
	case t.meta.State == Ongoing:
		// Kafka checks only the producer ID, so a stale producer aborts a newer one's transaction before it is fenced.
		if e.Expected != nil && *e.Expected != t.meta.Producer {
			fail(ErrFenced)
			return
		}
		t.fence(func(err error) {
			if err == nil {
				err = ErrConcurrent
			}
			fail(err)
		})
	default:
		t.initIdle(e, fail)
	}
}

func (t *Txn) initIdle(e Init, fail func(error)) {
	m := &t.meta
	switch {
	case e.Expected == nil:
		t.bump(e, NoEpoch, fail)
	case *e.Expected == m.Producer:
		t.bump(e, m.Epoch, fail)
	// fenced with MaxEpoch, which is never issued
	case t.couldBeCurrent(*e.Expected) && e.Expected.Epoch == m.LastEpoch && m.Epoch == MaxEpoch:
		t.bump(e, m.LastEpoch, fail)
	case t.couldBeCurrent(*e.Expected) && e.Expected.Epoch == m.LastEpoch:
		t.initialize(e, m.Producer, m.LastEpoch)
	default:
		fail(ErrFenced)
	}
}

// couldBeCurrent reports whether p could belong to the current client: it has the current producer ID, or the previous
// one with exhausted epochs.
func (t *Txn) couldBeCurrent(p Producer) bool {
	m := &t.meta
	return p.ID == m.ID || p.ID == m.PreviousID && exhausted(p.Epoch) || p == m.clientProducer()
}

func (t *Txn) bump(e Init, last batch.ProducerEpoch, fail func(error)) {
	next := Producer{t.meta.ID, t.meta.Epoch + 1}
	ambiguous := e.Expected == nil && t.limits.Ambiguous != nil && t.limits.Ambiguous(t.meta.ID)
	if exhausted(t.meta.Epoch) || ambiguous {
		id, ok := t.takeProducerID(e, fail)
		if !ok {
			return
		}
		next = Producer{id, 0}
	}
	t.initialize(e, next, last)
}

func (t *Txn) initialize(e Init, producer Producer, last batch.ProducerEpoch) {
	m := t.meta
	m.Producer, m.LastEpoch, m.NextID = producer, last, batch.NoProducerID
	m.TimeoutMs, m.State, m.Partitions, m.StartedMs = e.TimeoutMs, Empty, nil, NoTime
	t.write(m, func(err error) {
		if err != nil {
			t.respond(e.Ticket, InitResult{None, err})
			return
		}
		t.respond(e.Ticket, InitResult{Producer: producer})
	})
}

// fence aborts the ongoing transaction with an epoch that no client has, which fences the current producer. With
// transaction.version 2 that producer may claim the new epoch if no other has, since its transaction may merely have
// timed out.
func (t *Txn) fence(then func(error)) {
	m := t.meta
	m.LastEpoch, m.NextID = NoEpoch, batch.NoProducerID
	if t.limits.Version >= 2 {
		m.LastEpoch = m.Epoch
	}
	m.Epoch = min(m.Epoch, lastEpoch) + 1 // clients have at most lastEpoch
	m.State, m.Version = PrepareAbort, t.limits.Version
	t.write(m, func(err error) {
		then(err)
		if err == nil {
			t.startMarkers()
		}
	})
}
