package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/pflag"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/output/compare"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// repeatFlags holds --repeat and --ab.
type repeatFlags struct {
	repeat int
	ab     string
	sides  []side // parsed from --ab
}

// side is a binary under test.
type side struct{ name, binary string }

const defaultRepeat = 10

func (m *repeatFlags) enabled() bool { return m.repeat > 1 || m.ab != "" }

// check validates the flags and the binaries that they name.
func (m *repeatFlags) check(flags *pflag.FlagSet) error {
	if flags.Changed("repeat") && m.repeat < 1 {
		return usagef("--repeat %d: want a number of runs, such as 10", m.repeat)
	}
	if m.ab == "" {
		return nil
	}
	for _, name := range []string{"brokers", "bootstrap-server", "streambus", "cluster"} {
		if flags.Changed(name) {
			return usagef("--ab starts its own brokers and cannot be combined with --%s", name)
		}
	}
	const want = "want two named streambus binaries: --ab base=./old/streambus,cand=bin/streambus"
	m.sides = nil
	for _, part := range strings.Split(m.ab, ",") {
		name, path, ok := strings.Cut(part, "=")
		if !ok || name == "" || path == "" || name != filepath.Base(name) || name == "." || name == ".." {
			return usagef("--ab %s: %s", m.ab, want)
		}
		if st, err := os.Stat(path); err != nil || st.IsDir() || st.Mode()&0o111 == 0 {
			return usagef("--ab: %s is not an executable file", path)
		}
		m.sides = append(m.sides, side{name, path})
	}
	if len(m.sides) != 2 || m.sides[0].name == m.sides[1].name {
		return usagef("--ab %s: %s", m.ab, want)
	}
	if m.repeat == 0 {
		m.repeat = defaultRepeat
	}
	return nil
}

// run repeats the plan and returns the most severe exit code. --ab interleaves the sides, so that machine drift affects
// both, and compares them at the end. After a signal, no further run starts.
func (m *repeatFlags) run(ctx context.Context, p *plan.Plan, opts runOptions) (code plan.ExitCode) {
	sides := m.sides
	if len(sides) == 0 {
		sides = []side{{"", opts.Streambus}}
	} else if err := output.CheckReplaceable(opts.Out, comparePage); err != nil {
		output.Printf(opts.Stderr, "loadscript: results directory %s: %v\n", opts.Out, err)
		return plan.ExitConfig
	}
	finish := opts.LiveReport.Repeat(m.repeat * len(sides))
	defer func() { finish(code) }()

	root := opts.Out
	one := opts
	one.Brief = true
	one.RemoveEarlier = sync.OnceValue(func() error { return m.removeEarlierResults(root) })
	if opts.Format != "text" {
		one.Stdout = opts.Stderr // stdout is for the summary
	}
	groups := make([]string, len(sides))
	for j, s := range sides {
		groups[j] = filepath.Join(root, s.name)
	}
	done := 0
	for i := range m.repeat {
		for j, s := range sides {
			if ctx.Err() != nil {
				break
			}
			one.Streambus, one.Out = s.binary, filepath.Join(groups[j], strconv.Itoa(i+1))
			end := "  "
			if !opts.Quiet { // the run prints progress before its result
				end = "\n"
			}
			fmt.Fprintf(one.Stdout, "run %d of %d%s", i*len(sides)+j+1, m.repeat*len(sides), end)
			c := runPlan(ctx, p, one)
			code = plan.Worse(code, c)
			if c.Refusal() || !exists(filepath.Join(one.Out, output.ResultsFile)) {
				return code // the run did not start, and neither would the next
			}
			done++
		}
	}
	if ctx.Err() != nil {
		output.Printf(opts.Stderr, "loadscript: stopped after %d of %d runs\n", done, m.repeat*len(sides))
		code = plan.Worse(code, plan.ExitSignal)
	}
	if done < len(sides) {
		return code // one side never ran, so there is nothing to summarize
	}
	if err := summarize(opts, root, groups); err != nil {
		output.Printf(opts.Stderr, "loadscript: %v\n", err)
		code = plan.Worse(code, plan.ExitInternal)
	}
	return code
}

// removeEarlierResults removes the results that the repeated runs are about to replace in root.
func (m *repeatFlags) removeEarlierResults(root string) error {
	errs := []error{output.RemoveResults(root)}
	if len(m.sides) == 0 {
		errs = append(errs, removeEarlierRuns(root))
	}
	for _, s := range m.sides {
		errs = append(errs, removeEarlierRuns(filepath.Join(root, s.name)))
	}
	if len(m.sides) > 0 {
		errs = append(errs, output.RemoveOwn(root, comparePage))
	}
	return errors.Join(errs...)
}

// removeEarlierRuns removes the results that earlier runs left in dir and its numbered subdirectories. A comparison would
// otherwise include them.
func removeEarlierRuns(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil // there are none, or the first run reports the error
	}
	errs := []error{output.RemoveResults(dir)}
	for _, e := range entries {
		if _, err := strconv.Atoi(e.Name()); err == nil && e.IsDir() {
			errs = append(errs, output.RemoveResults(filepath.Join(dir, e.Name())))
		}
	}
	return errors.Join(errs...)
}

// comparePage is the comparison's file name in the results directory.
const comparePage = "compare.html"

// summarize prints the medians of one group, or the comparison of two.
func summarize(opts runOptions, root string, dirs []string) error {
	groups, err := compare.Load(dirs)
	if err != nil {
		return err
	}
	fmt.Fprintln(opts.Stderr)
	if len(groups) == 1 {
		if opts.Format == "json" {
			return compare.WriteGroupJSON(opts.Stdout, groups[0])
		}
		return compare.WriteGroup(opts.Stdout, groups[0])
	}
	c := compare.Compare(groups, compare.DefaultMargins)
	if err := saveComparison(filepath.Join(root, comparePage), compare.WritePage, c, groups); err != nil {
		return err
	}
	if opts.Format == "json" {
		return compare.WriteJSON(opts.Stdout, c)
	}
	if err := compare.WriteText(opts.Stdout, c); err != nil {
		return err
	}
	_, err = fmt.Fprintf(opts.Stdout, "page  %s\n", filepath.Join(root, comparePage))
	return err
}
