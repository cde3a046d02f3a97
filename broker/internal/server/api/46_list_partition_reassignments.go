package api

import (
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// listPartitionReassignments lists the reassignments in progress. Like Kafka, it omits other and unknown partitions.
func listPartitionReassignments(r *request) (listen.Pending, error) {
	var req wire.ListPartitionReassignmentsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	if denied := r.authorizeCluster(acl.Describe); denied != nil {
		return r.respond(&wire.ListPartitionReassignmentsResponse{ErrorCode: r.s.codeOf(denied), ErrorMessage: message(denied)}), nil
	}

	resp := new(wire.ListPartitionReassignmentsResponse)
	image := r.s.Store.Image()
	reassigning := map[string][]int32{}
	for _, p := range image.Reassigning() {
		name := image.ByID.Get(p.Topic).Name
		reassigning[name] = append(reassigning[name], p.Index)
	}

	show := func(topic string, only map[int32]bool) {
		out := wire.ListPartitionReassignmentsResponseTopic{Name: topic}
		for _, n := range reassigning[topic] {
			if at := image.Topics.Get(topic).Replicas.At(int(n)); only == nil || only[n] {
				out.Partitions = append(out.Partitions, wire.ListPartitionReassignmentsResponsePartition{
					PartitionIndex: n, Replicas: at.Brokers, AddingReplicas: at.Adding, RemovingReplicas: at.Removing,
				})
			}
		}
		if len(out.Partitions) > 0 {
			resp.Topics = append(resp.Topics, out)
		}
	}

	if req.Topics == nil {
		for _, name := range slices.Sorted(maps.Keys(reassigning)) {
			show(name, nil)
		}
	}
	requested := mergeByTopic(req.Topics, func(t wire.ListPartitionReassignmentsRequestTopic) (string, []int32) {
		return t.Name, t.PartitionIndexes
	})
	for _, in := range requested {
		show(in.topic, in.indexes)
	}
	return r.respond(resp), nil
}

// reassignmentsForwarding sends ListPartitionReassignments to the controller, because a lagging broker would report a
// new reassignment as complete. A client concludes from an empty list that its reassignments are complete, so only that
// response waits until the other brokers have the metadata.
var reassignmentsForwarding = forwarding{route: controllerIfAny, retry: neverRetried, ambiguity: unambiguous,
	propagates: func(m wire.Message) bool { return len(m.(*wire.ListPartitionReassignmentsResponse).Topics) == 0 }}
