package txn

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// memLog is an in-memory Log. It flushes on demand, or immediately on another goroutine as the engine does.
type memLog struct {
	manual    atomic.Bool
	mu        sync.Mutex
	appendErr error
	batches   []batch.Batch
	waiting   []partition.Waiter
}

func (s *memLog) Append(b batch.Batch, _ engine.Owner, w partition.Waiter) (engine.Appended, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.appendErr != nil {
		return engine.Appended{}, s.appendErr
	}
	b.Stamp(batch.Offset(len(s.batches)), 3)
	s.batches = append(s.batches, b)
	s.waiting = append(s.waiting, w)
	if !s.manual.Load() {
		go s.flush(nil)
	}
	return engine.Appended{Base: b.BaseOffset(), Last: b.LastOffset()}, nil
}

func (s *memLog) flush(err error) {
	s.mu.Lock()
	ws := s.waiting
	s.waiting = nil
	s.mu.Unlock()
	for _, w := range ws {
		w.Done(err)
	}
}

func (s *memLog) Replay(f func(batch.Batch) error) error {
	for _, b := range s.batches {
		if err := f(b); err != nil {
			return err
		}
	}
	return nil
}

func (s *memLog) Epoch() batch.Epoch { return 3 }

func (s *memLog) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.batches)
}

// fakeEnv provides a Coordinator's Log, Sink and IDs.
type fakeEnv struct {
	log  memLog
	next atomic.Int64

	mu        sync.Mutex
	marked    []Marker
	markerErr func(m Marker) error // nil: every marker succeeds
	hold      bool
	held      []func(error)
}

func (r *fakeEnv) WriteMarker(m Marker, done func(error)) {
	r.mu.Lock()
	if r.hold {
		r.held = append(r.held, done)
		r.mu.Unlock()
		return
	}
	var err error
	if r.markerErr != nil {
		err = r.markerErr(m)
	}
	if err == nil {
		r.marked = append(r.marked, m)
	}
	r.mu.Unlock()
	done(err)
}

func (r *fakeEnv) markers() []Marker {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.marked)
}

func (r *fakeEnv) NewProducerID(context.Context) (batch.ProducerID, error) {
	return batch.ProducerID(r.next.Add(1)), nil
}

func (r *fakeEnv) options() Options {
	return Options{Limits: Limits{Version: 2}, Log: &r.log, Sink: r, IDs: r,
		OffsetsPartition: func(_ context.Context, g string) (TopicPartition, error) {
			return TopicPartition{"__consumer_offsets", int32(len(g))}, nil
		}}
}

func (r *fakeEnv) start(t *testing.T, change ...func(*Options)) *Coordinator {
	t.Helper()
	o := r.options()
	for _, f := range change {
		f(&o)
	}
	c, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func wait[T any](t *testing.T, r *Reply[T]) T {
	t.Helper()
	a, err := r.Wait(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func initID(t *testing.T, c *Coordinator, id string) Producer {
	t.Helper()
	a := wait(t, c.InitProducerID(id, 60_000, None, ""))
	if a.Err != nil {
		t.Fatal(a.Err)
	}
	return a.Producer
}
