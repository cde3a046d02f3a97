package measure

import (
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// Clocks holds a scenario's two views of one monotonic clock.
type Clocks struct {
	Epoch   *pace.Wall    // zero is before the first client opens
	Load    *pace.Wall    // zero is the start of the first stage; nil until Start
	ZeroNs  atomic.Int64  // Load's zero in Unix nanoseconds, for consumers, which start earlier
	Started chan struct{} // closed when the load starts
	Agreed  time.Time     // the common start time of a distributed run; zero otherwise
}

// NewClocks starts the epoch clock.
func NewClocks() *Clocks { return &Clocks{Epoch: pace.NewWall(), Started: make(chan struct{})} }

// NowNs returns the current time in Unix nanoseconds, as written into record stamps.
func (c *Clocks) NowNs() int64 { return c.Epoch.Unix(c.Epoch.Now()) }

// Elapsed returns the time since the first record was due. ok is false until that time is known.
func (c *Clocks) Elapsed() (t time.Duration, ok bool) {
	zero := c.ZeroNs.Load()
	if zero == 0 {
		return 0, false
	}
	return time.Duration(c.NowNs() - zero), true
}

// Start starts the load clock. In a distributed run, its zero is the agreed start time plus after.
func (c *Clocks) Start(after time.Duration) {
	c.Load = c.Epoch.Restart()
	if !c.Agreed.IsZero() {
		c.Load = pace.NewWallAt(c.Agreed.Add(after))
	}
	c.ZeroNs.Store(c.Load.Unix(0))
}
