package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/measure/groupwatch"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// awaitApplication begins to wait for the application under test, alongside the run's own consumers. wait returns
// when that is over. All records must have their outcome.
func (s *scenario) awaitApplication(ctx context.Context) (wait func()) {
	limit := s.Plan.Drain
	if s.meter.monitor.IsAborted() || s.InFlight.Records.Load() > 0 {
		limit = min(limit, s.opts.Grace)
	}
	observers := flow.InRole[flow.Observer](s.flows)
	var wg sync.WaitGroup
	for _, o := range observers {
		wg.Go(func() { o.Drain(ctx, limit) })
	}

	deadline := time.Now().Add(limit)
	return func() {
		wg.Wait()
		// A search goes on observing during its next trial, and finishes after its last.
		if !s.Plan.Searches() {
			for _, o := range observers {
				o.Finish(ctx, deadline)
			}
		}
	}
}

func (s *scenario) resetObservers(ctx context.Context) {
	for _, o := range flow.InRole[flow.Observer](s.flows) {
		o.Reset(ctx)
	}
}

// checkRepeatedIDs warns if the application under test may know the run's IDs, and so skip its work. The run cannot see
// whether it does, so this is no failure. An empty topic gets only a note, for the next run.
func (s *scenario) checkRepeatedIDs() {
	if !s.Plan.TestsApplication() && s.opts.Verify == nil {
		return
	}
	var note string
	for i := range s.Plan.Produce {
		flow := &s.Plan.Produce[i]
		why := s.Plan.RepeatedIDs(flow)
		if why == "" {
			continue
		}
		// The application also remembers the records that retention has deleted, so the log start does not matter.
		if slices.ContainsFunc(s.Topics[flow.Topic.Name].Begin, func(end int64) bool { return end > 0 }) {
			text := fmt.Sprintf("topic %s already has records, and an application that deduplicates may skip this run's, because %s; "+
				"if it does not deduplicate by what repeats, set allow_repeated_ids = True in the scenario", flow.Topic.Name, why)
			s.opts.Note("warning: %s", text)
			s.Outcome.Warnings = append(s.Outcome.Warnings, report.Warning{Kind: report.NotChecked, Check: report.CheckNewIDs, Text: text})
			return
		}
		note = "an application that deduplicates may skip records that it knows from an earlier run, because " + why
	}
	if note != "" {
		s.Outcome.Notes = append(s.Outcome.Notes, note)
	}
}

// openInputs begins to keep the scenario's records, if the verify hook needs them.
func (s *scenario) openInputs() (err error) {
	if s.opts.Verify == nil || len(s.Plan.Produce) == 0 {
		return nil
	}
	s.Inputs, err = flow.NewInputLog()
	if err != nil {
		return fmt.Errorf("storing the inputs of the verify hook: %w; set TMPDIR to a writable directory", err)
	}
	return nil
}

// runVerifyHook passes the scenario's records to the verify hook. The producers must be closed.
func (s *scenario) runVerifyHook(ctx context.Context) {
	if s.Inputs == nil {
		return
	}
	s.show("running the verify hook")
	result := &evaluate.HookResult{}
	var files flow.InputFiles
	dir, err := os.MkdirTemp("", "loadscript-inputs-")
	if err == nil {
		defer os.RemoveAll(dir)
		files, result.Inputs, err = s.Inputs.Export(ctx, dir, s.opts.Decode)
	}
	switch {
	case err != nil:
		result.NotRun = fmt.Sprintf("its inputs could not be stored: %v; set TMPDIR to a directory with enough space", err)
	case result.Inputs == 0:
		result.NotRun = "no input was acknowledged, as with acks=0"
	default:
		if err := s.opts.Verify(ctx, s.Plan.Name, files); err != nil {
			result.Failure = err.Error()
		}
	}
	if ctx.Err() != nil {
		result.NotRun = "the run was interrupted"
	}
	s.Outcome.Hook = result
}

// restartApplication runs the application's hook. If group is set, it then waits until a new member has joined that
// group, because a hook that restarts nothing would let any application pass. ctx ends with the load.
func (s *scenario) restartApplication(ctx context.Context, group string) (evidence string, err error) {
	if s.opts.RestartApplication == nil {
		return "", errors.New("the run has no application hook")
	}
	if group == "" {
		return "the hook exited with 0", s.opts.RestartApplication(group)
	}
	before, err := kclient.DescribeGroup(ctx, s.Conn, group, "")
	if err != nil {
		return "", fmt.Errorf("describing group %s: %w; without the group, the fault relies on the hook's exit code", group, err)
	}
	if err := s.opts.RestartApplication(group); err != nil {
		return "", err
	}
	for ctx.Err() == nil {
		after, _ := kclient.DescribeGroup(ctx, s.Conn, group, "") // An error leaves it without members.
		for member := range after.Assignment {
			if _, old := before.Assignment[member]; !old {
				return "a new member joined the group", nil
			}
		}
		_ = pace.Sleep(ctx, groupwatch.PollInterval)
	}
	return "", fmt.Errorf("no new member joined group %s before the load ended: check the hook, or lengthen the run", group)
}
