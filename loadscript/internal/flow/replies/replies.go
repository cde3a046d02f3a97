// Package replies runs replies(…): it reads the output of an application under test, and matches it to the requests.
package replies

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/ledger/reply"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// replyFlows implements flow.Flow and flow.Observer.
type replyFlows struct {
	*flow.Env
	readers replyReaders
	// unmeasured holds the replies that came before each trial of a search.
	unmeasured []reply.Totals
}

// New is the flow.Kind of replies(…).
func New(_ context.Context, env *flow.Env) (flow.Flow, error) {
	return &replyFlows{Env: env}, nil
}

// replyReaders holds readers in script order. Those with one request topic are its flow.Tracker.
type replyReaders []*replyReader

// replyPollInterval is how often a waiting phase checks the matcher.
const replyPollInterval = 10 * time.Millisecond

// Open implements flow.Flow. It starts the readers, and attaches each to its request topic.
func (s *replyFlows) Open(ctx *setup.IdleContext) error {
	for _, flow := range s.Plan.AllReplies() {
		if s.Plan.NeedsRegistry(flow) && s.Opts.Decode == nil {
			return fmt.Errorf("%w: replies(…) can read the fields of the requests in %s only with --schema-registry", setup.ErrMismatch, flow.To)
		}
		r, err := newReplyReader(ctx, s.Env, flow)
		if err != nil {
			return err
		}
		s.readers = append(s.readers, r)
		if t := s.Topics[flow.To]; t != nil {
			others, _ := t.Requests.(replyReaders)
			t.Requests = append(others, r)
		}
	}
	return nil
}

// Probe implements flow.Tracker.
func (rs replyReaders) Probe(rec *kgo.Record) {
	for _, r := range rs {
		request := r.rules.Request(r.run.Parts(rec, r.requestDecoder))
		if request.Want > 0 {
			r.probes.Add(1)
		}
		r.matcher.Probe(request)
	}
}

// Ready implements flow.Flow. It waits until the application has answered the probes, so that the load does not start on
// a cold application. Unanswered probes are only noted: the application may have joined after they were sent.
func (s *replyFlows) Ready(ctx *setup.IdleContext) error {
	if len(s.readers) == 0 {
		return nil
	}

	// The reply timeout limits this wait instead.
	ctx.Suspend()
	s.Opts.Show("waiting for the application")
	began := time.Now()
	for _, r := range s.readers {
		for r.matcher.PendingProbes() > 0 && time.Since(began) < r.plan.Timeout {
			if denied := r.denied.Load(); denied != nil {
				return fmt.Errorf("%w: %w", kclient.ErrUnreachable, *denied)
			}
			if err := pace.Sleep(ctx, replyPollInterval); err != nil {
				return err
			}
		}
	}

	for _, r := range s.readers {
		r.matcher.Start()
		if n := r.matcher.PendingProbes(); n > 0 {
			s.Outcome.Notes = append(s.Outcome.Notes, fmt.Sprintf(
				"%d of %d probe requests had no reply in %s after %s: the application may not have been ready when the load began",
				n, r.probes.Load(), r.plan.Name(), plan.FormatDuration(r.plan.Timeout)))
		}
	}
	return nil
}

// Track implements flow.Tracker.
func (rs replyReaders) Track(list []*reply.Tracked, rec *kgo.Record, slot int, intended, now time.Duration) []*reply.Tracked {
	// The readers have one request topic, and so one decoder.
	clock, parts := rs[0].run.Clocks.Load, rs[0].run.Parts(rec, rs[0].requestDecoder)
	for _, r := range rs {
		request := r.rules.Request(parts)
		request.Slot, request.Intended = slot, clock.Unix(intended)
		list = append(list, r.matcher.Request(request, clock.Unix(now)))
		r.checkDecoded(parts, false)
	}
	return list
}

// Cancel implements flow.Tracker.
func (rs replyReaders) Cancel(list []*reply.Tracked, aborted bool) {
	for i, request := range list {
		rs[i].matcher.Cancel(request, aborted)
	}
}

// Reset implements flow.Observer.
func (s *replyFlows) Reset(context.Context) {
	if s.Plan.Searches() {
		s.unmeasured = append(s.unmeasured, s.readers.take())
	}
}

// Collect implements flow.Flow.
func (s *replyFlows) Collect(o *evaluate.Outcome, at flow.Moment) {
	if at == flow.TrialEnded {
		o.Replies = s.readers.take()
	} else if at == flow.Running || !s.Plan.Searches() {
		o.Replies = s.readers.totals()
	}
}

// Sample implements flow.Observer.
func (s *replyFlows) Sample(row *report.Second) {
	for _, r := range s.readers {
		r.matcher.Expire(r.run.Clocks.NowNs())
		now := reply.Sum(r.matcher.Result().Slots)
		row.Replies = row.Replies.Plus(report.ReplySecond{
			Answered: now.Answered - r.sampled.Answered, Missing: now.Missing - r.sampled.Missing,
			Repeated: now.Repeated - r.sampled.Repeated, Wrong: now.Wrong - r.sampled.Wrong,
		})
		r.sampled = now
	}
}

// waitWhile waits until no reader is busy, ctx has ended, or the broker has died.
func (rs replyReaders) waitWhile(ctx context.Context, busy func(m *reply.Matcher, now int64) bool) {
	for _, r := range rs {
		for busy(r.matcher, r.run.Clocks.NowNs()) {
			if flow.Died(r.run.Opts.Dead) || pace.Sleep(ctx, replyPollInterval) != nil {
				return
			}
		}
	}
}

// Drain implements flow.Observer. It waits until each request is answered or missing. After an interrupt, the unanswered
// requests stay pending.
func (s *replyFlows) Drain(ctx context.Context, _ time.Duration) {
	s.readers.waitWhile(ctx, func(m *reply.Matcher, now int64) bool { return m.Expire(now) > 0 && m.Result().Pending > 0 })
}

// AwaitIdle implements flow.Observer. It waits until the application has sent its late replies, or none for the timeout.
func (s *replyFlows) AwaitIdle(ctx context.Context) bool {
	s.readers.waitWhile(ctx, (*reply.Matcher).CatchingUp)
	return true
}

// Finish implements flow.Observer.
func (s *replyFlows) Finish(ctx context.Context, deadline time.Time) {
	s.Outcome.Findings = append(s.Outcome.Findings, s.readers.finish(ctx, deadline)...)

	// A wrong or repeated reply also counts if it came before, between or after the trials.
	if s.Plan.Searches() {
		for _, t := range append(s.unmeasured, s.readers.take()) {
			s.Outcome.Replies.AddUnmeasured(t)
		}
	}
}

// finish judges the replies that follow the drain. It waits out the timeout of the last request, whose reply may still be
// repeated, and then for late replies until the deadline. It returns a finding for each flow that it could not read to
// its end.
func (rs replyReaders) finish(ctx context.Context, deadline time.Time) (findings []report.Finding) {
	rs.waitWhile(ctx, func(m *reply.Matcher, now int64) bool { return m.Expire(now) > 0 })
	rs.waitWhile(ctx, func(m *reply.Matcher, now int64) bool { return m.CatchingUp(now) && time.Now().Before(deadline) })
	for _, r := range rs {
		if flow.Died(r.run.Opts.Dead) {
			break
		}
		work, cancel := context.WithTimeout(ctx, max(time.Until(deadline), r.run.Opts.Grace))
		err := r.readToEnd(work)
		cancel()
		if err != nil && ctx.Err() == nil {
			findings = append(findings, report.Finding{Name: "replies read from " + r.plan.Name(), Required: "all", Measured: err.Error()})
		}
	}
	return findings
}

// totals returns the counts so far.
func (rs replyReaders) totals() (t reply.Totals) {
	for _, r := range rs {
		t.Add(r.matcher.Result())
	}
	return t
}

// take returns the counts and resets them. The sampler must be stopped.
func (rs replyReaders) take() (t reply.Totals) {
	for _, r := range rs {
		t.Add(r.matcher.Take())
		r.sampled = reply.Counts{}
	}
	return t
}

// Close implements flow.Flow.
func (s *replyFlows) Close() {
	for _, r := range s.readers {
		r.client.Close()
		r.reading.Wait()
	}
}
