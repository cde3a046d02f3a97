package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/streambus/streambus/bench/bare"
)

// sweepLoad names the sweep in -loads.
const sweepLoad = "sweep"

// sweepNames label the lines. They state the durability of each side's defaults, because the chart is shown alone.
var sweepNames = map[string]string{
	streambus: "StreamBus (flushes before it acknowledges)",
	"kafka":   "Apache Kafka (acknowledges from the page cache)",
	baseline:  "StreamBus baseline",
}

// sweepWarmUps is the length of each broker's warm-up, in runs of the sweep. The JVM has to compile the code for this
// load's idempotent producers and consumer group.
const sweepWarmUps = 3

// sweep warms up the brokers with the sweep's own load, and has loadscript draw their latency against throughput.
func (s *suite) sweep(ctx context.Context, out io.Writer) error {
	args := []string{"sweep", "@std/latency.star", "--duration", s.round.String(), "--slo", "e2e.latency.p99 < 100ms", "--quiet"}
	warmUp := sweepWarmUps * s.round
	warmRate := fmt.Sprintf("%.0fKiB/s", float64(s.warmBytes()>>10)/warmUp.Seconds()+1)
	for _, b := range s.brokers {
		fmt.Fprintln(s.errs, "warming up", b.name)
		text, err := s.loadscriptCommand(ctx, "run", "@std/latency.star", "--brokers", b.Addr, "--rate", warmRate,
			"--duration", warmUp.String(), "--out", filepath.Join(s.root, "warm-up"), "--quiet").CombinedOutput()
		// A cold broker may miss the script's thresholds (99), and delay the generator on the same machine (95).
		if exit := (*exec.ExitError)(nil); err != nil && !(errors.As(err, &exit) && slices.Contains([]int{95, 99}, exit.ExitCode())) {
			return fmt.Errorf("warm up %s: %w\n%s", b.name, err, text)
		}
		args = append(args, "--variant", sweepNames[b.name]+"=--brokers "+b.Addr)
	}
	if err := bare.Flush(s.root); err != nil {
		return err
	}
	cmd := s.loadscriptCommand(ctx, append(args, strings.Fields(s.sweepFlags)...)...)
	cmd.Stdout, cmd.Stderr = out, s.errs
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("loadscript sweep: %w", err)
	}
	return nil
}

// loadscriptCommand returns a command that still writes its results when ctx is cancelled.
func (p *paths) loadscriptCommand(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, p.loadscript, args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	return cmd
}
