package verify

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/verify/status"
	"github.com/streambus/streambus/internal/text"
)

// Verify serves a request of package status. It starts the comparisons that the ticket still lacks, and does not wait.
func (v *Verifier) Verify(ticket string, topics []string) (next string, all []status.Partition) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := time.Now()
	next, since := v.core.resolveTicket(ticket, now)
	for _, name := range slices.Compact(slices.Sorted(slices.Values(topics))) {
		topic := v.o.Topics.Store().Image().Topics.Get(name)
		for n := 0; topic != nil && n < topic.Partitions; n++ {
			if s, ok := v.report(now, since, topic, int32(n)); ok {
				all = append(all, s)
			}
		}
	}
	v.awaited.wake.send()
	return next, all
}

// report describes a partition, if this broker leads it or has found a difference for the ticket. The caller holds mu.
func (v *Verifier) report(now, since time.Time, topic *meta.Topic, n int32) (s status.Partition, ok bool) {
	at := decisions.Partition{Topic: topic.ID, Index: n}
	s = status.Partition{Topic: topic.Name, Partition: n, Result: status.Pending}
	t, f := v.core.tasks.get(at), v.core.findings.get(at)
	_, p := v.local(at)
	switch {
	case f != nil && f.outcome != nil && !f.outcome.began.Before(since):
		s.Result, s.Detail = f.outcome.Describe(f.outcome.at)
	case t == nil || p == nil || len(t.at.Brokers) < 2:
		return s, false
	case t.answers(since):
		s.Result, s.Detail = t.last.Describe(t.last.at)
	default:
		t.request(now, since)
		if t.run != nil && t.run.awaited {
			s.ReadBytes = t.run.read.Load()
		}
	}
	if p != nil {
		s.Bytes = p.Log().SizeBytes()
	}
	return s, true
}

// reportVerified tells the controller which reassignments may complete, and repeats that until they have.
func (v *Verifier) reportVerified(ctx context.Context) {
	for v.verifiedWake.wait(ctx, tickInterval) {
		var all rpc.Verifications
		v.with(func(c *Core, _ time.Time) { all = c.Verified() })
		for some := range slices.Chunk(all, rpc.MaxVerifications) {
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			_ = v.o.Peers.CallController(ctx, rpc.CallVerified, some, new(rpc.Empty))
			cancel()
		}
	}
}

// Stats are the totals of a Verifier.
type Stats struct {
	Divergent []string         // the partitions that this broker leads whose replicas differ, sorted
	Results   map[string]int64 // comparisons that this broker has led, by the results of package status
	ReadBytes int64            // bytes read for this broker's and other leaders' comparisons
}

// Stats returns the zero value for a nil Verifier.
func (v *Verifier) Stats() (s Stats) {
	if v == nil {
		return s
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for p := range v.core.findings.all {
		if t := v.core.tasks.get(p); t != nil && t.differs {
			s.Divergent = append(s.Divergent, nameOf(v.core.image.ByID.Get(p.Topic), p.Index))
		}
	}
	slices.Sort(s.Divergent)
	s.Results, s.ReadBytes = maps.Clone(v.core.results), v.readBytes.Load()
	return s
}

// Problems implements problem.Reporter. It reports the partitions that this broker leads whose replicas differ.
func (v *Verifier) Problems() []problem.Problem {
	names := v.Stats().Divergent
	if len(names) == 0 {
		return nil
	}
	return []problem.Problem{{Code: problem.ReplicasDiffer, Message: "the in-sync replicas of " + text.Abridge(names, 5, ", ") +
		" have different contents; `streambus cluster verify` shows which"}}
}
