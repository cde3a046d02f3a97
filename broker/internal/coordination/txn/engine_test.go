package txn

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// engineEnv is a Coordinator over a real engine on an in-memory disk.
type engineEnv struct {
	engine *engine.Engine
	state  Log
	data   []*partition.Partition
	ids    ids
	c      *Coordinator
}

type ids struct {
	mu   sync.Mutex
	next batch.ProducerID
}

func (i *ids) NewProducerID(context.Context) (batch.ProducerID, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.next++
	return i.next, nil
}

type waiter func(error)

func (w waiter) Done(err error) { w(err) }

func (s *engineEnv) WriteMarker(m Marker, done func(error)) {
	kind := batch.Abort
	if m.Commit {
		kind = batch.Commit
	}
	b := batch.EndTxnMarker(kind, m.ID, m.Epoch, int32(m.CoordinatorEpoch), time.UnixMilli(1))
	if _, err := s.data[m.Partition].Append(b, nil, waiter(done)); err != nil {
		done(err)
	}
}

func newEngineEnv(t *testing.T, fs disk.FS, firstID batch.ProducerID) *engineEnv {
	t.Helper()
	e, err := engine.Open(t.Context(), engine.Options{Dir: "/d", FS: fs, CommitFileBytes: 1 << 20, CommitFiles: 2, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	s := &engineEnv{engine: e, ids: ids{next: firstID}}
	for i := range 4 {
		p, err := partition.Open(e, fmt.Sprint("p-", i), 1, engine.LogOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			s.state = p
		} else {
			s.data = append(s.data, p)
		}
	}
	s.c, err = Open(Options{
		Limits: Limits{Version: 2}, Log: s.state, Sink: s, IDs: &s.ids,
		OffsetsPartition: func(context.Context, string) (TopicPartition, error) { return TopicPartition{}, errors.ErrUnsupported },
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *engineEnv) close(t *testing.T) {
	s.c.Close()
	if err := s.engine.Close(); err != nil {
		t.Log(err)
	}
}

// ack is an acknowledged EndTxn: the outcome and partitions that the markers of its epoch must match.
type ack struct {
	producer Producer
	commit   bool
	parts    []TopicPartition
}

type acks struct {
	mu  sync.Mutex
	all []ack
	c   chan struct{} // signaled for each ack
}

// produce runs transactions for one ID until the Coordinator closes.
func (s *engineEnv) produce(t *testing.T, id string, self Producer, r *rand.Rand, p *acks) {
	for {
		parts := tps(int32(r.IntN(3)))
		if r.IntN(2) == 0 {
			parts = tps(0, 1, 2)
		}
		errs := wait(t, s.c.Admit(id, self, parts, true)).Errs
		if errors.Is(errs[0], ErrNotAvailable) {
			return
		}
		if errors.Is(errs[0], ErrConcurrent) {
			continue
		}
		commit := r.IntN(2) == 0
		end := wait(t, s.c.EndTxn(id, self, commit, 2))
		if errors.Is(end.Err, ErrNotAvailable) {
			return
		}
		if errs[0] != nil || end.Err != nil {
			t.Error(errs, end.Err)
			return
		}
		self = end.Producer
		p.mu.Lock()
		p.all = append(p.all, ack{self, commit, parts})
		p.mu.Unlock()
		select {
		case p.c <- struct{}{}:
		default:
		}
	}
}

// TestPowerCuts cuts the power during transactions and checks the recovered state against the acknowledged outcomes
// (X1, X2).
func TestPowerCuts(t *testing.T) {
	for seed := range uint64(15) {
		fs := disk.NewMem()
		s := newEngineEnv(t, fs, 0)
		r := rand.New(rand.NewPCG(seed, 2))
		p := &acks{c: make(chan struct{}, 1)}
		var wg sync.WaitGroup
		const producers = 4
		for i := range producers {
			own := rand.New(rand.NewPCG(seed, uint64(10+i)))
			id := fmt.Sprint("id-", i)
			self := initID(t, s.c, id)
			wg.Go(func() { s.produce(t, id, self, own, p) })
		}
		for range 5 + r.IntN(50) {
			select {
			case <-p.c:
			case <-time.After(time.Minute):
				t.Fatalf("seed %d: transactions stopped completing", seed)
			}
		}
		p.mu.Lock()
		acked := append([]ack(nil), p.all...)
		p.mu.Unlock()
		after := fs.Crash(r, r.Float64())
		s.close(t)
		wg.Wait()

		s = newEngineEnv(t, after, 1000)
		for i := range producers {
			id := fmt.Sprint("id-", i)
			// until the interrupted transaction completes
			for wait(t, s.c.InitProducerID(id, 60_000, None, "")).Err != nil {
				runtime.Gosched()
			}
		}
		s.check(t, seed, acked)
		s.close(t)
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

// check compares the markers in the logs with the acknowledged outcomes.
func (s *engineEnv) check(t *testing.T, seed uint64, acked []ack) {
	outcome := map[Producer]batch.ControlType{}
	in := map[Producer]map[int32]bool{}
	for n, l := range s.data {
		err := l.Replay(func(b batch.Batch) error {
			kind, _, ok := b.ControlType()
			producer := Producer{b.ProducerID(), b.ProducerEpoch()}
			if old, was := outcome[producer]; !ok || was && old != kind {
				t.Errorf("seed %d, X1: %+v is ended by %v and by %v (marker: %t)", seed, producer, old, kind, ok)
			}
			outcome[producer] = kind
			if in[producer] == nil {
				in[producer] = map[int32]bool{}
			}
			in[producer][int32(n)] = true
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, p := range acked {
		for _, part := range p.parts {
			if !in[p.producer][part.Partition] || (outcome[p.producer] == batch.Commit) != p.commit {
				t.Errorf("seed %d, X2: commit %t of %+v in %+v was acknowledged; markers in %v are %v", seed, p.commit,
					p.producer, part, in[p.producer], outcome[p.producer])
			}
		}
	}
}
