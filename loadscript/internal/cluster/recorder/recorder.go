// Package recorder copies a time range of topics into a capture. It sends only Metadata, ListOffsets, Fetch and
// DescribeConfigs requests, so it joins no group, commits no offsets and creates no topic.
package recorder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/mask"
	"github.com/streambus/streambus/loadscript/internal/records/schema"
)

// Options says what to capture.
type Options struct {
	Client kclient.Config
	// Topics must not be empty.
	Topics []string
	// Each partition is read from its first record at or after From, and up to its first at or after To. A zero time
	// stands for the start or the end of the log. Record waits for a To in the future.
	From, To time.Time
	// Uncommitted includes the records of aborted and open transactions.
	Uncommitted bool
	// Timeout limits the time without progress.
	Timeout time.Duration
	// Progress receives the fraction of the offsets that are read.
	Progress func(done float64)

	// Registry supplies the schemas of the records. It may be nil.
	Registry *schema.Registry
	// Declared holds the arguments of --read-as.
	Declared []capture.Declaration
	// Mask applies to each record before it is written. An empty Secret stands for a random one.
	Mask   []mask.Rule
	Secret []byte
	// SkipUnmaskable omits the records that cannot be masked. Otherwise the first one fails the capture.
	SkipUnmaskable bool
	// AllowCopies holds the paths of --allow-copies.
	AllowCopies []string
}

// Result describes a complete capture.
type Result struct {
	Records int64
	// Unstable is the number of offsets in the range that an open transaction kept the recorder from reading.
	Unstable int64
	// Notes says what else the capture lacks, and what stays unmasked. Warnings says where masking may have missed data.
	Notes, Warnings []string
}

// ErrNoTopic means that a topic to capture does not exist.
var ErrNoTopic = errors.New("does not exist")

const retryInterval = 200 * time.Millisecond

// span is the range of a partition's offsets that is still to be read.
type span struct {
	topic     string
	partition int32
	next, end int64
}

type recorder struct {
	opts         Options
	client       *kgo.Client
	admin        *kadm.Client
	writer       *capture.Writer // nil during rehearse
	content      *content
	decompressor kgo.Decompressor
	topics       kadm.TopicDetails
	spans        []*span
	result       Result
}

// Record writes a capture to out. An error of the cluster wraps kclient.ErrUnreachable.
func Record(ctx context.Context, out io.Writer, opts Options) (Result, error) {
	client, err := kgo.NewClient(append(opts.Client.Opts("capture"), kgo.RequestRetries(4))...)
	if err != nil {
		return Result{}, err
	}
	defer client.Close()
	r := &recorder{opts: opts, client: client, admin: kadm.NewClient(client), decompressor: kgo.DefaultDecompressor()}
	source, err := r.describe(ctx)
	if wait := time.Until(opts.To); err == nil && wait > 0 {
		if err = pace.Sleep(ctx, wait); err == nil {
			source, err = r.awaitCluster(ctx)
		}
	}
	if err != nil {
		return Result{}, err
	}
	if err := r.findSpans(ctx, source.Partitions); err != nil {
		return Result{}, fmt.Errorf("%w: listing offsets: %w", kclient.ErrUnreachable, err)
	}
	r.content = newContent(opts)
	if err := r.rehearse(ctx); err != nil {
		return Result{}, err
	}
	if r.writer, err = capture.NewWriter(out, source); err != nil {
		return Result{}, err
	}
	if err := r.copy(ctx); err != nil {
		return Result{}, err
	}
	err = r.writer.Close(r.metadata(ctx))
	return r.result, err
}

// describe looks up the topics and their leaders.
func (r *recorder) describe(ctx context.Context) (capture.Source, error) {
	ctx, cancel := context.WithTimeout(ctx, r.opts.Timeout)
	defer cancel()
	meta, err := r.admin.Metadata(ctx, r.opts.Topics...)
	if err != nil {
		return capture.Source{}, r.opts.Client.Explain(r.opts.Timeout, err)
	}
	source := capture.Source{ClusterID: meta.Cluster, Partitions: map[string]int32{}}
	for _, name := range r.opts.Topics {
		t := meta.Topics[name]
		switch {
		case errors.Is(t.Err, kerr.UnknownTopicOrPartition), errors.Is(t.Err, kerr.InvalidTopicException):
			return source, fmt.Errorf("topic %q %w", name, ErrNoTopic)
		case t.Err != nil:
			return source, fmt.Errorf("%w: topic %s: %w", kclient.ErrUnreachable, name, t.Err)
		case r.spans != nil && t.ID != r.topics[name].ID:
			return source, fmt.Errorf("topic %s was deleted and created again", name)
		}
		source.Partitions[name] = int32(len(t.Partitions))
	}
	r.topics = meta.Topics
	return source, nil
}

// awaitCluster retries describe for up to the timeout, because a cluster that has answered before may be restarting.
func (r *recorder) awaitCluster(ctx context.Context) (capture.Source, error) {
	deadline := time.Now().Add(r.opts.Timeout)
	for {
		source, err := r.describe(ctx)
		if !errors.Is(err, kclient.ErrUnreachable) || kclient.IsDenied(err) || time.Now().After(deadline) {
			return source, err
		}
		if err := pace.Sleep(ctx, retryInterval); err != nil {
			return source, err
		}
	}
}

type offsetLister = func(context.Context, ...string) (kadm.ListedOffsets, error)

func (r *recorder) findSpans(ctx context.Context, partitions map[string]int32) (err error) {
	ctx, cancel := context.WithTimeout(ctx, r.opts.Timeout)
	defer cancel()
	offsets := func(at time.Time, list offsetLister) (found map[string][]int64) {
		if !at.IsZero() {
			list = func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
				return r.admin.ListOffsetsAfterMilli(ctx, max(at.UnixMilli(), 0), topics...)
			}
		}
		if err == nil {
			found, err = kclient.ListOffsets(ctx, list, partitions, nil)
		}
		return found
	}
	ends, starts := offsets(r.opts.To, r.admin.ListEndOffsets), offsets(r.opts.From, r.admin.ListStartOffsets)
	stable := ends
	if !r.opts.Uncommitted {
		stable = offsets(time.Time{}, r.admin.ListCommittedOffsets)
	}
	if err != nil {
		return err
	}
	for _, topic := range r.topics.Names() {
		for p, start := range starts[topic] {
			end := max(min(ends[topic][p], stable[topic][p]), start)
			r.result.Unstable += max(ends[topic][p]-end, 0)
			r.spans = append(r.spans, &span{topic, int32(p), start, end})
		}
	}
	return nil
}

// remaining forgets the finished spans, and returns the number of offsets in the others.
func (r *recorder) remaining() (n int64) {
	r.spans = slices.DeleteFunc(r.spans, func(s *span) bool { return s.next >= s.end })
	for _, s := range r.spans {
		n += s.end - s.next
	}
	return n
}

// copy fetches until all spans are read. It follows leader changes.
func (r *recorder) copy(ctx context.Context) error {
	total, advanced := r.remaining(), time.Now()
	for left := total; left > 0; {
		retriable, err := r.fetch(ctx)
		if err != nil {
			return err
		}
		if now := r.remaining(); now < left {
			left, advanced = now, time.Now()
			r.opts.Progress(1 - float64(left)/float64(total))
			continue
		}
		if err := pace.Sleep(ctx, retryInterval); err != nil {
			return err
		}
		_, err = r.describe(ctx)
		if time.Since(advanced) > r.opts.Timeout {
			s := r.spans[0]
			return fmt.Errorf("%w: no progress for %s at offset %d of %s/%d: %w", kclient.ErrUnreachable, r.opts.Timeout,
				s.next, s.topic, s.partition, cmp.Or(err, retriable, errors.New("the leader returns no records")))
		}
	}
	return nil
}
