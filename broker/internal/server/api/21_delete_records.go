package api

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// maxConcurrentTrims bounds how many partitions of a request are trimmed concurrently. They share their flushes.
const maxConcurrentTrims = 32

// deleteRecords trims partitions outside the connection's reader, since trimming waits for the disk.
func deleteRecords(r *request) (listen.Pending, error) {
	var req wire.DeleteRecordsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := &wire.DeleteRecordsResponse{Topics: make([]wire.DeleteRecordsResponseTopic, len(req.Topics))}
	done := make(chan struct{})

	// A denied topic has an empty entry in allowed, so that the indexes match those of the response.
	allowed := make([]wire.DeleteRecordsRequestTopic, len(req.Topics))
	for i, t := range req.Topics {
		resp.Topics[i] = wire.DeleteRecordsResponseTopic{Name: t.Name,
			Partitions: make([]wire.DeleteRecordsResponsePartition, len(t.Partitions))}
		denied := r.authorize(acl.Delete, acl.Topic, t.Name)
		if denied == nil {
			allowed[i] = t
			continue
		}
		for j, p := range t.Partitions {
			resp.Topics[i].Partitions[j] = wire.DeleteRecordsResponsePartition{PartitionIndex: p.PartitionIndex,
				LowWatermark: -1, ErrorCode: r.s.codeOf(denied)}
		}
	}

	// The goroutine ends with the last flush, at the latest in engine.Close. The response waits for it.
	client := r.caller
	go func() {
		defer close(done)
		// The timeout limits the wait for replication, but not for the local flush.
		ctx, cancel := context.WithTimeout(r.ctx, time.Duration(req.TimeoutMs)*time.Millisecond)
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
	return r.respondLater(ready, func(context.Context) (wire.Message, error) {
		<-done
		return resp, nil
	}), nil
}

// trim deletes each partition's records and fills in out.
func trim(ctx context.Context, s *Server, in []wire.DeleteRecordsRequestTopic, out []wire.DeleteRecordsResponseTopic) {
	var wg sync.WaitGroup
	defer wg.Wait()
	slots := make(chan struct{}, maxConcurrentTrims)
	for i, t := range in {
		for j, p := range t.Partitions {
			slots <- struct{}{}
			wg.Go(func() {
				defer func() { <-slots }()
				low, err := s.Topics.DeleteRecords(ctx, t.Name, p.PartitionIndex, p.Offset)
				if errors.Is(err, topics.ErrOffset) {
					err = cmp.Or(checkTrimRange(ctx, s, t.Name, p.PartitionIndex), err)
				}
				out[i].Partitions[j] = wire.DeleteRecordsResponsePartition{PartitionIndex: p.PartitionIndex,
					LowWatermark: low, ErrorCode: s.codeOf(err)}
				if err != nil {
					out[i].Partitions[j].LowWatermark = -1
				}
			})
		}
	}
}

// checkTrimRange returns the error that replaces OFFSET_OUT_OF_RANGE while this broker may be stale, or nil.
func checkTrimRange(ctx context.Context, s *Server, topic string, index int32) error {
	t, p, err := s.metadata.leaderPartition([]byte(topic), wire.UUID{}, false, index, batch.NoEpoch)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	return s.confirmLeader(ctx, t, index, p)
}
