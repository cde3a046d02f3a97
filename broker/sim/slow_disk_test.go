package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

// TestSlowDisks pauses the disk of one replica, and injects a second fault while records commit without its flush.
func TestSlowDisks(t *testing.T) { seeds(t, 2, &slowDisks) }

// TestSlowDisksWithEverything adds the other faults and workloads on which the commit rule has an effect.
func TestSlowDisksWithEverything(t *testing.T) {
	seeds(t, 8, &slowDisks, &lostTails, &compaction, &transactions, &adminOperations)
}

const (
	followerHolds    schedule = "a record commits without a follower's flush"
	leaderHolds      schedule = "a record commits without the leader's flush"
	heldLost         schedule = "a crash loses a committed record that the replica held"
	crashedWaits     schedule = "a lone crashed replica waits for a second log"
	crashedConfirmed schedule = "an ineligible log confirms a lone crashed replica, which leads"
	ineligibleLeads  schedule = "an ineligible log leads in place of a lone crashed replica that lacks committed records"
	levelRaised      schedule = "the operator raises the feature level under load"
	twoOfThreeServe  schedule = "two returning brokers serve after all have crashed with a paused disk"
	recordHidden     schedule = "a crash and the loss of a second disk hide a committed record"
)

// level is when a seed has replication.version=1.
type level int

const (
	always level = iota
	raisedLater
	never
)

// setLevel repeats an update of replication.version until the metadata has it.
func (w *world) setLevel(to int16) {
	if w.newest.Level(meta.ReplicationVersion) == to {
		w.cover(levelRaised, to > 0 && !w.faultsOff)
		return
	}
	update := meta.FeatureUpdate{Name: meta.ReplicationVersion, Level: to, Type: meta.UpgradeOnly}
	if to == 0 {
		update.Type = meta.SafeDowngrade
	}
	if p := w.controller(); p != nil {
		w.tracef("admin sets %s to %d", update.Name, to)
		p.enqueue(func() error { return p.store.UpdateFeatures(context.Background(), []meta.FeatureUpdate{update}, false) }, func(error) {})
	}
	w.after(200*time.Millisecond, nil, func() { w.setLevel(to) })
}

// lowerLevel gives a new cluster the level of an upgraded one, and schedules the operator's raise if the seed has one.
func (w *world) lowerLevel() {
	w.setLevel(0)
	w.sleep(time.Second)
	if w.limits.holding == raisedLater {
		w.after(time.Second+w.between(0, 10*time.Second), nil, func() { w.setLevel(1) })
	}
}

// writeTime draws how long a write to the disk takes that begins now.
func (n *node) writeTime() time.Duration {
	return max(n.diskPaused-n.w.now, 0) + n.w.between(100*time.Microsecond, max(n.slow, 2*time.Millisecond))
}

// pauseDisk holds back the writes that begin within some time.
func (n *node) pauseDisk(d time.Duration) {
	n.w.tracef("the disk of broker %d pauses for %v", n.id, d)
	n.diskPaused = n.w.now + d
}

// runAhead pauses the disk of one of a partition's replicas, and writes for a while.
func (w *world) runAhead(index int32, at meta.Replicas, pause time.Duration) (lagging *node) {
	lagging = w.nodes[at.Brokers[w.rng.IntN(len(at.Brokers))]-1]
	lagging.pauseDisk(pause)
	if w.limits.workloads[index] != transacted { // The transactional clients keep writing by themselves.
		for range 2 + w.rng.IntN(10) {
			w.after(w.between(0, 100*time.Millisecond), nil, func() { w.produce(index, !w.chance(8), func(bool) {}) })
		}
	}
	w.sleep(w.between(5*time.Millisecond, 200*time.Millisecond))
	return lagging
}

// stressSlowDisk injects one of the faults that matter while a disk lags.
func (w *world) stressSlowDisk() {
	if w.chance(2) { // The rule needs a full ISR.
		w.run(10*time.Second, func() bool { t := w.newest.ByID.Get(w.topic); return t != nil && fullISR(t.Replicas.At(0)) })
		w.sleep(100 * time.Millisecond)
	}
	topic := w.newest.ByID.Get(w.topic)
	if topic == nil {
		return
	}
	index := int32(w.rng.IntN(1 + w.rng.IntN(w.limits.partitions)))
	at := topic.Replicas.At(int(index))
	lagging := w.runAhead(index, at, w.between(20*time.Millisecond, 12*time.Second))
	others := slices.DeleteFunc(w.shuffled(at.Brokers), func(n *node) bool { return n == lagging })

	switch w.rng.IntN(8) {
	case 0:
		w.kill(lagging, w.between(0, 3*time.Second))
	case 1: // The whole cluster loses power.
		for _, n := range w.nodes {
			w.kill(n, w.between(0, 8*time.Second))
		}
	case 2, 3: // The lagging replica is the last of the ISR, and may return first.
		for _, n := range others {
			w.kill(n, 2*time.Second+w.between(0, 10*time.Second))
			w.sleep(w.between(0, 2*time.Second))
		}
		w.kill(lagging, w.between(0, 2*time.Second))
	case 4: // The others are only cut off, and keep what they have in memory.
		for _, n := range others {
			w.sever(n, lagging)
		}
		w.sleep(w.between(0, 5*time.Second))
		w.kill(lagging, w.between(0, 2*time.Second))
	case 5:
		w.reassign()
		w.runAhead(index, at, w.between(0, 3*time.Second))
	case 6:
		w.wipe(w.nodes[w.rng.IntN(len(w.nodes))])
	}
}

func fullISR(at meta.Replicas) bool { return len(at.ISR) == len(at.Brokers) }

// shuffled returns some brokers in a random order.
func (w *world) shuffled(brokers []int32) (all []*node) {
	for _, n := range w.rng.Perm(len(brokers)) {
		all = append(all, w.nodes[brokers[n]-1])
	}
	return all
}

// returnTwoOfThree checks V68 in a healthy cluster.
func (w *world) returnTwoOfThree() {
	w.setMinISR(2)
	w.sleep(2 * time.Second)
	at := w.newest.ByID.Get(w.topic).Replicas.At(0)
	if len(at.ISR) != 3 || !fullISR(at) {
		return
	}
	w.runAhead(0, at, time.Minute)

	// After a staggered power cut, C7 lets a lone replica with a torn frame wait. So those brokers are only killed.
	staggered := w.chance(2)
	w.noKills = staggered
	replicas := w.shuffled(at.Brokers)
	for _, n := range slices.Concat(replicas, w.nodes) {
		if n.p != nil {
			n.p.stop("all brokers crash")
			if staggered {
				w.sleep(w.between(0, 4*time.Second))
			}
		}
	}
	w.noKills = false

	absent := replicas[w.rng.IntN(3)]
	for _, n := range w.nodes {
		if n != absent {
			w.restartAfter(n, w.between(0, 3*time.Second))
		}
	}
	w.expect(time.Minute, "V68: two returning brokers serve", func() string {
		if at := w.newest.ByID.Get(w.topic).Replicas.At(0); len(at.ISR) != 2 || slices.Contains(at.ISR, absent.id) {
			return fmt.Sprintf("%+v", at)
		}
		return ""
	})
	w.expectAck(0, "V68: two returning brokers acknowledge a record")
	w.cover(twoOfThreeServe, true)
}

// checkSpared checks the part of V11 that limits when a commit may do without a broker's flush.
func (r *replica) checkSpared(at *meta.Replicas, spared []int32) {
	if len(spared) == 0 {
		return
	}
	w, broker := r.p.w, spared[0]
	w.cover(leaderHolds, broker == r.role.Self)
	w.cover(followerHolds, broker != r.role.Self)

	var why string
	switch {
	case len(spared) > 1:
		why = "that is more than one"
	case w.newest.Level(meta.ReplicationVersion) == 0:
		why = "the feature level is 0"
	case !fullISR(*at):
		why = "a replica is outside the ISR"
	case len(at.Adding)+len(at.Removing) > 0:
		why = "the partition is being reassigned"
	case len(at.ISR)-1 < max(r.role.MinISR, 2):
		why = "too few have flushed"
	case isSecondRack(r.racks, broker, at.ISR):
		why = "the others are in one rack"
	default:
		return
	}
	w.failf("V11: broker %d commits partition %d without the flush of brokers %v, but %s: %+v", r.p.n.id, r.at.Index, spared, why, *at)
}

// vouchesFor reports whether a log has flushed up to an offset, or has reported that it holds the records. A crash may have taken
// those since, which the leader cannot know.
func (l *log) vouchesFor(end batch.Offset) bool { return max(l.flushed, l.reported, l.lostUpTo) >= end }

// lostHeld reports whether a broker lacks committed records only because a crash has taken what it held.
func (t *oracle) lostHeld(broker int32) bool {
	l := t.log(broker)
	return l != nil && max(l.flushed, l.reported) < t.high && l.lostUpTo >= t.high
}

// A record that a crash has taken from one replica is on only the others' disks. If one of those is lost too, an election may
// find no log that has it, and cannot tell that. The record is then hidden, and as after a lost tail only V41 and V43 hold.

// noteAnswers records the surveys in which that may happen. answered has the brokers that have described their logs.
func (w *world) noteAnswers(i *meta.Image, answered map[decisions.Leadership][]int32) {
	for term, brokers := range answered {
		t, at := w.oracles[term.Partition], i.ByID.Get(term.Topic).Replicas.At(int(term.Index))
		crashed := func(b int32) bool { return electable(at, b) && t.lostHeld(b) }
		lostDisk := func(b int32) bool { return !crashed(b) && (t.short(b) || t.emptied[b]) }
		complete := func(b int32) bool { return !slices.Contains(at.Adding, b) && !lostDisk(b) && t.hasAll(b) }
		if slices.ContainsFunc(brokers, crashed) && slices.ContainsFunc(brokers, lostDisk) && !slices.ContainsFunc(brokers, complete) {
			t.twoFaults = append(t.twoFaults, at.PartitionEpoch)
		}
	}
}

// noteCrashedElection excuses the election after such a survey, and counts the outcomes for a lone crashed replica.
func (t *oracle) noteCrashedElection(was, at meta.Replicas) {
	w := t.w
	if was.Leader != meta.NoBroker || at.Leader == meta.NoBroker {
		return
	}
	if slices.Contains(t.twoFaults, was.PartitionEpoch) && !t.hasAll(at.Leader) {
		w.tracef("broker %d leads partition %d after a crash and the loss of a second disk", at.Leader, t.at.Index)
		w.cover(recordHidden, true)
		t.excused = true
	}
	if len(was.Eligible) == 1 && len(was.Brokers) > 1 {
		lone := was.Eligible[0]
		w.cover(crashedConfirmed, at.Leader == lone && t.log(lone) != nil && t.log(lone).lostHeld)
		w.cover(ineligibleLeads, at.Leader != lone && t.lostHeld(lone))
	}
}
