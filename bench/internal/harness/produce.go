//go:build linux

package harness

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

const produceVersion = 9

// Requests yields the frames of a producer's requests, which have acks=all. A frame is valid until the next call.
type Requests func() []byte

func produceRequest(topic string, partitions ...wire.ProduceRequestPartition) *wire.ProduceRequest {
	return &wire.ProduceRequest{Acks: -1, TimeoutMs: 30_000,
		Topics: []wire.ProduceRequestTopic{{Name: []byte(topic), Partitions: partitions}}}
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

// Prebuilt yields requests with one batch each, in a cycle: the i-th batch goes to partition first+i.
func Prebuilt(topic string, first int, batches ...batch.Batch) Requests {
	frames, sent := make([][]byte, len(batches)), 0
	for i, b := range batches {
		req := produceRequest(topic, wire.ProduceRequestPartition{PartitionIndex: int32(first + i), Records: b})
		frames[i] = appendRequest(nil, req, produceVersion)
	}
	return func() []byte {
		sent++
		return frames[(sent-1)%len(frames)]
	}
}

// ProducerID identifies an idempotent producer.
type ProducerID struct {
	id    batch.ProducerID
	epoch batch.ProducerEpoch
}

// ProducerOf returns the producer that wrote a batch.
func ProducerOf(b batch.Batch) ProducerID { return ProducerID{b.ProducerID(), b.ProducerEpoch()} }

// InitProducerID asks the broker for a new ID. Kafka refuses until it has fetched its first block of IDs.
func InitProducerID(addr string) (ProducerID, error) {
	var resp wire.InitProducerIDResponse
	req := &wire.InitProducerIDRequest{TransactionTimeoutMs: 60_000}
	err := call("get a producer ID", addr, req, &resp, 1, func() error { return codeError(resp.ErrorCode) })
	return ProducerID{batch.ProducerID(resp.ProducerID), batch.ProducerEpoch(resp.ProducerEpoch)}, err
}

// Idempotent yields the requests of an idempotent producer that writes b to all partitions in turn, starting at first.
// batches is the number of partitions in a request and must divide partitions: all batches of a request then have the
// same sequence number, so the CRC changes only once per pass over the topic. It modifies b.
func Idempotent(p ProducerID, topic string, partitions, first, batches int, b batch.Batch) Requests {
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
		frame = appendRequest(frame[:0], req, produceVersion)
		return frame
	}
}

// Producer pipelines requests over one connection.
type Producer struct {
	Requests Requests
	InFlight int  // the most requests without a response
	AnyFrame bool // any frame is an acknowledgement, for a server that is not a broker
}

// Run calls next whenever another request may be in flight, and sends one unless next returns false. For each
// response it calls acked, on another goroutine, with the latency from the time that next has returned. It returns
// when all requests are acknowledged. A failed response closes c.
func (p *Producer) Run(c *Conn, next func() (from time.Time, ok bool), acked func(latency time.Duration)) error {
	slots, sent, done := make(chan struct{}, p.InFlight), make(chan time.Time, p.InFlight), make(chan error, 1)
	go func() {
		var resp wire.ProduceResponse
		var err error
		for from := range sent {
			if err == nil {
				if err = p.acknowledgement(c, &resp); err == nil {
					acked(time.Since(from))
				} else {
					_ = c.Close() // stops the sender
				}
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
		_, err = c.Write(p.Requests())
	}
	close(sent)
	return errors.Join(<-done, err)
}

// acknowledgement reads a response and checks it.
func (p *Producer) acknowledgement(c *Conn, resp *wire.ProduceResponse) error {
	if p.AnyFrame {
		_, err := c.Frame()
		return err
	}
	if err := c.receive(resp, produceVersion); err != nil {
		return fmt.Errorf("produce: %w", err)
	}
	for _, part := range resp.Topics[0].Partitions {
		if part.ErrorCode != wire.CodeNone {
			return fmt.Errorf("produce to partition %d: %v", part.PartitionIndex, part.ErrorCode)
		}
	}
	return nil
}
