package verify

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
)

// announce tells the replicas of a difference. One that misses it learns of it from the next comparison.
func (v *Verifier) announce(ctx context.Context, d rpc.Difference, replicas []int32) {
	v.remedyWake.send()
	for _, id := range placement.Without(replicas, v.o.Node) {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		_ = v.call(ctx, id, rpc.CallDifference, d, new(rpc.Empty))
		cancel()
	}
}

// runRemedies carries out the remedies until ctx ends.
func (v *Verifier) runRemedies(ctx context.Context) {
	minISR := func(t *meta.Topic) int { return topics.MinISR(v.o.Topics.Live().View(), t) }
	var held map[decisions.Partition]string // the logged reasons for which replicas are not replaced
	for v.remedyWake.wait(ctx, tickInterval) {
		v.follow()
		var due []Outvoted
		v.with(func(c *Core, now time.Time) { due = c.Remedies(now, minISR) })
		logged := held
		held = map[decisions.Partition]string{}
		for _, x := range due {
			held[x.Partition] = v.remedy(ctx, x, logged[x.Partition])
		}
	}
}

// remedy carries out one remedy. If the replica must be kept, it returns the reason, and logs it unless it equals
// logged.
func (v *Verifier) remedy(ctx context.Context, x Outvoted, logged string) (reason string) {
	t, local := v.local(x.Partition)
	if local == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	log := v.o.Logger.With("partition", nameOf(t.Topic, x.Index), "majority", x.Majority)

	// Condemn reserves the disk space for both copies, which must succeed before the replica leaves the ISR (V6).
	if x.Remedy == Replace && v.o.Topics.Condemn(x.Partition, x.Verdict()) != nil {
		x.Remedy, x.Reason = Hold, "the disk has no room for a second copy; free some space, or reassign the partition"
	}

	var err error
	switch x.Remedy {
	case Hold:
		if x.Reason != logged {
			log.Warn("this replica differs from the majority, but is kept because " + x.Reason)
		}
	case Transfer:
		log.Warn("this replica differs from the majority; transferring its leadership", "to", x.Majority[0])
		before := v.o.Topics.Store().Image().ByID.Get(x.Topic)
		err = v.o.Cluster.TransferTo(ctx, x.Majority[0], []decisions.Leadership{x.Leadership}, true)
		// After the transfer the next remedy is due at once.
		if v.o.Topics.Store().Image().ByID.Get(x.Topic) != before {
			v.remedyWake.send()
		}
	case Replace:
		log.Warn("this replica differs from the majority; leaving the ISR to copy the leader's log", "leader", x.Leader)
		err = v.o.Cluster.LeaveISR(ctx, []decisions.Leadership{x.Leadership})
		v.with(func(c *Core, now time.Time) { c.Left(now, x, v.o.Topics.Store().Image()) })
	}
	if err != nil && ctx.Err() != context.Canceled {
		log.Warn("the controller did not respond to a replica that differs from the majority; retrying", "err", err)
	}
	return x.Reason
}
