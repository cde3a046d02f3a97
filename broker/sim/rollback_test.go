package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine/batch"
)

// TestLostTails simulates machines that come back without records that they had flushed, or without their metadata.
func TestLostTails(t *testing.T) { seeds(t, 2, &lostTails) }

// diskLosses are bugs in which one disk costs the records of all.
var diskLosses = []loss{
	{"FAST '18: a corrupt last frame is taken for a torn write, and that replica is ready first", 2, 0, func(s *scenario) {
		s.write(5)
		s.stop(s.a, s.b, s.c)
		s.a.shorten(1)
		s.wait(3 * time.Second)
		s.start(s.a)
		s.awaitUnfenced(s.a)
		s.wait(3 * time.Second)
		s.start(s.b, s.c)
	}},
	{"NATS 7549: after a power cut of the cluster, the preferred leader returns from a snapshot", 2, 0, func(s *scenario) {
		s.write(2)
		old := s.a.snapshot()
		s.write(5)
		s.stop(s.nodes...)
		s.a.rollBack(old)
		s.start(s.nodes...)
		s.write(1)
	}},
	{"a replica that returns from a snapshot leads alone, and then the intact ones return", 2, 0, func(s *scenario) {
		s.atLevel0()
		s.write(2)
		old := s.a.snapshot()
		s.write(5)
		s.wait(3 * time.Second) // for the checkpoints of the high watermark
		s.stop(s.b)
		s.awaitISR(s.a, s.c)
		s.stop(s.a, s.c)
		s.a.rollBack(old)
		s.awaitOffline()
		s.start(s.a)
		s.awaitLeader(s.a)
		s.start(s.b, s.c)
		s.until("an intact replica leads", func() bool { return s.at().Leader == s.b.id || s.at().Leader == s.c.id })
		s.write(1)
	}},
	{"an eligible replica of a compacted topic starts over, and its leader fails", 2, 0, func(s *scenario) {
		s.limits.workloads[0] = keyedRecords
		s.a.p.every(150*time.Millisecond, s.a.p.compact)
		s.write(5)
		old, end := s.b.snapshot(), s.replica(s.b).log.end
		for s.replica(s.a).log.erased.Deletes <= end {
			s.write(1)
			s.wait(50 * time.Millisecond)
		}
		s.stop(s.c)
		s.awaitISR(s.a, s.b)
		s.stop(s.b)
		s.awaitISR(s.a)
		s.b.rollBack(old)
		s.start(s.b)
		s.until("the eligible replica starts over", func() bool { return s.covered[eligibleStartedOver] > 0 })
		s.stop(s.a)
		s.wait(10 * time.Second)
		if s.at().Leader != meta.NoBroker {
			s.failf("V40: a replica that is starting over is elected: %+v", s.at())
		}
	}},
	{"a reassignment removes a stopped replica that has the records which the rolled-back leader lacks", 2, 0, func(s *scenario) {
		s.write(2)
		old := s.a.snapshot()
		s.stop(s.c)
		s.awaitISR(s.a, s.b)
		s.write(5)
		s.wait(3 * time.Second) // for the checkpoints of the high watermark
		s.stop(s.a, s.b)
		s.a.rollBack(old)
		s.awaitOffline()
		s.start(s.a, s.c)
		s.awaitISR(s.a, s.c)
		s.reassign(s.a, s.c, s.d)
		s.until("the reassignment completes", func() bool { return !slices.Contains(s.at().Brokers, s.b.id) })
		s.start(s.b)
		s.until("its records are kept", func() bool { return s.covered[lastCopyKept] > 0 })
	}},
	{"a reassignment removes a replica that crashed before it had checkpointed those records as committed", 2, 0, func(s *scenario) {
		s.write(2)
		s.wait(3 * time.Second) // for the checkpoints of the high watermark
		old, high := s.a.snapshot(), s.replica(s.b).log.high
		s.stop(s.c)
		s.awaitISR(s.a, s.b)
		s.write(5)
		crashed := s.replica(s.b).log
		s.stop(s.a, s.b)
		crashed.high = high
		s.a.rollBack(old)
		s.awaitOffline()
		s.start(s.a, s.c)
		s.awaitISR(s.a, s.c)
		s.reassign(s.a, s.c, s.d)
		s.until("the reassignment completes", func() bool { return !slices.Contains(s.at().Brokers, s.b.id) })
		s.start(s.b)
		s.until("its records are kept", func() bool { return s.covered[lastCopyKept] > 0 })
	}},
	{"a follower is cut off before it learns of a commit, and its leader returns from a snapshot", 2, 0, func(s *scenario) {
		s.write(2)
		s.stop(s.c)
		s.awaitISR(s.a, s.b)
		old := s.a.snapshot()
		s.write(1)
		s.disconnect(s.b, s.nodes...)
		s.stop(s.a)
		s.a.rollBack(old)
		s.awaitOffline()
		s.start(s.a, s.c)
		s.awaitISR(s.a, s.c)
		s.reconnect()
		s.until("the follower keeps a copy", func() bool { return s.covered[truncationKept] > 0 })
	}},
	{"a leader returns from a snapshot with an uncommitted tail that is longer than what was committed instead", 1, 0, func(s *scenario) {
		s.atLevel0()
		s.write(2)
		s.stop(s.c)
		s.awaitISR(s.a, s.b)
		s.disconnect(s.a, s.b)
		for range 9 {
			s.writeLocal(s.a)
		}
		old := s.a.snapshot()
		s.stop(s.a)
		s.reconnect()
		s.awaitLeader(s.b)
		s.write(3)
		s.start(s.a)
		s.awaitISR(s.a, s.b)
		s.wait(3 * time.Second) // for the checkpoints of the high watermark
		s.limits.minISR = 2
		s.stop(s.a, s.b)
		s.a.rollBack(old)
		s.awaitOffline()
		s.start(s.a)
		s.awaitLeader(s.a)
		s.start(s.b, s.c)
		s.until("the committed records are kept", func() bool { return s.covered[lastCopyKept] > 0 })
	}},
	{"a demoted broker has never been in the ISR of a compacted topic, and the next leader is corrupt", 1, 0, func(s *scenario) {
		s.limits.workloads[0] = keyedRecords
		s.limits.features = []*feature{&demotions}
		s.setDemotion(s.c, meta.ManualDemotion)
		s.awaitISR(s.a, s.b)
		s.write(5)
		s.wait(time.Second)
		l := s.replica(s.b).log
		l.latent = append(l.latent, l.entries[0])
		s.stop(s.a)
		s.awaitLeader(s.b)
		s.wait(5 * time.Second)
		if !s.replica(s.c).log.intact(l.entries[0]) {
			s.failf("V43: the demoted broker has given up its copy")
		}
		l.latent, l.quarantined = nil, nil
	}},
	{"the only eligible replica loses its metadata log", 1, 0, func(s *scenario) {
		s.write(2)
		s.stop(s.b, s.c)
		s.awaitISR(s.a)
		s.write(2)
		s.start(s.c) // a voter
		s.disconnect(s.c, s.a)
		s.loseMetadata(s.a)
		s.reconnect()
		s.awaitLeader(s.a)
	}},
}

// damageDisk makes a disk lose records or its metadata log.
func (w *world) damageDisk() {
	if w.chance(2) {
		w.loseTail()
	}
	if n := w.nodes[w.rng.IntN(len(w.nodes))]; w.chance(4) && !w.noKills && len(w.cut) == 0 && w.healthy() {
		w.loseMetadata(n)
	}
}

// loseTail stops some brokers or all, and one of them loses flushed records. Only one disk at a time does.
func (w *world) loseTail() {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	snapshot := n.snapshot()
	w.run(w.between(10*time.Millisecond, 6*time.Second), nil)
	if w.noKills || w.anyLog(func(l *log) bool { return l.short }) || !n.diskRegistered(w.newest) {
		return
	}
	all, slow := w.chance(2), w.chance(2) // slow: the intact brokers take longer to return
	for _, o := range w.nodes {
		switch {
		case o == n:
			w.kill(o, w.between(0, 3*time.Second))
		case !all && w.chance(2):
		case slow && w.fleet != nil && w.chance(3): // the autopilot replaces its replicas
			w.lose(o, 3*autopilotDelay)
		case slow && o.logs[logName("t", 0)] != nil:
			w.kill(o, 2*time.Second+w.between(0, 10*time.Second))
		default:
			w.kill(o, w.between(0, 5*time.Second))
		}
	}
	if w.chance(2) {
		n.rollBack(snapshot)
	} else {
		n.shorten(1 + w.rng.IntN(5))
	}
}

func (w *world) anyLog(f func(*log) bool) bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return slices.ContainsFunc(slices.Collect(maps.Values(n.logs)), f) })
}

// snapshot copies what a broker's partitions have flushed.
func (n *node) snapshot() map[*log]log {
	all := map[*log]log{}
	for _, l := range n.logs {
		c := *l
		c.latent, c.quarantined, c.forged = slices.Clone(l.latent), slices.Clone(l.quarantined), slices.Clone(l.forged)
		c.crash(0)
		all[l] = c
	}
	return all
}

// rollBack restores a stopped broker's partitions from a snapshot, which recovery cannot notice.
func (n *node) rollBack(snapshot map[*log]log) {
	n.w.tracef("the partitions of broker %d are rolled back", n.id)
	for _, l := range n.logs {
		old, ok := snapshot[l]
		if !ok {
			old = log{topic: l.topic}
		}
		*l, l.short = old, true
	}
}

// shorten corrupts the last frame of a stopped broker's commit log, which has some batches of each partition. Recovery
// discards it as torn.
func (n *node) shorten(batches int) {
	n.w.tracef("broker %d loses the last %d batches of its partitions", n.id, batches)
	for _, l := range n.logs {
		if keep := max(len(l.entries)-batches, 0); keep < len(l.entries) {
			l.truncate(max(l.entries[keep].base, l.start))
		}
		l.short, l.suspect = true, true
	}
}

// loseMetadata damages a broker's metadata log. The broker replaces it, and joins as a new Raft member on the same disk.
func (w *world) loseMetadata(n *node) {
	ctx := context.Background()
	hosted, err := n.p.store.Member().Hosted(ctx)
	n.p.stop("metadata log damaged")
	n.journal = &journal{p: new(process)}
	store, openErr := meta.OpenSuccessor(ctx, n.journal, n.disk, func(error) {})
	if err := errors.Join(err, openErr); err != nil {
		w.failf("broker %d cannot replace its metadata log: %v", n.id, err)
	}
	_ = store.Member().AddHosted(ctx, maps.Collect(hosted.All())) // the journal does not fail
	w.cover(rejoined, true)
	w.restartAfter(n, w.between(100*time.Millisecond, 5*time.Second))
	suppressed := w.noKills
	w.noKills = true // the quorum is one member short
	w.run(20*time.Second, func() bool {
		b := w.newest.Registered[n.id] // an operator may have unregistered it
		return b != nil && b.Directory == store.Member().Directory()
	})
	w.noKills = suppressed
}

// A lost tail is survived if another electable replica is running when the partition needs a leader. If none is, the
// controller waits for one only if recovery has made the short replica suspect. Otherwise that replica leads, and all that
// holds is V41 and V43: no broker destroys a record that it knows to be committed. Nothing but this injected fault puts a
// seed beyond the fault tolerance. The seed continues, and in the end an operator accepts the loss.

// beyondTolerance is the panic value that ends a seed without a failure.
type beyondTolerance struct{}

// failf reports a lost or changed record. It returns if an injected fault explains that.
func (t *oracle) failf(format string, args ...any) {
	if !t.excused && !t.lost {
		t.w.failf(format, args...)
	}
	t.giveUp(fmt.Sprintf(format, args...))
}

// giveUp stops comparing the partition with its committed history.
func (t *oracle) giveUp(why string) {
	if t.lost {
		return
	}
	t.w.tracef("beyond the fault tolerance: %s", why)
	t.w.cover(intolerable, true)
	t.lost = true
	if t.w.txns != nil { // their clients and coordinators have no model of a loss
		panic(beyondTolerance{})
	}
}

// acceptLosses models an operator who enables unclean elections for a topic that has lost records.
func (w *world) acceptLosses() {
	if w.unclean || w.covered[intolerable] == 0 {
		return
	}
	w.tracef("admin enables unclean elections")
	w.unclean = true
	for _, t := range w.oracles {
		t.lost = true
	}
}

// noteSurvey records the elections for which no intact electable replica could be asked.
func (w *world) noteSurvey(i *meta.Image, partitions map[int32][]decisions.Leadership, asked []int32) {
	for _, terms := range partitions {
		for _, term := range terms {
			t, at := w.oracles[term.Partition], i.ByID.Get(term.Topic).Replicas.At(int(term.Index))
			if len(at.Eligible) == 1 && t.short(at.Eligible[0]) && t.needsUncleanElection(at) {
				t.giveUp("the only electable replica is known to be short") // the partition rightly waits for an operator
			}
			if !slices.ContainsFunc(asked, func(b int32) bool { return electable(at, b) && t.canWitness(b) }) {
				t.unwitnessed = append(t.unwitnessed, at.PartitionEpoch)
			}
		}
	}
}

// needsUncleanElection reports whether the only eligible replica, which is short, knows that, or learns it from a replica that
// cannot lead in its place.
func (t *oracle) needsUncleanElection(at meta.Replicas) bool {
	eligible := t.log(at.Eligible[0])
	cannotLead := func(b int32) bool { return slices.Contains(at.Adding, b) || t.log(b).erased.Short(t.log(b).end) }
	ahead := slices.DeleteFunc(slices.Clone(at.Brokers), func(b int32) bool { return t.log(b) == nil || t.log(b).end <= eligible.end })
	canLead := func(b int32) bool { return !cannotLead(b) && t.hasAll(b) && t.log(b).high > eligible.end }
	return eligible.erased.Short(eligible.end) || slices.ContainsFunc(ahead, cannotLead) && !slices.ContainsFunc(ahead, canLead)
}

// log returns a broker's log of the partition, or nil.
func (t *oracle) log(broker int32) *log { return t.w.nodes[broker-1].logs[t.name] }

func (t *oracle) short(broker int32) bool { l := t.log(broker); return l != nil && l.short }

// hasAll reports whether a broker has the partition's committed records.
func (t *oracle) hasAll(broker int32) bool {
	l := t.log(broker)
	return l != nil && t.has(t.w.nodes[broker-1], t.w.newest.ByID.Get(t.at.Topic).Name, 0)
}

// canWitness reports whether a broker's log has lost nothing, and opens.
func (t *oracle) canWitness(broker int32) bool {
	l := t.log(broker)
	return l == nil || (!l.short && !l.offline && !t.lostHeld(broker))
}

// checkElection checks V40 for a partition's new state.
func (t *oracle) checkElection(topic string, was, at meta.Replicas) {
	w, n := t.w, slices.IndexFunc(was.Eligible, t.short)
	if n < 0 || was.Leader != meta.NoBroker || at.Leader == meta.NoBroker {
		return
	}
	short := was.Eligible[n]
	mustWait := t.log(short).suspect && slices.ContainsFunc(was.Eligible, t.canWitness)
	leader := w.nodes[at.Leader-1].p
	switch {
	case t.short(at.Leader) && (leader == nil || leader.registered(w.newest) == nil):
		// It lost its tail after the controller's decision, as any leader may, and has to register again before it serves.
	// an ineligible replica leads if it extends the short log, and may still be short itself
	case slices.Contains(t.unwitnessed, was.PartitionEpoch) && !mustWait && (at.Leader == short || !electable(was, at.Leader)):
		w.tracef("broker %d leads partition %d without a witness", at.Leader, t.at.Index)
		t.excused = true
	case !t.has(w.nodes[at.Leader-1], topic, 0):
		t.failf("V40: broker %d is elected for partition %d without committed records that another replica has", at.Leader, t.at.Index)
	default:
		w.cover(shortLoses, !t.has(w.nodes[short-1], topic, 0))
	}
}

// checkWhole ends a lost tail's exemptions when the partition has recovered from it.
func (t *oracle) checkWhole(i *meta.Image, topic string, at meta.Replicas) {
	if t.lost || len(at.ISR) < len(at.Brokers) || slices.ContainsFunc(at.ISR, func(b int32) bool {
		n := t.w.nodes[b-1]
		return n.p == nil || n.p.registered(i) == nil || !t.has(n, topic, 0)
	}) {
		return
	}
	t.excused = false
	for _, n := range t.w.nodes {
		if l := t.log(n.id); l != nil && slices.Contains(at.ISR, n.id) {
			l.short = false
		}
	}
}

// checkKeeps checks V41 for a truncation.
func (t *oracle) checkKeeps(r *replica, to batch.Offset) {
	lost, high := r.log.read(to, r.log.end, 1), r.HighWatermark()
	if !t.excused || t.voids(r.log) || t.w.unclean || len(lost) == 0 || !t.committed(lost[0]) {
		return
	}
	if lost[0].next <= high {
		t.w.failf("V41: broker %d truncates %+v of partition %d, below its high watermark %d", r.p.n.id, lost[0], t.at.Index, high)
	}
	if lost[0].base >= r.log.unconfirmed { // otherwise the engine keeps a copy
		t.w.failf("V41: broker %d truncates committed %+v of partition %d without a copy", r.p.n.id, lost[0], t.at.Index)
	}
	t.w.cover(truncationKept, true)
	var lacking []partition.Membership
	for _, n := range t.w.nodes {
		if n.p == nil || n.p == r.p {
			continue
		}
		if other := n.p.replicas[t.at]; other != nil && !other.log.has(lost[0]) {
			lacking = append(lacking, other.core.Membership())
		}
	}
	if reconcile.Witnessed(lost[0].epoch, r.role.Epoch, lacking) {
		t.w.failf("V41: broker %d would delete its copy of committed %+v of partition %d", r.p.n.id, lost[0], t.at.Index)
	}
}
