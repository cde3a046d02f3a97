package sim

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/replicas/inflight"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/proof/memlog"
	"github.com/streambus/streambus/wire"
)

// TestIdempotentProducers has short-lived producers with several batches in flight.
func TestIdempotentProducers(t *testing.T) { seeds(t, 4, &idempotence) }

const (
	overtakingRefused schedule = "a leader refuses a new producer's batch that would overtake its first"
	forgottenResumes  schedule = "a producer continues in a log that has forgotten it"
	impliedAck        schedule = "a producer takes a later success for an earlier batch's"
)

// sequenced is the payload of an idempotent producer's batch, which has one record.
type sequenced struct {
	id       batch.ProducerID
	sequence batch.Sequence
}

func (x sequenced) batch(base batch.Offset) batch.Batch {
	b := batch.Builder{Sequenced: true, ProducerID: x.id, BaseSequence: x.sequence}
	b.Add(startTime, nil, nil)
	out := b.Batch()
	out.Stamp(base, 0)
	return out
}

// idempotentClient models librdkafka's producer: after an error it waits for the other responses, and retries from its
// oldest unacknowledged batch, and a success acknowledges all earlier batches too.
type idempotentClient struct {
	w  *world
	id batch.ProducerID
	at decisions.Partition
	// eager makes it send to a new leader while batches are in flight to the old one, as the Java client does.
	// Brokers protect that only for a new producer, so it ends with the first batches, and stands in for meta.Image.IsNewProducer.
	eager bool

	acked, next, end batch.Sequence
	inFlight         int
	draining         bool
	leader           *process
	conns            map[*process]*clientConn
}

// clientConn is a client's connection, whose requests arrive in order.
type clientConn struct {
	requests []func()
	batches  inflight.Tracker
	wasNew   bool // it has carried a batch of a new producer
}

// startIdempotentClients starts some producers within the next seconds.
func (w *world) startIdempotentClients() {
	for _, index := range w.limits.partitionsWith(plainRecords) {
		c := &idempotentClient{w: w, id: batch.ProducerID(len(w.idempotent)), at: decisions.Partition{Topic: w.topic, Index: index},
			eager: w.chance(2), end: batch.Sequence(2 + w.rng.IntN(10)), conns: map[*process]*clientConn{}}
		w.idempotent = append(w.idempotent, c)
		w.after(w.between(0, 3*time.Second), nil, c.work)
	}
}

func (c *idempotentClient) done() bool { return c.acked >= c.end || c.at.Topic != c.w.topic }

// finishIdempotentClients checks V66.
func (w *world) finishIdempotentClients() {
	w.expect(2*time.Minute, "V66: every producer delivers its records", func() string {
		if n := slices.IndexFunc(w.idempotent, func(c *idempotentClient) bool { return !c.done() }); n >= 0 {
			return fmt.Sprintf("producer %d is at sequence %d", n, w.idempotent[n].acked)
		}
		return ""
	})
}

func (c *idempotentClient) work() {
	w := c.w
	if c.done() {
		return
	}
	if c.inFlight == 0 {
		c.draining, c.next = false, c.acked
		c.eager = c.eager && c.acked == 0
	}
	if c.inFlight == 0 || c.eager {
		c.leader = w.leader(w.newest, c.at.Topic, c.at.Index)
	}
	for range 1 + w.rng.IntN(3) {
		if c.leader != nil && !c.draining && c.next < min(c.end, c.acked+window) {
			c.send(c.leader, sequenced{c.id, c.next})
			c.next++
		}
	}
	w.after(w.between(time.Millisecond, 2*time.Second), nil, c.work)
}

func (c *idempotentClient) send(to *process, x sequenced) {
	w := c.w
	if c.conns[to] == nil {
		c.conns[to] = new(clientConn)
	}
	conn, isNew, answered := c.conns[to], c.eager, false
	respond := func(code wire.ErrorCode) {
		if !answered {
			answered = true
			c.receive(x.sequence, code)
		}
	}
	c.inFlight++
	conn.requests = append(conn.requests, func() {
		c.serve(to.replicas[c.at], conn, x, isNew, func(code wire.ErrorCode) {
			w.after(w.between(0, 3*time.Millisecond), nil, func() { respond(code) })
		})
	})
	w.after(w.between(0, 50*time.Millisecond)+w.stallTime(4*time.Second), to, func() {
		serve := conn.requests[0]
		conn.requests = conn.requests[1:]
		serve()
	})
	w.after(5*time.Second, nil, func() {
		if !answered { // the broker may still read what the old connection holds
			delete(c.conns, to)
			respond(wire.CodeRequestTimedOut)
		}
	})
}

// receive handles a response, and checks V65.
func (c *idempotentClient) receive(sequence batch.Sequence, code wire.ErrorCode) {
	c.inFlight--
	if code == wire.CodeOutOfOrderSequenceNumber && sequence == c.acked {
		c.end = c.acked // fatal; the model's log forgets batches that are trimmed before their retry
	}
	if code != wire.CodeNone {
		c.draining = true
		return
	}
	w, t := c.w, c.w.oracles[c.at]
	w.cover(impliedAck, c.acked < sequence)
	for ; c.acked <= sequence; c.acked++ {
		has := func(e entry) bool {
			x, ok := w.payloads[e.value].(sequenced)
			return ok && x == sequenced{c.id, c.acked}
		}
		if !slices.ContainsFunc(t.seen, has) && !slices.ContainsFunc(t.voided, has) {
			t.failf("V65: producer %d reports sequence %d as delivered, which partition %d lacks", c.id, c.acked, c.at.Index)
		}
	}
}

// serve handles a produce request, as package api does. r may be nil.
func (c *idempotentClient) serve(r *replica, conn *clientConn, x sequenced, isNew bool, respond func(wire.ErrorCode)) {
	conn.wasNew = conn.wasNew || isNew
	arrival := conn.batches.Arrive(inflight.Batch{First: x.sequence, Last: x.sequence}, 1)
	e, result := c.appendTo(r, x, arrival.InSequence(func() bool { return isNew }))
	code := arrival.Record(result)
	if result.UnknownSequence && !code.Retriable() && !conn.wasNew {
		c.w.oracles[c.at].failf("V66: producer %d gets %v from a log that has forgotten it", c.id, code)
	}
	if code != wire.CodeNone {
		respond(code)
		return
	}
	r.await(r.role.Epoch, e, true, func(_ entry, committed bool) {
		if committed {
			arrival.Commit()
			respond(wire.CodeNone)
		} else {
			respond(wire.CodeNotLeaderOrFollower)
		}
	})
}

// appendTo appends a batch, or finds its original. The log knows a producer only from the batches that it still has, so
// retention stands in for all ways to forget one.
func (c *idempotentClient) appendTo(r *replica, x sequenced, inSequence bool) (e entry, _ inflight.Result) {
	switch {
	case r == nil || !r.role.Leads():
		return e, inflight.Result{Code: wire.CodeNotLeaderOrFollower}
	case !r.role.HasMinISR():
		return e, inflight.Result{Code: wire.CodeNotEnoughReplicas}
	}
	var own []batch.Batch
	for _, stored := range r.log.entries {
		if earlier, ok := c.w.payloads[stored.value].(sequenced); ok && earlier.id == x.id {
			own = append(own, earlier.batch(stored.base))
			if earlier == x {
				e = stored
			}
		}
	}
	duplicate, err := memlog.Check(own, engine.ErasedOffsets{}, x.batch(0))
	unknown := !memlog.InSequence(own, x.batch(0))
	switch {
	case errors.Is(err, engine.ErrOutOfOrderSequence):
		return e, inflight.Result{Code: wire.CodeOutOfOrderSequenceNumber}
	case duplicate:
		return e, inflight.Result{}
	case unknown && inSequence:
		c.w.cover(overtakingRefused, c.acked == 0)
		return e, inflight.Result{Code: wire.CodeOutOfOrderSequenceNumber, UnknownSequence: true}
	}
	c.w.cover(forgottenResumes, unknown)
	if e, err = r.append(r.role.Epoch, 1, func() (any, error) { return x, nil }); err != nil {
		return e, inflight.Result{Code: wire.CodeKafkaStorageError}
	}
	return e, inflight.Result{}
}
