// Package controller is what a broker does while it leads the metadata quorum: it fences and unfences brokers, elects
// leaders, chooses voters, and serves the requests of brokers and administrators. It is the shell around the pure
// package decisions. On any other broker, its methods fail with meta.ErrNotController.
//
//	controller.go  the loop, and committing a decision
//	sessions.go    broker sessions: heartbeats, fencing, flap damping
//	outage.go      fencing the brokers that stopped together
//	elections.go   surveying the replicas' logs for elections without a live ISR
//	requests.go    calls of other brokers
//	links.go       routing around a cut link between two brokers
//	demotion.go    demoting a broker with a slow disk
//	flapping.go    brokers that keep losing their leadership
//	reports.go     the brokers' reports, as decisions see them
//	admin.go       reassignments, elections and unregistering
//	autopilot.go   running decisions.Autopilot
//	voters.go      the quorum's voters
//	transfer.go    planned leadership transfers
//	propagate.go   waiting until all brokers have applied a change
//	events.go      the log of leader changes and reassignments
package controller

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/statelog"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

// Options configure a Controller. All are required.
type Options struct {
	Peers      *peers.Peers
	Detector   *peers.Detector
	Store      *meta.Store
	Policy     decisions.Policy
	Partitions Partitions
	Session    time.Duration         // broker.session.timeout.ms
	Rebalance  time.Duration         // between checks for preferred leader elections; 0: never
	Factor     func(*meta.Topic) int // the replication factor that a topic grows to as brokers join; 0: it does not grow
	Logger     *slog.Logger

	// Logs describes this broker's replicas, as rpc.CallSurvey does.
	Logs func(ctx context.Context, request rpc.Survey) rpc.Logs
	// Disk describes this broker's data directory, as rpc.CallDisk does. It and Audit are needed only with Policy.Autopilot.
	Disk func(rpc.DiskQuery) rpc.Disk
	// Audit records an action of the autopilot.
	Audit func(what string, args ...any)
	// Serve handles a client's request that another broker has forwarded.
	Serve func(ctx context.Context, caller rpc.Caller, request []byte) ([]byte, error)
	// CreateTopic creates a topic that another broker needs.
	CreateTopic func(ctx context.Context, spec rpc.TopicSpec) error
}

// Controller is safe for concurrent use.
type Controller struct {
	o           Options
	peers       *peers.Peers
	wake        chan struct{}
	sessions    sessions
	links       cutLinks
	reports     reports
	autopilot   autopilot
	events      *statelog.Logger
	propagation propagation
	outage      sync.Mutex // held by fenceOutage

	transferring atomic.Bool   // a background leadership transfer runs
	demoted      atomic.Uint64 // the quorum.Member that the last AddVoter demoted
}

// New returns a Controller, which is idle until Run.
func New(o Options) *Controller {
	return &Controller{
		o: o, peers: o.Peers, events: statelog.New(o.Logger), wake: make(chan struct{}, 1),
		sessions: sessions{core: decisions.NewSessions(o.Peers.Node, o.Session), announced: map[int32]bool{}},
		reports:  reports{core: decisions.NewReports(o.Session, time.Now())},
	}
}

// Wake makes the loop run now.
func (c *Controller) Wake() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Run does the controller's periodic work whenever this broker leads the quorum, until ctx ends.
func (c *Controller) Run(ctx context.Context) {
	ticker := time.NewTicker(min(max(c.o.Session/10, 10*time.Millisecond), 100*time.Millisecond))
	defer ticker.Stop()
	defer c.events.Flush()
	var transfers sync.WaitGroup
	defer transfers.Wait()
	transfers.Go(func() { c.runElections(ctx) })
	transfers.Go(func() { c.runAutopilot(ctx) })
	schedule := decisions.Schedule{Rebalance: c.o.Rebalance, Factor: c.o.Factor}
	schedule.Standby(time.Now())
	for {
		select {
		case <-ticker.C:
			schedule.Tick()
		case <-c.wake:
		case <-ctx.Done():
			return
		}
		state := c.peers.Quorum().State()
		if !state.Leads {
			schedule.Standby(time.Now())
			c.reports.standBy()
			continue
		}
		if c.fenceOutage(ctx) != nil {
			continue
		}
		c.ExpireSessions(ctx, state.Term)
		c.updateDemotions(ctx)
		c.updateVoters(ctx)
		tasks, changed := schedule.Scan(c.policy(), c.o.Store.Image())
		for _, task := range tasks {
			c.maintain(ctx, task.Reason, task.Decide)
		}
		if !changed || c.transferring.Load() {
			continue
		}
		due, reason := schedule.Transfers(c.policy(), c.o.Store.Image(), c.links.any(time.Now()), time.Now())
		if len(due) > 0 {
			c.transferring.Store(true)
			transfers.Go(func() {
				defer c.transferring.Store(false)
				c.transfer(ctx, due, reason)
			})
		}
	}
}

// decide commits a decision, and logs the leader changes and reassignments in it with the reason. changed reports whether
// the decision changed anything.
func (c *Controller) decide(ctx context.Context, reason string,
	f func(decisions.Policy, *meta.Image) ([]meta.Change, error)) (changed bool, err error) {
	var transitions []decisions.Transition
	policy := c.o.Policy
	policy.Trace = func(t decisions.Transition) { transitions = append(transitions, t) }
	err = c.o.Store.Decide(ctx, func(i *meta.Image) ([]meta.Change, error) {
		transitions, policy.Reported = transitions[:0], c.reports.at(i)
		changes, err := f(policy, i)
		changed = len(changes) > 0
		return changes, err
	})
	if err != nil {
		return false, err
	}
	for _, t := range transitions {
		c.logTransition(t, reason)
	}
	return changed, nil
}

// maintain is decide for the loop, which retries by itself.
func (c *Controller) maintain(ctx context.Context, reason string, f func(decisions.Policy, *meta.Image) []meta.Change) {
	timeout, cancel := context.WithTimeout(ctx, c.o.Session)
	defer cancel()
	_, err := c.decide(timeout, reason, func(r decisions.Policy, i *meta.Image) ([]meta.Change, error) { return f(r, i), nil })
	if err != nil && !errors.Is(err, meta.ErrNotController) && ctx.Err() == nil { // else it is the next controller's job
		c.o.Logger.Warn("the controller could not commit a metadata change", "reason", reason, "err", err)
	}
}
