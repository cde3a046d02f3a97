package registry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

const (
	// staleAfter is how long a read waits for a barrier before it responds with what this broker knows.
	staleAfter = time.Second
	// barrierTimeout is how much longer it waits if it knows nothing. It outlasts a failover.
	barrierTimeout = 5 * time.Second
)

var (
	errClosed       = errors.New("the broker is shutting down")
	errNoController = errors.New("the cluster has no controller")
	errNoResponse   = errors.New("the leader of _schemas did not respond in time")
)

// logEndResult is the leader's answer to a barrier.
type logEndResult struct {
	end position
	err error
}

// Barrier returns when the local state has every write that was acknowledged before the call.
func (r *Registry) Barrier(ctx context.Context) error {
	r.start()
	err := errNoResponse
	for {
		at, answer := r.route(), make(chan logEndResult, 1)
		if !r.barriers.Add(struct{}{}, answer) {
			return errClosed
		}
		select {
		case got := <-answer:
			if err = got.err; err == nil {
				if err = r.await(ctx, got.end); !errors.Is(err, errNoLeader) {
					return err
				}
			}
		case <-ctx.Done():
			return err
		case <-r.ctx.Done():
			return errClosed
		}
		if !r.pause(ctx, at) {
			return err
		}
	}
}

// answerBarriers asks the leader once for all callers that were waiting. A later one needs the next question, because the
// answer to this one may predate a write that it knows of.
func (r *Registry) answerBarriers(_ struct{}, callers []chan<- logEndResult) {
	end, err := r.logEnd()
	for _, answer := range callers {
		answer <- logEndResult{end, err}
	}
}

// logEnd returns a position that includes every acknowledged write.
func (r *Registry) logEnd() (position, error) {
	ctx, cancel := context.WithTimeout(r.ctx, barrierTimeout)
	defer cancel()
	at := r.route()
	if !at.exists() { // another broker may have just created it
		if err := r.catchUpWithController(ctx); err != nil {
			return position{}, err
		}
		if at = r.route(); !at.exists() {
			return position{}, nil
		}
	}
	defer context.AfterFunc(at.ctx, cancel)()
	got, err := r.fetch(ctx, at, rpc.SchemaFetch{Topic: at.topic, Barrier: true})
	return position{at.topic, got.End}, err
}

// catchUpWithController returns when this broker knows of _schemas what the controller knew at the call.
func (r *Registry) catchUpWithController(ctx context.Context) error {
	if id := r.o.Cluster.ControllerID(); id == meta.NoBroker || !r.o.Cluster.CaughtUpWith(ctx, []int32{id}) {
		return errNoController
	}
	return r.o.Topics.Await(ctx, r.o.Topics.Store().Image().Index())
}

// view calls f with the published state, which f must not retain.
func (r *Registry) view(f func(*state) error) (loaded bool, err error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.replica.loaded, f(r.replica.state)
}

// fresh runs f after a barrier. Without a barrier, f may succeed on what this broker knows, but does not fail for
// something that is missing (R6).
func (r *Registry) fresh(ctx context.Context, f func() error) error {
	soon, cancel := context.WithTimeout(ctx, staleAfter)
	defer cancel()
	if r.Barrier(soon) == nil {
		return f()
	}
	if loaded, _ := r.view(func(*state) error { return nil }); loaded {
		if err := f(); !dependsOnAbsence(err) {
			return err
		}
	}
	later, cancel := context.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	if err := r.Barrier(later); err != nil {
		return unavailable(err)
	}
	return f()
}

func unavailable(err error) error {
	return &Error{StoreFailed, fmt.Sprintf("The schema registry is unavailable: %v. Try again, or try another broker.", err)}
}

// read is fresh for a query of the state.
func read[T any](ctx context.Context, r *Registry, query func(*state) (T, error)) (out T, err error) {
	err = r.fresh(ctx, func() error {
		_, err := r.view(func(s *state) (err error) {
			out, err = query(s)
			return err
		})
		return err
	})
	return out, err
}
