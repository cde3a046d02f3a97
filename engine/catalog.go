package engine

import (
	"fmt"
	"maps"
	"slices"

	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/recovery"
)

// catalog is the set of all logs in the data directory, open or not. Recovery fills it, OpenLog (log_open.go) and Drop
// (log_drop.go) change it, and each checkpoint records it.
type catalog struct {
	// mu guards all fields. It is taken before Log.mu.
	mu lock.Mutex

	// logs holds the open logs, by name.
	logs map[string]*Log
	// known holds the state of every log, by ID. For an open log, only ID and Name are current.
	known map[uint64]commit.LogState
	// ids maps the name of each log in known to its ID.
	ids map[string]uint64
	// corrupt holds the error of each log that recovery found corrupt, by ID.
	corrupt map[uint64]error
	// orphans holds the names of the directories that belong to no log.
	orphans map[string]bool
	// drops holds the logs that are being dropped, by ID.
	drops map[uint64]*drop
	// nextLog is the ID of the next new log.
	nextLog uint64
	closed  bool
}

// newCatalog returns the catalog of the logs that remain once a recovery plan is applied.
func newCatalog(p *recovery.Plan) *catalog {
	c := &catalog{
		logs: map[string]*Log{}, known: map[uint64]commit.LogState{}, ids: map[string]uint64{}, corrupt: map[uint64]error{},
		orphans: map[string]bool{}, nextLog: p.NextLog, drops: map[uint64]*drop{},
	}
	for _, l := range p.Logs {
		if l.Verdict == recovery.Remove {
			continue
		}
		c.known[l.State.ID] = l.State
		c.ids[l.State.Name] = l.State.ID
		if l.Err != nil {
			c.corrupt[l.State.ID] = l.Err
		}
	}
	for name := range p.Ignored {
		c.orphans[name] = true
	}
	return c
}

// lookUp finds a log that is about to be opened, and fails if that is open already or corrupt. If earlier is true, the
// caller knows that the log existed in an earlier run. An unknown name then goes to a log that has lost its own, and
// adopted reports that.
func (c *catalog) lookUp(name string, earlier bool) (s commit.LogState, exists, adopted bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return s, false, false, ErrClosed
	}
	if c.logs[name] != nil {
		return s, false, false, fmt.Errorf("log %s is already open", name)
	}

	s, exists = c.find(name)
	if !exists && earlier {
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
			c.known[id] = s
			c.ids[name] = id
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

// put records that a log exists. Checkpoints record s as its state while it is not open.
func (c *catalog) put(s commit.LogState) {
	c.mu.Lock()
	c.known[s.ID] = s
	c.ids[s.Name] = s.ID
	c.mu.Unlock()
}

// names lists the logs, sorted.
func (c *catalog) names() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make([]string, 0, len(c.known))
	for _, s := range c.known {
		// A log whose name was lost with its directory has none until adopt assigns one.
		if s.Name != "" {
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

	// The checkpoint may omit a dropped log whose directory still exists. Replay must then reach the log's Drop entry, so
	// that recovery removes the directory.
	for _, d := range c.drops {
		p.LSN = min(p.LSN, d.replayFrom)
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
	first = !c.closed
	c.closed = true
	c.mu.Unlock()
	return c.open(), first
}
