package api

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// offsetFetch returns committed offsets. An unknown group has none, which is not an error.
func offsetFetch(r *request) (listen.Pending, error) {
	var req wire.OffsetFetchRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := new(wire.OffsetFetchResponse)
	repeat := repeated[offsetKey]()

	// Up to version 7, a request names one group.
	if r.version <= 7 {
		dedupOffsets(req.GroupID, req.Topics, repeat)
		var code wire.ErrorCode
		requested := wire.OffsetFetchRequestGroup{GroupID: req.GroupID, MemberEpoch: -1, Topics: req.Topics}
		resp.Topics, code = fetchGroupOffsets(r, &requested, req.RequireStable, r.confirmCoordinator([]string{req.GroupID}))
		resp.ErrorCode = code
		// Versions 0 and 1 have no error code for the group, so each partition carries it.
		if code != wire.CodeNone && r.version < 2 {
			resp.Topics = refusedOffsets(req.Topics, code)
		}
		return r.respond(resp), nil
	}

	ids := make([]string, len(req.Groups))
	for i, g := range req.Groups {
		ids[i] = g.GroupID
	}
	confirmed := r.confirmCoordinator(ids)

	// The response lists all offsets of a group only once, so that a small request cannot cause a huge response.
	listed := map[string]bool{}
	for i := range req.Groups {
		g := &req.Groups[i]
		if g.Topics == nil && listed[g.GroupID] {
			continue
		}
		listed[g.GroupID] = listed[g.GroupID] || g.Topics == nil

		dedupOffsets(g.GroupID, g.Topics, repeat)
		out := wire.OffsetFetchResponseGroup{GroupID: g.GroupID}
		out.Topics, out.ErrorCode = fetchGroupOffsets(r, g, req.RequireStable, confirmed)
		resp.Groups = append(resp.Groups, out)
	}
	return r.respond(resp), nil
}

// offsetKey identifies a requested offset. The version determines whether the topic has a name or an ID.
type offsetKey struct {
	group, topic string
	id           wire.UUID
	partition    int32
}

// dedupOffsets drops repeated partitions, since each may have kilobytes of metadata.
func dedupOffsets(group string, requested []wire.OffsetFetchRequestTopic, repeat func(offsetKey) bool) {
	for i := range requested {
		t := &requested[i]
		t.PartitionIndexes = slices.DeleteFunc(t.PartitionIndexes,
			func(p int32) bool { return repeat(offsetKey{group, t.Name, t.TopicID, p}) })
	}
}

// fetchGroupOffsets lists a group's committed offsets for the requested partitions, or all if the topics are nil. An
// error code applies to the whole group, and comes without topics. A consumer starts from these offsets, so the broker
// refuses unless it has confirmed that it is the coordinator.
func fetchGroupOffsets(r *request, in *wire.OffsetFetchRequestGroup, stable, confirmed bool) ([]wire.OffsetFetchResponseTopic, wire.ErrorCode) {
	if denied := r.authorize(acl.Describe, acl.Group, in.GroupID); denied != nil {
		return nil, r.s.codeOf(denied)
	}

	ask := group.FetchRequest{
		Group: in.GroupID, Member: deref(in.MemberID), Epoch: group.Generation(in.MemberEpoch), All: in.Topics == nil, RequireStable: stable,
	}
	out, slots := prepareOffsetFetch(r, in.Topics, &ask)
	g, err := awaitCoordinator(r, r.s.Groups, in.GroupID)
	if err == nil && !confirmed {
		err = coordinators.ErrNotCoordinator
	}
	if err != nil {
		return nil, r.s.codeOf(err)
	}

	fetched, err := g.FetchOffsets(ask)
	if err != nil {
		return nil, r.s.codeOf(err)
	}

	if ask.All {
		out = allCommitted(r, fetched)
	}
	for i, slot := range slots {
		*slot = fetchedPartition(r.s, fetched[i])
	}

	// The response has the topics in both fields here, but its version encodes only one of them.
	if err := r.admitListed(&wire.OffsetFetchResponse{Topics: out, Groups: []wire.OffsetFetchResponseGroup{{Topics: out}}}); err != nil {
		return nil, r.s.codeOf(err)
	}
	return out, wire.CodeNone
}

// prepareOffsetFetch builds the response topics, fills in the errors that are known here, and adds the other partitions
// to ask. slots holds the response entry for each partition in ask.
func prepareOffsetFetch(r *request, requested []wire.OffsetFetchRequestTopic,
	ask *group.FetchRequest) (out []wire.OffsetFetchResponseTopic, slots []*wire.OffsetFetchResponsePartition) {
	out = make([]wire.OffsetFetchResponseTopic, len(requested))
	for i, t := range requested {
		out[i] = wire.OffsetFetchResponseTopic{Name: t.Name, TopicID: t.TopicID,
			Partitions: make([]wire.OffsetFetchResponsePartition, len(t.PartitionIndexes))}
		if denied := r.authorizeTopic(acl.Describe, []byte(t.Name), t.TopicID, r.version >= 10); denied != nil {
			out[i].Partitions = refusedPartitions(t.PartitionIndexes, r.s.codeOf(denied))
			continue
		}

		name := t.Name
		if r.version >= 10 {
			topic, err := r.s.metadata.topic(nil, t.TopicID, true)
			if err != nil {
				out[i].Partitions = refusedPartitions(t.PartitionIndexes, r.s.codeOf(err))
				continue
			}
			name = topic.Name
		}

		for j, p := range t.PartitionIndexes {
			ask.Partitions = append(ask.Partitions, group.TopicPartition{Topic: name, Partition: p})
			slots = append(slots, &out[i].Partitions[j])
		}
	}
	return out, slots
}

// allCommitted groups offsets by topic. Version 10 omits deleted topics, which have no ID.
func allCommitted(r *request, fetched []group.Fetched) []wire.OffsetFetchResponseTopic {
	out := []wire.OffsetFetchResponseTopic{}
	for rest := fetched; len(rest) > 0; {
		name := rest[0].Topic
		n := slices.IndexFunc(rest, func(f group.Fetched) bool { return f.Topic != name })
		if n < 0 {
			n = len(rest)
		}
		topic := wire.OffsetFetchResponseTopic{Name: name, Partitions: make([]wire.OffsetFetchResponsePartition, n)}
		for i, f := range rest[:n] {
			topic.Partitions[i] = fetchedPartition(r.s, f)
		}
		rest = rest[n:]

		if !r.allowed(acl.Describe, acl.Topic, name) {
			continue
		}
		if r.version >= 10 {
			t := r.s.Topics.Topic(name)
			if t == nil {
				continue
			}
			topic.TopicID = wire.UUID(t.ID)
		}
		out = append(out, topic)
	}
	return out
}

func fetchedPartition(s *Server, f group.Fetched) wire.OffsetFetchResponsePartition {
	return wire.OffsetFetchResponsePartition{
		PartitionIndex: f.Partition, CommittedOffset: int64(f.Offset), CommittedLeaderEpoch: int32(f.Epoch), Metadata: &f.Metadata,
		ErrorCode: s.codeOf(f.Err),
	}
}

// refusedOffsets returns code for every requested partition.
func refusedOffsets(requested []wire.OffsetFetchRequestTopic, code wire.ErrorCode) []wire.OffsetFetchResponseTopic {
	out := make([]wire.OffsetFetchResponseTopic, len(requested))
	for i, t := range requested {
		out[i] = wire.OffsetFetchResponseTopic{Name: t.Name, TopicID: t.TopicID, Partitions: refusedPartitions(t.PartitionIndexes, code)}
	}
	return out
}

func refusedPartitions(indexes []int32, code wire.ErrorCode) []wire.OffsetFetchResponsePartition {
	out := make([]wire.OffsetFetchResponsePartition, len(indexes))
	for i, p := range indexes {
		out[i] = wire.OffsetFetchResponsePartition{PartitionIndex: p, CommittedOffset: -1, CommittedLeaderEpoch: -1,
			Metadata: new(string), ErrorCode: code}
	}
	return out
}
