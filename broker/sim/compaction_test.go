package sim

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/proof/memlog"
)

// TestCompaction simulates a compacted topic through long absences, moves and rolled-back disks.
func TestCompaction(t *testing.T) { seeds(t, 4, &compaction) }

// The workload has few keys and producers, and everything expires within a fault.
const (
	keyCount          = 12
	producerCount     = 4 // the last two are transactional
	deleteRetentionMs = 500
	producerExpiry    = 700 * time.Millisecond
)

// cleaning is the part of a log's state that concerns compaction.
type cleaning struct {
	erased    engine.Erased
	cleaned   batch.Offset
	syncing   bool // see engine.Log.InitialSync
	syncEpoch batch.Epoch
	goneAt    map[deletion]int64 // when the log last lost a record that it deletes or ends, in ms; never modified
}

// deletion identifies a tombstone by its value, or a marker by its transaction.
type deletion struct {
	marker bool
	id     uint64
}

// change is the payload of a batch of a compacted topic.
type change struct {
	key               int
	tombstone         bool
	producer          int // -1: none
	sequence          batch.Sequence
	txn               uint64 // the value of its transaction's first batch; 0 outside one
	marker, committed bool
	after             [producerCount]client // the producers, once this batch is in the log
}

// client is what a producer knows of itself.
type client struct {
	next  batch.Sequence
	txn   uint64
	wrote time.Duration
}

func (x change) batch(value uint64) batch.Batch {
	at, id := time.UnixMilli(int64(value)), batch.ProducerID(x.producer)
	switch {
	case x.marker && x.committed:
		return batch.EndTxnMarker(batch.Commit, id, 0, 0, at)
	case x.marker:
		return batch.EndTxnMarker(batch.Abort, id, 0, 0, at)
	}
	b, record := batch.Builder{ProducerID: id, BaseSequence: x.sequence, Sequenced: id >= 0, Transactional: x.txn != 0}, []byte("v")
	if x.tombstone {
		record = nil
	}
	b.Add(at, []byte{byte(x.key)}, record)
	return b.Batch()
}

// clientsOf returns the producers as of a log's last batch, which compaction never removes.
func (w *world) clientsOf(l *log) (all [producerCount]client) {
	for _, e := range slices.Backward(l.entries) {
		if !e.placeholder() {
			return w.payloads[e.value].(change).after
		}
	}
	return all
}

// nextChange draws the batch that a leader is about to append, and checks V50.
func (r *replica) nextChange() (any, error) {
	w := r.p.w
	if !r.role.Leads() || r.removed {
		return nil, partition.ErrNotLeader
	}
	// Low keys change often and high ones seldom, so that some records and tombstones last.
	x := change{key: w.rng.IntN(1 + w.rng.IntN(keyCount)), tombstone: w.chance(4), producer: -1, after: w.clientsOf(r.log)}
	if open := slices.IndexFunc(x.after[:], func(c client) bool { return c.txn != 0 }); open >= 0 && w.chance(2) {
		x.producer, x.marker, x.committed = open, !w.chance(3), w.chance(2)
	} else if w.chance(3) {
		x.producer = w.rng.IntN(producerCount)
	}
	if x.producer < 0 {
		return x, nil
	}
	c := &x.after[x.producer]
	if x.producer >= producerCount-2 && c.txn == 0 {
		c.txn = w.values + 1
	}
	x.txn, x.sequence, c.wrote = c.txn, c.next, w.now
	if x.marker {
		c.txn = 0
		return x, nil
	}
	c.next++
	r.checkSequence(x)
	return x, nil
}

// checkSequence checks V50 for a producer's next batch.
func (r *replica) checkSequence(x change) {
	w := r.p.w
	if duplicate, err := memlog.Check(w.batches(r.log), r.log.erased.Offsets, x.batch(w.values+1)); duplicate || err != nil {
		w.oracles[r.at].failf("V50: broker %d, partition %d: sequence %d of producer %d is a duplicate (%t) or rejected: %v",
			r.p.n.id, r.at.Index, x.sequence, x.producer, duplicate, err)
	}
}

// checkSequences checks V50 for a replica that joins the ISR, and so may lead at any moment.
func (r *replica) checkSequences() {
	for id, c := range r.p.w.clientsOf(r.log) {
		r.checkSequence(change{producer: id, sequence: c.next, txn: c.txn})
	}
}

func (w *world) batches(l *log) []batch.Batch {
	all := make([]batch.Batch, len(l.entries))
	for i, e := range l.entries {
		all[i] = w.encode(e)
	}
	return all
}

// compact runs the cleaner on some of a broker's replicas.
func (p *process) compact() {
	for _, at := range p.partitions() {
		if r := p.replicas[at]; r.compacted() && !r.failed && p.w.chance(3) {
			r.compact()
		}
	}
}

// compact runs one round. The last flushed batches stand for the active segment.
func (r *replica) compact() {
	w, l := r.p.w, r.log
	active := l.find(l.flushed) - 1 - w.rng.IntN(3)
	l.scrub()
	if active <= 0 || l.corrupt() { // the cleaner verifies what it reads
		return
	}
	clients := w.clientsOf(l)
	kept, gone, err := memlog.Compact(w.batches(l), memlog.Round{
		Cleaned: l.cleaned, End: l.entries[active].base, High: r.ceiling(), NowMs: w.now.Milliseconds(),
		DeleteRetentionMs: deleteRetentionMs, KeepDeletes: true,
		Removable: func(next batch.Offset) bool { return l.erased.MayRemove(next, r.core.DeletesEnd()) },
		Expired:   func(id batch.ProducerID) bool { return w.now-clients[id].wrote > producerExpiry },
	})
	if err != nil {
		w.failf("V48: broker %d cannot compact partition %d: %v", r.p.n.id, r.at.Index, err)
	}
	before := l.entries
	l.entries, l.cleaned, l.erased = make([]entry, len(kept)), gone.Compacted, l.erased.Raise(gone)
	for i, b := range kept {
		l.entries[i] = w.decode(b)
	}
	w.tracef("broker %d compacts partition %d to %d batches: %+v", r.p.n.id, r.at.Index, len(kept), gone)
	w.cover(deletesRemoved, gone.Deletes > 0)
	w.cover(producerForgotten, gone.Producers > 0)
	r.checkRetention(before)
	r.checkReceived(gone.Deletes)
	w.oracles[r.at].hasCompacted(r.p.n, l)
}

func (t *oracle) noteFlushed(n *node, end batch.Offset) {
	if t.flushed == nil {
		t.flushed = map[*node]batch.Offset{}
	}
	t.flushed[n] = max(t.flushed[n], end)
}

// checkReceived checks the second part of V49 for a round that has removed tombstones or markers up to end.
func (r *replica) checkReceived(end batch.Offset) {
	w := r.p.w
	if end == 0 || len(r.role.ISR) == len(r.role.Replicas) {
		return
	}
	w.cover(removedOutOfSync, r.role.Leads())
	w.cover(followerRemoves, r.role.Follows())
	for _, b := range r.role.Replicas {
		if r.role.Follows() && !w.established(r.at, b) { // the leader may not have known of it yet; V48 covers it
			continue
		}
		if n := w.nodes[b-1]; n != r.p.n && max(w.oracles[r.at].flushed[n], w.oracles[r.at].start) < end {
			w.failf("V49: broker %d removes offset %d of partition %d, which broker %d has never received", r.p.n.id, end-1, r.at.Index, b)
		}
	}
}

// established reports whether a broker has a replica of a partition that no reassignment is still adding.
func (w *world) established(p decisions.Partition, broker int32) bool {
	t := w.newest.ByID.Get(p.Topic)
	return t != nil && slices.Contains(t.Replicas.At(int(p.Index)).Brokers, broker) && !slices.Contains(t.Replicas.At(int(p.Index)).Adding, broker)
}

// checkRetention checks V49 for a round, given the batches before it.
func (r *replica) checkRetention(before []entry) {
	w, l, now := r.p.w, r.log, r.p.w.now.Milliseconds()
	latest := w.tableOf((&log{entries: before}).read(0, r.ceiling(), 1<<30)).latest
	goneAt := map[deletion]int64{}
	maps.Copy(goneAt, l.goneAt)
	for _, e := range before {
		if n := l.find(e.base); e.emptied() || n < len(l.entries) && l.entries[n].base == e.base && !l.entries[n].emptied() {
			continue
		}
		w.obsolete[e.value] = true
		x := w.payloads[e.value].(change)
		own := deletion{id: e.value}
		switch last := latest[x.key]; {
		case x.marker:
			own = deletion{true, x.txn}
		case last.base > e.base:
			goneAt[deletion{id: last.value}] = now
		}
		if x.txn != 0 && !x.marker {
			goneAt[deletion{true, x.txn}] = now
		}
		if at, ok := goneAt[own]; ok && (x.marker || latest[x.key].base == e.base) && now-at < deleteRetentionMs {
			w.failf("V49: broker %d removes %+v at offset %d of partition %d only %d ms after a record that it ends",
				r.p.n.id, own, e.base, r.at.Index, now-at)
		}
		delete(goneAt, own)
	}
	l.goneAt = goneAt
}

// table is what a log says to a read_committed consumer.
type table struct {
	latest [keyCount]entry // including tombstones
	values [keyCount]uint64
	open   [producerCount]bool
}

func (w *world) tableOf(entries []entry) (t table) {
	apply := func(e entry) {
		if x := w.payloads[e.value].(change); e.next > t.latest[x.key].next {
			t.latest[x.key], t.values[x.key] = e, e.value
			if x.tombstone {
				t.values[x.key] = 0
			}
		}
	}
	var pending [producerCount][]entry
	for _, e := range entries {
		switch x, _ := w.payloads[e.value].(change); {
		case e.emptied():
		case x.txn == 0:
			apply(e)
		case !x.marker:
			pending[x.producer], t.open[x.producer] = append(pending[x.producer], e), true
		default:
			for _, e := range pending[x.producer] {
				if x.committed {
					apply(e)
				}
			}
			pending[x.producer], t.open[x.producer] = nil, false
		}
	}
	return t
}

// hasCompacted is has for a compacted log. If the log claims all committed records, it checks V48.
func (t *oracle) hasCompacted(n *node, l *log) bool {
	if t.lost {
		return true
	}
	entries := l.read(0, t.high, 1<<30)
	if l.end < t.high || slices.ContainsFunc(entries, func(e entry) bool { return !t.committed(e) }) {
		return false
	}
	if l.erased.Compacted > t.high && t.voidHigh > t.high { // it has compacted records of the old quorum's history
		return true
	}
	if t.tableAt != t.high {
		t.table, t.tableAt = t.w.tableOf(t.seen), t.high
	}
	voidAborts := t.voidHigh > t.high && l.end > t.high // that history may have aborted transactions, and compaction removed them
	if got := t.w.tableOf(entries); got.values != t.table.values || (got.open != t.table.open && !voidAborts) {
		t.failf("V48: below offset %d, partition %d on broker %d has the values %v and open transactions %v, want %v and %v",
			t.high, t.at.Index, n.id, got.values, got.open, t.table.values, t.table.open)
	}
	return true
}

// absence crashes a leader with unreplicated records, and keeps it away while another replica moves to a broker that
// then leads.
func (w *world) absence() {
	at := decisions.Partition{Topic: w.topic, Index: int32(w.rng.IntN(w.limits.partitions))}
	p := w.leader(w.newest, at.Topic, at.Index)
	if p == nil || w.noKills || p.n.keepDown {
		return
	}
	n := p.n
	w.tracef("broker %d, the leader of partition %d, is cut off and crashes", n.id, at.Index)
	for _, o := range w.nodes {
		w.cut[[2]int32{n.id, o.id}] = o != n
	}
	w.run(w.between(0, 600*time.Millisecond), nil)
	w.kill(n, 0)
	n.keepDown = true
	maps.DeleteFunc(w.cut, func(link [2]int32, _ bool) bool { return link[0] == n.id })
	w.run(w.limits.session+w.between(time.Second, 3*time.Second), nil)
	if c := w.controller(); c != nil && w.chance(2) {
		c.command(func(i *meta.Image) ([]meta.Change, error) {
			t := i.ByID.Get(at.Topic)
			if t == nil {
				return nil, nil
			}
			was := t.Replicas.At(int(at.Index))
			spare := slices.IndexFunc(w.nodes, func(o *node) bool { return !slices.Contains(was.Brokers, o.id) })
			if spare < 0 || was.Leader == meta.NoBroker || was.Leader == n.id {
				return nil, nil
			}
			return w.policy().Reassign(i, t, at.Index, []int32{w.nodes[spare].id, was.Leader, n.id})
		})
		w.run(2*time.Second, nil)
		if p := w.leader(w.newest, at.Topic, at.Index); p != nil && p.opened {
			p.resign()
		}
		w.run(time.Second, nil)
	}
	n.keepDown = false
	w.restartAfter(n, 0)
}
