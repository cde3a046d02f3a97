package admin

import (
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
	in := &intent{Topic: s.topic, Producer: s.id, Partitions: map[int32]intendedJobs{}}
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
		var letters Letters
		for _, in := range r.intents[group] {
			var produced Letters
			if produced, err = r.c.findJobs(ctx, in); err != nil {
				err = fmt.Errorf("look for the jobs of an interrupted redrive: %w", err)
				break
			}
			letters, x.Newest = append(letters, produced...), max(x.Newest, in.Newest)
		}
		x.Letters, x.Resolved = letters.String(), err == nil
		if err := errors.Join(err, r.append(context.WithoutCancel(ctx), x)); err != nil {
			return deadline, err
		}
		r.recovered = append(r.recovered, letters...)
	}
}

// findJobs returns the letters of an intent whose jobs were produced.
func (c *Client) findJobs(ctx context.Context, in *intent) (produced Letters, err error) {
	starts, _, err := c.offsetRange(ctx, ConsumeOptions{Topic: in.Topic, From: Position{Kind: AtStart}})
	if IsUnknownTopic(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	letters, spans := map[int32]Letters{}, map[int32]offsetSpan{}
	for p, jobs := range in.Partitions {
		if _, exists := starts[p]; exists {
			spans[p] = offsetSpan{jobs.Offset, math.MaxInt64}
			if letters[p], err = ParseLetters(jobs.Letters); err != nil {
				return nil, err
			}
		}
	}
	if len(spans) == 0 {
		return nil, nil
	}
	appended, err := c.appendedJobs(ctx, in, slices.Collect(maps.Keys(spans)))
	if err != nil {
		return nil, err
	}

	// A leader forgets an idle producer, and knows of jobs that may yet be truncated, so the logs decide.
	var mu sync.Mutex
	committed, incomplete := map[int32]int64{}, maps.Clone(letters)
	o := ConsumeOptions{Topic: in.Topic, onBatch: func(p int32, b batch.Batch) {
		if b.ProducerID() == in.Producer {
			mu.Lock()
			defer mu.Unlock()
			if committed[p] = in.jobsUpTo(p, b.LastSequence()); committed[p] >= letters[p].count() {
				delete(incomplete, p)
			}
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
	if err = cmp.Or(err, ctx.Err()); err != nil && !errors.Is(err, errDone) {
		return nil, err
	}

	for _, p := range slices.Sorted(maps.Keys(spans)) {
		n := committed[p]
		if starts[p] > spans[p].first { // retention may have deleted the jobs
			n = max(n, appended[p])
		} else if n < min(appended[p], letters[p].count()) {
			return nil, fmt.Errorf("%s-%d has jobs that are not replicated yet; try again when its replicas are in sync", in.Topic, p)
		}
		produced = append(produced, letters[p].first(n)...)
	}
	return produced, nil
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
