package lifecycle

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/control"
	"github.com/streambus/streambus/broker/internal/cluster/peer/rpc"
)

// maxObjections limits the objections that await sending, and those in one request.
const maxObjections = 2000

// Object tells the controller that a leader lacks committed records of this broker, without blocking. It may drop the
// objection, which the follower repeats after its backoff.
func (l *Lifecycle) Object(o control.Objection) {
	select {
	case l.objections <- o:
	default:
	}
}

// sendObjections sends objections in batches, and logs each conflict once.
func (l *Lifecycle) sendObjections(ctx context.Context) {
	logged := map[control.Partition]rpc.Objection{}
	for {
		all := map[control.Partition]control.Objection{}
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
			at := control.Partition{Topic: o.Leadership.Topic, Index: o.Leadership.Index}
			if t := l.o.Store.Image().ByID.Get(at.Topic); t != nil && logged[at] != o {
				logged[at] = o
				l.o.Logger.Error("this replica and its leader have different committed records, so it keeps its own and stays out "+
					"of the ISR; copy its directory if you need them, and set unclean.leader.election.enable=true on the topic "+
					"until it has rejoined", "partition", fmt.Sprintf("%s-%d", t.Name, at.Index), "from_offset", o.Diverges)
			}
		}
	}
}

func (l *Lifecycle) object(ctx context.Context, all map[control.Partition]control.Objection) (conflicts rpc.Conflicts) {
	b := l.self(l.o.Store.Image())
	if b == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, resignTimeout)
	defer cancel()
	request := rpc.Objections{Node: b.ID, Epoch: b.Epoch, All: rpc.FromObjections(slices.Collect(maps.Values(all)))}
	_ = l.peers.CallController(ctx, rpc.CallObject, request, &conflicts) // the followers object again
	return conflicts
}
