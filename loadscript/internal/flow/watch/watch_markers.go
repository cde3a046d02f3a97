package watch

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/measure/groupwatch"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// Transaction markers and aborted records have offsets, but many clients never commit past the last of them. Only the log
// tells them from records. Reading a whole topic would add a consumer's load to the cluster, so the run does that only
// if it finds a transaction in a sample.
const (
	markerSampleRecords  = 100
	markerSampleInterval = 5 * time.Second
)

// findMarkers tells the group which offsets of a topic hold no records, until ctx ends.
func (w *watchedGroup) findMarkers(ctx context.Context, topic string) {
	for ctx.Err() == nil {
		if err := w.scan(ctx, topic); err != nil {
			w.run.CountError(fmt.Errorf("transaction markers in %s count as lag of group %s: %w", topic, w.plan.Group, err))
			return
		}
		_ = pace.Sleep(ctx, markerSampleInterval)
	}
}

// scan reads a topic from the group's offsets, without joining the group. It returns after a sample without transactions.
func (w *watchedGroup) scan(ctx context.Context, topic string) error {
	w.mu.Lock()
	next := w.group.Positions(topic)
	w.mu.Unlock()
	from := map[int32]kgo.Offset{}
	for partition, offset := range next {
		from[partition] = kgo.NewOffset().At(offset)
	}
	client, err := kgo.NewClient(append(w.run.Links.ClientOpts("watch", "watch", topic),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: from}), kgo.FetchMaxBytes(1<<20),
		kgo.FetchMaxWait(plan.DefaultFetchWait), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
	)...)
	if err != nil {
		return err
	}
	defer client.Close()
	transactional := false
	for read := 0; ctx.Err() == nil && (transactional || read < markerSampleRecords); {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); kclient.IsDenied(err) {
			return err
		}
		kclient.BackOff(client, fetches)
		read += fetches.NumRecords()
		w.mu.Lock()
		fetches.EachRecord(func(r *kgo.Record) {
			gapEnd := r.Offset
			if r.Attrs.IsControl() {
				gapEnd++
			}
			if gapEnd > next[r.Partition] {
				w.group.Skip(groupwatch.Key{Topic: topic, Partition: r.Partition}, next[r.Partition], gapEnd)
			}
			next[r.Partition] = r.Offset + 1
			transactional = transactional || r.Attrs.IsTransactional()
		})
		w.mu.Unlock()
	}
	return nil
}
