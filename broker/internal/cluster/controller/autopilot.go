package controller

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/internal/sleep"
)

// autopilot is what the goroutine of runAutopilot shares with others.
type autopilot struct {
	mu        sync.Mutex
	status    decisions.Status // the zero value on a broker that is not the controller
	cancelled time.Time
	handover  decisions.Handover
}

// Autopilot returns what the autopilot is doing. The State is empty unless this broker is the controller.
func (c *Controller) Autopilot() decisions.Status {
	c.autopilot.mu.Lock()
	defer c.autopilot.mu.Unlock()
	return c.autopilot.status
}

// pause records that an administrator cancels a reassignment.
func (a *autopilot) pause() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.cancelled = time.Now()
}

func (a *autopilot) lastCancelled() time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.cancelled
}

// runAutopilot runs a decisions.Autopilot for each term in which this broker leads the quorum, until ctx ends. It has a
// goroutine of its own, because fencing must not wait for a plan.
func (c *Controller) runAutopilot(ctx context.Context) {
	if c.o.Policy.Autopilot == nil {
		return
	}
	interval := min(c.o.Session/3, time.Second)
	for sleep.For(ctx, interval) == nil {
		if state := c.peers.Quorum().State(); state.Leads {
			c.runAutopilotTerm(ctx, state.Term, interval)
			c.setAutopilotStatus(decisions.Status{})
		}
	}
}

func (c *Controller) runAutopilotTerm(ctx context.Context, term uint64, interval time.Duration) {
	var core decisions.Autopilot
	var disks map[int32]decisions.Disk
	var asked, shared time.Time
	for _, h := range c.exchangeClocks(ctx, rpc.Handover{}) {
		core.Resume(h.Decisions())
	}
	observe := func() decisions.Observation {
		return decisions.Observation{Image: c.o.Store.Image(), Now: time.Now(), Disks: disks, Cancelled: c.autopilot.lastCancelled()}
	}
	for pause := time.Duration(0); sleep.For(ctx, pause) == nil; {
		if state := c.peers.Quorum().State(); !state.Leads || state.Term != term {
			return
		}
		period := min(c.o.Policy.Autopilot().Delay/100, 10*time.Second)
		pause = interval
		if time.Since(asked) >= period {
			disks, asked = c.askDisks(ctx, rpc.DiskQuery{}), time.Now()
		}
		if core.Observe(c.policy(), observe()) {
			disks, asked = c.askDisks(ctx, rpc.DiskQuery{Sizes: true}), time.Now()
			o := observe()
			plan := core.Plan(c.policy(), o)
			pause = max(pause, 3*time.Since(o.Now)) // planning takes at most a quarter of one core
			if !plan.Empty() {
				c.commitPlan(ctx, plan, o.Cancelled)
			}
		}
		c.reports.with(func(r *decisions.Reports, _ time.Time) { r.SetDisks(disks) })
		c.setAutopilotStatus(core.Status())
		if time.Since(shared) >= period {
			c.exchangeClocks(ctx, rpc.FromClocks(term, core.Clocks()))
			shared = time.Now()
		}
	}
}

// Handover handles rpc.CallHandover. It ignores the clocks of a controller that has been deposed.
func (c *Controller) Handover(h rpc.Handover) rpc.Handover {
	q := c.peers.Quorum()
	if q == nil || c.o.Policy.Autopilot == nil {
		return rpc.Handover{}
	}
	term, delay := q.State().Term, c.o.Policy.Autopilot().Delay
	c.autopilot.mu.Lock()
	defer c.autopilot.mu.Unlock()
	if h.Term == 0 {
		return rpc.FromClocks(0, c.autopilot.handover.At(time.Now(), delay))
	}
	if h.Term >= term {
		c.autopilot.handover = decisions.Handover{Clocks: h.Decisions(), Received: time.Now()}
	}
	return rpc.Handover{}
}

func (c *Controller) exchangeClocks(ctx context.Context, h rpc.Handover) map[int32]rpc.Handover {
	return askLive(ctx, c, rpc.CallHandover, h, func() rpc.Handover { return c.Handover(h) })
}

// askDisks returns the reports of the live brokers that respond in time.
func (c *Controller) askDisks(ctx context.Context, query rpc.DiskQuery) map[int32]decisions.Disk {
	all := map[int32]decisions.Disk{}
	for id, d := range askLive(ctx, c, rpc.CallDisk, query, func() rpc.Disk { return c.o.Disk(query) }) {
		all[id] = d.Decisions()
	}
	return all
}

// askLive makes a call to all live brokers, and returns the responses that arrive in time. own responds for this broker.
func askLive[T any, P interface {
	*T
	rpc.Message
}](ctx context.Context, c *Controller, call int8, request rpc.Message, own func() T) map[int32]T {
	ctx, cancel := context.WithTimeout(ctx, c.o.Session)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := map[int32]T{}
	for id, b := range c.o.Store.Image().Registered {
		if b.Fenced {
			continue
		}
		wg.Go(func() {
			var response T
			if id == c.peers.Node {
				response = own()
			} else if body, err := c.peers.Call(ctx, b, call, request); err != nil || rpc.Decode(body, P(&response)) != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all[id] = response
		})
	}
	wg.Wait()
	return all
}

// commitPlan starts a plan's moves, unless an administrator has cancelled a reassignment since it was made.
func (c *Controller) commitPlan(ctx context.Context, plan decisions.Plan, cancelled time.Time) {
	timeout, cancel := context.WithTimeout(ctx, c.o.Session)
	defer cancel()
	var started []decisions.Move
	_, err := c.decide(timeout, "started by the autopilot", func(r decisions.Policy, i *meta.Image) (changes []meta.Change, _ error) {
		started = nil
		if c.autopilot.lastCancelled().Equal(cancelled) {
			changes, started = plan.Commit(r, i)
		}
		return changes, nil
	})
	if err != nil && !errors.Is(err, meta.ErrNotController) && ctx.Err() == nil {
		c.o.Logger.Warn("the autopilot could not commit its reassignments; it plans again", "err", err)
	}
	for _, m := range started {
		c.audit(err, "partition reassigned by the autopilot", "partition", fmt.Sprintf("%s-%d", m.TopicName, m.Index),
			"from", m.From, "to", m.To, "reason", m.Reason)
	}
}

// audit records an action of the autopilot, unless the error of its commit says that it has not taken effect.
func (c *Controller) audit(commit error, what string, args ...any) {
	if commit == nil {
		c.o.Audit(what, args...)
	} else if errors.Is(commit, quorum.ErrUnknown) {
		c.o.Audit(what, append(args, "outcome", "unknown: the quorum has not confirmed the change, and may still commit it")...)
	}
}

// setAutopilotStatus publishes a status, and logs a change of the state or of what blocks the autopilot.
func (c *Controller) setAutopilotStatus(s decisions.Status) {
	c.autopilot.mu.Lock()
	old := c.autopilot.status
	c.autopilot.status = s
	c.autopilot.mu.Unlock()
	switch {
	case s == old, s.State == "", s.State == decisions.Idle && old.State == "":
	case s.State == decisions.Blocked:
		c.o.Logger.Warn("the autopilot is blocked", "reason", s.Detail)
	case s.State != old.State, s.State == decisions.Off:
		c.o.Logger.Info("the autopilot is "+string(s.State), "reason", s.Detail)
	}
}
