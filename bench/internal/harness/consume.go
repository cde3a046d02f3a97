package harness

import (
	"fmt"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

const fetchVersion = 12

// Consumer fetches a range of a topic's partitions from their beginning, one request at a time, with the limits of
// Kafka's clients. It reads only the batch headers.
type Consumer struct {
	Wrap bool // start over at the end of a partition

	req   wire.FetchRequest
	resp  wire.FetchResponse
	frame []byte
}

// NewConsumer returns a consumer of the partitions in [from, to) that fetches up to bytes from each.
func NewConsumer(topic string, from, to, bytes int) *Consumer {
	c := &Consumer{}
	c.req.Default()
	c.req.ReplicaID, c.req.MaxWaitMs, c.req.MinBytes, c.req.MaxBytes = -1, 500, 1, 50<<20
	t := wire.FetchRequestTopic{Name: []byte(topic)}
	for p := from; p < to; p++ {
		t.Partitions = append(t.Partitions, wire.FetchRequestPartition{PartitionIndex: int32(p), CurrentLeaderEpoch: -1,
			LastFetchedEpoch: -1, LogStartOffset: -1, PartitionMaxBytes: int32(bytes)})
	}
	c.req.Topics = []wire.FetchRequestTopic{t}
	return c
}

// Fetched is the content of one response.
type Fetched struct {
	Records int64 // in whole batches
	Bytes   int64 // of the batches
}

// Fetch sends one request and moves the fetch offsets past its response.
func (c *Consumer) Fetch(conn *Conn) (got Fetched, err error) {
	c.frame = appendRequest(c.frame[:0], &c.req, fetchVersion)
	if _, err = conn.Write(c.frame); err == nil {
		err = conn.receive(&c.resp, fetchVersion)
	}
	if err == nil {
		got, err = c.advance()
	}
	if err != nil {
		return got, fmt.Errorf("fetch: %w", err)
	}
	return got, nil
}

func (c *Consumer) advance() (got Fetched, err error) {
	if err := codeError(c.resp.ErrorCode); err != nil {
		return got, err
	}
	asked := c.req.Topics[0].Partitions
	for _, t := range c.resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != wire.CodeNone {
				return got, fmt.Errorf("partition %d: %v", p.PartitionIndex, p.ErrorCode)
			}
			got.Bytes += int64(len(p.Records))
			offset, rest := &asked[p.PartitionIndex-asked[0].PartitionIndex].FetchOffset, p.Records
			for b, err := batch.First(rest); err == nil; b, err = batch.First(rest) { // Kafka ends with a partial batch
				got.Records += int64(b.Count())
				*offset, rest = int64(b.NextOffset()), rest[len(b):]
			}
			if c.Wrap && *offset >= p.HighWatermark {
				*offset = 0
			}
		}
	}
	return got, nil
}
