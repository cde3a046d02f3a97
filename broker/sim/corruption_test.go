package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// damage is the corruption of a log. No read returns a damaged batch; TestDamageModel checks that for the engine.
type damage struct {
	latent      []entry // no read has found them yet
	quarantined []entry
	unpatchable bool   // no other replica's batches fit, as after compaction
	offline     bool   // the log cannot be opened
	vouchesFor  []*log // it has verified itself so that these may be emptied
}

// corrupt reports whether the broker knows of damage.
func (d *damage) corrupt() bool { return len(d.quarantined) > 0 }

func (d *damage) damaged() bool { return d.offline || len(d.latent)+len(d.quarantined) > 0 }

func (d *damage) bad(e entry) bool {
	return slices.Contains(d.latent, e) || slices.Contains(d.quarantined, e)
}

// verify reports whether a batch is intact, and quarantines it otherwise.
func (d *damage) verify(e entry) bool {
	if n := slices.Index(d.latent, e); n >= 0 {
		d.latent, d.quarantined = slices.Delete(d.latent, n, n+1), append(d.quarantined, e)
	}
	return !d.bad(e)
}

// scrub verifies all batches.
func (d *damage) scrub() { d.latent, d.quarantined = nil, append(d.quarantined, d.latent...) }

// patch restores batches.
func (d *damage) patch(intact []entry) {
	d.quarantined = slices.DeleteFunc(d.quarantined, func(e entry) bool { return slices.Contains(intact, e) })
}

// holds reports whether the log has flushed a batch, damaged or not.
func (l *log) holds(e entry) bool { return slices.Contains(l.read(e.base, l.flushed, 1), e) }

// dropDamage forgets the damage of batches that the log no longer has.
func (l *log) dropDamage() {
	gone := func(e entry) bool { return !l.holds(e) }
	l.latent, l.quarantined = slices.DeleteFunc(l.latent, gone), slices.DeleteFunc(l.quarantined, gone)
}

// corrupt damages one partition on one or more brokers. It spares the last intact copy of a record, and a log on whose
// word another is about to be emptied.
func (w *world) corrupt() {
	t := w.oracles[decisions.Partition{Topic: w.topic, Index: int32(w.rng.IntN(w.limits.partitions))}]
	for _, n := range w.nodes {
		l := t.log(n.id)
		if l == nil || len(l.entries) == 0 || w.noKills || w.chance(3) || slices.ContainsFunc(l.vouchesFor, t.awaitsReplacement) {
			continue
		}
		l.vouchesFor = nil
		if w.chance(6) {
			w.tracef("broker %d cannot open partition %d after its next start", n.id, t.at.Index)
			l.offline = true
			w.after(w.between(0, 2*time.Second), nil, func() { w.kill(n, w.between(0, 2*time.Second)) })
			continue
		}
		e := l.entries[w.rng.IntN(len(l.entries))]
		if w.chance(3) {
			e = l.entries[l.find(min(t.high, l.end)-1)]
		}
		if !t.committed(e) || !l.holds(e) || l.bad(e) || !t.hasIntact(e, l) {
			continue
		}
		l.latent, l.unpatchable = append(l.latent, e), w.chance(3)
		w.tracef("broker %d has damaged %+v of partition %d; unpatchable: %t", n.id, e, t.at.Index, l.unpatchable)
		if w.chance(2) { // a consumer reads it
			l.verify(e)
		}
	}
}

// awaitsReplacement reports whether a log is still on its disk, and damaged or about to be emptied.
func (t *oracle) awaitsReplacement(l *log) bool {
	return slices.ContainsFunc(t.w.nodes, func(n *node) bool {
		rebuilding := n.p != nil && n.p.replicas[t.at] != nil && n.p.replicas[t.at].rebuilding
		return l != nil && t.log(n.id) == l && (l.damaged() || rebuilding)
	})
}

// scrub occasionally verifies a broker's logs, and always once the faults have ended.
func (p *process) scrub() {
	if p.w.faultsOff || p.w.chance(20) {
		for _, r := range p.replicas {
			r.log.scrub()
		}
	}
}

// hasIntact reports whether an assigned replica other than except has an intact copy of a batch.
func (t *oracle) hasIntact(e entry, except *log) bool {
	return slices.ContainsFunc(t.w.newest.ByID.Get(t.at.Topic).Replicas[t.at.Index].Brokers, func(b int32) bool {
		l := t.log(b)
		return l != nil && l != except && l.holds(e) && !l.bad(e)
	})
}

// lastCopy returns a committed batch, not yet deleted, of which only this log has an intact copy. A log that does not
// open counts, because an operator can still salvage it.
func (t *oracle) lastCopy(l *log) (entry, bool) {
	if t.w.mode == corruption && t.w.newest.ByID.Get(t.at.Topic) != nil {
		for _, e := range l.read(t.start, l.flushed, 1<<30) {
			if !l.bad(e) && t.committed(e) && !t.hasIntact(e, l) {
				return e, true
			}
		}
	}
	return entry{}, false
}

// checkEmptied checks V43 for a log that is about to be emptied.
func (t *oracle) checkEmptied(n *node, l *log) {
	if e, last := t.lastCopy(l); last {
		t.w.failf("V43: broker %d empties partition %d, and has the last intact copy of %+v", n.id, t.at.Index, e)
	}
}

// checkReassigned ends the seed if a reassignment removes the last intact copy of a record. The new replicas received it
// intact, so all of them were damaged during the reassignment.
func (t *oracle) checkReassigned(was, at meta.Replicas) {
	for _, b := range was.Brokers {
		if l := t.log(b); l != nil && !slices.Contains(at.Brokers, b) {
			if _, last := t.lastCopy(l); last {
				panic(beyondTolerance{})
			}
		}
	}
}

// manualRepair models an operator who restores from a backup what the cluster cannot repair: a log that does not open or
// cannot be patched, while no intact leader can replace it.
func (w *world) manualRepair() {
	for index, at := range w.newest.ByID.Get(w.topic).Replicas {
		t := w.oracles[decisions.Partition{Topic: w.topic, Index: int32(index)}]
		intact := slices.ContainsFunc(at.ISR, func(b int32) bool { return t.log(b) != nil && !t.log(b).damaged() })
		for _, b := range at.Brokers {
			n, l := w.nodes[b-1], t.log(b)
			spare := w.policy().CanLeaveISR(w.newest, b, decisions.Leadership{Partition: t.at, Epoch: at.Epoch})
			if n.p == nil || l == nil || !l.offline && !(l.corrupt() && l.unpatchable) || intact && (spare || b == at.Leader) {
				continue
			}
			w.cover(operatorRepairs, true)
			n.p.stop("stopped for a manual repair")
			l.damage = damage{}
			n.start()
		}
	}
	w.after(10*time.Second, nil, w.manualRepair)
}

// reopenDamaged restarts the brokers that still have a log open that will not open again.
func (w *world) reopenDamaged() {
	for _, n := range w.nodes {
		if n.p != nil && slices.ContainsFunc(slices.Collect(maps.Values(n.p.replicas)), func(r *replica) bool { return r.log.offline }) {
			n.p.stop("restarted")
		}
	}
}

// electable reports whether a broker is in the ISR or the ELR.
func electable(at meta.Replicas, broker int32) bool {
	return slices.Contains(at.ISR, broker) || slices.Contains(at.Eligible, broker)
}
