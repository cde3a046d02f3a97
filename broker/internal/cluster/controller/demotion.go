package controller

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

// outliers adds a lock and a clock to decisions.Outliers. The demotion itself is in the metadata, so a new controller loses
// only the evidence.
type outliers struct {
	mu      sync.Mutex
	core    decisions.Outliers
	verdict decisions.Verdict // the last one
}

func (o *outliers) observe(i *meta.Image, s rpc.BrokerState) {
	if s.Flushes == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.core.Observe(i, s.Node, decisions.Flushes(*s.Flushes), time.Now())
}

// decide returns the current verdict and the previous one.
func (o *outliers) decide(r decisions.Policy, i *meta.Image) (now, before decisions.Verdict) {
	o.mu.Lock()
	defer o.mu.Unlock()
	before, o.verdict = o.verdict, o.core.Decide(r, i, time.Now())
	return o.verdict, before
}

// standBy drops the evidence, because this broker is not the controller and misses reports.
func (o *outliers) standBy() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.core, o.verdict = decisions.Outliers{Session: o.core.Session}, decisions.Verdict{}
}

// SlowBroker returns the broker that this controller finds slow but may not demote, and why; or nil.
func (c *Controller) SlowBroker() (slow *decisions.Finding, obstacle string) {
	c.outliers.mu.Lock()
	defer c.outliers.mu.Unlock()
	if v := c.outliers.verdict; !v.Demotes() {
		return v.Slow, v.Obstacle
	}
	return nil, ""
}

// updateDemotions demotes a slow broker, and promotes one that has recovered.
func (c *Controller) updateDemotions(ctx context.Context) {
	v, before := c.outliers.decide(c.o.Policy, c.o.Store.Image())
	if v.Slow != nil && !v.Demotes() && (before.Slow == nil || before.Slow.Broker != v.Slow.Broker) {
		c.o.Logger.Warn("broker has a slow disk, but is not demoted", append(findingArgs(v.Slow), "reason", v.Obstacle)...)
	}
	if !v.Demotes() && len(v.Promote) == 0 {
		return
	}
	timeout, cancel := context.WithTimeout(ctx, c.o.Session)
	defer cancel()
	err := c.o.Store.Decide(timeout, func(i *meta.Image) ([]meta.Change, error) {
		v, _ = c.outliers.decide(c.o.Policy, i)
		return v.Changes(i), nil
	})
	if err != nil && !errors.Is(err, meta.ErrNotController) && ctx.Err() == nil {
		c.o.Logger.Warn("the controller could not commit a demotion or promotion", "err", err)
	}
	for _, id := range v.Promote {
		c.audit(err, "broker promoted by the autopilot", "broker", id, "reason", v.Reason)
	}
	if v.Demotes() {
		if err == nil {
			c.o.Logger.Warn("demoted broker: its disk is slow; check dmesg and iostat -x 1 there", findingArgs(v.Slow)...)
		}
		c.audit(err, "broker demoted by the autopilot", findingArgs(v.Slow)...)
	}
}

func findingArgs(f *decisions.Finding) []any {
	return []any{"broker", f.Broker, "flush_latency", f.Latency.Round(time.Millisecond), "others", f.Others.Round(10 * time.Microsecond)}
}
