package controller

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

// autopilot is what the goroutine of runAutopilot shares with others.
type autopilot struct {
	mu        sync.Mutex
	status    decisions.Status // the zero value on a broker that is not the controller
	cancelled time.Time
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
	for peers.Sleep(ctx, interval) {
		if state := c.peers.Quorum().State(); state.Leads {
			c.runAutopilotTerm(ctx, state.Term, interval)
			c.setAutopilotStatus(decisions.Status{})
		}
	}
}

func (c *Controller) runAutopilotTerm(ctx context.Context, term uint64, interval time.Duration) {
	var core decisions.Autopilot
	var disks map[int32]decisions.Disk
	var asked time.Time
	observe := func() decisions.Observation {
		return decisions.Observation{Image: c.o.Store.Image(), Now: time.Now(), Disks: disks, Cancelled: c.autopilot.lastCancelled()}
	}
	for pause := time.Duration(0); peers.Sleep(ctx, pause); {
		if state := c.peers.Quorum().State(); !state.Leads || state.Term != term {
			return
		}
		if pause = interval; time.Since(asked) >= min(c.o.Policy.Autopilot().Delay/100, 10*time.Second) {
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
	}
}

// askDisks returns the reports of the live brokers that respond in time. A broker of an older release has an empty one,
// which sets no limit: it is needed only to balance a restored cluster, and to say what the autopilot would do.
func (c *Controller) askDisks(ctx context.Context, query rpc.DiskQuery) map[int32]decisions.Disk {
	ctx, cancel := context.WithTimeout(ctx, c.o.Session)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := map[int32]decisions.Disk{}
	for id, b := range c.o.Store.Image().Registered {
		if b.Fenced {
			continue
		}
		wg.Go(func() {
			var d rpc.Disk
			if id == c.peers.Node {
				d = c.o.Disk(query)
			} else if b.Has(meta.AutopilotVersion) {
				if body, err := c.peers.Call(ctx, b, rpc.CallDisk, query); err != nil || rpc.Decode(body, &d) != nil {
					return
				}
			}
			mu.Lock()
			defer mu.Unlock()
			all[id] = d.Decisions()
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
		if started = nil; c.autopilot.lastCancelled().Equal(cancelled) {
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
