package produce

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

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
func (p *producer) switchTopic(f *flow.Topic) {
	r := &p.resend
	r.base.Add(ledger.IncarnationStride)
	f.RaiseBase(r.base.Load())
	_ = pace.Sleep(p.client.Context(), flow.RecreateBackoff)
	p.client.PurgeTopicsFromProducing(f.Plan.Name)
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
