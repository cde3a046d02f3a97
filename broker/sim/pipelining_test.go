package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/engine/batch"
)

// schedule is an order of events that the seeds of a feature must reach.
type schedule string

const (
	ackAhead       schedule = "a follower acknowledges records that the leader has not flushed"
	leaderLoses    schedule = "a leader crashes and loses records that a follower has flushed"
	leaderReturns  schedule = "such a leader leads again, and the follower truncates those records"
	flushFails     schedule = "a leader's flush fails after a follower has flushed the records"
	severalFetches schedule = "several responses of one partition are in flight"
	responseGap    schedule = "a follower rejects a response that follows a dropped one"
	laneBusy       schedule = "a replica waits to return to a lane that may still have responses for it"

	electionWaits   schedule = "a partition stays offline until another eligible replica runs"
	shortLoses      schedule = "an election passes over an eligible replica that lacks committed records"
	deposed         schedule = "a follower refuses to truncate committed records, and the leader is deposed"
	wrongClockLeads schedule = "a broker leads with a clock that is a year ahead"
	rejoined        schedule = "a broker replaces its metadata log and keeps its partitions"
	patched         schedule = "a damaged batch is patched from another replica"
	corruptLeader   schedule = "a corrupt leader transfers its leadership"
	leaderUnfit     schedule = "a leader finds damage when a follower asks it to verify its log"
	rebuilt         schedule = "a corrupt log that cannot be patched is removed and replicated again"
	discarded       schedule = "a log that does not open is removed and replicated again"
	operatorRepairs schedule = "only an operator can repair a log"
	brokerReplaced  schedule = "a drained broker is unregistered, and returns with a new disk"
	intolerable     schedule = "a disk has lost committed records while no other had them or could tell"
	loadBelowMinISR schedule = "a group coordinator loads an uncommitted tail while its partition is below min ISR"
	allFull         schedule = "the disks of all in-sync replicas are full"
	fullPreferred   schedule = "a healthy replica leads in place of a preferred leader whose disk is full"

	movedAway      schedule = "a reassignment removes a replica"
	voided         schedule = "a replica whose compacted records an unclean election may have voided starts over"
	copyDeleted    schedule = "the other replicas confirm an old copy, which is deleted"
	lastCopyKept   schedule = "an old copy is kept, because the replicas lack its committed records"
	truncationKept schedule = "a follower keeps a copy of committed records that it truncates"
	lateDamage     schedule = "the other copies of a record are damaged between their verification and the deletion of an old copy"
	outvoted       schedule = "a replica that differs from the majority is replaced"
	leaderDamped   schedule = "a broker that keeps losing its leadership does not get it back"

	outlierDemoted   schedule = "the controller demotes a broker with a slow disk"
	demotedLeaves    schedule = "a demoted follower leaves the ISR"
	demotedRejoins   schedule = "a demoted follower rejoins an ISR that needs it"
	appendsAbandoned schedule = "a demoted leader transfers its leadership with appends in progress"

	deletesRemoved      schedule = "compaction removes a tombstone or a marker"
	removedOutOfSync    schedule = "a leader removes a tombstone or a marker while a replica is out of the ISR"
	followerRemoves     schedule = "a follower removes a tombstone or a marker while a replica is out of the ISR"
	producerForgotten   schedule = "compaction removes the last batch of an expired producer"
	startedOver         schedule = "a replica resumes below a removed tombstone or marker, and starts over"
	eligibleStartedOver schedule = "an eligible leader replica starts over"
)

// TestPipelining simulates leaders that fail while followers are ahead of their flush.
func TestPipelining(t *testing.T) { seeds(t, 3, &pipelining) }

// cover counts a schedule if it happens now.
func (w *world) cover(s schedule, happens bool) {
	if happens {
		w.covered[s]++
	}
}

// overtake slows the disk of a leader, produces a burst so that its followers get ahead, and then injects a fault.
func (w *world) overtake() {
	index := int32(w.rng.IntN(w.limits.partitions))
	topic := w.newest.ByID.Get(w.topic)
	if topic == nil || topic.Replicas.At(int(index)).Leader < 1 {
		return
	}
	leader := w.nodes[topic.Replicas.At(int(index)).Leader-1]
	other := w.nodes[w.rng.IntN(len(w.nodes))]
	slow := []*node{leader, leader, other}[w.rng.IntN(3)] // a slow follower fills its window
	w.tracef("the disk of broker %d is slow during a burst to %d", slow.id, index)
	slow.slow = w.between(5*time.Millisecond, 200*time.Millisecond)
	w.after(time.Second, nil, func() { slow.slow = 0 })
	for range 5 + w.rng.IntN(30) {
		w.after(w.between(0, 40*time.Millisecond), nil, func() { w.produce(index, !w.chance(5), func(bool) {}) })
	}
	w.run(w.between(time.Millisecond, 40*time.Millisecond), nil)
	switch w.rng.IntN(6) {
	case 0:
		w.kill(leader, w.between(0, 3*time.Second))
	case 1: // a power cut of the whole cluster; the leader returns last, so it is the last of the ISR and may lead again
		w.kill(leader, w.between(2*time.Second, 4*time.Second))
		for _, n := range w.nodes {
			if n != leader {
				w.kill(n, 0)
			}
		}
	case 2:
		w.failDisk(leader, nil)
	case 3:
		if leader.p != nil && leader.p.opened {
			leader.p.resign()
		}
	default: // a disk that is full for long enough to drop one response, but not the next
		slow.slow = 0
		for range 40 {
			w.after(w.between(0, 20*time.Millisecond), nil, func() { w.produce(index, true, func(bool) {}) })
			w.after(w.between(0, 20*time.Millisecond), nil, func() { other.full = w.chance(2) && !w.faultsOff })
		}
		w.after(21*time.Millisecond, nil, func() { other.full = false })
	}
}

// replicated returns the batches from an offset on that a leader appended in its current epoch and a follower has
// flushed.
func (r *replica) replicated(from batch.Offset) (all []entry) {
	if !r.role.Leads() {
		return nil
	}
	for _, e := range r.log.read(from, r.log.end, 1<<30) {
		if e.epoch == r.role.Epoch && slices.ContainsFunc(r.p.w.nodes, func(n *node) bool { return n != r.p.n && n.flushed(r.at, e) }) {
			all = append(all, e)
		}
	}
	return all
}

// flushed reports whether a broker's disk holds a batch.
func (n *node) flushed(at decisions.Partition, e entry) bool {
	topic := n.w.newest.ByID.Get(at.Topic)
	if topic == nil {
		return false
	}
	l := n.logs[logName(topic.Name, at.Index)]
	return l != nil && slices.Contains(l.read(e.base, l.flushed, 1), e)
}

// powerOff drops a random part of what a broker has not flushed, and notes the records that its followers still have.
func (p *process) powerOff(crash func()) {
	ahead := map[*replica][]entry{}
	for _, r := range p.replicas {
		ahead[r] = r.replicated(r.log.flushed)
	}
	crash()
	for r, all := range ahead {
		for _, e := range all {
			if e.next > r.log.end {
				p.w.cover(leaderLoses, true)
				p.w.lostBy[e.value] = p.n.id
			}
		}
	}
}
