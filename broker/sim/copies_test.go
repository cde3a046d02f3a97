package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/broker/internal/replicas/verify"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// oldCopy is a log that a broker has set aside.
type oldCopy struct {
	engine.Copy
	at    decisions.Partition
	log   *log
	since time.Duration
}

// removalSchedules count the removals by their causes.
var removalSchedules = map[reconcile.Cause]schedule{reconcile.Reassigned: movedAway, reconcile.Outvoted: outvoted,
	reconcile.Stale: startedOver, reconcile.Voided: voided, reconcile.Corrupt: rebuilt}

// knownCommitted models engine.Engine.KnownCommitted.
func (p *process) knownCommitted(at decisions.Partition, name string) (known engine.Prefix) {
	l := p.n.logs[name]
	if l == nil {
		return known
	}
	high := l.high
	if r := p.replicas[at]; r != nil {
		high = r.HighWatermark()
	}
	high = min(max(high, l.erased.Compacted), l.flushed)
	for _, s := range l.epochs {
		if s.at < high {
			known = engine.Prefix{End: high, Epoch: s.epoch}
		}
	}
	if l.unconfirmed > max(known.End, l.start) {
		known.Unconfirmed, known.LastEpoch = l.unconfirmed, known.Epoch
		for _, s := range l.epochs {
			if s.at < l.unconfirmed && p.replicas[at] != nil {
				known.LastEpoch = s.epoch
			}
		}
	}
	return known
}

// removeLog models engine.Engine.RemoveLog for a log that is not open. It leaves the empty log that replaces it.
func (p *process) removeLog(at decisions.Partition, name string, how reconcile.Removal) {
	w, n, l := p.w, p.n, p.n.logs[name]
	known := p.knownCommitted(at, name)
	w.tracef("broker %d removes partition %d with %+v, because %s: %+v", n.id, at.Index, known, how.Cause.Reason(), how.Removal)
	w.cover(removalSchedules[how.Cause], true)
	w.cover(discarded, l.offline && how.Replaced)
	if how.Copy == engine.NoCopy {
		w.oracles[at].checkDeleted(n, l, known, w.now)
	} else {
		w.values++
		kept := engine.Copy{Log: name, Dir: fmt.Sprint(w.values), State: how.Copy, Replaced: how.Replaced, Committed: known}
		n.copies = append(n.copies, &oldCopy{kept, at, new(*l), w.now})
	}
	w.oracles[at].emptied[n.id] = how.Replaced
	*l = log{topic: l.topic, short: l.short, truncations: l.truncations + 1, holding: holding{lostUpTo: l.lostUpTo},
		cleaning: cleaning{erased: engine.Erased{Required: l.erased.Required}}}
	if !how.Replaced {
		delete(n.logs, name)
	}
}

// inquire asks the leaders about the pending copies, and settles those for which they have evidence.
func (p *process) inquire() {
	var pending []reconcile.PendingCopy
	for _, c := range p.n.copies {
		if c.State == engine.PendingCopy {
			pending = append(pending, reconcile.PendingCopy{Partition: c.at, Copy: c.Copy})
		}
	}
	for _, x := range p.verifier.Inquiries(p.monotonic(), pending) {
		p.callBroker(x.Leader, func(to *process) any { return to.confirm(x.Request) }, func(result any) {
			if answer, ok := result.(rpc.Confirmation); ok {
				evidence, _, _ := p.verifier.Answered(p.monotonic(), x, answer)
				p.settleCopy(x.Dir, evidence.CopyState())
			}
		})
	}
}

func (p *process) confirm(request rpc.Replacement) any {
	var local verify.Witness
	if r := p.replicas[decisions.Partition{Topic: request.Topic, Index: request.Index}]; r != nil {
		local = verify.Witness{Role: r.Role(), Log: r.log, Corrupt: r.log.corrupt()}
	}
	return p.verifier.Confirm(p.monotonic(), request, local)
}

// settleCopy models engine.Engine.ResolveCopy, and checks V43 and V62.
func (p *process) settleCopy(dir string, to engine.CopyState) {
	w, n := p.w, p.n
	index := slices.IndexFunc(n.copies, func(c *oldCopy) bool { return c.Dir == dir && c.State == engine.PendingCopy })
	if index < 0 || to == engine.PendingCopy {
		return
	}
	c := n.copies[index]
	t := w.oracles[c.at]
	w.tracef("broker %d settles its copy of partition %d: %d", n.id, c.at.Index, to)
	c.State = to
	if to == engine.NoCopy {
		w.cover(copyDeleted, true)
		t.checkDeleted(n, c.log, c.Committed, c.since)
		n.copies = slices.Delete(n.copies, index, index+1)
		return
	}
	w.cover(lastCopyKept, true)
	if to == engine.LastCopy && !t.voids(c.log) {
		t.failf("V62: broker %d raises an alert for its copy of partition %d, with %+v", n.id, c.at.Index, c.Committed)
	}
}

// pendingCopies describes a pending copy that the replicas can confirm, or returns "".
func (w *world) pendingCopies() string {
	for _, n := range w.nodes {
		for _, c := range n.copies {
			t := w.newest.ByID.Get(c.at.Topic)
			if c.State == engine.PendingCopy && (t == nil || !c.Replaced || !slices.Equal(t.Replicas.At(int(c.at.Index)).Brokers, []int32{n.id})) {
				return fmt.Sprintf("broker %d has a pending copy of partition %d", n.id, c.at.Index)
			}
		}
	}
	return ""
}

// epoch returns the partition's newest leader epoch.
func (t *oracle) epoch() batch.Epoch {
	if topic := t.w.newest.ByID.Get(t.at.Topic); topic != nil {
		return topic.Replicas.At(int(t.at.Index)).Epoch
	}
	return batch.NoEpoch
}

// voids reports whether an unclean election or a forced quorum may have voided a log's records.
func (t *oracle) voids(l *log) bool {
	return len(l.epochs) > 0 && l.epochs[0].epoch < decisions.LastUnclean(t.epoch())
}

// evidenceLifetime is how long before a log's removal another log's verification counts as evidence for it. It covers the
// longest that the product accepts, and the delays of the requests.
const evidenceLifetime = 30 * time.Second

// checkDeleted checks V43 for a log that a broker is about to delete or empty, and began to remove at some time. The broker
// knows that the records below an offset are committed. A log that does not open counts as a copy, because an operator can
// still salvage it.
func (t *oracle) checkDeleted(n *node, l *log, known engine.Prefix, since time.Duration) {
	w := t.w
	topic := w.newest.ByID.Get(t.at.Topic)
	if topic == nil || w.unclean {
		return
	}
	var others []*log
	for _, o := range w.nodes {
		others = append(others, t.log(o.id))
		for _, c := range o.copies {
			if c.at == t.at {
				others = append(others, c.log)
			}
		}
	}
	others = slices.DeleteFunc(others, func(o *log) bool { return o == nil || o == l || o.topic != l.topic })
	for _, e := range l.read(t.start, l.flushed, 1<<30) {
		protected := e.next <= known.End || e.next <= known.Unconfirmed && e.epoch == known.LastEpoch
		committed := t.committed(e) && (!(t.excused || t.lost) || (protected && !t.voids(l)))
		if !committed || !l.intact(e) || w.obsolete[e.value] || slices.ContainsFunc(others, func(o *log) bool { return o.intact(e) }) {
			continue
		}
		if slices.ContainsFunc(others, func(o *log) bool { return o.cleanAt > 0 && since-o.cleanAt < evidenceLifetime && o.has(e) }) {
			w.cover(lateDamage, true)
			continue
		}
		w.failf("V43: broker %d deletes its copy of partition %d, which has the last intact copy of %+v", n.id, t.at.Index, e)
	}
}

// has reports whether the log has flushed a batch, intact or not.
func (l *log) has(e entry) bool {
	own := l.read(e.base, l.flushed, 1)
	return len(own) == 1 && own[0].original() == e.original()
}
