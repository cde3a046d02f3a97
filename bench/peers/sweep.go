//go:build linux

package main

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/command"
)

// sweepLoad names the sweep in -loads.
const sweepLoad = "sweep"

// sweepSettings is printed above the results.
const sweepSettings = "loadscript sweep @std/latency.star: 4 idempotent producers with acks=all, Poisson arrivals, records " +
	"of 1 KiB, 6 partitions, a group of 4 consumers; latency is end-to-end; SLO: " + sweepSLO

const sweepSLO = "e2e.latency.p99 < 100ms"

// sweepNames label the lines. They state the durability of each side's defaults, because the chart is shown alone.
var sweepNames = map[string]string{
	streambus: "StreamBus (flushes before it acknowledges)",
	"kafka":   "Apache Kafka (acknowledges from the page cache)",
	baseline:  "StreamBus baseline",
}

// sweepWarmUps is the length of each broker's warm-up, in runs of the sweep. The JVM has to compile the code for this
// load's idempotent producers and consumer group.
const sweepWarmUps = 5

// sweep warms up the brokers with the sweep's own load, and has loadscript draw their latency against throughput.
func (s *suite) sweep(ctx context.Context, out io.Writer) error {
	args := []string{"sweep", "@std/latency.star", "--duration", s.round.String(), "--slo", sweepSLO, "--out", s.sweepDir, "--quiet"}
	warmUp := sweepWarmUps * s.round
	warmRate := fmt.Sprintf("%.0fKiB/s", float64(s.warmBytes()>>10)/warmUp.Seconds()+1)
	for _, b := range s.brokers {
		fmt.Fprintln(s.errs, "warming up", b.name)
		text, err := command.New(ctx, s.loadscript, "run", "@std/latency.star", "--brokers", b.Addr, "--rate", warmRate,
			"--duration", warmUp.String(), "--out", filepath.Join(s.root, "warm-up"), "--quiet").CombinedOutput()
		if !measured(err) {
			return fmt.Errorf("warm up %s: %w\n%s", b.name, err, text)
		}
		args = append(args, "--variant", sweepNames[b.name]+"=--brokers "+b.Addr)
	}
	if err := bare.Flush(s.root); err != nil {
		return err
	}
	cmd := command.New(ctx, s.loadscript, append(args, strings.Fields(s.sweepFlags)...)...)
	cmd.Stdout, cmd.Stderr = s.errs, s.errs
	if err := cmd.Run(); !measured(err) {
		return fmt.Errorf("loadscript sweep: %w", err)
	}
	points, err := os.ReadFile(filepath.Join(s.sweepDir, "sweep.csv"))
	if err != nil {
		return err
	}
	return reportSweep(out, string(points))
}

// measured reports whether loadscript has results. A broker may miss thresholds (99), and delay the generator on the same
// machine (95).
func measured(err error) bool {
	var exit *exec.ExitError
	return err == nil || errors.As(err, &exit) && slices.Contains([]int{95, 99}, exit.ExitCode())
}

// reportSweep prints a line for each point of sweep.csv that has figures. A comment before it has the point's status.
func reportSweep(out io.Writer, points string) error {
	rows, err := csv.NewReader(strings.NewReader(points)).ReadAll()
	if err != nil || len(rows) < 2 {
		return errors.Join(errors.New("sweep.csv has no points"), err)
	}
	sides := map[string]string{}
	for side, name := range sweepNames {
		sides[name] = side
	}
	var text strings.Builder
	for _, row := range rows[1:] {
		cell := map[string]string{}
		for i, column := range rows[0] {
			cell[column] = row[i]
		}
		if cell["achieved_rate"] == "" || cell["p99_ms"] == "" {
			fmt.Fprintf(&text, "# %s at %s records/s has no figures (%s)\n", cell["variant"], cell["offered_rate"], cell["status"])
			continue
		}
		if cell["status"] == "pass" {
			cell["status"] = "passed" // as in the load suite
		}
		fmt.Fprintf(&text, "# outcome: %s\nBenchmarkSweep/broker=%s/rate=%s\t%s\t%s records/s\t%s p50-ms\t%s p99-ms\n", cell["status"],
			sides[cell["variant"]], cell["offered_rate"], cell["runs"], cell["achieved_rate"], cell["p50_ms"], cell["p99_ms"])
	}
	_, err = io.WriteString(out, text.String())
	return err
}
