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

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/broker/internal/replicas/dispatch"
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

// Options configure a Store.
type Options struct {
	Local  Server
	Locate func(group string) dispatch.Location
	Call   func(ctx context.Context, to transport.Target, call int8, body []byte) ([]byte, error)
}

// Store implements state.Store.
type Store struct {
	o      Options
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup

	saves dispatch.Batcher[dispatch.Location, pendingSave]

	mu      sync.Mutex
	barrier *barrier // the latest that has passed or may still pass
}

type pendingSave struct {
	state.Save
	done chan error // capacity 1
}

// size estimates the bytes that a Save adds to a call.
func (x pendingSave) size() int {
	const overhead = 150 // beyond its group ID and runs
	return overhead + len(x.Group) + len(x.Runs)
}

// New returns a Store, which the caller must close.
func New(o Options) *Store {
	s := &Store{o: o}
	s.saves = dispatch.Batcher[dispatch.Location, pendingSave]{Send: s.send, MaxCalls: maxCalls, MaxSize: maxCallBytes,
		Size: pendingSave.size}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Close ends the calls in flight. Open and Save return context.Canceled instead of retrying from then on.
func (s *Store) Close() {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.saves.Close()
	s.wg.Wait()
}

// Open implements state.Store.
func (s *Store) Open(ctx context.Context, o state.Open) (opened state.Opened, err error) {
	err = s.retry(ctx, o.Group, func(at dispatch.Location) (err error) {
		if at.Local {
			opened, err = s.o.Local.open(ctx, o)
			return err
		}
		var response rpc.ShareOpened
		request := rpc.ShareOpen{Key: fromKey(o.Key), LeaderEpoch: o.LeaderEpoch, Start: o.Start}
		if err := s.call(ctx, at.Leader, rpc.CallShareOpen, request, &response); err != nil {
			return err
		}
		opened = state.Opened{Token: state.Token(response.Token), State: state.State(response.State)}
		return errorOf(response.Result)
	})
	return opened, err
}

// Save implements state.Store. Saves to a local coordinator need no batching, because they share its group commit.
func (s *Store) Save(ctx context.Context, x state.Save) error {
	return s.retry(ctx, x.Group, func(at dispatch.Location) error {
		if at.Local {
			return s.o.Local.save(ctx, []state.Save{x})[0]
		}
		done := make(chan error, 1)
		if !s.saves.Add(at, pendingSave{x, done}) {
			return context.Canceled
		}
		select {
		case err := <-done:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
}

// retry calls attempt until the group's coordinator has answered.
func (s *Store) retry(ctx context.Context, id string, attempt func(dispatch.Location) error) error {
	backoff := dispatch.Backoff{Min: minBackoff, Max: maxBackoff}
	for {
		err := attempt(s.o.Locate(id))
		if err == nil || errors.Is(err, state.ErrFenced) || errors.Is(err, state.ErrNotFound) {
			return err
		}
		if !backoff.Wait(ctx, s.ctx.Done()) {
			return fmt.Errorf("%w; the coordinator of group %q: %v", context.Cause(ctx), id, err)
		}
		if err := s.ctx.Err(); err != nil {
			return err
		}
	}
}

func (s *Store) call(ctx context.Context, to transport.Target, call int8, request, response rpc.Message) error {
	if to == (transport.Target{}) {
		return group.ErrNotAvailable
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	body, err := s.o.Call(ctx, to, call, rpc.Encode(request))
	if err != nil {
		return err
	}
	return rpc.Decode(body, response)
}

func (s *Store) send(at dispatch.Location, batch []pendingSave) {
	request := make(rpc.ShareSaves, len(batch))
	for i, x := range batch {
		request[i] = rpc.ShareSave{Key: fromKey(x.Key), Token: uint64(x.Token), Sequence: x.Sequence, State: rpc.ShareState(x.State)}
	}
	var results rpc.ShareResults
	err := s.call(s.ctx, at.Leader, rpc.CallShareSave, request, &results)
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
