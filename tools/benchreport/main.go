// Benchreport turns results in the Go benchmark format into tables, plots and comparisons.
//
//	benchreport report -o DIR FILE…           a self-contained DIR/benchmarks.html, and DIR/benchmarks.md
//	benchreport summary FILE…                 the main figures and the targets, for a terminal
//	benchreport docs                          docs/reference/benchmarks.md, from bench/results
//	benchreport compare -margin 0.05 BASE NEW the regressions, and a verdict
//
// It does not run benchmarks; bench/record and bench/versus do. benchstat reads the same files.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"

	"github.com/streambus/streambus/bench/support/regression"
	"github.com/streambus/streambus/internal/columns"
)

const help = `benchreport turns results in the Go benchmark format into tables, plots and comparisons.

Usage:
  benchreport report [-o DIR] FILE...
      Write a self-contained DIR/benchmarks.html, and DIR/benchmarks.md. It pools all rounds of each benchmark's newest commit.
      Runs on a model of a volume get sections of their own. Default: -o bin/benchmarks.
  benchreport summary [-pool DIR] FILE...
      Print the main figures beside their baselines, and the targets, met or missed.
      -pool adds the rounds in DIR that have the same benchmark, commit, machine, disk and length.
  benchreport docs [-results DIR] [-o DIR]
      Write the manual's benchmarks.md and the README's chart. Default: -results bench/results -o docs/reference.
  benchreport compare [-margin 0.05] [-alpha 0.05] [-removed REGEXP] [-table FILE] BASE NEW
      Compare two files with several samples of each benchmark. -margin is the tolerated change, as a fraction.
      Each row gets a confidence interval at the level 1-alpha, and is worse, undecided, better or within the margin.
      The output counts the rows, and ends with a sentence for each regression. -table saves all rows.
      -removed matches the benchmarks that NEW lacks on purpose.

Exit code:
  0  success; no regression
  1  compare found a regression beyond the margin
  2  usage error, or an unreadable file
  3  compare is inconclusive: a row is undecided or missing
`

func main() {
	err := run(os.Args[1:], os.Stdout, os.Stderr)
	if err == nil || errors.Is(err, flag.ErrHelp) {
		return
	}
	fmt.Fprintln(os.Stderr, "benchreport:", err)
	switch {
	case errors.Is(err, regression.ErrWorse):
		os.Exit(1)
	case errors.Is(err, regression.ErrUndecided):
		os.Exit(3)
	}
	os.Exit(2)
}

func run(args []string, out, errs io.Writer) error {
	if len(args) == 0 {
		return errors.New("want a command: report, summary, docs or compare (see --help)")
	}
	f := flag.NewFlagSet("benchreport "+args[0], flag.ContinueOnError)
	f.SetOutput(errs)
	f.Usage = func() { fmt.Fprint(out, help) }
	switch args[0] {
	case "help", "-h", "-help", "--help":
		f.Usage()
		return flag.ErrHelp
	case "report":
		dir := f.String("o", "bin/benchmarks", "output directory for benchmarks.html and benchmarks.md")
		if err := f.Parse(args[1:]); err != nil {
			return err
		}
		s, err := readFiles(f.Args())
		if len(s) == 0 {
			return cmp.Or(err, errors.New("report: no results; run a suite first, such as make benchmark-storage"))
		}
		return writeReport(s, *dir, errs)
	case "summary":
		dir := f.String("pool", "", "directory with earlier runs, whose rounds of the same benchmarks count too")
		if err := f.Parse(args[1:]); err != nil {
			return err
		}
		s, err := readFiles(f.Args())
		if err != nil {
			return err
		}
		if *dir != "" {
			earlier, err := readDir(*dir)
			if err != nil {
				return err
			}
			s = s.withEarlier(earlier)
		}
		return writeSummary(s.pooled(), cmp.Or(columns.Of(out), 80), out)
	case "docs":
		results := f.String("results", "bench/results", "directory of results")
		dir := f.String("o", "docs/reference", "output directory for benchmarks.md")
		if err := f.Parse(args[1:]); err != nil {
			return err
		}
		return writeDocs(*results, *dir, errs)
	case "compare":
		var g regression.Gate
		margin := f.Float64("margin", 0.05, "tolerated change, as a fraction")
		f.Float64Var(&g.Alpha, "alpha", regression.DefaultAlpha, "probability of a wrong verdict")
		f.StringVar(&g.Table, "table", "", "file for the figures of all rows")
		f.Func("removed", "benchmarks that NEW lacks on purpose", func(pattern string) (err error) {
			g.Removed, err = regexp.Compile(pattern)
			return err
		})
		if err := f.Parse(args[1:]); err != nil {
			return err
		}
		if f.NArg() != 2 || *margin < 0 || g.Alpha <= 0 || g.Alpha >= 1 {
			return errors.New("compare: want two files, BASE and NEW, a -margin of 0 or more, and an -alpha between 0 and 1")
		}
		if err := addFiles(&g, f.Arg(0), f.Arg(1), *margin); err != nil {
			return err
		}
		return g.Report(out)
	}
	return fmt.Errorf("unknown command %q: want report, summary, docs or compare (see --help)", args[0])
}
