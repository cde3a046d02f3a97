package replies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/ledger/reply"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

// replyReader reads the topics of one replies(…) flow, and matches their records to the scenario's requests.
type replyReader struct {
	run       *flow.Env
	plan      *plan.Replies
	rules     *reply.Rules
	matcher   *reply.Matcher
	client    *kgo.Client
	reading   sync.WaitGroup
	positions map[string][]atomic.Int64 // the next offset to judge, by topic and partition
	probes    atomic.Int64              // probe requests that expect a reply
	denied    atomic.Pointer[error]     // an authorization error, which waiting does not resolve
	sampled   reply.Counts              // totals at the last sample; used only by the sampler

	// These decode the values that have no schema ID, and are nil otherwise. replyDecoders is by output.
	requestDecoder gen.Decoder
	replyDecoders  []gen.Decoder
}

// newReplyReader starts reading the flow's topics at their current ends.
func newReplyReader(ctx context.Context, run *flow.Env, spec *plan.Replies) (_ *replyReader, err error) {
	r := &replyReader{
		run: run, plan: spec, rules: reply.NewRules(spec), positions: map[string][]atomic.Int64{},
		matcher: reply.NewMatcher(spec.Name(), run.Metrics.SlotCount(), spec.Timeout, reply.MaxTracked),
	}
	r.matcher.ExpectsNone = spec.ExpectsNone()
	r.replyDecoders = make([]gen.Decoder, len(spec.Topics()))
	if r.replyDecoders[0], err = gen.NewDecoder(spec.Schema); err != nil {
		return nil, err
	}
	if run.Opts.Decode == nil {
		if r.requestDecoder, err = gen.NewDecoder(run.Plan.RequestSchema(spec)); err != nil {
			return nil, err
		}
	}
	from := map[string]map[int32]kgo.Offset{}
	for _, topic := range spec.Topics() {
		ends, err := r.endOffsets(ctx, topic)
		if err != nil {
			return nil, err
		}
		from[topic], r.positions[topic] = map[int32]kgo.Offset{}, make([]atomic.Int64, len(ends))
		for p, end := range ends {
			from[topic][int32(p)] = kgo.NewOffset().At(end)
			r.positions[topic][p].Store(end)
		}
	}
	isolation := kgo.ReadUncommitted()
	if spec.Isolation == "read_committed" {
		isolation = kgo.ReadCommitted()
	}
	// The positions reach the log end only if they include the transaction markers.
	r.client, err = kgo.NewClient(append(run.Links.ClientOpts("replies", "replies", spec.Topic),
		kgo.ConsumePartitions(from), kgo.KeepControlRecords(),
		kgo.FetchMaxWait(plan.DefaultFetchWait), kgo.FetchIsolationLevel(isolation),
		kgo.WithHooks(flow.ThrottleHook{To: &run.Metrics.ConsumeThrottle}),
	)...)
	if err != nil {
		return nil, err
	}
	latency := run.Metrics.Recorder(run.Metrics.Reply)
	r.reading.Go(func() { r.read(context.WithoutCancel(ctx), latency.Record) })
	return r, nil
}

func (r *replyReader) endOffsets(ctx context.Context, topic string) (ends []int64, err error) {
	topics, err := r.run.Admin.ListTopics(ctx, topic)
	err = cmp.Or(err, topics[topic].Err)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, fmt.Errorf("%w: the reply topic %s does not exist; check its name, or create it before the run", setup.ErrMismatch, topic)
	}
	if err == nil {
		ends, err = kclient.EndOffsets(ctx, r.run.Admin, topic, int32(len(topics[topic].Partitions)))
	}
	if err != nil {
		return nil, fmt.Errorf("%w: looking up the reply topic %s: %w", kclient.ErrUnreachable, topic, err)
	}
	return ends, nil
}

// read passes replies to the matcher until the client is closed.
func (r *replyReader) read(ctx context.Context, record func(slot int, latency time.Duration)) {
	topics, readable := r.plan.Topics(), false
	for {
		fetches := r.client.PollFetches(ctx)
		if fetches.IsClientClosed() {
			return
		}
		now := r.run.Clocks.NowNs()
		fetches.EachError(func(topic string, _ int32, err error) {
			err = fmt.Errorf("reading replies from %s: %w", cmp.Or(topic, strings.Join(topics, ", ")), err)
			r.run.CountError(err)
			if kclient.IsDenied(err) {
				r.denied.Store(&err)
			}
		})
		kclient.BackOff(r.client, fetches)
		fetches.EachRecord(func(rec *kgo.Record) {
			defer r.positions[rec.Topic][rec.Partition].Store(rec.Offset + 1)
			if rec.Attrs.IsControl() {
				return
			}
			output := slices.Index(topics, rec.Topic)
			parts := r.run.Parts(rec, r.replyDecoders[output])
			if got, ok := r.rules.Reply(output, parts); ok {
				got.Partition, got.Offset = rec.Partition, rec.Offset
				if slot, latency, answered := r.matcher.Reply(got, now); answered {
					record(slot, latency)
				}
			}
			// Once a reply was readable, the format is right, and binary values are those of other clients.
			readable = readable || (parts.Document != nil && parts.Err == nil)
			r.checkDecoded(parts, !readable && output == 0)
		})
	}
}

// checkDecoded counts a record if one of its fields was needed and could not be read. A binary value without a
// schema counts only if the format is in doubt.
func (r *replyReader) checkDecoded(parts *flow.RecordParts, formatInDoubt bool) {
	if parts.Err != nil && (formatInDoubt || !errors.Is(parts.Err, flow.ErrNoSchema)) {
		r.matcher.Undecodable(parts.Topic, parts.Err)
	}
}

// readToEnd waits until the reader has judged all records that its topics now hold.
func (r *replyReader) readToEnd(ctx context.Context) error {
	list, partitions := r.run.Admin.ListEndOffsets, map[string]int32{}
	if r.plan.Isolation == "read_committed" {
		list = r.run.Admin.ListCommittedOffsets
	}
	for topic, positions := range r.positions {
		partitions[topic] = int32(len(positions))
	}
	ends, err := kclient.ListOffsets(ctx, list, partitions, nil)
	if err != nil {
		return err
	}
	for topic, offsets := range ends {
		for p, end := range offsets {
			for position := &r.positions[topic][p]; position.Load() < end; {
				if denied := r.denied.Load(); denied != nil {
					return *denied
				}
				if pace.Sleep(ctx, replyPollInterval) != nil {
					return fmt.Errorf("%s/%d was read up to offset %d of %d; raise the scenario's drain", topic, p, position.Load(), end)
				}
			}
		}
	}
	return nil
}
