package api

import (
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/cluster/controller"
	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/wire"
)

// Election errors. On a standalone broker the only replica is either the leader or offline.
var (
	errElection    = errors.New("the election type must be 0 (preferred) or 1 (unclean)")
	errElected     = errors.New("the preferred replica is already the leader")
	errNoPreferred = errors.New("the preferred replica is offline")
	errNoEligible  = errors.New("the partition is offline and has no other replica")
)

func electLeaders(r *request) (listen.Pending, error) {
	var req wire.ElectLeadersRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	resp := new(wire.ElectLeadersResponse)
	reqErr := r.authorizeCluster(acl.Alter)
	if reqErr == nil && req.ElectionType != wire.ElectionPreferred && req.ElectionType != wire.ElectionUnclean {
		reqErr = errElection
	}
	if reqErr != nil {
		resp.ErrorCode = r.s.codeOf(reqErr)
		for _, in := range req.Topics {
			out := wire.ElectLeadersResponseTopic{Name: in.Name}
			for _, p := range in.Partitions {
				out.Partitions = append(out.Partitions,
					wire.ElectLeadersResponsePartition{PartitionIndex: p, ErrorCode: resp.ErrorCode, ErrorMessage: message(reqErr)})
			}
			resp.Topics = append(resp.Topics, out)
		}
		return r.respond(resp), nil
	}
	requested, all := req.Topics, req.Topics == nil
	if all {
		for _, t := range r.s.Topics.All() {
			in := wire.ElectLeadersRequestTopic{Name: t.Name}
			for i := range int32(t.Partitions) {
				in.Partitions = append(in.Partitions, i)
			}
			requested = append(requested, in)
		}
	}
	errs, err := holdElections(r, requested, req.ElectionType == wire.ElectionUnclean)
	if err != nil {
		return nil, err // retried with the current controller
	}
	for _, in := range requested {
		out := wire.ElectLeadersResponseTopic{Name: in.Name}
		for _, p := range in.Partitions {
			err := errs[0]
			errs = errs[1:]
			if err == nil && req.ElectionType == wire.ElectionUnclean {
				r.auditChange("unclean leader election", "topic", in.Name, "partition", p)
			}
			if all && (errors.Is(err, errElected) || errors.Is(err, control.ErrNoElection)) {
				continue // a request for all partitions omits those that need no election
			}
			out.Partitions = append(out.Partitions,
				wire.ElectLeadersResponsePartition{PartitionIndex: p, ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)})
		}
		if !all || len(out.Partitions) > 0 {
			resp.Topics = append(resp.Topics, out)
		}
	}
	return r.respond(resp), nil
}

// holdElections runs the elections in request order, and returns each one's result.
func holdElections(r *request, requested []wire.ElectLeadersRequestTopic, unclean bool) (errs []error, err error) {
	var all []controller.Election
	for _, in := range requested {
		for _, p := range in.Partitions {
			all = append(all, controller.Election{Topic: in.Name, Partition: p})
		}
	}
	if r.s.Cluster != nil {
		return electUnlessManaged(r, all, unclean)
	}
	for _, e := range all {
		errs = append(errs, standaloneElectionError(r.s, e.Topic, e.Partition, unclean))
	}
	return errs, nil
}

// electUnlessManaged asks the controller for the elections, except for an unclean one that could lose schemas.
func electUnlessManaged(r *request, all []controller.Election, unclean bool) ([]error, error) {
	t := r.s.Store.Image().Topics.Get(topics.SchemasTopic)
	if !unclean || t == nil || !topics.Managed(r.s.Topics.Live().View(), t) || t.Replicas[0].Leader != meta.NoBroker {
		return r.s.Cluster.Controller.Elect(r.ctx, all, unclean)
	}
	refused := func(e controller.Election) bool { return e.Topic == t.Name }
	errs, err := r.s.Cluster.Controller.Elect(r.ctx, slices.DeleteFunc(slices.Clone(all), refused), unclean)
	if err != nil {
		return nil, err
	}
	results := make([]error, len(all))
	for i, e := range all {
		if results[i] = topics.ErrManaged; !refused(e) {
			results[i], errs = errs[0], errs[1:]
		}
	}
	return results, nil
}

// standaloneElectionError explains why a standalone broker has nothing to elect. It never returns nil.
func standaloneElectionError(s *Server, topic string, partition int32, unclean bool) error {
	if err := s.metadata.exists(topic, partition); err != nil {
		return err
	}
	t := s.Topics.Topic(topic)
	if t == nil {
		return noTopic(topic) // just deleted
	}
	_, err := t.Partition(partition)
	switch {
	case err == nil:
		return fmt.Errorf("%w: broker %d", errElected, s.NodeID)
	case !unclean:
		return fmt.Errorf("%w: %w", errNoPreferred, err)
	}
	return fmt.Errorf("%w: %w", errNoEligible, err)
}
