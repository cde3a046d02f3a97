package drive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/kclient"
	"github.com/streambus/streambus/loadscript/internal/pace"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/reply"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/setup"
)

// replyReader reads an application's replies and matches them to the scenario's requests.
type replyReader struct {
	run       *execution
	plan      *plan.Replies
	matcher   *reply.Matcher
	client    *kgo.Client
	reading   sync.WaitGroup
	probes    atomic.Int64          // probe requests sent
	denied    atomic.Pointer[error] // an authorization error, which waiting does not resolve
	sampled   reply.Counts          // totals at the last sample; used only by the sampler
	lastReply atomic.Int64          // when the latest record arrived, in Unix nanoseconds

	expect, when, replyWhen reply.Conditions
}

// replyPollInterval is how often a waiting phase checks the matcher.
const replyPollInterval = 10 * time.Millisecond

// openReplies starts reading the reply topic at its current end, and attaches the reader to the request topic's shards.
func (s *scenario) openReplies(ctx context.Context) error {
	flow := s.plan.Replies
	if flow == nil {
		return nil
	}
	if s.plan.NeedsRegistry() && s.opts.Decode == nil {
		return fmt.Errorf("%w: replies(…) can read the fields of the requests in %s only with --schema-registry", setup.ErrMismatch, flow.To)
	}
	topics, err := s.admin.ListTopics(ctx, flow.Topic)
	if err = cmp.Or(err, topics[flow.Topic].Err); errors.Is(err, kerr.UnknownTopicOrPartition) {
		return fmt.Errorf("%w: the reply topic %s does not exist; check its name, or create it before the run", setup.ErrMismatch, flow.Topic)
	}
	var ends []int64
	if err == nil {
		ends, err = kclient.EndOffsets(ctx, s.admin, flow.Topic, int32(len(topics[flow.Topic].Partitions)))
	}
	if err != nil {
		return fmt.Errorf("%w: looking up the reply topic %s: %w", kclient.ErrUnreachable, flow.Topic, err)
	}
	from := map[int32]kgo.Offset{}
	for p, end := range ends {
		from[int32(p)] = kgo.NewOffset().At(end)
	}
	isolation := kgo.ReadUncommitted()
	if flow.Isolation == "read_committed" {
		isolation = kgo.ReadCommitted()
	}
	client, err := kgo.NewClient(append(s.links.clientOpts("replies", "replies", flow.Topic),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{flow.Topic: from}),
		kgo.FetchMaxWait(plan.DefaultFetchWait), kgo.FetchIsolationLevel(isolation),
		kgo.WithHooks(throttleHook{&s.metrics.ConsumeThrottle}),
	)...)
	if err != nil {
		return err
	}
	s.replies = &replyReader{
		run: s.execution, plan: flow, client: client,
		expect: reply.Compile(flow.Expect), when: reply.Compile(flow.When), replyWhen: reply.Compile(flow.ReplyWhen),
		matcher: reply.NewMatcher(s.metrics.SlotCount(), flow.Timeout, reply.MaxTracked),
	}
	for _, sh := range s.shards {
		if sh.flow.Topic.Name == flow.To {
			sh.replies = s.replies
		}
	}
	latency := s.metrics.Recorder(s.metrics.Reply)
	s.replies.reading.Go(func() { s.replies.read(context.WithoutCancel(ctx), latency.Record) })
	return nil
}

// read passes replies to the matcher until the client is closed.
func (r *replyReader) read(ctx context.Context, record func(slot int, latency time.Duration)) {
	for {
		fetches := r.client.PollFetches(ctx)
		if fetches.IsClientClosed() {
			return
		}
		now := r.run.clocks.NowNs()
		fetches.EachError(func(_ string, _ int32, err error) {
			err = fmt.Errorf("reading replies from %s: %w", r.plan.Topic, err)
			if r.run.countError(err); kclient.IsDenied(err) {
				r.denied.Store(&err)
			}
		})
		kclient.BackOff(r.client, fetches)
		fetches.EachRecord(func(rec *kgo.Record) {
			parts := r.parts(r.plan.Topic, rec)
			defer r.checkDecoded(parts)
			if !r.replyWhen.Hold(parts) {
				return
			}
			r.lastReply.Store(now)
			got := reply.Reply{ID: parts.id(r.plan.Reply, r.plan.Request), Partition: rec.Partition, Offset: rec.Offset,
				Check: func(saved []byte) string { return r.expect.Violation(parts, saved) }}
			if slot, latency, first := r.matcher.Reply(got, now); first {
				record(slot, latency)
			}
		})
	}
}

func (r *replyReader) parts(topic string, rec *kgo.Record) *recordParts {
	return &recordParts{Record: rec, topic: topic, decode: r.run.opts.Decode}
}

// checkDecoded counts a record if one of its fields was needed and could not be read.
func (r *replyReader) checkDecoded(parts *recordParts) {
	if parts.err != nil {
		r.matcher.Undecodable(parts.topic, parts.err)
	}
}

// probe tracks a probe record and returns it. It does nothing on a nil reader.
func (r *replyReader) probe(rec *kgo.Record) *kgo.Record {
	if r == nil {
		return rec
	}
	if parts := r.parts(r.plan.To, rec); r.when.Hold(parts) {
		r.probes.Add(1)
		r.matcher.Probe(parts.id(r.plan.Request, r.plan.Reply))
	}
	return rec
}

// awaitProbes waits until the application has answered the probes, so that the load does not start on a cold
// application. Unanswered probes are only noted: the application may have joined after they were sent.
func (r *replyReader) awaitProbes(ctx context.Context) (notes []string, err error) {
	defer r.matcher.Start()
	for end := time.Now().Add(r.plan.Timeout); r.matcher.PendingProbes() > 0 && time.Now().Before(end); {
		if denied := r.denied.Load(); denied != nil {
			return nil, fmt.Errorf("%w: %w", kclient.ErrUnreachable, *denied)
		}
		if err := pace.Sleep(ctx, replyPollInterval); err != nil {
			return nil, err
		}
	}
	if n := r.matcher.PendingProbes(); n > 0 {
		notes = append(notes, fmt.Sprintf("%d of %d probe requests had no reply in %s after %s: the application may not have been ready when the load began",
			n, r.probes.Load(), r.plan.Topic, plan.FormatDuration(r.plan.Timeout)))
	}
	return notes, nil
}

// request tracks a record that is about to be sent.
func (r *replyReader) request(rec *record, now time.Duration) {
	clock := r.run.clocks.Load
	parts := r.parts(r.plan.To, &rec.kafka)
	rec.request = r.matcher.Request(reply.Request{
		ID: parts.id(r.plan.Request, r.plan.Reply), Slot: rec.slot, Intended: clock.Unix(rec.intended),
		Filtered: !r.when.Hold(parts), Saved: r.expect.Save(parts),
	}, clock.Unix(now))
	r.checkDecoded(parts)
}

// cancelRequest records that the record is not in the log for the application to answer.
func (rec *record) cancelRequest() {
	if r := rec.shard.replies; r != nil {
		r.matcher.Cancel(rec.request)
	}
}

// sample adds the outcomes since the last sample to a row.
func (r *replyReader) sample(row *report.Second) {
	r.matcher.Expire(r.run.clocks.NowNs())
	now := reply.Sum(r.matcher.Result().Slots)
	row.Replies.Answered, row.Replies.Missing, row.Replies.Repeated = now.Answered-r.sampled.Answered,
		now.Missing-r.sampled.Missing, now.Repeated-r.sampled.Repeated
	row.Replies.Wrong = now.Wrong - r.sampled.Wrong
	r.sampled = now
}

// drain waits out the timeout of the last request, because its reply may still be repeated. It returns at once after an
// interrupt, and the unanswered requests then stay pending. A search goes on once all requests are answered, because its
// next trial sees the repeats.
func (r *replyReader) drain(ctx context.Context) {
	for r.matcher.Expire(r.run.clocks.NowNs()) > 0 && !died(r.run.opts.Dead) {
		if pace.Sleep(ctx, replyPollInterval) != nil || (r.run.plan.Searches() && r.matcher.Result().Pending == 0) {
			return
		}
	}
}

// awaitIdle waits until the application has sent the replies that were too late for a trial, or has sent none for the
// timeout. It does nothing on a nil reader.
func (r *replyReader) awaitIdle(ctx context.Context) {
	for r != nil && time.Duration(r.run.clocks.NowNs()-r.lastReply.Load()) < r.plan.Timeout {
		got := r.matcher.Result()
		if got.Unmatched+got.Anonymous >= reply.Sum(got.Slots).Missing || pace.Sleep(ctx, replyPollInterval) != nil {
			return
		}
	}
}

// reset discards the counts while the sampler is stopped. It does nothing on a nil reader.
func (r *replyReader) reset() {
	if r != nil {
		r.matcher.Reset()
		r.sampled = reply.Counts{}
	}
}

// close stops reading. It is idempotent and does nothing on a nil reader.
func (r *replyReader) close() {
	if r != nil {
		r.client.Close()
		r.reading.Wait()
	}
}
