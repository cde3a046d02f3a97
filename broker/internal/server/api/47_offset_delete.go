package api

import (
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// offsetDelete deletes committed offsets, except for topics that the group subscribes to (KIP-496). A group-level error
// comes without topics.
func offsetDelete(r *request) (listen.Pending, error) {
	var req wire.OffsetDeleteRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	err := r.authorize(acl.Delete, acl.Group, req.GroupID)
	if err == nil {
		err = checkGroupID(req.GroupID)
	}
	if err != nil {
		return r.respond(&wire.OffsetDeleteResponse{ErrorCode: r.s.codeOf(err)}), nil
	}

	resp, all, slots := prepareOffsetDelete(r, &req)
	done := partition.NewFuture()
	g, err := r.s.Groups.Get(r.ctx, req.GroupID)
	var errs []error
	if err == nil {
		errs, err = g.Admin.OffsetDelete(req.GroupID, all, done)
	}
	if err != nil {
		return r.respond(&wire.OffsetDeleteResponse{ErrorCode: r.s.groupCode(err)}), nil
	}

	r.auditOffsetDelete(req.GroupID, all, errs)
	for i, err := range errs {
		slots[i].ErrorCode = r.s.codeOf(err)
	}
	return r.respondAfterWrite(done, func(err error) wire.Message {
		if err != nil {
			return &wire.OffsetDeleteResponse{ErrorCode: r.s.groupCode(err)}
		}
		return resp
	}), nil
}

// prepareOffsetDelete builds the response with its per-partition errors, and lists the other partitions with their
// response entries.
func prepareOffsetDelete(r *request,
	req *wire.OffsetDeleteRequest) (resp *wire.OffsetDeleteResponse, all []group.TopicPartition, slots []*wire.OffsetDeleteResponsePartition) {
	resp = &wire.OffsetDeleteResponse{Topics: make([]wire.OffsetDeleteResponseTopic, len(req.Topics))}
	for i, t := range req.Topics {
		out := &resp.Topics[i]
		out.Name, out.Partitions = t.Name, make([]wire.OffsetDeleteResponsePartition, len(t.Partitions))
		denied := r.authorize(acl.Read, acl.Topic, t.Name)
		for j, p := range t.Partitions {
			out.Partitions[j].PartitionIndex = p.PartitionIndex
			if denied != nil {
				out.Partitions[j].ErrorCode = r.s.codeOf(denied)
				continue
			}
			if r.s.metadata.exists(t.Name, p.PartitionIndex) != nil {
				out.Partitions[j].ErrorCode = wire.CodeUnknownTopicOrPartition
				continue
			}
			all = append(all, group.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex})
			slots = append(slots, &out.Partitions[j])
		}
	}
	return resp, all, slots
}
