package sim

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// These checks cover how a broker behaves, whereas the oracle covers the outcome. They find a bug earlier: losing a
// record would take further faults at the right moments.

// inMaximalISR reports whether the leader must wait for a broker: it is in the ISR or in a proposed one.
func (r *replica) inMaximalISR(broker int32) bool {
	return slices.Contains(r.role.ISR, broker) || slices.Contains(r.proposed, broker)
}

// assignment returns the controller's state of the partition if this replica is its current leader, or nil.
func (r *replica) assignment() *meta.Replicas {
	if t := r.p.w.newest.ByID.Get(r.at.Topic); t != nil && t.Replicas.At(int(r.at.Index)).Epoch == r.role.Epoch && r.role.Leads() {
		return new(t.Replicas.At(int(r.at.Index)))
	}
	return nil
}

// checkMaximalISR checks V10: a leader that may commit waits for every electable replica.
func (r *replica) checkMaximalISR() {
	at := r.assignment()
	if at == nil || !r.role.HasMinISR() {
		return
	}
	for _, b := range at.Brokers {
		if electable(*at, b) && !r.inMaximalISR(b) {
			r.p.w.failf("V10: broker %d leads partition %d with ISR %v and proposed %v; the controller has %+v",
				r.p.n.id, r.at.Index, r.role.ISR, r.proposed, *at)
		}
	}
}

// checkCommit checks V11: the maximal ISR holds everything below a new high watermark, and all but one have flushed it.
func (r *replica) checkCommit(high batch.Offset) {
	w, at := r.p.w, r.assignment()
	if high > max(r.log.flushed, r.log.reported) {
		w.failf("V11, V12: broker %d, partition %d: high watermark %d is above the flushed end %d and the held end %d", r.p.n.id,
			r.at.Index, high, r.log.flushed, r.log.reported)
	}
	if at == nil || at.PartitionEpoch != r.role.PartitionEpoch {
		return // a follower may since have been allowed to discard its replica
	}

	name := logName(w.newest.ByID.Get(r.at.Topic).Name, r.at.Index)
	var spared []int32
	for _, b := range at.Brokers {
		n := w.nodes[b-1]
		switch l := n.logs[name]; {
		case !r.inMaximalISR(b) || !n.diskRegistered(w.newest) || (l != nil && (l.short || l.flushed >= high)):
		case l == nil || !l.vouchesFor(high):
			w.failf("V11: broker %d commits partition %d up to %d with ISR %v and proposed %v, but broker %d does not hold that",
				r.p.n.id, r.at.Index, high, r.role.ISR, r.proposed, b)
		case !l.marked:
			w.failf("V67: broker %d commits partition %d up to %d, which broker %d holds without a mark", r.p.n.id, r.at.Index, high, b)
		default:
			spared = append(spared, b)
		}
	}

	// A new leader starts with the high watermark that it had as a follower, which an earlier leader has committed.
	if high > w.oracles[r.at].high {
		r.checkSpared(at, spared)
	}
}

// checkAck checks that acknowledged records are committed or flushed (V15), and were appended in the current epoch (V16).
func (r *replica) checkAck(epoch batch.Epoch, e entry, all bool) {
	if r.role.Epoch != epoch || !r.role.Leads() {
		r.p.w.failf("V16: broker %d acknowledges %+v of partition %d, appended in epoch %d, in role %+v", r.p.n.id, e,
			r.at.Index, epoch, r.role)
	}
	limit := r.log.flushed
	if all || r.role.PartitionEpoch < r.transferUntil {
		limit = r.HighWatermark()
	}
	if e.next > limit {
		r.p.w.failf("V15: broker %d acknowledges %+v of partition %d, but has flushed up to %d and committed up to %d", r.p.n.id, e,
			r.at.Index, r.log.flushed, r.HighWatermark())
	}
}

// checkFetch checks V15: a follower fetches from its flushed end, and sends receipts only for what it may report as held.
func (r *replica) checkFetch(in wire.FetchRequestPartition) {
	if end := batch.Offset(in.FetchOffset); end > r.log.flushed {
		r.p.w.failf("V15: broker %d fetches partition %d at offset %d, but has flushed only up to %d", r.p.n.id,
			r.at.Index, end, r.log.flushed)
	}
	if held := batch.Offset(in.HeldOffset); held > r.log.reported {
		r.p.w.failf("V15: broker %d sends a receipt for offset %d of partition %d, but its log has reported only %d as held", r.p.n.id,
			held, r.at.Index, r.log.reported)
	}
}

// checkFetchers checks V18: a follower fetches from its leader and from no other broker.
func (r *replica) checkFetchers() {
	for _, n := range r.p.w.nodes {
		from := slices.ContainsFunc(r.p.fetchersOf(n.id), func(s *fetcher) bool { return s.following[r] })
		if from != (r.role.Follows() && r.role.Leader == n.id) {
			r.p.w.failf("V18: broker %d, partition %d, role %+v: fetches from broker %d: %t", r.p.n.id, r.at.Index, r.role, n.id, from)
		}
	}
}

// checkMemberDisk checks V20. With another disk, a Raft member would forget its votes.
func (p *process) checkMemberDisk() {
	if was := p.w.members[p.self]; was != nil && was != p.n.journal {
		p.w.failf("V20: broker %d starts as member %x, which had another disk", p.n.id, p.self)
	}
	p.w.members[p.self] = p.n.journal
}
