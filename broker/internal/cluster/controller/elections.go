package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

const (
	surveyTimeout = 2 * time.Second
	maxSurveyed   = 2000 // partitions in one call
	// An election is retried at the first interval while it waits for a starting broker, and otherwise at the second.
	startupInterval, offlineInterval = 50 * time.Millisecond, time.Second
)

// survey asks the running brokers about their replicas of some partitions of an image.
func (c *Controller) survey(ctx context.Context, i *meta.Image, partitions map[int32][]decisions.Leadership) decisions.Survey {
	var survey decisions.Survey // guarded by the sessions' lock
	var wg sync.WaitGroup
	for id, terms := range partitions {
		var asks bool
		c.sessions.with(func(s *decisions.Sessions, now time.Time) { asks = s.Asks(i, id, now) })
		if !asks {
			continue
		}
		wg.Go(func() {
			b := i.Registered[id]
			logs := c.logsOf(ctx, i, b, terms)
			c.sessions.with(func(s *decisions.Sessions, now time.Time) { s.Answered(&survey, b, terms, logs, now) })
		})
	}
	wg.Wait()
	return survey
}

// logsOf returns the reports that a broker gives in time.
func (c *Controller) logsOf(ctx context.Context, i *meta.Image, b *meta.Broker, terms []decisions.Leadership) map[decisions.Leadership]decisions.Log {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	logs := map[decisions.Leadership]decisions.Log{}
	for some := range slices.Chunk(terms, maxSurveyed) {
		request, response := rpc.Survey{Index: i.Index(), All: rpc.FromLeaderships(some)}, rpc.Logs(nil)
		if b.ID == c.peers.Node {
			response = c.o.Logs(ctx, request)
		} else if body, err := c.peers.Call(ctx, b, rpc.CallSurvey, request); err != nil || rpc.Decode(body, &response) != nil {
			break
		}
		maps.Copy(logs, response.Decisions())
	}
	return logs
}

// surveyLeaderless surveys the partitions that await an election; unfencing is as for decisions.Policy.Leaderless.
func (c *Controller) surveyLeaderless(ctx context.Context, unfencing int32) decisions.Survey {
	i := c.o.Store.Image()
	return c.survey(ctx, i, c.o.Policy.Leaderless(i, unfencing))
}

// runElections elects leaders for the partitions without a live ISR, until ctx ends. It has its own goroutine, because
// fencing must not wait for a survey.
func (c *Controller) runElections(ctx context.Context) {
	changed := make(chan struct{}, 1)
	defer c.o.Store.Watch(func(*meta.Image) {
		select {
		case changed <- struct{}{}:
		default:
		}
	})()
	var scanned *meta.Image
	var blocked map[string]string
	retry := time.NewTimer(offlineInterval)
	defer retry.Stop()
	for {
		select {
		case <-changed:
			if c.o.Store.Image().RolesUnchanged(scanned) {
				continue
			}
		case <-retry.C:
		case <-ctx.Done():
			return
		}
		retry.Reset(offlineInterval)
		if !c.o.Store.IsController() {
			continue
		}
		scanned = c.o.Store.Image()
		partitions := c.o.Policy.Leaderless(scanned, meta.NoBroker)
		if len(partitions) == 0 {
			blocked = nil
			c.sessions.with(func(s *decisions.Sessions, _ time.Time) { s.AllElected() })
			continue
		}
		s := c.survey(ctx, scanned, partitions)
		blocked = c.electSurveyed(ctx, s, blocked)
		if len(s.Awaited) > 0 {
			retry.Reset(startupInterval)
		}
	}
}

// electSurveyed elects the leaders that a survey allows. It returns what blocks each of the other elections, and logs
// that unless it is in logged.
func (c *Controller) electSurveyed(ctx context.Context, s decisions.Survey, logged map[string]string) map[string]string {
	blocked := map[string]string{}
	c.maintain(ctx, "the replicas' logs were compared", func(r decisions.Policy, i *meta.Image) []meta.Change {
		r.Survey, r.Blocked = s, func(topic string, partition int32, obstacle string) {
			blocked[fmt.Sprintf("%s-%d", topic, partition)] = obstacle
		}
		return r.Reconcile(i)
	})
	for name, obstacle := range blocked {
		if logged[name] != obstacle {
			c.events.Change("partition stays offline; start its other brokers, or accept data loss with an unclean election",
				name, "", "cause", obstacle)
		}
	}
	return blocked
}

// depose handles a follower's objections.
func (c *Controller) depose(ctx context.Context, request rpc.Objections) (rpc.Message, error) {
	i, all := c.o.Store.Image(), request.Decisions()
	s := c.survey(ctx, i, decisions.Disputed(i, all))
	var conflicts []decisions.Objection
	_, err := c.decide(ctx, fmt.Sprintf("the leader lacks committed records that broker %d has", request.Node),
		func(r decisions.Policy, i *meta.Image) (changes []meta.Change, err error) {
			r.Survey = s
			changes, conflicts, err = r.Depose(i, request.Node, request.Epoch, all)
			return changes, err
		})
	c.reports.with(func(r *decisions.Reports, now time.Time) { r.AddConflicts(request.Node, conflicts, now) })
	return rpc.Conflicts(rpc.FromObjections(conflicts)), err
}
