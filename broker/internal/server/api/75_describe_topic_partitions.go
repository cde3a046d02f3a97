package api

import (
	"errors"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

var errCursor = errors.New("the cursor has a topic that was not requested, or a negative partition")

// describeTopicPartitions describes topics in pages (KIP-966). Topics are sorted by name and the cursor names the first
// partition that did not fit, so topics created or deleted between pages do not affect the others.
func describeTopicPartitions(r *request) (listen.Pending, error) {
	var req wire.DescribeTopicPartitionsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := new(wire.DescribeTopicPartitionsResponse)
	from := wire.DescribeTopicPartitionsCursor{}
	if req.Cursor != nil {
		from = *req.Cursor
		at := wire.DescribeTopicPartitionsRequestTopic{Name: from.TopicName}
		if from.PartitionIndex < 0 || (len(req.Topics) > 0 && !slices.Contains(req.Topics, at)) {
			for _, t := range req.Topics {
				resp.Topics = append(resp.Topics,
					wire.DescribeTopicPartitionsResponseTopic{Name: &t.Name, ErrorCode: r.s.codeOf(errCursor),
						TopicAuthorizedOperations: wire.NoAuthorizedOperations})
			}
			return r.respond(resp), nil
		}
	}

	names := namesFrom(r, req.Topics, from.TopicName)
	// A page has at least one partition, so that the client always makes progress.
	left := max(min(int(req.ResponsePartitionLimit), r.s.Limits.PagePartitions), 1)
	for _, name := range names {
		first := 0
		if name == from.TopicName {
			first = int(from.PartitionIndex)
		}
		if left == 0 {
			resp.NextCursor = &wire.DescribeTopicPartitionsCursor{TopicName: name}
			break
		}

		out, next := pageOf(r, name, first, left)
		resp.Topics = append(resp.Topics, out)
		left -= len(out.Partitions)
		if next > 0 {
			resp.NextCursor = &wire.DescribeTopicPartitionsCursor{TopicName: name, PartitionIndex: int32(next)}
			break
		}
	}
	return r.respond(resp), nil
}

// namesFrom lists the requested topics, or all if none are requested, starting at from.
func namesFrom(r *request, requested []wire.DescribeTopicPartitionsRequestTopic, from string) (names []string) {
	for _, t := range requested {
		names = append(names, t.Name)
	}
	if len(requested) == 0 {
		for _, t := range r.s.Topics.All() {
			if r.allowed(acl.Describe, acl.Topic, t.Name) {
				names = append(names, t.Name)
			}
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	return slices.DeleteFunc(names, func(n string) bool { return strings.Compare(n, from) < 0 })
}

// pageOf describes up to limit partitions of a topic, starting at first. next is the following partition, or 0 at the
// end.
func pageOf(r *request, name string, first, limit int) (out wire.DescribeTopicPartitionsResponseTopic, next int) {
	out.Default()
	out.Name = &name
	if denied := r.authorize(acl.Describe, acl.Topic, name); denied != nil {
		out.ErrorCode = r.s.codeOf(denied)
		return out, 0
	}

	out.TopicAuthorizedOperations = r.operations(acl.Topic, name)
	t := r.s.Topics.Topic(name)
	if t == nil {
		// The error of Describe distinguishes an invalid name from an unknown one.
		_, err := r.s.Topics.Configs.Describe(topics.Resource{Kind: topics.TopicResource, Name: name}, nil)
		if err == nil {
			err = noTopic(name) // The topic was created after the lookup.
		}
		out.ErrorCode = r.s.codeOf(err)
		return out, 0
	}

	full := r.s.metadata.describe(t)
	out.TopicID, out.IsInternal = full.TopicID, full.IsInternal
	first = min(first, len(full.Partitions))
	end := min(first+limit, len(full.Partitions))
	for _, p := range full.Partitions[first:end] {
		eligible := []int32{}
		if at, ok := r.s.metadata.replicas(t, p.PartitionIndex); ok {
			eligible = append(eligible, at.Eligible...)
		}
		out.Partitions = append(out.Partitions, wire.DescribeTopicPartitionsResponsePartition{
			ErrorCode: p.ErrorCode, PartitionIndex: p.PartitionIndex, LeaderID: p.LeaderID, LeaderEpoch: p.LeaderEpoch,
			ReplicaNodes: p.ReplicaNodes, IsrNodes: p.IsrNodes, OfflineReplicas: p.OfflineReplicas,
			EligibleLeaderReplicas: eligible, LastKnownElr: []int32{},
		})
	}
	if end < len(full.Partitions) {
		return out, end
	}
	return out, 0
}
