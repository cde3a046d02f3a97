package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/wire/client"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

const (
	batchBytes   = 1_000_000  // limit of a batch with several records; below the default max.message.bytes
	roundBytes   = 16_000_000 // bytes collected before a round
	recordBytes  = 1 << 30    // limit of one record; a batch's length has 31 bits
	retryBackoff = 100 * time.Millisecond
)

// sender produces records to one topic in rounds: it collects the queued records, sends one batch per partition, and
// waits for all responses. It resends a batch with an unknown outcome unchanged, so that the broker deduplicates it by
// its sequence number.
//
// It replaces franz-go's producer, which applies its own size limit instead of the topic's, hides the broker's error
// message, measures a record's age from its timestamp, and cannot represent timestamps after the year 2262.
type sender struct {
	c             *Client
	client        *kgo.Client // configured with the requested acks
	topic         string
	onCreate      func()
	onProducerID  func(context.Context) error // optional; called before the first batch under a new producer ID
	codec         batch.Codec
	maxBatchBytes int  // limit of a batch with several records; lowered after a size error
	idempotent    bool // use a producer ID and sequence numbers
	noAcks        bool // acks=0

	topicID     [16]byte
	byName      bool             // the cluster reports no topic ID
	queues      []partitionQueue // by partition
	partitioner kgo.TopicBackupPartitioner
	id          batch.ProducerID // NoProducerID if there is none
	epoch       batch.ProducerEpoch
	waiting     int // number of queued records
	bytes       int // their approximate size
	by          map[int32]*Produced
}

// partitionQueue holds the unacknowledged records of one partition.
type partitionQueue struct {
	leader  int32
	records []*Record
	next    batch.Sequence // sequence number of records[0]

	sealed    batch.Batch // batch of the first count records, in flight or about to be; may be nil
	count     int
	since     time.Time // time of the first attempt
	ambiguous bool      // the broker may have appended the batch
	err       error     // error of the last attempt
}

// begin looks up the partitions and gets a producer ID.
func (s *sender) begin(ctx context.Context) error {
	ctx, done := s.c.withTimeout(ctx)
	defer done()
	if err := s.locate(ctx); err != nil {
		return err
	}
	return s.initProducerID(ctx)
}

// locate looks up the partition leaders. It auto-creates a missing topic if the cluster allows that.
func (s *sender) locate(ctx context.Context) error {
	ask := func(make bool) (t kmsg.MetadataResponseTopic, err error) {
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: &s.topic}}
		req.AllowAutoTopicCreation = make
		resp, err := s.client.Request(ctx, req)
		if err != nil {
			return t, err
		}
		all := resp.(*kmsg.MetadataResponse).Topics
		if len(all) != 1 {
			return t, kerr.UnknownTopicOrPartition
		}
		return all[0], kerr.ErrorForCode(all[0].ErrorCode)
	}
	t, err := ask(false)
	if errors.Is(err, kerr.UnknownTopicOrPartition) && len(s.queues) == 0 {
		// some clusters create the topic after responding
		for tries := 0; tries < 10 && err != nil && kerr.IsRetriable(err); tries++ {
			if tries > 0 {
				_ = sleep.For(ctx, retryBackoff)
			}
			t, err = ask(true)
		}
		if err == nil && s.onCreate != nil {
			s.onCreate()
		}
	}
	if err != nil {
		return err
	}
	if s.topicID = t.TopicID; s.topicID == [16]byte{} && !s.byName {
		if err := s.produceByName(); err != nil {
			return err
		}
	}
	for _, p := range t.Partitions {
		for int(p.Partition) >= len(s.queues) && int(p.Partition) < len(t.Partitions) {
			s.queues = append(s.queues, partitionQueue{leader: -1})
		}
		if int(p.Partition) < len(s.queues) {
			s.queues[p.Partition].leader = p.Leader
		}
	}
	return nil
}

// initProducerID gets a new producer ID and resets all sequence numbers. If the cluster refuses, the sender continues
// without idempotence.
func (s *sender) initProducerID(ctx context.Context) error {
	if !s.idempotent {
		return nil
	}
	var why error // last error from a broker
	for {
		id, epoch, err := kafka.NewProducer(ctx, s.client)
		switch {
		case id == batch.NoProducerID && (err == nil || !kafka.Retriable(err)):
			s.idempotent, s.id = false, id
			return nil
		case err == nil:
			s.id, s.epoch = id, epoch
			for i := range s.queues {
				s.queues[i].next, s.queues[i].sealed = 0, nil
			}
			if s.onProducerID != nil {
				return s.onProducerID(ctx)
			}
			return nil
		case ctx.Err() != nil:
			return cmp.Or(why, err)
		case errors.As(err, new(*kerr.Error)):
			why = err
		}
		_ = sleep.For(ctx, retryBackoff)
	}
}

// run sends records until their channel is closed and all are acknowledged.
func (s *sender) run(ctx context.Context, records <-chan *Record) error {
	for open := true; open || s.waiting > 0; {
		for full := false; open && !full; {
			rec, ok, err := s.take(ctx, records)
			if err != nil {
				return err
			}
			switch {
			case rec != nil:
				if err := s.add(rec); err != nil {
					return err
				}
				full = s.bytes >= roundBytes
			default:
				open, full = ok, true
			}
		}
		if s.waiting > 0 {
			if err := s.round(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// drop discards the queued records of the partitions whose last error matches, and reports whether there were any.
func (s *sender) drop(matches func(error) bool) (dropped bool) {
	for i := range s.queues {
		l := &s.queues[i]
		if !matches(l.err) {
			continue
		}
		for _, rec := range l.records {
			s.bytes -= sizeOf(rec)
		}
		s.waiting -= len(l.records)
		*l, dropped = partitionQueue{leader: l.leader, next: l.next}, true
	}
	return dropped
}

// drain sends the queued records until all are acknowledged.
func (s *sender) drain(ctx context.Context) error {
	for s.waiting > 0 {
		if err := s.round(ctx); err != nil {
			return err
		}
	}
	return nil
}

// take returns the next record. It returns nil instead of blocking if records are queued, and !ok at the end of the
// input.
func (s *sender) take(ctx context.Context, records <-chan *Record) (rec *Record, ok bool, err error) {
	if s.waiting > 0 {
		select {
		case rec, ok = <-records:
			return rec, ok, nil
		default:
			return nil, true, nil
		}
	}
	select {
	case rec, ok = <-records:
		return rec, ok, nil
	case <-ctx.Done():
		return nil, true, ctx.Err()
	}
}

// add queues a record for its partition.
func (s *sender) add(rec *Record) error {
	if rec.Partition < 0 {
		rec.Partition = int32(s.partitioner.PartitionByBackup(rec, len(s.queues), nil))
	}
	if int(rec.Partition) >= len(s.queues) {
		return fmt.Errorf("a record is for partition %d, but the topic has only %d partitions", rec.Partition, len(s.queues))
	}
	if rec.Timestamp.IsZero() {
		rec.Timestamp = time.Now()
	}
	size := sizeOf(rec)
	if size > recordBytes {
		return fmt.Errorf("a record has %d bytes; no batch can hold more than %d", size, recordBytes)
	}
	l := &s.queues[rec.Partition]
	l.records = append(l.records, rec)
	s.waiting++
	s.bytes += size
	return nil
}

// sizeOf returns an upper bound of a record's encoded size.
func sizeOf(rec *Record) int {
	n := 40 + len(rec.Key) + len(rec.Value)
	for _, h := range rec.Headers {
		n += 10 + len(h.Key) + len(h.Value)
	}
	return n
}

// produceByName replaces the client by one that sends no topic IDs.
func (s *sender) produceByName() error {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.Produce), client.LastProduceByName)
	next, err := kgo.NewClient(append(slices.Clone(s.client.Opts()), kgo.MaxVersions(versions))...)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrOptions, err)
	}
	s.client.Close()
	s.client, s.byName = next, true
	return nil
}

// round sends one batch per partition and handles the responses.
func (s *sender) round(ctx context.Context) error {
	requests := map[int32][]kafka.Payload{} // by leader
	for i := range s.queues {
		l := &s.queues[i]
		if len(l.records) == 0 {
			continue
		}
		if err := s.seal(l); err != nil {
			return err
		}
		partition := kafka.Partition{Topic: s.topic, TopicID: s.topicID, Index: int32(i)}
		requests[l.leader] = append(requests[l.leader], kafka.Payload{Partition: partition, Batches: l.sealed})
	}
	type answer struct {
		leader int32
		resp   kafka.Produced
		err    error
	}
	answers := make(chan answer, len(requests))
	var all sync.WaitGroup
	for leader, req := range requests {
		all.Go(func() {
			bounded, done := s.c.withTimeout(ctx)
			defer done()
			a := answer{leader: leader, err: kerr.LeaderNotAvailable}
			if leader >= 0 {
				a.resp, a.err = kafka.Produce(bounded, s.client.Broker(int(leader)), "", s.c.o.Timeout, req)
			}
			answers <- a
		})
	}
	all.Wait()
	close(answers)
	var failed error
	for a := range answers { // handle all responses, so that acknowledged records count despite an error
		failed = cmp.Or(failed, s.handleResponse(requests[a.leader], a.resp, a.err))
	}
	if err := cmp.Or(ctx.Err(), failed); err != nil {
		return err
	}
	return s.prepareRetry(ctx)
}

// seal builds a batch from the queue's first records, unless it has one.
func (s *sender) seal(l *partitionQueue) error {
	if l.sealed != nil {
		return nil
	}
	b := batch.Builder{ProducerID: s.id, ProducerEpoch: s.epoch, BaseSequence: l.next, Sequenced: s.id != batch.NoProducerID}
	size := 0
	l.count = 0
	for _, rec := range l.records {
		if size += sizeOf(rec); size > s.maxBatchBytes && l.count > 0 {
			break
		}
		headers := make([]batch.Header, len(rec.Headers))
		for i, h := range rec.Headers {
			headers[i] = batch.Header{Key: []byte(h.Key), Value: h.Value}
		}
		b.Add(rec.Timestamp, rec.Key, rec.Value, headers...)
		l.count++
	}
	l.sealed, l.ambiguous, l.err, l.since = b.Batch(), false, nil, time.Now()
	if s.codec == batch.None {
		return nil
	}
	out, err := codec.Encode(make([]byte, batch.HeaderSize), s.codec, l.sealed.Records())
	if err == nil {
		l.sealed = l.sealed.Recoded(out, s.codec)
	}
	return err
}

// handleResponse processes one leader's response. It returns a fatal error only after processing all partitions.
func (s *sender) handleResponse(req []kafka.Payload, resp kafka.Produced, err error) (failed error) {
	for _, p := range req {
		l, a := &s.queues[p.Index], resp[p.Partition]
		switch {
		case err != nil:
			l.ambiguous, l.err = true, err
		case s.noAcks:
			s.acknowledge(p.Index, -1)
		case a == nil:
			failed = cmp.Or(failed, fmt.Errorf("the broker's response omits partition %d", p.Index))
		default:
			failed = cmp.Or(failed, s.handlePartition(p.Index, a))
		}
		if l.err != nil && time.Since(l.since) >= s.c.o.Timeout {
			failed = cmp.Or(failed, l.err)
		}
	}
	return failed
}

// handlePartition acknowledges the batch, or prepares to retry or split it. It returns any other error, which is fatal.
func (s *sender) handlePartition(partition int32, a *kmsg.ProduceResponseTopicPartition) error {
	l := &s.queues[partition]
	code := kerr.ErrorForCode(a.ErrorCode)
	switch {
	case code == nil, code == kerr.DuplicateSequenceNumber:
		s.acknowledge(partition, a.BaseOffset)
		return nil
	case (code == kerr.MessageTooLarge || code == kerr.RecordListTooLarge) && l.count > 1:
		s.maxBatchBytes, l.sealed, l.err = min(s.maxBatchBytes, len(l.sealed))/2, nil, nil
		return nil
	}
	l.err = kafka.Error(a.ErrorCode, a.ErrorMessage)
	switch {
	// the broker has expired this producer's state
	case (code == kerr.OutOfOrderSequenceNumber || code == kerr.UnknownProducerID) && !l.ambiguous:
	case code == kerr.RequestTimedOut, code == kerr.NotEnoughReplicasAfterAppend:
		l.ambiguous = true
	case !kerr.IsRetriable(code) || code == kerr.CorruptMessage:
		return l.err
	}
	return nil
}

// acknowledge removes the sealed records from a queue. base is the offset of the first, or -1.
func (s *sender) acknowledge(partition int32, base int64) {
	l := &s.queues[partition]
	p := s.by[partition]
	if p == nil {
		p = &Produced{Topic: s.topic, Partition: partition, First: base, Last: -1}
		s.by[partition] = p
	}
	p.Records += int64(l.count)
	if base >= 0 {
		p.Last = max(p.Last, base+int64(l.count)-1)
	}
	for _, rec := range l.records[:l.count] {
		s.bytes -= sizeOf(rec)
	}
	s.waiting -= l.count
	clear(l.records[:l.count])
	l.records = l.records[l.count:]
	l.next = batch.Sequence((int64(l.next) + int64(l.count)) & (1<<31 - 1)) // sequence numbers wrap around
	l.sealed, l.err = nil, nil
}

// prepareRetry backs off after a failure, and refreshes the leaders or the producer ID.
func (s *sender) prepareRetry(ctx context.Context) error {
	failed, forgotten, unsure := false, false, false
	for i := range s.queues {
		l := &s.queues[i]
		failed = failed || l.err != nil
		forgotten = forgotten || errors.Is(l.err, kerr.OutOfOrderSequenceNumber) || errors.Is(l.err, kerr.UnknownProducerID)
		unsure = unsure || l.sealed != nil && l.ambiguous
	}
	if !failed {
		return nil
	}
	_ = sleep.For(ctx, retryBackoff)
	bounded, done := s.c.withTimeout(ctx)
	defer done()
	if forgotten && !unsure {
		return s.initProducerID(bounded)
	}
	if err := s.locate(bounded); err != nil && !kerr.IsRetriable(err) && errors.As(err, new(*kerr.Error)) {
		return err
	}
	return ctx.Err() // an unreachable broker may return; each queue tracks its own timeout
}

func (s *sender) rows() []Produced {
	rows := make([]Produced, 0, len(s.by))
	for _, p := range slices.Sorted(maps.Keys(s.by)) {
		rows = append(rows, *s.by[p])
	}
	return rows
}
