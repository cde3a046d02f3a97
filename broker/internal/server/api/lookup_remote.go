package api

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// maxConcurrentLookups bounds the lookups of one request that wait for tiered storage at a time.
const maxConcurrentLookups = 32

// remoteLookups are the parts of a response that may have to wait for tiered storage. Each fills in its own partition.
type remoteLookups []func(ctx context.Context)

// respond runs the lookups outside the connection's reader, for at most timeoutMs or, if that is not positive,
// remote.list.offsets.request.timeout.ms (KIP-1075).
func (all remoteLookups) respond(r *request, resp wire.Message, timeoutMs int32) listen.Pending {
	if len(all) == 0 {
		return r.respond(resp)
	}

	timeout := time.Duration(timeoutMs) * time.Millisecond
	if timeout <= 0 {
		timeout = r.s.Topics.Live().View().Remote().ListOffsetsTimeout
	}
	ctx, cancel := context.WithTimeout(r.ctx, timeout)

	done, finish := context.WithCancel(context.Background())
	draining := r.s.Draining
	go func() {
		defer finish()
		defer cancel()
		var g errgroup.Group
		g.SetLimit(maxConcurrentLookups)
		for _, lookup := range all {
			g.Go(func() error { lookup(ctx); return nil })
		}
		_ = g.Wait()
	}()

	return r.respondLater(func() bool { return done.Err() != nil }, func(context.Context) (wire.Message, error) {
		select {
		case <-done.Done():
		case <-draining:
			// A shutdown does not wait for the bucket.
			cancel()
			<-done.Done()
		}
		return resp, nil
	})
}
