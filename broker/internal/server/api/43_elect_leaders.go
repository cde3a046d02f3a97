package api

import (
	"errors"

	"github.com/streambus/streambus/broker/internal/cluster/controller"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

var errElection = errors.New("the election type must be 0 (preferred) or 1 (unclean)")

// electLeaders runs preferred or unclean leader elections for the requested partitions, or for all.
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

	requested := req.Topics
	all := req.Topics == nil
	if all {
		for _, t := range r.s.Topics.All() {
			in := wire.ElectLeadersRequestTopic{Name: t.Name}
			for i := range int32(t.Partitions) {
				in.Partitions = append(in.Partitions, i)
			}
			requested = append(requested, in)
		}
	}

	errs, err := runElections(r, requested, req.ElectionType == wire.ElectionUnclean)
	if err != nil {
		// If this broker is no longer the controller, the request is retried with the current one.
		return nil, err
	}

	// errs has one result for each requested partition, in the same order.
	for _, in := range requested {
		out := wire.ElectLeadersResponseTopic{Name: in.Name}
		for _, p := range in.Partitions {
			err := errs[0]
			errs = errs[1:]
			if err == nil && req.ElectionType == wire.ElectionUnclean {
				r.auditChange("unclean leader election", "topic", in.Name, "partition", p)
			}
			// A request for all partitions omits those that need no election.
			if all && (errors.Is(err, errElected) || errors.Is(err, decisions.ErrNoElection)) {
				continue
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

// runElections runs the elections in request order, and returns each one's result.
func runElections(r *request, requested []wire.ElectLeadersRequestTopic, unclean bool) (errs []error, err error) {
	var all []controller.Election
	for _, in := range requested {
		for _, p := range in.Partitions {
			all = append(all, controller.Election{Topic: in.Name, Partition: p})
		}
	}
	return r.s.admin.Elect(r.ctx, all, unclean)
}
