package lifecycle

import (
	"context"
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

// maxObjections limits the objections that await sending, and those in one request.
const maxObjections = 2000

// Object tells the controller that a leader lacks committed records of this broker, without blocking. It may drop the
// objection, which the follower repeats after its backoff.
func (l *Lifecycle) Object(o decisions.Objection) {
	select {
	case l.objections <- o:
	default:
	}
}

// sendObjections sends objections in batches, and passes on those that the controller rejects.
func (l *Lifecycle) sendObjections(ctx context.Context) {
	for {
		all := map[decisions.Partition]decisions.Objection{}
		select {
		case o := <-l.objections:
			all[o.Partition] = o
		case <-ctx.Done():
			return
		}
		for range len(l.objections) {
			o := <-l.objections
			all[o.Partition] = o
		}
		for _, o := range l.object(ctx, all) {
			l.o.OnConflict(o)
		}
	}
}

func (l *Lifecycle) object(ctx context.Context, all map[decisions.Partition]decisions.Objection) []decisions.Objection {
	b := l.self(l.o.Store.Image())
	if b == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, resignTimeout)
	defer cancel()
	request := rpc.Objections{Node: b.ID, Epoch: b.Epoch, All: rpc.FromObjections(slices.Collect(maps.Values(all)))}
	var conflicts rpc.Conflicts
	_ = l.peers.CallController(ctx, rpc.CallObject, request, &conflicts) // the followers object again
	return rpc.Objections{All: conflicts}.Decisions()
}
