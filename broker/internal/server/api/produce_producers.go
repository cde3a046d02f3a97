package api

import (
	"fmt"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/fair"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/enginectl"
)

// newProducers shares the engine's producer state among users. The engine keeps that state while its producer may retry,
// and refuses every new producer at a quarter above its limits. This refuses the users that have added the most before
// that, so that others can still start. It is safe for concurrent use.
type newProducers struct {
	mu                sync.Mutex
	current, previous fair.Ledger // producers that each holder has added to partitions
	began             time.Time   // of current, which lasts engine.MinProducerExpiration
	warned            time.Time
}

// admitProducer checks a batch that may be its producer's first in a log. Error: engine.ErrTooManyProducers.
func admitProducer(r *request, log *engine.Log, b batch.Batch) error {
	if b.BaseSequence() != 0 || b.ProducerID() == batch.NoProducerID {
		return nil
	}
	pools, isNew := log.Control().ProducerPools(b.ProducerID())
	if !isNew {
		return nil
	}
	x, now := &r.s.newProducers, time.Now()
	x.mu.Lock()
	defer x.mu.Unlock()
	full, ok := x.admit(r.holder, pools[:], now)
	if ok {
		return nil
	}
	err := fmt.Errorf("%w: %s tracks %d, and keeps each for at least %v to detect its retries; reuse producers",
		engine.ErrTooManyProducers, full.Of, full.Used, engine.MinProducerExpiration)
	if now.Sub(x.warned) >= time.Minute {
		x.warned = now
		largest, added := x.largest()
		r.s.Logger.Warn("refusing new producers", "partition", log.Name(), "refused", r.holder,
			"largest_holder", largest, "added_recently", added, "err", err)
	}
	return err
}

// admit counts a new producer of a holder, or returns the pool that does not admit it. The caller holds mu.
func (x *newProducers) admit(holder string, pools []enginectl.ProducerPool, now time.Time) (full enginectl.ProducerPool, ok bool) {
	if age := now.Sub(x.began); age >= engine.MinProducerExpiration {
		x.previous, x.current, x.began = x.current, fair.Ledger{}, now
		if age >= 2*engine.MinProducerExpiration {
			x.previous = fair.Ledger{}
		}
	}
	for _, p := range pools {
		if !fair.Admits(x.held(holder), p.Used, 1, p.Limit) {
			return p, false
		}
	}
	x.current.Add(holder, 1)
	return full, true
}

func (x *newProducers) held(holder string) int64 {
	return x.current.Held(holder) + x.previous.Held(holder)
}

// largest returns the holder that has added the most in either period, and how many in both.
func (x *newProducers) largest() (holder string, added int64) {
	holder, _ = x.current.Largest()
	if earlier, _ := x.previous.Largest(); x.held(earlier) > x.held(holder) {
		holder = earlier
	}
	return holder, x.held(holder)
}
