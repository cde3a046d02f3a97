package api

import (
	"github.com/streambus/streambus/broker/internal/cluster/controller"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// alterPartitionReassignments starts or cancels reassignments.
func alterPartitionReassignments(r *request) (listen.Pending, error) {
	var req wire.AlterPartitionReassignmentsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := &wire.AlterPartitionReassignmentsResponse{AllowReplicationFactorChange: req.AllowReplicationFactorChange}
	denied := r.authorizeCluster(acl.Alter)
	resp.ErrorCode, resp.ErrorMessage = r.s.codeOf(denied), message(denied)

	// A denied request gets Kafka's default for this field, which is true.
	resp.AllowReplicationFactorChange = resp.AllowReplicationFactorChange || denied != nil

	var errs []error
	if denied == nil {
		var err error
		errs, err = reassign(r, &req)
		if err != nil {
			// If this broker is no longer the controller, the request is retried with the current one.
			return nil, err
		}
	}

	for _, in := range req.Topics {
		out := wire.AlterPartitionReassignmentsResponseTopic{Name: in.Name}
		for _, p := range in.Partitions {
			err := denied
			if err == nil {
				err, errs = errs[0], errs[1:]
			}
			out.Partitions = append(out.Partitions, wire.AlterPartitionReassignmentsResponsePartition{
				PartitionIndex: p.PartitionIndex, ErrorCode: r.s.codeOf(err), ErrorMessage: message(err),
			})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return r.respond(resp), nil
}

// reassign applies the reassignments in request order, and returns each one's result.
func reassign(r *request, req *wire.AlterPartitionReassignmentsRequest) (errs []error, err error) {
	var all []controller.Reassignment
	for _, in := range req.Topics {
		for _, p := range in.Partitions {
			all = append(all, controller.Reassignment{Topic: in.Name, Partition: p.PartitionIndex, Brokers: p.Replicas})
		}
	}
	errs, err = r.s.admin.Reassign(r.ctx, all, controller.ReassignOptions{KeepFactor: !req.AllowReplicationFactorChange, Planned: req.Planned})

	moved := 0
	for _, refused := range errs {
		if refused == nil {
			moved++
		}
	}
	if moved > 0 {
		r.auditChange("partition reassignments altered", "partitions", moved)
	}
	return errs, err
}

func markAlterPartitionReassignments(resp wire.Message) {
	m := resp.(*wire.AlterPartitionReassignmentsResponse)
	for _, t := range m.Topics {
		for i := range t.Partitions {
			replaceAmbiguous(&t.Partitions[i].ErrorCode, &t.Partitions[i].ErrorMessage, wire.CodeNoReassignmentInProgress)
		}
	}
}
