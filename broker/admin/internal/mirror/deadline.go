package mirror

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// These end a forced cutover's attempt to catch up.
var (
	errSourceSlow = errors.New("the source has not delivered everything and become idle within --timeout")
	errTargetSlow = errors.New("the target was too slow to store the source's last records, which `streambus mirror reverse` saves")
)

// maxExtensions is how many more timeouts a slow target gets.
const maxExtensions = 2

// waitMeter measures for how long a cluster has had a request outstanding, or has been unreachable.
type waitMeter struct {
	mu          sync.Mutex
	outstanding int
	failed      bool // the last request got no response
	changed     time.Time
	total       time.Duration
}

// update makes a change, and returns the total.
func (w *waitMeter) update(change func()) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if w.outstanding > 0 || w.failed {
		w.total += now.Sub(w.changed)
	}
	w.changed = now
	change()
	return w.total
}

func (w *waitMeter) begin() { w.update(func() { w.outstanding++ }) }
func (w *waitMeter) end(err error) {
	w.update(func() { w.outstanding, w.failed = w.outstanding-1, err != nil })
}
func (w *waitMeter) read() time.Duration { return w.update(func() {}) }

// fault is the target's failure to store a partition's records. A log that reaches offset end has got them since.
type fault struct {
	end int64
	err error
}

// deadline limits for how long a forced cutover waits for the source, and is the one record of the target's faults. The target
// answers for the writes that it fails, and for any backlog if the timeout was mostly spent on it.
type deadline struct {
	source, target *Cluster
	rows           func() []Row
	expire         func(cause error)

	mu         sync.Mutex
	timer      *time.Timer
	waited     time.Duration // for the target, when the timer was set
	extensions int
	faults     map[partitionID]fault
}

// restart begins a new timeout.
func (d *deadline) restart() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.set()
}

func (d *deadline) set() {
	d.waited = d.target.waits.read()
	if d.timer == nil {
		d.timer = time.AfterFunc(d.source.Timeout, d.check)
	} else {
		d.timer.Reset(d.source.Timeout)
	}
}

func (d *deadline) check() {
	d.mu.Lock()
	defer d.mu.Unlock()
	rows := d.rows()
	backlog := rows == nil || slices.ContainsFunc(rows, func(r Row) bool {
		return r.CaughtUp.IsZero() && !permanent(r.Err) && !d.source.caused(r.Err)
	})
	switch {
	case !backlog || d.extensions == 0 && d.target.waits.read()-d.waited < d.source.Timeout/2:
		d.expire(errSourceSlow)
	case d.extensions == maxExtensions:
		d.expire(errTargetSlow)
	default:
		d.extensions++
		d.set()
	}
}

// watch returns a sink that records the failures of another. Its writes end with ctx, not with their stream: if the
// deadline for the source canceled them, a target that hangs would look like a source that is busy.
func (d *deadline) watch(ctx context.Context, write sink) sink {
	return func(_ context.Context, deliveries []delivery) map[partitionID]error {
		failures := write(ctx, deliveries)
		d.mu.Lock()
		defer d.mu.Unlock()
		for _, x := range deliveries {
			id := x.source.partitionID
			switch err := failures[id]; {
			case err == nil:
			case !errors.Is(err, kerr.OutOfOrderSequenceNumber):
				d.faults[id] = fault{x.chunk.next, err}
			case d.faults[id].end <= x.targetEnd: // another mirror was first, perhaps with fewer records
				d.faults[id] = fault{x.targetEnd + 1, err}
			}
		}
		return failures
	}
}
