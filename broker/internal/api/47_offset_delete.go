package api

import (
	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/wire"
)

// offsetDelete takes offsets out of a group, but for topics that its members read (KIP-496). An error of the group is told instead of
// the topics.
func offsetDelete(r *request) (listen.Pending, error) {
	var req wire.OffsetDeleteRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	err := r.may(acl.Delete, acl.Group, req.GroupID)
	if err == nil {
		err = errGroup(req.GroupID)
	}
	if err != nil {
		return r.answer(&wire.OffsetDeleteResponse{ErrorCode: r.s.codeOf(err)}), nil
	}
	resp, all, places := offsetDeleteShape(r, &req)
	done := partition.NewFuture()
	g, err := r.s.Groups.Get(r.ctx, req.GroupID)
	var errs []error
	if err == nil {
		errs, err = g.Admin.OffsetDelete(r.ctx, req.GroupID, all, done)
	}
	if err != nil {
		return r.answer(&wire.OffsetDeleteResponse{ErrorCode: r.s.groupCode(err)}), nil
	}
	r.auditOffsetDelete(req.GroupID, all, errs)
	for i, err := range errs {
		places[i].ErrorCode = r.s.codeOf(err)
	}
	return r.recorded(done, func(err error) wire.Message {
		if err != nil {
			return &wire.OffsetDeleteResponse{ErrorCode: r.s.groupCode(err)}
		}
		return resp
	}), nil
}

// offsetDeleteShape makes the response, with the errors of partitions that there are not, and lists the rest, with the places for what becomes of each.
func offsetDeleteShape(r *request, req *wire.OffsetDeleteRequest) (resp *wire.OffsetDeleteResponse, all []group.TopicPartition, places []*wire.OffsetDeleteResponsePartition) {
	resp = &wire.OffsetDeleteResponse{Topics: make([]wire.OffsetDeleteResponseTopic, len(req.Topics))}
	for i, t := range req.Topics {
		out := &resp.Topics[i]
		out.Name, out.Partitions = t.Name, make([]wire.OffsetDeleteResponsePartition, len(t.Partitions))
		denied := r.may(acl.Read, acl.Topic, t.Name)
		for j, p := range t.Partitions {
			out.Partitions[j].PartitionIndex = p.PartitionIndex
			if denied != nil {
				out.Partitions[j].ErrorCode = r.s.codeOf(denied)
				continue
			}
			if r.s.layout.exists(t.Name, p.PartitionIndex) != nil {
				out.Partitions[j].ErrorCode = wire.CodeUnknownTopicOrPartition
				continue
			}
			all = append(all, group.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex})
			places = append(places, &out.Partitions[j])
		}
	}
	return resp, all, places
}
