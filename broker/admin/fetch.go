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
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	fetchWait      = 500 * time.Millisecond // maximum long-poll time
	fetchBytes     = 32 << 20               // per response
	partitionBytes = 4 << 20                // per partition; a larger batch is still returned whole

	minPartitionBytes = 64 << 10 // for short ranges of many partitions
)

// fetcher fetches partitions of one topic from given offsets, with one goroutine per leader.
//
// It replaces franz-go's consumer, which cannot represent timestamps after the year 2262. Clients that mistakenly send
// microseconds produce such timestamps.
type fetcher struct {
	c         *Client
	topic     string
	topicID   [16]byte
	committed bool
	next      map[int32]int64 // next offset to fetch, by partition
	end       map[int32]int64 // offset to stop at, by partition; nil means no limit

	maxPartitionBytes int32 // 0 means partitionBytes

	// onBatch, if set, sees each batch on its leader's goroutine, even one that compaction has emptied.
	onBatch func(partition int32, b batch.Batch)
}

// errRecreated reports that the records to be read belonged to a deleted topic of the same name.
var errRecreated = errors.New("the topic was deleted and recreated meanwhile")

// chunk is the result of a fetch for one partition.
type chunk struct {
	partition int32
	records   []*Record
	next      int64 // offset after the last batch, including skipped ones
	more      bool  // the same response has another chunk, which follows at once
	err       error
}

// run passes chunks to take, in order within each partition, until ctx is done or take or a fetch fails. It calls idle
// before it waits for a response. Calling run again resumes at the current positions.
func (f *fetcher) run(ctx context.Context, take func(chunk) error, idle func() error) error {
	leaders, err := f.locate(ctx)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer stop()
	chunks := make(chan chunk)
	for leader, partitions := range leaders {
		all.Go(func() { f.fetchLoop(ctx, leader, partitions, chunks) })
	}
	for got := (chunk{}); ; {
		select {
		case got = <-chunks:
		default:
			if !got.more {
				if err := idle(); err != nil {
					return err
				}
			}
			select {
			case got = <-chunks:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if got.err == nil || len(got.records) > 0 {
			f.next[got.partition] = got.next
			if err := take(got); err != nil {
				return err
			}
		}
		if got.err != nil {
			return got.err
		}
	}
}

// locate returns the fetch positions by leader and partition.
func (f *fetcher) locate(ctx context.Context) (map[int32]map[int32]int64, error) {
	ctx, done := f.c.withTimeout(ctx)
	defer done()
	known, err := f.c.kadm.ListTopicsWithInternal(ctx, f.topic)
	if err != nil {
		return nil, err
	}
	t := known[f.topic]
	if t.Err != nil {
		return nil, t.Err
	}
	if f.topicID != t.ID && f.topicID != [16]byte{} { // the topic was recreated
		for p := range f.next {
			if _, ok := t.Partitions[p]; !ok || f.end != nil {
				return nil, errRecreated
			}
			f.next[p] = 0 // all of its records are new
		}
	}
	f.topicID = t.ID
	leaders := map[int32]map[int32]int64{}
	for p, next := range f.next {
		leader := t.Partitions[p].Leader
		if _, ok := t.Partitions[p]; !ok || leader < 0 {
			return nil, kerr.LeaderNotAvailable
		}
		if leaders[leader] == nil {
			leaders[leader] = map[int32]int64{}
		}
		leaders[leader][p] = next
	}
	return leaders, nil
}

// fetchLoop fetches from one leader until ctx is done or a fetch fails.
func (f *fetcher) fetchLoop(ctx context.Context, leader int32, next map[int32]int64, out chan<- chunk) {
	give := func(c chunk) bool {
		select {
		case out <- c:
			return c.err == nil
		case <-ctx.Done():
			return false
		}
	}
	o := kafka.FetchOptions{Wait: fetchWait, Bytes: fetchBytes, PartitionBytes: cmp.Or(f.maxPartitionBytes, partitionBytes),
		ReadCommitted: f.committed}
	for len(next) > 0 {
		var cursors []kafka.Cursor
		for _, index := range slices.Sorted(maps.Keys(next)) {
			partition := kafka.Partition{Topic: f.topic, TopicID: f.topicID, Index: index}
			cursors = append(cursors, kafka.Cursor{Partition: partition, LeaderEpoch: -1, Offset: next[index]})
		}
		bounded, done := context.WithTimeout(ctx, fetchWait+f.c.o.Timeout)
		fetched, err := kafka.Fetch(bounded, f.c.kgo.Broker(int(leader)), o, cursors)
		done()
		if err != nil {
			give(chunk{err: err})
			return
		}
		cursors = slices.DeleteFunc(cursors, func(at kafka.Cursor) bool {
			p := fetched[at.Partition]
			return p == nil || (p.ErrorCode == 0 && len(p.RecordBatches) == 0)
		})
		for i, at := range cursors {
			p := fetched[at.Partition]
			if p.ErrorCode != 0 {
				give(chunk{partition: at.Index, err: partitionError{at.Index, kerr.ErrorForCode(p.ErrorCode)}})
				return
			}
			got := f.decode(p, at.Offset)
			got.more = i < len(cursors)-1
			if !give(got) {
				return
			}
			next[at.Index] = got.next
			if f.end != nil && got.next >= f.end[at.Index] {
				delete(next, at.Index)
			}
		}
	}
}

// partitionError is an error of one partition.
type partitionError struct {
	partition int32
	error
}

func (p partitionError) Unwrap() error { return p.error }

// decode returns the records of a partition's batches from offset next on. It skips control batches and aborted
// transactions.
func (f *fetcher) decode(p *kmsg.FetchResponseTopicPartition, next int64) chunk {
	got := chunk{partition: p.Partition, next: next}
	aborted := map[batch.ProducerID]bool{}
	starts := slices.SortedFunc(slices.Values(p.AbortedTransactions), func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return int(min(max(a.FirstOffset-b.FirstOffset, -1), 1))
	})
	for rest := p.RecordBatches; len(rest) > 0; {
		b, err := batch.First(rest)
		switch {
		case errors.Is(err, batch.ErrShort): // the last batch may be truncated
			return got
		case errors.Is(err, batch.ErrMagic):
			return f.legacy(got, p, rest)
		case err == nil:
			err = b.Check()
		}
		if err != nil {
			got.err = partitionError{p.Partition, fmt.Errorf("after offset %d: %w", got.next, err)}
			return got
		}
		rest = rest[len(b):]
		if f.onBatch != nil {
			f.onBatch(p.Partition, b)
		}
		for len(starts) > 0 && starts[0].FirstOffset <= int64(b.LastOffset()) {
			aborted[batch.ProducerID(starts[0].ProducerID)] = true
			starts = starts[1:]
		}
		switch kind, _, _ := b.ControlType(); {
		case b.Control():
			if kind == batch.Abort {
				delete(aborted, b.ProducerID())
			}
		case f.committed && b.Transactional() && aborted[b.ProducerID()]:
		default:
			if got.records, err = f.unpack(got.records, b, p.Partition, next); err != nil {
				got.err = partitionError{p.Partition, fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)}
				return got
			}
		}
		got.next = max(got.next, int64(b.NextOffset()))
	}
	return got
}

// unpack appends the records of a batch from offset next on.
func (f *fetcher) unpack(all []*Record, b batch.Batch, partition int32, next int64) ([]*Record, error) {
	attrs := kgo.RecordAttrsOpts{Codec: kgo.CompressionCodecType(b.Codec()), Transactional: b.Transactional()}
	if b.LogAppendTime() {
		attrs.TimestampType = 1
	}
	id, epoch, leader := int64(b.ProducerID()), int16(b.ProducerEpoch()), int32(b.LeaderEpoch())
	if b.Codec() != batch.None {
		plain, err := codec.Decode(nil, b.Codec(), b.Records(), recordBytes)
		if err != nil {
			return all, err
		}
		b = b.Plain(nil, plain)
	}
	err := b.Each(func(r batch.Record) bool {
		if int64(r.Offset) < next {
			return true
		}
		rec := &Record{
			Topic: f.topic, Partition: partition, Offset: int64(r.Offset), Timestamp: time.UnixMilli(r.Timestamp),
			Key: r.Key, Value: r.Value,
			Attrs: kgo.NewRecordAttrs(attrs), ProducerID: id, ProducerEpoch: epoch, LeaderEpoch: leader,
		}
		for _, h := range r.Headers() {
			rec.Headers = append(rec.Headers, Header{Key: string(h.Key), Value: h.Value})
		}
		all = append(all, rec)
		return true
	})
	return all, err
}

// legacy decodes the message formats before Kafka 0.11, which have neither headers nor transactions.
func (f *fetcher) legacy(got chunk, p *kmsg.FetchResponseTopicPartition, rest []byte) chunk {
	old := *p
	old.RecordBatches = rest
	fp, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: got.next, Topic: f.topic,
		Partition: p.Partition}, &old, kgo.DefaultDecompressor(), nil)
	got.records, got.next, got.err = append(got.records, fp.Records...), next, fp.Err
	return got
}
