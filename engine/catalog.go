package engine

import (
	"fmt"
	"maps"
	"slices"

	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/recovery"
)

// catalog is the set of logs. Lock order: catalog.mu before Log.mu.
type catalog struct {
	mu      lock.Mutex
	logs    map[string]*Log            // open logs, by name
	known   map[uint64]commit.LogState // all logs; for an open log only ID and Name are current
	ids     map[string]uint64          // of known, by name
	corrupt map[uint64]error           // logs that recovery found corrupt
	orphans map[string]bool            // directories that belong to no log
	nextLog uint64
	drops   map[uint64]*drop // being removed
	closed  bool
}

func newCatalog(p *recovery.Plan) *catalog {
	c := &catalog{
		logs: map[string]*Log{}, known: map[uint64]commit.LogState{}, ids: map[string]uint64{}, corrupt: map[uint64]error{},
		orphans: map[string]bool{}, nextLog: p.NextLog, drops: map[uint64]*drop{},
	}
	for _, l := range p.Logs {
		if l.Verdict == recovery.Remove {
			continue
		}
		c.known[l.State.ID], c.ids[l.State.Name] = l.State, l.State.ID
		if l.Err != nil {
			c.corrupt[l.State.ID] = l.Err
		}
	}
	for name := range p.Ignored {
		c.orphans[name] = true
	}
	return c
}

// lookUp finds a log that is about to be opened. earlier means that it existed in an earlier run, and may have lost its
// name along with its directory.
func (c *catalog) lookUp(name string, earlier bool) (s commit.LogState, exists, adopted bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return s, false, false, ErrClosed
	}
	if c.logs[name] != nil {
		return s, false, false, fmt.Errorf("log %s is already open", name)
	}
	if s, exists = c.find(name); !exists && earlier {
		s, exists = c.adopt(name)
		adopted = exists
	}
	if exists {
		err = c.corrupt[s.ID]
	}
	return s, exists, adopted, err
}

// find looks up a log by name. The caller holds mu.
func (c *catalog) find(name string) (s commit.LogState, exists bool) {
	id, exists := c.ids[name]
	if !exists {
		return s, false
	}
	return c.known[id], true
}

// adopt assigns name to a log whose name was lost with its directory. If there are several, any will do, since none has
// a directory. The caller holds mu.
func (c *catalog) adopt(name string) (s commit.LogState, found bool) {
	for id, s := range c.known {
		if s.Name == "" {
			s.Name = name
			c.known[id], c.ids[name] = s, id
			return s, true
		}
	}
	return s, false
}

// newID returns the ID for a new log.
func (c *catalog) newID() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nextLog++
	return c.nextLog - 1
}

// put records that a log exists, with its state while it is not open.
func (c *catalog) put(s commit.LogState) {
	c.mu.Lock()
	c.known[s.ID], c.ids[s.Name] = s, s.ID
	c.mu.Unlock()
}

// names lists the logs, sorted.
func (c *catalog) names() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make([]string, 0, len(c.known))
	for _, s := range c.known {
		if s.Name != "" { // otherwise the name was lost with the directory (adopt)
			out = append(out, s.Name)
		}
	}
	slices.Sort(out)
	return out
}

// open lists the open logs.
func (c *catalog) open() []*Log {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.logs))
}

// capture adds every log's state to a checkpoint, and returns the work that it requires. No log is dropped or opened
// meanwhile.
func (c *catalog) capture(p *commit.Checkpoint, clean bool) (work []checkpointWork) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.NextLog = c.nextLog
	for _, d := range c.drops {
		p.LSN = min(p.LSN, d.at)
	}
	snapshots := snapshotBudget{all: clean}
	for id, s := range c.known {
		if l := c.logs[s.Name]; l != nil && l.id == id {
			var d checkpointWork
			s, d = l.ckpt.capture(&snapshots)
			work = append(work, d)
		}
		p.Logs = append(p.Logs, s)
	}
	return work
}

// captureLog is capture for one log. ok is false if the log is no longer open.
func (c *catalog) captureLog(l *Log) (s commit.LogState, work checkpointWork, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.known[l.id]; !known || c.logs[l.name] != l {
		return s, work, false
	}
	s, work = l.ckpt.capture(new(snapshotBudget))
	return s, work, true
}

// close rejects new logs and returns the open ones. first is false on later calls.
func (c *catalog) close() (logs []*Log, first bool) {
	c.mu.Lock()
	first, c.closed = !c.closed, true
	c.mu.Unlock()
	return c.open(), first
}
