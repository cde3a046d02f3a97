package controller

import (
	"context"
	"errors"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// decideDemotions returns the current verdict and the previous one.
func (c *Controller) decideDemotions(i *meta.Image) (v, before decisions.Verdict) {
	c.reports.with(func(r *decisions.Reports, now time.Time) {
		v, before = r.Demotions(c.o.Policy, i, now), c.reports.verdict
		c.reports.verdict = v
	})
	return v, before
}

// SlowBroker returns the broker that this controller finds slow but may not demote, and why; or nil.
func (c *Controller) SlowBroker() (slow *decisions.Finding, obstacle string) {
	c.reports.mu.Lock()
	defer c.reports.mu.Unlock()
	if v := c.reports.verdict; !v.Demotes() {
		return v.Slow, v.Obstacle
	}
	return nil, ""
}

// updateDemotions demotes a slow broker, and promotes one that has recovered.
func (c *Controller) updateDemotions(ctx context.Context) {
	v, before := c.decideDemotions(c.o.Store.Image())
	if v.Slow != nil && !v.Demotes() && (before.Slow == nil || before.Slow.Broker != v.Slow.Broker || before.Slow.CPU != v.Slow.CPU) {
		message := "broker has a slow disk, but is not demoted"
		if v.Slow.CPU {
			message = "broker's flushes wait for a CPU, so it is not demoted; check its CPU limit and its machine's load"
		}
		c.o.Logger.Warn(message, append(findingArgs(v.Slow), "reason", v.Obstacle)...)
	}
	if !v.Demotes() && len(v.Promote) == 0 {
		return
	}
	timeout, cancel := context.WithTimeout(ctx, c.o.Session)
	defer cancel()
	err := c.o.Store.Decide(timeout, func(i *meta.Image) ([]meta.Change, error) {
		v, _ = c.decideDemotions(i)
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
