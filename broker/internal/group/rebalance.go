package group

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/group/consumer"
)

// rebalance takes the members of a group from one generation to the next: by a join phase, which ends when all have joined or time is up,
// and a sync phase, in which the leader says what each is assigned. Who may take part is the Group's to say.
type rebalance struct {
	*step
	limits  *Limits
	members *roster

	state        State
	since        time.Time // when it came into the state, by the wall clock
	generation   Generation
	protocolType string
	protocol     string
	phaseEnd     time.Time // end of the join or of the sync phase; zero when there is none

	initial     bool          // this join phase is the first: it ends by time only
	initialLeft time.Duration // how much longer it may be drawn out
	newcomer    bool          // somebody joined since it was last drawn out

	// For the log; core.transitions takes them.
	reasons consumer.Reasons // why a rebalance was started
	evicted consumer.Reasons // members that timed out while it was in progress
}

func (r *rebalance) enter(s State) { r.state, r.since = s, r.limits.wall(r.now) }

// form enters the state that a new generation begins in.
func (r *rebalance) form(s State) {
	r.enter(s)
	r.generation++
	r.initial = false
}

// remove takes a member out. The others go on when proceed is called.
func (r *rebalance) remove(m *member) {
	r.failJoin(m, ErrUnknownMember)
	r.failSync(m, ErrUnknownMember)
	r.members.remove(m)
}

// proceed starts a rebalance after members have come, gone or changed, or moves on the one that there is.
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
		m.synced = false // the assignment is told until there is another (DescribeGroups)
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

// maybeCompleteJoin ends the join phase when nobody is missing; the first one always lasts its time.
func (r *rebalance) maybeCompleteJoin() {
	if !r.initial && r.members.allJoined() {
		r.completeJoin()
	}
}

// completeJoin forms the next generation of those who joined. Static members that have not are kept until their session ends.
func (r *rebalance) completeJoin() {
	for _, m := range slices.Clone(r.members.order) {
		if m.join == 0 && m.Instance == "" {
			r.evicted.Add(m.label() + " did not rejoin within the rebalance timeout")
			r.remove(m)
		}
	}
	if len(r.members.order) == 0 {
		r.form(Empty)
		r.protocol, r.phaseEnd = "", time.Time{}
		r.save()
		return
	}
	if !r.members.electLeader() { // only static members, none of them here yet: give them as long again
		r.phaseEnd = r.now.Add(max(r.members.rebalanceTimeout(), time.Millisecond))
		return
	}
	r.form(CompletingRebalance)
	r.protocol = r.members.choose()
	for _, m := range r.members.order {
		r.answer(m.join, r.joined(m))
		m.join, m.fresh, m.synced, m.epoch = 0, false, false, 0
		r.touch(m)
	}
	r.phaseEnd = r.now.Add(max(r.members.rebalanceTimeout(), time.Millisecond))
}

// assign takes the leader's assignments and tells those who wait. A member left out is assigned nothing.
func (r *rebalance) assign(all map[string][]byte) {
	r.enter(Stable)
	for _, m := range r.members.order {
		m.assignment = all[m.Member]
	}
	r.save()
	for _, m := range r.members.order {
		if m.sync != 0 {
			r.touch(m)
			r.answer(m.sync, r.assigned(m))
			m.sync = 0
		}
	}
}

// tick ends the phase if its time is up.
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

// dropUnsynced takes out those who never asked for their assignment.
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

// joined is the answer to a member of the generation formed.
func (r *rebalance) joined(m *member) JoinAnswer {
	leader := r.members.leader
	a := JoinAnswer{Generation: r.generation, ProtocolType: r.protocolType, Protocol: r.protocol, Leader: leader, Member: m.Member}
	if m.Member == leader {
		for _, other := range r.members.order {
			a.Members = append(a.Members, MemberInfo{other.Identity, other.metadata(r.protocol)})
		}
	}
	return a
}

// assigned is the answer to a member that has asked for its assignment.
func (r *rebalance) assigned(m *member) SyncAnswer {
	return SyncAnswer{ProtocolType: r.protocolType, Protocol: r.protocol, Assignment: m.assignment}
}
