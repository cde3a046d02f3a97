package runner

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/ledger/reply"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// replyReaders holds a reader for each replies(…) flow, in script order.
type replyReaders []*replyReader

// replyPollInterval is how often a waiting phase checks the matcher.
const replyPollInterval = 10 * time.Millisecond

// openReplies starts the readers, and attaches each to the shards of its request topic.
func (s *scenario) openReplies(ctx context.Context) error {
	for _, flow := range s.plan.AllReplies() {
		if s.plan.NeedsRegistry(flow) && s.opts.Decode == nil {
			return fmt.Errorf("%w: replies(…) can read the fields of the requests in %s only with --schema-registry", setup.ErrMismatch, flow.To)
		}
		r, err := newReplyReader(ctx, s.execution, flow)
		if err != nil {
			return err
		}
		s.replies = append(s.replies, r)
		for _, sh := range s.shards {
			if sh.flow.Topic.Name == flow.To {
				sh.replies = append(sh.replies, r)
			}
		}
	}
	return nil
}

// probe tracks a probe record and returns it.
func (rs replyReaders) probe(rec *kgo.Record) *kgo.Record {
	for _, r := range rs {
		request := r.rules.Request(r.run.parts(rec, r.requestDecoder))
		if request.Want > 0 {
			r.probes.Add(1)
		}
		r.matcher.Probe(request)
	}
	return rec
}

// awaitProbes waits until the application has answered the probes, so that the load does not start on a cold
// application. Unanswered probes are only noted: the application may have joined after they were sent.
func (rs replyReaders) awaitProbes(ctx context.Context) (notes []string, err error) {
	began := time.Now()
	for _, r := range rs {
		for r.matcher.PendingProbes() > 0 && time.Since(began) < r.plan.Timeout {
			if denied := r.denied.Load(); denied != nil {
				return nil, fmt.Errorf("%w: %w", kclient.ErrUnreachable, *denied)
			}
			if err := pace.Sleep(ctx, replyPollInterval); err != nil {
				return nil, err
			}
		}
	}
	for _, r := range rs {
		r.matcher.Start()
		if n := r.matcher.PendingProbes(); n > 0 {
			notes = append(notes, fmt.Sprintf("%d of %d probe requests had no reply in %s after %s: the application may not have been ready when the load began",
				n, r.probes.Load(), r.plan.Name(), plan.FormatDuration(r.plan.Timeout)))
		}
	}
	return notes, nil
}

// request tracks a record that is about to be sent.
func (rs replyReaders) request(rec *record, now time.Duration) {
	// All readers of a shard have one request topic, and so one decoder.
	clock, parts := rec.shard.run.clocks.Load, rec.shard.run.parts(&rec.kafka, rs[0].requestDecoder)
	rec.requests = rec.requests[:0]
	for _, r := range rs {
		request := r.rules.Request(parts)
		request.Slot, request.Intended = rec.slot, clock.Unix(rec.intended)
		rec.requests = append(rec.requests, r.matcher.Request(request, clock.Unix(now)))
		r.checkDecoded(parts, false)
	}
}

// cancelRequest records that the record was rejected or aborted.
func (rec *record) cancelRequest(aborted bool) {
	for i, request := range rec.requests {
		rec.shard.replies[i].matcher.Cancel(request, aborted)
	}
}

// sample adds the outcomes since the last sample to a row.
func (rs replyReaders) sample(row *report.Second) {
	for _, r := range rs {
		r.matcher.Expire(r.run.clocks.NowNs())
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
		for busy(r.matcher, r.run.clocks.NowNs()) {
			if died(r.run.opts.Dead) || pace.Sleep(ctx, replyPollInterval) != nil {
				return
			}
		}
	}
}

// drain waits until each request is answered or missing. After an interrupt, the unanswered requests stay pending.
func (rs replyReaders) drain(ctx context.Context) {
	rs.waitWhile(ctx, func(m *reply.Matcher, now int64) bool { return m.Expire(now) > 0 && m.Result().Pending > 0 })
}

// awaitIdle waits until the application has sent its late replies, or has sent none for the timeout.
func (rs replyReaders) awaitIdle(ctx context.Context) { rs.waitWhile(ctx, (*reply.Matcher).CatchingUp) }

// finish judges the replies that follow the drain. It waits out the timeout of the last request, whose reply may still be
// repeated, and then for late replies until the deadline. It returns a finding for each flow that it could not read to
// its end.
func (rs replyReaders) finish(ctx context.Context, deadline time.Time) (findings []report.Finding) {
	rs.waitWhile(ctx, func(m *reply.Matcher, now int64) bool { return m.Expire(now) > 0 })
	rs.waitWhile(ctx, func(m *reply.Matcher, now int64) bool { return m.CatchingUp(now) && time.Now().Before(deadline) })
	for _, r := range rs {
		if died(r.run.opts.Dead) {
			break
		}
		work, cancel := context.WithTimeout(ctx, max(time.Until(deadline), r.run.opts.Grace))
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

// close stops reading. It is idempotent.
func (rs replyReaders) close() {
	for _, r := range rs {
		r.client.Close()
		r.reading.Wait()
	}
}
