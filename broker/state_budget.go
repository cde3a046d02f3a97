package broker

import (
	"context"
	"runtime/debug"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/server/api"
)

// limitState counts the metadata and the producers in the state budget, and reports refusals. The coordinators charge
// the budget themselves.
func (b *Broker) limitState(store *meta.Store) {
	s, node, control := b.state, int32(b.o.Config.Int("node.id")), b.engine
	s.Measure(memory.Metadata, func() int64 { return store.Image().StateOn(node) })
	s.Measure(memory.Producers, func() int64 { return control.ProducerPool().Used * api.ProducerBytes })
	b.retainedIDs.Budget = s
	store.SetAdmission(meta.Admission{
		Own: b.capacity, Overflow: b.control.overflowOf, Essential: essentialTopic,
		OtherState: b.retainedState(),
		OnRefused:  func(err error) { b.refusals.Add("new topics or other metadata", err.Error()) },
	})
	b.health.Add(s)
	b.health.Add(&b.refusals)
}

// retainedState returns a meta.Admission.OtherState that omits what reclaimState can expire. Clients do not retry a refusal
// of metadata, so such state must not cause one.
func (b *Broker) retainedState() func() int64 {
	var mu sync.Mutex
	var counted time.Time
	var producers int64
	return func() int64 {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(counted) >= time.Second { // One request may ask thousands of times.
			producers, counted = b.engine.RecentProducers(), time.Now()
		}
		return b.state.UsedWithout(memory.Metadata, memory.TransactionalIDs, memory.Producers) +
			b.retainedIDs.Bytes() + producers*api.ProducerBytes
	}
}

const (
	// connectionBytes estimates the memory of an idle connection.
	connectionBytes = 24 << 10
	// reclaimBackoff is the pause after a search for old state that has not found enough.
	reclaimBackoff = 10 * time.Second
)

// followState gives the heap the memory that the clients' state needs, and reclaims state before the budget is full.
func (b *Broker) followState() {
	var applied memory.Plan
	divide := func() {
		stats := b.server.Stats()
		plan := b.memory.Holding(b.state.Used() + int64(stats.Conns)*connectionBytes)
		b.server.SetBudget(plan.RequestsBeside(stats.SocketUsed), largestRequest(b.o.Config, plan))
		if plan == applied {
			return
		}
		if applied == b.memory {
			b.o.Logger.Info("clients' state and connections now take memory from requests in flight", "state_bytes", b.state.Used())
		}
		applied = plan
		if b.o.OwnsProcess {
			debug.SetMemoryLimit(plan.Heap)
		}
	}
	divide()
	b.tasks.Every(time.Second, divide)
	b.tasks.Every(time.Second, func() { b.retainedIDs.Update(b.coordinators.Txns.Loaded) })

	// A search visits every ID, so one that finds too little is repeated only after a pause, or when much state has arrived.
	var next time.Time
	var left int64
	b.tasks.EveryWithContext(time.Second, func(ctx context.Context) {
		excess := b.state.ExcessAfterFailover(len(b.topics.Store().Image().Registered))
		if excess == 0 || (time.Now().Before(next) && excess < left+b.state.Limit/32) {
			return
		}
		next, left = time.Time{}, excess-b.reclaimState(ctx, excess)
		if left > excess/2 {
			next = time.Now().Add(reclaimBackoff)
		}
	})
}

// reclaimState expires idle producers and transactional IDs early, and returns the bytes of the latter.
func (b *Broker) reclaimState(ctx context.Context, bytes int64) int64 {
	b.reclaimProducers()
	return txn.Reclaim(ctx, b.coordinators.Txns.Loaded(), bytes)
}

// reclaimProducers leaves idle producers a sixteenth of the budget, but at most half of what other state has left. A failover
// adds none, because followers track them too.
func (b *Broker) reclaimProducers() {
	producers := b.state.UsedBy(memory.Producers)
	spared := min(b.state.Limit/16, (b.state.Limit-b.state.UsedWithout(memory.Producers))/2)
	if keep := max(producers-b.state.Excess(), spared, api.ProducerBytes); keep < producers {
		b.engine.ReclaimProducers(keep / api.ProducerBytes)
	}
}
