package verify

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
)

// finding is the last difference among a partition's replicas that this broker knows of. All that took part keep it, so
// that a new leader compares them again at once.
type finding struct {
	rpc.Difference
	outcome  *outcome // if this broker found it; the admin client may ask for it after the leadership has moved
	resolved bool     // all replicas have agreed since
	held     string   // the logged reason for which this replica is not replaced
}

func differenceOf(term decisions.Leadership, o *outcome) rpc.Difference {
	return rpc.Difference{Topic: term.Topic, Index: term.Index, Epoch: term.Epoch, Leader: o.at.Leader, Majority: o.Majority(o.at)}
}

// announce tells the replicas of a difference. One that misses it learns of it from the next comparison.
func (v *Verifier) announce(ctx context.Context, d rpc.Difference, replicas []int32) {
	v.remedyWake.send()
	for _, id := range without(replicas, []int32{v.o.Node}) {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		_ = v.call(ctx, id, rpc.CallDifference, d, new(rpc.Empty))
		cancel()
	}
}

// learn takes a difference that the leader has announced.
func (v *Verifier) learn(d rpc.Difference) {
	at := decisions.Partition{Topic: d.Topic, Index: d.Index}
	v.mu.Lock()
	defer v.mu.Unlock()
	f := v.findings.get(at)
	if _, p := v.local(at); p == nil || f != nil && f.Epoch > d.Epoch {
		return
	}
	next := &finding{Difference: d}
	if f != nil {
		next.outcome = f.outcome
	}
	v.findings.put(at, next)
	v.remedyWake.send()
}

// remedy is what a replica does about a difference.
type remedy int

const (
	keep     remedy = iota // it is not outvoted, or the evidence has lapsed
	hold                   // it is outvoted, but must stay for now
	transfer               // it gives its leadership to the majority
	replace                // it leaves the ISR, and copies the leader's log
)

// remedyFor decides by V3 and V4. The evidence lapses with the leader epoch, except for a leader that has just handed
// over. Leaving the ISR begins a new epoch, so a replica is not replaced twice for it.
func remedyFor(node int32, d rpc.Difference, at meta.Replicas, minISR int) remedy {
	handedOver := d.Leader == node && at.Leader != node && at.Epoch == d.Epoch+1
	switch {
	case len(d.Majority) == 0, slices.Contains(d.Majority, node), at.Epoch != d.Epoch && !handedOver,
		!slices.Contains(at.ISR, node), !contains(at.ISR, d.Majority):
		return keep
	case at.Leader == node:
		return transfer
	case !slices.Contains(d.Majority, at.Leader):
		return keep
	case len(at.ISR)-1 < decisions.EffectiveMinISR(at, minISR):
		return hold
	}
	return replace
}

// replacementInterval is the least time between two replacements of one replica. Each leaves a copy that only an operator
// deletes, so a fault that a new copy does not cure would otherwise fill the disk.
const replacementInterval = 24 * time.Hour

// obstacle returns why a replica of some size must not be replaced now (V6), or "". replaced is when it last was, and
// room is the disk's usable space.
func obstacle(now, replaced time.Time, size, room int64) string {
	switch {
	case now.Sub(replaced) < replacementInterval:
		return "it was already replaced within the last day; check this broker's hardware, and restart it to replace the replica again"
	case size > room:
		return "the disk has no room for a second copy; free some space, or reassign the partition"
	}
	return ""
}

// runRemedies carries out the remedies until ctx ends. One that fails is repeated while its evidence lasts.
func (v *Verifier) runRemedies(ctx context.Context) {
	for v.remedyWake.wait(ctx, tickInterval) {
		maps.DeleteFunc(v.replaced, func(_ decisions.Partition, at time.Time) bool { return time.Since(at) >= replacementInterval })
		open := map[decisions.Partition]*finding{}
		v.mu.Lock()
		for p, f := range v.findings.all {
			if !f.resolved {
				open[p] = f
			}
		}
		v.mu.Unlock()
		for p, f := range open {
			v.remedy(ctx, p, f)
		}
	}
}

func (v *Verifier) remedy(ctx context.Context, p decisions.Partition, f *finding) {
	t := v.o.Topics.Store().Image().ByID.Get(p.Topic)
	if t == nil || int(p.Index) >= len(t.Replicas) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	at, log := t.Replicas[p.Index], v.o.Logger.With("partition", nameOf(t, p.Index), "majority", f.Majority)
	term := []decisions.Leadership{decisions.LeadershipOf(p, at)} // the controller refuses if the ISR has changed
	var err error
	todo, reason := remedyFor(v.o.Node, f.Difference, at, topics.MinISR(v.o.Topics.Live().View(), t)),
		"the ISR would fall below min.insync.replicas; add a replica or lower that setting"
	if _, local := v.local(p); todo == replace && local != nil {
		if reason = obstacle(time.Now(), v.replaced[p], local.Log().SizeBytes(), v.o.Room()); reason != "" {
			todo = hold
		}
	}
	switch todo {
	case hold:
		if f.held != reason {
			log.Warn("this replica differs from the majority, but is kept because " + reason)
		}
		f.held = reason
	case transfer:
		log.Warn("this replica differs from the majority; transferring its leadership", "to", f.Majority[0])
		if err = v.o.Cluster.TransferTo(ctx, f.Majority[0], term, true); v.o.Topics.Store().Image().ByID.Get(p.Topic) != t {
			v.remedyWake.send()
		}
	case replace:
		log.Warn("this replica differs from the majority; leaving the ISR to copy the leader's log", "leader", at.Leader)
		v.o.Topics.ApproveReplacement(p, reconcile.Approval{Leader: at.Leader, Epoch: at.Epoch, Outvoted: true})
		err = v.o.Cluster.LeaveISR(ctx, term)
		if now := v.o.Topics.Store().Image().ByID.Get(p.Topic); now != nil && now.Replicas[p.Index].Epoch == at.Epoch+1 &&
			!reconcile.Electable(now.Replicas[p.Index], v.o.Node) {
			v.replaced[p] = time.Now()
		}
	}
	if err != nil && ctx.Err() != context.Canceled {
		log.Warn("the controller did not respond to a replica that differs from the majority; retrying", "err", err)
	}
}
