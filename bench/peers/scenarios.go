//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/command"
	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/internal/stats"
)

// scenariosLoad stands for scenarioNames in -loads.
const scenariosLoad = "scenarios"

var scenarioNames = []string{"throughput", "spike", "soak", "stress"}

// scenariosSettings is printed above the results.
const scenariosSettings = "three brokers, replication factor 3; loadscript run --scenario NAME with its default rates, " +
	"clients and thresholds"

// scenarioOvertime bounds the setup and the drain of a run together. The scripts alone would let a saturated cluster
// drain for minutes.
const scenarioOvertime = 20 * time.Second

// scenarios warms up the clusters, and runs the scenarios on them.
func (s *suite) scenarios(ctx context.Context, out io.Writer) error {
	for _, b := range s.brokers {
		outcome, err := s.warmUpCluster(ctx, b)
		if err != nil {
			return fmt.Errorf("warm-up: %w", err)
		}
		s.progress("warm-up of %s: %s", b.name, outcome)
		fmt.Fprintf(out, "# warm-up-%s: %s\n", b.name, outcome)
	}
	names := slices.DeleteFunc(slices.Clone(scenarioNames), func(name string) bool { return !s.cells.MatchString(name) })
	for round := range s.count {
		for i, name := range names {
			s.announce(round, i, len(names), name)
			for _, b := range interleaved(s.brokers, round) {
				if err := bare.Settle(ctx, s.root, s.settleTime); err != nil {
					return err
				}
				got, err := s.runScenario(ctx, b, name)
				if err != nil {
					return err
				}
				s.got.add(round, b.name, got.of(load{name: name}))
			}
		}
	}
	return reportScenarios(out, names, s.got)
}

// runScenario runs a scenario once. loadscript creates and deletes its topic.
func (s *suite) runScenario(ctx context.Context, b *broker, name string) (got figures, err error) {
	dir, err := os.MkdirTemp(s.root, name+"-")
	if err != nil {
		return nil, err
	}
	args := []string{"run", "--scenario", name, "--duration", s.round.String(), "--brokers", b.Addr, "--out", dir, "--quiet"}
	err = s.isolated(ctx, b, func(ctx context.Context) error {
		// The stress scenario adds a tenth to its duration.
		bounded, cancel := context.WithTimeout(ctx, s.round+s.round/10+scenarioOvertime)
		defer cancel()
		cmd := command.New(bounded, s.loadscript, args...)
		stop := sampleCPU(b.nodes)
		output, exit := cmd.CombinedOutput()
		cpu, err := stop()
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		verdict := scenarioVerdict(cmd.ProcessState.ExitCode(), bounded.Err() != nil)
		text, err := os.ReadFile(filepath.Join(dir, "results.json"))
		if verdict == "" || err != nil {
			return fmt.Errorf("scenario %s: %w\n%s", name, errors.Join(exit, err), output)
		}
		got, err = scenarioFigures(text, cpu)
		if err != nil {
			return err
		}
		got[verdict] = 1
		s.progress("  %-16s %-10s %-7s %6.0f records/s, p50 %.1f ms, brokers %.2f cores", b.name, name, verdict,
			got["records/s"], got["e2e-p50-us"]/1e3, got["cores"])
		return nil
	})
	return got, err
}

// sampleCPU measures the processes in short intervals until stop is called, because only loadscript's results tell when
// its load began.
func sampleCPU(nodes []*harness.Process) (stop func() ([]cpuSample, error)) {
	ctx, cancel := context.WithCancel(context.Background())
	var samples []cpuSample
	var sampler errgroup.Group
	sampler.Go(func() error {
		for ctx.Err() == nil {
			elapsed, cpu, err := harness.Timed(nodes, func() error { time.Sleep(200 * time.Millisecond); return nil })
			if err != nil {
				return fmt.Errorf("read the brokers' CPU time: %w", err)
			}
			samples = append(samples, cpuSample{time.Now(), elapsed, cpu.Seconds() / elapsed.Seconds()})
		}
		return nil
	})
	return func() ([]cpuSample, error) {
		cancel()
		err := sampler.Wait()
		return samples, err
	}
}

// reportScenarios prints a line for each scenario and side, with the medians and the number of rounds with each verdict.
func reportScenarios(out io.Writer, names []string, all results) error {
	var text strings.Builder
	for _, name := range names {
		for _, side := range []string{streambus, "kafka"} {
			rounds := all[side]
			if len(rounds) == 0 {
				continue
			}
			fmt.Fprintf(&text, "BenchmarkScenarios/scenario=%s/broker=%s\t%d", name, side, len(rounds))
			for _, unit := range scenarioUnits {
				if values, _ := paired(rounds, rounds, unit+"/"+name); len(values) > 0 {
					fmt.Fprintf(&text, "\t%.5g %s", stats.Median(values), unit)
				}
			}
			for _, verdict := range []string{"pass", "fail", "invalid"} {
				values, _ := paired(rounds, rounds, verdict+"/"+name)
				fmt.Fprintf(&text, "\t%d %s", len(values), verdict)
			}
			text.WriteByte('\n')
		}
	}
	_, err := io.WriteString(out, text.String())
	return err
}
