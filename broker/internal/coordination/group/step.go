package group

import "time"

// step holds the time and the effects of the current event.
type step struct {
	now     time.Time
	effects []Effect
}

func (s *step) respond(t Ticket, a any) {
	if t != 0 {
		s.effects = append(s.effects, Effect{t, a})
	}
}

// rejectJoin fails a join that is not parked. id is the member ID that the client should use next.
func (s *step) rejectJoin(e Join, id string, err error) {
	s.respond(e.Ticket, JoinResult{Err: err, Generation: NoGeneration, Member: id})
}

func (s *step) failJoin(m *member, err error) {
	s.respond(m.join, JoinResult{Err: err, Generation: NoGeneration, Member: m.Member})
	m.join = 0
}

func (s *step) failSync(m *member, err error) {
	s.respond(m.sync, SyncResult{Err: err})
	m.sync = 0
}

// touch renews a member's session.
func (s *step) touch(m *member) { m.deadline = s.now.Add(m.sessionTimeout) }

// park holds m's join until the join phase ends, and applies its fields. A join that is already parked is an earlier
// attempt of the same client; it is failed to unblock its connection.
func (s *step) park(m *member, e Join) {
	s.failJoin(m, ErrRebalanceInProgress)
	m.join = e.Ticket
	m.protocols = e.Protocols
	m.clientID, m.clientHost = e.ClientID, e.ClientHost
	m.sessionTimeout, m.rebalanceTimeout = e.SessionTimeout, e.RebalanceTimeout
	s.touch(m)
	if m.isNew {
		m.deadline = s.now.Add(newMemberTimeout)
	}
}
