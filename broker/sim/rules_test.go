package sim

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/engine/batch"
)

// These rules are about how a broker goes about its work, and those of truth about what comes of it. A seed that breaks one here need not go on to lose a
// record, which takes more faults at the right moments.

// waitsFor is who a leader must wait for: the ISR that it knows, and whoever it has asked to be taken in since (Kafka: the maximal ISR).
func (r *replica) waitsFor(broker int32) bool {
	return slices.Contains(r.role.ISR, broker) || slices.Contains(r.asked, broker)
}

// placed is where the controller has the partition, if this broker leads it there; else nil.
func (r *replica) placed() *meta.Replicas {
	if t := r.p.w.newest.ByID.Get(r.at.Topic); t != nil && t.Replicas[r.at.Index].Epoch == r.role.Epoch && r.role.Leads() {
		return &t.Replicas[r.at.Index]
	}
	return nil
}

// knows holds a leader that may commit to the controller: nobody may lead next whom it does not wait for.
func (r *replica) knows() {
	at := r.placed()
	if at == nil || !r.role.HasMinISR() {
		return
	}
	for _, b := range at.Brokers {
		if counts(*at, b) && !r.waitsFor(b) {
			r.p.w.broken("V10: broker %d leads %d with ISR %v, and has asked for %v; the controller has %+v", r.p.n.id, r.at.Index, r.role.ISR, r.asked, *at)
		}
	}
}

// commits holds a high watermark that has risen to the disks of all who are waited for.
func (r *replica) commits(high batch.Offset) {
	w, at := r.p.w, r.placed()
	if high > r.log.flushed {
		w.broken("V11, V12: broker %d shows %d up to %d, and has flushed up to %d", r.p.n.id, r.at.Index, high, r.log.flushed)
	}
	if at == nil || at.PartitionEpoch != r.role.PartitionEpoch {
		return // somebody may have been told since that his copy can go
	}
	name := logName(w.newest.ByID.Get(r.at.Topic).Name, r.at.Index)
	for _, b := range at.Brokers {
		n := w.nodes[b-1]
		if l := n.logs[name]; r.waitsFor(b) && n.known(w.newest) && (l == nil || l.flushed < high) {
			w.broken("V11: broker %d commits %d up to %d with ISR %v, and has asked for %v; broker %d has not flushed that", r.p.n.id, r.at.Index, high, r.role.ISR, r.asked, b)
		}
	}
}

// acknowledges holds an answer to the epoch in which its records were appended, and to the disk.
func (r *replica) acknowledges(epoch batch.Epoch, e entry) {
	if r.role.Epoch != epoch || !r.role.Leads() {
		r.p.w.broken("V16: broker %d acknowledges %+v of %d, which it took in epoch %d, as %+v", r.p.n.id, e, r.at.Index, epoch, r.role)
	}
	if e.next > r.log.flushed {
		r.p.w.broken("V15: broker %d acknowledges %+v of %d, and has flushed up to %d", r.p.n.id, e, r.at.Index, r.log.flushed)
	}
}

// says holds what a follower tells its leader to its disk.
func (r *replica) says(end batch.Offset) {
	if end > r.log.flushed {
		r.p.w.broken("V15: broker %d says that it has %d up to %d, and has flushed up to %d", r.p.n.id, r.at.Index, end, r.log.flushed)
	}
}

// copies holds the sources of a process to the role of a replica: it is copied from its leader if that is another broker, and from nobody else.
func (r *replica) copies() {
	for _, n := range r.p.w.nodes {
		s := r.p.sources[n.id]
		if from := s != nil && s.copies[r.at] != nil; from != (r.role.Follows() && r.role.Leader == n.id) {
			r.p.w.broken("V18: broker %d has %d as %+v, and copies it from broker %d: %t", r.p.n.id, r.at.Index, r.role, n.id, from)
		}
	}
}

// votes holds a member of the quorum to one disk: on another one it would not know for whom it has voted.
func (p *process) votes() {
	if was := p.w.members[p.self]; was != nil && was != p.n.journal {
		p.w.broken("V20: broker %d starts as %x, which had another disk", p.n.id, p.self)
	}
	p.w.members[p.self] = p.n.journal
}
