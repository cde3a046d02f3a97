package api

import (
	"context"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/wire"
)

// trimsAtOnce bounds how many partitions of one request are trimmed side by side: each waits for a flush, which they share.
const trimsAtOnce = 32

// deleteRecords has the partitions trimmed beside the connection's reader, since that waits for the disk.
func deleteRecords(r *request) (listen.Pending, error) {
	var req wire.DeleteRecordsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	resp := &wire.DeleteRecordsResponse{Topics: make([]wire.DeleteRecordsResponseTopic, len(req.Topics))}
	done := make(chan struct{})
	allowed := make([]wire.DeleteRecordsRequestTopic, len(req.Topics)) // without the partitions of the others
	for i, t := range req.Topics {
		resp.Topics[i] = wire.DeleteRecordsResponseTopic{Name: t.Name, Partitions: make([]wire.DeleteRecordsResponsePartition, len(t.Partitions))}
		denied := r.may(acl.Delete, acl.Topic, t.Name)
		if denied == nil {
			allowed[i] = t
			continue
		}
		for j, p := range t.Partitions {
			resp.Topics[i].Partitions[j] = wire.DeleteRecordsResponsePartition{PartitionIndex: p.PartitionIndex, LowWatermark: -1, ErrorCode: r.s.codeOf(denied)}
		}
	}
	client := r.caller
	go func() { // ends with the last flush, which engine.Close brings about if nothing else; the response waits for it
		defer close(done)
		ctx, cancel := context.WithTimeout(r.ctx, time.Duration(req.TimeoutMs)*time.Millisecond) // for other replicas; a flush here is waited for
		defer cancel()
		trim(ctx, r.s, allowed, resp.Topics)
		client.auditDeleteRecords(resp.Topics)
	}()
	ready := func() bool {
		select {
		case <-done:
			return true
		default:
			return false
		}
	}
	return r.later(ready, func(context.Context) (wire.Message, error) {
		<-done
		return resp, nil
	}), nil
}

// trim fills out, partition by partition.
func trim(ctx context.Context, s *Server, in []wire.DeleteRecordsRequestTopic, out []wire.DeleteRecordsResponseTopic) {
	var under sync.WaitGroup
	defer under.Wait()
	turns := make(chan struct{}, trimsAtOnce)
	for i, t := range in {
		for j, p := range t.Partitions {
			turns <- struct{}{}
			under.Go(func() {
				defer func() { <-turns }()
				low, err := s.Topics.DeleteRecords(ctx, t.Name, p.PartitionIndex, p.Offset)
				out[i].Partitions[j] = wire.DeleteRecordsResponsePartition{PartitionIndex: p.PartitionIndex, LowWatermark: low, ErrorCode: s.codeOf(err)}
				if err != nil {
					out[i].Partitions[j].LowWatermark = -1
				}
			})
		}
	}
}
