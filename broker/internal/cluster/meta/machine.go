package meta

import (
	"fmt"
	"slices"
)

// Machine implements quorum.Machine for the metadata. Only the quorum calls its methods.
type Machine struct{ member *Member }

// Machine returns the state machine for the quorum.
func (m *Member) Machine() *Machine { return &Machine{m} }

// Append implements quorum.Machine.
func (m *Machine) Append(records [][]byte) error {
	<-m.member.token
	defer m.member.unlock()
	recs := make([]record, len(records))
	for i, p := range records {
		recs[i] = record{kind: quorumPart, part: p}
	}
	return m.member.log.add(recs)
}

// Apply implements quorum.Machine.
func (m *Machine) Apply(index uint64, data []byte) {
	recs, err := decodeRecords(data)
	if err == nil {
		now := *m.member.publisher.Image()
		now.index = index
		var next *Image
		if next, err = now.applyAll(recs); err == nil {
			m.member.publisher.publish(next)
			return
		}
	}
	m.member.fail(fmt.Errorf("metadata: entry %d: %w", index, err))
}

// WasApplied is quorum.Options.WasApplied. A broker hosts a topic only after it has applied the entry that creates it. If
// a leader overwrote that entry unnoticed, the broker would take the topic for a deleted one, and delete its logs.
func (m *Machine) WasApplied(data []byte) bool {
	<-m.member.token
	defer m.member.unlock()
	recs, err := decodeRecords(data)
	return err == nil && slices.ContainsFunc(recs, func(r record) bool {
		return r.kind == topicCreated && m.member.local.hosted.Get(r.id) != ""
	})
}

// State implements quorum.Machine.
func (m *Machine) State() []byte { return m.member.publisher.Image().State() }

// NeedsSnapshot implements quorum.Machine.
func (m *Machine) NeedsSnapshot() bool {
	select {
	case <-m.member.token:
		defer m.member.unlock()
	default: // a write is in progress; the quorum asks again
		return false
	}
	return m.member.log.since >= snapshotEvery && m.member.log.since >= 2*m.member.publisher.Image().size()
}

// SaveSnapshot implements quorum.Machine.
func (m *Machine) SaveSnapshot(records [][]byte) error {
	<-m.member.token
	defer m.member.unlock()
	return m.member.rewrite(m.member.publisher.Image(), m.member.local.hosted, records)
}

// Restore implements quorum.Machine.
func (m *Machine) Restore(index uint64, state []byte, records [][]byte) error {
	next, err := DecodeState(state)
	if err != nil {
		m.member.fail(fmt.Errorf("metadata: snapshot at entry %d: %w", index, err))
		return err
	}
	next.index = index
	<-m.member.token
	defer m.member.unlock()
	if err := m.member.rewrite(next, m.member.local.hosted, records); err != nil {
		return err
	}
	m.member.publisher.publish(next)
	return nil
}
