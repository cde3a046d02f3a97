package group

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
)

// rebalance moves a group from one generation to the next. The join phase ends when all members have rejoined or the
// timeout passes; in the sync phase the leader sends the assignments. Group validates the requests.
type rebalance struct {
	*step
	limits  *Limits
	members *memberSet

	state        State
	since        time.Time // wall-clock time of the last state change
	generation   Generation
	protocolType string
	protocol     string
	phaseEnd     time.Time // deadline of the join or sync phase; zero if none

	initial     bool          // the first join phase of an empty group, which ends only by timeout
	initialLeft time.Duration // how much longer the initial delay may be extended
	newcomer    bool          // a member joined since the last extension

	// Consumed by core.transitions for the log.
	reasons consumer.Reasons // why a rebalance was started
	evicted consumer.Reasons // members that timed out while it was in progress
}

func (r *rebalance) enter(s State) { r.state, r.since = s, r.limits.wall(r.now) }

// nextGeneration starts a new generation in state s.
func (r *rebalance) nextGeneration(s State) {
	r.enter(s)
	r.generation++
	r.initial = false
}

// remove removes a member. The caller must then call proceed.
func (r *rebalance) remove(m *member) {
	r.failJoin(m, ErrUnknownMember)
	r.failSync(m, ErrUnknownMember)
	r.members.remove(m)
}

// proceed starts a rebalance after a membership change, or advances the one in progress.
func (r *rebalance) proceed(reason string) {
	if r.state == PreparingRebalance {
		r.maybeCompleteJoin()
		return
	}
	r.prepare(reason)
}

// prepare starts the join phase.
func (r *rebalance) prepare(reason string) {
	r.reasons.Add(reason)
	first := r.state == Empty
	for _, m := range r.members.order {
		r.failSync(m, ErrRebalanceInProgress)
		m.synced = false // the old assignment stays visible to DescribeGroups until it is replaced
	}
	r.enter(PreparingRebalance)
	r.initial = first
	if first {
		whole := r.members.rebalanceTimeout()
		d := min(r.limits.InitialDelay, whole)
		r.initialLeft, r.newcomer = whole-d, false
		r.phaseEnd = r.now.Add(d)
		if d == 0 {
			r.completeJoin()
		}
		return
	}
	r.phaseEnd = r.now.Add(r.members.rebalanceTimeout())
	r.maybeCompleteJoin()
}

// maybeCompleteJoin ends the join phase once all members have rejoined, except during the initial delay.
func (r *rebalance) maybeCompleteJoin() {
	if !r.initial && r.members.allJoined() {
		r.completeJoin()
	}
}

// completeJoin forms the next generation from the members that rejoined. Static members that did not are kept until
// their session expires.
func (r *rebalance) completeJoin() {
	for _, m := range slices.Clone(r.members.order) {
		if m.join == 0 && m.Instance == "" {
			r.evicted.Add(m.label() + " did not rejoin within the rebalance timeout")
			r.remove(m)
		}
	}
	if len(r.members.order) == 0 {
		r.nextGeneration(Empty)
		r.protocol, r.phaseEnd = "", time.Time{}
		r.save()
		return
	}
	if !r.members.electLeader() { // only static members remain and none has rejoined: extend the phase
		r.phaseEnd = r.now.Add(max(r.members.rebalanceTimeout(), time.Millisecond))
		return
	}
	r.nextGeneration(CompletingRebalance)
	r.protocol = r.members.selectProtocol()
	for _, m := range r.members.order {
		r.respond(m.join, r.joinResult(m))
		m.join, m.isNew, m.synced, m.epoch = 0, false, false, 0
		r.touch(m)
	}
	r.phaseEnd = r.now.Add(max(r.members.rebalanceTimeout(), time.Millisecond))
}

// assign stores the leader's assignments and responds to the parked SyncGroups. An omitted member gets an empty one.
func (r *rebalance) assign(all map[string][]byte) {
	r.enter(Stable)
	for _, m := range r.members.order {
		m.assignment = all[m.Member]
	}
	r.save()
	for _, m := range r.members.order {
		if m.sync != 0 {
			r.touch(m)
			r.respond(m.sync, r.syncResult(m))
			m.sync = 0
		}
	}
}

// tick ends the phase if its deadline has passed.
func (r *rebalance) tick() {
	if r.state == PreparingRebalance {
		r.maybeCompleteJoin()
	}
	if r.phaseEnd.IsZero() || r.phaseEnd.After(r.now) {
		return
	}
	switch {
	case r.state == PreparingRebalance && r.initial && r.newcomer && r.initialLeft > 0:
		d := min(r.limits.InitialDelay, r.initialLeft)
		r.newcomer = false
		r.initialLeft -= d
		r.phaseEnd = r.now.Add(d)
	case r.state == PreparingRebalance:
		r.completeJoin()
	default: // the sync phase
		r.phaseEnd = time.Time{}
		r.dropUnsynced()
	}
}

// dropUnsynced removes the members that did not send SyncGroup.
func (r *rebalance) dropUnsynced() {
	var dropped consumer.Reasons
	for _, m := range slices.Clone(r.members.order) {
		if !m.synced {
			dropped.Add(m.label() + " did not send SyncGroup within the rebalance timeout")
			r.remove(m)
		}
	}
	if dropped.Count > 0 {
		r.proceed(dropped.String())
	}
}

// joinResult returns a member's JoinGroup response for the current generation.
func (r *rebalance) joinResult(m *member) JoinResult {
	leader := r.members.leader
	a := JoinResult{Generation: r.generation, ProtocolType: r.protocolType, Protocol: r.protocol, Leader: leader, Member: m.Member}
	if m.Member == leader {
		for _, other := range r.members.order {
			a.Members = append(a.Members, MemberInfo{other.Identity, other.metadata(r.protocol)})
		}
	}
	return a
}

// syncResult returns a member's SyncGroup response.
func (r *rebalance) syncResult(m *member) SyncResult {
	return SyncResult{ProtocolType: r.protocolType, Protocol: r.protocol, Assignment: m.assignment}
}
