package api

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/console/observe"
	"github.com/streambus/streambus/broker/internal/console/search"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/quota"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// search runs one step of an authorized search, in one of the broker's slots and within the caller's fetch quota.
func (c *caller) search(ctx context.Context, req search.Request) (*search.Result, error) {
	s := c.session.s
	topic := s.Topics.Topic(req.Topic)
	if topic == nil {
		return nil, noTopic(req.Topic)
	}
	id := topic.ID.String()
	if req.TopicID != "" && req.TopicID != id {
		return nil, errors.New("the topic was deleted and created again since the search began")
	}
	if debt := s.Quotas.Debt(time.Now(), quota.Fetch, c.id.User(), c.client); debt > 0 {
		return &search.Result{TopicID: id, ThrottleMs: int64(throttleMs(debt))}, nil
	}
	select {
	case s.Console.searches <- struct{}{}:
		defer func() { <-s.Console.searches }()
	case <-time.After(observe.SearchWait):
		return nil, fmt.Errorf("it is busy with other searches, of which it runs %d at a time", cap(s.Console.searches))
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	reads, cancel := context.WithTimeout(ctx, search.StepTime+time.Second) // bounds the waits for tiered storage
	defer cancel()
	scanner := search.Scanner{
		Open:      func(index int32) (search.Log, error) { return s.leaderLog(reads, req.Topic, index) },
		ReadBytes: int64(s.Quotas.MaxFetchBytes(c.id.User(), c.client)),
		Yield:     search.NewPacer(func() uint64 { return s.Requests.Of(wire.KeyProduce).Total }, runtime.GOMAXPROCS(0)).Yield,
	}
	decoder := s.Console.Decoder(ctx, c.actor(), c.id.Host, c.acls())
	scanner.Decoder = decoder.Decode
	if s.Memory != nil {
		lease, held := s.Memory.Account(func(int64) {}).Lease(memory.Normal), 0 // a step ends before it counts as stalled
		defer lease.Release()
		scanner.Reserve = func(n int) bool {
			if n > held && lease.TryResize(int64(n)) {
				held = n
			}
			return n <= held
		}
	}
	result, err := scanner.Scan(ctx, req)
	if err != nil {
		return nil, err
	}
	throttle := s.Quotas.Record(time.Now(), quota.Fetch, c.id.User(), c.client, float64(result.ReadBytes))
	result.TopicID, result.ThrottleMs, result.Undecoded = id, int64(throttleMs(throttle)), decoder.Incomplete()
	return result, nil
}

// acls returns the ACLs that apply to the caller, or nil if none do.
func (c *caller) acls() *acl.Set {
	if c.unrestricted() {
		return nil
	}
	return c.authorizer().Set()
}

// leaderLog returns a partition that this broker leads. A new leader refuses until its high watermark has caught up,
// since a search would take the lower one for the end of the log.
func (s *Server) leaderLog(ctx context.Context, topic string, index int32) (search.Log, error) {
	t, p, err := s.metadata.leaderPartition([]byte(topic), wire.UUID{}, false, index, batch.NoEpoch)
	if err != nil {
		return nil, err
	}
	if !(partition.Leader{Partition: p}).Settled() {
		return nil, errUnsettled
	}
	return &partitionLog{ctx: ctx, p: p, log: s.Tier.Log(t.Name, t.ID, index, p)}, p.Err()
}

// partitionLog implements search.Log.
type partitionLog struct {
	ctx context.Context
	p   *partition.Partition
	log tier.Log
}

func (l *partitionLog) Bounds() (start, stable, high batch.Offset) {
	high, stable = l.p.Ends()
	return min(l.p.LogStart(), stable), stable, high
}

func (l *partitionLog) OffsetForTime(ms int64) (batch.Offset, error) {
	found, ok, err := l.log.OffsetForTime(l.ctx, ms)
	if !ok {
		return batch.NoOffset, err
	}
	return found.Offset, err
}

func (l *partitionLog) Read(from, end batch.Offset, maxBytes int) (search.Span, error) {
	got, err := l.log.Read(l.ctx, from, end, maxBytes)
	return &recordSpan{got}, err
}

// recordSpan implements search.Span.
type recordSpan struct{ tier.Records }

func (s *recordSpan) Aborted() []engine.AbortedTxn { return s.Records.Aborted }
