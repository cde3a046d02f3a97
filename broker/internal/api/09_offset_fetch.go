package api

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/coordinators"
	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/wire"
)

// offsetFetch tells what groups have committed. A group that never was has committed nothing, which is no error.
func offsetFetch(r *request) (listen.Pending, error) {
	var req wire.OffsetFetchRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	resp := new(wire.OffsetFetchResponse)
	again := repeated[askedOffset]()
	if r.version <= 7 {
		offsetsOnce(req.GroupID, req.Topics, again)
		var code wire.ErrorCode
		asked := wire.OffsetFetchRequestGroup{GroupID: req.GroupID, MemberEpoch: -1, Topics: req.Topics}
		resp.Topics, code = committedBy(r, &asked, req.RequireStable, r.coordinates([]string{req.GroupID}))
		resp.ErrorCode = code
		if code != wire.CodeNone && r.version < 2 { // each partition says it
			resp.Topics = refusedOffsets(req.Topics, code)
		}
		return r.answer(resp), nil
	}
	ids := make([]string, len(req.Groups))
	for i, g := range req.Groups {
		ids[i] = g.GroupID
	}
	sure := r.coordinates(ids)
	all := map[string]bool{} // that were asked for all they have: once is enough, a short request must not make a long answer
	for i := range req.Groups {
		g := &req.Groups[i]
		if g.Topics == nil && all[g.GroupID] {
			continue
		}
		all[g.GroupID] = all[g.GroupID] || g.Topics == nil
		offsetsOnce(g.GroupID, g.Topics, again)
		out := wire.OffsetFetchResponseGroup{GroupID: g.GroupID}
		out.Topics, out.ErrorCode = committedBy(r, g, req.RequireStable, sure)
		resp.Groups = append(resp.Groups, out)
	}
	return r.answer(resp), nil
}

// askedOffset is what a request asks for. The topic has a name or an ID, as the version has it.
type askedOffset struct {
	group, topic string
	id           wire.UUID
	partition    int32
}

// offsetsOnce leaves out the partitions that a request has named before, since each may have kilobytes of metadata.
func offsetsOnce(group string, asked []wire.OffsetFetchRequestTopic, again func(askedOffset) bool) {
	for i := range asked {
		t := &asked[i]
		t.PartitionIndexes = slices.DeleteFunc(t.PartitionIndexes, func(p int32) bool { return again(askedOffset{group, t.Name, t.TopicID, p}) })
	}
}

// committedBy lists what a group has committed for the partitions asked for; nil topics ask for all. A code other than none is the
// whole group's, and there are no topics then. A consumer begins where it is told, so a broker that is not sure to coordinate the group says nothing.
func committedBy(r *request, in *wire.OffsetFetchRequestGroup, stable, sure bool) ([]wire.OffsetFetchResponseTopic, wire.ErrorCode) {
	if denied := r.may(acl.Describe, acl.Group, in.GroupID); denied != nil {
		return nil, r.s.codeOf(denied)
	}
	ask := group.FetchRequest{
		Group: in.GroupID, Member: deref(in.MemberID), Epoch: group.Generation(in.MemberEpoch), All: in.Topics == nil, RequireStable: stable,
	}
	out, places := offsetShape(r, in.Topics, &ask)
	g, err := oneOfMany(r, r.s.Groups, in.GroupID)
	if err == nil && !sure {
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
		return allCommitted(r, fetched), wire.CodeNone
	}
	for i, f := range fetched {
		*places[i] = fetchedPartition(r.s, f)
	}
	return out, wire.CodeNone
}

// offsetShape makes the topics of the response, fills in what is not known here, and has the rest asked for: places says where the
// answer to each partition in ask goes.
func offsetShape(r *request, asked []wire.OffsetFetchRequestTopic, ask *group.FetchRequest) (out []wire.OffsetFetchResponseTopic, places []*wire.OffsetFetchResponsePartition) {
	out = make([]wire.OffsetFetchResponseTopic, len(asked))
	for i, t := range asked {
		out[i] = wire.OffsetFetchResponseTopic{Name: t.Name, TopicID: t.TopicID, Partitions: make([]wire.OffsetFetchResponsePartition, len(t.PartitionIndexes))}
		if denied := r.mayTopic(acl.Describe, []byte(t.Name), t.TopicID, r.version >= 10); denied != nil {
			out[i].Partitions = refusedPartitions(t.PartitionIndexes, r.s.codeOf(denied))
			continue
		}
		name := t.Name
		if r.version >= 10 {
			topic, err := r.s.layout.topic(nil, t.TopicID, true)
			if err != nil {
				out[i].Partitions = refusedPartitions(t.PartitionIndexes, r.s.codeOf(err))
				continue
			}
			name = topic.Name
		}
		for j, p := range t.PartitionIndexes {
			ask.Partitions = append(ask.Partitions, group.TopicPartition{Topic: name, Partition: p})
			places = append(places, &out[i].Partitions[j])
		}
	}
	return out, places
}

// allCommitted groups all that there is by topic. A topic that is no more has no id by which version 10 could name it.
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
		if !r.sees(acl.Describe, acl.Topic, name) {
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

// refusedOffsets is the answer to each partition asked for, when it is an error.
func refusedOffsets(asked []wire.OffsetFetchRequestTopic, code wire.ErrorCode) []wire.OffsetFetchResponseTopic {
	out := make([]wire.OffsetFetchResponseTopic, len(asked))
	for i, t := range asked {
		out[i] = wire.OffsetFetchResponseTopic{Name: t.Name, TopicID: t.TopicID, Partitions: refusedPartitions(t.PartitionIndexes, code)}
	}
	return out
}

func refusedPartitions(indexes []int32, code wire.ErrorCode) []wire.OffsetFetchResponsePartition {
	out := make([]wire.OffsetFetchResponsePartition, len(indexes))
	for i, p := range indexes {
		out[i] = wire.OffsetFetchResponsePartition{PartitionIndex: p, CommittedOffset: -1, CommittedLeaderEpoch: -1, Metadata: new(string), ErrorCode: code}
	}
	return out
}
