// Command governor checks, sets and restores the CPU frequency governor for benchmarking. It is the command line of
// bench/support/cpufreq and checks.Power.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/streambus/streambus/bench/support/checks"
	"github.com/streambus/streambus/bench/support/cpufreq"
	"github.com/streambus/streambus/internal/columns"
)

const help = `governor checks and sets the CPU frequency governor for benchmarking.

Usage:
  governor [check] [--json]    check the governors, clock limits, turbo, idle states and the power source
  governor --set performance   set the governor of every CPU; the previous ones are saved in ` + cpufreq.DefaultSaved + `
  governor --restore           restore the governors from before the first --set

The output lists the checks, failures first, and ends with a verdict. CPUs with the same governor share a
row, and offline CPUs are left out. A machine without cpufreq, such as most virtual machines, passes. --set and
--restore need root. A reboot resets the governors and the saved state.

Flags:
  --set GOVERNOR   a governor that every CPU supports: performance, powersave, schedutil, ...
  --restore        undo --set
  --json           print the results as JSON
  --state FILE     where to save the previous governors (default ` + cpufreq.DefaultSaved + `)
  --sys DIR        sysfs root (default /sys)
  --help           show this help

Exit code:
  0  success; there may be warnings
  1  a fatal check failed or, with --set and --restore, a governor could not be changed
  2  usage error
`

// Exit codes.
const (
	exitOK      = 0
	exitFailure = 1
	exitUsage   = 2
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// command is the parsed command line.
type command struct {
	set     string
	restore bool
	json    bool
	tree    cpufreq.Tree
}

func parse(args []string) (c command, err error) {
	f := flag.NewFlagSet("governor", flag.ContinueOnError)
	f.SetOutput(io.Discard)
	f.StringVar(&c.set, "set", "", "")
	f.BoolVar(&c.restore, "restore", false, "")
	f.BoolVar(&c.json, "json", false, "")
	f.StringVar(&c.tree.Sys, "sys", "/sys", "")
	f.StringVar(&c.tree.Saved, "state", cpufreq.DefaultSaved, "")
	err = f.Parse(args)
	check := err == nil && f.Arg(0) == "check"
	if check {
		err = f.Parse(f.Args()[1:])
	}
	switch {
	case err != nil:
		return c, err
	case check && (c.set != "" || c.restore):
		return c, errors.New("check changes nothing: leave it out to use --set or --restore")
	case f.NArg() > 0:
		return c, fmt.Errorf("%q: unknown argument; did you mean --set %s?", f.Arg(0), f.Arg(0))
	case c.set != "" && c.restore:
		return c, errors.New("--set and --restore are mutually exclusive")
	}
	return c, nil
}

func run(args []string, stdout, stderr io.Writer) int {
	c, err := parse(args)
	if errors.Is(err, flag.ErrHelp) {
		if _, err := io.WriteString(stdout, columns.Help(help, columns.Of(stdout))); err != nil {
			return exitFailure
		}
		return exitOK
	}
	if err != nil {
		fmt.Fprintf(columns.Fit(stderr), "governor: %v\nTry `governor --help`.\n", err)
		return exitUsage
	}
	if err := c.change(); err != nil {
		fmt.Fprintf(columns.Fit(stderr), "governor: %v\n", cpufreq.Explain(err, os.Args[0]+" "+strings.Join(args, " ")))
		return exitFailure
	}
	results := checks.Power(c.tree.Sys)
	if c.json {
		err = checks.JSON(stdout, results)
	} else {
		width := columns.Of(stdout)
		_, err = io.WriteString(stdout, checks.Table(results, width)+"\n"+checks.Verdict("The CPU frequency policy", results, width))
	}
	if err != nil {
		fmt.Fprintf(columns.Fit(stderr), "governor: %v\n", err)
		return exitFailure
	}
	if checkOnly := c.set == "" && !c.restore; checkOnly && checks.Fatal(results) {
		return exitFailure
	}
	return exitOK
}

// change applies --set or --restore, if given.
func (c command) change() error {
	switch {
	case c.restore:
		return c.tree.Restore()
	case c.set != "":
		return c.tree.Set(c.set)
	}
	return nil
}
