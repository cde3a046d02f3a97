package api

import (
	"fmt"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/fair"
	"github.com/streambus/streambus/broker/internal/base/loglimit"
	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// ProducerBytes estimates the memory of one producer in one partition.
const ProducerBytes = 160

// newProducers shares the engine's producer state among users. The engine keeps that state while its producer may retry,
// and refuses every new producer once it is a quarter above its limits. Before that happens, newProducers refuses the
// users that have added the most, so that others can still start. It is safe for concurrent use.
type newProducers struct {
	mu                sync.Mutex
	current, previous fair.Ledger // producers that each holder has added to partitions
	began             time.Time   // the start of the current period, which lasts engine.MinProducerExpiration
	warned            loglimit.Interval
}

// admitProducer checks a batch that may be its producer's first in a log. Error: engine.ErrTooManyProducers.
func admitProducer(r *request, log *engine.Log, b batch.Batch) error {
	if b.BaseSequence() != 0 || b.ProducerID() == batch.NoProducerID {
		return nil
	}
	pools, isNew := log.ProducerPools(b.ProducerID())
	if !isNew {
		return nil
	}

	x, now := &r.s.newProducers, time.Now()
	x.mu.Lock()
	defer x.mu.Unlock()
	x.rotate(now)

	// The producer must fit both the broker's memory for producer state and the partition's limit.
	var err error
	if !r.s.State.FitsMeasured(memory.Producers, r.holder, x.held(r.holder)*ProducerBytes, ProducerBytes) {
		err = r.s.State.Refuse(memory.Producers, engine.ErrTooManyProducers, r.holder)
	} else if x.admit(r.holder, pools[0]) {
		return nil
	} else {
		why := fmt.Sprintf("a partition tracks %d, and keeps each for at least %v to detect its retries; reuse producers",
			pools[0].Used, engine.MinProducerExpiration)
		r.s.Refusals.Add("new idempotent producers", why)
		err = fmt.Errorf("%w: %s", engine.ErrTooManyProducers, why)
	}

	if x.warned.Due(now, time.Minute) {
		largest, added := x.largest()
		r.s.Logger.Warn("refusing new producers", "partition", log.Name(), "refused", r.holder,
			"largest_holder", largest, "added_recently", added, "err", err)
	}
	return err
}

// rotate begins a new period if one is due. The caller holds mu.
func (x *newProducers) rotate(now time.Time) {
	if age := now.Sub(x.began); age >= engine.MinProducerExpiration {
		x.previous = x.current
		x.current = fair.Ledger{}
		x.began = now
		if age >= 2*engine.MinProducerExpiration {
			x.previous = fair.Ledger{}
		}
	}
}

// admit counts a new producer of a holder, if its partition's pool admits it. The caller holds mu.
func (x *newProducers) admit(holder string, p engine.ProducerPool) bool {
	ok := fair.Admits(x.held(holder), p.Used, 1, p.Limit)
	if ok {
		x.current.Add(holder, 1)
	}
	return ok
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
