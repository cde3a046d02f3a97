package broker

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// Producers keep a large topic out only while they may still retry, and then make room for it.
func TestIdleProducersDoNotDisplaceTopics(t *testing.T) {
	testenv.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		e, err := engine.Open(t.Context(), engine.Options{FS: disk.NewMem(), Dir: "/d", CommitFileBytes: 8 << 20, CommitFiles: 3, ReserveBytes: -1})
		must(err)
		defer e.Close()
		journal, err := partition.Open(e, "metadata", 0, meta.LogOptions())
		must(err)
		store, err := meta.Open(t.Context(), journal)
		must(err)
		capacity := meta.Capacity{MemoryBytes: 16 << 20}
		b := &Broker{engine: e, state: &memory.State{Limit: memory.StateBytes(capacity.MemoryBytes)}}
		b.retainedIDs.Budget = b.state
		b.state.Measure(memory.Producers, func() int64 { return e.ProducerPool().Used * api.ProducerBytes })
		store.SetAdmission(meta.Admission{Own: capacity, Essential: essentialTopic, OtherState: b.retainedState()})

		p, err := partition.Open(e, "t-0", 0, engine.LogOptions{})
		must(err)
		var next batch.ProducerID
		addProducers := func(n int64) {
			for range n {
				records := batch.Builder{ProducerID: next, Sequenced: true}
				records.Add(time.Now(), nil, nil)
				_, err := p.Log().Append(records.Batch(), 0, nil)
				must(err)
				next++
			}
		}
		create := func() error { return store.CheckPartitions(t.Context(), "large", int(b.state.Limit/(12<<10)), nil) }
		addProducers(b.state.Limit / 2 / api.ProducerBytes)
		if err := create(); !errors.Is(err, meta.ErrCapacity) {
			t.Fatalf("beside recent producers: %v", err)
		}
		time.Sleep(time.Hour)
		addProducers(10)
		time.Sleep(engine.MinProducerExpiration + time.Minute)
		addProducers(3)
		must(create())

		for _, step := range []struct{ metadata, producers int64 }{{b.state.Limit / 8 * 7, 13}, {b.state.Limit, 3}} {
			b.state.Measure(memory.Metadata, func() int64 { return step.metadata })
			b.reclaimProducers()
			time.Sleep(time.Minute)
			if got := e.ProducerPool().Used; got != step.producers {
				t.Errorf("%d producers remain beside %d bytes of metadata, want %d", got, step.metadata, step.producers)
			}
		}
	})
}
