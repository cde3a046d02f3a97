package fault

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/cluster/proxy"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// activeFault is an injection with resolved targets. The caller calls begin and then end, once each.
type activeFault struct {
	engine  *Engine
	fault   *plan.Fault
	targets Targets

	down         []string                                                // brokers to restart or resume
	revive       func(c Control, ctx context.Context, addr string) error // does that
	starts       []func() error                                          // start the brokers that hooks have stopped
	heals        []heal                                                  // one per affected disk or clock
	failpoint    failpoint
	undo         []func() // removes the proxy rules
	affected     []*proxy.Link
	before       proxy.Traffic // traffic on the affected links when the fault began
	needsTraffic bool          // only traffic on those links shows the effect
	members      bool          // group membership was changed
	evidence     string        // how the effect was confirmed

	snapshots map[string]func(context.Context) error // rolls back the disk of the broker at each address
}

// heal restores a disk or clock and returns how many operations the fault affected.
type heal func(context.Context) (affected int64, err error)

// errNoEffect means that a fault was active but affected nothing.
var errNoEffect = errors.New("no operation was affected")

// begin applies the fault and confirms its effect (F3). After an error, end still heals whatever was applied.
func (s *activeFault) begin(ctx context.Context) error {
	if s.engine.Hooks != nil && s.fault.Scope() == plan.OnProcess {
		return s.runHooks()
	}
	if apply, ok := mechanisms[s.fault.Kind]; ok {
		return apply(s, ctx)
	}
	return fmt.Errorf("cannot apply faults of kind %s", s.fault.Kind)
}

func (s *activeFault) changeMembers(ctx context.Context) error {
	if s.engine.Members == nil {
		return errors.New("this run does not control the group's members")
	}
	s.members = true
	return s.engine.Members(ctx, s.fault.Group, s.fault.Join, s.fault.Leave)
}

func (s *activeFault) restartApplication(ctx context.Context) error {
	if s.engine.Application == nil {
		return errors.New("this run does not control the application")
	}
	evidence, err := s.engine.Application(ctx, s.fault.Group)
	if err == nil && ctx.Err() != nil {
		err = fmt.Errorf("waiting for the hook: %w; lengthen the run", context.Cause(ctx))
	}
	if err == nil {
		s.evidence = evidence
	}
	return err
}

// end heals the fault and describes its observed effect.
func (s *activeFault) end(ctx context.Context) (detail string, err error) {
	for _, undo := range s.undo {
		undo()
	}
	err = each(s.down, func(addr string) error { return s.revive(s.engine.Control, ctx, addr) })
	err = errors.Join(err, each(s.starts, func(start func() error) error { return start() }))
	if s.members && s.fault.RejoinAfter > 0 {
		err = errors.Join(err, s.engine.Members(ctx, s.fault.Group, s.fault.Leave, s.fault.Join))
	}
	if len(s.heals) > 0 {
		return s.healFailpoints(ctx)
	}
	if len(s.snapshots) > 0 {
		return s.rollBackDisks(ctx)
	}
	if len(s.affected) == 0 {
		return s.evidence, err
	}
	now := totalTraffic(s.affected)
	frames, bytes := now.Frames-s.before.Frames, now.Bytes-s.before.Bytes
	if s.needsTraffic && bytes == 0 && err == nil {
		err = fmt.Errorf("%w: no traffic crossed the links during the fault", errNoEffect)
	}
	seen := fmt.Sprintf("%s frames, %s over %d links", humanize.Count(frames), plan.FormatSize(float64(bytes)), len(s.affected))
	if s.fault.Loss > 0 {
		seen += fmt.Sprintf(", %d stalls", now.Stalls-s.before.Stalls)
	}
	if s.evidence != "" {
		seen = s.evidence + "; " + seen
	}
	return seen, err
}

// each calls do concurrently for all items and joins the errors.
func each[T any](list []T, do func(T) error) error {
	errs := make([]error, len(list))
	var wg sync.WaitGroup
	for i, item := range list {
		wg.Go(func() { errs[i] = do(item) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (s *activeFault) runHooks() error {
	var mu sync.Mutex
	err := each(s.targets.Brokers, func(b Broker) error {
		start, err := s.engine.Hooks.Stop(s.fault.Kind, b.ID)
		mu.Lock()
		defer mu.Unlock()
		s.starts = append(s.starts, start)
		return err
	})
	if err == nil {
		s.evidence = "its connection was confirmed lost"
	}
	return err
}

// errNoControl means that the run has not started the brokers.
var errNoControl = errors.New("this run does not control the broker processes")

func (s *activeFault) kill(ctx context.Context) error { return s.stop(ctx, Control.Kill) }

func (s *activeFault) shutDown(ctx context.Context) error { return s.stop(ctx, Control.Shutdown) }

func (s *activeFault) pause(ctx context.Context) error {
	c := s.engine.Control
	if c == nil {
		return errNoControl
	}
	s.down, s.revive = s.targets.addrs(), Control.Resume // a broker that was not seen to pause may still do so
	err := each(s.down, func(addr string) error { return c.Pause(ctx, addr) })
	if err == nil {
		s.evidence = "its process was confirmed paused"
	}
	return err
}

// stop makes the targets' processes exit.
func (s *activeFault) stop(ctx context.Context, how func(c Control, addr string) error) error {
	c := s.engine.Control
	if c == nil {
		return errNoControl
	}
	s.revive = Control.Launch
	var mu sync.Mutex
	addrs := s.targets.addrs()
	err := each(addrs, func(addr string) error {
		err := how(c, addr)
		if err == nil || c.Down(addr) { // a broker that failed to shut down cleanly is still down
			mu.Lock()
			s.down = append(s.down, addr)
			mu.Unlock()
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, addr := range addrs { // make sure that no other process serves the address
		if conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", addr); err == nil {
			_ = conn.Close()
			return fmt.Errorf("%s still accepts connections", addr)
		}
	}
	s.evidence = "its process was confirmed dead"
	return nil
}

// failpoint is a fault that a broker injects itself. It confirms the change at once, and reports the affected
// operations when it is healed.
type failpoint struct {
	set      func(ctx context.Context, c Control, addr string, f *plan.Fault) (heal, error)
	effect   string // has a %s for the number of affected operations
	noEffect string
}

func (p failpoint) apply(s *activeFault, ctx context.Context) error {
	s.failpoint = p
	c := s.engine.Control
	if c == nil {
		return errors.New("this run does not control the brokers' disks and clocks")
	}
	var mu sync.Mutex
	return each(s.targets.addrs(), func(addr string) error {
		undo, err := p.set(ctx, c, addr, s.fault)
		if err != nil {
			return err
		}
		mu.Lock()
		s.heals = append(s.heals, undo)
		mu.Unlock()
		return nil
	})
}

func (s *activeFault) healFailpoints(ctx context.Context) (detail string, err error) {
	affected := make([]int64, len(s.heals))
	errs := make([]error, len(s.heals))
	var wg sync.WaitGroup
	for i, undo := range s.heals {
		wg.Go(func() { affected[i], errs[i] = undo(ctx) })
	}
	wg.Wait()
	sum, all := int64(0), true
	for _, n := range affected {
		sum, all = sum+max(n, 0), all && n >= 0
	}
	if err = errors.Join(errs...); err != nil {
		return "", err
	}
	if sum == 0 && !all {
		return "the effect is unknown, because a broker has exited", nil
	}
	if sum > 0 {
		return fmt.Sprintf(s.failpoint.effect, humanize.Count(sum)), nil
	}
	return "", fmt.Errorf("%w: %s", errNoEffect, s.failpoint.noEffect)
}
