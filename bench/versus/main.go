// Versus compares this source tree with a baseline, and fails unless it can exclude a regression.
//
//	go run ./bench/versus -keep bin/baseline           build this tree there, run it and save the results
//	go run ./bench/versus -base bin/baseline -out DIR  compare that build with this tree: DIR/{base,new,verdicts}.txt
//
// The two builds take turns in short samples, so that background noise affects both samples of a pair. Package
// regression decides which benchmarks to repeat.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"

	"github.com/streambus/streambus/bench/internal/command"
	"github.com/streambus/streambus/bench/support/regression"
	"github.com/streambus/streambus/internal/text"
)

func main() { command.Main("versus", run) }

// options is the parsed command line.
type options struct {
	bench, tags  string
	count        int
	round, limit time.Duration
	margin       float64
	removed      *regexp.Regexp
	errs         io.Writer
}

func run(ctx context.Context, args []string, out, errs io.Writer) (err error) {
	// A stopped process outlives a hangup, unless versus ends it. nohup still works.
	if !signal.Ignored(syscall.SIGHUP) {
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	defer func() { err = cmp.Or(context.Cause(ctx), err) }()

	o := &options{errs: errs}
	f := flag.NewFlagSet("versus", flag.ContinueOnError)
	f.SetOutput(errs)
	keep := f.String("keep", "", "build this tree's programs into this directory, run them and save the results there")
	base := f.String("base", "", "directory of a baseline to compare this tree with")
	dir := f.String("out", "", "with -base: directory for this tree's programs, base.txt and new.txt")
	f.IntVar(&o.count, "count", 8, "pairs of samples from each two processes")
	f.DurationVar(&o.limit, "limit", 10*time.Minute, "how long to repeat undecided benchmarks after the first two processes of each side")
	f.DurationVar(&o.round, "round", 40*time.Millisecond, "duration of a sample; protocol benchmarks take a quarter of it")
	f.Float64Var(&o.margin, "margin", 0.1, "tolerated regression, as a fraction")
	f.StringVar(&o.bench, "bench", "", "benchmarks to run, as for go test; default: a selection from each package")
	f.StringVar(&o.tags, "tags", "iouring", "build tags")
	f.Func("removed", "benchmarks that this tree lacks on purpose", func(pattern string) (err error) {
		o.removed, err = regexp.Compile(pattern)
		return err
	})
	if err := f.Parse(args); err != nil {
		return err
	}
	if (*keep == "") == (*base == "") || (*base != "" && *dir == "") || o.count < 1 || o.margin < 0 {
		return errors.New("want -keep DIR, or -base DIR with -out DIR, a positive -count and a -margin of 0 or more")
	}
	if *keep != "" {
		return replaceBaseline(*keep, func(staging string) error {
			if err := o.build(ctx, staging); err != nil {
				return err
			}
			return o.record(ctx, staging)
		})
	}
	if _, err := os.Stat(filepath.Join(*base, commitFile)); err != nil {
		return fmt.Errorf("no baseline: %w (run make benchmark-baseline on the commit to compare with)", err)
	}
	programs := filepath.Join(*dir, "programs")
	if err := o.build(ctx, programs); err != nil {
		return err
	}
	return o.compare(ctx, *base, programs, *dir, out)
}

// replaceBaseline moves the files that create writes into dir. If create fails, dir keeps the previous baseline: a mix
// of two builds would let a later comparison measure this tree against itself.
func replaceBaseline(dir string, create func(staging string) error) error {
	staging := filepath.Join(dir, ".staging")
	if err := errors.Join(os.RemoveAll(staging), os.MkdirAll(staging, 0o755)); err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(staging) }()
	if err := create(staging); err != nil {
		return err
	}
	// Every file of the previous baseline goes, since this one may have fewer programs.
	names := []string{commitFile, resultsFile}
	for _, s := range suites {
		names = append(names, s.pkg+".test")
	}
	for _, name := range names {
		err := os.Rename(filepath.Join(staging, name), filepath.Join(dir, name))
		if os.IsNotExist(err) {
			err = os.Remove(filepath.Join(dir, name))
		}
		if err != nil && !os.IsNotExist(err) {
			return err
		}
	}
	return nil
}

// record saves the results of the programs in dir beside them.
func (o *options) record(ctx context.Context, dir string) error {
	s, err := o.open(ctx, dir)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(s.found)) {
		fmt.Fprintln(o.errs, "running", name)
		if err := o.measure(ctx, []*side{s}, name, func([]regression.Samples) {}); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(dir, resultsFile), s.results, 0o644)
}

// minProcesses is how many processes of each side measure a benchmark before any verdict. One may be slow throughout,
// because of where its memory or its files lie.
const minProcesses = 2

// compare runs the programs of two directories in pairs, saves their results in dir and prints the verdict.
func (o *options) compare(ctx context.Context, base, next, dir string, out io.Writer) (err error) {
	if slices.ContainsFunc(suites, func(s suite) bool { return s.builtIn(next) && !s.builtIn(base) }) {
		return errors.New("the baseline has fewer packages than this comparison: use the same BENCH, or make the baseline without it")
	}
	var sides [2]*side
	for i, programs := range []string{base, next} {
		sides[i], err = o.open(ctx, programs)
		if err != nil {
			return err
		}
	}
	gate := regression.Gate{Alpha: regression.DefaultAlpha, Removed: o.removed, Table: filepath.Join(dir, "verdicts.txt")}
	var announced time.Time
	err = gate.Run(gate.Match(sides[0].found, sides[1].found), minProcesses, o.limit, func(round int, names []string) error {
		if time.Since(announced) > 5*time.Second {
			announced = time.Now()
			fmt.Fprintf(o.errs, "pass %d: %s to decide\n", round+1, text.Plural(len(names), "benchmark"))
		}
		for _, name := range names {
			err := o.measure(ctx, sides[:], name, func(pair []regression.Samples) { gate.AddBenchmarks(pair[0], pair[1], o.margin) })
			if err != nil {
				return err
			}
		}
		return nil
	})
	for i, name := range []string{"base.txt", "new.txt"} {
		fmt.Fprintln(o.errs, "writing", filepath.Join(dir, name))
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), sides[i].results, 0o644))
	}
	if err != nil {
		return err
	}
	return gate.Report(out)
}
