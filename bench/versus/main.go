// Versus compares this source tree with a baseline, and fails unless it can exclude a regression.
//
//	go run ./bench/versus -keep bin/baseline           build this tree there, run it and save the results
//	go run ./bench/versus -base bin/baseline -out DIR  compare that build with this tree: DIR/{base,new,verdicts}.txt
//
// The two builds run each benchmark back to back, so that background noise affects both samples of a pair. Package
// regression decides which benchmarks to repeat.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/streambus/streambus/bench/internal/command"
	"github.com/streambus/streambus/bench/support/regression"
	"github.com/streambus/streambus/internal/text"
)

func main() { command.Main("versus", run) }

// options is the parsed command line.
type options struct {
	bench, only, tags string
	count             int
	round, limit      time.Duration
	margin            float64
	removed           *regexp.Regexp
	errs              io.Writer
}

func run(ctx context.Context, args []string, out, errs io.Writer) error {
	o := &options{errs: errs}
	f := flag.NewFlagSet("versus", flag.ContinueOnError)
	f.SetOutput(errs)
	keep := f.String("keep", "", "build this tree's programs into this directory, run them and save the results there")
	base := f.String("base", "", "directory of a baseline to compare this tree with")
	dir := f.String("out", "", "with -base: directory for this tree's programs, base.txt and new.txt")
	f.IntVar(&o.count, "count", 8, "rounds of every benchmark; a verdict needs at least 8")
	f.DurationVar(&o.limit, "limit", 10*time.Minute, "how long to repeat undecided benchmarks after -count rounds")
	f.DurationVar(&o.round, "round", 300*time.Millisecond, "-benchtime of a sample; protocol benchmarks take a 30th of it")
	f.Float64Var(&o.margin, "margin", 0.05, "tolerated regression, as a fraction")
	f.StringVar(&o.bench, "bench", "", "benchmarks to run, as for go test; default: a selection from each package")
	f.StringVar(&o.only, "only", "", "build and run only this package: wire, engine or bench")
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
	if _, err := os.Stat(filepath.Join(*base, brokerFile)); err == nil {
		fmt.Fprintln(out, "Only the protocol benchmarks are compared: this baseline's others count rounds, not records.\n"+
			"make benchmark-release compares the brokers.")
		o.only = "wire"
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
	names := []string{commitFile, brokerFile, resultsFile}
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
	for round := range o.count {
		fmt.Fprintf(o.errs, "round %d of %d\n", round+1, o.count)
		for _, name := range slices.Sorted(maps.Keys(s.found)) {
			if _, err := s.sample(ctx, name, o.round); err != nil {
				return err
			}
		}
	}
	return os.WriteFile(filepath.Join(dir, resultsFile), s.results, 0o644)
}

// compare runs the programs of two directories in pairs, saves their results in dir and prints the verdict.
func (o *options) compare(ctx context.Context, base, next, dir string, out io.Writer) (err error) {
	if slices.ContainsFunc(o.suites(), func(s suite) bool { return s.builtIn(next) && !s.builtIn(base) }) {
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
	err = gate.Run(gate.Match(sides[0].found, sides[1].found), o.count, o.limit, func(round int, names []string) (err error) {
		if time.Since(announced) > 5*time.Second {
			announced = time.Now()
			fmt.Fprintf(o.errs, "round %d: %s to decide\n", round+1, text.Plural(len(names), "benchmark"))
		}
		for _, name := range names {
			var pair [2]regression.Samples
			// The sides take turns at going first, because the second one finds warmer caches.
			for _, i := range []int{round % 2, 1 - round%2} {
				pair[i], err = sides[i].sample(ctx, name, o.round)
				if err != nil {
					return err
				}
			}
			gate.AddBenchmarks(pair[0], pair[1], o.margin)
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
