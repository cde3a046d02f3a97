package controller

import (
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

// reports adds a lock and a clock to decisions.Reports.
type reports struct {
	mu      sync.Mutex
	core    *decisions.Reports
	verdict decisions.Verdict // the last one about demotions
}

// with calls f under the lock.
func (r *reports) with(f func(core *decisions.Reports, now time.Time)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(r.core, time.Now())
}

func (r *reports) at(i *meta.Image) (c decisions.Conditions) {
	r.with(func(core *decisions.Reports, now time.Time) { c = core.At(i, now) })
	return c
}

// standBy records that this broker is not the controller.
func (r *reports) standBy() {
	r.with(func(core *decisions.Reports, now time.Time) {
		core.Standby(now)
		r.verdict = decisions.Verdict{}
	})
}

// Reported returns what the brokers have reported to this controller.
func (c *Controller) Reported() decisions.Conditions { return c.reports.at(c.o.Store.Image()) }

// policy returns the Policy with the current reports.
func (c *Controller) policy() decisions.Policy {
	p := c.o.Policy
	p.Reported = c.Reported()
	return p
}

// addReport records a broker's report, and logs what is new in it.
func (c *Controller) addReport(s rpc.BrokerState) {
	var exhausted, corrupt bool
	c.reports.with(func(r *decisions.Reports, now time.Time) {
		exhausted, corrupt = r.Add(c.o.Store.Image(), s.Node, s.Report(), now)
	})
	if exhausted {
		c.o.Logger.Warn("broker is out of disk space or file descriptors; moving its leadership to healthy replicas", "broker", s.Node)
	}
	if corrupt {
		c.o.Logger.Warn("broker has corrupt replicas; a reassignment keeps its old replicas until a new one is intact",
			"broker", s.Node, "partitions", len(s.Corrupt))
	}
}

func (c *Controller) addVerifications(all rpc.Verifications) {
	c.reports.with(func(r *decisions.Reports, now time.Time) {
		for _, v := range all {
			r.AddVerified(v.Leadership(), v.Brokers, now)
		}
	})
}
