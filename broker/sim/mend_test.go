package sim

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
)

// Copies that are damaged are given up, and made anew from the others: topics.upkeep and follow. Their records can still be read here, so that whoever gives up
// more than can be spared is found out by what is missing then.

// damage has a disk lose something of a copy.
func (w *world) damage() {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	for at := range int32(w.limits.partitions) {
		if l := n.logs[logName("t", at)]; l != nil && l.end > l.start && w.chance(2) {
			if l.damaged = true; w.chance(3) {
				l.damaged, l.shut = false, true
			}
			w.say("broker %d has damaged records in %d, and cannot open it any more: %t", n.id, at, l.shut)
		}
	}
}

// mend has a broker give up the copies that are damaged, as far as it can be spared.
func (p *process) mend() {
	i := p.store.Image()
	b := p.of(i)
	if b == nil || p.w.careful { // a disk was lost a moment ago
		return
	}
	p.mendShut(i, b)
	for _, at := range p.partitions() {
		r := p.replicas[at]
		term := control.Term{Partition: at, Epoch: r.role.Epoch}
		if !r.log.damaged || !p.w.rules().CanSpare(i, p.n.id, term) {
			continue
		}
		giveUp := func(term control.Term) {
			p.ask(5*time.Second, func(i *meta.Image) ([]meta.Change, error) {
				return p.w.rules().LeaveISR(i, p.n.id, b.Epoch, []control.Term{term})
			}, func(error) {})
		}
		now := i.ByID.Get(at.Topic).Replicas[at.Index]
		if now.Leader != p.n.id {
			giveUp(term)
			continue
		}
		term = control.TermOf(at, now)
		p.yield(term, func(err error) {
			if err == nil {
				giveUp(term)
			}
		})
	}
}

// mendShut gives up copies that cannot be opened: topics.upkeep.
func (p *process) mendShut(i *meta.Image, b *meta.Broker) {
	for index := range int32(p.w.limits.partitions) {
		at, t := control.Partition{Topic: p.w.topic, Index: index}, i.ByID.Get(p.w.topic)
		if l := p.n.logs[logName("t", index)]; t == nil || l == nil || !l.shut || p.replicas[at] != nil {
			continue
		}
		now := t.Replicas[index]
		all := []control.Term{{Partition: at, Epoch: now.Epoch}}
		give := p.w.rules().LeaveISR
		if now.Leader == p.n.id {
			give = p.w.rules().ReportOffline
		} else if !p.w.rules().CanSpare(i, p.n.id, all[0]) {
			continue
		}
		p.ask(5*time.Second, func(i *meta.Image) ([]meta.Change, error) { return give(i, p.n.id, b.Epoch, all) }, func(error) {})
	}
}

// repair has somebody mend copies that cannot be opened, nor be spared: better than none, they stay as they are.
func (w *world) repair() {
	for index, now := range w.newest.ByID.Get(w.topic).Replicas {
		at := control.Partition{Topic: w.topic, Index: int32(index)}
		for _, b := range append(slices.Clone(now.ISR), now.Eligible...) {
			n := w.nodes[b-1]
			l := n.logs[logName("t", at.Index)]
			if n.p != nil && n.p.replicas[at] == nil && l != nil && l.shut && !w.rules().CanSpare(w.newest, b, control.Term{Partition: at, Epoch: now.Epoch}) {
				n.p.stop("somebody repairs its logs")
				l.shut = false
				n.start()
			}
		}
	}
	w.after(5*time.Second, nil, w.repair)
}

// counts says whether a broker's copy is one that may have to lead.
func counts(at meta.Replicas, broker int32) bool {
	return slices.Contains(at.ISR, broker) || slices.Contains(at.Eligible, broker)
}

// anew says that what is here of a copy goes before it is copied, as replicas.anew does.
func (r *replica) anew(to meta.Replicas) bool {
	return r.log.damaged && !counts(to, r.p.n.id)
}

// empty is Copy.Restart of a copy that is made anew. Nobody may count on it.
func (r *replica) empty() {
	w := r.p.w
	w.say("broker %d makes %d anew", r.p.n.id, r.at.Index)
	r.log.restart(0)
	r.shown = 0
	r.step(partition.Restarted{})
	w.truth[r.at].safe(w.newest, 0)
}
