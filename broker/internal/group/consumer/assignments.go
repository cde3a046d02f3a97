package consumer

import (
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/group/assign"
	"github.com/streambus/streambus/broker/internal/group/record"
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
}

// reconcile advances a member towards its target after a heartbeat. owned is valid only if hasOwned is set.
func (a *assignments) reconcile(m *Member, owned []TopicPartition, told bool) {
	switch {
	case m.state == stable && m.epoch == a.targetEpoch:
		return
	case m.state == unrevoked && (!told || intersects(owned, m.revoking)):
		return
	}
	target := a.target[m.id]
	kept, taken := split(m.assigned, target)
	if len(taken) > 0 && (!told || intersects(owned, taken)) {
		a.settle(m, unrevoked, m.epoch, kept, taken)
		m.revokeBy = a.now.Add(m.rebalance)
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
	a.settle(m, state, a.targetEpoch, assigned, nil)
}

// setCurrent updates a member's current assignment.
func (a *assignments) settle(m *Member, state memberState, epoch int32, assigned, revoking []TopicPartition) {
	if m.state == state && m.epoch == epoch && slices.Equal(m.assigned, assigned) && slices.Equal(m.revoking, revoking) {
		return
	}
	a.disown(m)
	if m.epoch != epoch {
		m.previous, m.epoch = m.epoch, epoch
	}
	m.state, m.assigned, m.revoking = state, assigned, revoking
	m.date(func(tp TopicPartition) (int32, bool) { at, had := m.since[tp]; return at, had })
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

func (a *assignments) disown(m *Member) {
	for _, all := range [][]TopicPartition{m.assigned, m.revoking} {
		for _, tp := range all {
			delete(a.owners, tp)
		}
	}
}

// revokeUnassigned makes a member revoke the partitions that it reported as owned and that are assigned to no member.
func (a *assignments) owes(m *Member, owned []TopicPartition) {
	revoking := a.free(flat(byTopic(owned)))
	if len(revoking) == 0 {
		return
	}
	a.disown(m)
	m.state, m.revoking, m.revokeBy = unrevoked, revoking, a.now.Add(m.rebalance)
	a.own(m)
}

// unowned removes the partitions that have an owner from all.
func (a *assignments) free(all []TopicPartition) []TopicPartition {
	return slices.DeleteFunc(all, func(tp TopicPartition) bool { _, owned := a.owners[tp]; return owned })
}

// blocked reports whether every partition of the member's target still has an owner.
func (a *assignments) waits(m *Member) bool {
	for _, tp := range a.target[m.id] {
		if _, owned := a.owners[tp]; !owned {
			return false
		}
	}
	return true
}

// updateTarget recomputes the target assignment if the group epoch has passed the assignment epoch.
func (a *assignments) retarget(epoch int32, read *subscriptions, assignors []string) {
	if epoch == a.targetEpoch {
		return
	}
	partitions := map[ID]int32{}
	members := make([]assign.Member, 0, len(read.members.byID))
	for _, m := range read.members.order() {
		one := assign.Member{ID: m.id, Instance: m.instance, Has: a.target[m.id]}
		for _, name := range read.of(m) {
			if t, ok := a.image.Topic(name); ok {
				partitions[t.ID] = t.Partitions
				one.Topics = append(one.Topics, t.ID)
			}
		}
		members = append(members, one)
	}
	made := assign.ByName(read.members.assignor(assignors))(members, partitions)
	for _, one := range members {
		old, had := a.target[one.ID]
		if had && slices.Equal(old, made[one.ID]) {
			continue
		}
		a.target[one.ID] = made[one.ID]
		a.emit(record.TargetOf, one.ID, targetValue(made[one.ID]))
	}
	a.targetEpoch = epoch
	a.emit(record.Target, "", &record.TargetValue{Epoch: epoch, MadeMs: a.now.UnixMilli()})
}

// rejoinStatic gives a returning static member the assignment that it had under member ID old.
func (a *assignments) comeBack(m *Member, old string) {
	a.disown(m)
	m.epoch, m.previous, m.state, m.revoking, m.revokeBy = JoinEpoch, JoinEpoch, stable, nil, time.Time{}
	m.since = nil // reject late commits from the previous incarnation
	a.own(m)
	if m.id != old {
		a.target[m.id] = a.target[old]
		delete(a.target, old)
		a.bury(old)
		a.emit(record.TargetOf, m.id, targetValue(a.target[m.id]))
	}
}

// remove deletes a member and releases its partitions.
func (a *assignments) remove(m *Member) {
	a.disown(m)
	delete(a.target, m.id)
	a.bury(m.id)
}

// restore loads a member's current assignment. If two members claim a partition, which this package never writes (C1),
// the first keeps it.
func (a *assignments) restore(m *Member, v *record.CurrentValue, now time.Time) {
	m.epoch, m.previous = v.Epoch, v.Previous
	if v.State >= int8(stable) && v.State <= int8(unreleased) {
		m.state = memberState(v.State)
	}
	m.assigned = a.free(flat(v.Assigned))
	_, m.revoking = split(a.free(flat(v.Revoking)), m.assigned)
	since := epochs(append(slices.Clone(v.Assigned), v.Revoking...))
	m.date(func(tp TopicPartition) (int32, bool) { at, known := since[tp]; return at, known })
	a.own(m)
	if m.state == unrevoked {
		m.revokeBy = now.Add(m.rebalance)
	}
}

func targetValue(all []TopicPartition) *record.TargetOfValue {
	return &record.TargetOfValue{Topics: byTopic(all)}
}
