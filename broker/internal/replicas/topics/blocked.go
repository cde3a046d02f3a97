package topics

import (
	"errors"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine"
)

// Blocked names the local followers that are outside the ISR for another reason than lag. The lists are sorted.
type Blocked struct {
	Corrupt          []string // they wait for a repair, or for a leader that has verified its own log
	NoSpace          []string // they must start over, and wait for disk space
	LeaderUnreadable []string // their leaders cannot read the records that they need next
}

// Blocked omits the replicas that a reassignment is adding.
func (m *Manager) Blocked() (b Blocked) {
	node := m.reconciler.replicas.Node
	for t := range m.reconciler.catalog.view.Load().byName.Values() {
		for n, s := range t.slots {
			switch at := t.Replicas.At(n); {
			case at.Leader == meta.NoBroker, slices.Contains(at.ISR, node), slices.Contains(at.Adding, node):
			case errors.Is(s.err, engine.ErrNoRoomForCopy):
				b.NoSpace = append(b.NoSpace, logName(t.Name, n))
			case t.Corrupt(n), s.p != nil && logState(s.p).Corrupt:
				b.Corrupt = append(b.Corrupt, logName(t.Name, n))
			case s.p != nil && s.p.LeaderUnreadable():
				b.LeaderUnreadable = append(b.LeaderUnreadable, logName(t.Name, n))
			}
		}
	}
	slices.Sort(b.Corrupt)
	slices.Sort(b.NoSpace)
	slices.Sort(b.LeaderUnreadable)
	return b
}
