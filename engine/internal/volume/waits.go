package volume

import (
	"time"

	"github.com/streambus/streambus/engine/internal/lock"
)

// Waits tracks the appends that are waiting for the disk. The zero value is ready to use.
type Waits struct {
	mu    lock.Mutex
	last  uint64
	since map[uint64]time.Time
}

// Begin records that an append is waiting, until done is called.
func (d *Waits) Begin() (done func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.since == nil {
		d.since = map[uint64]time.Time{}
	}
	d.last++
	n := d.last
	d.since[n] = time.Now()
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.since, n)
	}
}

// Oldest returns the duration of the longest current wait, or 0 if there is none.
func (d *Waits) Oldest() (longest time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, at := range d.since {
		longest = max(longest, time.Since(at))
	}
	return longest
}
