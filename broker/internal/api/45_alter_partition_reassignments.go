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

var errNoMove = errors.New("the partition is not being moved")

// alterPartitionReassignments begins to move partitions, or calls moves off. Where there is one broker, the only move is to where the partition is.
func alterPartitionReassignments(r *request) (listen.Pending, error) {
	var req wire.AlterPartitionReassignmentsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	resp := &wire.AlterPartitionReassignmentsResponse{AllowReplicationFactorChange: req.AllowReplicationFactorChange}
	denied := r.command(acl.Alter)
	resp.ErrorCode, resp.ErrorMessage = r.s.codeOf(denied), message(denied)
	resp.AllowReplicationFactorChange = resp.AllowReplicationFactorChange || denied != nil // Kafka's default
	var errs []error
	if denied == nil {
		var err error
		if errs, err = beginMoves(r, &req); err != nil {
			return nil, err // the client asks whoever controls by now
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
	return r.answer(resp), nil
}

// beginMoves moves partitions in the order in which they are asked for, and says what is wrong with each.
func beginMoves(r *request, req *wire.AlterPartitionReassignmentsRequest) (errs []error, err error) {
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
			r.changed("partitions are moved", "partitions", moved)
		}
		return errs, err
	}
	for _, m := range all {
		errs = append(errs, checkMove(r.s, m.Topic, m.Partition, m.Brokers))
	}
	return errs, nil
}

// checkMove says what is wrong with moving a partition of the only broker to replicas; nil replicas cancel a move.
func checkMove(s *Server, topic string, partition int32, replicas []int32) error {
	switch {
	case s.layout.exists(topic, partition) != nil:
		return s.layout.exists(topic, partition)
	case replicas == nil:
		return fmt.Errorf("%w: there is nothing to cancel", errNoMove)
	case !slices.Equal(replicas, []int32{s.NodeID}):
		return fmt.Errorf("%w: to brokers %v; there is only broker %d", errAssignment, replicas, s.NodeID)
	}
	return nil
}
