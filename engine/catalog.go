package engine

import (
	"fmt"
	"maps"
	"slices"

	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/recovery"
)

// catalog is which logs there are. Its lock may be held when a log's is taken, and not the other way round.
type catalog struct {
	mu        lock.Mutex
	logs      map[string]*Log            // open ones, by name
	known     map[uint64]commit.LogState // all logs that exist; of open ones only ID and Name count
	ids       map[string]uint64          // of known, by name
	damaged   map[uint64]error           // logs that recovery found damaged
	strangers map[string]bool            // folders that are no log's
	nextLog   uint64
	drops     map[uint64]*drop // being removed
	closed    bool
}

func newCatalog(r *recovery.Result) *catalog {
	c := &catalog{
		logs: map[string]*Log{}, known: r.Logs, ids: map[string]uint64{}, damaged: r.Corrupt, strangers: r.Orphans, nextLog: r.NextLog, drops: map[uint64]*drop{},
	}
	for id, s := range c.known {
		c.ids[s.Name] = id
	}
	return c
}

// names lists the logs, sorted.
func (c *catalog) names() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make([]string, 0, len(c.known))
	for _, s := range c.known {
		if s.Name != "" { // else it is lost with its folder (adopt)
			out = append(out, s.Name)
		}
	}
	slices.Sort(out)
	return out
}

// find looks a log up by its name. Callers hold mu.
func (c *catalog) find(name string) (s commit.LogState, exists bool) {
	id, exists := c.ids[name]
	if !exists {
		return s, false
	}
	return c.known[id], true
}

// lookUp finds a log that is to be opened. earlier: it was made in an earlier life, and may have lost its name with its folder.
func (c *catalog) lookUp(name string, earlier bool) (s commit.LogState, exists, adopted bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return s, false, false, ErrClosed
	}
	if c.logs[name] != nil {
		return s, false, false, fmt.Errorf("log %s is open already", name)
	}
	if s, exists = c.find(name); !exists && earlier {
		s, exists = c.adopt(name)
		adopted = exists
	}
	if exists {
		err = c.damaged[s.ID]
	}
	return s, exists, adopted, err
}

// adopt gives a log that was made in an earlier life, and is not there, the identity of one whose name is lost with its folder. Which of
// several it was cannot be told, nor need it be: none has a folder. Callers hold mu.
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

// know says that a log exists, and how it is while it is not open.
func (c *catalog) know(s commit.LogState) {
	c.mu.Lock()
	c.known[s.ID], c.ids[s.Name] = s, s.ID
	c.mu.Unlock()
}

// fresh gives the id of a log that is made now.
func (c *catalog) fresh() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nextLog++
	return c.nextLog - 1
}

// open lists the open logs.
func (c *catalog) open() []*Log {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.logs))
}

// close keeps new logs out, and gives those that are open; not the second time.
func (c *catalog) close() (logs []*Log, first bool) {
	c.mu.Lock()
	first, c.closed = !c.closed, true
	c.mu.Unlock()
	return c.open(), first
}

// speak has all logs say for a checkpoint how they are, and what is due for that. None is dropped or opened meanwhile.
func (c *catalog) speak(p *commit.Checkpoint, clean bool) (work []due) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p.NextLog = c.nextLog
	for _, d := range c.drops {
		p.LSN = min(p.LSN, d.at)
	}
	for id, s := range c.known {
		if l := c.logs[s.Name]; l != nil && l.id == id {
			var d due
			s, d = l.account.speak(clean)
			work = append(work, d)
		}
		p.Logs = append(p.Logs, s)
	}
	return work
}
