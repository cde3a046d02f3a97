package api

import (
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// createPartitions adds partitions to each topic independently. A topic that the request names twice is not changed.
func createPartitions(r *request) (listen.Pending, error) {
	var req wire.CreatePartitionsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	times := map[string]int{}
	for _, t := range req.Topics {
		times[t.Name]++
	}

	resp := new(wire.CreatePartitionsResponse)
	for _, t := range distinct(req.Topics, func(t wire.CreatePartitionsRequestTopic) string { return t.Name }) {
		err := errTopicTwice
		if denied := r.authorize(acl.Alter, acl.Topic, t.Name); times[t.Name] == 1 && denied != nil {
			err = denied
		} else if times[t.Name] == 1 {
			err = createPartitionsOf(r, t, req.ValidateOnly)
		}
		resp.Results = append(resp.Results, wire.CreatePartitionsResponseResult{Name: t.Name, ErrorCode: r.s.codeOf(err),
			ErrorMessage: message(err)})
	}
	return r.respond(resp), nil
}

func createPartitionsOf(r *request, in wire.CreatePartitionsRequestTopic, validateOnly bool) error {
	// With nil assignments the broker chooses the replicas. An empty list is invalid, so the difference must be kept.
	var assignments [][]int32
	if in.Assignments != nil {
		assignments = make([][]int32, len(in.Assignments))
		for i, a := range in.Assignments {
			assignments[i] = a.BrokerIDs
		}
	}
	if err := r.s.Topics.CheckPartitions(in.Name, int(in.Count), assignments); err != nil {
		return err
	}

	// old is nil if the topic was deleted after the check.
	old := r.s.Topics.Topic(in.Name)
	ctx := meta.WithHolder(r.ctx, r.holder)
	if validateOnly {
		return r.s.Topics.CheckGrowth(ctx, old, int(in.Count), assignments)
	}

	// CreatePartitions has THROTTLING_QUOTA_EXCEEDED from version 3.
	if old != nil {
		if err := r.chargeMutations(max(int(in.Count)-old.Partitions, 0), 3); err != nil {
			return err
		}
	}
	t, err := r.s.Topics.AddPartitions(ctx, in.Name, int(in.Count), assignments)
	if err == nil {
		r.auditChange("partitions created", "topic", t.Name, "partitions", t.Partitions)
	}
	return err
}

func retryCreatePartitions(req, partial wire.Message) mergeFunc {
	return retryItems(&req.(*wire.CreatePartitionsRequest).Topics, partial.(*wire.CreatePartitionsResponse),
		func(m *wire.CreatePartitionsResponse) []wire.CreatePartitionsResponseResult { return m.Results },
		func(p wire.CreatePartitionsResponseResult) wire.ErrorCode { return p.ErrorCode })
}

func markCreatePartitions(resp wire.Message) {
	m := resp.(*wire.CreatePartitionsResponse)
	for i := range m.Results {
		replaceAmbiguous(&m.Results[i].ErrorCode, &m.Results[i].ErrorMessage, wire.CodeInvalidPartitions)
	}
}
