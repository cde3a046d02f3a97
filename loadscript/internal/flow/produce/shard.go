package produce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/ledger/reply"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
)

// shard is one goroutine's part of a produce flow: some of its clients and their stripe of the schedule. It implements
// pace.Sink.
type shard struct {
	run         *flow.Env
	flow        *plan.Produce
	topic       *flow.Topic
	index       int                // among the scenario's shards
	number      int                // index of the flow in the plan
	submetric   *measure.Submetric // of its topic
	stripe      pace.Stripe        // of the schedule
	concurrency int                // closed model: limit on records in flight
	responses   *pace.Responses    // closed model: responses of the current run
	place       placement
	clients     []*producer
	turn        int
	generators  *gen.Records
	encodes     bool        // it encodes records, or reads them from a file
	pool        sync.Pool   // of *record
	closed      atomic.Bool // errors are final from now on

	sent, probes atomic.Int64 // records passed to the clients

	// byKey says that a record's key chooses its client. Such a shard is the only one of its flow, so it reads all rows in
	// their order, and the rows of one key cannot overtake each other.
	byKey bool
	// shares is the shard's weight when a closed model divides its clients and records.
	shares int
	// replay is nil unless the records come from a capture.
	replay *replayer
	// lifecycle is nil unless the flow is the first step of a lifecycle. Its goroutine also drives the later steps.
	lifecycle *lifecycleWorker
	// keepBytes limits the buffers that return to the pool, unless it is 0. The rare large records of a file would
	// otherwise enlarge them all in time.
	keepBytes int
	// stopLoad ends the current load of all shards.
	stopLoad context.CancelFunc

	delay, lag       *hist.Recorder // lag excludes delay caused by the in-flight limit
	latency, service *hist.Recorder // used by the clients' callbacks
}

// producer is one client, with its own sequence numbers.
type producer struct {
	id          uint32
	client      *kgo.Client
	txn         *txnProducer     // nil without transactions
	streams     []*ledger.Stream // by partition
	partitioner *partitioner
	delivery    *deliveryTimer // nil if the client applies the delivery timeout
	failed      []bool         // by partition: the last record was rejected; used only in the client's promises

	resend resendQueue
}

// record is a record in flight. It returns to the shard's pool when the client is done with it.
type record struct {
	kafka     kgo.Record
	shard     *shard
	stream    *ledger.Stream
	seq       int64
	intended  time.Duration
	sent      time.Duration
	responded time.Duration
	slot      int
	size      int64                 // its share of the bytes in flight
	awaits    *measure.StallTracker // of its partition, while it waits for a response
	responses *pace.Responses
	entity    *pace.Entity // nil outside a lifecycle
	txn       *txnProducer
	from      *producer
	requests  []*reply.Tracked // from the topic's tracker
	base      int64            // offset base of the topic's incarnation
	err       error            // in a transaction: the record's own produce error and offset
	offset    int64
	buf       []byte // stamp header, key, value, header values
	ends      []int  // end of each header value in buf
	headers   []kgo.RecordHeader
	done      func(*kgo.Record, error) // bound once, to avoid an allocation per record
}

func (sh *shard) newRecord() *record {
	rec := &record{shard: sh}
	rec.buf = make([]byte, stamps.Size, stamps.Size+gen.MaxKeySize+sh.generators.Values.Size())
	rec.ends = make([]int, len(sh.generators.Headers))
	rec.headers = make([]kgo.RecordHeader, 0, len(sh.generators.Headers)+1)
	rec.done = rec.finish
	if sh.flow.Transaction != nil {
		rec.done = rec.produced
	}
	return rec
}

// Acquire implements pace.Sink.
func (sh *shard) Acquire() bool {
	candidates := sh.clients[sh.turn : sh.turn+1]
	if sh.byKey {
		candidates = sh.clients
	}
	if sh.flow.Transaction != nil && slices.ContainsFunc(candidates, func(p *producer) bool { return !p.txn.hasSpace() }) {
		return false
	}
	return sh.run.InFlight.TryAcquire()
}

// Idle implements pace.Sink.
func (sh *shard) Idle() {
	for _, p := range sh.clients {
		p.partitioner.idled = true
	}
}

// Drop implements pace.Sink.
func (sh *shard) Drop(_ int64, intended time.Duration) {
	sh.slot(sh.run.Schedule.Slot(intended)).Dropped.Add(1)
	sh.advance()
}

// advance moves a replay to its next record.
func (sh *shard) advance() {
	if sh.replay != nil {
		sh.replay.cursor.Advance()
	}
	sh.stopIfUnreadable()
}

// slot returns the shard's counters for slot i.
func (sh *shard) slot(i int) *measure.Counters { return sh.run.Metrics.Counters(sh.submetric, i) }

// Send implements pace.Sink.
func (sh *shard) Send(h pace.Dispatch) {
	rec := sh.pool.Get().(*record)
	sh.fill(rec, sh.clients[sh.turn], h)
	if sh.generators.Withheld() {
		sh.withhold(rec, h)
		return
	}
	sh.advance()
	sh.turn = (sh.turn + 1) % len(sh.clients)
	p := rec.from
	if sh.encodes { // which can take milliseconds: they are the generator's lag, and not the broker's service time
		h.Now = sh.run.Clocks.Load.Now()
	}
	rec.size = int64(len(rec.buf))
	sh.run.InFlight.Bytes.Add(rec.size)
	if tracker := sh.topic.Requests; tracker != nil {
		rec.requests = tracker.Track(rec.requests[:0], &rec.kafka, rec.slot, rec.intended, h.Now)
	}
	if !h.Backpressured {
		sh.lag.Record(rec.slot, h.Now-h.Intended)
	}
	if p.txn != nil {
		p.txn.queue <- rec // cannot block: Acquire checked for space
		return
	}
	rec.markSent(h.Now)
	rec.base = p.resend.base.Load()
	if p.resend.active.Load() && p.resend.hold(rec, false) {
		return
	}
	// The client's buffer limit is above ours, so this neither blocks nor fails on a full buffer.
	p.client.TryProduce(context.Background(), &rec.kafka, rec.done)
}

// markSent records that the record is passed to the client now.
func (rec *record) markSent(now time.Duration) {
	sh := rec.shard
	sh.run.Sampler.Advance(now)
	rec.sent = now
	rec.await(now)
	if timer := rec.from.delivery; timer != nil {
		rec.kafka.Context = timer.start()
	}
	late := now - rec.intended
	sh.delay.Record(rec.slot, late)
	slot := sh.slot(rec.slot)
	slot.Sent.Add(1)
	sh.sent.Add(1)
	if late > measure.LateTolerance {
		slot.Late.Add(1)
	}
}

// await tells the partition's stall tracker that the record waits for a response.
func (rec *record) await(now time.Duration) {
	if rec.shard.flow.Acks != "0" {
		rec.awaits = &rec.shard.topic.Stalls[rec.kafka.Partition]
		rec.awaits.Await(now)
	}
}

// endWait undoes await, if the record still waits.
func (rec *record) endWait() {
	if rec.awaits != nil {
		rec.awaits.Done()
		rec.awaits = nil
	}
}

// fill builds the next record and its stamp for p, or for the client that the key chooses. It does not allocate
// once the record's buffer is large enough.
func (sh *shard) fill(rec *record, p *producer, h pace.Dispatch) {
	run := sh.run
	now := run.Clocks.Load.Unix(h.Now)
	if e := h.Entity; e != nil {
		now, e.Fields = sh.generators.BeginStep(now, e.Random(), e.Fields)
	} else {
		now = sh.generators.EventTime(now)
		sh.generators.Begin(now)
	}

	// The key, the value and the header values share one buffer, which begins with room for the stamp.
	buf, keyed := sh.generators.Keys.Append(rec.buf[:stamps.Size], now)
	valueAt := len(buf)
	buf = sh.generators.Values.Append(buf, now)
	if sh.generators.Withheld() {
		return
	}
	headerAt := len(buf)
	for i, v := range sh.generators.Headers {
		buf = v.Append(buf, now)
		rec.ends[i] = len(buf)
	}
	rec.buf = buf // buf may have grown; it is not reallocated below
	stamp, key, value := buf[:stamps.Size:stamps.Size], buf[stamps.Size:valueAt:valueAt], buf[valueAt:headerAt:headerAt]
	if sh.generators.Values.Null() {
		value = nil
	}
	if !keyed {
		key = nil
	}

	// The stamp needs a header unless the value has room for it.
	size, stampHeader := len(buf)-stamps.Size, !sh.flow.NoStamps && (!sh.generators.Values.Stamped() || len(value) < stamps.Size)
	if stampHeader {
		size += len(stamps.Header) + stamps.Size
	}
	p, partition := sh.route(p, key, size, h.Now)

	// Captured headers come first, then the generated ones, and the stamp last.
	rec.headers = rec.headers[:0]
	timestamp := sh.timestamp(now)
	if sh.replay != nil {
		timestamp = sh.replay.timestamp(run.Clocks.Load.Unix(0), now)
		sh.replay.addHeaders(rec)
	}
	for i, end := range rec.ends {
		header := kgo.RecordHeader{Key: sh.flow.Headers[i].Key, Value: buf[headerAt:end:end]}
		if sh.generators.Headers[i].Null() {
			header.Value = nil
		}
		rec.headers = append(rec.headers, header)
		headerAt = end
	}
	if !stampHeader {
		stamp = nil
	} else {
		rec.headers = append(rec.headers, kgo.RecordHeader{Key: stamps.Header, Value: stamp})
	}

	// The stamp holds the sequence number within the partition, so it is written last.
	rec.stream, rec.slot, rec.intended, rec.responses = p.streams[partition], run.Schedule.Slot(h.Intended), h.Intended, sh.responses
	rec.txn, rec.from, rec.entity = p.txn, p, h.Entity
	rec.seq = rec.stream.Sent()
	if !sh.flow.NoStamps {
		stamps.Encode(stamps.Stamp{
			RunID: run.RunID, IntendedNs: run.Clocks.Load.Unix(h.Intended), Sequence: rec.seq, Producer: p.id, Partition: partition,
		}, key, value, stamp)
	}
	rec.kafka = kgo.Record{Topic: sh.topic.Plan.Name, Partition: partition, Key: key, Value: value, Headers: rec.headers,
		Timestamp: timestamp}
}

// timestamp returns the timestamp of a record with the given event time. It is zero if the client should use the send time.
func (sh *shard) timestamp(eventNs int64) time.Time {
	if sh.flow.Timestamps == nil {
		return time.Time{}
	}
	return time.Unix(0, eventNs)
}

// finish is the client's promise. It records the record's outcome.
func (rec *record) finish(r *kgo.Record, err error) {
	switch {
	case err == nil:
		now := rec.shard.run.Clocks.Load.Now()
		rec.from.failed[r.Partition] = false
		rec.noteResponse(r.Partition, now)
		rec.acked(r.Offset, now)
	case isRejected(err):
		rec.shard.topic.Stalls[r.Partition].Rejected(rec.shard.run.Clocks.Load.Now())
		rec.failed(err)
	case flow.IsRecreated(err) && !rec.shard.closed.Load():
		rec.from.resend.hold(rec, true)
	default:
		rec.unknown(rec.deliveryError(err))
	}
}

// produced is the promise of a transactional record, whose outcome is decided when the transaction ends.
func (rec *record) produced(r *kgo.Record, err error) {
	switch rec.err, rec.offset = rec.deliveryError(err), r.Offset; {
	case err == nil:
		rec.responded = rec.shard.run.Clocks.Load.Now()
		rec.noteResponse(r.Partition, rec.responded)
	case !isRejected(err):
		rec.shard.topic.Stalls[r.Partition].Abandoned(rec.sent)
	}
	rec.endWait()
	rec.txn.pending.Done()
}

// noteResponse records that the partition's leader responded.
func (rec *record) noteResponse(partition int32, now time.Duration) {
	rec.shard.topic.Counters[partition].Written(now - rec.sent)
	if rec.shard.flow.Acks != "0" {
		rec.shard.topic.Stalls[partition].Acked(rec.sent, now)
	}
}

// acked, failed, unknown and aborted are the outcomes. Each record gets exactly one (D2).
func (rec *record) acked(offset int64, now time.Duration) {
	sh := rec.shard
	sh.run.Sampler.Advance(now)
	sh.latency.Record(rec.slot, now-rec.intended)
	sh.service.Record(rec.slot, now-rec.sent)
	slot := sh.slot(rec.slot)
	slot.Acked.Add(1)
	slot.Bytes.Add(int64(len(rec.kafka.Value)))
	if sh.flow.Acks == "0" {
		slot.Unconfirmed.Add(1)
		sh.run.Inputs.Add(&rec.kafka, flow.InputUncertain)
	} else { // with acks=0, the outcome stays unknown to the ledger
		sh.run.Inputs.Add(&rec.kafka, flow.InputAcked)
		offset = flow.LedgerOffset(offset, rec.base)
		rec.stream.Acked(rec.seq, offset)
		sh.topic.Ledger.Keyed(rec.kafka.Partition, rec.kafka.Key, offset, rec.kafka.Value == nil, true)
	}
	if rec.entity != nil {
		rec.entity.Acked(now)
		rec.entity = nil
	}
	rec.release(true)
}

func (rec *record) failed(err error) {
	rec.cancelRequest(false)
	rec.shard.slot(rec.slot).Failed.Add(1)
	// When a batch is rejected, franz-go fails all other batches of the partition. With idempotence the broker rejects
	// those too. Without it they may have been appended, so only the first record is known to have failed.
	if rec.shard.flow.Idempotent {
		rec.stream.Failed(rec.seq)
	} else if failed := &rec.from.failed[rec.kafka.Partition]; !*failed {
		*failed = true
		rec.stream.Failed(rec.seq)
	} else {
		rec.shard.run.Inputs.Add(&rec.kafka, flow.InputUncertain)
	}
	rec.shard.run.CountError(explainSize(rec.shard.topic, err))
	rec.release(false)
}

func (rec *record) unknown(err error) {
	rec.shard.run.Inputs.Add(&rec.kafka, flow.InputUncertain)
	rec.shard.topic.Stalls[rec.kafka.Partition].Abandoned(rec.sent)
	rec.shard.slot(rec.slot).Unknown.Add(1)
	rec.recordWait()
	rec.shard.run.CountError(explainSize(rec.shard.topic, err))
	rec.release(false)
}

// recordWait records the time that an unacknowledged record waited, as a lower bound on its latency. Omitting the worst
// records would flatter the percentiles.
func (rec *record) recordWait() {
	sh := rec.shard
	now := sh.run.Clocks.Load.Now()
	sh.latency.Record(rec.slot, now-rec.intended)
	sh.service.Record(rec.slot, now-rec.sent)
}

func (rec *record) aborted(intended bool) {
	rec.cancelRequest(true)
	rec.shard.run.Inputs.Add(&rec.kafka, flow.InputAborted)
	if slot := rec.shard.slot(rec.slot); intended {
		slot.Aborted.Add(1)
	} else {
		slot.Failed.Add(1)
		rec.recordWait()
	}
	offset := flow.LedgerOffset(rec.offset, rec.base)
	if rec.err != nil {
		offset = -1
		rec.shard.run.CountError(explainSize(rec.shard.topic, rec.err))
	}
	rec.stream.Aborted(rec.seq, offset)
	rec.release(rec.err == nil)
}

// release frees the record's in-flight slot. After a failure a request may still refer to its bytes, so reuse must be
// false.
func (rec *record) release(reuse bool) {
	sh, responses := rec.shard, rec.responses
	rec.endWait()
	if rec.entity != nil { // the record was not acknowledged
		rec.entity.Failed()
	}
	sh.run.InFlight.Bytes.Add(-rec.size)
	if reuse && (sh.keepBytes == 0 || cap(rec.buf) <= sh.keepBytes) {
		rec.kafka = kgo.Record{}
		sh.pool.Put(rec)
	}
	sh.run.InFlight.Records.Add(-1)
	if responses != nil {
		responses.Add()
	}
}

// explainSize adds the topic's limit and the remedy to MESSAGE_TOO_LARGE. It returns other errors as they are.
func explainSize(t *flow.Topic, err error) error {
	if !errors.Is(err, kerr.MessageTooLarge) {
		return err
	}
	limit := "its max.message.bytes"
	if n := t.Settings.MessageLimit(); n > 0 {
		limit = fmt.Sprintf("max.message.bytes = %d", n)
	}
	return fmt.Errorf("%s: topic %s limits a batch to %s; raise that setting, or send smaller values or batches",
		kerr.MessageTooLarge.Message, t.Plan.Name, limit)
}

// isRejected reports whether the error proves that the broker did not and will not append the record (D3).
func isRejected(err error) bool {
	for _, definite := range []error{
		kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidTopicException, kerr.TopicAuthorizationFailed,
		kerr.ClusterAuthorizationFailed, kerr.UnsupportedForMessageFormat, kerr.PolicyViolation, kerr.InvalidRecord,
		kerr.InvalidTimestamp, kerr.InvalidRequiredAcks, kerr.SecurityDisabled, kgo.ErrMaxBuffered,
	} {
		if errors.Is(err, definite) {
			return true
		}
	}
	return false
}

// close closes the clients. Records without a response get an unknown outcome.
func (sh *shard) close() {
	sh.closed.Store(true)
	for _, p := range sh.clients {
		if p.txn != nil {
			p.txn.stop()
		}
		if p.client != nil { // nil if opening it failed
			p.client.Close()
			p.resend.run.Wait()
		}
	}
}

// cancelRequest records that the record was rejected or aborted, and so expects no reply.
func (rec *record) cancelRequest(aborted bool) {
	if tracker := rec.shard.topic.Requests; tracker != nil {
		tracker.Cancel(rec.requests, aborted)
	}
}
