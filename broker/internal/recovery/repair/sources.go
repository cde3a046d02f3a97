package repair

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

const (
	fetchBytes  = 1 << 20          // of one response, unless its first batch is larger
	callTimeout = 10 * time.Second // of one request to a broker or the bucket
)

// sources returns the other copies of a partition: every replica, in sync or not, and then the bucket.
func (r *Repairer) sources(ctx context.Context, t *topics.Topic, at decisions.Partition, p *partition.Partition) (all []engine.Source) {
	if r.o.Cluster != nil {
		for _, b := range t.Replicas.At(int(at.Index)).Brokers {
			if b == r.o.Node {
				continue
			}
			all = append(all, untilFailure(ctx, func(ctx context.Context, from, end batch.Offset) ([]byte, error) {
				request := rpc.FetchRange{Topic: at.Topic, Index: at.Index, From: from, End: end}
				return r.call(ctx, b, rpc.CallFetchRange, request)
			}))
		}
	}
	if r.o.Tier != nil {
		remote := r.o.Tier.Log(t.Name, t.ID, at.Index, p)
		all = append(all, untilFailure(ctx, func(ctx context.Context, from, end batch.Offset) ([]byte, error) {
			return remote.ReadUploaded(ctx, from, end, fetchBytes)
		}))
	}
	return all
}

// untilFailure returns a Source that gives up after its first error, so that a patch waits for a hung source only once.
func untilFailure(ctx context.Context, fetch func(ctx context.Context, from, end batch.Offset) ([]byte, error)) engine.Source {
	var err error
	return func(from, end batch.Offset) (batches []byte) {
		if err == nil {
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			batches, err = fetch(ctx, from, end)
		}
		return batches
	}
}
