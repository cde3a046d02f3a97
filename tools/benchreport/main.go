// Benchreport turns results in the Go benchmark format into tables, plots and comparisons.
//
//	benchreport report -o DIR FILE…           a self-contained DIR/benchmarks.html, and DIR/benchmarks.md
//	benchreport docs                          docs/reference/benchmarks.md and its plots, from bench/results
//	benchreport compare -margin 0.05 BASE NEW significant changes, and the smallest detectable ones
//
// It does not run benchmarks; bench/record and bench/versus do. benchstat reads the same files.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const help = `benchreport turns results in the Go benchmark format into tables, plots and comparisons.

Usage:
  benchreport report [-o DIR] FILE...
      Write a self-contained DIR/benchmarks.html, and DIR/benchmarks.md, from the newest run of each benchmark.
      Default: -o bin/benchmarks.
  benchreport docs [-results DIR] [-o DIR]
      Write the manual's benchmarks.md and its plots. Default: -results bench/results -o docs/reference.
  benchreport compare [-margin 0.05] [-alpha 0.05] BASE NEW
      Compare two files with several samples of each benchmark. -margin is the tolerated change, as a fraction.
      -alpha is the probability of any false positive over all comparisons.

Exit code:
  0  success; no regression
  1  compare found a significant regression beyond the margin
  2  usage error, or an unreadable file
`

func main() {
	err := run(os.Args[1:], os.Stdout, os.Stderr)
	if err == nil || errors.Is(err, flag.ErrHelp) {
		return
	}
	fmt.Fprintln(os.Stderr, "benchreport:", err)
	if errors.Is(err, errRegression) {
		os.Exit(1)
	}
	os.Exit(2)
}

func run(args []string, out, errs io.Writer) error {
	if len(args) == 0 {
		return errors.New("want a command: report, docs or compare (see --help)")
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
		if f.NArg() == 0 {
			return errors.New("report: want at least one results file")
		}
		s, err := readFiles(f.Args())
		if err != nil {
			return err
		}
		return writeReport(s.newest(), *dir, errs)
	case "docs":
		results := f.String("results", "bench/results", "directory of results")
		dir := f.String("o", "docs/reference", "output directory for benchmarks.md and its plots")
		if err := f.Parse(args[1:]); err != nil {
			return err
		}
		files, err := documents(*results)
		if err != nil {
			return err
		}
		for name, text := range files {
			if err := os.WriteFile(filepath.Join(*dir, name), text, 0o644); err != nil {
				return err
			}
		}
		fmt.Fprintf(errs, "written: %s and %d plots\n", filepath.Join(*dir, "benchmarks.md"), len(files)-1)
		return nil
	case "compare":
		margin := f.Float64("margin", 0.05, "tolerated change, as a fraction")
		alpha := f.Float64("alpha", 0.05, "probability of any false positive over all comparisons")
		if err := f.Parse(args[1:]); err != nil {
			return err
		}
		if f.NArg() != 2 || *margin < 0 || *alpha <= 0 || *alpha >= 1 {
			return errors.New("compare: want two files, BASE and NEW, a -margin of 0 or more and an -alpha between 0 and 1")
		}
		return compareFiles(f.Arg(0), f.Arg(1), *margin, *alpha, out)
	}
	return fmt.Errorf("unknown command %q: want report, docs or compare (see --help)", args[0])
}

// documents returns benchmarks.md and its plots for the results in dir.
func documents(dir string) (map[string][]byte, error) {
	names, err := filepath.Glob(filepath.Join(dir, "*.txt"))
	if err != nil {
		return nil, err
	}
	// single rounds, used only by compare
	names = slices.DeleteFunc(names, func(n string) bool { return strings.Contains(n, "-baseline-") })
	slices.Sort(names)
	s, err := readFiles(names)
	if err != nil {
		return nil, err
	}
	return document(s.newest()), nil
}
