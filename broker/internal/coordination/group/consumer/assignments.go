package consumer

import (
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/assign"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// memberState is a member's reconciliation state. The values are Kafka's and are stored.
type memberState int8

const (
	stable     memberState = 0
	unrevoked  memberState = 1
	unreleased memberState = 2
)

func (s memberState) String() string { return [...]string{"STABLE", "UNREVOKED", "UNRELEASED"}[s] }

// assignments holds the members' current and target assignments.
type assignments struct {
	*step
	target      map[string][]TopicPartition // by member ID; sorted
	targetEpoch int32                       // the assignment epoch
	owners      map[TopicPartition]string   // C1
	targeted    int                         // partitions in target
	assignedAt  time.Time                   // of the last updateTarget; zero if another coordinator made it
}

// reconcile advances a member towards its target after a heartbeat. owned is valid only if hasOwned is set.
func (a *assignments) reconcile(m *Member, owned []TopicPartition, hasOwned bool) {
	switch {
	case m.state == stable && m.epoch == a.targetEpoch:
		return
	case m.state == unrevoked && (!hasOwned || intersects(owned, m.revoking)):
		return
	}
	target := a.target[m.id]
	kept, taken := split(m.assigned, target)
	if len(taken) > 0 && (!hasOwned || intersects(owned, taken)) {
		a.setCurrent(m, unrevoked, m.epoch, kept, taken)
		m.revokeBy = a.now.Add(m.rebalanceTimeout)
		return
	}
	m.revokeBy = time.Time{}
	state, assigned := stable, slices.Clone(kept)
	for _, tp := range target {
		if has(kept, tp) {
			continue
		}
		if owner, owns := a.owners[tp]; owns && owner != m.id {
			state = unreleased
			continue
		}
		assigned = append(assigned, tp)
	}
	slices.SortFunc(assigned, assign.Compare)
	a.setCurrent(m, state, a.targetEpoch, assigned, nil)
}

// setCurrent updates a member's current assignment.
func (a *assignments) setCurrent(m *Member, state memberState, epoch int32, assigned, revoking []TopicPartition) {
	if m.state == state && m.epoch == epoch && slices.Equal(m.assigned, assigned) && slices.Equal(m.revoking, revoking) {
		return
	}
	a.release(m)
	if m.epoch != epoch {
		m.previousEpoch, m.epoch = m.epoch, epoch
	}
	m.state, m.assigned, m.revoking = state, assigned, revoking
	m.setAssignedAt(func(tp TopicPartition) (int32, bool) { at, had := m.assignedAt[tp]; return at, had })
	a.own(m)
	a.emit(record.Current, m.id, m.current())
}

// own records the member as the owner of its partitions (C1).
func (a *assignments) own(m *Member) {
	for _, all := range [][]TopicPartition{m.assigned, m.revoking} {
		for _, tp := range all {
			if other, owned := a.owners[tp]; owned {
				panic(fmt.Sprintf("consumer group: C1: %x-%d is owned by %q and assigned to %q", tp.Topic, tp.Partition, other, m.id))
			}
			a.owners[tp] = m.id
		}
	}
}

func (a *assignments) release(m *Member) {
	for _, all := range [][]TopicPartition{m.assigned, m.revoking} {
		for _, tp := range all {
			delete(a.owners, tp)
		}
	}
}

// revokeUnassigned makes a member revoke the partitions that it reported as owned and that are assigned to no member.
func (a *assignments) revokeUnassigned(m *Member, owned []TopicPartition) {
	revoking := a.unowned(flatten(byTopic(owned)))
	if len(revoking) == 0 {
		return
	}
	a.release(m)
	m.state, m.revoking, m.revokeBy = unrevoked, revoking, a.now.Add(m.rebalanceTimeout)
	a.own(m)
}

// unowned removes the partitions that have an owner from all.
func (a *assignments) unowned(all []TopicPartition) []TopicPartition {
	return slices.DeleteFunc(all, func(tp TopicPartition) bool { _, owned := a.owners[tp]; return owned })
}

// blocked reports whether every partition of the member's target still has an owner.
func (a *assignments) blocked(m *Member) bool {
	for _, tp := range a.target[m.id] {
		if _, owned := a.owners[tp]; !owned {
			return false
		}
	}
	return true
}

func (a *assignments) setTarget(member string, all []TopicPartition) {
	a.targeted += len(all) - len(a.target[member])
	a.target[member] = all
}

const (
	minBatchingMembers = 32 // a smaller group assigns after every change
	visitsPerChange    = 32 // how many members and partitions an assignment may visit for each join or leave
)

// canWait reports whether the target assignment may stay behind the group epoch for now. An assignment visits all members
// and partitions, so a large group collects changes in proportion to its size, until interval has passed since the last one.
func (a *assignments) canWait(epoch int32, members int, interval time.Duration) bool {
	return members >= minBatchingMembers && int(epoch-a.targetEpoch) < (members+a.targeted)/visitsPerChange &&
		a.now.Sub(a.assignedAt) < interval
}

// updateTarget recomputes the target assignment if the group epoch has passed the assignment epoch.
func (a *assignments) updateTarget(epoch int32, subs *subscriptions, assignors []string) {
	if epoch == a.targetEpoch {
		return
	}
	partitions := map[ID]int32{}
	members := make([]assign.Member, 0, len(subs.members.byID))
	for _, m := range subs.members.sorted() {
		one := assign.Member{ID: m.id, Instance: m.instance, Current: a.target[m.id]}
		for _, name := range subs.topicsOf(m) {
			if t, ok := a.image.Topic(name); ok {
				partitions[t.ID] = t.Partitions
				one.Topics = append(one.Topics, t.ID)
			}
		}
		members = append(members, one)
	}
	computed := assign.ByName(subs.members.assignor(assignors))(members, partitions)
	for _, one := range members {
		old, had := a.target[one.ID]
		if had && slices.Equal(old, computed[one.ID]) {
			continue
		}
		a.setTarget(one.ID, computed[one.ID])
		a.emit(record.MemberTarget, one.ID, targetValue(computed[one.ID]))
	}
	a.targetEpoch, a.assignedAt = epoch, a.now
	a.emit(record.Target, "", &record.TargetValue{Epoch: epoch, TimestampMs: a.now.UnixMilli()})
}

// rejoinStatic gives a returning static member the assignment that it had under member ID old.
func (a *assignments) rejoinStatic(m *Member, old string) {
	a.release(m)
	m.epoch, m.previousEpoch, m.state, m.revoking, m.revokeBy = JoinEpoch, JoinEpoch, stable, nil, time.Time{}
	m.assignedAt = nil // reject late commits from the previous incarnation
	a.own(m)
	if m.id != old {
		a.target[m.id] = a.target[old]
		delete(a.target, old)
		a.emitTombstones(old)
		a.emit(record.MemberTarget, m.id, targetValue(a.target[m.id]))
	}
}

// remove deletes a member and releases its partitions.
func (a *assignments) remove(m *Member) {
	a.release(m)
	a.setTarget(m.id, nil)
	delete(a.target, m.id)
	a.emitTombstones(m.id)
}

// restore loads a member's current assignment. If two members claim a partition, which this package never writes (C1),
// the first keeps it.
func (a *assignments) restore(m *Member, v *record.CurrentValue, now time.Time) {
	m.epoch, m.previousEpoch = v.Epoch, v.Previous
	if v.State >= int8(stable) && v.State <= int8(unreleased) {
		m.state = memberState(v.State)
	}
	m.assigned = a.unowned(flatten(v.Assigned))
	_, m.revoking = split(a.unowned(flatten(v.Revoking)), m.assigned)
	since := epochs(append(slices.Clone(v.Assigned), v.Revoking...))
	m.setAssignedAt(func(tp TopicPartition) (int32, bool) { at, known := since[tp]; return at, known })
	a.own(m)
	if m.state == unrevoked {
		m.revokeBy = now.Add(m.rebalanceTimeout)
	}
}

func targetValue(all []TopicPartition) *record.MemberTargetValue {
	return &record.MemberTargetValue{Topics: byTopic(all)}
}
