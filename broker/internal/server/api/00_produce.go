package api

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/replicas/inflight"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/replicas/topics/admit"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Produce validation errors, in addition to the engine's.
var (
	errNotOneBatch   = errors.New("a produce request must hold exactly one record batch for each partition")
	errCRC           = errors.New("record batch is corrupt")
	errRecords       = errors.New("record batch is invalid")
	errZstd          = errors.New("zstd needs Produce 7 or later")
	errTransactional = errors.New("a transactional batch requires a transactional ID in the request")
	errInternal      = errors.New("cannot produce to an internal topic")
	errAcks          = errors.New("acks must be -1, 0 or 1")
	errTopicID       = errors.New("unknown topic ID")
)

// Errors for records that were appended but not replicated in time.
var (
	errTimedOut  = errors.New("timed out waiting for in-sync replicas; the records may still be committed")
	errISRShrank = errors.New("the ISR shrank below min.insync.replicas after the append; the records may still be committed")
)

// pendingProduce is a produce request whose batches are not all committed yet.
type pendingProduce struct {
	s            *Server
	corr         int32
	version      int16
	order        *requestOrder // the connection's; counts this request until it is flushed
	work         *listen.Work  // the connection's
	frame        *listen.Frame // backs the names in resp
	lease        *memory.Lease // nil unless it is evictable
	resp         wire.ProduceResponse
	acks         []ack
	throttleTime time.Duration
	remaining    atomic.Int32  // uncommitted batches, plus one while appending
	done         chan struct{} // capacity 1
	phases       producePhases

	listener string
	deadline time.Time   // for replication; zero: no replicas to wait for
	timer    *time.Timer // for deadline; created on first use
	settled  atomic.Bool // removed from order
	failed   atomic.Bool // the response has an error
	capacity int         // partitions allocated in resp and acks
}

// ack tracks the commit of one batch.
type ack struct {
	p    *pendingProduce
	part *wire.ProduceResponsePartition
	to   *partition.Partition
	err  error
	done atomic.Bool // err is set

	retry   *retry // nil unless the batch passed for a duplicate, which checkRetry must confirm
	arrival inflight.Arrival
}

var produceRequests = sync.Pool{New: func() any { return new(wire.ProduceRequest) }}

// Done is called, usually by the engine, when the batch is committed or has failed. The request's last ack may write
// the response (listen.Inliner).
func (a *ack) Done(err error) {
	if a.err = err; err != nil {
		a.p.failed.Store(true)
	} else {
		a.arrival.Commit()
	}
	a.done.Store(true)
	a.p.release()
}

func (p *pendingProduce) release() {
	if p.remaining.Add(-1) == 0 {
		p.phases.committed = time.Since(p.phases.began)
		ready := p.order.ready
		p.settle() // first: after done, p may be reused by another request
		p.done <- struct{}{}
		if ready != nil {
			ready()
		}
	}
}

// settle unblocks the later requests of the connection that wait for this one.
func (p *pendingProduce) settle() {
	if !p.settled.Swap(true) {
		// An eviction during a disk stall would drop the response, and the client's retry would duplicate the records.
		if p.lease != nil {
			p.lease.StallsAfter(brokerDelay + memory.StallTime)
		}
		p.order.finished(&p.order.produces)
	}
}

// Ready implements listen.Pending.
func (p *pendingProduce) Ready() bool { return len(p.done) > 0 }

// Inline implements listen.Inliner. A short timeout needs the writer's timer, and an error may need a topic lookup.
func (p *pendingProduce) Inline() bool {
	return !p.failed.Load() && (p.deadline.IsZero() || p.deadline.Sub(p.phases.began) >= listen.MaxInlineWait)
}

func (p *pendingProduce) throttle(d time.Duration) { p.throttleTime = max(p.throttleTime, d) }

// Finish implements listen.Pending.
func (p *pendingProduce) Finish(ctx context.Context, o *listen.Out) error {
	defer p.frame.Release()
	complete, err := p.wait(ctx)
	if err != nil {
		return err // p is not recycled: the engine may still complete its acks
	}
	defer p.work.Since(listen.Now())
	for i := range p.acks {
		if a := &p.acks[i]; !complete && a.to != nil && !a.done.Load() {
			refuseBatch(p.s, a.part, a.timeoutError())
		} else if a.err != nil {
			refuseBatch(p.s, a.part, a.err)
		} else if err := a.checkRetry(); err != nil {
			refuseBatch(p.s, a.part, err)
		}
	}
	p.addLeaderHints()
	p.resp.ThrottleTimeMs = throttleMs(p.throttleTime)
	o.SetBytes(wire.AppendResponseFrame(o.Bytes(), p.corr, &p.resp, p.version))
	p.s.Requests.Response(wire.KeyProduce, &p.resp)
	if complete { // otherwise the partitions still hold its acks
		p.resp.Reset() // a slow client must not pin the frame through its names
		clear(p.acks)
		o.Hold((*unsentProduce)(p))
	}
	return nil
}

// unsentProduce is a complete request whose response is being sent.
type unsentProduce pendingProduce

// Release implements listen.Releaser.
func (p *unsentProduce) Release() {
	if !p.failed.Load() {
		p.phases.observe(&p.s.Requests.Produce)
	}
	(*pendingProduce)(p).recycle()
}

// wait waits until every batch is committed or has failed. complete is false if the request times out first.
func (p *pendingProduce) wait(ctx context.Context) (complete bool, err error) {
	if p.deadline.IsZero() || len(p.done) > 0 {
		select {
		case <-p.done:
			return true, nil
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}
	if p.timer == nil {
		p.timer = time.NewTimer(time.Until(p.deadline))
	} else {
		p.timer.Reset(time.Until(p.deadline))
	}
	defer p.timer.Stop()
	select {
	case <-p.done:
		return true, nil
	case <-p.timer.C:
		p.settle()
		return false, nil
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
}

// timeoutError explains why a batch was not committed in time.
func (a *ack) timeoutError() error {
	if a.to.Role().HasMinISR() {
		return errTimedOut
	}
	return errISRShrank
}

// addLeaderHints names the leaders of the partitions that this broker does not lead (KIP-951).
func (p *pendingProduce) addLeaderHints() {
	if p.version < 10 {
		return
	}
	h := leaderHints{view: &p.s.metadata, listener: p.listener}
	for i := range p.resp.Topics {
		t := &p.resp.Topics[i]
		for j := range t.Partitions {
			if x := &t.Partitions[j]; x.ErrorCode == wire.CodeNotLeaderOrFollower {
				x.CurrentLeader = h.of(t.Name, t.TopicID, p.version >= 13, x.PartitionIndex)
			}
		}
	}
	p.resp.NodeEndpoints = h.nodes
}

// recycle returns p to the pool. No reference to it may remain.
func (p *pendingProduce) recycle() {
	p.resp.Reset()
	clear(p.acks)
	p.order, p.work, p.frame, p.throttleTime, p.deadline = nil, nil, nil, 0, time.Time{}
	p.lease = nil
	p.settled.Store(false)
	p.failed.Store(false)
	if p.capacity <= maxPooled {
		p.s.pendingProduces.Put(p)
	}
}

// maxPooled is the largest partition capacity of a pooled object, so that one huge request does not pin its memory
// forever.
const maxPooled = 10_000

// refuseBatch turns a response partition into an error.
func refuseBatch(s *Server, part *wire.ProduceResponsePartition, err error) {
	part.BaseOffset, part.LogAppendTimeMs = -1, -1
	part.ErrorCode, part.ErrorMessage = produceCode(s, err), message(err)
	if part.ErrorCode != wire.CodeOutOfOrderSequenceNumber && part.ErrorCode != wire.CodeUnknownProducerID {
		part.LogStartOffset = -1 // after those two, a producer needs it to tell retention from a loss
	}
	if bad := (*admit.Rejection)(nil); errors.As(err, &bad) {
		part.RecordErrors = make([]wire.ProduceResponseRecordError, 0, len(bad.Records))
		for _, f := range bad.Records {
			part.RecordErrors = append(part.RecordErrors,
				wire.ProduceResponseRecordError{BatchIndex: f.Index, BatchIndexErrorMessage: &f.Reason})
		}
	}
}

// refuseBatch sets a partition's error, and omits the message if there is no memory for it.
func (r *request) refuseBatch(part *wire.ProduceResponsePartition, err error) {
	refuseBatch(r.s, part, err)
	if !r.memory.tryResize(r.memory.bytes + 2*len(*part.ErrorMessage) + len(part.RecordErrors)*elementBytes/2) {
		part.ErrorMessage, part.RecordErrors = nil, nil
	}
}

func produceCode(s *Server, err error) wire.ErrorCode {
	if code, ok := errors.AsType[predecessorError](err); ok {
		return wire.ErrorCode(code)
	}
	switch {
	case errors.Is(err, errNotOneBatch), errors.Is(err, errRecords), errors.Is(err, batch.ErrMagic):
		return wire.CodeInvalidRecord
	case errors.Is(err, errCRC):
		return wire.CodeCorruptMessage
	case errors.Is(err, errZstd):
		return wire.CodeUnsupportedCompressionType
	case errors.Is(err, errTransactional):
		return wire.CodeTransactionalIDAuthorizationFailed
	case errors.Is(err, errInternal):
		return wire.CodeInvalidTopicException
	case errors.Is(err, errAcks):
		return wire.CodeInvalidRequiredAcks
	case errors.Is(err, errTimedOut):
		return wire.CodeRequestTimedOut
	case errors.Is(err, errNoRegistry):
		return wire.CodeNotEnoughReplicas // retriable, without a metadata refresh
	case errors.Is(err, errISRShrank):
		return wire.CodeNotEnoughReplicasAfterAppend
	case errors.Is(err, admit.ErrTimestamp):
		return wire.CodeInvalidTimestamp
	case errors.Is(err, admit.ErrRecord):
		return wire.CodeInvalidRecord
	case errors.Is(err, admit.ErrDecompressedSize):
		return wire.CodeMessageTooLarge
	}
	return s.codeOf(err)
}

// produce appends every batch and responds when all are committed. The request's timeout applies only with acks=all in
// a cluster. Otherwise only the local flush is awaited, and giving up on it would leave the client unsure of the outcome.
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
	r.frame.Declare(listen.Produce)
	names := 0
	for i := range req.Topics {
		names += len(req.Topics[i].Name)
	}
	if err := r.reserve(2 * names); err != nil { // the response echoes them
		return nil, err
	}
	if n := partitionsIn(req); n > maxEmptyPartitions && n*batch.HeaderSize > len(r.body) {
		return nil, fmt.Errorf("%w: %d partitions in %d bytes", errNotOneBatch, n, len(r.body))
	}
	p := r.s.pendingProduces.Get().(*pendingProduce)
	p.s, p.corr, p.version, p.order, p.frame, p.listener = r.s, r.corr, r.version, &r.session.order, r.frame, r.id.Listener
	p.work = r.session.work
	p.build(req)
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
	if req.Acks != 0 {
		r.frame.Retain()
		return p, nil
	}
	<-p.done // acks=0 does not wait for a flush
	r.s.Requests.Response(wire.KeyProduce, &p.resp)
	p.recycle()
	if failed != nil { // closing the connection is the only signal, as in Kafka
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
			if req.Acks != 0 { // otherwise the producer sees no error, and never retries
				a.arrival = r.session.recordArrival(t, &t.Partitions[j])
			}
			err := denied
			if err == nil {
				err = appendBatch(r, req, t, &t.Partitions[j], a, admission.of(n-1))
			}
			if err := a.recordResult(err); err != nil {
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
	if r.unrestricted() { // appendBatch rejects a transactional batch without an ID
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

// refuseAll sets err in every partition.
func (p *pendingProduce) refuseAll(r *request, err error) {
	for i := range p.resp.Topics {
		for j := range p.resp.Topics[i].Partitions {
			r.refuseBatch(&p.resp.Topics[i].Partitions[j], err)
		}
	}
}

// build allocates the response and one ack per partition, so that acks can complete in any order.
func (p *pendingProduce) build(req *wire.ProduceRequest) {
	n := 0
	p.resp.Topics = resized(&p.capacity, p.resp.Topics, len(req.Topics))
	for i, t := range req.Topics {
		out := &p.resp.Topics[i]
		out.Name, out.TopicID = t.Name, t.TopicID
		out.Partitions = resized(&p.capacity, out.Partitions, len(t.Partitions))
		for j, part := range t.Partitions {
			out.Partitions[j].Default()
			out.Partitions[j].PartitionIndex = part.PartitionIndex
		}
		n += len(t.Partitions)
	}
	p.acks = resized(&p.capacity, p.acks, n)
}

// resized returns s with length n, reusing its memory if possible. It adds new allocations to capacity.
func resized[T any](capacity *int, s []T, n int) []T {
	if n <= cap(s) {
		return s[:n]
	}
	*capacity += n
	return make([]T, n)
}

// appendBatch validates and appends one partition's batch. After an error nothing was appended, and a is not pending.
// in is the batch's transaction verification result.
func appendBatch(r *request, req *wire.ProduceRequest, t *wire.ProduceRequestTopic, part *wire.ProduceRequestPartition,
	a *ack, in batchAdmission) error {
	if req.Acks < -1 || req.Acks > 1 {
		return fmt.Errorf("%w, not %d", errAcks, req.Acks)
	}
	topic, to, err := produceTarget(r, t, part.PartitionIndex)
	if err != nil {
		return err
	}
	if topic.Mirror {
		return errMirrored
	}
	a.part.LogStartOffset = int64(to.LogStart())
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
	sent := b
	if topic.Schemas.Enabled() {
		b, err = admitWithSchemas(r, topic, b)
	} else {
		b, err = topic.Rules.Admit(b, r.s.admitTime())
	}
	if err != nil {
		return err
	}
	if topic.DeadLetters && len(b) > topic.Rules.MaxBytes && r.id.Principal != deadLetterPrincipal(r.id.Via) { // the log has headroom
		return fmt.Errorf("%w: %d bytes; max.message.bytes is %d", engine.ErrTooLarge, len(b), topic.Rules.MaxBytes)
	}
	if topic.Rules.AppendTime {
		a.part.LogAppendTimeMs = b.MaxTimestamp()
	}
	var own engine.Owner // nil if the batch was rewritten into new memory
	if &b[0] == &sent[0] {
		own = r.frame
	}
	r.frame.Retain() // for the engine
	unflushed, w := &a.p.remaining, partition.Waiter(a)
	if req.Acks == 0 { // there is no response, but the connection's next read waits for the flush
		unflushed, w = &a.p.order.unacked, a.p.order
	}
	unflushed.Add(1)
	if a.to = to; req.Acks < 0 && !to.Role().HasMinISR() { // a replica may rejoin shortly
		r.wait(func(ctx context.Context) { _ = r.s.Topics.Until(ctx, func() bool { return to.Role().HasMinISR() }) })
	}
	inSequence := a.arrival.InSequence(func() bool { return r.remembersProducer(topic.Name, to, b) })
	how := partition.AppendOptions{All: req.Acks < 0, InSequence: inSequence}
	appendNow := func() (engine.Appended, error) {
		if in.guard != nil && b.Transactional() {
			return in.guard.Append(b, own, w, how)
		}
		return to.AppendWith(b, own, w, how)
	}
	at, err := appendNow()
	if errors.Is(err, partition.ErrTransferring) { // the transfer completes or aborts shortly
		r.wait(partition.Leader{Partition: to}.AwaitTransfer)
		at, err = appendNow()
	}
	if err != nil || own == nil {
		r.frame.Release()
	}
	if err != nil {
		a.to = nil
		unflushed.Add(-1)
		return err
	}
	if at.Duplicate {
		a.retry = &retry{b, &topic.Rules}
		a.p.failed.Store(true) // checkRetry reads the log, so the engine must not write this response inline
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

// admitTime returns the time in ms with which records are stamped, or against which they are validated. In a cluster that is the
// majority's, so one slow clock rejects no records.
func (s *Server) admitTime() int64 {
	return s.Clock.Stamp().UnixMilli()
}
