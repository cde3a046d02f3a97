package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Parameters of a bulk load.
const (
	connections = 16 // one partition each
	inFlight    = 5  // requests per connection
	valueBytes  = 1000
	smallPeriod = 5 * time.Millisecond // between the requests of the small producer

	produceVersion = 7
	fetchVersion   = 11
)

// conn is a broker connection with a reusable read buffer.
type conn struct {
	net.Conn
	buf []byte
}

// response reads the next response and returns its body, which is valid until the next call.
func (c *conn) response(key wire.Key, version int16) ([]byte, error) {
	var prefix [4]byte
	if _, err := io.ReadFull(c, prefix[:]); err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint32(prefix[:]))
	c.buf = slices.Grow(c.buf[:0], n)[:n]
	if _, err := io.ReadFull(c, c.buf); err != nil {
		return nil, err
	}
	_, body, err := wire.DecodeResponseHeader(c.buf, key, version)
	return body, err
}

func requestFrame(dst []byte, m wire.Message, version int16) []byte {
	return wire.AppendRequestFrame(dst, wire.RequestHeader{Key: m.Key(), Version: version, ClientID: "peers", HasClientID: true}, m)
}

// produceRequest builds a request with one uncompressed batch of random values.
func produceRequest(topic string, partition int32, records, bytes int) []byte {
	var b batch.Builder
	now := time.Now()
	for value := range slices.Chunk(bare.Payload(records*bytes), bytes) {
		b.Add(now, nil, value)
	}
	return requestFrame(nil, &wire.ProduceRequest{Acks: -1, TimeoutMs: 30_000, Topics: []wire.ProduceRequestTopic{
		{Name: []byte(topic), Partitions: []wire.ProduceRequestPartition{{PartitionIndex: partition,
			Records: b.Batch()}}}}}, produceVersion)
}

// producer sends the same request repeatedly.
type producer struct {
	*conn
	request []byte
	resp    wire.ProduceResponse
	acks    []time.Duration
}

// acknowledged reads a response and checks it.
func (p *producer) acknowledged() error {
	body, err := p.response(wire.KeyProduce, produceVersion)
	if err == nil {
		err = wire.Decode(&p.resp, produceVersion, body)
	}
	if err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	if code := p.resp.Topics[0].Partitions[0].ErrorCode; code != wire.CodeNone {
		return fmt.Errorf("produce: %v", code)
	}
	return nil
}

// pipeline sends a request each time next returns, with at most window in flight. Latency counts from the time that
// next returns.
func (p *producer) pipeline(window int, next func() (from time.Time, ok bool)) error {
	slots, sent, done := make(chan struct{}, window), make(chan time.Time, window), make(chan error, 1)
	go func() {
		var err error
		for from := range sent {
			if err == nil {
				if err = p.acknowledged(); err != nil {
					_ = p.Close() // stops the sender
				}
				p.acks = append(p.acks, time.Since(from))
			}
			<-slots
		}
		done <- err
	}()
	var err error
	for err == nil {
		slots <- struct{}{}
		from, ok := next()
		if !ok {
			break
		}
		sent <- from
		_, err = p.Write(p.request)
	}
	close(sent)
	return errors.Join(<-done, err)
}

// closedLoop keeps inFlight requests in flight until no batch is left.
func (p *producer) closedLoop(left *atomic.Int64) error {
	return p.pipeline(inFlight, func() (time.Time, bool) { return time.Now(), left.Add(-1) >= 0 })
}

// openLoop sends a request every smallPeriod until over is set, and at least one. Latency counts from the scheduled
// time.
func (p *producer) openLoop(over *atomic.Bool) error {
	s, err := newSchedule(smallPeriod)
	if err != nil {
		return err
	}
	defer s.close()
	var failed error
	err = p.pipeline(1024, func() (due time.Time, ok bool) {
		due, failed = s.next()
		return due, failed == nil && (s.taken == 1 || !over.Load())
	})
	return errors.Join(err, failed)
}

// consumer fetches all partitions of a bulk load, with the size limits of Kafka's clients. It reads only the batch
// headers.
type consumer struct {
	*conn
	topic   string
	records atomic.Int64 // read so far
}

func (c *consumer) run(want int64) error {
	var req wire.FetchRequest
	req.Default()
	req.ReplicaID, req.MaxWaitMs, req.MinBytes, req.MaxBytes = -1, 500, 1, 50<<20
	partitions := make([]wire.FetchRequestPartition, connections)
	for i := range partitions {
		partitions[i] = wire.FetchRequestPartition{PartitionIndex: int32(i), CurrentLeaderEpoch: -1,
			LastFetchedEpoch: -1, LogStartOffset: -1,
			PartitionMaxBytes: 1 << 20}
	}
	req.Topics = []wire.FetchRequestTopic{{Name: []byte(c.topic), Partitions: partitions}}
	var frame []byte
	var resp wire.FetchResponse
	for c.records.Load() < want {
		frame = requestFrame(frame[:0], &req, fetchVersion)
		if _, err := c.Write(frame); err != nil {
			return err
		}
		body, err := c.response(wire.KeyFetch, fetchVersion)
		if err == nil {
			err = resp.Decode(fetchVersion, body)
		}
		if err == nil {
			err = c.advance(partitions, &resp)
		}
		if err != nil {
			return fmt.Errorf("fetch: %w", err)
		}
	}
	return nil
}

// advance moves the fetch offsets past the whole batches of a response. Kafka ends a partition's records with a partial
// batch.
func (c *consumer) advance(partitions []wire.FetchRequestPartition, resp *wire.FetchResponse) error {
	if resp.ErrorCode != wire.CodeNone {
		return fmt.Errorf("%v", resp.ErrorCode)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != wire.CodeNone {
				return fmt.Errorf("partition %d: %v", p.PartitionIndex, p.ErrorCode)
			}
			rest := p.Records
			for b, err := batch.First(rest); err == nil; b, err = batch.First(rest) {
				c.records.Add(int64(b.Count()))
				partitions[p.PartitionIndex].FetchOffset, rest = int64(b.NextOffset()), rest[len(b):]
			}
		}
	}
	return nil
}
