package harness

import (
	"context"
	"flag"
	"math/rand/v2"
	"sync"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/victim"
)

// CutSeed is the flag that replays the power cuts of a failed run.
var CutSeed = flag.Uint64("broker.cutseed", 0, "seed for the data that survives a power cut; 0: fixed, or fresh in a nightly run")

// CutDisk is an in-memory disk that loses power at its nth mutating operation. Later operations fail, and Survivor
// returns the surviving state, which must contain everything acknowledged.
type CutDisk struct {
	Inner *disk.Mem
	At    int                // n; guarded by step, and set by CutAt
	Off   context.CancelFunc // called when the power goes
	Rng   *rand.Rand         // chooses the unflushed data that survives

	mu    sync.RWMutex // write-locked while left is captured, so that no operation is in flight
	count int          // guarded by step
	step  sync.Mutex
	left  *disk.Mem // guarded by mu
}

// Around intercepts each operation.
func (d *CutDisk) Around(c *victim.Call, do func() error) error {
	switch c.Op {
	case "read", "size", "readdir", "open", "free", "lock", "map", "close":
		return d.alive(do)
	}
	d.step.Lock()
	d.count++
	now := d.count == d.At
	d.step.Unlock()
	if now {
		d.Cut()
		d.Off()
	}
	return d.alive(do)
}

// CutAt cuts the power at the nth mutating operation from now.
func (d *CutDisk) CutAt(n int) {
	d.step.Lock()
	defer d.step.Unlock()
	d.count, d.At = 0, n
}

// Steps returns the number of mutating operations since CutAt.
func (d *CutDisk) Steps() int {
	d.step.Lock()
	defer d.step.Unlock()
	return d.count
}

// Survivor returns the state that survived the power cut, or nil before it.
func (d *CutDisk) Survivor() *disk.Mem {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.left
}

// Cut cuts the power.
func (d *CutDisk) Cut() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.left == nil {
		d.left = d.Inner.Crash(d.Rng, []float64{0, 0.5, 1}[d.Rng.IntN(3)])
	}
}

func (d *CutDisk) alive(do func() error) error {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.left != nil {
		return ErrInjected
	}
	return do()
}

// Dead reports whether the power has been cut.
func (d *CutDisk) Dead() bool { return d.Survivor() != nil }
