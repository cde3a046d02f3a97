package flow

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Flow runs all the flows of one kind in a scenario, which may have none. The runner calls each method on all kinds
// before it goes on to the next. What a kind does during the load follows from the roles that it also implements:
// Source, Consumer, Observer and Poller.
type Flow interface {
	// Open creates the clients. The scenario's topics exist by then.
	Open(ctx *setup.IdleContext) error
	// Ready returns once the load can start, so that it does not start on cold connections.
	Ready(ctx *setup.IdleContext) error
	// Collect stores the flows' results in o, in place of any that it stored before.
	Collect(o *evaluate.Outcome, at Moment)
	// Close closes the clients. It is idempotent, and also follows an Open that failed or was never called.
	Close()
}

// Kind returns the Flow of one kind. The runner calls it before it creates any topic, so this is the place to refuse a
// cluster that lacks a feature.
type Kind func(ctx context.Context, env *Env) (Flow, error)

// Moment tells Collect how far the scenario is.
type Moment int

const (
	// Running is any time during the load. Collect then runs concurrently with the flows, and must change nothing.
	Running Moment = iota
	// TrialEnded follows the drain of one trial of a search for the maximum rate.
	TrialEnded
	// Verified comes once, after the clients are closed and the topics are read back. After a search, the outcome
	// already holds the figures of the trial that the report shows.
	Verified
)

// Source is the role of a Flow that offers load.
type Source interface {
	// Run returns after the last record of the load is sent, or when ctx ends. A warm-up and each trial are a load each.
	Run(ctx context.Context, load Load) pace.Counts
}

// Load is a part of the scenario's schedule. Its times are on the load clock.
type Load struct {
	Begin time.Duration
	// Until is the planned end. It is 0 for a closed model that ends by its count of records.
	Until time.Duration
	// Closed is set for a closed model, which the plan's executor describes. An open one has Stages.
	Closed bool
	Stages []plan.Stage
	// End cuts an open-ended last stage short, as in pace.Pacer. It is nil without one.
	End *atomic.Int64
	// Stop ends the load of all sources early.
	Stop func()
}

// Consumer is the role of a Flow that reads the scenario's records. The drain waits for it.
type Consumer interface {
	// Consumed is as in measure.Clients.
	Consumed(include func(*plan.Consume) bool) (records, bytes, processed int64)
	// Lags adds the lag of each group or direct reader to by.
	Lags(by map[string]int64)
	// Behind returns how many acknowledged records it must still consume.
	Behind() int64
	// AtEnd reports whether it has nothing left to read although it is behind. If retention is the reason, why says so.
	AtEnd(ctx context.Context) (done bool, why string)
}

// Observer is the role of a Flow that measures an application under test.
type Observer interface {
	// Reset begins a measurement, just before the load clock starts. In a search, it also precedes each trial.
	Reset(ctx context.Context)
	// Sample adds to a row what has happened since the last one.
	Sample(row *report.Second)
	// Drain waits for the application to process the load. limit applies unless the flow has a timeout of its own.
	Drain(ctx context.Context, limit time.Duration)
	// AwaitIdle lets the application finish what the drain of a trial has left. It returns false if that stalls.
	AwaitIdle(ctx context.Context) bool
	// Finish follows the scenario's last drain, and judges what arrives until the deadline.
	Finish(ctx context.Context, deadline time.Time)
}

// Poller is the role of a Flow that has to ask the cluster for its state.
type Poller interface {
	// Poll runs while the scenario is sampled, until ctx ends.
	Poll(ctx context.Context)
}

// InRole returns the flows that have role R, in their order.
func InRole[R any](flows []Flow) (list []R) {
	for _, f := range flows {
		if r, ok := f.(R); ok {
			list = append(list, r)
		}
	}
	return list
}
