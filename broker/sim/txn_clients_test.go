package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/engine/batch"
)

// txnWorkload is the clients' view of their transactions.
type txnWorkload struct {
	topic        meta.UUID // partition 0 holds transaction state, and partition 1 committed offsets
	ids          batch.ProducerID
	durable      map[string]entry            // per transactional ID, the newest record that a coordinator knew to be durable
	owners       map[txn.Producer]*txnClient // the client that received each producer ID and epoch
	clients      []*txnClient
	count        int
	outcomes     map[int]bool     // per transaction, the outcome that its client was told; true is committed
	offsetGroups map[int]string   // per transaction, the group for which it committed its number as an offset
	commits      int              // offset commits outside transactions
	markers      int64            // markers sent
	acked        map[int][]uint64 // per transaction, its acknowledged records (keyOf)
}

// txnClient is a sequential transactional producer. Several may share a transactional ID.
type txnClient struct {
	w        *world
	n        int
	id       string
	protocol int16
	producer txn.Producer
	next     map[int32]int // the next sequence, by partition
	busy     bool
}

func newTxnWorkload(w *world) *txnWorkload {
	d := &txnWorkload{topic: meta.NewUUID(), durable: map[string]entry{}, owners: map[txn.Producer]*txnClient{},
		offsetGroups: map[int]string{}, outcomes: map[int]bool{}, acked: map[int][]uint64{}}
	for n, id := range []string{"a", "a", "b"} {
		d.clients = append(d.clients, &txnClient{w: w, n: n, id: id, protocol: int16(w.rng.IntN(2) * 2), producer: txn.None})
	}
	return d
}

// callCoordinator sends a request to the transaction coordinator, and retries after retriable errors.
func (c *txnClient) callCoordinator(tries int, event func(txn.Ticket) txn.Event, done func(any)) {
	w := c.w
	var image *meta.Image
	if p := w.nodes[w.rng.IntN(len(w.nodes))].p; p != nil { // use the metadata of a random broker
		image = p.store.Image()
	}
	if image == nil || image.ByID.Get(w.txns.topic) == nil {
		image = w.newest
	}
	to := w.leader(image, w.txns.topic, 0)
	w.request(nil, to, func(respond func(any)) { to.callCoordinator(c.id, event, respond) }, func(result any) {
		err, _ := result.(error)
		switch a := result.(type) {
		case txn.InitResult:
			err = a.Err
		case txn.AddResult:
			err = a.Err
		case txn.EndResult:
			err = a.Err
		}
		for _, retriable := range []error{errTimeout, errNotController, errNotCoordinator, txn.ErrConcurrent, txn.ErrNotAvailable} {
			if tries > 0 && errors.Is(err, retriable) {
				w.after(w.between(10*time.Millisecond, 200*time.Millisecond), nil, func() { c.callCoordinator(tries-1, event, done) })
				return
			}
		}
		if err != nil {
			result = err
		}
		w.tracef("client %d receives %v", c.n, result)
		done(result)
	})
}

// work schedules the client's next transaction, unless the cluster is healing.
func (c *txnClient) work() {
	if c.busy = !c.w.faultsOff; c.busy {
		c.w.after(c.w.between(time.Millisecond, 300*time.Millisecond), nil, c.begin)
	}
}

// setProducer adopts a producer ID and epoch, and checks V25.
func (c *txnClient) setProducer(producer txn.Producer) {
	if other := c.w.txns.owners[producer]; other != nil && other != c {
		c.w.failf("V25: %+v was given to both client %d and client %d", producer, other.n, c.n)
	}
	c.w.txns.owners[producer] = c
	if producer != c.producer {
		c.producer, c.next = producer, map[int32]int{}
	}
}

func (c *txnClient) begin() {
	if c.producer == txn.None || c.w.chance(10) {
		c.init()
		return
	}
	txnNum := c.w.txns.count
	c.w.txns.count++
	var parts []int32
	for _, n := range c.w.limits.partitionsWith(transacted) {
		if len(parts) == 0 || c.w.chance(2) {
			parts = append(parts, n)
		}
	}
	send := func() { c.send(txnNum, parts, 1+c.w.rng.IntN(4)) }
	if c.protocol >= 2 {
		send()
		return
	}
	var all []txn.TopicPartition
	for _, n := range parts {
		all = append(all, txn.TopicPartition{Topic: "t", Partition: n})
	}
	all = append(all, committedOffsets)
	c.callCoordinator(20, func(t txn.Ticket) txn.Event { return txn.Add{Ticket: t, Producer: c.producer, Partitions: all} },
		func(result any) {
			if _, failed := result.(error); failed {
				c.init()
				return
			}
			send()
		})
}

// init sends InitProducerId, with the previous ID and epoch or as a new producer.
func (c *txnClient) init() {
	var was *txn.Producer
	if c.producer != txn.None && !c.w.chance(4) {
		producer := c.producer
		was = &producer
	}
	timeout := int32(500 + c.w.rng.IntN(5000))
	c.callCoordinator(50, func(t txn.Ticket) txn.Event { return txn.Init{Ticket: t, TimeoutMs: timeout, Expected: was} }, func(result any) {
		if a, ok := result.(txn.InitResult); ok {
			c.setProducer(a.Producer)
			c.work()
			return
		}
		c.producer = txn.None // fenced; return later as a new producer
		c.w.after(c.w.between(0, 10*time.Second), nil, c.work)
	})
}

// send writes the remaining records one at a time, and then ends the transaction.
func (c *txnClient) send(txnNum int, parts []int32, left int) {
	if left == 0 {
		c.commit(txnNum)
		return
	}
	part := parts[c.w.rng.IntN(len(parts))]
	x := txnData{c.producer, c.next[part], txnNum}
	c.next[part]++
	c.write(part, x, 10, func(err error) {
		if err != nil { // the outcome is unknown, so the client needs a new epoch
			c.init()
			return
		}
		c.w.txns.acked[txnNum] = append(c.w.txns.acked[txnNum], keyOf(part, x.sequence))
		c.send(txnNum, parts, left-1)
	})
}

func keyOf(part int32, sequence int) uint64 { return uint64(part)<<32 | uint64(sequence) }

func (c *txnClient) write(part int32, x txnData, tries int, done func(error)) {
	w := c.w
	to := w.leader(w.newest, w.topic, part)
	c.try(to, tries, func(respond func(any)) {
		to.produceTxn(decisions.Partition{Topic: w.topic, Index: part}, c.id, x, c.protocol, respond)
	}, func() { c.write(part, x, tries-1, done) }, done)
}

// try sends a request to a leader, and retries unless the error is fatal.
func (c *txnClient) try(to *process, tries int, f func(respond func(any)), again func(), done func(error)) {
	w := c.w
	w.request(nil, to, f, func(result any) {
		err, _ := result.(error)
		for _, final := range []error{nil, txn.ErrFenced, txn.ErrInvalidMapping, txn.ErrAbortable, txn.ErrInvalidState} {
			if err == final || final != nil && errors.Is(err, final) || tries == 0 {
				done(err)
				return
			}
		}
		w.after(w.between(10*time.Millisecond, 200*time.Millisecond), nil, again)
	})
}

// commit commits an offset in the transaction, and then commits or aborts the transaction.
func (c *txnClient) commit(txnNum int) {
	c.offset(txnNum, 10, func(err error) {
		if err != nil {
			c.init()
			return
		}
		c.w.txns.offsetGroups[txnNum] = c.id
		c.end(txnNum, c.w.rng.IntN(5) > 0)
	})
}

func (c *txnClient) offset(txnNum, tries int, done func(error)) {
	to, producer := c.w.leader(c.w.newest, c.w.txns.topic, 1), c.producer
	c.try(to, tries, func(respond func(any)) {
		to.commit(c.id, producer, batch.Offset(txnNum+1), c.protocol, respond)
	}, func() { c.offset(txnNum, tries-1, done) }, done)
}

func (c *txnClient) end(txnNum int, commit bool) {
	c.callCoordinator(20, func(t txn.Ticket) txn.Event {
		return txn.End{Ticket: t, Producer: c.producer, Commit: commit, Version: c.protocol}
	}, func(result any) {
		a, ok := result.(txn.EndResult)
		if !ok {
			c.init()
			return
		}
		c.w.tracef("client %d ended transaction %d; committed: %t", c.n, txnNum, commit)
		c.w.txns.outcomes[txnNum] = commit
		if c.protocol >= 2 {
			c.setProducer(a.Producer)
		}
		c.work()
	})
}

// unfinishedTxns describes transactional work that is still pending, or returns "".
func (w *world) unfinishedTxns() string {
	for _, c := range w.txns.clients {
		if c.busy {
			return fmt.Sprintf("client %d is busy", c.n)
		}
	}
	p := w.leader(w.newest, w.txns.topic, 0)
	if p == nil || p.coordinator == nil {
		return "no transaction coordinator"
	}
	for id, f := range p.coordinator.entries {
		if m, _ := f.t.Meta(); m.State != txn.Empty && m.State != txn.CompleteCommit && m.State != txn.CompleteAbort {
			return fmt.Sprintf("V32: %q is %v", id, m.State)
		}
	}
	if p := w.leader(w.newest, w.txns.topic, 1); p == nil || p.groupCoordinator == nil {
		return "no group coordinator"
	}
	all := []decisions.Partition{{Topic: w.txns.topic, Index: 1}}
	for _, n := range w.limits.partitionsWith(transacted) {
		all = append(all, decisions.Partition{Topic: w.topic, Index: n})
	}
	for _, at := range all {
		p := w.leader(w.newest, at.Topic, at.Index)
		if p == nil || p.replicas[at] == nil {
			return "a partition has no leader"
		}
		for id := range w.txns.ids + 1 {
			if p.replicas[at].log.producer(w.payloads, id).open {
				return fmt.Sprintf("V34: producer %d has an open transaction in %+v", id, at)
			}
		}
	}
	return ""
}

// checkTxns compares the logs with the responses that clients received (V26 to V29).
func (w *world) checkTxns() {
	outcome := map[int]bool{}
	for _, n := range w.limits.partitionsWith(transacted) {
		log := w.leader(w.newest, w.topic, n).replicas[decisions.Partition{Topic: w.topic, Index: n}].log
		open, by, last := map[batch.ProducerID][]txnData{}, map[batch.ProducerID]batch.Epoch{}, map[txn.Producer]int{}
		there := map[int]map[uint64]bool{}
		for _, e := range log.entries {
			switch x := w.payloads[e.value].(type) {
			case txnData:
				if next, known := last[x.producer]; known && next != x.sequence || !known && x.sequence != 0 {
					w.failf("V26: %+v is at offset %d of partition %d, want sequence %d", x, e.base, n, next)
				}
				last[x.producer] = x.sequence + 1
				open[x.producer.ID] = append(open[x.producer.ID], x)
				if there[x.txnNum] == nil {
					there[x.txnNum] = map[uint64]bool{}
				}
				there[x.txnNum][keyOf(n, x.sequence)] = true
			case marker:
				if x.coordinatorEpoch < by[x.Producer.ID] {
					w.failf("V29: a marker of coordinator epoch %d at offset %d of partition %d follows one of epoch %d",
						x.coordinatorEpoch, e.base, n, by[x.Producer.ID])
				}
				by[x.Producer.ID] = x.coordinatorEpoch
				for _, r := range open[x.Producer.ID] {
					if old, known := outcome[r.txnNum]; known && old != x.Commit {
						w.failf("V28: transaction %d has conflicting outcomes: marker at offset %d of partition %d", r.txnNum, e.base, n)
					}
					outcome[r.txnNum] = x.Commit
				}
				delete(open, x.Producer.ID)
			}
		}
		for txnNum, commit := range w.txns.outcomes {
			for _, key := range w.txns.acked[txnNum] {
				if commit && int32(key>>32) == n && !there[txnNum][key] {
					w.failf("V27: committed transaction %d is missing a record in partition %d", txnNum, n)
				}
			}
		}
	}
	for txnNum, commit := range w.txns.outcomes {
		if is, known := outcome[txnNum]; known && is != commit || commit && !known && len(w.txns.acked[txnNum]) > 0 {
			w.failf("V27: transaction %d: committed is %t for the client, but %t in the log", txnNum, commit, is)
		}
	}
	newest := map[string]batch.Offset{}
	for txnNum, id := range w.txns.offsetGroups {
		if outcome[txnNum] {
			newest[id] = max(newest[id], batch.Offset(txnNum+1))
		}
	}
	k := w.leader(w.newest, w.txns.topic, 1).groupCoordinator
	for id, want := range newest {
		if got, _ := k.groups.Offsets.Get(id, consumed); got.Offset != want {
			w.failf("V28: transaction %d is the last committed one of %q, but the committed offset is %d", want-1, id, got.Offset)
		}
	}
}
