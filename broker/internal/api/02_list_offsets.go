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

// Timestamps that mean something else, and the first version that knows each.
const (
	latestTimestamp        = -1 // the high watermark
	earliestTimestamp      = -2
	maxTimestamp           = -3 // 7: KIP-734
	earliestLocalTimestamp = -4 // 8: KIP-405; all is local
	latestTieredTimestamp  = -5 // 9: nothing is tiered
	earliestPendingUpload  = -6 // 11: KIP-1023; nothing is tiered
)

// errUnsettled: a new leader does not know yet how much was acknowledged (KIP-207).
var errUnsettled = errors.New("the end of the partition is not known yet: its leader has just begun to lead")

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
		denied := r.may(acl.Describe, acl.Topic, t.Name)
		for j, p := range t.Partitions {
			out.Partitions[j].Default()
			out.Partitions[j].PartitionIndex = p.PartitionIndex
			err := errPartitionTwice // it may be asked for two timestamps: which answer is which?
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
	return r.answer(resp), nil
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
	_, p, err := r.led([]byte(topic), wire.UUID{}, false, in.PartitionIndex, batch.Epoch(in.CurrentLeaderEpoch))
	if err != nil {
		return err
	}
	return fillOffset(r, p, in.Timestamp, isolation, out)
}

// fillOffset fills in the offset for a timestamp; no such record leaves it at -1, which is no error.
func fillOffset(r *request, p *partition.Partition, ts int64, isolation int8, out *wire.ListOffsetsResponsePartition) error {
	at := func(o batch.Offset) {
		out.Offset, out.LeaderEpoch = int64(o), int32(p.Epoch())
	}
	end := func() batch.Offset { // of what the consumer may read
		high, stable := p.Ends()
		if isolation == readCommitted {
			return stable
		}
		return high
	}
	switch {
	case ts == latestTimestamp:
		if err := settle(r, p); err != nil {
			return err
		}
		at(end())
	case ts == earliestTimestamp, ts == earliestLocalTimestamp && r.version >= 8:
		at(p.Start())
	case ts == maxTimestamp && r.version >= 7:
		return fillFound(r, p, p.Log().MaxTimestamp, end, out) // as Kafka has it: where that one is not committed, it does not look for the largest one below
	case ts == latestTieredTimestamp && r.version >= 9, ts == earliestPendingUpload && r.version >= 11:
	case ts < 0:
		return fmt.Errorf("%w %d in version %d", errTimestamp, ts, r.version)
	default:
		return fillFound(r, p, func() (engine.Timestamped, bool, error) { return p.Log().OffsetForTime(ts) }, end, out)
	}
	return nil
}

// settle waits for a moment until a new leader knows how much was acknowledged. Errors: errUnsettled.
func settle(r *request, p *partition.Partition) (err error) {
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

// fillFound fills in a record that is found by its time, if it lies below the end: what lies above may be cut off yet. Errors: errUnsettled.
func fillFound(r *request, p *partition.Partition, find func() (engine.Timestamped, bool, error), end func() batch.Offset, out *wire.ListOffsetsResponsePartition) error {
	found, ok, err := find()
	if err != nil || !ok {
		return err
	}
	if found.Offset >= end() {
		if err := settle(r, p); err != nil {
			return err
		}
		if found.Offset >= end() {
			return nil
		}
	}
	out.Offset, out.Timestamp, out.LeaderEpoch = int64(found.Offset), found.Timestamp, int32(found.Epoch)
	return nil
}
