package runner

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/fault"
	"github.com/streambus/streambus/loadscript/internal/cluster/proxy"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// injectFaults starts the scenario's faults, timed from now. heal stops them and returns once all are healed.
func (s *scenario) injectFaults(ctx context.Context) (heal func(), err error) {
	if len(s.Plan.Faults) == 0 {
		return func() {}, nil
	}
	client, err := kgo.NewClient(s.opts.client().Opts("fault")...)
	if err != nil {
		return nil, err
	}
	end, known := s.Schedule.Script.Length()
	if !known {
		end = plan.MaxDuration // the faults end when the load has sent all its records
	}
	groups := maps.Clone(s.Fixtures.Groups.Names())
	for name, g := range s.Groups {
		groups[name] = g.Name
	}
	engine := fault.Engine{
		Clock: s.Clocks.Load.Restart(), Seed: s.Plan.Seed, Event: s.Timeline.Start, Control: s.opts.Control,
		Members: s.changeMembers, Seeds: s.opts.Brokers, Hooks: s.opts.Hooks, Application: s.restartApplication,
		Inspect: func(ctx context.Context, f *plan.Fault) (*fault.View, error) {
			return faultView(ctx, client, groups, f)
		},
	}
	for _, n := range []*proxy.Net{s.Links.Net, s.opts.Peers} {
		if n != nil {
			engine.Nets = append(engine.Nets, n)
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { engine.Run(ctx, s.Plan.Faults, end) })
	return func() {
		cancel(fault.ErrEnd)
		wg.Wait()
		client.Close()
	}, nil
}

// changeMembers adds and removes members of a group, for fault.rebalance.
func (s *scenario) changeMembers(_ context.Context, group string, join, leave int) error {
	g, ok := s.Groups[group]
	if !ok {
		return fmt.Errorf("this scenario has no consumers in group %s", group)
	}
	return g.Resize(join, leave)
}

// faultView fetches the cluster state that a fault needs, translating the script's group names to those on the cluster.
func faultView(ctx context.Context, client *kgo.Client, names map[string]string, f *plan.Fault) (*fault.View, error) {
	renamed := *f
	renamed.Targets, renamed.To = slices.Clone(f.Targets), slices.Clone(f.To)
	for _, targets := range [][]plan.Target{renamed.Targets, renamed.To} {
		for i, t := range targets {
			if name, ok := names[t.Group]; ok && t.Kind == "coordinator" {
				targets[i].Group = name
			}
		}
	}
	view, err := fault.Inspect(ctx, client, &renamed)
	if err != nil {
		return nil, err
	}
	for _, t := range slices.Concat(f.Targets, f.To) {
		if id, ok := view.Coordinators[names[t.Group]]; ok && t.Kind == "coordinator" {
			view.Coordinators[t.Group] = id
		}
	}
	return view, nil
}
