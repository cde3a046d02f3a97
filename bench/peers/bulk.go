package main

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/bench/internal/harness"
)

// Parameters of all bulk loads.
const (
	inFlight    = 5 // requests per connection
	valueBytes  = 1000
	smallPeriod = 5 * time.Millisecond // between the requests of the small producer
)

// shape describes the requests of a bulk load.
type shape struct {
	producers, partitions int
	records               int // per batch

	// batches is the number of batches per request of an idempotent producer, which writes to all partitions in turn.
	// It must divide partitions. If it is 0, each producer has its own partition and no producer ID.
	batches int
}

// requestRecords returns the number of records in one request.
func (s shape) requestRecords() int64 { return int64(s.records * max(s.batches, 1)) }

// bulkLoad is one run of a bulk load: Produce requests with acks=all, plus optional consumers and a small producer.
type bulkLoad struct {
	shape
	requests  int64 // in total
	bulk      []*harness.Producer
	small     []*harness.Producer // the connections of the small producer
	consumers []*harness.Consumer
	conns     []*harness.Conn

	// Results of run.
	elapsed         time.Duration // until the last acknowledgement
	acks, smallAcks []time.Duration
	lag             int64 // bytes that the slowest consumer had not yet read at that time
}

// newBulkLoad creates the topics and connects.
func newBulkLoad(ctx context.Context, b *broker, l load, bytes int64) (_ *bulkLoad, err error) {
	f := &bulkLoad{shape: l.shape, requests: max(bytes/(l.requestRecords()*valueBytes), 1)}
	defer func() {
		if err != nil {
			f.close()
		}
	}()
	topic, err := b.topic(ctx, l.partitions)
	if err != nil {
		return nil, err
	}
	for i := range l.producers {
		p, err := f.producer(ctx, b, topic, i)
		if err != nil {
			return nil, err
		}
		f.bulk = append(f.bulk, p)
	}
	for range l.consumers {
		c, err := f.dial(b.Addr)
		if err != nil {
			return nil, err
		}
		f.consumers = append(f.consumers, &harness.Consumer{Conn: c, Topic: topic, Partitions: l.partitions})
	}
	if l.small > 0 {
		if topic, err = b.topic(ctx, 1); err != nil {
			return nil, err
		}
	}
	for range l.small {
		c, err := f.dial(b.Addr)
		if err != nil {
			return nil, err
		}
		f.small = append(f.small, &harness.Producer{Conn: c, Request: harness.Repeated(topic, 0, harness.RandomBatch(1, recordBytes))})
	}
	return f, nil
}

func (f *bulkLoad) dial(addr string) (*harness.Conn, error) {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	f.conns = append(f.conns, &harness.Conn{Conn: c})
	return f.conns[len(f.conns)-1], nil
}

// producer connects the i-th bulk producer.
func (f *bulkLoad) producer(ctx context.Context, b *broker, topic string, i int) (*harness.Producer, error) {
	c, err := f.dial(b.Addr)
	if err != nil {
		return nil, err
	}
	values, first := harness.RandomBatch(f.records, valueBytes), i*f.partitions/f.producers
	if f.batches == 0 {
		return &harness.Producer{Conn: c, Request: harness.Repeated(topic, first, values)}, nil
	}
	var id harness.ProducerID
	err = b.Await(ctx, func() (err error) { // Kafka refuses until it has fetched its first block of IDs
		id, err = c.InitProducerID()
		return err
	})
	return &harness.Producer{Conn: c, Request: harness.Idempotent(id, topic, f.partitions, first, f.batches, values)}, err
}

func (f *bulkLoad) close() {
	for _, c := range f.conns {
		_ = c.Close() // every response was read, or the run has failed
	}
}

// bytes returns the value bytes that the bulk producers send.
func (f *bulkLoad) bytes() int64 { return f.requests * f.requestRecords() * valueBytes }

// run returns when every batch is acknowledged and consumed. The first error closes all connections.
func (f *bulkLoad) run(ctx context.Context) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	defer context.AfterFunc(ctx, f.close)()
	var bulk, extra sync.WaitGroup
	start := func(wg *sync.WaitGroup, work func() error) {
		wg.Go(func() {
			if err := work(); err != nil {
				fail(err)
			}
		})
	}
	var left atomic.Int64
	var over atomic.Bool
	left.Store(f.requests)
	records := f.requests * f.requestRecords()
	begin := time.Now()
	for _, p := range f.bulk {
		start(&bulk, func() error { return p.ClosedLoop(inFlight, &left) })
	}
	for _, c := range f.consumers {
		start(&extra, func() error { return c.Run(records) })
	}
	if len(f.small) > 0 {
		due := make(chan time.Time)
		start(&extra, func() error { return scheduleSmall(ctx, due, &over) })
		for _, p := range f.small {
			start(&extra, func() error { return p.OpenLoop(due) })
		}
	}
	bulk.Wait()
	f.elapsed = time.Since(begin)
	over.Store(true)
	for _, c := range f.consumers {
		f.lag = max(f.lag, (records-c.Records.Load())*valueBytes)
	}
	extra.Wait()
	for _, p := range f.bulk {
		f.acks = append(f.acks, p.Acks...)
	}
	for _, p := range f.small {
		f.smallAcks = append(f.smallAcks, p.Acks...)
	}
	return context.Cause(ctx)
}

// scheduleSmall sends a scheduled time every smallPeriod until over is set, and at least one. Then it closes due.
func scheduleSmall(ctx context.Context, due chan<- time.Time, over *atomic.Bool) error {
	defer close(due)
	s, err := newSchedule(smallPeriod)
	if err != nil {
		return err
	}
	defer s.close()
	for {
		at, err := s.next()
		if err != nil || s.taken > 1 && over.Load() {
			return err
		}
		select {
		case due <- at:
		case <-ctx.Done():
			return nil
		}
	}
}
