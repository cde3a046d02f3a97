package main

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/output/sweep"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script/threshold"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

const sweepLong = `Runs a script at several rates, and draws p50 and p99 latency against throughput. Each variant is a line, and gets its
highest rate within the SLO. --vary and --variant define variants by script parameters, or by the flags that select a
cluster. The script needs one scenario at a constant rate. --duration is the length of each run.

Without --rates, a search starts at the script's rate (--rate), doubles it until the SLO is missed, and bisects to within
5 %. Each point is an ordinary run with its own topics, verification and report. If loadscript reaches its own limit
before the cluster does, the result reads "at least". With the same --out, a sweep reuses its finished runs.

The exit code is 0 if every variant has a rate within the SLO and no run failed. It is 99 if a variant has none or a run
had too many errors, and 95 if loadscript was the limit at every rate or a quota could not be measured. Any other failure
of a run gives that run's code.`

// sweepFlags are the flags that apply to a sweep as a whole.
type sweepFlags struct {
	vary, variants, slo []string
	rates, maxRate      string
	repeat              int
	out                 string
	quiet, dryRun       bool
}

func newSweep(stdout, stderr io.Writer) *cobra.Command {
	f, common := &sweepFlags{}, &variantFlags{}
	cmd := scriptCommand("sweep SCRIPT [flags]", "Chart latency against throughput for several settings or clusters", sweepLong,
		`  loadscript sweep @std/latency.star --duration 30s \
      --slo 'e2e.latency.p99 < 50ms'
  loadscript sweep @std/load.star --vary linger=0ms,5ms,20ms \
      --vary acks=1,all --slo 'produce.latency.p99 < 50ms'
  loadscript sweep @std/latency.star --duration 30s --rates 5k/s,10k/s,20k/s \
      --repeat 6 --out results/sweep
  loadscript sweep @std/latency.star --duration 30s \
      --variant 'old=--command-config old.properties' \
      --variant 'new=--brokers new1:9092,new2:9092'`, stdout, stderr, &common.script, func(cmd *cobra.Command, cl commandLine) error {
			return f.run(cmd, cl, common, stdout, stderr)
		})
	common.add(cmd.Flags())
	flags := cmd.Flags()
	flags.StringArrayVar(&f.vary, "vary", nil, "a variant for each value of a parameter or flag: `name=a,b,…`; several give all combinations")
	flags.StringArrayVar(&f.variants, "variant", nil, "a named variant with parameters and flags of its own: `'name=--flag value …'`")
	flags.StringArrayVar(&f.slo, "slo", nil, "a `threshold` that a rate must meet; repeatable (default: the script's thresholds)")
	flags.StringVar(&f.rates, "rates", "auto", "the rates to measure, as a `list` like 1k/s,5k/s, or auto to search")
	flags.StringVar(&f.maxRate, "max-rate", "", "the highest `rate` that the search may try")
	flags.IntVar(&f.repeat, "repeat", 1, "run each point `N` times; from 6 on, points have confidence intervals")
	flags.StringVarP(&f.out, "out", "o", "", "`directory` for the results, or of a sweep to resume (default: SCRIPT-sweep-TIME in loadscript-results)")
	flags.BoolVarP(&f.quiet, "quiet", "q", false, "hide the progress within each run")
	flags.BoolVar(&f.dryRun, "dry-run", false, "print the variants and the estimated time and bytes, and send no records")
	return cmd
}

func (f *sweepFlags) run(cmd *cobra.Command, cl commandLine, common *variantFlags, stdout, stderr io.Writer) error {
	opts, err := f.options()
	if err != nil {
		return err
	}
	variants, err := f.loadVariants(cmd, cl, common, stderr)
	if err != nil {
		return err
	}
	opts.Log = stderr
	if opts.Dir == "" {
		base := filepath.Base(variants[0].Plan.Script)
		opts.Dir = filepath.Join("loadscript-results", strings.TrimSuffix(base, filepath.Ext(base))+"-sweep-"+time.Now().Format("20060102-150405"))
	}
	s := sweep.New(variants, opts)
	for _, v := range variants {
		output.Printf(stdout, "variant  %s\n", v.Name)
	}
	output.Printf(stdout, "%s", s.Estimate())
	if f.dryRun {
		return nil
	}
	if err := s.CheckDir(); err != nil {
		return usagef("results directory %s: %v", opts.Dir, err)
	}
	output.Printf(stdout, "to resume after an interruption, repeat the command with --out %s\n\n", opts.Dir)
	if err := s.Run(cmd.Context()); err != nil {
		return &exit{code: plan.Worse(s.ExitCode(), plan.ExitInternal), msg: fmt.Sprintf("results directory %s: %s", opts.Dir, describeFileError(err))}
	}
	if err := s.WriteText(stdout); err != nil {
		return &exit{code: plan.Worse(s.ExitCode(), plan.ExitInternal), msg: fmt.Sprintf("print summary: %v", err)}
	}
	if code := s.ExitCode(); code != plan.ExitPass {
		return &exit{code: code}
	}
	return nil
}

// maxRepeat keeps a typing error from planning a sweep without end.
const maxRepeat = 100

func (f *sweepFlags) options() (o sweep.Options, err error) {
	o.Dir, o.Repeat = f.out, f.repeat
	switch {
	case f.repeat < 1 || f.repeat > maxRepeat:
		return o, usagef("--repeat %d: want 1 to %d runs", f.repeat, maxRepeat)
	case f.maxRate != "" && f.rates != "auto":
		return o, usagef("--max-rate limits a search, so it cannot be combined with a list of --rates")
	case f.maxRate != "":
		o.MaxRate, err = recordRate("--max-rate", f.maxRate)
	case f.rates != "auto":
		for text := range strings.SplitSeq(f.rates, ",") {
			rate, err := recordRate("--rates", strings.TrimSpace(text))
			if err != nil {
				return o, err
			}
			o.Rates = append(o.Rates, rate)
		}
		slices.Sort(o.Rates)
	}
	return o, err
}

func recordRate(flag, text string) (float64, error) {
	rate, err := units.ParseRate(text)
	if err != nil || rate.Bytes || rate.PerSecond <= 0 || rate.PerSecond > plan.MaxRate {
		return 0, usagef("%s %q: want records per second, such as 5k/s", flag, text)
	}
	return rate.PerSecond, nil
}

// thresholds parses --slo.
func (f *sweepFlags) thresholds() (list []plan.Threshold, err error) {
	for _, text := range f.slo {
		e, wrong := threshold.Parse(text)
		switch {
		case wrong != nil && wrong.Suggest != "":
			return nil, usagef("--slo %q: %s; did you mean %s?", text, wrong.Msg, wrong.Suggest)
		case wrong != nil:
			return nil, usagef("--slo %q: %s; for example --slo 'produce.latency.p99 < 50ms'", text, wrong.Msg)
		}
		if m, _ := plan.LookupMetric(e.Metric); m.Unit == plan.UnitRate {
			return nil, usagef("--slo %q: the sweep varies the rate, and checks itself that each is sustained", text)
		}
		list = append(list, plan.Threshold{Expr: e.Text, Metric: e.Metric, Stat: e.Stat, Op: e.Op, Value: e.Value, Group: e.Group, Topic: e.Topic})
	}
	return list, nil
}
