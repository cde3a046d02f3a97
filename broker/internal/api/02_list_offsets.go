package api

import (
	"context"
	"errors"
	"fmt"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Special timestamps, with the version that introduced each.
const (
	latestTimestamp        = -1 // the high watermark
	earliestTimestamp      = -2
	maxTimestamp           = -3 // 7: KIP-734
	earliestLocalTimestamp = -4 // 8: KIP-405; all is local
	latestTieredTimestamp  = -5 // 9: nothing is tiered
	earliestPendingUpload  = -6 // 11: KIP-1023; nothing is tiered
)

// errUnsettled means that a new leader's high watermark has not caught up yet (KIP-207).
var errUnsettled = errors.New("the new leader's high watermark has not caught up yet")

// errTimestamp is a special timestamp that the request's version does not know.
var errTimestamp = errors.New("unsupported special timestamp")

func listOffsets(r *request) (listen.Pending, error) {
	var req wire.ListOffsetsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	times := map[group.TopicPartition]int{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			times[group.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}]++
		}
	}
	resp := &wire.ListOffsetsResponse{Topics: make([]wire.ListOffsetsResponseTopic, len(req.Topics))}
	for i, t := range req.Topics {
		out := &resp.Topics[i]
		out.Name = t.Name
		out.Partitions = make([]wire.ListOffsetsResponsePartition, len(t.Partitions))
		denied := r.authorize(acl.Describe, acl.Topic, t.Name)
		for j, p := range t.Partitions {
			out.Partitions[j].Default()
			out.Partitions[j].PartitionIndex = p.PartitionIndex
			err := errPartitionTwice // two results for one partition would be ambiguous
			if denied != nil {
				err = denied
			} else if times[group.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}] == 1 {
				err = listOne(r, t.Name, p, req.IsolationLevel, &out.Partitions[j])
			}
			if err != nil {
				out.Partitions[j].ErrorCode = listCode(r, err)
			}
		}
	}
	return r.respond(resp), nil
}

func listCode(r *request, err error) wire.ErrorCode {
	switch {
	case errors.Is(err, errTimestamp):
		return wire.CodeUnsupportedVersion
	case errors.Is(err, errUnsettled) && r.version < 5:
		return wire.CodeLeaderNotAvailable
	}
	return r.s.codeOf(err)
}

func listOne(r *request, topic string, in wire.ListOffsetsRequestPartition, isolation int8, out *wire.ListOffsetsResponsePartition) error {
	if isolation != readUncommitted && isolation != readCommitted {
		return errIsolation
	}
	_, p, err := r.leaderPartition([]byte(topic), wire.UUID{}, false, in.PartitionIndex, batch.Epoch(in.CurrentLeaderEpoch))
	if err != nil {
		return err
	}
	return fillOffset(r, p, in.Timestamp, isolation, out)
}

// fillOffset looks up the offset for a timestamp. If no record matches, the offset stays -1, which is not an error.
func fillOffset(r *request, p *partition.Partition, ts int64, isolation int8, out *wire.ListOffsetsResponsePartition) error {
	at := func(o batch.Offset) {
		out.Offset, out.LeaderEpoch = int64(o), int32(p.Epoch())
	}
	end := func() batch.Offset { // the limit of what the consumer may read
		high, stable := p.Ends()
		if isolation == readCommitted {
			return stable
		}
		return high
	}
	switch {
	case ts == latestTimestamp:
		if err := awaitHighWatermark(r, p); err != nil {
			return err
		}
		at(end())
	case ts == earliestTimestamp, ts == earliestLocalTimestamp && r.version >= 8:
		at(p.Start())
	case ts == maxTimestamp && r.version >= 7:
		// as in Kafka, there is no fallback if that record is uncommitted
		return fillFound(r, p, p.Log().MaxTimestamp, end, out)
	case ts == latestTieredTimestamp && r.version >= 9, ts == earliestPendingUpload && r.version >= 11:
	case ts < 0:
		return fmt.Errorf("%w %d in version %d", errTimestamp, ts, r.version)
	default:
		return fillFound(r, p, func() (engine.Timestamped, bool, error) { return p.Log().OffsetForTime(ts) }, end, out)
	}
	return nil
}

// awaitHighWatermark waits briefly for a new leader's high watermark to catch up. Errors: errUnsettled.
func awaitHighWatermark(r *request, p *partition.Partition) (err error) {
	lead := partition.Leader{Partition: p}
	if lead.Settled() {
		return nil
	}
	r.wait(func(ctx context.Context) { err = lead.Settle(ctx) })
	if err != nil {
		return fmt.Errorf("%w: %w", errUnsettled, err)
	}
	return nil
}

// fillFound reports a record found by timestamp only if it is below end, since later records may still be truncated.
// Errors: errUnsettled.
func fillFound(r *request, p *partition.Partition, find func() (engine.Timestamped, bool, error),
	end func() batch.Offset, out *wire.ListOffsetsResponsePartition) error {
	found, ok, err := find()
	if err != nil || !ok {
		return err
	}
	if found.Offset >= end() {
		if err := awaitHighWatermark(r, p); err != nil {
			return err
		}
		if found.Offset >= end() {
			return nil
		}
	}
	out.Offset, out.Timestamp, out.LeaderEpoch = int64(found.Offset), found.Timestamp, int32(found.Epoch)
	return nil
}
