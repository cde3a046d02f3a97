package sim

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
)

// reconciler is the shell around package reconcile, and a part of a process.
type reconciler struct {
	reconciling bool                          // a reconciliation is scheduled
	opened      bool                          // the replicas have their roles
	applied     *meta.Image                   // the last fully applied image, or nil
	minISR      int                           // the setting in effect
	topics      map[meta.UUID]*meta.Topic     // the versions that are fully in effect
	offline     map[decisions.Partition]error // see reconcile.Result
	verdicts    reconcile.Verdicts
	restarts    reconcile.Restarts
}

// reconcile applies the metadata to the replicas after a random delay, and ticks the leaders.
func (p *process) reconcile() {
	if p.reconciling {
		return
	}
	if !p.opened && p.registered(p.store.Image()) == nil {
		return // it is not registered yet, so its old roles are stale
	}
	p.reconciling = true
	late := p.w.between(0, 10*time.Millisecond) + p.w.stallTime(2*time.Second)
	p.w.after(late, p, func() {
		p.reconciling = false
		i := p.store.Image()
		if p.applyImage(i) != nil {
			return // the power has failed
		}
		p.opened = true
		p.followImage()
		for _, at := range p.partitions() {
			r := p.replicas[at]
			r.setCluster(i)
			if r.role.Leads() {
				r.step(partition.Tick{Now: p.monotonic(), Eligible: p.store.Image().EligibleForISR})
				r.announceLogStart()
				p.checkExpiry()
			}
			r.log.high = r.ceiling() // the engine's periodic checkpoint
			r.writeMark()
		}
		if i != p.store.Image() {
			p.reconcile()
		}
	})
}

// setCluster tells a replica about the brokers and the feature level of an image, as the reconciler's tick does.
func (r *replica) setCluster(i *meta.Image) {
	if t := i.ByID.Get(r.at.Topic); t != nil {
		cluster := reconcile.ClusterOf(i)(t.Replicas.At(int(r.at.Index)))
		r.racks = cluster.Racks
		r.step(cluster)
	}
}

// applyImage creates, updates and deletes replicas to match an image.
func (p *process) applyImage(i *meta.Image) error {
	ctx, before := context.Background(), p.applied
	if !p.opened {
		p.compareClocks()
		hosted, err := p.store.Member().Hosted(ctx)
		if err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(p.n.logs)) {
			if topic, n := parseLogName(name); reconcile.WasReassigned(i, hosted, p.n.id, topic, n) {
				at := decisions.Partition{Topic: p.n.logs[name].topic, Index: int32(n)}
				p.removeLog(at, name, reconcile.Removal{Cause: reconcile.Reassigned, Removal: reconcile.Reassigned.Removal()})
			}
		}
	}
	if p.minISR != p.w.limits.minISR {
		p.minISR, before = p.w.limits.minISR, nil
		clear(p.topics)
	}
	if p.restarts.Observe(i) {
		for _, r := range p.replicas {
			r.log.unconfirmed = r.log.end
		}
	}
	changed, err := reconcile.Image(ctx, p, p.store.Member(), p.n.id, before, i)
	if err != nil {
		return err
	}
	p.applied = i
	slices.SortFunc(changed, func(a, b *meta.Topic) int { return cmp.Compare(a.Name, b.Name) })
	for _, t := range changed {
		p.topics[t.ID] = t
		for n := range t.ChangedPartitions(before) {
			at, to := decisions.Partition{Topic: t.ID, Index: int32(n)}, t.Replicas.At(n)
			result, err := reconcile.Partition(localReplica{p, at, logName(t.Name, at.Index), to}, p.n.id, to,
				decisions.EffectiveMinISR(to, p.minISR), p.offline[at])
			if err != nil {
				return err
			}
			switch p.offline[at] = result.Offline; {
			case result.Offline != nil && !errors.Is(result.Offline, engine.ErrCorrupt): // retry
				p.applied, p.topics[t.ID] = nil, nil
			case p.replicas[at] != nil:
				p.replicas[at].checkFetchers()
				p.replicas[at].changeLane()
			}
		}
	}
	return nil
}

// The following methods implement reconcile.Broker.

func (p *process) Applied(t *meta.Topic) bool { return p.topics[t.ID] == t }

func (p *process) CloseDeleted(_ context.Context, _, i *meta.Image) error {
	for _, at := range p.partitions() {
		if i.ByID.Get(at.Topic) == nil {
			p.replicas[at].close()
		}
	}
	return nil
}

func (p *process) DropTopics(all []*meta.Topic) error {
	return p.DropLogs(func(topic string, _ int) bool {
		return slices.ContainsFunc(all, func(t *meta.Topic) bool { return t.Name == topic })
	})
}

func (p *process) DropLogs(match func(topic string, partition int) bool) error {
	drop := func(name string, l *log) bool {
		if !match(parseLogName(name)) {
			return false
		}
		if p.w.newest.ByID.Get(l.topic) != nil {
			p.w.failf("V43: broker %d deletes its log %s, whose topic exists", p.n.id, name)
		}
		return true
	}
	maps.DeleteFunc(p.n.logs, drop)
	p.n.copies = slices.DeleteFunc(p.n.copies, func(c *oldCopy) bool { return c.State == engine.PendingCopy && drop(c.Log, c.log) })
	return nil
}

func parseLogName(name string) (topic string, partition int) {
	topic, index, _ := strings.Cut(name, "-")
	partition, _ = strconv.Atoi(index)
	return topic, partition
}

func logName(topic string, index int32) string { return topic + "-" + strconv.Itoa(int(index)) }

// localReplica implements reconcile.Replica.
type localReplica struct {
	p    *process
	at   decisions.Partition
	name string
	to   meta.Replicas
}

func (x localReplica) replica() *replica { return x.p.replicas[x.at] }

func (x localReplica) Role() *partition.Role {
	if r := x.replica(); r != nil {
		role := r.role
		return &role
	}
	return nil
}

func (x localReplica) Open(role partition.Role) error {
	p := x.p
	l := p.n.logs[x.name]
	if l == nil {
		l = &log{topic: x.at.Topic}
		p.n.logs[x.name] = l
	}
	if l.offline {
		return engine.ErrCorrupt
	}
	l.latent, l.quarantined = append(l.latent, l.quarantined...), nil // the quarantine is in memory
	r := &replica{p: p, at: x.at, name: x.name, log: l, core: partition.Core{Lag: p.w.limits.lag}}
	p.replicas[x.at] = r
	if !electable(x.to, p.n.id) { // it serves no consumer before it has truncated to the leader's log and joined the ISR
		r.exposed = max(l.high, l.start, min(l.cleaned, l.flushed))
	}
	r.setRole(role)
	return nil
}

func (x localReplica) Verdict() reconcile.Verdict { return x.p.verdicts.InForce(x.at, x.to) }

func (x localReplica) Log() reconcile.LogState {
	r := x.replica()
	s := r.logState()
	s.Compact = r.compacted()
	return s
}

func (r *replica) logState() reconcile.LogState {
	l := r.log
	return reconcile.LogState{Open: true, Corrupt: l.corrupt(), Start: l.start, End: l.end, Suspect: l.suspect, LostHeld: l.lostHeld,
		Held: r.core.HeldEnd(), Erased: l.erased}
}

func (x localReplica) Remove(how reconcile.Removal) error {
	p, l := x.p, x.p.n.logs[x.name]
	if how.Replaced && p.n.full {
		return engine.ErrNoRoomForCopy
	}
	p.w.cover(eligibleStartedOver, electable(x.to, p.n.id))
	if t := p.w.oracles[x.at]; how.Replaced && !l.short && l.lostUpTo <= l.end && !t.excused && !t.voids(l) && t.mayLead(p.n) && x.to.Epoch == t.epoch() {
		t.failf("V14: broker %d removes partition %d, but is electable and has lost nothing", p.n.id, x.at.Index)
	}
	if r := x.replica(); r != nil {
		l.high = r.ceiling()
		r.close()
	}
	p.verdicts.Removed(x.at, x.to)
	if l != nil {
		p.removeLog(x.at, x.name, how)
	}
	return nil
}

func (x localReplica) PrepareToLead() error        { return nil }
func (x localReplica) SetRole(role partition.Role) { x.replica().setRole(role) }
func (x localReplica) StopFetching() bool          { return x.replica().unfollow(x.p.reconcile) }

func (x localReplica) StartFetching(leader int32) { x.p.follow(x.replica(), leader) }

// partitions returns the open partitions, sorted.
func (p *process) partitions() []decisions.Partition { return sortedKeys(p.replicas) }

// sortedKeys returns the keys of a map in a deterministic order.
func sortedKeys[V any](m map[decisions.Partition]V) []decisions.Partition {
	return slices.SortedFunc(maps.Keys(m), decisions.Partition.Compare)
}
