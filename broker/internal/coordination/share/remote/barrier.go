package remote

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/dispatch"
)

// barrier is one round of asking the other brokers whether they have applied the metadata.
type barrier struct {
	index  uint64
	passed chan struct{}
}

// Applied returns a channel that is closed once each of the other brokers has applied the metadata up to index, or has
// exited. None of them then acts as the leader of a partition that this metadata gives to another. If a broker does not
// respond within the timeout, the channel stays open.
//
// Callers share a round for the same or a later index, so a failover of many partitions costs one call for each broker.
func (s *Store) Applied(index uint64, others []transport.Target, timeout time.Duration) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.barrier != nil && s.barrier.index >= index {
		return s.barrier.passed
	}
	if s.ctx.Err() != nil {
		return nil
	}
	b := &barrier{index, make(chan struct{})}
	s.barrier = b
	s.wg.Go(func() {
		if s.allApplied(index, others, timeout) {
			close(b.passed)
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.barrier == b { // the next caller asks again
			s.barrier = nil
		}
	})
	return b.passed
}

func (s *Store) allApplied(index uint64, others []transport.Target, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	var wg sync.WaitGroup
	var silent atomic.Bool
	for _, to := range others {
		wg.Go(func() {
			if !s.hasApplied(ctx, to, index) {
				silent.Store(true)
			}
		})
	}
	wg.Wait()
	return !silent.Load()
}

// hasApplied retries until ctx ends, because a process that is exiting may accept one more connection.
func (s *Store) hasApplied(ctx context.Context, to transport.Target, index uint64) bool {
	backoff := dispatch.Backoff{Min: minBackoff, Max: callTimeout}
	for {
		err := s.call(ctx, to, rpc.CallAwaitIndex, rpc.MetadataIndex{Index: index}, new(rpc.Empty))
		if err == nil || errors.Is(err, transport.ErrRefused) {
			return true
		}
		if !backoff.Wait(ctx, nil) {
			return false
		}
	}
}
