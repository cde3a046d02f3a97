package sim

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/quorum"
	"github.com/streambus/streambus/engine/batch"
)

// truth is what is known of a partition beyond any broker.
type truth struct {
	w       *world
	at      control.Partition
	seen    []entry       // what was committed, as the first reader saw it
	seenIn  []batch.Epoch // the epoch in which each of them was committed
	high    batch.Offset
	start   batch.Offset // somebody has let go of what is below
	deleted batch.Offset // a client was told that all below is gone
	values  map[place]uint64
	leaders map[batch.Epoch]*process // who appended
	acked   int
	alone   []entry // what leaders have acknowledged alone, since one was lost
	ends    []end   // of the time of each leader
}

// end is the last epoch of a leader. planned says that it was to hand the partition over.
type end struct {
	epoch   batch.Epoch
	planned bool
}

type place struct {
	epoch batch.Epoch
	at    batch.Offset
}

// appended holds a leader's append to what others did.
func (t *truth) appended(r *replica, e entry) {
	if by := t.leaders[e.epoch]; by != nil && by != r.p {
		t.w.broken("V13: broker %d appends to %d in epoch %d, as broker %d did", r.p.n.id, t.at.Index, e.epoch, by.n.id)
	}
	t.leaders[e.epoch] = r.p
	t.received(r, e)
}

// received holds a batch that a log has taken to what others have there.
func (t *truth) received(r *replica, e entry) {
	at := place{e.epoch, e.base}
	if v, known := t.values[at]; known && v != e.value {
		t.w.broken("V5: broker %d has %v at %v of %d, where others have %d", r.p.n.id, e, at, t.at.Index, v)
	}
	t.values[at] = e.value
	if n := len(r.log.entries); n > 1 && r.log.entries[n-2].epoch > e.epoch {
		t.w.broken("V13: the log of %d at broker %d has epoch %d after %d", t.at.Index, r.p.n.id, e.epoch, r.log.entries[n-2].epoch)
	}
}

// find is the first of what was committed that ends above an offset.
func (t *truth) find(at batch.Offset) int {
	n, _ := slices.BinarySearchFunc(t.seen, at+1, func(e entry, o batch.Offset) int { return int(e.next - o) })
	return n
}

// show has a reader of a replica see what lies in [from, high).
func (t *truth) show(r *replica, from, high batch.Offset) {
	grown, next := false, max(from, r.log.start)
	for _, e := range r.log.read(from, high, 1<<30) {
		if e.base > next {
			break
		}
		next = e.next
		if e.base >= t.high {
			if v, known := t.values[place{e.epoch, e.base}]; !known || v != e.value {
				t.w.broken("V21: a reader of %d sees %+v at broker %d, which nobody has written there", t.at.Index, e, r.p.n.id)
			}
			t.seen, t.seenIn = append(t.seen, e), append(t.seenIn, r.role.Epoch)
			t.high, grown = e.next, true
		} else if n := t.find(e.base); t.seen[n] != e {
			t.w.broken("V6: a reader of %d sees %+v at broker %d, and saw %+v before", t.at.Index, e, r.p.n.id, t.seen[n])
		}
	}
	if rest := r.log.read(next, r.log.end, 1); next < high && (len(rest) == 0 || rest[0].base > next) { // it may lie within a batch, as the start of a log does
		t.w.broken("V4: broker %d shows %d up to %d, and lacks what others have at %d", r.p.n.id, t.at.Index, high, next)
	}
	if grown {
		t.w.say("committed of %d: %d, says broker %d", t.at.Index, t.high, r.p.n.id)
		t.safe(t.w.newest, from)
	}
}

// begins holds the first offset that a leader has to what was deleted.
func (t *truth) begins(r *replica) {
	if r.log.start >= t.deleted {
		return
	}
	if topic := t.w.newest.ByID.Get(t.at.Topic); topic != nil && topic.Replicas[t.at.Index].Epoch == r.role.Epoch {
		t.w.broken("V36: broker %d leads %d, and has records from %d on; those below %d were deleted", r.p.n.id, t.at.Index, r.log.start, t.deleted)
	}
}

// ack has a producer be told that its records count.
func (t *truth) ack(p *process, e entry) {
	t.acked++
	if !t.committed(e) {
		t.w.broken("V1: broker %d acknowledges %+v of %d, which is not committed, or is lost", p.n.id, e, t.at.Index)
	}
}

// ackAlone has a producer be told so that waits for the leader alone.
func (t *truth) ackAlone(p *process, e entry) {
	if over := slices.IndexFunc(t.ends, func(x end) bool { return x.epoch >= e.epoch }); over < 0 {
		t.alone = append(t.alone, e)
	} else if t.ends[over].planned && !t.committed(e) {
		t.w.broken("V35: broker %d acknowledges %+v of %d alone, and was to hand it over", p.n.id, e, t.at.Index)
	}
}

func (t *truth) committed(e entry) bool {
	n := t.find(e.base)
	return n < len(t.seen) && t.seen[n] == e
}

// replaced holds a change of leaders to what the last one has acknowledged alone.
func (t *truth) replaced(was meta.Replicas, planned bool) {
	for _, e := range t.alone {
		if planned && !t.committed(e) {
			t.w.broken("V35: broker %d has handed %d over, and others lack %+v, which it has acknowledged alone", was.Leader, t.at.Index, e)
		}
	}
	t.alone, t.ends = nil, append(t.ends, end{was.Epoch, planned})
}

// cut holds a cut to what was committed. A replica that still follows a deposed leader cannot know what the next one has committed since. It may
// cut that off, if nobody counts on its copy.
func (t *truth) cut(r *replica, to batch.Offset) {
	for _, e := range r.log.read(to, r.log.end, 1<<30) {
		if t.committed(e) && (t.seenIn[t.find(e.base)] <= r.role.Epoch || t.mayLead(r.p.n)) {
			t.w.broken("V14: broker %d cuts off %+v of %d, which is committed", r.p.n.id, e, t.at.Index)
		}
	}
}

// mayLead says whether a broker is in sync or eligible, by the newest metadata.
func (t *truth) mayLead(n *node) bool {
	topic := t.w.newest.ByID.Get(t.at.Topic)
	if topic == nil {
		return false
	}
	at := topic.Replicas[t.at.Index]
	return slices.Contains(at.ISR, n.id) || slices.Contains(at.Eligible, n.id)
}

// safe says that each broker that may lead has all that is committed, from an offset on, on its disk, and that there is one.
func (t *truth) safe(i *meta.Image, from batch.Offset) {
	topic := i.ByID.Get(t.at.Topic)
	if topic == nil {
		return
	}
	at, kept := topic.Replicas[t.at.Index], t.high == 0
	for _, b := range append(slices.Clone(at.ISR), at.Eligible...) {
		n := t.w.nodes[b-1]
		if !n.known(i) {
			continue
		}
		kept = true
		if !t.has(n, topic.Name, from) {
			t.w.broken("V3: broker %d may lead %d (ISR %v, eligible %v, version %d), and lacks records of those below %d that are committed",
				b, t.at.Index, at.ISR, at.Eligible, at.PartitionEpoch, t.high)
		}
	}
	if !kept {
		t.w.broken("V2: nobody who may lead %d (ISR %v, eligible %v, version %d) has what is committed", t.at.Index, at.ISR, at.Eligible, at.PartitionEpoch)
	}
}

// has says whether a disk has all that is committed, from an offset on.
func (t *truth) has(n *node, topic string, from batch.Offset) bool {
	l := n.logs[logName(topic, t.at.Index)]
	if l == nil || l.topic != t.at.Topic { // it belongs to a topic that had the name before
		return t.high == 0
	}
	want := t.seen[t.find(max(from, l.start)):]
	return l.flushed >= t.high && l.start <= t.start && slices.Equal(want, l.read(max(from, l.start), t.high, 1<<30))
}

// applied holds an Image to what others have at its index, and to what went before.
func (w *world) applied(p *process, i *meta.Image) {
	if !i.Clustered() {
		return
	}
	sum := sumOf(p)
	if old, known := w.sums[i.Index()]; known && old != sum {
		w.broken("V19: broker %d has other metadata at index %d than others", p.n.id, i.Index())
	}
	w.sums[i.Index()] = sum
	if w.newest != nil && i.Index() <= w.newest.Index() {
		return
	}
	old := w.newest
	if w.newest, w.before = i, 0; old != nil {
		w.before = old.Index()
	}
	if t := i.Topics.Get("t"); t != nil {
		w.topic = t.ID
	}
	for _, n := range w.nodes {
		if b := i.Registered[n.id]; b != nil && (old == nil || old.Registered[n.id] != b) {
			w.say("entry %d: broker %d is registered with epoch %d, fenced %t, leaving %t", inEra(i.Index()), n.id, inEra(uint64(b.Epoch)), b.Fenced, b.ShuttingDown)
		}
	}
	for _, name := range slices.Sorted(i.Topics.Keys()) {
		t := i.Topics.Get(name)
		for n, at := range t.Replicas {
			var was meta.Replicas
			if old != nil && old.ByID.Get(t.ID) != nil {
				was = old.ByID.Get(t.ID).Replicas[n]
			}
			if at.PartitionEpoch != was.PartitionEpoch || was.Brokers == nil {
				w.placed(i, t, int32(n), was, at)
			}
		}
	}
}

// placed holds a change of a partition to the rules.
func (w *world) placed(i *meta.Image, t *meta.Topic, n int32, was, at meta.Replicas) {
	w.say("entry %d: %d is led by %d in epoch %d, version %d, ISR %v, eligible %v, of %v", inEra(i.Index()), n, at.Leader, at.Epoch, at.PartitionEpoch, at.ISR, at.Eligible, at.Brokers)
	if at.Epoch < was.Epoch || at.PartitionEpoch < was.PartitionEpoch || at.Leader != was.Leader && at.Epoch == was.Epoch && was.Brokers != nil {
		w.broken("V17: %+v follows %+v", at, was)
	}
	if at.Leader == meta.NoBroker && len(at.ISR) > 0 || at.Leader != meta.NoBroker && !slices.Contains(at.ISR, at.Leader) {
		w.broken("V7: %+v", at)
	}
	for _, b := range at.ISR {
		if x := i.Registered[b]; x == nil || x.Fenced || x.ShuttingDown || !slices.Contains(at.Brokers, b) || slices.Contains(at.Eligible, b) {
			w.broken("V8, V9: %+v with %+v", at, x)
		}
	}
	key := control.Partition{Topic: t.ID, Index: n}
	if w.truth[key] == nil {
		w.truth[key] = &truth{w: w, at: key, values: map[place]uint64{}, leaders: map[batch.Epoch]*process{}}
	}
	if at.Leader != was.Leader && was.Brokers != nil {
		old := i.Registered[was.Leader]
		alone := quorum.EraOf(i.Index()) != quorum.EraOf(w.before) // who decides alone goes by what was about to be, too
		w.truth[key].replaced(was, old != nil && !old.Fenced && !old.ShuttingDown && !alone)
	}
	w.truth[key].safe(i, 0)
}
