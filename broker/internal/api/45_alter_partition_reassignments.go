package api

import (
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/cluster/controller"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/wire"
)

var errNoReassignment = errors.New("no reassignment is in progress")

// alterPartitionReassignments starts or cancels reassignments. A standalone broker accepts only the current assignment.
func alterPartitionReassignments(r *request) (listen.Pending, error) {
	var req wire.AlterPartitionReassignmentsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	resp := &wire.AlterPartitionReassignmentsResponse{AllowReplicationFactorChange: req.AllowReplicationFactorChange}
	denied := r.authorizeCluster(acl.Alter)
	resp.ErrorCode, resp.ErrorMessage = r.s.codeOf(denied), message(denied)
	resp.AllowReplicationFactorChange = resp.AllowReplicationFactorChange || denied != nil // Kafka's default
	var errs []error
	if denied == nil {
		var err error
		if errs, err = reassign(r, &req); err != nil {
			return nil, err // retried with the current controller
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
	if r.s.Cluster != nil {
		errs, err = r.s.Cluster.Controller.Reassign(r.ctx, all, !req.AllowReplicationFactorChange)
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
	for _, m := range all {
		errs = append(errs, checkStandaloneReassignment(r.s, m.Topic, m.Partition, m.Brokers))
	}
	return errs, nil
}

// checkStandaloneReassignment validates a reassignment on a standalone broker. nil replicas cancel one.
func checkStandaloneReassignment(s *Server, topic string, partition int32, replicas []int32) error {
	switch {
	case s.metadata.exists(topic, partition) != nil:
		return s.metadata.exists(topic, partition)
	case replicas == nil:
		return fmt.Errorf("%w: there is nothing to cancel", errNoReassignment)
	case !slices.Equal(replicas, []int32{s.NodeID}):
		return fmt.Errorf("%w: brokers %v were requested, but the only broker is %d", errAssignment, replicas, s.NodeID)
	}
	return nil
}

func markAlterPartitionReassignments(resp wire.Message) {
	m := resp.(*wire.AlterPartitionReassignmentsResponse)
	for _, t := range m.Topics {
		for i := range t.Partitions {
			replaceAmbiguous(&t.Partitions[i].ErrorCode, &t.Partitions[i].ErrorMessage, wire.CodeNoReassignmentInProgress)
		}
	}
}
