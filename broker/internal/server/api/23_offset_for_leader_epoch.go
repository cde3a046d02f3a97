package api

import (
	"context"

	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// offsetForLeaderEpoch returns the end offset of a leader epoch, so that a reader can detect truncation (KIP-101,
// KIP-320).
func offsetForLeaderEpoch(r *request) (listen.Pending, error) {
	var req wire.OffsetForLeaderEpochRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := &wire.OffsetForLeaderEpochResponse{Topics: make([]wire.OffsetForLeaderEpochResponseTopic, len(req.Topics))}
	var remote remoteLookups
	broker := r.allowed(acl.ClusterAction, acl.Cluster, acl.ClusterName)
	for i, t := range req.Topics {
		var denied error
		if !broker {
			denied = r.authorize(acl.Describe, acl.Topic, t.Name)
		}
		out := &resp.Topics[i]
		out.Name = t.Name
		out.Partitions = make([]wire.OffsetForLeaderEpochResponsePartition, len(t.Partitions))
		for j, p := range t.Partitions {
			out.Partitions[j].Default()
			out.Partitions[j].PartitionIndex = p.PartitionIndex
			err := denied
			if err == nil {
				err = epochEnd(r, t.Name, p, &out.Partitions[j], &remote)
			}
			out.Partitions[j].ErrorCode = r.s.codeOf(err)
		}
	}
	return remote.respond(r, resp, 0), nil
}

// epochEnd fills in one partition's result, or adds its lookup to remote if that may need tiered storage.
func epochEnd(r *request, topic string, in wire.OffsetForLeaderEpochRequestPartition, out *wire.OffsetForLeaderEpochResponsePartition,
	remote *remoteLookups) error {
	t, p, err := r.leaderPartition([]byte(topic), wire.UUID{}, false, in.PartitionIndex, batch.Epoch(in.CurrentLeaderEpoch))
	if err != nil {
		return err
	}

	if requested, current := batch.Epoch(in.LeaderEpoch), p.Epoch(); requested == current {
		// As in Kafka, the current epoch includes uncommitted records.
		out.LeaderEpoch, out.EndOffset = int32(requested), int64(p.Log().EndOffset())
	} else if requested > current {
		// The result is an undefined offset, which resets a consumer as OFFSET_OUT_OF_RANGE does. So this broker first
		// confirms that it is still the leader.
		r.wait(func(ctx context.Context) { err = r.s.confirmLeader(ctx, t, in.PartitionIndex, p) })
	} else if s := r.s; t.Tier.Enabled {
		*remote = append(*remote, func(ctx context.Context) {
			if epoch, end, ok, err := s.Tier.Log(t.Name, t.ID, in.PartitionIndex, p).EpochEnd(ctx, requested); err != nil {
				// A timeout gets this code too, because clients retry it.
				out.ErrorCode = wire.CodeKafkaStorageError
			} else if ok {
				out.LeaderEpoch, out.EndOffset = int32(epoch), int64(end)
			}
		})
	} else if epoch, end, ok := p.Log().EpochEnd(requested); ok {
		out.LeaderEpoch, out.EndOffset = int32(epoch), int64(end)
	}
	return err
}
