package api

import (
	"context"
	"errors"
	"fmt"

	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// These timestamps have a special meaning. The numbers are the versions that introduced them.
const (
	latestTimestamp        = -1 // the high watermark
	earliestTimestamp      = -2
	maxTimestamp           = -3 // 7: KIP-734
	earliestLocalTimestamp = -4 // 8: KIP-405
	latestTieredTimestamp  = -5 // 9: KIP-1005
	earliestPendingUpload  = -6 // 11: KIP-1023
)

// errUnsettled means that a new leader's high watermark has not caught up yet (KIP-207).
var errUnsettled = errors.New("the new leader's high watermark has not caught up yet")

// errTimestamp is a special timestamp that the request's version does not know.
var errTimestamp = errors.New("unsupported special timestamp")

// listOffsets returns the offset for a timestamp in each partition.
func listOffsets(r *request) (listen.Pending, error) {
	var req wire.ListOffsetsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	// A partition that the request names twice gets an error, because two results for it would be ambiguous.
	times := map[group.TopicPartition]int{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			times[group.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}]++
		}
	}

	resp := &wire.ListOffsetsResponse{Topics: make([]wire.ListOffsetsResponseTopic, len(req.Topics))}
	var remote remoteLookups
	for i, t := range req.Topics {
		out := &resp.Topics[i]
		out.Name = t.Name
		out.Partitions = make([]wire.ListOffsetsResponsePartition, len(t.Partitions))
		denied := r.authorize(acl.Describe, acl.Topic, t.Name)
		for j, p := range t.Partitions {
			out.Partitions[j].Default()
			out.Partitions[j].PartitionIndex = p.PartitionIndex
			err := errPartitionTwice
			if denied != nil {
				err = denied
			} else if times[group.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}] == 1 {
				err = listOne(r, t.Name, p, req.IsolationLevel, &out.Partitions[j], &remote)
			}
			if err != nil {
				out.Partitions[j].ErrorCode = listCode(r.s, r.version, err)
			}
		}
	}
	return remote.respond(r, resp, req.TimeoutMs), nil
}

func listCode(s *Server, version int16, err error) wire.ErrorCode {
	switch {
	case errors.Is(err, errTimestamp):
		return wire.CodeUnsupportedVersion
	case errors.Is(err, errUnsettled) && version < 5:
		return wire.CodeLeaderNotAvailable
	}
	return s.codeOf(err)
}

// listOne fills in one partition's result, or adds its lookup to remote if that may need tiered storage.
func listOne(r *request, topic string, in wire.ListOffsetsRequestPartition, isolation int8,
	out *wire.ListOffsetsResponsePartition, remote *remoteLookups) error {
	if isolation != readUncommitted && isolation != readCommitted {
		return errIsolation
	}
	t, p, err := r.leaderPartition([]byte(topic), wire.UUID{}, false, in.PartitionIndex, batch.Epoch(in.CurrentLeaderEpoch))
	if err != nil {
		return err
	}

	// A newer leader may have more records than an isolated broker, so that must not say where the log ends. An
	// operator's commands are exempt, so that they can examine an isolated log. A mirror, which names the leader epoch,
	// is not.
	var stale error
	if r.client != cliClientID || batch.Epoch(in.CurrentLeaderEpoch) != batch.NoEpoch {
		stale = r.s.checkCurrent(p)
	}
	ts := in.Timestamp
	if stale != nil && (ts == latestTimestamp || ts == maxTimestamp) {
		return stale
	}

	// An isolated broker must not say that no record matches either, because the record may be on the new leader.
	checkFound := func(err error) error {
		if err == nil && ts >= 0 && out.Offset < 0 {
			return stale
		}
		return err
	}

	if t.Tier.Enabled && (ts >= 0 || (ts == maxTimestamp && r.version >= 7)) {
		s, version := r.s, r.version
		*remote = append(*remote, func(ctx context.Context) {
			if err := checkFound(fillTiered(ctx, s.Tier.Log(t.Name, t.ID, in.PartitionIndex, p), p, ts, isolation, out)); err != nil {
				out.ErrorCode = listCode(s, version, err)
			}
		})
		return nil
	}
	return checkFound(fillOffset(r, t, p, ts, isolation, out))
}

// readableEnd returns the limit of what a consumer may read.
func readableEnd(p *partition.Partition, isolation int8) batch.Offset {
	high, stable := p.Ends()
	if isolation == readCommitted {
		return stable
	}
	return high
}

// fillTiered is fillFound for a tiered partition.
func fillTiered(ctx context.Context, log tier.Log, p *partition.Partition, ts int64, isolation int8,
	out *wire.ListOffsetsResponsePartition) (err error) {
	var found engine.Timestamped
	var ok bool
	if ts == maxTimestamp {
		found, ok, err = log.MaxTimestamp(ctx)
	} else {
		found, ok, err = log.OffsetForTime(ctx, ts)
	}

	settled := partition.Leader{Partition: p}.Settled()
	switch {
	case err != nil && ctx.Err() != nil:
		return context.DeadlineExceeded
	case err != nil || !ok:
		return err
	case found.Offset < readableEnd(p, isolation):
		out.Offset, out.Timestamp, out.LeaderEpoch = int64(found.Offset), found.Timestamp, int32(found.Epoch)
	case !settled:
		return errUnsettled
	}
	return nil
}

// fillOffset looks up the offset for a timestamp. If no record matches, the offset stays -1, which is not an error.
func fillOffset(r *request, t *topics.Topic, p *partition.Partition, ts int64, isolation int8,
	out *wire.ListOffsetsResponsePartition) error {
	at := func(o batch.Offset) {
		out.Offset, out.LeaderEpoch = int64(o), int32(p.Epoch())
	}
	end := func() batch.Offset { return readableEnd(p, isolation) }
	start := p.Start()
	remote, tiered := r.s.Store.Image().Tiers.Pointer(t.ID, out.PartitionIndex)

	switch {
	case ts == latestTimestamp:
		if err := awaitHighWatermark(r, p); err != nil {
			return err
		}
		at(end())
	case ts == earliestTimestamp:
		at(p.LogStart())
		out.LeaderEpoch = int32(p.EpochAt(batch.Offset(out.Offset)))
	case ts == earliestLocalTimestamp && r.version >= 8:
		at(max(start, p.LogStart()))
		out.LeaderEpoch = int32(p.EpochAt(batch.Offset(out.Offset)))
	case ts == maxTimestamp && r.version >= 7:
		// As in Kafka, there is no fallback if that record is uncommitted.
		return fillFound(r, p, p.MaxTimestamp, end, out)
	case ts == latestTieredTimestamp && r.version >= 9:
		if tiered && remote.End > remote.Start {
			out.Offset, out.LeaderEpoch = int64(remote.End-1), int32(remote.LastEpoch)
		}
	case ts == earliestPendingUpload && r.version >= 11:
		if t.Tier.Enabled && p.Log().EndOffset() > 0 {
			at(max(remote.End, start))
			out.LeaderEpoch = int32(p.EpochAt(batch.Offset(out.Offset)))
		}
	case ts < 0:
		return fmt.Errorf("%w %d in version %d", errTimestamp, ts, r.version)
	default:
		return fillFound(r, p, func() (engine.Timestamped, bool, error) { return p.OffsetForTime(ts) }, end, out)
	}
	return nil
}

// awaitHighWatermark waits briefly for a new leader's high watermark to catch up. Errors: errUnsettled.
func awaitHighWatermark(r *request, p *partition.Partition) (err error) {
	lead := partition.Leader{Partition: p}
	if lead.Settled() {
		return nil
	}
	r.wait(func(ctx context.Context) { err = lead.AwaitSettled(ctx) })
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
