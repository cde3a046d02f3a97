package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	fetchWait           = 500 * time.Millisecond // how long a broker may wait for records
	fetchBytes          = 16 << 20
	partitionFetchBytes = 4 << 20
	listBatch           = 10_000 // partitions per ListOffsets request
)

// mirrorID is the transactional ID that marks a produce request as a mirror's (api.MirrorID in the broker).
const mirrorID = "__streambus_mirror"

// listOffsets fills in the start and end offsets of logs, or their errors.
func (c *Cluster) listOffsets(ctx context.Context, logs []*partitionLog) {
	const earliest, latest = -2, -1
	var led []*partitionLog
	for _, l := range logs {
		if l.err == nil {
			led = append(led, l)
		}
	}
	perLeader(led, listBatch, func(leader int32, logs []*partitionLog) {
		starts, err := c.listAt(ctx, leader, logs, earliest) // first, so that start <= end
		var ends map[partitionID]kmsg.ListOffsetsResponseTopicPartition
		if err == nil {
			ends, err = c.listAt(ctx, leader, logs, latest)
		}
		err = c.wrap(err, fmt.Sprintf("list offsets on broker %d", leader), "")
		for _, l := range logs {
			start, hasStart := starts[l.partitionID]
			end, hasEnd := ends[l.partitionID]
			l.start, l.end, l.err = start.Offset, end.Offset, err
			failure := kerr.ErrorForCode(cmp.Or(start.ErrorCode, end.ErrorCode))
			if failure == nil && (!hasStart || !hasEnd || l.start < 0 || l.end < 0) {
				failure = errNoResponse
			}
			if err == nil && failure != nil {
				l.err = c.wrap(failure, "list the offsets of "+l.String(), "DESCRIBE on topic "+l.topic)
			}
		}
	})
}

func (c *Cluster) listAt(ctx context.Context, leader int32, logs []*partitionLog, timestamp int64) (
	map[partitionID]kmsg.ListOffsetsResponseTopicPartition, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.TimeoutMillis = c.timeoutMillis()
	for name, logs := range byTopic(logs) {
		t := kmsg.ListOffsetsRequestTopic{Topic: name}
		for _, l := range logs {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.CurrentLeaderEpoch, p.Timestamp = l.index, l.epoch, timestamp
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := send[*kmsg.ListOffsetsResponse](ctx, c, c.broker(leader), req)
	if err != nil {
		return nil, err
	}
	listed := map[partitionID]kmsg.ListOffsetsResponseTopicPartition{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			listed[partitionID{t.Topic, p.Partition}] = p
		}
	}
	return listed, nil
}

// cursor is an offset in a partition.
type cursor struct {
	route
	offset int64
}

// fetched is one partition's part of a fetch response.
type fetched struct {
	chunk
	logStart      int64
	highWatermark int64
	err           error
}

// first returns the first batch, or nil.
func (f fetched) first() batch.Batch {
	b, _ := batch.First(f.batches)
	return b
}

// fetch reads uncommitted, so that aborted records and their markers are mirrored too. It names the leader epoch, so that
// an unclean election cannot go unnoticed. A throttling broker may leave partitions out of the result.
func (c *Cluster) fetch(ctx context.Context, leader int32, cursors []cursor, partitionBytes int32,
	wait time.Duration) map[partitionID]fetched {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(wait.Milliseconds()), 1, fetchBytes
	names, offsets := topicNames{}, map[partitionID]int64{}
	for name, cursors := range byTopic(cursors) {
		t := kmsg.FetchRequestTopic{Topic: name, TopicID: cursors[0].topicID}
		names[t.TopicID] = name
		for _, at := range cursors {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = at.index, at.epoch, at.offset, partitionBytes
			t.Partitions, offsets[at.partitionID] = append(t.Partitions, p), at.offset
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := send[*kmsg.FetchResponse](ctx, c, c.broker(leader), req)
	if err != nil && kgo.IsRetryableBrokerErr(err) { // canceling another fetch closes the connection that they share
		resp, err = send[*kmsg.FetchResponse](ctx, c, c.broker(leader), req)
	}
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	results := make(map[partitionID]fetched, len(cursors))
	if err != nil {
		err = c.wrap(err, fmt.Sprintf("fetch from broker %d", leader), "READ on the topics")
		for id := range offsets {
			results[id] = fetched{err: err}
		}
		return results
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			id := names.partition(t.Topic, t.TopicID, p.Partition)
			offset, asked := offsets[id]
			if !asked {
				continue
			}
			f := fetched{logStart: p.LogStartOffset, highWatermark: p.HighWatermark, err: kerr.ErrorForCode(p.ErrorCode)}
			if f.err == nil {
				f.chunk, f.err = cutChunk(p.RecordBatches, offset)
			}
			if f.err != nil {
				f.err = c.wrap(f.err, "fetch "+id.String(), "READ on topic "+id.topic)
			}
			results[id] = f
		}
	}
	return results
}

var errThrottled = errors.New("the broker is throttling fetches")

// firstBatches returns for each cursor the batch that holds its offset, or else the next batch. A result has no batch
// only if the log has none from that offset on.
func (c *Cluster) firstBatches(ctx context.Context, cursors []cursor) map[partitionID]fetched {
	var mu sync.Mutex
	all := make(map[partitionID]fetched, len(cursors))
	perLeader(cursors, readBatch, func(leader int32, pending []cursor) {
		found := map[partitionID]fetched{}
		// A broker exceeds the size limit for the first partition only, so the limit grows for those that got nothing,
		// and what is still missing after that is fetched alone.
		ask := func(cursors []cursor, limit int32, wait time.Duration) (missing []cursor) {
			results := c.fetch(ctx, leader, cursors, limit, wait)
			for _, at := range cursors {
				f, ok := results[at.partitionID]
				if !ok || f.err == nil && f.first() == nil && len(cursors) > 1 {
					missing = append(missing, at)
					continue
				}
				f.batches = append([]byte(nil), f.first()...) // releases the response
				found[at.partitionID] = f
			}
			return missing
		}
		for limit := int32(16 << 10); len(pending) > 1; limit = min(limit*8, partitionFetchBytes) {
			missing := ask(pending, limit, 0)
			stuck := limit == partitionFetchBytes && len(missing) == len(pending)
			if pending = missing; stuck {
				break
			}
		}
		for _, at := range pending {
			if len(ask([]cursor{at}, 16<<10, fetchWait)) > 0 {
				found[at.partitionID] = fetched{err: c.wrap(errThrottled, "fetch "+at.String(), "")}
			}
		}
		mu.Lock()
		defer mu.Unlock()
		maps.Copy(all, found)
	})
	return all
}

// payload is batches for one partition.
type payload struct {
	route
	batches []byte
}

// produced is one partition's part of a produce response.
type produced struct {
	baseOffset int64
	err        error
}

// produce writes with acks=all, and returns a result for every payload. With asMirror the batches keep their offsets.
func (c *Cluster) produce(ctx context.Context, payloads []payload, asMirror bool) map[partitionID]produced {
	var mu sync.Mutex
	results := make(map[partitionID]produced, len(payloads))
	perLeader(payloads, writeBatch, func(leader int32, payloads []payload) {
		req, names := kmsg.NewPtrProduceRequest(), topicNames{}
		req.Acks, req.TimeoutMillis = -1, c.timeoutMillis()
		if asMirror {
			req.TransactionID = new(mirrorID)
		}
		for name, payloads := range byTopic(payloads) {
			t := kmsg.ProduceRequestTopic{Topic: name, TopicID: payloads[0].topicID}
			names[t.TopicID] = name
			for _, p := range payloads {
				t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p.index, Records: p.batches})
			}
			req.Topics = append(req.Topics, t)
		}
		resp, err := send[*kmsg.ProduceResponse](ctx, c, c.broker(leader), req)
		unanswered := c.wrap(cmp.Or(err, errNoResponse), fmt.Sprintf("write to broker %d", leader), "")
		mu.Lock()
		defer mu.Unlock()
		for _, p := range payloads {
			results[p.partitionID] = produced{err: unanswered}
		}
		if err != nil {
			return
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				id := names.partition(t.Topic, t.TopicID, p.Partition)
				err := codeError(p.ErrorCode, p.ErrorMessage)
				if errors.Is(err, kerr.TransactionalIDAuthorizationFailed) {
					err = c.wrap(err, "write records", "WRITE on transactional ID "+mirrorID)
				} else if err != nil {
					err = c.wrap(err, "write to "+id.String(), "WRITE on topic "+id.topic)
				}
				results[id] = produced{p.BaseOffset, err}
			}
		}
	})
	return results
}

// deleteRecords raises log start offsets to the cursors, and returns the failures.
func (c *Cluster) deleteRecords(ctx context.Context, cursors []cursor) (failures []error) {
	var mu sync.Mutex
	perLeader(cursors, writeBatch, func(leader int32, cursors []cursor) {
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.TimeoutMillis = c.timeoutMillis()
		for name, cursors := range byTopic(cursors) {
			t := kmsg.DeleteRecordsRequestTopic{Topic: name}
			for _, at := range cursors {
				t.Partitions = append(t.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: at.index, Offset: at.offset})
			}
			req.Topics = append(req.Topics, t)
		}
		resp, err := send[*kmsg.DeleteRecordsResponse](ctx, c, c.broker(leader), req)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			failures = append(failures, c.wrap(err, fmt.Sprintf("delete records on broker %d", leader), ""))
			return
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					failures = append(failures, c.wrap(err, "raise the log start offset of "+t.Topic, "DELETE on topic "+t.Topic))
				}
			}
		}
	})
	return failures
}
