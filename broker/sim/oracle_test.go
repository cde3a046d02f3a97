package sim

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/engine/batch"
)

// oracle is the global history of a partition, against which every replica is checked.
type oracle struct {
	w             *world
	at            decisions.Partition
	name          string        // of its logs
	seen          []entry       // the committed batches, as first exposed to consumers
	seenIn        []batch.Epoch // the epoch in which each of them was committed
	high          batch.Offset
	voidHigh      batch.Offset // the highest in the discarded history of an old quorum
	voided        []entry      // the committed batches of that history
	start         batch.Offset // the highest log start offset of any leader
	deleted       batch.Offset // the highest acknowledged DeleteRecords offset
	values        map[logPosition]uint64
	leaders       map[batch.Epoch]*process // the process that appended in each epoch
	flushed       map[*node]batch.Offset   // the most that each broker has ever had
	acked         int
	ackedLocally  []entry        // acknowledged with acks=1 since the last leader change
	leaderChanges []leaderChange // one per leader change

	table   table // of a compacted topic, below tableAt
	tableAt batch.Offset

	undrained   []batch.Epoch  // in which a corrupt leader gave up without waiting for its followers
	unwitnessed []int32        // partition epochs in which a survey could ask no intact electable replica
	twoFaults   []int32        // partition epochs in which a survey found only logs that a crash or a lost disk has shortened
	emptied     map[int32]bool // the brokers whose log was lost or replaced, and has not been in the ISR since
	excused     bool           // a short replica was elected in one of them
	lost        bool           // that has cost a committed record, so seen no longer describes the partition

	verified map[batch.Epoch][]int32 // the replicas that have read all their records for the leader of an epoch
}

// leaderChange is a leader's last epoch, and whether it ended in a planned transfer.
type leaderChange struct {
	epoch   batch.Epoch
	planned bool
}

type logPosition struct {
	epoch batch.Epoch
	at    batch.Offset
}

// appended checks a leader's append (V13).
func (t *oracle) appended(r *replica, e entry) {
	if by := t.leaders[e.epoch]; by != nil && by != r.p {
		t.w.failf("V13: broker %d appends to partition %d in epoch %d, but so did broker %d", r.p.n.id, t.at.Index, e.epoch, by.n.id)
	}
	t.leaders[e.epoch] = r.p
	t.received(r, e)
}

// received checks a new batch against other replicas (V5) and against its predecessor (V13).
func (t *oracle) received(r *replica, e entry) {
	at := logPosition{e.epoch, e.base}
	if !e.placeholder() {
		if v, known := t.values[at]; known && v != e.value {
			t.w.failf("V5: broker %d has %v at %v of partition %d, where other replicas have %d", r.p.n.id, e, at, t.at.Index, v)
		}
		t.values[at] = e.value
	}
	if n := len(r.log.entries); n > 1 && r.log.entries[n-2].epoch > e.epoch {
		t.w.failf("V13: partition %d on broker %d has epoch %d after %d", t.at.Index, r.p.n.id, e.epoch, r.log.entries[n-2].epoch)
	}
}

// find returns the index of the first committed batch that ends above an offset.
func (t *oracle) find(at batch.Offset) int {
	n, _ := slices.BinarySearchFunc(t.seen, at+1, func(e entry, o batch.Offset) int { return int(e.next - o) })
	return n
}

// expose records and checks that consumers of a replica can now read [from, high).
func (t *oracle) expose(r *replica, from, high batch.Offset) {
	if t.lost {
		return
	}
	if t.high < t.voidHigh { // a replica may have checkpointed that high watermark, which counts only once it leads
		from = min(from, t.high)
		if r.role.Leader != r.p.n.id {
			high = min(high, t.high)
		}
		for _, e := range t.voided { // this leader continues that history, of which it has compacted some
			if e.base == t.high && e.next <= min(high, r.log.erased.Compacted) {
				t.seen, t.seenIn, t.high = append(t.seen, e), append(t.seenIn, r.role.Epoch), e.next
			}
		}
	}
	grown, next := false, max(from, r.log.start)
	for _, e := range r.log.read(from, high, 1<<30) {
		if e = e.original(); e.base > next && (!r.compacted() || e.base > t.high) {
			break
		}
		next = e.next
		if e.base >= t.high {
			if v, known := t.values[logPosition{e.epoch, e.base}]; !known || v != e.value {
				t.w.failf("V21: a consumer of partition %d reads %+v on broker %d, which was never produced to it", t.at.Index, e, r.p.n.id)
			}
			t.seen, t.seenIn = append(t.seen, e), append(t.seenIn, r.role.Epoch)
			t.high, grown = e.next, true
		} else if n := t.find(e.base); t.seen[n] != e {
			t.failf("V6: a consumer of partition %d reads %+v on broker %d, but read %+v before", t.at.Index, e, r.p.n.id, t.seen[n])
			return
		}
	}
	// next may be inside a batch, as a log start offset can be
	if rest := r.log.read(next, r.log.end, 1); next < high && (!r.compacted() || high > t.high) &&
		(len(rest) == 0 || rest[0].base > next) {
		t.w.failf("V4: broker %d, partition %d: the high watermark is %d, but offset %d is missing", r.p.n.id, t.at.Index, high, next)
	}
	if grown {
		t.w.tracef("partition %d is committed up to %d on broker %d", t.at.Index, t.high, r.p.n.id)
		t.checkDurable(t.w.newest, from)
	}
}

// checkLogStart checks V36: the current leader has no deleted records.
func (t *oracle) checkLogStart(r *replica) {
	if r.log.start >= t.deleted || t.excused || t.lost {
		return
	}
	if topic := t.w.newest.ByID.Get(t.at.Topic); topic != nil && topic.Replicas.At(int(t.at.Index)).Epoch == r.role.Epoch {
		t.w.failf("V36: broker %d leads partition %d with log start offset %d, but records below %d were deleted",
			r.p.n.id, t.at.Index, r.log.start, t.deleted)
	}
}

// ack checks an acknowledgement with acks=all (V1).
func (t *oracle) ack(p *process, e entry) {
	t.acked++
	if !t.committed(e) {
		t.failf("V1: broker %d acknowledges %+v of partition %d, which is uncommitted or lost", p.n.id, e, t.at.Index)
	}
}

// ackLocal records and checks an acknowledgement with acks=1 (V35).
func (t *oracle) ackLocal(p *process, e entry) {
	if over := slices.IndexFunc(t.leaderChanges, func(x leaderChange) bool { return x.epoch >= e.epoch }); over < 0 {
		t.ackedLocally = append(t.ackedLocally, e)
	} else if t.leaderChanges[over].planned && !t.committed(e) {
		t.failf("V35: broker %d acknowledges uncommitted %+v of partition %d after a planned transfer", p.n.id, e, t.at.Index)
	}
}

func (t *oracle) committed(e entry) bool {
	n := t.find(e.base)
	return n < len(t.seen) && t.seen[n] == e.original()
}

// leaderChanged checks V35: a planned transfer loses no record that was acknowledged with acks=1.
func (t *oracle) leaderChanged(was meta.Replicas, planned bool) {
	for _, e := range t.ackedLocally {
		if planned && !t.committed(e) {
			t.failf("V35: broker %d transferred partition %d, but its acknowledged %+v is not committed", was.Leader, t.at.Index, e)
		}
	}
	t.ackedLocally, t.leaderChanges = nil, append(t.leaderChanges, leaderChange{was.Epoch, planned})
}

// checkTruncation checks V14. A follower of a deposed leader cannot know what the next leader has committed. It may
// truncate those records if it is not electable.
func (t *oracle) checkTruncation(r *replica, to batch.Offset) {
	t.checkKeeps(r, to)
	for _, e := range r.log.read(to, r.log.end, 1<<30) {
		if t.committed(e) && (t.seenIn[t.find(e.base)] <= r.role.Epoch || t.mayLead(r.p.n)) {
			t.failf("V14: broker %d truncates committed %+v of partition %d", r.p.n.id, e, t.at.Index)
		}
	}
}

// mayLead reports whether a broker is in the ISR or the ELR of the newest metadata.
func (t *oracle) mayLead(n *node) bool {
	topic := t.w.newest.ByID.Get(t.at.Topic)
	if topic == nil {
		return false
	}
	at := topic.Replicas.At(int(t.at.Index))
	return slices.Contains(at.ISR, n.id) || slices.Contains(at.Eligible, n.id)
}

// checkDurable checks that an electable replica exists (V2), and that each one holds all committed records from an offset on,
// and at most one has not flushed them (V3).
func (t *oracle) checkDurable(i *meta.Image, from batch.Offset) {
	topic := i.ByID.Get(t.at.Topic)
	if topic == nil || t.lost {
		return
	}
	at, kept := topic.Replicas.At(int(t.at.Index)), t.high == 0
	var unflushed []int32
	for _, b := range append(slices.Clone(at.ISR), at.Eligible...) {
		n := t.w.nodes[b-1]
		if !n.diskRegistered(i) {
			continue
		}
		kept = true
		if l := t.log(b); l != nil && l.topic == t.at.Topic && !l.short && l.flushed < t.high {
			unflushed = append(unflushed, b)
		}
		// a short or crashed replica may stay eligible, and is in the ISR until its broker is fenced or has registered again
		if (t.short(b) || t.lostHeld(b)) && (t.excused && b == at.Leader || !slices.Contains(at.ISR, b) || n.p == nil || n.p.registered(i) == nil) {
			continue
		}
		if !t.has(n, topic.Name, from) {
			t.failf("V3: broker %d is electable for partition %d (ISR %v, ELR %v, partition epoch %d), but is missing committed records below %d",
				b, t.at.Index, at.ISR, at.Eligible, at.PartitionEpoch, t.high)
		}
	}
	if len(unflushed) > 1 {
		t.failf("V3: brokers %v are electable for partition %d, but have not flushed the committed records below %d", unflushed, t.at.Index, t.high)
	}
	if !kept {
		t.failf("V2: no electable replica of partition %d (ISR %v, ELR %v, partition epoch %d) has the committed records",
			t.at.Index, at.ISR, at.Eligible, at.PartitionEpoch)
	}
}

// has reports whether a node has all committed records from an offset on, flushed or reported as held.
func (t *oracle) has(n *node, topic string, from batch.Offset) bool {
	l := n.logs[logName(topic, t.at.Index)]
	if l == nil || l.topic != t.at.Topic { // the log belongs to a deleted topic of the same name
		return t.high == 0
	}
	if max(l.flushed, l.reported) < t.high && !t.lost {
		return false
	}
	if t.w.workloadOf(t.at) == keyedRecords {
		return t.hasCompacted(n, l)
	}
	want := t.seen[t.find(max(from, l.start)):]
	return l.end >= t.high && l.start <= t.start && slices.Equal(want, l.read(max(from, l.start), t.high, 1<<30))
}

// applied checks an image against other brokers' at the same index (V19), and against the previous image.
func (w *world) applied(p *process, i *meta.Image) {
	if !i.Clustered() {
		return
	}
	sum := checksum(p)
	if old, known := w.sums[i.Index()]; known && old != sum {
		w.failf("V19: the metadata of broker %d at index %d differs from other brokers'", p.n.id, i.Index())
	}
	w.sums[i.Index()] = sum
	if w.newest != nil && i.Index() <= w.newest.Index() {
		return
	}
	old := w.newest
	w.newest, w.before = i, 0
	if old != nil {
		w.before = old.Index()
	}
	if t := i.Topics.Get("t"); t != nil {
		w.topic = t.ID
	}
	for _, n := range w.nodes {
		if b := i.Registered[n.id]; b != nil && (old == nil || old.Registered[n.id] != b) {
			w.tracef("entry %d: broker %d is registered with epoch %d, fenced %t, shutting down %t", inGeneration(i.Index()),
				n.id, inGeneration(uint64(b.Epoch)), b.Fenced, b.ShuttingDown)
		}
	}
	for _, name := range slices.Sorted(i.Topics.Keys()) {
		t := i.Topics.Get(name)
		for n, at := range t.Replicas.All() {
			var was meta.Replicas
			if old != nil && old.ByID.Get(t.ID) != nil {
				was = old.ByID.Get(t.ID).Replicas.At(n)
			}
			if at.PartitionEpoch != was.PartitionEpoch || was.Brokers == nil {
				w.checkPartitionChange(i, t, int32(n), was, at)
				if w.limits.has(&layoutChanges) {
					w.checkAssignment(old, was, at)
				}
			}
		}
	}
}

// checkPartitionChange checks a partition's new metadata.
func (w *world) checkPartitionChange(i *meta.Image, t *meta.Topic, n int32, was, at meta.Replicas) {
	w.coverDemotion(i, was, at)
	w.tracef("entry %d: partition %d has leader %d, epoch %d, partition epoch %d, ISR %v, ELR %v, replicas %v",
		inGeneration(i.Index()), n, at.Leader, at.Epoch, at.PartitionEpoch, at.ISR, at.Eligible, at.Brokers)
	if at.Epoch < was.Epoch || at.PartitionEpoch < was.PartitionEpoch ||
		at.Leader != was.Leader && at.Epoch == was.Epoch && was.Brokers != nil {
		w.failf("V17: %+v follows %+v", at, was)
	}
	if at.Leader == meta.NoBroker && len(at.ISR) > 0 || at.Leader != meta.NoBroker && !slices.Contains(at.ISR, at.Leader) {
		w.failf("V7: %+v", at)
	}
	for _, b := range at.ISR {
		if x := i.Registered[b]; x == nil || x.Fenced || x.ShuttingDown || !slices.Contains(at.Brokers, b) ||
			slices.Contains(at.Eligible, b) {
			w.failf("V8, V9: %+v with %+v", at, x)
		}
	}
	key := decisions.Partition{Topic: t.ID, Index: n}
	if w.oracles[key] == nil {
		w.oracles[key] = &oracle{w: w, at: key, name: logName(t.Name, n), values: map[logPosition]uint64{}, leaders: map[batch.Epoch]*process{},
			verified: map[batch.Epoch][]int32{}, emptied: map[int32]bool{}}
	}
	if at.Leader != was.Leader && was.Brokers != nil {
		old := i.Registered[was.Leader]
		forced := quorum.GenerationOf(i.Index()) != quorum.GenerationOf(w.before) // a forced quorum also applies uncommitted entries
		w.oracles[key].leaderChanged(was, old != nil && !old.Fenced && !old.ShuttingDown && !forced && !w.oracles[key].excused &&
			!slices.Contains(w.oracles[key].undrained, was.Epoch))
		w.oracles[key].noteCrashedElection(was, at)
		w.oracles[key].checkElection(t.Name, was, at)
	}
	w.oracles[key].checkDurable(i, 0)
	w.oracles[key].checkVerified(i, was, at)
	if w.limits.has(&lostTails) {
		w.oracles[key].checkWhole(i, t.Name, at)
	}
}
