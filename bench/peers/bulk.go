//go:build linux

package main

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/bench/bare"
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

// firstPartition returns the partition at which the i-th producer starts.
func (s shape) firstPartition(i int) int { return i * s.partitions / s.producers }

// stretch counts the requests or the records of a load at full speed, and times those that follow its burst.
type stretch struct {
	unmeasured, total int64
	sent              atomic.Int64
	began             time.Time // when the first measured one was sent
}

// next reports whether another one may be sent.
func (s *stretch) next() bool {
	n := s.sent.Add(1)
	if n == s.unmeasured+1 {
		s.began = time.Now()
	}
	return n <= s.total
}

// bulkLoad is one run of a bulk load: Produce requests with acks=all, plus an optional small producer.
type bulkLoad struct {
	shape
	stretch // in requests
	topic   string
	limit   time.Duration // if positive, run sends no more after it, and lowers total
	bulk    []*producer
	small   []*producer // the connections of the small producer
	connections

	// Results of run.
	elapsed         time.Duration // from the first measured request to the last acknowledgement
	acks, smallAcks []time.Duration
}

// producer is one connection of a bulk load, with its latencies.
type producer struct {
	harness.Producer
	conn *harness.Conn
	acks []time.Duration
}

func (p *producer) run(next func() (time.Time, bool)) error {
	return p.Run(p.conn, next, func(latency time.Duration) { p.acks = append(p.acks, latency) })
}

// consumer reads all partitions of a bulk load.
type consumer struct {
	*harness.Consumer
	conn *harness.Conn
}

func (c *consumer) run(want int64) error {
	for want > 0 {
		got, err := c.Fetch(c.conn)
		if err != nil {
			return err
		}
		want -= got.Records
	}
	return nil
}

// sized returns a load that sends burst bytes, and then the measured ones without a pause.
func (s shape) sized(burst, bytes int64) *bulkLoad {
	each := s.requestRecords() * valueBytes
	return &bulkLoad{shape: s, stretch: stretch{unmeasured: burst / each, total: burst/each + max(bytes/each, 1)}}
}

// newBulkLoad creates the topics and connects.
func newBulkLoad(ctx context.Context, b *broker, l load, burst, bytes int64) (_ *bulkLoad, err error) {
	f := l.sized(burst, bytes)
	defer func() {
		if err != nil {
			f.close()
		}
	}()
	topic, err := b.topic(ctx, l.partitions)
	if err != nil {
		return nil, err
	}
	f.topic = topic
	for i := range l.producers {
		requests, err := l.requests(ctx, b, topic, i)
		if err != nil {
			return nil, err
		}
		p, err := f.producer(b.Addr, requests, inFlight)
		if err != nil {
			return nil, err
		}
		f.bulk = append(f.bulk, p)
	}
	if l.small > 0 {
		if topic, err = b.topic(ctx, 1); err != nil {
			return nil, err
		}
	}
	for range l.small {
		p, err := f.producer(b.Addr, harness.Prebuilt(topic, 0, harness.RandomBatch(1, recordBytes)), 1024)
		if err != nil {
			return nil, err
		}
		f.small = append(f.small, p)
	}
	return f, nil
}

// serveBare runs a bulk load against the bare server, and returns its MB/s. Errors: those of harness.CreateDirect.
func serveBare(ctx context.Context, dir string, certs harness.Certificates, s shape, bytes int64) (_ float64, err error) {
	// The file has room for headers, so that all blocks are new, like a broker's.
	server, err := harness.StartBare(dir, "127.0.0.1:0", bytes+bytes/16, certs, 1)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, server.Close()) }()
	f := s.sized(0, bytes)
	defer f.close()
	for range s.producers {
		p, err := f.producer(server.Addr, harness.Prebuilt("bare", 0, harness.RandomBatch(int(s.requestRecords()), valueBytes)), inFlight)
		if err != nil {
			return 0, err
		}
		p.AnyFrame = true
		f.bulk = append(f.bulk, p)
	}
	err = f.run(ctx)
	return f.throughput(), err
}

// requests returns the requests of the i-th producer.
func (s shape) requests(ctx context.Context, b *broker, topic string, i int) (harness.Requests, error) {
	values, first := harness.RandomBatch(s.records, valueBytes), s.firstPartition(i)
	if s.batches == 0 {
		return harness.Prebuilt(topic, first, values), nil
	}
	id, err := b.producerID(ctx)
	return harness.Idempotent(id, topic, s.partitions, first, s.batches, values), err
}

// producerID waits until the broker hands out a producer ID.
func (b *broker) producerID(ctx context.Context) (id harness.ProducerID, err error) {
	err = b.Await(ctx, func() (err error) {
		id, err = harness.InitProducerID(b.Addr)
		return err
	})
	return id, err
}

// connections holds the connections of a load, to close them together.
type connections struct{ conns []*harness.Conn }

func (f *connections) dial(addr string) (*harness.Conn, error) {
	c, err := harness.Dial(addr)
	if err == nil {
		f.conns = append(f.conns, c)
	}
	return c, err
}

func (f *connections) producer(addr string, requests harness.Requests, inFlight int) (*producer, error) {
	c, err := f.dial(addr)
	return &producer{Producer: harness.Producer{Requests: requests, InFlight: inFlight}, conn: c}, err
}

func (f *connections) close() {
	for _, c := range f.conns {
		_ = c.Close() // every response was read, or the run has failed
	}
}

// bytes returns the value bytes that the bulk producers send.
func (f *bulkLoad) bytes() int64 { return f.total * f.requestRecords() * valueBytes }

// throughput returns the MB/s of the measured requests.
func (f *bulkLoad) throughput() float64 {
	return float64((f.total-f.unmeasured)*f.requestRecords()*valueBytes) / 1e6 / f.elapsed.Seconds()
}

// run returns when every batch is acknowledged. The first error closes all connections.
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
	var over atomic.Bool
	begin := time.Now()
	closedLoop := func() (time.Time, bool) {
		expired := f.limit > 0 && time.Since(begin) > f.limit && f.sent.Load() > 0
		return time.Now(), !expired && f.next()
	}
	for _, p := range f.bulk {
		start(&bulk, func() error { return p.run(closedLoop) })
	}
	if len(f.small) > 0 {
		due := make(chan time.Time)
		start(&extra, func() error { return scheduleSmall(ctx, due, &over) })
		for _, p := range f.small {
			start(&extra, func() error { return p.run(openLoop(due)) })
		}
	}
	bulk.Wait()
	f.elapsed = time.Since(f.began)
	f.total = min(f.total, f.sent.Load())
	over.Store(true)
	extra.Wait()
	for _, p := range f.bulk {
		f.acks = append(f.acks, p.acks...)
	}
	for _, p := range f.small {
		f.smallAcks = append(f.smallAcks, p.acks...)
	}
	return context.Cause(ctx)
}

// openLoop makes a producer send a request for each time that it receives from due.
func openLoop(due <-chan time.Time) func() (time.Time, bool) {
	return func() (time.Time, bool) {
		at, ok := <-due
		return at, ok
	}
}

// scheduleSmall sends a scheduled time every smallPeriod until over is set, and at least one. Then it closes due.
func scheduleSmall(ctx context.Context, due chan<- time.Time, over *atomic.Bool) error {
	defer close(due)
	s, err := bare.NewSchedule(smallPeriod)
	if err != nil {
		return err
	}
	defer s.Close()
	for first := true; ; first = false {
		at, err := s.Next()
		if err != nil || (!first && over.Load()) {
			return err
		}
		select {
		case due <- at:
		case <-ctx.Done():
			return nil
		}
	}
}
