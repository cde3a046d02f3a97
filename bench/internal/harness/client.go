package harness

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

const (
	produceVersion = 7
	fetchVersion   = 11
)

// Conn is a broker connection with a reusable read buffer.
type Conn struct {
	net.Conn
	buf []byte
}

// response reads the next response and returns its body, which is valid until the next call.
func (c *Conn) response(key wire.Key, version int16) ([]byte, error) {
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

// ProducerID identifies an idempotent producer.
type ProducerID struct {
	id    batch.ProducerID
	epoch batch.ProducerEpoch
}

// InitProducerID asks the broker for a new ID.
func (c *Conn) InitProducerID() (ProducerID, error) {
	const version = 1
	if _, err := c.Write(requestFrame(nil, &wire.InitProducerIDRequest{TransactionTimeoutMs: 60_000}, version)); err != nil {
		return ProducerID{}, err
	}
	var resp wire.InitProducerIDResponse
	body, err := c.response(wire.KeyInitProducerID, version)
	if err == nil {
		err = wire.Decode(&resp, version, body)
	}
	if err == nil && resp.ErrorCode != wire.CodeNone {
		err = fmt.Errorf("get a producer ID: %v", resp.ErrorCode)
	}
	return ProducerID{batch.ProducerID(resp.ProducerID), batch.ProducerEpoch(resp.ProducerEpoch)}, err
}

// RandomBatch builds an uncompressed batch of random values.
func RandomBatch(records, bytes int) batch.Batch {
	var b batch.Builder
	now := time.Now()
	for value := range slices.Chunk(bare.Payload(records*bytes), bytes) {
		b.Add(now, nil, value)
	}
	return b.Batch()
}

func produceRequest(topic string, partitions ...wire.ProduceRequestPartition) *wire.ProduceRequest {
	return &wire.ProduceRequest{Acks: -1, TimeoutMs: 30_000,
		Topics: []wire.ProduceRequestTopic{{Name: []byte(topic), Partitions: partitions}}}
}

// Repeated yields the same request with one batch each time.
func Repeated(topic string, partition int, b batch.Batch) func() []byte {
	req := produceRequest(topic, wire.ProduceRequestPartition{PartitionIndex: int32(partition), Records: b})
	frame := requestFrame(nil, req, produceVersion)
	return func() []byte { return frame }
}

// Idempotent yields the requests of an idempotent producer that writes b to all partitions in turn, starting at first.
// batches is the number of partitions in a request and must divide partitions: all batches of a request then have the
// same sequence number, so the CRC changes only once per pass over the topic.
func Idempotent(p ProducerID, topic string, partitions, first, batches int, b batch.Batch) func() []byte {
	parts := make([]wire.ProduceRequestPartition, batches)
	req, sent := produceRequest(topic, parts...), 0
	var frame []byte
	return func() []byte {
		if sent%partitions == 0 {
			b.Renumber(p.id, p.epoch, batch.Sequence(sent/partitions)*batch.Sequence(b.Count()))
		}
		for i := range parts {
			parts[i] = wire.ProduceRequestPartition{PartitionIndex: int32((first + sent) % partitions), Records: b}
			sent++
		}
		frame = requestFrame(frame[:0], req, produceVersion)
		return frame
	}
}

// Producer pipelines Produce requests over one connection.
type Producer struct {
	*Conn
	Request func() []byte // yields the next frame, which is valid until the next call
	resp    wire.ProduceResponse
	Acks    []time.Duration
}

// acknowledged reads a response and checks it.
func (p *Producer) acknowledged() error {
	body, err := p.response(wire.KeyProduce, produceVersion)
	if err == nil {
		err = wire.Decode(&p.resp, produceVersion, body)
	}
	if err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	for _, part := range p.resp.Topics[0].Partitions {
		if part.ErrorCode != wire.CodeNone {
			return fmt.Errorf("produce to partition %d: %v", part.PartitionIndex, part.ErrorCode)
		}
	}
	return nil
}

// pipeline sends a request each time next returns, with at most window in flight. Latency counts from the time that
// next returns.
func (p *Producer) pipeline(window int, next func() (from time.Time, ok bool)) error {
	slots, sent, done := make(chan struct{}, window), make(chan time.Time, window), make(chan error, 1)
	go func() {
		var err error
		for from := range sent {
			if err == nil {
				if err = p.acknowledged(); err != nil {
					_ = p.Close() // stops the sender
				}
				p.Acks = append(p.Acks, time.Since(from))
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
		_, err = p.Write(p.Request())
	}
	close(sent)
	return errors.Join(<-done, err)
}

// ClosedLoop keeps inFlight requests in flight until no batch is left.
func (p *Producer) ClosedLoop(inFlight int, left *atomic.Int64) error {
	return p.pipeline(inFlight, func() (time.Time, bool) { return time.Now(), left.Add(-1) >= 0 })
}

// OpenLoop sends a request for each scheduled time that it receives. Latency counts from that time.
func (p *Producer) OpenLoop(due <-chan time.Time) error {
	return p.pipeline(1024, func() (time.Time, bool) {
		at, ok := <-due
		return at, ok
	})
}

// Consumer fetches all partitions of a bulk load, with the size limits of Kafka's clients. It reads only the batch
// headers.
type Consumer struct {
	*Conn
	Topic      string
	Partitions int
	Records    atomic.Int64 // read so far
}

// Run returns when want records are read.
func (c *Consumer) Run(want int64) error {
	var req wire.FetchRequest
	req.Default()
	req.ReplicaID, req.MaxWaitMs, req.MinBytes, req.MaxBytes = -1, 500, 1, 50<<20
	partitions := make([]wire.FetchRequestPartition, c.Partitions)
	for i := range partitions {
		partitions[i] = wire.FetchRequestPartition{PartitionIndex: int32(i), CurrentLeaderEpoch: -1,
			LastFetchedEpoch: -1, LogStartOffset: -1,
			PartitionMaxBytes: 1 << 20}
	}
	req.Topics = []wire.FetchRequestTopic{{Name: []byte(c.Topic), Partitions: partitions}}
	var frame []byte
	var resp wire.FetchResponse
	for c.Records.Load() < want {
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
func (c *Consumer) advance(partitions []wire.FetchRequestPartition, resp *wire.FetchResponse) error {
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
				c.Records.Add(int64(b.Count()))
				partitions[p.PartitionIndex].FetchOffset, rest = int64(b.NextOffset()), rest[len(b):]
			}
		}
	}
	return nil
}
