package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// Admin serves the administrative group APIs for both protocols. It is safe for concurrent use.
type Admin struct {
	groups  *table
	offsets *Offsets
}

// Description is a classic group in a DescribeGroups response.
type Description struct {
	State        string // Kafka's state name; "Dead" if the group does not exist
	ProtocolType string
	Protocol     string // empty, like the members' Metadata, unless the group is Stable
	Members      []MemberDescription
}

// MemberDescription is a member in a Description. During a rebalance, Assignment is that of the previous generation,
// which the member may still be consuming. The byte slices are shared and read-only.
type MemberDescription struct {
	Identity
	ClientID, ClientHost string
	Metadata, Assignment []byte
}

// Describe describes a classic group. For a missing group or another type it returns a Dead group and ErrNotFound
// (DescribeGroups before v6 omits the error). Other errors: ErrNotAvailable.
func (a *Admin) Describe(id string) (Description, error) {
	dead := Description{State: Dead.String()}
	for {
		e, open := a.groups.find(id, false)
		switch {
		case !open:
			return dead, ErrNotAvailable
		case e == nil && a.offsets.Has(id):
			return Description{State: Empty.String()}, nil
		case e == nil:
			return dead, noGroup(ErrNotFound, id)
		case e.lockLive():
			defer e.mu.Unlock()
			if e.group.classic == nil {
				return dead, fmt.Errorf("%w: %q is a %s group", ErrNotFound, id, listed(&e.group).Type)
			}
			return e.group.classic.describe(), nil
		}
	}
}

func (g *Group) describe() Description {
	r := &g.rebalance
	d := Description{State: r.state.String(), ProtocolType: r.protocolType}
	stable := r.state == Stable
	if stable {
		d.Protocol = r.protocol
	}
	for _, m := range g.members.order {
		one := MemberDescription{Identity: m.Identity, ClientID: m.clientID, ClientHost: m.clientHost, Assignment: m.assignment}
		if stable {
			one.Metadata = m.metadata(r.protocol)
		}
		d.Members = append(d.Members, one)
	}
	return d
}

// ConsumerDescription is a group in a ConsumerGroupDescribe response, with the Image that resolves its topic IDs.
type ConsumerDescription struct {
	consumer.Description
	Image *consumer.Image
}

// ConsumerDescribe describes a consumer group. Errors: ErrNotFound, also for a classic group; ErrNotAvailable.
func (a *Admin) ConsumerDescribe(id string) (ConsumerDescription, error) {
	for {
		e, open := a.groups.find(id, false)
		switch {
		case !open:
			return ConsumerDescription{}, ErrNotAvailable
		case e == nil:
			return ConsumerDescription{}, noGroup(ErrNotFound, id)
		case e.lockLive():
			defer e.mu.Unlock()
			if e.group.consumer == nil {
				return ConsumerDescription{}, fmt.Errorf("%w: %q is not a consumer group", ErrNotFound, id)
			}
			return ConsumerDescription{e.group.consumer.Describe(), e.group.limits.image()}, nil
		}
	}
}

// Listed is a group in a ListGroups response.
type Listed struct {
	Group        string
	ProtocolType string
	State        string
	Type         string // "classic", "consumer" or "share"
}

// List returns the groups sorted by ID. states and types are optional, case-insensitive filters (KIP-518, KIP-848).
func (a *Admin) List(states, types []string) ([]Listed, error) {
	entries, open := a.groups.all()
	if !open {
		return nil, ErrNotAvailable
	}
	all := map[string]Listed{}
	for _, id := range a.offsets.Names() {
		all[id] = Listed{id, "", Empty.String(), "classic"}
	}
	for _, e := range entries {
		if e.lockLive() {
			all[e.group.id] = listed(&e.group)
			e.mu.Unlock()
		}
	}
	wanted := func(filter []string, v string) bool {
		return len(filter) == 0 || slices.ContainsFunc(filter, func(f string) bool { return strings.EqualFold(f, v) })
	}
	var out []Listed
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if l := all[id]; wanted(states, l.State) && wanted(types, l.Type) {
			out = append(out, l)
		}
	}
	return out, nil
}

func listed(g *core) Listed {
	if g.share != nil {
		return Listed{g.id, "share", g.state(), "share"}
	}
	if g.consumer != nil {
		return Listed{g.id, ConsumerType, g.state(), "consumer"}
	}
	return Listed{g.id, g.classic.rebalance.protocolType, g.state(), "classic"}
}

// Delete deletes a group and its offsets, and notifies w when the deletion is durable. If Delete returns an error, w is
// not called. Errors: ErrNotFound, ErrNotEmpty, ErrNotAvailable and engine errors.
func (a *Admin) Delete(id string, w partition.Waiter) error {
	for {
		e, open := a.groups.find(id, false)
		if open && e == nil && a.offsets.Has(id) {
			e, open = a.groups.find(id, true)
		}
		if !open {
			return ErrNotAvailable
		}
		if e == nil {
			return noGroup(ErrNotFound, id)
		}
		if e.lockLive() {
			err := e.delete(a.offsets, w)
			e.mu.Unlock()
			a.groups.remove(e)
			return err
		}
	}
}

// OffsetDelete deletes committed offsets and returns an error or nil per partition: ErrSubscribed if a member
// subscribes to the topic. It notifies w when the other deletions are durable, unless it returns an error. Errors:
// ErrNotFound; ErrNotEmpty if the group has non-consumer members; ErrNotAvailable and engine errors.
func (a *Admin) OffsetDelete(id string, all []TopicPartition, w partition.Waiter) ([]error, error) {
	for {
		e, open := a.groups.find(id, false)
		if !open {
			return nil, ErrNotAvailable
		}
		if e == nil && !a.offsets.Has(id) {
			return nil, noGroup(ErrNotFound, id)
		}
		switch {
		case e == nil:
			return make([]error, len(all)), a.offsets.drop(id, a.offsets.existing(id, all), nil, w)
		case e.lockLive():
			defer e.mu.Unlock()
			return a.offsetDeleteLocked(e, all, w)
		}
	}
}

func (a *Admin) offsetDeleteLocked(e *entry, all []TopicPartition, w partition.Waiter) ([]error, error) {
	if e.group.share != nil {
		return nil, fmt.Errorf("%w: %q is a share group, which has no committed offsets", ErrNotFound, e.group.id)
	}
	subscribed, known := e.group.subscription()
	if !known {
		return nil, fmt.Errorf("%w: %q has members whose subscriptions are unknown", ErrNotEmpty, e.group.id)
	}
	errs := make([]error, len(all))
	var free []TopicPartition
	for i, tp := range all {
		if subscribed(tp.Topic) {
			errs[i] = fmt.Errorf("%w: a member of %q subscribes to %q", ErrSubscribed, e.group.id, tp.Topic)
		} else {
			free = append(free, tp)
		}
	}
	return errs, a.offsets.drop(e.group.id, a.offsets.existing(e.group.id, free), nil, w)
}
