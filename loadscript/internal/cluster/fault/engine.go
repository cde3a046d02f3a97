package fault

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster/proxy"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Control controls local broker processes, identified by their client host:port. Each call returns once it has taken
// effect.
type Control interface {
	Down(addr string) bool                         // reports whether the process has exited
	Kill(addr string) error                        // sends SIGKILL
	Shutdown(addr string) error                    // stops it gracefully and waits
	Launch(ctx context.Context, addr string) error // restarts it on its data and waits until it responds
	Pause(ctx context.Context, addr string) error
	Resume(ctx context.Context, addr string) error
	// Disk delays each write and flush of a broker, or fills its disk, until heal is called. heal returns how many
	// operations were affected, or -1 if the broker has exited meanwhile. Clock skews a broker's clock likewise, and
	// counts its reads.
	Disk(ctx context.Context, addr string, delay time.Duration, full bool) (heal func(context.Context) (affected int64, err error), err error)
	Clock(ctx context.Context, addr string, skew time.Duration) (heal func(context.Context) (affected int64, err error), err error)
	// Corrupt flips a bit in each partition of a stopped broker, and with metadata also in its metadata log.
	Corrupt(addr string, metadata bool) (logs int, err error)
	// Snapshot copies a running broker's disk. rollBack restores the copy, and restarts the broker if it was running.
	Snapshot(ctx context.Context, addr string) (rollBack func(context.Context) error, err error)
}

// Hooks stops and starts brokers that the run does not own.
type Hooks interface {
	// Acquire waits until it is safe to stop brokers. The caller calls release when it has started them again.
	Acquire(ctx context.Context) (release func(), err error)
	// Stop applies a "kill" or "restart" fault and confirms it. The caller calls start, also after an error.
	Stop(kind string, id int32) (start func() error, err error)
}

// Engine injects faults. Clock, Inspect and Event are required.
type Engine struct {
	Clock pace.Clock
	Seed  uint64 // the scenario's seed
	// fetches the state needed to resolve a fault's targets
	Inspect func(ctx context.Context, f *plan.Fault) (*View, error)
	// records the start of an event; over records its end
	Event   func(e report.Event) (over func(detail string))
	Control Control // nil if the run does not own the processes
	Hooks   Hooks   // replaces Control for kill and restart; may be nil
	// client and inter-broker links; empty disables network faults
	Nets    []*proxy.Net
	Members func(ctx context.Context, group string, join, leave int) error // adds and removes consumers; may be nil
	// bootstrap addresses, which may be aliases of the brokers' own
	Seeds []string
	// Application restarts the user's application and says how it confirmed that. It may be nil.
	Application func(ctx context.Context, group string) (evidence string, err error)

	mu      sync.Mutex
	stopped map[string]bool // guarded by mu; brokers that an injection has stopped and not yet restarted
}

// ErrEnd is the cause with which the caller cancels Run's context when the load ends normally. A fault that was due but
// could not begin by then is reported as not applied.
var ErrEnd = errors.New("the load has ended")

// Timeouts of an injection. A partition may be leaderless for a while, especially when faults follow each other
// closely.
const (
	resolveTimeout = 20 * time.Second
	inspectTimeout = 3 * time.Second
	healTimeout    = 3 * time.Minute
	retryDelay     = 100 * time.Millisecond
)

// Run injects the faults of a run of length end. It returns when all have ended or ctx is cancelled, after healing them
// (F4).
func (e *Engine) Run(ctx context.Context, faults []plan.Fault, end time.Duration) {
	var wg sync.WaitGroup
	for _, injections := range Schedule(faults, e.Seed, end) {
		wg.Go(func() {
			last := int32(-1)
			for _, b := range injections {
				if e.Clock.Sleep(ctx, b.At-e.Clock.Now()) != nil && !e.overdue(ctx, b) {
					return
				}
				b.After = last
				last = e.inject(ctx, b)
			}
		})
	}
	wg.Wait()
}

// overdue reports whether slow hooks have delayed an injection beyond the end of the load, which inject must report (F3).
func (e *Engine) overdue(ctx context.Context, b Injection) bool {
	hooked := (e.Hooks != nil && b.Fault.Exits()) || b.Fault.Scope() == plan.OnApplication
	return hooked && errors.Is(context.Cause(ctx), ErrEnd) && b.At < e.Clock.Now()
}

// inject runs one injection from start to healing. It returns the broker that target.rolling() selected last.
func (e *Engine) inject(ctx context.Context, b Injection) (rolled int32) {
	event := report.Event{Kind: "fault", Name: Name(b.Fault), Detail: b.Fault.Detail()}
	fail := func(what string, err error) {
		failed := event
		failed.Error = what + ": " + err.Error()
		e.Event(failed)("")
	}
	if e.Hooks != nil && b.Fault.Exits() {
		release, err := e.Hooks.Acquire(ctx)
		if err != nil {
			if ctx.Err() == nil || errors.Is(context.Cause(ctx), ErrEnd) {
				fail("it could not begin", withAdvice(err))
			}
			return b.After
		}
		defer release()
	}
	targets, err := e.resolve(ctx, b)
	if err == nil {
		defer e.release(b.Fault, targets)
	}
	if ctx.Err() != nil && !errors.Is(context.Cause(ctx), ErrEnd) {
		return b.After // interrupted while waiting for a target: the fault never began
	}
	if ctx.Err() != nil && err == nil {
		err = ErrEnd
	}
	if err != nil {
		fail("its target could not be found", err)
		return b.After
	}
	until := b.Until + max(e.Clock.Now()-b.At, 0) // waiting for the target does not shorten the fault
	event.Target = targets.String()
	if b.Fault.Group != "" {
		event.Target = "group " + b.Fault.Group
	}
	s := &activeFault{engine: e, fault: b.Fault, targets: targets}
	over := e.Event(event)
	err = s.begin(ctx)
	if err == nil && len(s.starts) > 0 && errors.Is(context.Cause(ctx), ErrEnd) { // the broker may have stopped without load
		err = withAdvice(fmt.Errorf("waiting for the hook: %w", ErrEnd))
	}
	if err == nil {
		_ = e.Clock.Sleep(ctx, until-e.Clock.Now()) // ends early with the run
	}
	// Heal even after an interrupt or a partly applied fault.
	heal, cancel := context.WithTimeout(context.WithoutCancel(ctx), healTimeout)
	defer cancel()
	effect, healErr := s.end(heal)
	detail := event.Detail
	if effect != "" {
		if detail != "" {
			detail += "; "
		}
		detail += effect
	}
	over(detail)
	hooked := len(s.starts) > 0 || (b.Fault.Scope() == plan.OnApplication && errors.Is(context.Cause(ctx), ErrEnd))
	switch {
	case err != nil && (ctx.Err() == nil || hooked): // the end of the load does not interrupt a hook
		fail("it could not be applied", errors.Join(err, healErr))
	case errors.Is(healErr, errNoEffect):
		fail("it had no effect", healErr)
	case healErr != nil:
		fail("it could not be healed", healErr)
	}
	return targets.Rolled
}

// withAdvice says what to do if hooks have taken longer than the load.
func withAdvice(err error) error {
	if errors.Is(err, ErrEnd) {
		return fmt.Errorf("%w; lengthen the run, or use drill.star, which lasts as long as the hooks take", err)
	}
	return err
}

// claim prevents two injections from stopping the same broker, which the first to end would restart for both.
func (e *Engine) claim(f *plan.Fault, v Targets) error {
	if !f.Exits() {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, addr := range v.addrs() {
		if e.stopped[addr] {
			return fmt.Errorf("%w: another fault has stopped %s", errNoTarget, addr)
		}
	}
	if e.stopped == nil {
		e.stopped = map[string]bool{}
	}
	for _, addr := range v.addrs() {
		e.stopped[addr] = true
	}
	return nil
}

func (e *Engine) release(f *plan.Fault, v Targets) {
	if !f.Exits() {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, addr := range v.addrs() {
		delete(e.stopped, addr)
	}
}

// resolve retries until the injection's targets exist.
func (e *Engine) resolve(ctx context.Context, b Injection) (Targets, error) {
	if !slices.ContainsFunc(slices.Concat(b.Fault.Targets, b.Fault.To), func(t plan.Target) bool { return t.Kind != "client" }) {
		return (&View{}).Resolve(b) // client targets need no cluster state
	}
	limit, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	for {
		look, stop := context.WithTimeout(limit, inspectTimeout)
		v, err := e.Inspect(look, b.Fault)
		stop()
		if err == nil {
			if e.Control != nil { // metadata lists a dead broker, even as leader, until its session expires
				v.Brokers = slices.DeleteFunc(v.Brokers, func(b Broker) bool { return e.Control.Down(b.Addr) })
			}
			var targets Targets
			if targets, err = v.Resolve(b); err == nil {
				err = e.claim(b.Fault, targets)
			}
			if err == nil {
				return targets, nil
			}
		}
		if e.Clock.Sleep(limit, retryDelay) != nil {
			if ctx.Err() != nil {
				return Targets{}, fmt.Errorf("until the load ended: %w", err)
			}
			return Targets{}, fmt.Errorf("after %s: %w", resolveTimeout, err)
		}
	}
}
