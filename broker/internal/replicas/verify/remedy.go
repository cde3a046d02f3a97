package verify

import (
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
)

// finding is the last difference among a partition's replicas that this broker knows of. All that took part keep it, so
// that a new leader compares them again at once.
type finding struct {
	rpc.Difference
	outcome  *outcome // if this broker found it; the admin client may ask for it after the leadership has moved
	resolved bool     // all replicas have agreed since
}

func differenceOf(leadership decisions.Leadership, o *outcome) rpc.Difference {
	return rpc.Difference{Topic: leadership.Topic, Index: leadership.Index, Epoch: leadership.Epoch, Leader: o.at.Leader, Majority: o.Majority(o.at)}
}

// Learn takes a difference that the leader has announced.
func (c *Core) Learn(d rpc.Difference) {
	p := decisions.Partition{Topic: d.Topic, Index: d.Index}
	at, ok := c.replicas(p)
	old := c.findings.get(p)
	if !ok || !slices.Contains(at.Brokers, c.node) || (old != nil && old.Epoch > d.Epoch) {
		return
	}
	next := &finding{Difference: d}
	if old != nil {
		next.outcome = old.outcome
	}
	c.findings.put(p, next)
}

// replicas returns a partition's metadata, if it exists.
func (c *Core) replicas(p decisions.Partition) (at meta.Replicas, ok bool) {
	if c.image == nil {
		return at, false
	}
	t := c.image.ByID.Get(p.Topic)
	if t == nil || p.Index < 0 || int(p.Index) >= t.Replicas.Len() {
		return at, false
	}
	return t.Replicas.At(int(p.Index)), true
}

// Remedy is what a replica does about a difference.
type Remedy int

// The remedies.
const (
	keep     Remedy = iota // it is not outvoted, or the evidence has lapsed
	Hold                   // it is outvoted, but must stay for now
	Transfer               // it gives its leadership to the majority
	Replace                // it leaves the ISR, and copies the leader's log
)

// remedyFor decides by V3 and V4. A difference counts only in its leader epoch, except for a leader that has just
// transferred its leadership. Leaving the ISR begins a new epoch, so a replica is not replaced twice for one
// difference.
func remedyFor(node int32, d rpc.Difference, at meta.Replicas, minISR int) Remedy {
	handedOver := d.Leader == node && at.Leader != node && at.Epoch == d.Epoch+1
	switch {
	case len(d.Majority) == 0, slices.Contains(d.Majority, node), at.Epoch != d.Epoch && !handedOver,
		!slices.Contains(at.ISR, node), !contains(at.ISR, d.Majority):
		return keep
	case at.Leader == node:
		return Transfer
	case !slices.Contains(d.Majority, at.Leader):
		return keep
	case len(at.ISR)-1 < decisions.EffectiveMinISR(at, minISR):
		return Hold
	}
	return Replace
}

// replacementInterval is the least time between two replacements of one replica. Each leaves a copy that only an operator
// deletes, so a fault that a new copy does not cure would otherwise fill the disk.
const replacementInterval = 24 * time.Hour

// Outvoted is a local replica that differs from the majority.
type Outvoted struct {
	decisions.Leadership // the controller refuses a request if the ISR has changed
	Leader               int32
	Majority             []int32
	Remedy               Remedy
	Reason               string // set only for Hold
}

// Verdict returns the verdict for a Replace. It applies in the leader epoch that begins when the replica leaves the
// ISR.
func (x Outvoted) Verdict() reconcile.Verdict {
	return reconcile.Verdict{Cause: reconcile.Outvoted, Leader: x.Leader, Epoch: x.Epoch + 1}
}

// Remedies returns the remedies that are due. It returns each again for as long as its evidence holds. minISR returns a
// topic's min.insync.replicas.
func (c *Core) Remedies(now time.Time, minISR func(*meta.Topic) int) (all []Outvoted) {
	maps.DeleteFunc(c.replaced, func(_ decisions.Partition, at time.Time) bool { return now.Sub(at) >= replacementInterval })
	for p, f := range c.findings.all {
		at, ok := c.replicas(p)
		if !ok || f.resolved {
			continue
		}
		x := Outvoted{Leadership: decisions.LeadershipOf(p, at), Leader: at.Leader, Majority: f.Majority,
			Remedy: remedyFor(c.node, f.Difference, at, minISR(c.image.ByID.Get(p.Topic)))}
		switch {
		case x.Remedy == keep:
			continue
		case x.Remedy == Hold:
			x.Reason = "the ISR would fall below min.insync.replicas; add a replica or lower that setting"
		case x.Remedy == Replace && !c.replaced[p].IsZero(): // V6
			x.Remedy = Hold
			x.Reason = "it was already replaced within the last day; check this broker's hardware, and restart it to replace the replica again"
		}
		all = append(all, x)
	}
	return all
}

// Left records that a replica was replaced (V6), if it is out of the ISR in i, the image after its request to leave.
func (c *Core) Left(now time.Time, x Outvoted, i *meta.Image) {
	t := i.ByID.Get(x.Topic)
	if t != nil && t.Replicas.At(int(x.Index)).Epoch == x.Epoch+1 && !reconcile.Electable(t.Replicas.At(int(x.Index)), c.node) {
		c.replaced[x.Partition] = now
	}
}
