// Package remote connects the leader of a share partition with the group's coordinator. Store is the leader's side,
// and Server the coordinator's. On one broker they meet by a function call. Only a probe goes the other way, and
// only a new leader's barrier goes to all brokers.
package remote

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
	"github.com/streambus/streambus/broker/internal/share/state"
)

const (
	// A failed attempt is repeated after minBackoff, which doubles up to maxBackoff. Both are short, because delivery
	// pauses until the new coordinator is found.
	minBackoff = 5 * time.Millisecond
	maxBackoff = 80 * time.Millisecond

	// callTimeout lets the coordinator report its own timeout first.
	callTimeout = group.DefaultCommitTimeout + time.Second

	// maxCalls limits the Save calls in flight to one coordinator. With two, a batch can travel while the previous one
	// is flushed.
	maxCalls = 2

	// maxCallBytes is the approximate limit of a Save call.
	maxCallBytes = 1 << 20
)

// Coordinator locates a group's coordinator.
type Coordinator struct {
	Partition int32 // of __consumer_offsets
	Local     bool
	Broker    peer.Target // the zero value if the partition has no leader
}

// Options configure a Store. A standalone broker sets only Local.
type Options struct {
	Local  Server
	Locate func(group string) Coordinator
	Call   func(ctx context.Context, to peer.Target, call int8, body []byte) ([]byte, error)
}

// Store implements state.Store.
type Store struct {
	o      Options
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu      sync.Mutex
	queues  map[Coordinator]*queue // those with a call in flight
	barrier *barrier               // the latest that has passed or may still pass
}

// queue holds the Saves that wait for the next call to one coordinator.
type queue struct {
	waiting []pendingSave
	senders int
}

type pendingSave struct {
	state.Save
	done chan error // capacity 1
}

// New returns a Store, which the caller must close.
func New(o Options) *Store {
	if o.Locate == nil {
		o.Locate = func(string) Coordinator { return Coordinator{Local: true} }
	}
	s := &Store{o: o, queues: map[Coordinator]*queue{}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Close ends the calls in flight. Open and Save return context.Canceled instead of retrying from then on.
func (s *Store) Close() {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.wg.Wait()
}

// Open implements state.Store.
func (s *Store) Open(ctx context.Context, o state.Open) (opened state.Opened, err error) {
	err = s.retry(ctx, o.Group, func(at Coordinator) (err error) {
		if at.Local {
			opened, err = s.o.Local.open(ctx, o)
			return err
		}
		var response rpc.ShareOpened
		request := rpc.ShareOpen{Key: fromKey(o.Key), LeaderEpoch: o.LeaderEpoch, Start: o.Start}
		if err := s.call(ctx, at, rpc.CallShareOpen, request, &response); err != nil {
			return err
		}
		opened = state.Opened{Token: state.Token(response.Token), State: state.State(response.State)}
		return errorOf(response.Result)
	})
	return opened, err
}

// Save implements state.Store. Saves to a local coordinator need no batching, because they share its group commit.
func (s *Store) Save(ctx context.Context, x state.Save) error {
	return s.retry(ctx, x.Group, func(at Coordinator) error {
		if at.Local {
			return s.o.Local.save(ctx, []state.Save{x})[0]
		}
		select {
		case err := <-s.enqueue(at, x):
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
}

// retry calls attempt until the group's coordinator has answered.
func (s *Store) retry(ctx context.Context, id string, attempt func(Coordinator) error) error {
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		err := attempt(s.o.Locate(id))
		if err == nil || errors.Is(err, state.ErrFenced) || errors.Is(err, state.ErrNotFound) {
			return err
		}
		select {
		case <-time.After(backoff):
		case <-ctx.Done():
			return fmt.Errorf("%w; the coordinator of group %q: %v", context.Cause(ctx), id, err)
		case <-s.ctx.Done():
			return s.ctx.Err()
		}
	}
}

func (s *Store) call(ctx context.Context, at Coordinator, call int8, request, response rpc.Message) error {
	if at.Broker == (peer.Target{}) {
		return group.ErrNotAvailable
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	body, err := s.o.Call(ctx, at.Broker, call, rpc.Encode(request))
	if err != nil {
		return err
	}
	return rpc.Decode(body, response)
}

// enqueue adds a Save to the next call, and returns the channel of its result.
func (s *Store) enqueue(at Coordinator, x state.Save) <-chan error {
	done := make(chan error, 1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.ctx.Err(); err != nil {
		done <- err
		return done
	}
	q := s.queues[at]
	if q == nil {
		q = new(queue)
		s.queues[at] = q
	}
	if q.waiting = append(q.waiting, pendingSave{x, done}); q.senders < maxCalls {
		q.senders++
		s.wg.Go(func() {
			for batch := s.take(at, q); len(batch) > 0; batch = s.take(at, q) {
				s.send(at, batch)
			}
		})
	}
	return done
}

// take returns the next batch. If there is none, the sender must stop.
func (s *Store) take(at Coordinator, q *queue) (batch []pendingSave) {
	const overhead = 150 // of a Save, beyond its group ID and runs
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for size := 0; n < len(q.waiting) && size < maxCallBytes; n++ {
		size += overhead + len(q.waiting[n].Group) + len(q.waiting[n].Runs)
	}
	if batch, q.waiting = q.waiting[:n:n], q.waiting[n:]; n == 0 {
		if q.senders--; q.senders == 0 {
			delete(s.queues, at)
		}
	}
	return batch
}

func (s *Store) send(at Coordinator, batch []pendingSave) {
	request := make(rpc.ShareSaves, len(batch))
	for i, x := range batch {
		request[i] = rpc.ShareSave{Key: fromKey(x.Key), Token: uint64(x.Token), Sequence: x.Sequence, State: rpc.ShareState(x.State)}
	}
	var results rpc.ShareResults
	err := s.call(s.ctx, at, rpc.CallShareSave, request, &results)
	if err == nil && len(results) != len(batch) {
		err = fmt.Errorf("the coordinator returned %d results for %d saves", len(results), len(batch))
	}
	for i, x := range batch {
		if err != nil {
			x.done <- err
		} else {
			x.done <- errorOf(results[i])
		}
	}
}
