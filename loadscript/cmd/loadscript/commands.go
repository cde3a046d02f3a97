package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/loadscript/internal/script/docgen"
	"github.com/streambus/streambus/wire/client"
)

// scriptCommand builds run, check or plan, which share their command-line parsing.
func scriptCommand(use, short, long, example string, stdout, stderr io.Writer, f *scriptFlags,
	run func(cmd *cobra.Command, cl commandLine) error) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Long: long, Example: example,
		DisableFlagParsing: true, // splitArgs parses, because the script's flags are not known yet
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return []string{"star"}, cobra.ShellCompDirectiveFilterFileExt
		},
	}
	f.add(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := splitArgs(cmd.Flags(), args)
		if err != nil {
			return err
		}
		for i, path := range cl.scripts {
			cl.scripts[i] = locate(path)
		}
		if f.omb != "" {
			if len(cl.scripts) > 0 {
				return usagef("%s takes a script or --import-omb, not both", cmd.CommandPath())
			}
			cl.scripts = []string{f.omb}
		} else if f.driver != "" {
			return usagef("--omb-driver requires --import-omb FILE")
		}
		if slices.Contains(cl.scripts, stdinPath) {
			if f.stdin, err = readStdin(os.Stdin); err != nil {
				return err
			}
		}
		if len(cl.scripts) == 0 && len(cl.settings)+len(f.params) > 0 {
			if err := cl.chooseScript(); err != nil {
				return err
			}
		}
		if cl.help {
			return scriptHelp(cmd, cl, f, stdout, stderr)
		}
		if len(cl.scripts) == 0 {
			return usagef("%s needs a script, or a load: %s @std/smoke.star, %[1]s --topic orders --rate 2k/s",
				cmd.CommandPath(), cmd.CommandPath())
		}
		return run(cmd, cl)
	}
	return cmd
}

// scriptHelp prints the command's help. If a script is named, its parameters precede the flags.
func scriptHelp(cmd *cobra.Command, cl commandLine, f *scriptFlags, stdout, stderr io.Writer) error {
	if len(cl.scripts) == 0 {
		return cmd.Help()
	}
	settings, err := f.settings(cmd.Flags(), cl)
	if err != nil {
		return err
	}
	path := cl.scripts[0]
	s, loadErr := f.read(cmd.Context(), path, settings, nil)
	if _, diags := loadErr.(script.Errors); loadErr != nil && !diags {
		return loadError(cmd.Context(), path, loadErr, stderr)
	}
	var text strings.Builder
	if s.Doc != "" {
		fmt.Fprintf(&text, "%s\n\n", s.Doc)
	}
	fmt.Fprintf(&text, "Usage:\n  %s %s [flags]\n\n", cmd.CommandPath(), path)
	printParams(&text, path, s.Params)
	var declared []string
	for _, p := range s.Params {
		declared = append(declared, p.Name)
	}
	text.WriteString(flagsAfterParams(cmd, declared))
	_, _ = io.WriteString(stdout, columns.Help(text.String(), columns.Of(stdout)))
	if loadErr != nil {
		output.Printf(stderr, "\nthis script has errors, so the list may be incomplete: run `loadscript check %s`\n", path)
	}
	return nil
}

func printParams(w io.Writer, path string, params []plan.Param) {
	if len(params) == 0 {
		fmt.Fprintf(w, "%s declares no parameters.\n\n", path)
		return
	}
	fmt.Fprintf(w, "Parameters of %s:\n", path)
	table := columns.Table{Indent: "      "}
	for _, p := range params {
		help := p.Help
		if p.Default != "" {
			help = strings.TrimSpace(help + " (default " + p.Default + ")")
		}
		table.Add("--"+script.Dashed(p.Name), help)
	}
	fmt.Fprintln(w, table.Render(0))
}

const runLong = `Runs a script's load against a cluster, evaluates its thresholds, and verifies that no record was lost, duplicated,
reordered or corrupted. Without --brokers, the run starts an embedded StreamBus broker. --nodes 3 starts three, for
faults that need replicas, and --cluster kafka:3 starts Apache Kafka instead. A fault that the cluster does not support
is a script error (107), reported before anything starts.

Parameters that the script declares with param() become flags; ` + "`loadscript run SCRIPT --help`" + ` lists them. --rate,
--duration and --nodes work with every script: if it does not declare them, all rates and times scale proportionally.
Without a script, --topic, --rate, --duration and --size define a constant load (` + "`loadscript run @std/load.star --help`" + `).
An existing topic then gets records with the schema of its newest one; if that is unclear, nothing is sent.
--scenario throughput|stress|soak|spike runs the bundled script of that name, and --help after it lists its flags.

Every run reports the incidents that it observes: brokers that go down, shrinking ISRs and leader changes. To cause them
on your own cluster, give --hook or --while. Hooks apply the script's kill and restart faults; if it has no faults, they
restart every broker in turn. A broker that a hook has stopped is started again however the run ends.

The first interrupt stops the load and still writes the report (exit code 105); a second one exits immediately.
Exit codes: 0 passed, 99 threshold failed, 96 invariant violated, 95 invalid measurement, 94 cluster unreachable or
records not verified, 104 invalid flags, 105 stopped by a signal, 107 script error.`

func newRun(stdout, stderr io.Writer) *cobra.Command {
	f, secure, repeats, part := &scriptFlags{}, &securityFlags{}, &repeatFlags{}, &segmentFlags{}
	opts := &runOptions{Stdout: stdout, Stderr: stderr}
	cmd := scriptCommand("run SCRIPT [flags]", "Run a script against a cluster", runLong,
		`  loadscript run scripts/smoke.star
  loadscript run scripts/spike.star --duration 2m --rate 5k/s --spike-rate 50k/s
  loadscript run scripts/spike.star --brokers host1:9092,host2:9092 \
      --out results/today
  loadscript run scripts/spike.star --command-config client.properties
  loadscript run drill.star --brokers host1:9092 \
      --hook restart='kubectl delete pod "kafka-$BROKER_ID"'
  loadscript run drill.star --brokers host1:9092 --while ./upgrade.sh
  loadscript run scripts/latency.star --ab base=./old,cand=bin/streambus
  loadscript run scripts/failover.star --nodes 3
  loadscript run scripts/failover.star --nodes 3 --cluster kafka \
      --kafka-home ~/kafka_2.13-4.4.0
  loadscript run scripts/spike.star --help
  loadscript run @std/spike.star  # the bundled script, ignoring local files
  loadscript run --topic orders --rate 2k/s --duration 30s --size 1KiB
  loadscript run --topic orders --brokers host1:9092 \
      --schema-registry http://host1:8081
  loadscript run --scenario spike --duration 5m --rate 1000 --spike-rate 10000
  loadscript run - < my.star`, stdout, stderr, f, func(cmd *cobra.Command, cl commandLine) error {
			return run(cmd, cl, f, secure, repeats, part, opts)
		})
	flags := cmd.Flags()
	flags.StringVarP(&opts.Out, "out", "o", "", "`directory` for the results (default loadscript-results/SCRIPT-TIME)")
	flags.BoolVarP(&opts.Quiet, "quiet", "q", false, "hide progress; print only the summary")
	flags.StringVar(&opts.Format, "format", "text",
		"summary format: `text|json|kafka-perf`; kafka-perf matches the final line of kafka-producer-perf-test")
	flags.String("live-report", "", "serve the report during the run at http://127.0.0.1:`port`; 0 takes a free port")
	flags.StringVar(&opts.Live.Prometheus, "prometheus", "", "serve live metrics at http://`host:port`/metrics")
	flags.StringVar(&opts.Live.RemoteWrite, "remote-write", "", "send live metrics to this Prometheus remote-write `URL`")
	flags.IntVar(&repeats.repeat, "repeat", 0, "run `N` times, into OUT/1, OUT/2, … (with --ab: per side, default 10)")
	flags.StringVar(&repeats.ab, "ab", "", "compare two streambus binaries in interleaved runs: `base=PATH,cand=PATH`")
	flags.BoolVar(&f.correctnessOnly, "correctness-only", false,
		"for a busy machine: only warn of missed thresholds on latency, rate and lag, and fail for any rejected record")
	opts.addClusterFlags(flags)
	f.useRegistry(&opts.RegistryFlags, secure)
	opts.Drill.add(flags)
	part.add(flags)
	secure.add(flags)
	cmd.SetHelpFunc(func(cmd *cobra.Command, _ []string) { printRunHelp(cmd, stdout) })
	return cmd
}

func run(cmd *cobra.Command, cl commandLine, f *scriptFlags, secure *securityFlags, repeats *repeatFlags,
	part *segmentFlags, opts *runOptions) error {
	path, settings, err := oneScript(cmd, cl, f)
	if err != nil {
		return err
	}
	if err := checkFormat(opts.Format, "kafka-perf"); err != nil {
		return err
	}
	if err := repeats.check(cmd.Flags()); err != nil {
		return err
	}
	f.use, f.clusterLimit = loading, opts.Prepare
	l, err := load(cmd.Context(), cmd, path, f, settings, opts.Stderr)
	if err != nil {
		return err
	}
	opts.Brokers, opts.Unreachable = l.brokers, f.unreachable
	opts.SkipTopicCheck = opts.SkipTopicCheck || f.randomBytes
	if opts.Security, err = f.security(l.brokers); err != nil {
		return err
	}
	opts.Properties = f.files.outcomes(opts.Stderr)
	client.WarnUnused(opts.Stderr, secure.mechanism, secure.tokenFile)
	if opts.Registry, err = f.registry(l.brokers); err != nil {
		return err
	}
	if opts.Segment, opts.RunID, err = part.read(cmd.Flags(), l.plan, l.brokers, repeats); err != nil {
		return err
	}
	if err := opts.Drill.check(cmd.Flags(), l.plan, l.brokers); err != nil {
		return err
	}
	if opts.Out == "" {
		base := strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
		if path == stdinPath {
			base = stdinName
		}
		opts.Out = filepath.Join("loadscript-results", base+"-"+time.Now().Format("20060102-150405"))
	}
	opts.Sources = sources(path)
	if port := cmd.Flags().Lookup("live-report"); port.Changed {
		if opts.LiveReport, err = serveReport(port.Value.String(), l.plan, opts.Stderr); err != nil {
			return err
		}
		defer opts.LiveReport.Close()
	}
	start := runPlan
	if repeats.enabled() {
		start = repeats.run
	}
	if code := start(cmd.Context(), l.plan, *opts); code != plan.ExitPass {
		return &exit{code: code}
	}
	return nil
}

func checkFormat(format string, more ...string) error {
	if !slices.Contains(append(more, "text", "json"), format) {
		return usagef("--format %s: must be %s", format, strings.Join(append([]string{"text or json"}, more...), " or "))
	}
	return nil
}

// oneScript returns the single script argument of run or plan, and its settings.
func oneScript(cmd *cobra.Command, cl commandLine, f *scriptFlags) (string, []script.Setting, error) {
	if len(cl.scripts) > 1 {
		return "", nil, usagef("%s takes one script, not %s", cmd.CommandPath(), strings.Join(cl.scripts, " and "))
	}
	settings, err := f.settings(cmd.Flags(), cl)
	return cl.scripts[0], settings, err
}

func newCheck(stdout, stderr io.Writer) *cobra.Command {
	f := &scriptFlags{}
	var format string
	cmd := scriptCommand("check SCRIPT… [flags]", "Check scripts for errors",
		`Evaluates scripts as run does, and reports every error with its position. It uses the network only to read the subjects
of gen.schema from --schema-registry. The exit code is 0 if there are no errors, 107 for script errors, and 104 if only
the command line is invalid.`,
		`  loadscript check scripts/*.star
  loadscript check scripts/spike.star --duration 30s  # with these parameters
  loadscript check --format json scripts/spike.star  # for editors`, stdout, stderr, f, func(cmd *cobra.Command, cl commandLine) error {
			if err := checkFormat(format); err != nil {
				return err
			}
			return check(cmd, cl, f, format, stdout, stderr)
		})
	cmd.Flags().StringVar(&format, "format", "text", "output format: `text|json`")
	registry := &registryFlags{}
	registry.add(cmd.Flags())
	f.useRegistry(registry, &securityFlags{})
	return cmd
}

func check(cmd *cobra.Command, cl commandLine, f *scriptFlags, format string, stdout, stderr io.Writer) error {
	settings, err := f.settings(cmd.Flags(), cl)
	if err != nil {
		return err
	}
	if format == "json" {
		return checkJSON(cmd, cl, f, settings, stdout, stderr)
	}
	worst := plan.ExitPass
	for _, path := range cl.scripts {
		if strings.HasSuffix(path, script.TestSuffix) { // matched by *.star
			output.Printf(stdout, "%s: test file; run it with `loadscript test`\n", path)
			continue
		}
		l, err := load(cmd.Context(), cmd, path, f, settings, stderr)
		if err == nil && f.config+f.driver != "" {
			if _, err = new(securityFlags).load(f.files.connection()); err == nil {
				f.files.outcomes(stderr)
			}
		}
		if err != nil {
			e, ok := err.(*exit)
			if !ok {
				return err
			}
			if e.msg != "" {
				output.Printf(stderr, "loadscript: %s\n", e.msg)
			}
			worst = plan.Worse(worst, e.code)
			continue
		}
		output.Printf(stdout, "%s: ok, %s\n", path, summary(l.plan))
	}
	if worst != plan.ExitPass {
		return &exit{code: worst}
	}
	return nil
}

// summary describes a plan in one line.
func summary(p *plan.Plan) string {
	var d time.Duration
	var n int64
	for _, s := range p.Scenarios {
		d += s.Duration()
		n += s.Records()
	}
	return fmt.Sprintf("%s, %s records in %s", text.Plural(len(p.Scenarios), "scenario"), humanize.Count(n), plan.FormatDuration(d))
}

// checkJSON prints the diagnostics of all scripts as one list.
func checkJSON(cmd *cobra.Command, cl commandLine, f *scriptFlags, settings []script.Setting, stdout, stderr io.Writer) error {
	all, worst := script.Errors{}, plan.ExitPass
	for _, path := range cl.scripts {
		if strings.HasSuffix(path, script.TestSuffix) {
			continue
		}
		s, err := f.read(cmd.Context(), path, settings, stderr)
		if diags, ok := err.(script.Errors); ok {
			all = append(all, diags...)
			worst = plan.Worse(worst, diags.ExitCode())
		} else if err := loadError(cmd.Context(), path, err, stderr); err != nil {
			return err
		} else if err := errors.Join(rescale(s), unknownSettings(cmd, path, s)); err != nil {
			return err
		}
	}
	if err := writeJSON(stdout, all); err != nil {
		return err
	}
	if worst != plan.ExitPass {
		return &exit{code: worst}
	}
	return nil
}

func writeJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

func newPlan(stdout, stderr io.Writer) *cobra.Command {
	f, secure, commands := &scriptFlags{}, &securityFlags{}, &drillFlags{}
	var asJSON bool
	var width int
	cmd := scriptCommand("plan SCRIPT [flags]", "Preview a script's load without running it",
		`Shows a script's offered rate over time, its totals, its cluster requirements and sample records. With --brokers, it also
checks, read-only, which of the plan's topics and consumer groups are already in use and how a run would treat them. With
--json, it prints the plan exactly as the engine receives it and does not contact the cluster.`,
		`  loadscript plan scripts/spike.star
  loadscript plan scripts/spike.star --spike-rate 50k/s --duration 1m
  loadscript plan scripts/spike.star --brokers host:9092  # what is in use
  loadscript plan --json scripts/spike.star`, stdout, stderr, f, func(cmd *cobra.Command, cl commandLine) error {
			path, settings, err := oneScript(cmd, cl, f)
			if err != nil {
				return err
			}
			if !asJSON {
				f.use, f.clusterLimit = previewing, surveyTimeout
			}
			l, err := load(cmd.Context(), cmd, path, f, settings, stderr)
			if err != nil {
				return err
			}
			if err := commands.check(cmd.Flags(), l.plan, l.brokers); err != nil {
				return err
			}
			if asJSON {
				return writeJSON(stdout, struct {
					*plan.Plan
					Added map[string][]plan.AddedSetting `json:"added_topic_settings,omitempty"`
				}{l.plan, l.plan.AddedSettings()})
			}
			security, err := f.security(l.brokers)
			if err != nil {
				return err
			}
			f.files.outcomes(stderr)
			client.WarnUnused(cmd.ErrOrStderr(), secure.mechanism, secure.tokenFile)
			if err := l.plan.Chart(stdout, chartWidth(stdout, width)); err != nil {
				return err
			}
			commands.describe(stdout)
			if err := printSamples(stdout, l.plan, time.Now()); err != nil {
				return err
			}
			if len(l.brokers) == 0 {
				return nil
			}
			return survey(cmd.Context(), stdout, l, security)
		})
	secure.add(cmd.Flags())
	commands.add(cmd.Flags())
	registry := &registryFlags{}
	registry.add(cmd.Flags())
	f.useRegistry(registry, secure)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the plan as JSON")
	cmd.Flags().IntVar(&width, "width", 0, "chart width in `columns` (default: the terminal width, or 100)")
	return cmd
}

// chartWidth returns the requested width, the terminal's width, or 0.
func chartWidth(w io.Writer, asked int) int {
	return cmp.Or(max(asked, 0), columns.Of(w))
}

func newDoc(stdout io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: "doc [NAME]", Short: "Show the language reference",
		Long: "Prints the reference for a built-in, module or topic. Without a name, lists them all.",
		Example: `  loadscript doc
  loadscript doc produce
  loadscript doc gen.bytes
  loadscript doc thresholds`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cobra.FixedCompletions(docgen.Names(), cobra.ShellCompDirectiveNoFileComp),
		RunE: func(_ *cobra.Command, args []string) error {
			name := ""
			if len(args) > 0 {
				name = args[0]
			}
			if docgen.Doc(stdout, name) {
				return nil
			}
			if n := diag.Nearest(name, docgen.Names()); n != "" {
				return usagef("no documentation for %q: did you mean `loadscript doc %s`?", name, n)
			}
			return usagef("no documentation for %q: `loadscript doc` lists all names", name)
		},
	}
}
