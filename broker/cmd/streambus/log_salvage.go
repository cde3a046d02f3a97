package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/inspect"
	"github.com/streambus/streambus/engine/repair"
)

// salvage is the part of log repair that takes a start of the engine.
type salvage struct {
	dir    string
	accept engine.Salvage
	lossy  bool          // acknowledged records may be gone
	reset  []string      // partitions to recreate empty
	plain  []repair.Step // what a start would do without the repair
	steps  []repair.Step // what the repair does
}

// planSalvage decides what the engine must give up so that it starts with all logs, and changes nothing.
func planSalvage(ctx context.Context, dir string, giveUp []string) (*salvage, error) {
	if slices.Contains(giveUp, "__cluster_metadata-0") {
		return nil, fmt.Errorf("the metadata log cannot be given up: `streambus log repair --new-metadata %s` rebuilds it from the partition directories", dir)
	}
	fsys := inspect.ReadOnly(disk.OS{})
	plan, err := engine.PlanRecovery(ctx, fsys, dir, engine.Salvage{})
	if err != nil {
		return nil, err
	}
	s := &salvage{dir: dir, plain: stepsOf(plan, "without a repair, ")}
	if plan.NeedsSalvage {
		// A replica must not differ from its leader, so it ends before a lost record and fetches the rest again.
		s.accept = engine.Salvage{CommitLog: true, Gaps: !exists(dir, "member") && !exists(dir, "checkpoint.hwm")}
		if plan, err = engine.PlanRecovery(ctx, fsys, dir, s.accept); err != nil {
			return nil, err
		}
	}
	s.lossy = s.accept.CommitLog || slices.ContainsFunc(giveUp, func(name string) bool { return plan.Offline[name] != nil })
	for _, name := range giveUp {
		switch {
		case exists(dir, name) && plan.Offline[name] != nil:
			s.accept.GiveUp = append(s.accept.GiveUp, name)
		case exists(dir, name) && s.accept.CommitLog: // the salvage brings it back
		default:
			s.reset = append(s.reset, name)
		}
	}
	if len(s.accept.GiveUp) > 0 {
		if plan, err = engine.PlanRecovery(ctx, fsys, dir, s.accept); err != nil {
			return nil, err
		}
	}
	for _, name := range s.accept.GiveUp {
		if err := plan.Offline[name]; err != nil {
			return nil, fmt.Errorf("give up %s: its directory exists, and the damage is not at its end, so nothing was changed: %w", name, err)
		}
	}
	if s.accept.CommitLog || len(s.accept.GiveUp) > 0 {
		s.steps = stepsOf(plan, "")
		return s, nil
	}
	var found repair.Findings // in frames that the checkpoint covers, which any start recycles
	if plan.Refusal == nil && exists(dir, "commit") {
		err = inspect.Path(fsys, filepath.Join(dir, "commit"), inspect.Options{Verify: true}, &found)
	}
	for _, f := range found.Damage {
		s.steps = append(s.steps, repair.Step{File: f.File, Why: "recycled, because the checkpoint covers the corrupt frame: " + f.What})
	}
	if errors.Is(err, inspect.ErrUnknown) { // the directory is empty
		return s, nil
	}
	return s, err
}

func exists(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return err == nil
}

func stepsOf(p engine.RecoveryPlan, prefix string) (steps []repair.Step) {
	for _, s := range p.Steps {
		steps = append(steps, repair.Step{File: s.Path, Why: fmt.Sprintf("%scase %s, %s: %s", prefix, s.Case, s.Verdict, s.What)})
	}
	return steps
}

// run opens and closes the engine if there is anything to do, and returns the steps taken. Only the commit log may know
// the end offset at which a recreated partition continues.
func (s *salvage) run(ctx context.Context) (steps []repair.Step, err error) {
	if len(s.steps) == 0 && len(s.reset) == 0 {
		return nil, nil
	}
	e, err := engine.Open(ctx, engine.Options{Dir: s.dir, IO: "sync", Salvage: s.accept,
		CommitFileBytes: engine.CommitFileBytes(disk.OS{}, s.dir), ReserveBytes: -1})
	if errors.Is(err, engine.ErrLocked) {
		return nil, fmt.Errorf("%w; stop that broker first", err)
	} else if err != nil {
		return nil, err
	}
	steps = s.steps
	for _, name := range s.reset {
		if err = e.ResetLostLog(name); err != nil {
			break
		}
		steps = append(steps, repair.Step{File: filepath.Join(s.dir, name), To: name, Why: "recreated empty; its records are lost"})
	}
	return steps, errors.Join(err, e.Close())
}
