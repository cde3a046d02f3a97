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
	unpatchable bool          // no other replica's batches fit, as after compaction
	offline     bool          // the log cannot be opened
	forged      []entry       // they have valid checksums, but other contents than the leader appended
	cleanAt     time.Duration // when another broker last had it verified, and it was intact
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
	l.forged = slices.DeleteFunc(l.forged, gone)
}

// corrupt damages one partition on one or more brokers. It spares the last intact copy of a record.
func (w *world) corrupt() {
	t := w.oracles[decisions.Partition{Topic: w.topic, Index: int32(w.rng.IntN(w.limits.partitions))}]
	if w.newest.ByID.Get(w.topic) == nil {
		return
	}
	for _, n := range w.nodes {
		l := t.log(n.id)
		if l == nil || len(l.entries) == 0 || w.noKills || w.chance(3) || l.topic != t.at.Topic {
			continue
		}
		if w.chance(6) {
			w.tracef("broker %d cannot open partition %d after its next start", n.id, t.at.Index)
			l.offline = true
			w.after(w.between(0, 2*time.Second), nil, func() { w.kill(n, w.between(0, 2*time.Second)) })
			continue
		}
		e := l.entries[w.rng.IntN(len(l.entries))]
		if w.chance(3) {
			e = l.entries[min(l.find(min(t.high, l.end)-1), len(l.entries)-1)]
		}
		if !t.committed(e) || !l.holds(e) || l.bad(e) || len(l.forged) > 0 || !t.hasIntact(e, l) {
			continue
		}
		l.latent, l.unpatchable = append(l.latent, e), w.chance(3)
		w.tracef("broker %d has damaged %+v of partition %d; unpatchable: %t", n.id, e, t.at.Index, l.unpatchable)
		if w.chance(2) { // a consumer reads it
			l.verify(e)
		}
	}
}

// scrub occasionally verifies a broker's logs, and always once the faults have ended.
func (p *process) scrub() {
	if p.w.faultsOff || p.w.chance(20) {
		for _, r := range p.replicas {
			r.log.scrub()
		}
	}
}

// intact reports whether the log has flushed a batch with the contents that its leader appended, or what compaction has
// left of them.
func (l *log) intact(e entry) bool {
	own := l.read(e.base, l.flushed, 1)
	return len(own) == 1 && own[0].original() == e.original() && !l.bad(own[0]) && !slices.Contains(l.forged, own[0])
}

// hasIntact reports whether an assigned replica other than except has an intact copy of a batch.
func (t *oracle) hasIntact(e entry, except *log) bool {
	return slices.ContainsFunc(t.w.newest.ByID.Get(t.at.Topic).Replicas.At(int(t.at.Index)).Brokers, func(b int32) bool {
		l := t.log(b)
		return l != nil && l != except && l.intact(e)
	})
}

// manualRepair models an operator who restores from a backup what the cluster cannot repair: a log that does not open or
// cannot be patched, while no intact leader can replace it. With forgeries it also decides between replicas that differ.
func (w *world) manualRepair(forgeries bool) {
	topic := w.newest.ByID.Get(w.topic)
	if topic == nil {
		return
	}
	for index, at := range topic.Replicas.All() {
		t := w.oracles[decisions.Partition{Topic: w.topic, Index: int32(index)}]
		intact := slices.ContainsFunc(at.ISR, func(b int32) bool { return t.log(b) != nil && !t.log(b).damaged() })
		for _, b := range at.Brokers {
			n, l := w.nodes[b-1], t.log(b)
			if n.p == nil || l == nil {
				continue
			}
			spare := w.policy().CanLeaveISR(w.newest, b, decisions.Leadership{Partition: t.at, Epoch: at.Epoch})
			stuck := (l.offline || (l.corrupt() && !t.patchable(l, at))) && !(intact && (spare || b == at.Leader))
			if !stuck && !(forgeries && len(l.forged) > 0) {
				continue
			}
			w.cover(operatorRepairs, true)
			n.p.stop("stopped for a manual repair")
			l.damage = damage{}
			n.start()
		}
	}
}

// patchable reports whether the replicas have the very batches that a log has quarantined.
func (t *oracle) patchable(l *log, at meta.Replicas) bool {
	return !l.unpatchable && !slices.ContainsFunc(l.quarantined, func(e entry) bool {
		return !slices.ContainsFunc(at.Brokers, func(b int32) bool {
			o := t.log(b)
			return o != nil && !o.offline && o.holds(e) && o.intact(e)
		})
	})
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
