package verify

import (
	"context"
	"errors"
	"fmt"
	"sort"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// A replica waits up to catchUpTimeout for the leader's role and high watermark, which an idle fetch delays.
const (
	catchUpTimeout  = time.Second
	catchUpInterval = 2 * time.Millisecond
)

func nameOf(t *meta.Topic, partition int32) string { return fmt.Sprintf("%s-%d", t.Name, partition) }

// boundsOf describes a leader's log.
func boundsOf(t *topics.Topic, p *partition.Partition, stepBytes int64) Bounds {
	leadership, _ := partition.Leader{Partition: p}.Leadership()
	b := Bounds{Settled: leadership.Settled(), Compact: t.Compacted(), Start: p.Start()}
	b.Stable = p.Log().Stable(p.HighWatermark())
	b.High = p.HighWatermark()
	b.StepEnd = func(from batch.Offset) batch.Offset {
		log := p.Log()
		rest := log.BytesFrom(from) - stepBytes
		return from + 1 + batch.Offset(sort.Search(int(max(b.High-from, 0)), func(n int) bool {
			return log.BytesFrom(from+1+batch.Offset(n)) <= rest
		}))
	}
	return b
}

// ask sends a request to all its replicas at once, so that they look at their logs at nearly the same moment.
func (v *Verifier) ask(ctx context.Context, r *Run, request Request) map[int32]Answer {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-r.abandoned:
			cancel()
		case <-ctx.Done():
		}
	}()

	message := rpc.DigestRequest{Topic: r.Leadership.Topic, Index: r.Leadership.Index, Epoch: r.Leadership.Epoch, From: request.From, To: request.To,
		Compacted: request.Compacted, Salt: request.Salt, High: request.High, Awaited: r.awaited, Unstable: request.Unstable}
	answers := map[int32]Answer{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, id := range request.Replicas {
		wg.Go(func() {
			var d rpc.Digest
			if id == v.o.Node {
				d = v.digest(ctx, message, func(n int) { r.read.Add(int64(n)) })
			} else if err := v.call(ctx, id, rpc.CallDigest, message, &d); err != nil {
				// Clients see the failure, so it omits the error, which names addresses.
				d = rpc.Digest{Failure: "it does not respond"}
			}
			// Before the final attempt, one failure makes the other digests useless.
			if d.Failure != "" && !request.Final {
				cancel()
			}
			mu.Lock()
			defer mu.Unlock()
			answers[id] = Answer{engine.Digest{Sum: d.Sum, Compacted: d.Compacted}, d.Start, d.Corrupt, d.Failure}
		})
	}

	wg.Wait()
	return answers
}

// call makes a call to a registered broker.
func (v *Verifier) call(ctx context.Context, broker int32, call int8, request, response rpc.Message) error {
	b := v.o.Topics.Store().Image().Registered[broker]
	if b == nil {
		return decisions.ErrNotRegistered
	}
	body, err := v.o.Peers.Call(ctx, b, call, request)
	if err != nil {
		return err
	}
	return rpc.Decode(body, response)
}

// Handle handles rpc.CallDigest, rpc.CallDifference, rpc.CallConfirmReplacement and rpc.CallMembership. Errors:
// rpc.ErrMalformed.
func (v *Verifier) Handle(ctx context.Context, call int8, body []byte) ([]byte, error) {
	switch call {
	case rpc.CallDifference:
		var d rpc.Difference
		if err := rpc.Decode(body, &d); err != nil {
			return nil, err
		}
		v.with(func(c *Core, _ time.Time) { c.Learn(d) })
		v.remedyWake.send()
		return rpc.Encode(rpc.Empty{}), nil
	case rpc.CallMembership:
		var q rpc.MembershipQuery
		if err := rpc.Decode(body, &q); err != nil {
			return nil, err
		}
		return rpc.Encode(v.membership(q)), nil
	case rpc.CallConfirmReplacement:
		var r rpc.Replacement
		if err := rpc.Decode(body, &r); err != nil {
			return nil, err
		}
		return rpc.Encode(v.confirm(r)), nil
	}
	var r rpc.DigestRequest
	if err := rpc.Decode(body, &r); err != nil {
		return nil, err
	}
	return rpc.Encode(v.digest(ctx, r, func(int) {})), nil
}

// digest answers a request for the local replica. It calls read with the size of each read.
func (v *Verifier) digest(ctx context.Context, r rpc.DigestRequest, read func(n int)) rpc.Digest {
	p := v.caughtUp(ctx, r)
	if p == nil {
		return rpc.Digest{Failure: "its replica is offline or behind"}
	}
	d, err := v.compute(ctx, p.Log(), r, read)
	out := rpc.Digest{Sum: d.Sum, Compacted: d.Compacted, Start: p.Start(), Corrupt: errors.Is(err, engine.ErrCorrupt)}
	if err != nil && !out.Corrupt {
		out.Failure = err.Error()
	}
	return out
}

// caughtUp returns the local replica once it is in the request's epoch and has flushed up to its high watermark, or nil.
func (v *Verifier) caughtUp(ctx context.Context, r rpc.DigestRequest) *partition.Partition {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for {
		_, p := v.local(decisions.Partition{Topic: r.Topic, Index: r.Index})
		if p != nil && p.Epoch() == r.Epoch && min(p.HighWatermark(), p.Log().FlushedEnd()) >= r.High {
			return p
		}
		if !signal(nil).wait(ctx, catchUpInterval) {
			return nil
		}
	}
}

// compute returns the digest of a local log. It takes its view of the log before it waits for memory, so that
// compaction cannot overtake the request.
func (v *Verifier) compute(ctx context.Context, log *engine.Log, r rpc.DigestRequest, read func(n int)) (engine.Digest, error) {
	of := engine.DigestRange{From: r.From, To: r.To, Compacted: r.Compacted, Salt: r.Salt, Unstable: r.Unstable}
	view, err := log.View(of, r.High)
	if err != nil {
		return engine.Digest{}, err
	}
	defer view.Release()
	if table := v.lane(r.Awaited).table; of.HasTable() {
		select {
		case table <- struct{}{}:
			defer func() { <-table }()
		case <-ctx.Done():
			return engine.Digest{}, ctx.Err()
		}
	}
	return view.Digest(ctx, engine.DigestOptions{MaxKeys: v.o.MaxKeys, Awaited: r.Awaited, Read: func(n int) {
		v.readBytes.Add(int64(n))
		read(n)
		pace(ctx, &v.moves, n, func() int64 { return v.rate(decisions.Partition{Topic: r.Topic, Index: r.Index}, r.Awaited) })
	}})
}
