package group

import (
	"bytes"
	"slices"
	"time"
)

// member is a member of a classic group.
type member struct {
	Identity
	clientID, clientHost string
	protocols            []Protocol
	sessionTimeout       time.Duration
	rebalanceTimeout     time.Duration
	assignment           []byte
	join, sync           Ticket     // parked requests; 0 if none
	isNew                bool       // has not yet received a generation
	synced               bool       // has sent SyncGroup in this generation
	epoch                Generation // after a downgrade, the member epoch, valid until the next generation; else 0
	deadline             time.Time  // session expiry; ignored while a request is parked, unless isNew
}

// newMemberTimeout limits how long a new member's JoinGroup is parked. The client has no member ID yet and cannot send
// heartbeats, so it would otherwise stay forever after a disconnect. Kafka also uses 5 minutes.
const newMemberTimeout = 5 * time.Minute

func (m *member) supports(name string) bool {
	for _, p := range m.protocols {
		if p.Name == name {
			return true
		}
	}
	return false
}

func (m *member) metadata(name string) []byte {
	for _, p := range m.protocols {
		if p.Name == name {
			return p.Metadata
		}
	}
	return nil
}

// protocolsPreferring returns the member's protocols with the named one first.
func (m *member) protocolsPreferring(first string) []Protocol {
	out := slices.Clone(m.protocols)
	slices.SortStableFunc(out, func(a, b Protocol) int {
		switch {
		case a.Name == first && b.Name != first:
			return -1
		case b.Name == first && a.Name != first:
			return 1
		}
		return 0
	})
	return out
}

// matches reports whether a join's protocols and metadata equal the member's.
func (m *member) matches(protocols []Protocol) bool {
	if len(m.protocols) != len(protocols) {
		return false
	}
	for i, p := range protocols {
		if m.protocols[i].Name != p.Name || !bytes.Equal(m.protocols[i].Metadata, p.Metadata) {
			return false
		}
	}
	return true
}

// expiresAt returns when the member's session expires; ok is false while a parked request keeps it alive.
func (m *member) expiresAt() (at time.Time, ok bool) {
	parked := m.join != 0 || m.sync != 0
	return m.deadline, !parked || m.isNew
}
