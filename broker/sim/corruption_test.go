package sim

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
)

// A corrupt replica leaves the ISR and is rebuilt from the leader, as packages topics and replication do it. In the
// model its records stay readable, so the oracle detects a broker that discards a replica that is still needed.

// corrupt corrupts random replicas of one broker.
func (w *world) corrupt() {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	for at := range int32(w.limits.partitions) {
		if l := n.logs[logName("t", at)]; l != nil && l.end > l.start && w.chance(2) {
			if w.chance(3) {
				l.offline = true
			} else {
				l.corrupt = true
			}
			w.tracef("broker %d has corrupt records in partition %d; offline: %t", n.id, at, l.offline)
		}
	}
}

// repairReplicas takes this broker's corrupt replicas out of the ISR, where the partition can spare them.
func (p *process) repairReplicas() {
	i := p.store.Image()
	b := p.registered(i)
	if b == nil || p.w.noKills { // a disk was just lost
		return
	}
	p.repairOffline(i, b)
	for _, at := range p.partitions() {
		r := p.replicas[at]
		term := control.Term{Partition: at, Epoch: r.role.Epoch}
		if !r.log.corrupt || !p.w.rules().CanSpare(i, p.n.id, term) {
			continue
		}
		leaveISR := func(term control.Term) {
			p.submit(5*time.Second, func(i *meta.Image) ([]meta.Change, error) {
				return p.w.rules().LeaveISR(i, p.n.id, b.Epoch, []control.Term{term})
			}, func(error) {})
		}
		now := i.ByID.Get(at.Topic).Replicas[at.Index]
		if now.Leader != p.n.id {
			leaveISR(term)
			continue
		}
		term = control.TermOf(at, now)
		p.prepareTransfer(term, func(err error) {
			if err == nil {
				leaveISR(term)
			}
		})
	}
}

// repairOffline reports the replicas that cannot be opened, as the reconciler of package topics does.
func (p *process) repairOffline(i *meta.Image, b *meta.Broker) {
	for index := range int32(p.w.limits.partitions) {
		at, t := control.Partition{Topic: p.w.topic, Index: index}, i.ByID.Get(p.w.topic)
		if l := p.n.logs[logName("t", index)]; t == nil || l == nil || !l.offline || p.replicas[at] != nil {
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
		p.submit(5*time.Second, func(i *meta.Image) ([]meta.Change, error) { return give(i, p.n.id, b.Epoch, all) }, func(error) {})
	}
}

// manualRepair models an operator who repairs offline replicas that the partition cannot spare. The broker never
// discards those.
func (w *world) manualRepair() {
	for index, now := range w.newest.ByID.Get(w.topic).Replicas {
		at := control.Partition{Topic: w.topic, Index: int32(index)}
		for _, b := range append(slices.Clone(now.ISR), now.Eligible...) {
			n := w.nodes[b-1]
			l := n.logs[logName("t", at.Index)]
			if n.p != nil && n.p.replicas[at] == nil && l != nil && l.offline && !w.rules().CanSpare(w.newest, b,
				control.Term{Partition: at, Epoch: now.Epoch}) {
				n.p.stop("stopped for a manual repair")
				l.offline = false
				n.start()
			}
		}
	}
	w.after(5*time.Second, nil, w.manualRepair)
}

// electable reports whether a broker is in the ISR or the ELR.
func electable(at meta.Replicas, broker int32) bool {
	return slices.Contains(at.ISR, broker) || slices.Contains(at.Eligible, broker)
}
