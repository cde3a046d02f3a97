package txn

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/pattern"
)

// Description is one transactional ID in a DescribeTransactions response.
type Description struct {
	Producer
	State      State
	TimeoutMs  int32
	StartedMs  int64            // NoTime before the first transaction
	Partitions []TopicPartition // sorted; read-only
}

// Describe (key 65) describes one ID. Errors: ErrInvalidRequest, ErrNotFound, ErrNotAvailable.
func (c *Coordinator) Describe(id string) (Description, error) {
	c.mu.Lock()
	e, d, open := c.txns[id], c.idle[id], !c.closed
	c.mu.Unlock()
	switch {
	case !open:
		return Description{}, ErrNotAvailable
	case id == "":
		return Description{}, fmt.Errorf("%w: empty transactional ID", ErrInvalidRequest)
	}
	m, ok := e.meta()
	if d != nil {
		m, ok = d.meta(), true
	}
	if ok {
		return Description{m.Producer, m.State, m.TimeoutMs, m.StartedMs, m.Partitions}, nil
	}
	return Description{}, fmt.Errorf("%w: %q", ErrNotFound, id)
}

// meta returns the entry's durable state. e may be nil.
func (e *entry) meta() (m Meta, ok bool) {
	if e == nil {
		return m, false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.t.Meta()
}

// Filter selects the IDs that List returns. An empty field matches every ID.
type Filter struct {
	States        []string
	ProducerIDs   []batch.ProducerID
	MinDurationMs int64  // match transactions that began more than this long ago; negative matches all (version 1)
	Pattern       string // a regular expression that must match the whole ID (version 2)
	Allowed       func(id string) bool
	Max           int // List stops at this many IDs, to bound its memory
}

// Listed is one transactional ID in a ListTransactions response.
type Listed struct {
	ID         string
	ProducerID batch.ProducerID
	State      State
}

// List (key 66) returns the sorted IDs that match f, and the unknown names in f.States. Errors: ErrPattern,
// ErrNotAvailable.
func (c *Coordinator) List(f Filter) (all []Listed, unknown []string, err error) {
	return List([]*Coordinator{c}, f)
}

// List merges the listings of several coordinators.
func List(coordinators []*Coordinator, f Filter) (all []Listed, unknown []string, err error) {
	var states []State
	for _, name := range f.States {
		if s, ok := ParseState(name); ok {
			states = append(states, s)
		} else {
			unknown = append(unknown, name)
		}
	}
	var re *regexp.Regexp
	if f.Pattern != "" {
		p, err := pattern.Parse(f.Pattern, pattern.MaxBytes)
		if err == nil {
			re, err = p.CompileWhole()
		}
		if err != nil {
			return nil, nil, fmt.Errorf("%w: %v", ErrPattern, err)
		}
	}
	for _, c := range coordinators {
		c.mu.Lock()
		closed := c.closed
		entries := slices.Collect(maps.Values(c.txns))
		idle := make([]namedIdleID, 0, len(c.idle))
		for id, d := range c.idle {
			idle = append(idle, namedIdleID{id, d})
		}
		c.mu.Unlock()
		if closed {
			return nil, nil, ErrNotAvailable
		}
		nowMs := c.opts.Clock.Stamp().UnixMilli()
		add := func(id string, m Meta) {
			switch {
			case f.Max > 0 && len(all) == f.Max:
			case len(f.States) > 0 && !slices.Contains(states, m.State):
			case len(f.ProducerIDs) > 0 && !slices.Contains(f.ProducerIDs, m.ID):
			case f.MinDurationMs >= 0 && (m.StartedMs == NoTime || nowMs-m.StartedMs <= f.MinDurationMs):
			case re != nil && !re.MatchString(id):
			case f.Allowed != nil && !f.Allowed(id):
			default:
				all = append(all, Listed{id, m.ID, m.State})
			}
		}
		for _, e := range entries {
			if m, ok := e.meta(); ok {
				add(e.id, m)
			}
		}
		for _, d := range idle {
			add(d.id, d.meta())
		}
	}
	slices.SortFunc(all, func(a, b Listed) int {
		return cmp.Or(strings.Compare(a.ID, b.ID), cmp.Compare(a.ProducerID, b.ProducerID))
	})
	return all, unknown, nil
}
