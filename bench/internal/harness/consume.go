//go:build linux

package harness

import (
	"errors"
	"fmt"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

const fetchVersion = 12

// Consumer fetches a range of a topic's partitions from their beginning, one request at a time, with the limits of
// Kafka's clients. It reads only the batch headers.
type Consumer struct {
	Wrap bool                               // start over at the end of a partition
	Each func(partition int, b batch.Batch) // if set, gets each whole batch, which is valid until the next fetch

	all     []wire.FetchRequestPartition // every partition, with its fetch offset
	moved   []wire.FetchRequestPartition // those whose fetch offset the last response changed
	session bool
	req     wire.FetchRequest
	resp    wire.FetchResponse
	frame   []byte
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
	c.req.Topics, c.all = []wire.FetchRequestTopic{t}, t.Partitions
	return c
}

// UseSession makes the first fetch open a fetch session, as Kafka's clients do. Later requests then list only the
// partitions whose fetch offset has changed.
func (c *Consumer) UseSession() { c.session, c.req.SessionEpoch = true, 0 }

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
	if err == nil && c.session {
		err = c.continueSession()
	}
	if err != nil {
		return got, fmt.Errorf("fetch: %w", err)
	}
	return got, nil
}

// continueSession prepares the next incremental request.
func (c *Consumer) continueSession() error {
	if c.resp.SessionID == 0 {
		return errors.New("the broker grants no fetch session")
	}
	c.req.SessionID = c.resp.SessionID
	c.req.SessionEpoch++
	topic := c.req.Topics[:1]
	topic[0].Partitions = c.moved
	c.req.Topics = topic[:min(len(c.moved), 1)]
	return nil
}

func (c *Consumer) advance() (got Fetched, err error) {
	if err := codeError(c.resp.ErrorCode); err != nil {
		return got, err
	}
	c.moved = c.moved[:0]
	for _, t := range c.resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != wire.CodeNone {
				return got, fmt.Errorf("partition %d: %v", p.PartitionIndex, p.ErrorCode)
			}
			got.Bytes += int64(len(p.Records))
			asked, rest := &c.all[p.PartitionIndex-c.all[0].PartitionIndex], p.Records
			before := asked.FetchOffset
			for b, err := batch.First(rest); err == nil; b, err = batch.First(rest) { // Kafka ends with a partial batch
				got.Records += int64(b.Count())
				asked.FetchOffset, rest = int64(b.NextOffset()), rest[len(b):]
				if c.Each != nil {
					c.Each(int(p.PartitionIndex), b)
				}
			}
			if c.Wrap && asked.FetchOffset >= p.HighWatermark {
				asked.FetchOffset = 0
			}
			if asked.FetchOffset != before {
				c.moved = append(c.moved, *asked)
			}
		}
	}
	return got, nil
}
