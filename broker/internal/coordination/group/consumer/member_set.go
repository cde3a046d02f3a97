package consumer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// memberSet holds a group's members and validates joins.
type memberSet struct {
	maxSize int
	byID    map[string]*Member
	static  map[string]*Member // by instance ID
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
	delete(r.byID, m.id)
	if m.instance != "" {
		delete(r.static, m.instance)
	}
}

func (r *memberSet) rename(m *Member, id string) {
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
		if votes[name]++; votes[name] > votes[best] {
			best = name
		}
	}
	return best
}
