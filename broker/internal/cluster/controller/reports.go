package controller

import (
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

// reports holds each broker's latest word on its disk, its corrupt replicas and its descriptors. Like exhaustion it is in
// memory only, and a broker repeats it for as long as there is anything to report.
type reports struct {
	now func() time.Time

	mu      sync.Mutex
	latest  map[int32]report
	standby time.Time // when this broker last was not the controller
}

type report struct {
	at       time.Time
	stalled  bool
	overflow int
	corrupt  map[decisions.Partition]bool
}

// Overflow is meta.Overflow, by the reports to this controller.
func (c *Controller) Overflow(broker int32) int { return c.reports.overflow(broker) }

// standBy records that this broker is not the controller, and so misses reports.
func (r *reports) standBy() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.standby = r.now()
}

// add replaces a broker's report, and returns whether corrupt replicas are news.
func (r *reports) add(s rpc.BrokerState) (newlyCorrupt bool) {
	corrupt := map[decisions.Partition]bool{}
	for _, p := range s.Corrupt {
		corrupt[decisions.Partition(p)] = true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	newlyCorrupt = len(corrupt) > 0 && len(r.current(s.Node).corrupt) == 0
	r.latest[s.Node] = report{r.now(), !s.Ready && !s.Leave, s.Overflow, corrupt}
	return newlyCorrupt
}

// current returns a broker's report, or the zero value if it has none or that has expired. The caller holds mu.
func (r *reports) current(broker int32) report {
	if latest := r.latest[broker]; r.now().Sub(latest.at) < reportLifetime {
		return latest
	}
	return report{}
}

func (r *reports) overflow(broker int32) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current(broker).overflow
}

// stalled is decisions.Policy.Stalled.
func (r *reports) stalled(broker int32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current(broker).stalled
}

// integrity is decisions.Policy.Integrity.
func (r *reports) integrity(broker int32, p decisions.Partition) decisions.Integrity {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch current := r.current(broker); {
	case current.corrupt[p], len(current.corrupt) >= rpc.MaxCorrupt:
		return decisions.Corrupt
	case current.at.Before(r.standby) && r.now().Sub(r.standby) < reportLifetime:
		return decisions.Unreported
	}
	return decisions.Intact
}
