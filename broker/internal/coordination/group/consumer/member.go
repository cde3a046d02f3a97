package consumer

import (
	"bytes"
	"fmt"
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
