package main

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// bulkLoad is one run of a bulk load: prebuilt Produce requests with acks=all, plus optional consumers and a small
// producer.
type bulkLoad struct {
	records   int   // per batch
	batches   int64 // in total
	producers []*producer
	small     *producer // optional
	consumers []*consumer
	conns     []*conn

	// Results of run.
	elapsed         time.Duration // until the last acknowledgement
	acks, smallAcks []time.Duration
	lag             int64 // bytes that the slowest consumer had not yet read at that time
}

// newBulkLoad creates the topics and connects.
func newBulkLoad(ctx context.Context, b *broker, l load, bytes int64) (_ *bulkLoad, err error) {
	f := &bulkLoad{records: l.records, batches: max(bytes/int64(l.records*valueBytes), 1)}
	defer func() {
		if err != nil {
			f.close()
		}
	}()
	topic, err := b.topic(ctx, connections)
	if err != nil {
		return nil, err
	}
	for partition := range int32(connections) {
		p, err := f.producer(b.addr, topic, partition, l.records, valueBytes)
		if err != nil {
			return nil, err
		}
		f.producers = append(f.producers, p)
	}
	for range l.consumers {
		c, err := f.dial(b.addr)
		if err != nil {
			return nil, err
		}
		f.consumers = append(f.consumers, &consumer{conn: c, topic: topic})
	}
	if l.small {
		if topic, err = b.topic(ctx, 1); err == nil {
			f.small, err = f.producer(b.addr, topic, 0, 1, recordBytes)
		}
	}
	return f, err
}

func (f *bulkLoad) dial(addr string) (*conn, error) {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	f.conns = append(f.conns, &conn{Conn: c})
	return f.conns[len(f.conns)-1], nil
}

func (f *bulkLoad) producer(addr, topic string, partition int32, records, bytes int) (*producer, error) {
	c, err := f.dial(addr)
	if err != nil {
		return nil, err
	}
	return &producer{conn: c, request: produceRequest(topic, partition, records, bytes)}, nil
}

func (f *bulkLoad) close() {
	for _, c := range f.conns {
		_ = c.Close() // every response was read, or the run has failed
	}
}

// bytes returns the value bytes that the bulk producers send.
func (f *bulkLoad) bytes() int64 { return f.batches * int64(f.records) * valueBytes }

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
	left.Store(f.batches)
	records := f.batches * int64(f.records)
	begin := time.Now()
	for _, p := range f.producers {
		start(&bulk, func() error { return p.closedLoop(&left) })
	}
	for _, c := range f.consumers {
		start(&extra, func() error { return c.run(records) })
	}
	if f.small != nil {
		start(&extra, func() error { return f.small.openLoop(&over) })
	}
	bulk.Wait()
	f.elapsed = time.Since(begin)
	over.Store(true)
	for _, c := range f.consumers {
		f.lag = max(f.lag, (records-c.records.Load())*valueBytes)
	}
	extra.Wait()
	for _, p := range f.producers {
		f.acks = append(f.acks, p.acks...)
	}
	if f.small != nil {
		f.smallAcks = f.small.acks
	}
	return context.Cause(ctx)
}
