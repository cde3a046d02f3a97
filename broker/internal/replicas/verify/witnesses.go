package verify

import (
	"context"
	"math/bits"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
)

// runWitnesses deletes the unconfirmed copies that are reconcile.Witnessed, until ctx ends. A replica that has left the ISR never
// becomes a witness again, so the interval between the attempts for a copy doubles without a limit.
func (v *Verifier) runWitnesses(ctx context.Context) {
	var ticks map[string]uint
	for signal(nil).wait(ctx, tickInterval) {
		before, unreachable := ticks, map[int32]bool{}
		ticks = map[string]uint{}
		for _, c := range v.o.Topics.UnconfirmedCopies() {
			ticks[c.Dir] = before[c.Dir] + 1
			if bits.OnesCount(ticks[c.Dir]) == 1 && c.Committed.Epoch != engine.UnknownEpoch {
				v.askWitnesses(ctx, c, unreachable)
			}
		}
	}
}

// askWitnesses asks the other members of the ISR about one copy. It skips the unreachable brokers, and adds to them.
func (v *Verifier) askWitnesses(ctx context.Context, c reconcile.PendingCopy, unreachable map[int32]bool) {
	topic := v.o.Topics.Store().Image().ByID.Get(c.Topic)
	if topic == nil || int(c.Index) >= topic.Partitions {
		return
	}
	at := topic.Replicas.At(int(c.Index))
	var others []partition.Membership
	for _, id := range placement.Without(at.ISR, v.o.Node) {
		if unreachable[id] {
			continue
		}
		var answer rpc.Membership
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		if err := v.call(ctx, id, rpc.CallMembership, rpc.MembershipQuery{Topic: c.Topic, Index: c.Index}, &answer); err != nil {
			unreachable[id] = true
		} else {
			others = append(others, partition.Membership(answer))
		}
		cancel()
	}
	if reconcile.Witnessed(c.Committed.Epoch, at.Epoch, others) {
		v.o.Logger.Info("the ISR has all committed records of an old copy", "partition", c.Log, "dir", c.Dir,
			"isr", at.ISR, "since_epoch", c.Committed.Epoch)
		v.o.Topics.ResolveCopy(c.Copy, reconcile.Elsewhere)
	}
}

// membership answers for the local replica.
func (v *Verifier) membership(q rpc.MembershipQuery) rpc.Membership {
	_, p := v.local(decisions.Partition{Topic: q.Topic, Index: q.Index})
	if p == nil || len(p.Log().Corruptions()) > 0 {
		return rpc.Membership{}
	}
	return rpc.Membership(p.Membership())
}
