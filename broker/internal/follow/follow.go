package follow

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/memory"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/statelog"
)

// Options configure Followers. All are required.
type Options struct {
	Node      int32
	Dialer    *peer.Dialer
	Target    func(broker int32) peer.Target // zero if the address is unknown
	Epoch     func() int64                   // of this broker's registration
	Lost      func(broker int32, err error)  // a connection to it has broken, or cannot be made
	Met       func(broker int32)             // there is one
	MaxWait   time.Duration                  // for something to copy
	Backoff   time.Duration                  // of a partition after an error
	MaxBytes  int                            // of one answer
	Partition int                            // of one partition in it
	Logger    *slog.Logger

	// BufferBytes bounds the pooled buffers for responses. Responses that do not fit go to the heap.
	BufferBytes int64

	// Rate is how many bytes a second may be copied of partitions like this one, until they are in sync; below 0: as many as there are.
	Rate func(control.Partition) int64
}

// Followers copy partitions. Methods may be called by any goroutine.
type Followers struct {
	o      Options
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	budget   *memory.Budget // of buffers
	states   *statelog.Logger
	throttle throttle
	received atomic.Uint64

	mu      sync.Mutex
	sources map[int32]*source
	of      map[*partition.Partition]*source
	closed  bool
}

// New makes Followers. The caller must call Close.
func New(o Options) *Followers {
	f := &Followers{o: o, budget: memory.NewBudget(o.BufferBytes), sources: map[int32]*source{}, of: map[*partition.Partition]*source{}}
	f.states = statelog.New(o.Logger)
	f.ctx, f.cancel = context.WithCancel(context.Background())
	return f
}

// Follow copies a partition from a leader from now on; anew: what is here of it goes first.
func (f *Followers) Follow(p *partition.Partition, at control.Partition, leader int32, anew bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return
	}
	s := f.sources[leader]
	if s == nil {
		s = newSource(f, leader)
		f.sources[leader] = s
		f.wg.Go(s.run)
	}
	f.of[p] = s
	s.add(p, at, anew)
}

// Leave copies it no more. When it returns nothing more is received. left is false if its log is still being cut, which may wait for room on the disk:
// then it must not get another role until free is called, which must not block, and Leave says that it is left. Who will close it needs no free.
func (f *Followers) Leave(p *partition.Partition, free func()) (left bool) {
	f.mu.Lock()
	s := f.of[p]
	f.mu.Unlock()
	left = s == nil || s.remove(p, free)
	if left || free == nil {
		f.mu.Lock()
		delete(f.of, p)
		f.mu.Unlock()
	}
	return left
}

// Received is how many bytes of record batches were copied so far.
func (f *Followers) Received() uint64 { return f.received.Load() }

// Close ends all copying.
func (f *Followers) Close() {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.cancel()
	f.wg.Wait()
	f.states.Flush()
}
