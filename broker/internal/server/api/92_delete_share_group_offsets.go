package api

import (
	"context"
	"fmt"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

var errNoShareOffsets = fmt.Errorf("%w: the group has no offsets for this topic", topics.ErrNoTopic)

// deleteShareGroupOffsets deletes an empty share group's state for whole topics. A group-level error comes without
// topics, and a repeated topic gets one result.
func deleteShareGroupOffsets(r *request) (listen.Pending, error) {
	var req wire.DeleteShareGroupOffsetsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	refusal := func(err error) wire.Message {
		return &wire.DeleteShareGroupOffsetsResponse{ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)}
	}
	g, err := r.shareCoordinator(acl.Delete, req.GroupID)
	if err != nil {
		return r.respond(refusal(err)), nil
	}

	resp := new(wire.DeleteShareGroupOffsetsResponse)
	var ids []consumer.ID
	var slots []int // the index in resp.Topics of each ID
	for i, t := range distinct(req.Topics, func(t wire.DeleteShareGroupOffsetsRequestTopic) string { return t.Name }) {
		id, _, err := r.shareTopic(g, t.Name)
		if err == nil {
			ids = append(ids, id)
			slots = append(slots, i)
		}
		resp.Topics = append(resp.Topics,
			wire.DeleteShareGroupOffsetsResponseTopic{Name: t.Name, TopicID: id, ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)})
	}

	reply := g.Shares.DeleteOffsets(req.GroupID, ids)
	client := r.caller
	return r.respondLater(reply.Ready, func(ctx context.Context) (wire.Message, error) {
		result, err := reply.Wait(ctx)
		if err != nil || result.Err != nil {
			return refusal(result.Err), err
		}
		for i, existed := range result.Value {
			if out := &resp.Topics[slots[i]]; existed {
				client.auditChange("share group offsets deleted", "group", auditGroup(req.GroupID), "topic", out.Name)
			} else {
				out.TopicID, out.ErrorCode, out.ErrorMessage = wire.UUID{}, r.s.codeOf(errNoShareOffsets), message(errNoShareOffsets)
			}
		}
		return resp, nil
	}), nil
}
