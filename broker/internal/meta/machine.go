package meta

import "fmt"

// Machine implements quorum.Machine for the metadata. Only the quorum calls its methods.
type Machine struct{ member *Member }

// Machine returns the state machine for the quorum.
func (m *Member) Machine() *Machine { return &Machine{m} }

// Keep implements quorum.Machine.
func (m *Machine) Keep(parts [][]byte) error {
	<-m.member.pen
	defer m.member.putDown()
	recs := make([]record, len(parts))
	for i, p := range parts {
		recs[i] = record{kind: quorumPart, part: p}
	}
	return m.member.log.add(recs)
}

// Apply implements quorum.Machine.
func (m *Machine) Apply(index uint64, data []byte) {
	recs, err := decodeRecords(data)
	if err == nil {
		now := *m.member.newest.Image()
		now.index = index
		var next *Image
		if next, err = now.applyAll(recs); err == nil {
			m.member.newest.publish(next)
			return
		}
	}
	m.member.fail(fmt.Errorf("metadata: entry %d: %w", index, err))
}

// State implements quorum.Machine.
func (m *Machine) State() []byte { return m.member.newest.Image().State() }

// Due implements quorum.Machine.
func (m *Machine) Due() bool {
	select {
	case <-m.member.pen:
		defer m.member.putDown()
	default: // a write is in progress; the quorum asks again
		return false
	}
	return m.member.log.since >= snapshotEvery && m.member.log.since >= 2*m.member.newest.Image().size()
}

// Renew implements quorum.Machine.
func (m *Machine) Renew(parts [][]byte) error {
	<-m.member.pen
	defer m.member.putDown()
	return m.member.rewrite(m.member.newest.Image(), m.member.local.held, parts)
}

// Restore implements quorum.Machine.
func (m *Machine) Restore(index uint64, state []byte, parts [][]byte) error {
	recs, err := decodeRecords(state)
	if err != nil {
		m.member.fail(fmt.Errorf("metadata: snapshot at entry %d: %w", index, err))
		return err
	}
	next := &draft{thawed: true}
	for _, r := range recs {
		if err := next.restore(r); err != nil {
			m.member.fail(fmt.Errorf("metadata: snapshot at entry %d: %w", index, err))
			return err
		}
	}
	next.index = index
	<-m.member.pen
	defer m.member.putDown()
	if err := m.member.rewrite(&next.Image, m.member.local.held, parts); err != nil {
		return err
	}
	m.member.newest.publish(&next.Image)
	return nil
}
