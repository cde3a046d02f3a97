package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire/client"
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

// These are the special timestamps and replica IDs of ListOffsets.
const (
	earliest, latest                  = -2, -1
	consumerReplica, debuggingReplica = -1, -2
)

// listOffsets fills in the start and end offsets of logs, or their errors.
func (c *Cluster) listOffsets(ctx context.Context, logs []*partitionLog) {
	var led []*partitionLog
	for _, l := range logs {
		if l.err == nil {
			led = append(led, l)
		}
	}
	perLeader(led, listBatch, func(leader int32, logs []*partitionLog) {
		starts, err := c.listAt(ctx, leader, logs, consumerReplica, earliest) // first, so that start <= end
		var ends map[partitionID]kmsg.ListOffsetsResponseTopicPartition
		if err == nil {
			ends, err = c.listAt(ctx, leader, logs, consumerReplica, latest)
		}
		err = c.wrap(err, fmt.Sprintf("list offsets on broker %d", leader), "")
		for _, l := range logs {
			start, hasStart := starts[l.partitionID]
			end, hasEnd := ends[l.partitionID]
			l.start, l.end, l.err = start.Offset, end.Offset, err
			failure := kerr.ErrorForCode(cmp.Or(start.ErrorCode, end.ErrorCode))
			if failure == nil && (!hasStart || !hasEnd || l.start < 0 || l.end < 0) {
				failure = kafka.ErrOmitted
			}
			if err == nil && failure != nil {
				l.err = c.wrap(failure, "list the offsets of "+l.String(), "DESCRIBE on topic "+l.topic)
			}
		}
	})
}

func (c *Cluster) listAt(ctx context.Context, leader int32, logs []*partitionLog, replica int32, timestamp int64) (
	map[partitionID]kmsg.ListOffsetsResponseTopicPartition, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = replica
	req.TimeoutMillis = kafka.Millis(c.Timeout)
	for name, logs := range byTopic(logs) {
		t := kmsg.ListOffsetsRequestTopic{Topic: name}
		for _, l := range logs {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.CurrentLeaderEpoch, p.Timestamp = l.index, l.epoch, timestamp
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, c.broker(leader))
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

var errNoLogEnd = errors.New("the source does not report log end offsets")

// listLogEnds fills in the log end offsets of logs, and returns the failures. ListOffsets stops at the high watermark, but
// the end of the current leader epoch includes the records above it.
func (c *Cluster) listLogEnds(ctx context.Context, logs []*partitionLog) map[partitionID]error {
	var mu sync.Mutex
	failures := map[partitionID]error{}
	var led []*partitionLog
	for _, l := range logs {
		if l.err != nil {
			failures[l.partitionID] = l.err
		} else {
			led = append(led, l)
		}
	}
	perLeader(led, listBatch, func(leader int32, logs []*partitionLog) {
		ends, err := c.epochEnds(ctx, leader, logs)
		// Kafka before 2.1 reports no leader epochs, and later releases at first served that request only to brokers. They give
		// the log end offset to a debugging replica. Other sources are not asked that way: one that ignores the replica ID would
		// respond with its high watermark.
		if err == nil && slices.ContainsFunc(logs, func(l *partitionLog) bool {
			return l.epoch < 0 || ends[l.partitionID].ErrorCode == kerr.ClusterAuthorizationFailed.Code
		}) {
			var listed map[partitionID]kmsg.ListOffsetsResponseTopicPartition
			listed, err = c.listAt(ctx, leader, logs, debuggingReplica, latest)
			clear(ends)
			for id, p := range listed {
				ends[id] = kmsg.OffsetForLeaderEpochResponseTopicPartition{ErrorCode: p.ErrorCode, EndOffset: p.Offset}
			}
		}
		mu.Lock()
		defer mu.Unlock()
		for _, l := range logs {
			p, ok := ends[l.partitionID]
			switch err := cmp.Or(err, kerr.ErrorForCode(p.ErrorCode)); {
			case client.Unsupported(err), errors.Is(err, kerr.ClusterAuthorizationFailed), err == nil && p.EndOffset < 0:
				failures[l.partitionID] = errNoLogEnd
			case err != nil || !ok:
				failures[l.partitionID] = c.wrap(cmp.Or(err, kafka.ErrOmitted), "read the log end offset of "+l.String(), "DESCRIBE on topic "+l.topic)
			default:
				l.logEnd = p.EndOffset
			}
		}
	})
	return failures
}

func (c *Cluster) epochEnds(ctx context.Context, leader int32, logs []*partitionLog) (
	map[partitionID]kmsg.OffsetForLeaderEpochResponseTopicPartition, error) {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = consumerReplica
	for name, logs := range byTopic(logs) {
		t := kmsg.OffsetForLeaderEpochRequestTopic{Topic: name}
		for _, l := range logs {
			t.Partitions = append(t.Partitions,
				kmsg.OffsetForLeaderEpochRequestTopicPartition{Partition: l.index, CurrentLeaderEpoch: l.epoch, LeaderEpoch: l.epoch})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, c.broker(leader))
	if err != nil {
		return nil, err
	}
	ends := map[partitionID]kmsg.OffsetForLeaderEpochResponseTopicPartition{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			ends[partitionID{t.Topic, p.Partition}] = p
		}
	}
	return ends, nil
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
	o, asked := kafka.FetchOptions{Wait: wait, Bytes: fetchBytes, PartitionBytes: partitionBytes}, make([]kafka.Cursor, len(cursors))
	for i, at := range cursors {
		asked[i] = kafka.Cursor{Partition: at.partition(), LeaderEpoch: at.epoch, Offset: at.offset}
	}
	resp, err := kafka.Fetch(ctx, c.broker(leader), o, asked)
	if err != nil && kgo.IsRetryableBrokerErr(err) { // canceling another fetch closes the connection that they share
		resp, err = kafka.Fetch(ctx, c.broker(leader), o, asked)
	}
	err = c.wrap(err, fmt.Sprintf("fetch from broker %d", leader), "READ on the topics")
	results := make(map[partitionID]fetched, len(cursors))
	for _, at := range cursors {
		if err != nil {
			results[at.partitionID] = fetched{err: err}
		} else if p := resp[at.partition()]; p != nil {
			f := fetched{logStart: p.LogStartOffset, highWatermark: p.HighWatermark, err: kerr.ErrorForCode(p.ErrorCode)}
			if f.err == nil {
				f.chunk, f.err = cutChunk(p.RecordBatches, at.offset)
			}
			if f.err != nil {
				f.err = c.wrap(f.err, "fetch "+at.String(), "READ on topic "+at.topic)
			}
			results[at.partitionID] = f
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
			pending = missing
			if stuck {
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
		transactionalID, sent := "", make([]kafka.Payload, len(payloads))
		if asMirror {
			transactionalID = mirrorID
		}
		for i, p := range payloads {
			sent[i] = kafka.Payload{Partition: p.partition(), Batches: p.batches}
		}
		resp, err := kafka.Produce(ctx, c.broker(leader), transactionalID, c.Timeout, sent)
		mu.Lock()
		defer mu.Unlock()
		for _, to := range payloads {
			var result produced
			switch p := resp[to.partition()]; {
			case p == nil:
				result.err = c.wrap(cmp.Or(err, kafka.ErrOmitted), fmt.Sprintf("write to broker %d", leader), "")
			case p.ErrorCode == kerr.TransactionalIDAuthorizationFailed.Code:
				result.err = c.wrap(kerr.TransactionalIDAuthorizationFailed, "write records", "WRITE on transactional ID "+mirrorID)
			case p.ErrorCode != 0:
				result.err = c.wrap(kafka.Error(p.ErrorCode, p.ErrorMessage), "write to "+to.String(), "WRITE on topic "+to.topic)
			default:
				result.baseOffset = p.BaseOffset
			}
			results[to.partitionID] = result
		}
	})
	return results
}

// deleteRecords raises log start offsets to the cursors, and returns the failures.
func (c *Cluster) deleteRecords(ctx context.Context, cursors []cursor) (failures []error) {
	var mu sync.Mutex
	perLeader(cursors, writeBatch, func(leader int32, cursors []cursor) {
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.TimeoutMillis = kafka.Millis(c.Timeout)
		for name, cursors := range byTopic(cursors) {
			t := kmsg.DeleteRecordsRequestTopic{Topic: name}
			for _, at := range cursors {
				t.Partitions = append(t.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: at.index, Offset: at.offset})
			}
			req.Topics = append(req.Topics, t)
		}
		resp, err := req.RequestWith(ctx, c.broker(leader))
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
