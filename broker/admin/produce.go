package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/admin/internal/layout"
	"github.com/streambus/streambus/engine/batch"
	"github.com/twmb/franz-go/pkg/kgo"
)

// ExactLayout preserves all of a record but its offset: Produce recreates the records that Consume printed with it.
const ExactLayout = layout.Exact

// ProduceOptions configure [Client.Produce].
type ProduceOptions struct {
	Topic       string
	Partition   int32             // -1 uses the layout's partition, else the key, else any partition
	Layout      string            // input format, as in "%k:%v\n"; see ExactLayout
	Null        *string           // if set, a key or value equal to this text is null
	Headers     map[string]string // appended to every record's own headers
	HeaderList  []Header          // appended after Headers; ordered, and may repeat keys
	Compression string            // none, gzip, snappy, lz4 or zstd
	Acks        string            // all, leader or none
	Flush       int               // maximum number of queued records; at least 1000
	Made        func()            // optional; called if the cluster auto-created the topic

	// Convert, if set, changes each record before it is sent. After its first error, no further record is read.
	Convert func(*Record) error
}

// Header is a record header. A nil value is null.
type Header = kgo.RecordHeader

// Produced summarizes the acknowledged records of one partition.
type Produced struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Records   int64  `json:"records"`
	First     int64  `json:"first"` // offset; -1 with acks=none
	Last      int64  `json:"last"`  // offset; -1 with acks=none
}

// Produce produces the records in the input until EOF. The rows describe the acknowledged records, even with an error.
// The timeout applies to each record; when it expires, the error is the cluster's last one. If Produce returns early, a
// blocked Read on the input stays blocked until it has data.
func (c *Client) Produce(ctx context.Context, p ProduceOptions, in io.Reader) ([]Produced, error) {
	reader, err := layout.NewReader(in, p.Layout, p.Null)
	if err != nil {
		return nil, fmt.Errorf("%w: layout %q: %w", ErrOptions, p.Layout, err)
	}
	s, err := c.sender(p)
	if err != nil {
		return nil, err
	}
	defer func() { s.client.Close() }() // the sender may replace its client
	what := "produce to " + p.Topic
	if err := s.begin(ctx); err != nil {
		return nil, c.explain(what, err)
	}
	if p.Partition >= int32(len(s.queues)) {
		return nil, fmt.Errorf("%s: partition %[3]d does not exist; the topic has %[2]d partitions", what, len(s.queues), p.Partition)
	}
	headers := p.HeaderList
	for _, k := range slices.Backward(slices.Sorted(maps.Keys(p.Headers))) {
		headers = slices.Insert(slices.Clone(headers), 0, Header{Key: k, Value: []byte(p.Headers[k])})
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	records := make(chan *Record, max(p.Flush, 1000))
	var readErr error // valid once records is closed
	go func() {
		defer close(records)
		placed := reader.Has('p')
		for n := 1; ; n++ {
			rec, err := reader.Read()
			if err != nil {
				if !errors.Is(err, io.EOF) {
					readErr = fmt.Errorf("the input does not match the layout %q: %w", p.Layout, err)
				}
				return
			}
			if !placed || p.Partition >= 0 {
				rec.Partition = p.Partition
			}
			rec.Headers = append(rec.Headers, headers...)
			if p.Convert != nil {
				if err := p.Convert(rec); err != nil {
					readErr = fmt.Errorf("record %d of the input: %w", n, err)
					return
				}
			}
			select {
			case records <- rec:
			case <-ctx.Done():
				return
			}
		}
	}()
	if err := s.run(ctx, records); err != nil {
		return s.rows(), c.explain(what, err)
	}
	return s.rows(), readErr
}

// sender returns a sender for p without contacting a broker.
func (c *Client) sender(p ProduceOptions) (*sender, error) {
	codec, ok := map[string]batch.Codec{"": batch.None, "none": batch.None, "gzip": batch.Gzip, "snappy": batch.Snappy,
		"lz4": batch.LZ4, "zstd": batch.Zstd}[p.Compression]
	if !ok {
		return nil, fmt.Errorf("%w: compression must be none, gzip, snappy, lz4 or zstd, not %q", ErrOptions, p.Compression)
	}
	acks, ok := map[string]kgo.Acks{"": kgo.AllISRAcks(), "all": kgo.AllISRAcks(), "leader": kgo.LeaderAck(), "none": kgo.NoAck(),
		"-1": kgo.AllISRAcks(), "1": kgo.LeaderAck(), "0": kgo.NoAck()}[p.Acks] // Kafka's notation
	if !ok {
		return nil, fmt.Errorf("%w: acks must be all, leader or none, not %q", ErrOptions, p.Acks)
	}
	client, err := kgo.NewClient(append(slices.Clone(c.opts), kgo.RequiredAcks(acks), kgo.DisableIdempotentWrite())...)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrOptions, err)
	}
	return &sender{
		c: c, client: client, topic: p.Topic, onCreate: p.Made, codec: codec, maxBatchBytes: batchBytes,
		idempotent: p.Acks == "" || p.Acks == "all", noAcks: p.Acks == "none",
		partitioner: kgo.UniformBytesPartitioner(batchBytes/16, false, true, nil).ForTopic(p.Topic).(kgo.TopicBackupPartitioner),
		id:          batch.NoProducerID, by: map[int32]*Produced{},
	}, nil
}
