package group

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// table holds a Coordinator's groups by ID.
type table struct {
	limits *Limits
	shares sync.Map // the keys are the entries of share groups

	mu     sync.Mutex
	byID   map[string]*entry
	closed bool
}

// find returns a group, or nil if it does not exist and create is false. open is false once the Coordinator is closed.
func (t *table) find(id string, create bool) (e *entry, open bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e = t.byID[id]
	if e == nil && create && !t.closed {
		e = newEntry(core{id: id, limits: t.limits, classic: New(*t.limits)})
		t.byID[id] = e
	}
	return e, !t.closed
}

// add inserts a loaded group.
func (t *table) add(e *entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.byID[e.group.id] = e
}

// all returns all groups.
func (t *table) all() (entries []*entry, open bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.byID)), !t.closed
}

// close empties the table and returns its groups.
func (t *table) close() map[string]*entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	all := t.byID
	t.byID = map[string]*entry{}
	return all
}

// remove drops the entry if its group has been deleted.
func (t *table) remove(e *entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.deleted && t.byID[e.group.id] == e {
		t.shares.Delete(e)
		delete(t.byID, e.group.id)
		e.charge()
	}
}

// discard drops a group that never had a generation, so that arbitrary client-chosen IDs do not accumulate.
func (t *table) discard(e *entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e.mu.Lock()
	defer e.mu.Unlock()
	g := e.group.classic
	if len(e.unsaved) > 0 || t.byID[e.group.id] != e || g == nil {
		return
	}
	g.Step(time.Now(), Discard{})
	if g.State() == Dead {
		e.deleted = true
		delete(t.byID, e.group.id)
		e.charge()
	}
}
