package api

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/quota"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/broker/internal/topics/admit"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// What a producer can get wrong, beside what the engine finds.
var (
	errNotOneBatch   = errors.New("a produce request must hold exactly one record batch for each partition")
	errCRC           = errors.New("record batch is corrupt")
	errRecords       = errors.New("record batch is invalid")
	errZstd          = errors.New("zstd needs Produce 7 or later")
	errTransactional = errors.New("a transactional batch needs a transactional id in its request")
	errInternal      = errors.New("the topic is the broker's own")
	errAcks          = errors.New("acks must be -1, 0 or 1")
	errTopicID       = errors.New("there is no topic with this id")
)

// What may become of records that were taken, while other brokers have not.
var (
	errTimedOut = errors.New("the replicas did not have the records in time; they may have them later")
	errTooFew   = errors.New("the records were taken, and too few replicas are in sync since; they may have them later")
)

// producing is a produce request whose batches are on their way to the disk.
type producing struct {
	s       *Server
	corr    int32
	version int16
	order   *order        // of the connection, in which it counts until it is flushed
	frame   *listen.Frame // holds the names in resp
	resp    wire.ProduceResponse
	acks    []ack
	held    time.Duration // for how long the client is held up (throttle.go)
	left    atomic.Int32  // batches not committed, and one while they are being appended
	done    chan struct{} // has room for the one token

	listener string      // by which the client came
	until    time.Time   // others have to have the records; zero: nobody else has to
	timer    *time.Timer // for that; nil: it was never needed
	settled  atomic.Bool // the order knows that this is over
	failed   atomic.Bool // the response has an error
	room     int         // partitions that resp and acks have memory for
}

// ack waits for one batch.
type ack struct {
	p    *producing
	part *wire.ProduceResponsePartition
	to   *partition.Partition
	err  error       // what became of it
	done atomic.Bool // err is there
}

var producings = sync.Pool{New: func() any { return &producing{done: make(chan struct{}, 1)} }}
var produceRequests = sync.Pool{New: func() any { return new(wire.ProduceRequest) }}

// Done is called, by the engine as a rule, when the batch is flushed or never will be. The last one of a request may write its response
// (listen.Inliner).
func (a *ack) Done(err error) {
	if a.err = err; err != nil {
		a.p.failed.Store(true)
	}
	a.done.Store(true)
	a.p.release()
}

func (p *producing) release() {
	if p.left.Add(-1) == 0 {
		ready := p.order.ready
		p.settle() // first: once it is done, p may be another request's
		p.done <- struct{}{}
		if ready != nil {
			ready()
		}
	}
}

// settle lets go who waits for this request on its connection.
func (p *producing) settle() {
	if !p.settled.Swap(true) {
		p.order.finished(&p.order.produces)
	}
}

// Ready implements listen.Pending.
func (p *producing) Ready() bool { return len(p.done) > 0 }

// Inline implements listen.Inliner. A wait for replicas needs the writer's timer, and an error may need a look at the topics.
func (p *producing) Inline() bool { return p.until.IsZero() && !p.failed.Load() }

func (p *producing) throttle(d time.Duration) { p.held = max(p.held, d) }

// Finish implements listen.Pending.
func (p *producing) Finish(ctx context.Context, o *listen.Out) error {
	defer p.frame.Release()
	over, err := p.wait(ctx)
	if err != nil {
		return err // p is not used again: the engine may still complete its acks
	}
	for i := range p.acks {
		if a := &p.acks[i]; !over && a.to != nil && !a.done.Load() {
			refuseBatch(p.s, a.part, a.late())
		} else if a.err != nil {
			refuseBatch(p.s, a.part, a.err)
		}
	}
	p.hint()
	p.resp.ThrottleTimeMs = throttleMs(p.held)
	o.SetBytes(wire.AppendResponseFrame(o.Bytes(), p.corr, &p.resp, p.version))
	p.s.Requests.Response(wire.KeyProduce, &p.resp)
	if over { // else the partitions still hold its acks
		p.recycle()
	}
	return nil
}

// wait waits until all batches are committed, or never will be. over is false if the request's time is up before.
func (p *producing) wait(ctx context.Context) (over bool, err error) {
	if p.until.IsZero() || len(p.done) > 0 {
		select {
		case <-p.done:
			return true, nil
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}
	if p.timer == nil {
		p.timer = time.NewTimer(time.Until(p.until))
	} else {
		p.timer.Reset(time.Until(p.until))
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

// late says why a batch is not committed in time.
func (a *ack) late() error {
	if a.to.Role().HasMinISR() {
		return errTimedOut
	}
	return errTooFew
}

// hint tells who leads the partitions that this broker does not.
func (p *producing) hint() {
	if p.s.Cluster == nil || p.version < 10 {
		return
	}
	h := hints{in: &p.s.layout, at: p.listener}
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

// recycle is for a producing that nobody holds any more.
func (p *producing) recycle() {
	p.resp.Reset()
	clear(p.acks)
	p.order, p.frame, p.held, p.until = nil, nil, 0, time.Time{}
	p.settled.Store(false)
	p.failed.Store(false)
	if p.room <= mostRoom {
		producings.Put(p)
	}
}

// mostRoom is for how many partitions what is used again may have memory. One request for a million partitions must not have it kept for ever.
const mostRoom = 10_000

// refuseBatch turns a response partition into an error.
func refuseBatch(s *Server, part *wire.ProduceResponsePartition, err error) {
	part.BaseOffset, part.LogStartOffset, part.LogAppendTimeMs = -1, -1, -1
	part.ErrorCode, part.ErrorMessage = produceCode(s, err), message(err)
	if bad := (*admit.Rejection)(nil); errors.As(err, &bad) {
		part.RecordErrors = make([]wire.ProduceResponseRecordError, 0, len(bad.Records))
		for _, f := range bad.Records {
			part.RecordErrors = append(part.RecordErrors, wire.ProduceResponseRecordError{BatchIndex: f.Index, BatchIndexErrorMessage: &f.Reason})
		}
	}
}

// refuseBatch refuses a batch of the request, and leaves out the explanation if there is no memory for it.
func (r *request) refuseBatch(part *wire.ProduceResponsePartition, err error) {
	refuseBatch(r.s, part, err)
	if !r.memory.tryResize(r.memory.bytes + 2*len(*part.ErrorMessage) + len(part.RecordErrors)*elementBytes/2) {
		part.ErrorMessage, part.RecordErrors = nil, nil
	}
}

func produceCode(s *Server, err error) wire.ErrorCode {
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
	case errors.Is(err, errTooFew):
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

// produce appends every batch and answers when all are committed. The request's timeout is for other brokers to have the records: to stop waiting for
// a flush here would only leave the client in the dark about what became of them.
func produce(r *request) (listen.Pending, error) {
	req := produceRequests.Get().(*wire.ProduceRequest)
	defer func() {
		req.Reset()
		produceRequests.Put(req)
	}()
	err := r.decodeWithin(0, elementBytes, func(most int) (int, error) { return req.DecodeCounted(r.version, r.body, most) })
	if err != nil {
		return nil, err
	}
	names := 0
	for i := range req.Topics {
		names += len(req.Topics[i].Name)
	}
	if err := r.reserve(2 * names); err != nil { // the response echoes them
		return nil, err
	}
	if n := partitionsIn(req); n > mostEmpty && n*batch.HeaderSize > len(r.body) {
		return nil, fmt.Errorf("%w: %d partitions in %d bytes", errNotOneBatch, n, len(r.body))
	}
	p := producings.Get().(*producing)
	p.s, p.corr, p.version, p.order, p.frame, p.listener = r.s, r.corr, r.version, &r.session.order, r.frame, r.id.Listener
	p.build(req)
	p.left.Store(1)
	p.order.produces.Add(1)
	if r.s.Cluster != nil && req.Acks < 0 {
		p.until = time.Now().Add(time.Duration(req.TimeoutMs) * time.Millisecond)
	}
	p.throttle(r.charge(quota.Produce, len(r.body)))
	failed, err := appendAll(r, req, p)
	if failed != nil {
		p.failed.Store(true)
	}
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
	<-p.done // nothing waits for a flush
	r.s.Requests.Response(wire.KeyProduce, &p.resp)
	p.recycle()
	if failed != nil { // the only way to say so, and Kafka's
		return nil, fmt.Errorf("acks=0 request failed: %w", failed)
	}
	return nil, nil
}

// mostEmpty is how many partitions a request may name without a batch for each. They are answered one by one, in words, which takes a hundred times the
// memory that it takes to name them. With a batch for each it is less than ten times.
const mostEmpty = 1000

func partitionsIn(req *wire.ProduceRequest) (n int) {
	for i := range req.Topics {
		n += len(req.Topics[i].Partitions)
	}
	return n
}

// appendAll appends each partition's batch. failed is the last of the errors that are in the response already; err ends the connection, and
// nothing was appended.
func appendAll(r *request, req *wire.ProduceRequest, p *producing) (failed, err error) {
	if denied := mayTransact(r, req); denied != nil {
		p.refuseAll(r, denied)
		return denied, nil
	}
	if string(req.TransactionalID) == MirrorID {
		return adoptAll(r, req, p), nil
	}
	leave, err := admitAll(r, req)
	if err != nil {
		return nil, err
	}
	defer leave.release()
	n := 0
	for i := range req.Topics {
		t := &req.Topics[i]
		denied := r.mayTopic(acl.Write, t.Name, t.TopicID, r.version >= 13)
		for j := range t.Partitions {
			a := &p.acks[n]
			n++
			a.p, a.part = p, &p.resp.Topics[i].Partitions[j]
			err := denied
			if err == nil {
				err = appendBatch(r, req, t, &t.Partitions[j], a, leave.of(n-1))
				err = r.session.refused.judge(r.s, t, &t.Partitions[j], err)
			}
			if err != nil {
				r.refuseBatch(a.part, err)
				failed = err
			}
		}
	}
	return failed, nil
}

// mayTransact says whether the client may write as part of a transaction, if any of the batches is: that goes by the batches, not by the ID that
// the request may name or not.
func mayTransact(r *request, req *wire.ProduceRequest) error {
	if r.free() { // a batch without an ID is refused by appendBatch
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
			return r.may(acl.Write, acl.TransactionalID, string(req.TransactionalID))
		}
	}
	return nil
}

// refuseAll puts err in every partition.
func (p *producing) refuseAll(r *request, err error) {
	for i := range p.resp.Topics {
		for j := range p.resp.Topics[i].Partitions {
			r.refuseBatch(&p.resp.Topics[i].Partitions[j], err)
		}
	}
}

// build makes the response's shape, so that acks can fill it in any order, and as many acks as it has partitions.
func (p *producing) build(req *wire.ProduceRequest) {
	n := 0
	p.resp.Topics = sized(&p.room, p.resp.Topics, len(req.Topics))
	for i, t := range req.Topics {
		out := &p.resp.Topics[i]
		out.Name, out.TopicID = t.Name, t.TopicID
		out.Partitions = sized(&p.room, out.Partitions, len(t.Partitions))
		for j, part := range t.Partitions {
			out.Partitions[j].Default()
			out.Partitions[j].PartitionIndex = part.PartitionIndex
		}
		n += len(t.Partitions)
	}
	p.acks = sized(&p.room, p.acks, n)
}

// sized is s with n elements, its memory used again where it suffices. room counts what is new.
func sized[T any](room *int, s []T, n int) []T {
	if n <= cap(s) {
		return s[:n]
	}
	*room += n
	return make([]T, n)
}

// appendBatch checks one partition's batch and appends it; on an error nothing was appended, and a waits for nothing. in is what was said of its
// transaction, if it is part of one.
func appendBatch(r *request, req *wire.ProduceRequest, t *wire.ProduceRequestTopic, part *wire.ProduceRequestPartition, a *ack, in admitted) error {
	if req.Acks < -1 || req.Acks > 1 {
		return fmt.Errorf("%w, not %d", errAcks, req.Acks)
	}
	topic, to, err := targetOf(r, t, part.PartitionIndex)
	if err != nil {
		return err
	}
	if topic.Mirror {
		return errMirrored
	}
	b, err := checked(part.Records, r.version)
	if err != nil {
		return err
	}
	switch {
	case b.Transactional() && req.TransactionalID == nil:
		return errTransactional
	case b.Transactional() && in.err != nil:
		return in.err
	}
	if why := r.session.refused.behind(t, part.PartitionIndex, b); why != nil && !engine.ReplicaOf(to.Log()).Numbered(b.ProducerID()) {
		return why
	}
	sent := b
	if b, err = topic.Rules.Admit(b, r.s.Now().UnixMilli()); err != nil {
		return err
	}
	if topic.Rules.AppendTime {
		a.part.LogAppendTimeMs = b.MaxTimestamp()
	}
	var own engine.Owner // of memory that is not the frame's: nobody
	if &b[0] == &sent[0] {
		own = r.frame
	}
	r.frame.Retain() // for the engine
	unflushed, w := &a.p.left, partition.Waiter(a)
	if req.Acks == 0 { // nobody is told, but who reads next on this connection waits for it
		unflushed, w = &a.p.order.unasked, a.p.order
	}
	unflushed.Add(1)
	if a.to = to; req.Acks < 0 && r.s.Cluster != nil && !to.Role().HasMinISR() { // one may be back in a moment
		r.wait(func(ctx context.Context) { _ = r.s.Topics.Until(ctx, func() bool { return to.Role().HasMinISR() }) })
	}
	appendNow := func() (engine.Appended, error) {
		switch {
		case in.leave != nil && b.Transactional():
			return in.leave.Append(b, own, w, req.Acks < 0)
		case req.Acks < 0:
			return to.Append(b, own, w)
		}
		return to.AppendLocal(b, own, w)
	}
	at, err := appendNow()
	if errors.Is(err, partition.ErrTransferring) { // in a moment another broker leads, or this one again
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
	a.part.BaseOffset, a.part.LogStartOffset = int64(at.Base), int64(to.Start())
	return nil
}

// targetOf is the partition that a batch goes to.
func targetOf(r *request, t *wire.ProduceRequestTopic, index int32) (*topics.Topic, *partition.Partition, error) {
	topic, to, err := r.led(t.Name, t.TopicID, r.version >= 13, index, batch.NoEpoch)
	if topic != nil && topic.Internal {
		return nil, nil, errInternal
	}
	if err == nil {
		err = r.s.checkWritable(to)
	}
	return topic, to, err
}

// checked is the one batch in records, held to all that can be known without the topic. Its records are looked at by topic.Rules.
func checked(records []byte, version int16) (batch.Batch, error) {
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
		return nil, fmt.Errorf("%w: a delete horizon is the log cleaner's to set (KIP-534)", errRecords)
	case b.Control():
		return nil, fmt.Errorf("%w: control batches are the broker's to write", errRecords)
	}
	return b, nil
}
