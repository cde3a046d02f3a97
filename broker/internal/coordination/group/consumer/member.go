package consumer

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// Member is a member of a consumer group.
type Member struct {
	id, instance         string
	rack                 string
	clientID, clientHost string
	topics               []string // subscribed by name; sorted and unique
	regex                string
	assignor             string
	rebalanceTimeout     time.Duration
	sessionTimeout       time.Duration

	epoch, previousEpoch int32
	state                memberState
	assigned             []TopicPartition         // sorted
	revoking             []TopicPartition         // sorted; still owned
	assignedAt           map[TopicPartition]int32 // for assigned and revoking, the epoch at which each was assigned

	classic   *record.ClassicInfo // nil unless the member uses the classic protocol
	classicBy time.Time           // when a classic member must have rejoined or synced; zero if not required

	deadline time.Time // session expiry
	revokeBy time.Time // when revocation must be complete; zero if none is pending

	counted contribution
	queued  int // index in the dueQueue
}

// value returns the member's metadata record.
func (m *Member) value() *record.MemberValue {
	return &record.MemberValue{
		Instance: m.instance, Rack: m.rack, ClientID: m.clientID, ClientHost: m.clientHost, Topics: m.topics, Regex: m.regex,
		RebalanceMs: int32(m.rebalanceTimeout.Milliseconds()), Assignor: m.assignor, Classic: m.classic,
	}
}

// update applies the fields of a heartbeat.
func (m *Member) update(e Heartbeat) {
	m.classic, m.classicBy = nil, time.Time{} // the member now uses the consumer protocol
	if e.Rack != nil {
		m.rack = *e.Rack
	}
	if e.RebalanceMs >= 0 {
		m.rebalanceTimeout = time.Duration(e.RebalanceMs) * time.Millisecond
	}
	if e.HasTopics {
		m.topics = slices.Compact(slices.Sorted(slices.Values(e.Topics)))
	}
	if e.Regex != nil {
		m.regex = *e.Regex
	}
	if e.Assignor != nil {
		m.assignor = *e.Assignor
	}
	if e.ClientID != "" || e.ClientHost != "" {
		m.clientID, m.clientHost = e.ClientID, e.ClientHost
	}
}

// updateClassic applies the fields of a JoinGroup.
func (m *Member) updateClassic(j ClassicJoin) {
	m.rack, m.clientID, m.clientHost, m.rebalanceTimeout, m.sessionTimeout = j.Rack, j.ClientID, j.ClientHost, j.Rebalance, j.Session
	m.topics, m.regex, m.assignor = slices.Compact(slices.Sorted(slices.Values(j.Topics))), "", ""
	m.classic = &record.ClassicInfo{SessionMs: int32(j.Session.Milliseconds()), Protocols: j.Protocols}
}

// checkEpoch validates a heartbeat's member epoch. JoinEpoch is always valid: a joining member has given up its
// partitions, perhaps after being fenced. The previous epoch is valid if the response with the new one may have been
// lost, that is, if the member reports owning a subset of its assignment. On ErrFencedEpoch the client gives up its
// partitions and rejoins.
func (m *Member) checkEpoch(e Heartbeat) error {
	if e.Epoch == m.epoch || e.Epoch == JoinEpoch {
		return nil
	}
	if e.Epoch < m.epoch && e.Epoch == m.previousEpoch && e.HasOwned && subset(e.Owned, m.assigned) {
		return nil
	}
	return fmt.Errorf("%w: %d, but the member epoch is %d", ErrFencedEpoch, e.Epoch, m.epoch)
}

// IsClassic reports whether the member uses the classic protocol.
func (m *Member) IsClassic() bool { return m.classic != nil }

// CheckFetch validates the epoch or generation of an offset fetch. Errors: ErrStaleEpoch, ErrIllegalGeneration.
func (m *Member) CheckFetch(epoch int32) error {
	switch {
	case epoch == m.epoch:
		return nil
	case m.classic != nil:
		return fmt.Errorf("%w: %d, but the member epoch is %d", ErrIllegalGeneration, epoch, m.epoch)
	}
	return fmt.Errorf("%w: %d, but the member epoch is %d", ErrStaleEpoch, epoch, m.epoch)
}

// CheckCommit validates an offset commit; errors are as for CheckFetch. An older epoch is valid for partitions that the
// member has owned since that epoch, so that commits in flight survive other members' joins and leaves.
func (m *Member) CheckCommit(epoch int32, all []TopicPartition) error {
	err := m.CheckFetch(epoch)
	if err == nil || epoch > m.epoch {
		return err
	}
	for _, tp := range all {
		if since, has := m.assignedAt[tp]; !has || epoch < since {
			return err
		}
	}
	return nil
}

// deadlines returns the times at which the member times out; zero values are unset.
func (m *Member) deadlines() []time.Time { return []time.Time{m.deadline, m.revokeBy, m.classicBy} }

// requireRejoin starts a classic member's rebalance timeout.
func (m *Member) requireRejoin(now time.Time) {
	if m.classicBy.IsZero() {
		m.classicBy = now.Add(m.rebalanceTimeout)
	}
}

// setAssignedAt records the epoch at which each partition was assigned: the one that before returns, or the current
// one.
func (m *Member) setAssignedAt(before func(TopicPartition) (epoch int32, had bool)) {
	since := make(map[TopicPartition]int32, len(m.assigned)+len(m.revoking))
	for _, all := range [][]TopicPartition{m.assigned, m.revoking} {
		for _, tp := range all {
			at, had := before(tp)
			if !had {
				at = m.epoch
			}
			since[tp] = at
		}
	}
	m.assignedAt = since
}

func (m *Member) current() *record.CurrentValue {
	return &record.CurrentValue{Epoch: m.epoch, Previous: m.previousEpoch, State: int8(m.state),
		Assigned: m.withEpochs(m.assigned), Revoking: m.withEpochs(m.revoking)}
}

// withEpochs is byTopic with each partition's assignment epoch.
func (m *Member) withEpochs(all []TopicPartition) []record.TopicPartitions {
	out := byTopic(all)
	for i := range out {
		for _, p := range out[i].Partitions {
			out[i].Epochs = append(out[i].Epochs, m.assignedAt[TopicPartition{Topic: out[i].Topic, Partition: p}])
		}
	}
	return out
}

func sameMember(a, b *record.MemberValue) bool {
	return a.Instance == b.Instance && a.Rack == b.Rack && a.ClientID == b.ClientID && a.ClientHost == b.ClientHost &&
		slices.Equal(a.Topics, b.Topics) && a.Regex == b.Regex && a.RebalanceMs == b.RebalanceMs && a.Assignor == b.Assignor &&
		sameClassic(a.Classic, b.Classic)
}

func sameClassic(a, b *record.ClassicInfo) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.SessionMs == b.SessionMs && slices.EqualFunc(a.Protocols, b.Protocols, func(x, y record.ClassicProtocol) bool {
		return x.Name == y.Name && bytes.Equal(x.Metadata, y.Metadata)
	})
}

// memberSet holds a group's members and validates joins.
type memberSet struct {
	maxSize int
	byID    map[string]*Member
	static  map[string]*Member // by instance ID
	totals
}

// slot is the membership that a request resolves to.
type slot struct {
	member       *Member // the existing member, or nil for a new one
	returning    bool    // a static member returns and takes the ID below
	id, instance string
}

// sorted returns the members ordered by ID, for determinism.
func (r *memberSet) sorted() []*Member {
	return slices.SortedFunc(maps.Values(r.byID), func(a, b *Member) int { return cmp.Compare(a.id, b.id) })
}

func (r *memberSet) add(m *Member) {
	r.byID[m.id] = m
	if m.instance != "" {
		r.static[m.instance] = m
	}
}

func (r *memberSet) remove(m *Member) {
	r.replace(m, contribution{})
	delete(r.byID, m.id)
	if m.instance != "" {
		delete(r.static, m.instance)
	}
}

func (r *memberSet) rename(m *Member, id string) {
	r.replace(m, contribution{}) // the ID orders the queue
	delete(r.byID, m.id)
	m.id = id
	r.byID[id] = m
}

// checkInstance verifies that the instance ID, if any, belongs to the member.
func (r *memberSet) checkInstance(id, instance string) error {
	if instance == "" {
		return nil
	}
	holder := r.static[instance]
	switch {
	case holder == nil:
		return fmt.Errorf("%w: no static member %q", ErrUnknownMember, instance)
	case holder.id != id:
		return fmt.Errorf("%w: instance %q belongs to member %q, not %q", ErrFencedInstance, instance, holder.id, id)
	}
	return nil
}

// lookup finds a member of either protocol. instance may be empty.
func (r *memberSet) lookup(id, instance string) (*Member, error) {
	if err := r.checkInstance(id, instance); err != nil {
		return nil, err
	}
	if m := r.byID[id]; m != nil {
		return m, nil
	}
	return nil, fmt.Errorf("%w: %q", ErrUnknownMember, id)
}

// lookupClassic finds a member that uses the classic protocol.
func (r *memberSet) lookupClassic(id, instance string) (*Member, error) {
	if err := r.checkInstance(id, instance); err != nil {
		return nil, err
	}
	m := r.byID[id]
	if m == nil || m.classic == nil {
		return nil, fmt.Errorf("%w: no classic member %q", ErrUnknownMember, id)
	}
	return m, nil
}

// admit resolves a heartbeat to a slot.
func (r *memberSet) admit(e Heartbeat) (slot, error) {
	id := cmp.Or(e.Member, e.NewID)
	m, holder := r.byID[id], r.static[e.Instance]
	switch {
	case e.Epoch == JoinEpoch && m == nil && holder == nil && len(r.byID) >= r.maxSize:
		return slot{}, fmt.Errorf("%w: it has %d members", ErrMaxSize, len(r.byID))
	case e.Instance != "" && e.Epoch == JoinEpoch:
		return r.admitStatic(e, id)
	}
	if err := r.checkInstance(id, e.Instance); err != nil {
		return slot{}, err
	}
	switch {
	case m != nil:
		return slot{member: m}, m.checkEpoch(e)
	case e.Epoch != JoinEpoch:
		return slot{}, fmt.Errorf("%w: %q", ErrUnknownMember, id)
	}
	return slot{id: id}, nil
}

// admitStatic resolves a static member's join.
func (r *memberSet) admitStatic(e Heartbeat, id string) (slot, error) {
	m, holder := r.byID[id], r.static[e.Instance]
	switch {
	case holder == nil && m != nil:
		return slot{}, fmt.Errorf("%w: member %q has another instance ID", ErrUnreleasedInstance, id)
	case holder == nil:
		return slot{id: id, instance: e.Instance}, nil
	case m != holder && m != nil:
		return slot{}, fmt.Errorf("%w: member %q exists and is not instance %q", ErrUnreleasedInstance, id, e.Instance)
	case holder.epoch == LeaveStaticEpoch, holder.classic != nil:
		return slot{member: holder, returning: true, id: id}, nil
	case m == holder:
		return slot{member: m}, m.checkEpoch(e) // the response to its join may have been lost
	}
	return slot{}, fmt.Errorf("%w: %q is held by %q", ErrUnreleasedInstance, e.Instance, holder.id)
}

// admitClassic resolves a JoinGroup. A returning static member takes over its slot immediately.
func (r *memberSet) admitClassic(j ClassicJoin) (slot, error) {
	id := j.Member
	m, holder := r.byID[id], r.static[j.Instance]
	switch {
	case holder != nil && id != "" && m != holder:
		return slot{}, fmt.Errorf("%w: instance %q belongs to member %q, not %q", ErrFencedInstance, j.Instance, holder.id, id)
	case holder != nil && id != "":
		return slot{member: holder}, nil
	case holder != nil:
		return slot{member: holder, returning: true, id: j.NewID}, nil
	case id != "" && m != nil && j.Instance != m.instance:
		return slot{}, fmt.Errorf("%w: %q has another instance ID", ErrUnknownMember, id)
	case id != "" && m != nil:
		return slot{member: m}, nil
	case id != "" && j.Instance != "":
		return slot{}, fmt.Errorf("%w: no static member %q", ErrUnknownMember, j.Instance)
	case len(r.byID) >= r.maxSize:
		return slot{}, fmt.Errorf("%w: it has %d members", ErrMaxSize, len(r.byID))
	}
	return slot{id: cmp.Or(id, j.NewID), instance: j.Instance}, nil
}

// haveCommonProtocol reports whether all other classic members support one of the protocols.
func (r *memberSet) haveCommonProtocol(id string, protocols []record.ClassicProtocol) bool {
	return slices.ContainsFunc(protocols, func(p record.ClassicProtocol) bool {
		for other, m := range r.byID {
			if other != id && m.classic != nil && !supports(m.classic.Protocols, p.Name) {
				return false
			}
		}
		return true
	})
}

// assignor returns the offered assignor that most members name, or the first one if none is named.
func (r *memberSet) assignor(offered []string) string {
	votes := map[string]int{}
	best := offered[0]
	for _, m := range r.sorted() {
		name := m.assignor
		if !slices.Contains(offered, name) { // empty, or no longer configured since a restart
			continue
		}
		votes[name]++
		if votes[name] > votes[best] {
			best = name
		}
	}
	return best
}
