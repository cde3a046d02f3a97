package api

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

var produceRequests = sync.Pool{New: func() any { return new(wire.ProduceRequest) }}

// produce appends every batch of a request, in the connection's reader. It does not wait for the flush. It returns a
// pendingProduce, which responds when all batches are committed (produce_pending.go).
//
// The request's timeout applies only with acks=all in a cluster. Otherwise the response waits only for the local flush,
// and giving up on that would leave the client unsure of the outcome.
func produce(r *request) (listen.Pending, error) {
	req := produceRequests.Get().(*wire.ProduceRequest)
	defer func() {
		req.Reset()
		produceRequests.Put(req)
	}()

	err := r.decodeWithin(0, elementBytes, func(limit int) (int, error) { return req.DecodeCounted(r.version, r.body, limit) })
	if err != nil {
		return nil, err
	}
	r.buffer.Declare(listen.Produce)

	// The response echoes the topic names, so they need memory too.
	names := 0
	for i := range req.Topics {
		names += len(req.Topics[i].Name)
	}
	if err := r.reserve(2 * names); err != nil {
		return nil, err
	}
	if n := partitionsIn(req); n > maxEmptyPartitions && n*batch.HeaderSize > len(r.body) {
		return nil, fmt.Errorf("%w: %d partitions in %d bytes", errNotOneBatch, n, len(r.body))
	}

	p := r.s.pendingProduces.Get().(*pendingProduce)
	p.s = r.s
	p.corr = r.corr
	p.version = r.version
	p.order = &r.session.order
	p.buffer = r.buffer
	p.listener = r.id.Listener
	p.work = r.session.work
	p.build(req)

	// A batch may commit while later ones are still being appended. This extra count keeps the request incomplete until
	// the release below.
	p.remaining.Store(1)
	p.phases = producePhases{began: r.began}
	p.phases.unflushed.Store(int32(len(p.acks)))
	p.order.produces.Add(1)
	if r.s.Cluster != nil && req.Acks < 0 {
		p.deadline = time.Now().Add(time.Duration(req.TimeoutMs) * time.Millisecond)
	}
	p.throttle(r.charge(quota.Produce, len(r.body)))

	failed, err := appendAll(r, req, p)
	if failed != nil {
		p.failed.Store(true)
	}
	p.lease = r.memory.evictable()
	p.release()

	if err != nil {
		<-p.done
		p.recycle()
		return nil, err
	}

	// The response refers to topic names in the buffer, so the buffer must outlive this call.
	if req.Acks != 0 {
		r.buffer.Retain()
		return p, nil
	}

	// With acks=0 there is no response. appendBatch has counted the batches in requestOrder.unacked instead of
	// p.remaining, so this does not wait for their flush.
	<-p.done
	r.s.Requests.Response(wire.KeyProduce, &p.resp)
	p.recycle()
	// As in Kafka, closing the connection is the only way to tell the producer.
	if failed != nil {
		return nil, fmt.Errorf("acks=0 request failed: %w", failed)
	}
	return nil, nil
}

// maxEmptyPartitions is how many partitions a request may name without a batch for each. An error message per partition
// takes a hundred times the memory of naming it; with a batch for each, the factor is below ten.
const maxEmptyPartitions = 1000

func partitionsIn(req *wire.ProduceRequest) (n int) {
	for i := range req.Topics {
		n += len(req.Topics[i].Partitions)
	}
	return n
}

// appendAll appends each partition's batch. failed is the last error recorded in the response. err closes the
// connection, and means that nothing was appended.
func appendAll(r *request, req *wire.ProduceRequest, p *pendingProduce) (failed, err error) {
	if denied := authorizeTxnProduce(r, req); denied != nil {
		p.refuseAll(r, denied)
		return denied, nil
	}
	if string(req.TransactionalID) == MirrorID {
		return appendAllMirrored(r, req, p), nil
	}

	admission, err := admitAll(r, req)
	if err != nil {
		return nil, err
	}
	defer admission.release()

	// The plug asks the engine to put all batches into one group commit, so that the response waits for one flush. The
	// engine waits only briefly for it, so the appends below may block.
	if len(p.acks) > 1 && req.Acks != 0 {
		defer r.s.Topics.Plug().Unplug()
	}

	n := 0
	for i := range req.Topics {
		t := &req.Topics[i]
		denied := r.authorizeTopic(acl.Write, t.Name, t.TopicID, r.version >= 13)
		for j := range t.Partitions {
			a := &p.acks[n]
			n++
			a.p, a.part = p, &p.resp.Topics[i].Partitions[j]
			// The connection tracks which batches were refused, so that their successors cannot overtake the retry. A
			// producer with acks=0 sees no error, and never retries.
			if req.Acks != 0 {
				a.arrival = r.session.recordArrival(t, &t.Partitions[j])
			}

			err := denied
			if err == nil {
				err = appendBatch(r, req, t, &t.Partitions[j], a, admission.of(n-1))
			}
			err = a.recordResult(err)
			if err != nil {
				r.refuseBatch(a.part, err)
				r.s.Console.batchRejected(r, t, a.part.ErrorCode, err)
				failed = err
			}
		}
	}
	return failed, nil
}

// authorizeTxnProduce authorizes the transactional ID if any batch is transactional. The batches decide this, not
// whether the request names an ID.
func authorizeTxnProduce(r *request, req *wire.ProduceRequest) error {
	// Such a client needs no check. appendBatch still rejects a transactional batch without an ID.
	if r.unrestricted() {
		return nil
	}

	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			if b, err := batch.First(req.Topics[i].Partitions[j].Records); err != nil || !b.Transactional() {
				continue
			}
			if req.TransactionalID == nil {
				return errTransactional
			}
			return r.authorize(acl.Write, acl.TransactionalID, string(req.TransactionalID))
		}
	}
	return nil
}

// appendBatch validates one partition's batch, and appends it through partition.Partition.AppendWith to the engine's log.
// It does not wait for the flush: unless acks is 0, the partition calls a.Done when the batch is committed or has failed.
// After an error, nothing was appended and a.Done is never called. in is the batch's transaction verification result.
func appendBatch(r *request, req *wire.ProduceRequest, t *wire.ProduceRequestTopic, part *wire.ProduceRequestPartition,
	a *ack, in batchAdmission) error {
	if req.Acks < -1 || req.Acks > 1 {
		return fmt.Errorf("%w, not %d", errAcks, req.Acks)
	}

	// Find the partition, which this broker must lead. Some error responses report its log start offset too.
	topic, to, err := produceTarget(r, t, part.PartitionIndex)
	if err != nil {
		return err
	}
	if topic.Mirror {
		return errMirrored
	}
	a.part.LogStartOffset = int64(to.LogStart())

	// Check the batch's header and CRC, and then whether its producer may write to this partition.
	b, err := validateBatch(part.Records, r.version)
	if err != nil {
		return err
	}
	switch {
	case b.Transactional() && req.TransactionalID == nil:
		return errTransactional
	case b.Transactional() && in.err != nil:
		return in.err
	}
	if err := admitProducer(r, to.Log(), b); err != nil {
		return err
	}

	// Check the records against the topic's rules. Those may rewrite the batch into new memory, for example to compress
	// it with the topic's codec.
	sent := b
	if topic.Schemas.Enabled() {
		b, err = admitWithSchemas(r, topic, b)
	} else {
		b, err = topic.Rules.Admit(b, r.s.admitTime())
	}
	if err != nil {
		return err
	}
	// The engine checks the size of a batch. But the log of a dead-letter topic accepts more than max.message.bytes, and
	// that headroom is only for the broker's own dead letters.
	if topic.DeadLetters && len(b) > topic.Rules.MaxBytes && r.id.Principal != deadLetterPrincipal(r.id.Via) {
		return fmt.Errorf("%w: %d bytes; max.message.bytes is %d", engine.ErrTooLarge, len(b), topic.Rules.MaxBytes)
	}
	if topic.Rules.AppendTime {
		a.part.LogAppendTimeMs = b.MaxTimestamp()
	}

	// The engine may use the batch after the append has returned, so it gets its own reference to the buffer, and releases
	// that itself. A rewritten batch is not in the buffer, and needs no owner.
	var own engine.Owner
	if &b[0] == &sent[0] {
		own = r.buffer
	}
	r.buffer.Retain()

	// Count the batch before the append, because the partition may report its commit before the append returns. With
	// acks=0 no response waits for the batch. The connection counts it instead, so that a later request can wait for it
	// (A4).
	outstanding, w := &a.p.remaining, partition.Waiter(a)
	if req.Acks == 0 {
		outstanding, w = &a.p.order.unacked, a.p.order
	}
	outstanding.Add(1)
	a.to = to

	// The partition refuses acks=all while its ISR is too small. A replica may be about to rejoin, so wait briefly.
	if req.Acks < 0 && !to.Role().HasMinISR() {
		r.wait(func(ctx context.Context) { _ = r.s.Topics.Until(ctx, func() bool { return to.Role().HasMinISR() }) })
	}

	// Append the batch. A log normally accepts any sequence from a producer that it does not know. InSequence forbids
	// that if the batch might overtake its predecessor. A transactional batch goes through its guard, which refuses it if
	// the transaction has ended since it was verified.
	inSequence := a.arrival.InSequence(func() bool { return r.remembersProducer(topic.Name, to, b) })
	how := partition.AppendOptions{All: req.Acks < 0, InSequence: inSequence}
	appendNow := func() (engine.Appended, error) {
		if in.guard != nil && b.Transactional() {
			return in.guard.Append(b, own, w, how)
		}
		return to.AppendWith(b, own, w, how)
	}
	at, err := appendNow()
	// A leadership transfer blocks appends, but it completes or aborts shortly.
	if errors.Is(err, partition.ErrTransferring) {
		r.wait(partition.Leader{Partition: to}.AwaitTransfer)
		at, err = appendNow()
	}

	// The engine has taken over the reference to the buffer only if it has accepted a batch that lies in the buffer.
	if err != nil || own == nil {
		r.buffer.Release()
	}
	if err != nil {
		a.to = nil
		outstanding.Add(-1)
		return err
	}

	// The engine recognizes a retry by its sequence alone, so checkRetry later compares the records. It reads the log for
	// that, which the goroutine that reports the commit must not do. Setting failed prevents an inline response.
	if at.Duplicate {
		a.retry = &retry{b, &topic.Rules}
		a.p.failed.Store(true)
	}
	a.part.BaseOffset = int64(at.Base)
	return nil
}

// produceTarget resolves the partition that a batch is for.
func produceTarget(r *request, t *wire.ProduceRequestTopic, index int32) (*topics.Topic, *partition.Partition, error) {
	topic, to, err := r.leaderPartition(t.Name, t.TopicID, r.version >= 13, index, batch.NoEpoch)
	if topic != nil && topic.Internal {
		return nil, nil, errInternal
	}
	if topic != nil && topic.Managed {
		return nil, nil, topics.ErrManaged
	}
	if err == nil {
		err = r.s.checkWritable(to)
	}
	return topic, to, err
}

// validateBatch returns the single batch in records, after all checks that do not depend on the topic. The topic's
// rules check its records.
func validateBatch(records []byte, version int16) (batch.Batch, error) {
	b, err := batch.First(records)
	switch {
	case errors.Is(err, batch.ErrShort), err == nil && len(b) != len(records):
		return nil, fmt.Errorf("%w: %d bytes of records", errNotOneBatch, len(records))
	case errors.Is(err, batch.ErrMagic):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w: %w", errCRC, err)
	}

	// CheckFreshHeader also verifies the CRC of the whole batch. Its error does not say whether the batch was corrupted in
	// transit, which is retriable, or was invalid when it was sent. Computing the CRC again tells the two cases apart.
	if err := b.CheckFreshHeader(); err != nil {
		if b.ComputeCRC() != b.CRC() {
			return nil, fmt.Errorf("%w: %w", errCRC, err)
		}
		return nil, fmt.Errorf("%w: %w", errRecords, err)
	}

	switch {
	case b.Codec() == batch.Zstd && version < 7:
		return nil, errZstd
	case b.DeleteHorizon():
		return nil, fmt.Errorf("%w: only the log cleaner may set a delete horizon (KIP-534)", errRecords)
	case b.Control():
		return nil, fmt.Errorf("%w: clients may not produce control batches", errRecords)
	}
	return b, nil
}

// admitTime returns the time in ms with which records are stamped, or against which they are validated. In a cluster it
// is the time of the majority of the brokers, so that one slow clock rejects no records.
func (s *Server) admitTime() int64 {
	return s.Clock.Stamp().UnixMilli()
}
