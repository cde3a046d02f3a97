// Load runs short versions of the bundled load scripts and prints their results in the Go benchmark format
// (loadscript's bench.txt).
//
//	go run ./bench/load [-loadscript bin/loadscript] [-duration 20s] [-count 1] [SCRIPT…]
//
// A failed threshold or an overloaded generator is reported on stderr, and the results are still printed. A script that
// loses records or fails to run is an error, which ends the program after the other scripts have run.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/bench/internal/command"
	"github.com/streambus/streambus/internal/tempdir"
)

// quarter is a placeholder for a quarter of the script's duration.
const quarter = "QUARTER"

// short lists the default scripts, with parameters that scale them down for two cores.
var short = []struct {
	script string
	params []string
}{
	{"throughput", []string{"--rate", "10k/s", "--producers", "4", "--consumers", "4"}},
	{"latency", []string{"--rate", "1k/s"}},
	{"spike", []string{"--rate", "1k/s", "--spike-rate", "10k/s", "--spike-duration", quarter}},
	{"stress", []string{"--rate", "20k/s", "--usual", "2k/s", "--producers", "4", "--consumers", "4"}},
	{"soak", []string{"--rate", "2k/s", "--producers", "2", "--consumers", "2"}},
	{"consumer_group", []string{"--rate", "1k/s"}},
}

// shortest is the least duration of a script that has one. A spike needs room for its ramps and for a baseline.
var shortest = map[string]time.Duration{"spike": 8 * time.Second}

// outcomes describes the loadscript exit codes that leave results (docs/reference/loadscript-cli.md).
var outcomes = map[int]string{0: "passed", 99: "a threshold failed", 95: "the measurement is invalid: the generator did not keep up"}

func main() { command.Main("load", run) }

func run(ctx context.Context, args []string, out, errs io.Writer) error {
	f := flag.NewFlagSet("load", flag.ContinueOnError)
	f.SetOutput(errs)
	program := f.String("loadscript", "bin/loadscript", "the program to run (make build)")
	scripts := f.String("scripts", "scripts", "directory of the scripts")
	duration := f.Duration("duration", 20*time.Second, "duration of each script's load")
	count := f.Int("count", 1, "number of passes over the scripts")
	if err := f.Parse(args); err != nil {
		return err
	}
	if err := checkScripts(f.Args()); err != nil {
		return err
	}
	tmp, err := os.MkdirTemp(tempdir.OnDisk(), "streambus-load-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(tmp) }()
	if _, err := io.WriteString(out, "pkg: github.com/streambus/streambus/loadscript\n"); err != nil {
		return err
	}
	var failures error
	started, total := 0, *count*cmp.Or(f.NArg(), len(short))
	for pass := range *count {
		for _, s := range short {
			if f.NArg() > 0 && !slices.Contains(f.Args(), s.script) {
				continue
			}
			dir := filepath.Join(tmp, fmt.Sprintf("%s-%d", s.script, pass))
			length := max(*duration, shortest[s.script])
			line := append([]string{"run", filepath.Join(*scripts, s.script+".star"), "--quiet", "--out", dir,
				"--duration", length.String()}, s.params...)
			if i := slices.Index(line, quarter); i >= 0 {
				line[i] = (length / 4).String()
			}
			started++
			fmt.Fprintf(errs, "[%d/%d] %s.star for %v\n", started, total, s.script, length)
			failures = errors.Join(failures, runScript(ctx, *program, line, dir, out, errs))
			if ctx.Err() != nil {
				return errors.Join(failures, ctx.Err())
			}
		}
	}
	return failures
}

// checkScripts rejects unknown scripts before any is run.
func checkScripts(scripts []string) error {
	var names []string
	for _, s := range short {
		names = append(names, s.script)
	}
	for _, s := range scripts {
		if !slices.Contains(names, s) {
			return fmt.Errorf("%s: unknown script; want one of %s", s, strings.Join(names, ", "))
		}
	}
	return nil
}

// runScript runs a script and copies its results to out.
func runScript(ctx context.Context, program string, line []string, dir string, out, errs io.Writer) error {
	fmt.Fprintln(errs, "  ", program, strings.Join(line, " "))
	cmd := command.New(ctx, program, line...)
	cmd.WaitDelay = 30 * time.Second
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		return fmt.Errorf("%w (make build)", err)
	}
	code := cmd.ProcessState.ExitCode()
	meaning, ok := outcomes[code]
	if !ok {
		return fmt.Errorf("%s exited with code %d:\n%s", line[1], code, output)
	}
	fmt.Fprintln(errs, "  ", meaning)
	text, err := os.ReadFile(filepath.Join(dir, "bench.txt"))
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "# outcome: %s\n%s", meaning, text)
	return err
}
