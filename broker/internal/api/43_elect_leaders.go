package api

import (
	"errors"
	"fmt"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/cluster/controller"
	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/wire"
)

// What an election may come to, beside partitions that do not exist. Of one replica the leader is always the right one, or there is none.
var (
	errElection    = errors.New("the type of election must be 0 (preferred) or 1 (unclean)")
	errElected     = errors.New("the partition has the leader that it should have")
	errNoPreferred = errors.New("the partition is offline, and so is its one replica")
	errNoEligible  = errors.New("the partition is offline, and has no other replica")
)

func electLeaders(r *request) (listen.Pending, error) {
	var req wire.ElectLeadersRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	resp := new(wire.ElectLeadersResponse)
	wrong := r.command(acl.Alter)
	if wrong == nil && req.ElectionType != wire.ElectionPreferred && req.ElectionType != wire.ElectionUnclean {
		wrong = errElection
	}
	if wrong != nil {
		resp.ErrorCode = r.s.codeOf(wrong)
		for _, in := range req.Topics {
			out := wire.ElectLeadersResponseTopic{Name: in.Name}
			for _, p := range in.Partitions {
				out.Partitions = append(out.Partitions, wire.ElectLeadersResponsePartition{PartitionIndex: p, ErrorCode: resp.ErrorCode, ErrorMessage: message(wrong)})
			}
			resp.Topics = append(resp.Topics, out)
		}
		return r.answer(resp), nil
	}
	asked, all := req.Topics, req.Topics == nil
	if all {
		for _, t := range r.s.Topics.All() {
			in := wire.ElectLeadersRequestTopic{Name: t.Name}
			for i := range int32(t.Partitions) {
				in.Partitions = append(in.Partitions, i)
			}
			asked = append(asked, in)
		}
	}
	errs, err := holdElections(r, asked, req.ElectionType == wire.ElectionUnclean)
	if err != nil {
		return nil, err // the client asks whoever controls by now
	}
	for _, in := range asked {
		out := wire.ElectLeadersResponseTopic{Name: in.Name}
		for _, p := range in.Partitions {
			err := errs[0]
			errs = errs[1:]
			if err == nil && req.ElectionType == wire.ElectionUnclean {
				r.changed("unclean leader election", "topic", in.Name, "partition", p)
			}
			if all && (errors.Is(err, errElected) || errors.Is(err, control.ErrNoElection)) {
				continue // who asks for all wants to hear of those alone that changed, or could not
			}
			out.Partitions = append(out.Partitions, wire.ElectLeadersResponsePartition{PartitionIndex: p, ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)})
		}
		if !all || len(out.Partitions) > 0 {
			resp.Topics = append(resp.Topics, out)
		}
	}
	return r.answer(resp), nil
}

// holdElections holds elections in the order in which they are asked for, and says what became of each.
func holdElections(r *request, asked []wire.ElectLeadersRequestTopic, unclean bool) (errs []error, err error) {
	var all []controller.Election
	for _, in := range asked {
		for _, p := range in.Partitions {
			all = append(all, controller.Election{Topic: in.Name, Partition: p})
		}
	}
	if r.s.Cluster != nil {
		return r.s.Cluster.Controller.Elect(r.ctx, all, unclean)
	}
	for _, e := range all {
		errs = append(errs, noElection(r.s, e.Topic, e.Partition, unclean))
	}
	return errs, nil
}

// noElection says why there is nothing to elect where there is one broker; it is never nil.
func noElection(s *Server, topic string, partition int32, unclean bool) error {
	if err := s.layout.exists(topic, partition); err != nil {
		return err
	}
	t := s.Topics.Topic(topic)
	if t == nil {
		return noTopic(topic) // deleted a moment ago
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
