package api

import (
	"errors"
	"fmt"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// CreateTopics validation errors, in addition to those of package topics.
var (
	errRepeated    = errors.New("the topic is named twice in the request")
	errReplication = errors.New("invalid replication factor")
	errAssignment  = errors.New("invalid replica assignment")
	errMixed       = errors.New("partitions and replication factor must be -1 when replicas are assigned")
	errNullSetting = errors.New("a topic setting must have a value")
)

// createTopics creates each topic independently. A topic that the request names twice is not created.
func createTopics(r *request) (listen.Pending, error) {
	var req wire.CreateTopicsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	// The response lists every setting of each new topic. It has no synonyms, so half of the usual estimate suffices.
	if err := r.reserve(len(req.Topics) * len(config.TopicDefs) * settingBytes / 2); err != nil {
		return nil, err
	}

	times := map[string]int{}
	for _, t := range req.Topics {
		times[t.Name]++
	}

	resp := new(wire.CreateTopicsResponse)
	for _, t := range distinct(req.Topics, func(t wire.CreateTopicsRequestTopic) string { return t.Name }) {
		var out wire.CreateTopicsResponseTopic
		out.Default()
		out.Name, out.Configs = t.Name, []wire.CreateTopicsResponseConfig{}
		err := errRepeated
		if times[t.Name] == 1 {
			err = createOne(r, t, req.ValidateOnly, &out)
		}

		// The error must not reveal the name of a topic that the client may not describe.
		if collision := (*topics.CollisionError)(nil); errors.As(err, &collision) && !r.allowed(acl.Describe, acl.Topic, collision.Other) {
			err = fmt.Errorf("%w: %q collides with an existing topic, because metric names do not distinguish '.' from '_'",
				topics.ErrName, t.Name)
		}

		if err != nil {
			out.ErrorCode, out.ErrorMessage = createCode(r.s, err), message(err)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return r.respond(resp), nil
}

func createCode(s *Server, err error) wire.ErrorCode {
	switch {
	case errors.Is(err, errRepeated), errors.Is(err, errMixed):
		return wire.CodeInvalidRequest
	case errors.Is(err, errReplication):
		return wire.CodeInvalidReplicationFactor
	case errors.Is(err, errAssignment):
		return wire.CodeInvalidReplicaAssignment
	case errors.Is(err, errNullSetting):
		return wire.CodeInvalidConfig
	}
	return s.codeOf(err)
}

// createOne authorizes, validates and creates one topic, and fills in out except for its error.
func createOne(r *request, in wire.CreateTopicsRequestTopic, validateOnly bool, out *wire.CreateTopicsResponseTopic) error {
	if !r.allowed(acl.Create, acl.Cluster, acl.ClusterName) {
		if denied := r.authorize(acl.Create, acl.Topic, in.Name); denied != nil {
			return denied
		}
	}

	// Existence is checked before validity, so that a client that creates the topic only if it is absent gets no other
	// error.
	if r.s.Topics.Topic(in.Name) != nil {
		return fmt.Errorf("%w: %q", topics.ErrExists, in.Name)
	}
	if err := topics.CheckName(in.Name); err != nil {
		return err
	}
	spec, err := specOf(r.s, in)
	if err != nil {
		return err
	}
	spec.Holder = r.holder
	if err := r.s.Topics.Check(&spec); err != nil {
		return err
	}
	factor, err := r.s.Topics.Replicas(spec)
	if err != nil {
		return err
	}

	// Validation is not charged to the mutation quota. CreateTopics has THROTTLING_QUOTA_EXCEEDED from version 6.
	if validateOnly {
		if err := r.s.Topics.CheckCapacity(meta.WithHolder(r.ctx, r.holder), spec.Name, spec.Partitions, factor, spec.Assigned); err != nil {
			return err
		}
	} else {
		if err := r.chargeMutations(spec.Partitions, 6); err != nil {
			return err
		}
		t, err := r.s.Topics.Create(r.ctx, spec)
		if err != nil {
			return err
		}
		out.TopicID = wire.UUID(t.ID)
		r.auditChange("topic created", "topic", t.Name, "partitions", t.Partitions)
	}

	// Reading the topic's settings needs a permission of its own. Without it, the creation still succeeds.
	if denied := r.authorize(acl.DescribeConfigs, acl.Topic, in.Name); denied != nil {
		out.TopicConfigErrorCode = r.s.codeOf(denied)
		return nil
	}
	out.NumPartitions, out.ReplicationFactor = int32(spec.Partitions), int16(factor)
	for _, e := range r.s.Topics.Configs.Effective(spec, factor) {
		out.Configs = append(out.Configs, wire.CreateTopicsResponseConfig{Name: e.Name, Value: e.Value,
			ReadOnly: e.ReadOnly, ConfigSource: int8(e.Origin), IsSensitive: e.Sensitive})
	}
	return nil
}

// specOf builds a topic spec from either a partition count or a replica assignment.
func specOf(s *Server, in wire.CreateTopicsRequestTopic) (topics.Spec, error) {
	spec := topics.Spec{Name: in.Name, Partitions: int(in.NumPartitions), Settings: map[string]string{}}
	for _, c := range in.Configs {
		if c.Value == nil {
			return spec, fmt.Errorf("%w: %s", errNullSetting, c.Name)
		}
		spec.Settings[c.Name] = *c.Value
	}

	if len(in.Assignments) > 0 {
		spec.Partitions = len(in.Assignments)
		if err := checkAssignments(s, in); err != nil {
			return spec, err
		}
		spec.Assigned = make([][]int32, len(in.Assignments))
		for _, a := range in.Assignments {
			spec.Assigned[a.PartitionIndex] = a.BrokerIDs
		}
		return spec, nil
	}

	switch {
	case in.NumPartitions == -1:
		spec.Partitions = 0 // the default
	case in.NumPartitions < 1:
		return spec, fmt.Errorf("%w: %d", topics.ErrPartitions, in.NumPartitions)
	}

	// A cluster takes any positive replication factor here, and so does a standalone broker that caps it (--dev).
	if (s.Cluster != nil || s.Topics.CapsReplicas()) && in.ReplicationFactor > 0 {
		spec.Replicas = int(in.ReplicationFactor)
		return spec, nil
	}
	if in.ReplicationFactor != -1 && in.ReplicationFactor != 1 {
		return spec, fmt.Errorf("%w: %d; a standalone broker requires 1, or -1 for the default (--dev accepts any)", errReplication, in.ReplicationFactor)
	}
	return spec, nil
}

func checkAssignments(s *Server, in wire.CreateTopicsRequestTopic) error {
	if in.NumPartitions != -1 || in.ReplicationFactor != -1 {
		return errMixed
	}
	seen := make([]bool, len(in.Assignments))
	for _, a := range in.Assignments {
		if a.PartitionIndex < 0 || int(a.PartitionIndex) >= len(seen) || seen[a.PartitionIndex] {
			return fmt.Errorf("%w: partitions must be numbered consecutively from 0, but the request has partition %d",
				errAssignment, a.PartitionIndex)
		}
		seen[a.PartitionIndex] = true
		if err := s.admin.checkReplicas(a.PartitionIndex, a.BrokerIDs); err != nil {
			return err
		}
	}
	return nil
}

func retryCreateTopics(req, partial wire.Message) mergeFunc {
	return retryItems(&req.(*wire.CreateTopicsRequest).Topics, partial.(*wire.CreateTopicsResponse),
		func(m *wire.CreateTopicsResponse) []wire.CreateTopicsResponseTopic { return m.Topics },
		func(p wire.CreateTopicsResponseTopic) wire.ErrorCode { return p.ErrorCode })
}

func markCreateTopics(resp wire.Message) {
	m := resp.(*wire.CreateTopicsResponse)
	for i := range m.Topics {
		replaceAmbiguous(&m.Topics[i].ErrorCode, &m.Topics[i].ErrorMessage, wire.CodeTopicAlreadyExists)
	}
}
