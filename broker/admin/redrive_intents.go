package admin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire/client"
	"github.com/twmb/franz-go/pkg/kadm"
)

// An intent precedes jobs, so that the next redrive can find out which of them were produced if no receipt follows. It
// identifies them by their producer ID and sequence numbers, because an application may produce jobs with equal content.
type intent struct {
	Topic      string                 `json:"topic"`
	TopicID    []byte                 `json:"topic_id"` // zeros if the cluster has none
	Producer   batch.ProducerID       `json:"producer"`
	Newest     int64                  `json:"newest"` // as in receipt
	Partitions map[int32]intendedJobs `json:"partitions"`
}

// intendedJobs are the jobs of an intent in one partition.
type intendedJobs struct {
	Letters  string         `json:"letters"`  // in the order of their jobs; see ParseLetters
	Offset   int64          `json:"offset"`   // the partition's end offset before the first job
	Sequence batch.Sequence `json:"sequence"` // of the first job
}

// intend notes that a sender is about to produce the jobs of letters.
func (r *receipts) intend(ctx context.Context, group string, s *sender, letters []*deadLetter) error {
	if s.id == batch.NoProducerID { // the cluster has no idempotent producers
		return nil
	}
	byPartition := lettersByPartition(letters)
	ends, err := r.c.resolve(ctx, s.topic, slices.Collect(maps.Keys(byPartition)), Position{Kind: AtEnd})
	if err != nil {
		return err
	}
	in := &intent{Topic: s.topic, TopicID: s.topicID[:], Producer: s.id, Partitions: map[int32]intendedJobs{}}
	for p, run := range byPartition {
		if int(p) >= len(s.queues) { // the sender refuses these jobs
			continue
		}
		ranges, newest := rangesOf(run)
		in.Partitions[p], in.Newest = intendedJobs{ranges.String(), ends[p], s.queues[p].next}, max(in.Newest, newest)
	}
	return r.append(ctx, receipt{Group: group, Intent: in})
}

// claimResolved is claim, but first writes the receipts that a group's interrupted redrives have left out.
func (r *receipts) claimResolved(ctx context.Context, group string, waiting func(time.Duration)) (time.Time, error) {
	for {
		deadline, err := r.claim(ctx, group, waiting)
		if err != nil || len(r.intents[group]) == 0 {
			return deadline, err
		}
		x := receipt{Group: group, Ends: r.own}
		var produced, inDoubt Letters
		for _, in := range r.intents[group] {
			var found, doubted Letters
			found, doubted, err = r.c.findJobs(ctx, in)
			if err != nil {
				err = fmt.Errorf("look for the jobs of an interrupted redrive: %w", err)
				break
			}
			produced, inDoubt, x.Newest = append(produced, found...), append(inDoubt, doubted...), max(x.Newest, in.Newest)
		}
		x.Letters, x.InDoubt, x.Resolved = produced.String(), inDoubt.String(), err == nil
		if err := errors.Join(err, r.append(context.WithoutCancel(ctx), x)); err != nil {
			return deadline, err
		}
		r.recovered = append(r.recovered, produced...)
	}
}

// findJobs returns the letters of an intent whose jobs were produced, and those of which that can no longer be known.
func (c *Client) findJobs(ctx context.Context, in *intent) (produced, inDoubt Letters, err error) {
	letters, traces := map[int32]Letters{}, map[int32]*jobTrace{}
	for p, jobs := range in.Partitions {
		letters[p], err = ParseLetters(jobs.Letters)
		if err != nil {
			return nil, nil, err
		}
		traces[p] = &jobTrace{jobs: letters[p].count(), next: jobs.Offset, gap: true} // until its partition is found
	}
	if err := c.traceJobs(ctx, in, traces); err != nil && !IsUnknownTopic(err) {
		return nil, nil, err
	}

	for _, p := range slices.Sorted(maps.Keys(traces)) {
		n, certain, err := traces[p].produced()
		if err != nil {
			return nil, nil, fmt.Errorf("%s-%d %w", in.Topic, p, err)
		}
		found, rest := letters[p].cut(n)
		produced = append(produced, found...)
		if !certain {
			inDoubt = append(inDoubt, rest...)
		}
	}
	return produced, inDoubt, nil
}

// traceJobs fills in the traces of those partitions of an intent that still exist.
func (c *Client) traceJobs(ctx context.Context, in *intent, traces map[int32]*jobTrace) error {
	call, done := c.withTimeout(ctx)
	defer done()
	topics, err := c.lookupTopics(call, []string{in.Topic})
	if err != nil {
		return err
	}
	// A recreated topic has lost the jobs, and so may a mirror's copy, which has another ID too.
	sameTopic := bytes.Equal(topics[0].ID[:], in.TopicID)
	starts, ends, err := c.offsetRange(ctx, ConsumeOptions{Topic: in.Topic, From: Position{Kind: AtStart}})
	if err != nil {
		return err
	}
	spans := map[int32]offsetSpan{}
	for p, t := range traces {
		if _, exists := starts[p]; exists {
			spans[p] = offsetSpan{t.next, math.MaxInt64}
			t.trimmed, t.end, t.gap = starts[p] > t.next, ends[p], !sameTopic || ends[p] < t.next
		}
	}
	if len(spans) == 0 {
		return nil
	}
	appended, err := c.appendedJobs(ctx, in, slices.Collect(maps.Keys(spans)))
	if err != nil {
		return err
	}
	for p, n := range appended {
		traces[p].appended, traces[p].remembered = n, sameTopic
	}

	// A leader forgets an idle producer, and knows of jobs that may yet be truncated, so the logs decide.
	var mu sync.Mutex
	incomplete := maps.Clone(spans)
	o := ConsumeOptions{Topic: in.Topic, onBatch: func(p int32, b batch.Batch) {
		mu.Lock()
		defer mu.Unlock()
		t := traces[p]
		t.advance(b)
		if b.ProducerID() == in.Producer {
			t.committed, t.gap = in.jobsUpTo(p, b.LastSequence()), !sameTopic
		}
		if t.committed >= t.jobs {
			delete(incomplete, p)
		}
	}}
	err = c.consumeSpans(ctx, o, spans, func(*Record) error {
		mu.Lock()
		defer mu.Unlock()
		if len(incomplete) == 0 {
			return errDone
		}
		return nil
	})
	if errors.Is(err, errDone) {
		return nil
	}
	return cmp.Or(err, ctx.Err())
}

// jobTrace is the evidence that one partition has of an intent's jobs.
type jobTrace struct {
	jobs      int64 // in the intent
	committed int64 // according to the sequence numbers in the log

	remembered bool  // the leader still knows the producer
	appended   int64 // according to the leader

	next, end int64 // the offset after the last batch that was read, and the partition's end offset
	trimmed   bool  // the log starts after the first job's offset
	gap       bool  // records are missing between the last job that was found and next
}

// advance moves the trace past a batch, and notes whether retention or compaction has deleted records on the way.
func (t *jobTrace) advance(b batch.Batch) {
	t.gap = t.gap || int64(b.BaseOffset()) > t.next || b.Count() <= b.LastOffsetDelta()
	t.next = max(t.next, int64(b.NextOffset()))
}

// produced returns how many of the jobs were produced. If that is not certain, the others may have been produced too.
func (t *jobTrace) produced() (n int64, certain bool, err error) {
	switch appended := min(t.appended, t.jobs); {
	case t.committed >= t.jobs:
		return t.jobs, true, nil
	case !t.remembered:
		return t.committed, !t.gap && t.next >= t.end && appended <= t.committed, nil
	case appended <= t.committed:
		return t.committed, true, nil
	case t.trimmed: // Compaction keeps the last batch of a producer that the leader knows, but retention does not.
		return appended, true, nil
	}
	return 0, false, errors.New("has jobs that are not replicated yet; try again when its replicas are in sync")
}

// jobsUpTo returns how many records a partition has from its first job up to a sequence number.
func (in *intent) jobsUpTo(partition int32, last batch.Sequence) int64 {
	return max(int64(last)+1-int64(in.Partitions[partition].Sequence), 0)
}

// appendedJobs returns how many jobs of an intent each leader remembers to have appended.
func (c *Client) appendedJobs(ctx context.Context, in *intent, partitions []int32) (map[int32]int64, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	set := kadm.TopicsSet{}
	set.Add(in.Topic, partitions...)
	all, err := c.kadm.DescribeProducers(ctx, set)
	if err != nil && client.Unsupported(err) {
		return nil, nil
	}
	appended := map[int32]int64{}
	for p, described := range all[in.Topic].Partitions {
		err = cmp.Or(err, described.Err)
		if producer, ok := described.ActiveProducers[int64(in.Producer)]; ok {
			appended[p] = in.jobsUpTo(p, batch.Sequence(producer.LastSequence))
		}
	}
	return appended, c.explain("describe the producers of "+in.Topic, err)
}
