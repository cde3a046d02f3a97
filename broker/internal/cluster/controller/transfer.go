package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/internal/sleep"
)

// In a planned transfer the leader first drains the partition: it pauses appends until its ISR has caught up. So no
// acknowledged record is lost, not even with acks=1, and the paused producers learn the new leader at once.
//
// The controller may decide late, and the leader resumes appends after a second. Two things make that safe. By invariant
// P5 of package partition, the leader acknowledges nothing unreplicated until the partition has a newer version. And the
// controller decides only on the version that was drained. The leader asks for the newer version itself; decisions are
// serial, so by then the controller has either moved the leadership or never will.

const (
	drainTimeout = 500 * time.Millisecond
	// transferBackoff follows a failed transfer: while replicas lag, each attempt pauses producers for nothing.
	transferBackoff = 2 * time.Second
)

// Partitions are the controller's own replicas; see lifecycle.Partitions.
type Partitions interface {
	PrepareTransfer(ctx context.Context, all []decisions.Leadership) []bool
	AbortTransfer(all []decisions.Leadership)
}

// transfer moves leadership to the preferred replicas, and backs off if that fails for any of them.
func (c *Controller) transfer(ctx context.Context, partitions []decisions.Partition, reason string) {
	i := c.o.Store.Image()
	var elections []Election
	for _, p := range partitions {
		if t := i.ByID.Get(p.Topic); t != nil {
			elections = append(elections, Election{t.Name, p.Index})
		}
	}
	timeout, cancel := context.WithTimeout(ctx, c.o.Session)
	defer cancel()
	errs, err := c.elect(timeout, elections, false, reason)
	if err != nil && ctx.Err() == nil && !errors.Is(err, meta.ErrNotController) {
		c.o.Logger.Warn("preferred leader election failed", "err", err)
	}
	if err != nil || slices.ContainsFunc(errs, func(err error) bool { return err != nil && !errors.Is(err, decisions.ErrNoElection) }) {
		_ = sleep.For(ctx, transferBackoff)
	}
}

func (c *Controller) elect(ctx context.Context, all []Election, unclean bool, reason string) (errs []error, err error) {
	for chunk := range slices.Chunk(all, decisions.MaxTransfers) {
		var drained map[decisions.Leadership]bool
		elected := map[decisions.Leadership]bool{}
		before := c.o.Store.Image()
		var survey decisions.Survey
		if unclean {
			survey = c.surveyLeaderless(ctx, meta.NoBroker)
			survey.Awaited = nil // the administrator has chosen not to wait
		} else {
			drained = c.drain(ctx, before, c.wouldMove(before, chunk))
		}
		more, err := c.decideEach(ctx, reason, len(chunk), func(r decisions.Policy, i *meta.Image, n int) ([]meta.Change, error) {
			t, err := findTopic(i, chunk[n].Topic, chunk[n].Partition)
			if err != nil {
				return nil, err
			}
			term := leadershipOf(t, chunk[n].Partition)
			if leader := t.Replicas.At(int(term.Index)).Leader; !unclean && leader != meta.NoBroker && !drained[term] {
				if _, err := c.policy().Elect(i, t, term.Index, false); err != nil {
					return nil, err
				}
				return nil, fmt.Errorf("%w: broker %d cannot transfer %s-%d now, because its replicas lag or have just changed",
					decisions.ErrNoPreferred, leader, t.Name, term.Index)
			}
			r.Survey = survey
			changes, err := r.Elect(i, t, term.Index, unclean)
			elected[term] = err == nil
			return changes, err
		})
		maps.DeleteFunc(drained, func(term decisions.Leadership, _ bool) bool { return elected[term] })
		c.resume(ctx, before, slices.Collect(maps.Keys(drained)))
		if err != nil {
			return nil, err
		}
		errs = append(errs, more...)
	}
	return errs, nil
}

// wouldMove returns the partitions that a preferred election would take from their leader.
func (c *Controller) wouldMove(i *meta.Image, all []Election) (terms []decisions.Leadership) {
	for _, e := range all {
		t, err := findTopic(i, e.Topic, e.Partition)
		if err != nil || t.Replicas.At(int(e.Partition)).Leader == meta.NoBroker {
			continue
		}
		if changes, err := c.policy().Elect(i, t, e.Partition, false); err == nil && len(changes) > 0 {
			terms = append(terms, leadershipOf(t, e.Partition))
		}
	}
	return terms
}

func leadershipOf(t *meta.Topic, partition int32) decisions.Leadership {
	return decisions.LeadershipOf(decisions.Partition{Topic: t.ID, Index: partition}, t.Replicas.At(int(partition)))
}

// drain asks the leaders to drain the partitions, and returns those that are drained.
func (c *Controller) drain(ctx context.Context, i *meta.Image, terms []decisions.Leadership) map[decisions.Leadership]bool {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	drained := map[decisions.Leadership]bool{}
	var mu sync.Mutex
	forEachLeader(i, terms, func(leader int32, led []decisions.Leadership) {
		results := c.drainOn(ctx, i, leader, led)
		mu.Lock()
		defer mu.Unlock()
		for n, ok := range results {
			if ok && n < len(led) {
				drained[led[n]] = true
			}
		}
	})
	return drained
}

func (c *Controller) drainOn(ctx context.Context, i *meta.Image, leader int32, terms []decisions.Leadership) []bool {
	if leader == c.peers.Node {
		return c.o.Partitions.PrepareTransfer(ctx, terms)
	}
	b := i.Registered[leader]
	if b == nil || b.Fenced {
		return slices.Repeat([]bool{true}, len(terms)) // it accepts no appends
	}
	body, err := c.peers.Call(ctx, b, rpc.CallYield, rpc.FromLeaderships(terms))
	var result rpc.YieldResult
	if err != nil || rpc.Decode(body, &result) != nil {
		return nil
	}
	return result.Ready
}

// resume tells the leaders that they keep drained partitions. A leader that misses the call resumes after a second.
func (c *Controller) resume(ctx context.Context, i *meta.Image, terms []decisions.Leadership) {
	forEachLeader(i, terms, func(leader int32, led []decisions.Leadership) {
		if leader == c.peers.Node {
			c.o.Partitions.AbortTransfer(led)
		} else if b := i.Registered[leader]; b != nil && !b.Fenced {
			_, _ = c.peers.Call(ctx, b, rpc.CallResume, rpc.FromLeaderships(led))
		}
	})
}

// forEachLeader calls f concurrently for each leader of the partitions, and waits.
func forEachLeader(i *meta.Image, terms []decisions.Leadership, f func(leader int32, led []decisions.Leadership)) {
	byLeader := map[int32][]decisions.Leadership{}
	for _, p := range terms {
		leader := i.ByID.Get(p.Topic).Replicas.At(int(p.Index)).Leader
		byLeader[leader] = append(byLeader[leader], p)
	}
	var wg sync.WaitGroup
	for leader, led := range byLeader {
		wg.Go(func() { f(leader, led) })
	}
	wg.Wait()
}
