package runner

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// A topic may be deleted and re-created during a run. Kafka's own clients continue with the new topic. franz-go refuses
// it until the old one is purged, which this file does. Offsets restart at 0, so the ledger gives each incarnation of
// the topic its own offset range (ledger.IncarnationStride).

// recreateBackoff is how long a client waits before it looks up a deleted or re-created topic again.
const recreateBackoff = 100 * time.Millisecond

// isRecreated reports whether a client error means that the topic was re-created.
func isRecreated(err error) bool {
	// franz-go exports no value for the error of records that were buffered during the purge.
	return errors.Is(err, kerr.UnknownTopicID) || err != nil && strings.Contains(err.Error(), "topic purged while buffered")
}

// raiseBase records the offset base of the newest incarnation that any client has seen.
func (f *topicState) raiseBase(base int64) {
	for {
		have := f.base.Load()
		if base <= have || f.base.CompareAndSwap(have, base) {
			return
		}
	}
}

// resendQueue holds a producer's records while its client purges a re-created topic, and then resends them in order.
type resendQueue struct {
	active atomic.Bool // new records must be queued
	base   atomic.Int64
	run    sync.WaitGroup

	mu      sync.Mutex
	waiting []*record // guarded by mu
}

// hold queues a record for the new topic. It returns false if no purge is in progress and the caller should send the
// record. begin means that this record's error revealed the re-creation.
func (r *resendQueue) hold(rec *record, begin bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !begin && !r.active.Load() {
		return false
	}
	r.waiting = append(r.waiting, rec)
	if !r.active.Swap(true) {
		r.run.Go(func() { rec.from.switchTopic(rec.shard.topic) })
	}
	return true
}

// switchTopic purges the old topic from the client and resends queued records until none is left.
func (p *producer) switchTopic(f *topicState) {
	r := &p.resend
	r.base.Add(ledger.IncarnationStride)
	f.raiseBase(r.base.Load())
	_ = pace.Sleep(p.client.Context(), recreateBackoff)
	p.client.PurgeTopicsFromProducing(f.plan.Name)
	for {
		r.mu.Lock()
		list := r.waiting
		r.waiting = nil
		if len(list) == 0 {
			r.active.Store(false)
			r.mu.Unlock()
			return
		}
		r.mu.Unlock()
		slices.SortStableFunc(list, func(a, b *record) int {
			return cmp.Or(cmp.Compare(a.kafka.Partition, b.kafka.Partition), cmp.Compare(a.seq, b.seq))
		})
		for _, rec := range list {
			rec.base = r.base.Load()
			p.client.TryProduce(context.Background(), &rec.kafka, rec.done)
		}
	}
}

// switchTopic moves a member to the re-created topic. The member calls it between polls.
func (m *member) switchTopic(ctx context.Context) {
	f := m.flow
	m.mu.Lock()
	clear(m.done) // these offsets belong to the deleted topic
	m.mu.Unlock()
	m.client.AllowRebalance()
	if pace.Sleep(ctx, recreateBackoff) != nil {
		return
	}
	m.base += ledger.IncarnationStride
	f.topic.raiseBase(m.base)
	topic := f.topic.plan.Name
	m.client.PurgeTopicsFromConsuming(topic)
	if f.plan.Group != "" {
		m.client.AddConsumeTopics(topic)
		return
	}
	partitions := map[int32]kgo.Offset{}
	for p := range f.topic.partitions {
		partitions[p] = kgo.NewOffset().AtStart() // every record in the new topic is unread
	}
	m.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: partitions})
}
