package group

import (
	"bytes"
	"fmt"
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

// memberSet holds a classic group's members, leader and pending member IDs.
type memberSet struct {
	byID    map[string]*member
	order   []*member            // in join order, for determinism
	static  map[string]*member   // by group.instance.id
	pending map[string]time.Time // member IDs issued under KIP-394 and not yet used, with their expiry
	leader  string               // empty only if there are no members
}

func newMemberSet() *memberSet {
	return &memberSet{byID: map[string]*member{}, static: map[string]*member{}, pending: map[string]time.Time{}}
}

func (r *memberSet) add(m *member) {
	r.byID[m.Member] = m
	r.order = append(r.order, m)
	if m.Instance != "" {
		r.static[m.Instance] = m
	}
	if r.leader == "" {
		r.leader = m.Member
	}
}

func (r *memberSet) remove(m *member) {
	delete(r.byID, m.Member)
	r.order = slices.DeleteFunc(r.order, func(other *member) bool { return other == m })
	if m.Instance != "" && r.static[m.Instance] == m {
		delete(r.static, m.Instance)
	}
	if r.leader == m.Member {
		r.leader = ""
		if len(r.order) > 0 {
			r.leader = r.order[0].Member
		}
	}
}

// rename changes a member's ID and keeps its position.
func (r *memberSet) rename(m *member, id string) {
	delete(r.byID, m.Member)
	if r.leader == m.Member {
		r.leader = id
	}
	m.Member = id
	r.byID[id] = m
}

// lookup finds a member and verifies its instance ID.
func (r *memberSet) lookup(ident Identity) (*member, error) {
	if ident.Instance != "" {
		m, ok := r.static[ident.Instance]
		if !ok {
			return nil, fmt.Errorf("%w: no static member %q", ErrUnknownMember, ident.Instance)
		}
		if m.Member != ident.Member {
			return nil, fmt.Errorf("%w: instance %q belongs to member %q, not %q", ErrFencedInstance, ident.Instance,
				m.Member, ident.Member)
		}
	}
	m, ok := r.byID[ident.Member]
	if !ok {
		return nil, fmt.Errorf("%w: %q", ErrUnknownMember, ident.Member)
	}
	return m, nil
}

// deadline returns the earliest expiry of a session or a pending member ID; ok is false if there is none.
func (r *memberSet) deadline() (at time.Time, ok bool) {
	sooner := func(t time.Time) {
		if !ok || t.Before(at) {
			at, ok = t, true
		}
	}
	for _, t := range r.pending {
		sooner(t)
	}
	for _, m := range r.order {
		if t, counts := m.expiresAt(); counts {
			sooner(t)
		}
	}
	return at, ok
}

// expirePending drops the pending member IDs that were not used in time.
func (r *memberSet) expirePending(now time.Time) {
	for id, t := range r.pending {
		if !t.After(now) {
			delete(r.pending, id)
		}
	}
}

// awaitingJoin counts the members whose join is parked.
func (r *memberSet) awaitingJoin() int {
	n := 0
	for _, m := range r.order {
		if m.join != 0 {
			n++
		}
	}
	return n
}

// allJoined reports whether every member has rejoined and no member ID is pending.
func (r *memberSet) allJoined() bool { return len(r.pending) == 0 && r.awaitingJoin() == len(r.order) }

// rebalanceTimeout returns the largest rebalance timeout of any member.
func (r *memberSet) rebalanceTimeout() time.Duration {
	var d time.Duration
	for _, m := range r.order {
		d = max(d, m.rebalanceTimeout)
	}
	return d
}

// electLeader keeps the leader if it has rejoined, and otherwise picks the first member that has.
func (r *memberSet) electLeader() bool {
	if m := r.byID[r.leader]; m != nil && m.join != 0 {
		return true
	}
	for _, m := range r.order {
		if m.join != 0 {
			r.leader = m.Member
			return true
		}
	}
	return false
}

// allSupport reports whether every member other than except supports the protocol.
func (r *memberSet) allSupport(protocol, except string) bool {
	for _, m := range r.order {
		if m.Member != except && !m.supports(protocol) {
			return false
		}
	}
	return true
}

// selectProtocol has each member vote for its most preferred protocol that all support. The leader's preference breaks
// ties.
func (r *memberSet) selectProtocol() string {
	votes := map[string]int{}
	for _, m := range r.order {
		for _, p := range m.protocols {
			if r.allSupport(p.Name, "") {
				votes[p.Name]++
				break
			}
		}
	}
	best := ""
	for _, p := range r.byID[r.leader].protocols {
		if n := votes[p.Name]; n > 0 && (best == "" || n > votes[best]) {
			best = p.Name
		}
	}
	return best
}
