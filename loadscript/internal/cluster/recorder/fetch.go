package recorder

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
)

// A request reads at most fetchPartitions partitions, and partitionBytes of each.
const (
	fetchPartitions = 16
	partitionBytes  = 1 << 20
)

// fetch reads from the first span, and from others with its topic and leader. It sends the request itself, because
// franz-go's consumer does not tell its position, and compaction or an abort can leave the end of a span without records.
func (r *recorder) fetch(ctx context.Context) (retriable, fatal error) {
	details := r.topics[r.spans[0].topic]
	leader := details.Partitions[r.spans[0].partition].Leader
	topic, asked := kmsg.FetchRequestTopic{Topic: details.Topic, TopicID: details.ID}, map[int32]*span{}
	var others, served []*span
	for _, s := range r.spans {
		if len(asked) == fetchPartitions || s.topic != details.Topic || details.Partitions[s.partition].Leader != leader {
			others = append(others, s)
			continue
		}
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = s.partition, s.next, partitionBytes
		topic.Partitions, asked[s.partition], served = append(topic.Partitions, p), s, append(served, s)
	}
	// The spans take turns, so that retention does not overtake one that waits.
	r.spans = append(others, served...)
	request := kmsg.NewPtrFetchRequest()
	request.Topics, request.MaxBytes = []kmsg.FetchRequestTopic{topic}, fetchPartitions*partitionBytes
	request.MinBytes, request.MaxWaitMillis = 1, 500
	if !r.opts.Uncommitted {
		request.IsolationLevel = 1
	}
	response, err := request.RequestWith(ctx, r.client.Broker(int(leader)))
	if err != nil {
		return err, nil
	}
	retriable = kerr.ErrorForCode(response.ErrorCode)
	for _, t := range response.Topics {
		for i, p := range t.Partitions {
			if s := asked[p.Partition]; s != nil {
				err := r.write(ctx, s, &t.Partitions[i])
				if err != nil && !kerr.IsRetriable(err) {
					return nil, err
				}
				retriable = cmp.Or(retriable, err)
			}
		}
	}
	return retriable, nil
}

// write adds the fetched records of a span to the capture, and advances the span.
func (r *recorder) write(ctx context.Context, s *span, response *kmsg.FetchResponseTopicPartition) error {
	opts := kgo.ProcessFetchPartitionOpts{Offset: s.next, Topic: s.topic, Partition: s.partition}
	if !r.opts.Uncommitted {
		opts.IsolationLevel = kgo.ReadCommitted()
	}
	fetched, next := kgo.ProcessFetchPartition(opts, response, r.decompressor, nil)
	if errors.Is(fetched.Err, kerr.OffsetOutOfRange) {
		return fmt.Errorf("offset %d of %s/%d was deleted during the capture: choose a later --from", s.next, s.topic, s.partition)
	}
	if fetched.Err != nil {
		return fmt.Errorf("%w: offset %d of %s/%d: %w", kclient.ErrUnreachable, s.next, s.topic, s.partition, fetched.Err)
	}
	out := capture.Record{Topic: []byte(s.topic), Partition: s.partition}
	for _, in := range fetched.Records {
		if in.Offset >= s.end {
			break
		}
		out.Offset, out.Timestamp, out.Key, out.Value, out.Headers = in.Offset, in.Timestamp.UnixMilli(), in.Key, in.Value, out.Headers[:0]
		for _, h := range in.Headers {
			out.Headers = append(out.Headers, capture.Header{Name: []byte(h.Key), Value: h.Value})
		}
		keep, err := r.content.admit(ctx, &out, in.Attrs.CompressionType())
		if err != nil {
			return err
		}
		if !keep || r.writer == nil {
			continue
		}
		if err := r.writer.Write(&out); err != nil {
			return err
		}
		r.result.Records++
	}
	s.next = max(s.next, next)
	return nil
}
