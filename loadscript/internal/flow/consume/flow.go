// Package consume runs the members of consume(…), share_consume(…) and process(…), and passes what they receive to the
// ledger. The three differ in a member's main loop, which is in members.go, share_member.go and process.go.
package consume

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// consumeFlows implements flow.Flow, flow.Consumer and flow.Poller.
type consumeFlows struct {
	*flow.Env
	consumers consumers
}

// New is the flow.Kind of consume(…), share_consume(…) and process(…).
func New(ctx context.Context, env *flow.Env) (flow.Flow, error) {
	for _, f := range env.Plan.ShareConsumers() {
		if err := env.Fixtures.Groups.CheckShare(ctx, f.Share); err != nil {
			return nil, fmt.Errorf("%w: %w", setup.ErrMismatch, err)
		}
	}
	return &consumeFlows{Env: env}, nil
}

// Open implements flow.Flow.
func (s *consumeFlows) Open(ctx *setup.IdleContext) error {
	s.noteIdleMembers()
	if err := s.openConsumers(ctx); err != nil {
		return err
	}
	return s.consumers.awaitAssignment(ctx)
}

// Ready implements flow.Flow. It waits until every consumer has received a probe from each partition, because an
// assignment alone does not prove that the offsets were fetched.
//
// A consumer that is still reading older records gets one round of probes, about a second, or none if the scenario
// measures a backlog. It only has to be reading, and its backlog shows as lag.
func (s *consumeFlows) Ready(ctx *setup.IdleContext) error {
	const checksPerRound = 50
	late, silent := s.consumers.notReady()
	for check, most := 1, 0; len(silent) > 0 || (len(late) > 0 && !s.Plan.Backlog && check <= checksPerRound); check++ {
		if seen, all := s.consumers.probed(); seen > most {
			most = seen
			ctx.Progress(seen, all, "partitions have delivered a record")
		}
		if err := s.consumers.denied(); err != nil {
			return err
		}
		if pace.Sleep(ctx, 20*time.Millisecond) != nil {
			break
		}

		// A consumer that starts at the log end may have found it only after the last probes.
		if check%checksPerRound == 0 {
			if err := s.ResendProbes(ctx); err != nil && ctx.Err() == nil {
				return err
			}
		}
		late, silent = s.consumers.notReady()
	}
	if len(silent) > 0 {
		return fmt.Errorf("%w: a probe record was not seen by %s", kclient.ErrUnreachable, strings.Join(silent, ", "))
	}

	for _, name := range late {
		s.Outcome.Notes = append(s.Outcome.Notes,
			name+" was still reading older records when the load began: its lag and latencies include that backlog")
	}
	for _, f := range s.consumers {
		f.started.Store(true)
		f.assignment.mu.Lock()
		f.assignment.running = true
		f.assignment.mu.Unlock()
	}
	return nil
}

// Collect implements flow.Flow.
func (s *consumeFlows) Collect(o *evaluate.Outcome, at flow.Moment) {
	o.Consumers, o.ShareGroups = nil, nil
	for _, f := range s.consumers {
		o.Consumers = append(o.Consumers, f.outcome())
		if f.share != nil {
			o.ShareGroups = append(o.ShareGroups, f.shareVerdict(at))
		}
	}
}

// Close implements flow.Flow.
func (s *consumeFlows) Close() {
	for _, f := range s.consumers {
		f.stop()
	}
}

// Poll implements flow.Poller.
func (s *consumeFlows) Poll(ctx context.Context) {
	var wg sync.WaitGroup
	if len(s.consumers) > 0 {
		wg.Go(func() { s.consumers.pollEndOffsets(ctx, s.Admin) })
	}
	if s.Metrics.Process != nil {
		wg.Go(func() { s.consumers.resolveInDoubt(ctx) })
	}
	wg.Wait()
}

// Consumed implements flow.Consumer.
func (s *consumeFlows) Consumed(include func(*plan.Consume) bool) (records, bytes, processed int64) {
	for _, f := range s.consumers {
		if include(f.plan) {
			records, bytes, processed = records+f.delivered.Load(), bytes+f.bytes.Load(), processed+f.process.total()
		}
	}
	return records, bytes, processed
}

// Lags implements flow.Consumer. A group's lag is the sum over its topics.
func (s *consumeFlows) Lags(by map[string]int64) {
	for _, f := range s.consumers {
		lag := max(f.lag(f.topic.RecordLag), f.catchUp.unsampled.Swap(0))
		if f.plan.Group != "" {
			by[f.plan.Group] += lag
		} else {
			by[f.topic.Plan.Name] = max(by[f.topic.Plan.Name], lag)
		}
	}
}

// Behind implements flow.Consumer.
func (s *consumeFlows) Behind() (n int64) {
	for _, f := range s.consumers {
		n += f.behind()
	}
	return n
}

// AtEnd implements flow.Consumer. It gives up after a second, because a leaderless partition cannot report its end offset.
func (s *consumeFlows) AtEnd(ctx context.Context) (done bool, why string) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, f := range s.consumers {
		if f.behind() == 0 {
			continue
		}
		switch done, overtaken := f.atEnd(ctx); {
		case !done:
			return false, ""
		case overtaken:
			why = fmt.Sprintf("retention overtook %s: raise the %s of topic %s", f.name(), f.topic.Settings.Retention(), f.topic.Plan.Name)
		}
	}
	return true, why
}
