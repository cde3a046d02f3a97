package api

import (
	"cmp"
	"context"
	"fmt"

	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/share"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

var errStartOffset = fmt.Errorf("%w: a start offset must be at least 0, or -1 for share.auto.offset.reset", group.ErrInvalidRequest)

// alterShareGroupOffsets resets start offsets of an empty share group, which it creates if necessary. A group-level
// error comes without topics.
func alterShareGroupOffsets(r *request) (listen.Pending, error) {
	var req wire.AlterShareGroupOffsetsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	refusal := func(err error) wire.Message {
		return &wire.AlterShareGroupOffsetsResponse{ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)}
	}
	g, err := r.shareCoordinator(acl.Read, req.GroupID)
	err = cmp.Or(err, r.s.checkShareVersion())
	if err != nil {
		return r.respond(refusal(err)), nil
	}

	resp := new(wire.AlterShareGroupOffsetsResponse)
	var all []share.Offset
	var changed []string
	for _, t := range req.Topics {
		id, partitions, err := r.shareTopic(g, t.Name)
		out := wire.AlterShareGroupOffsetsResponseTopic{Name: t.Name, TopicID: id}
		for _, p := range t.Partitions {
			err := err
			switch {
			case err != nil:
			case p.PartitionIndex < 0 || p.PartitionIndex >= partitions:
				err = noTopic(fmt.Sprintf("%s-%d", t.Name, p.PartitionIndex))
			case p.StartOffset < share.Unresolved:
				err = errStartOffset
			default:
				at := consumer.TopicPartition{Topic: id, Partition: p.PartitionIndex}
				all = append(all, share.Offset{TopicPartition: at, Start: p.StartOffset})
				changed = append(changed, fmt.Sprintf("%s-%d=%d", t.Name, p.PartitionIndex, p.StartOffset))
			}
			out.Partitions = append(out.Partitions, wire.AlterShareGroupOffsetsResponsePartition{PartitionIndex: p.PartitionIndex,
				ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)})
		}
		resp.Topics = append(resp.Topics, out)
	}
	if len(all) == 0 {
		return r.respond(resp), nil
	}

	reply := g.Shares.ResetOffsets(req.GroupID, all)
	client := r.caller
	return r.respondLater(reply.Ready, func(ctx context.Context) (wire.Message, error) {
		result, err := reply.Wait(ctx)
		if err != nil || result.Err != nil {
			return refusal(result.Err), err
		}
		client.auditChange("share group offsets reset", "group", auditGroup(req.GroupID), "partitions", len(changed),
			"offsets", fmt.Sprintf("%.1000s", fmt.Sprint(changed)))
		return resp, nil
	}), nil
}

// shareTopic authorizes a change to a share group's offsets in a topic, and looks the topic up.
func (r *request) shareTopic(g *group.Coordinator, name string) (id consumer.ID, partitions int32, err error) {
	if err := r.authorize(acl.Read, acl.Topic, name); err != nil {
		return id, 0, err
	}
	t, ok := g.Image().Topic(name)
	if !ok {
		// The topic may have been created through another broker a moment ago.
		r.catchUp()
		t, ok = g.Image().Topic(name)
		if !ok {
			return id, 0, noTopic(name)
		}
	}
	return t.ID, t.Partitions, nil
}
