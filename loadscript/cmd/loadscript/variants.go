package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/streambus/streambus/internal/tempdir"
	"github.com/streambus/streambus/loadscript/internal/cluster"
	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/output/sweep"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/runner"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/wire/client"
)

// variantFlags are the flags of run that each variant of a sweep can set for itself.
type variantFlags struct {
	script scriptFlags
	secure securityFlags
	opts   runOptions
}

// add adds all flags but those of script, which scriptCommand adds.
func (v *variantFlags) add(flags *pflag.FlagSet) {
	v.opts.addClusterFlags(flags)
	v.secure.add(flags)
}

// variantSpec is a variant as the command line gives it.
type variantSpec struct {
	name string
	args []string // override those of the sweep
}

// specs returns each --variant combined with each value of each --vary.
func (f *sweepFlags) specs() ([]variantSpec, error) {
	var specs []variantSpec
	for _, text := range f.variants {
		name, rest, _ := strings.Cut(text, "=")
		args, err := splitList(strings.TrimSpace(rest), ' ')
		if name == "" || name[0] == '-' || !strings.Contains(text, "=") || err != nil {
			return nil, usagef("--variant %q: want a name and flags, such as --variant 'new=--brokers host:9092'", text)
		}
		specs = append(specs, variantSpec{name, slices.DeleteFunc(args, func(a string) bool { return a == "" })})
	}
	if specs == nil {
		specs = []variantSpec{{}}
	}
	varied := map[string]bool{}
	for _, text := range f.vary {
		name, rest, _ := strings.Cut(text, "=")
		name = script.Dashed(strings.TrimLeft(name, "-"))
		values, err := splitList(rest, ',')
		switch {
		case name == "" || len(values) == 0 || err != nil:
			return nil, usagef("--vary %q: want a name and values, such as --vary linger=0ms,5ms", text)
		case name == "rate":
			return nil, usagef("--vary %s: every variant is measured at several rates; list them with --rates %s", text, rest)
		case varied[name]:
			return nil, usagef("--vary %s is given twice: list all its values in one", name)
		case len(specs)*len(values) > sweep.MaxVariants:
			return nil, usagef("--vary %s: a sweep can have at most %d variants", text, sweep.MaxVariants)
		}
		varied[name] = true
		var combined []variantSpec
		for _, s := range specs {
			for _, value := range values {
				setting := name + "=" + value
				combined = append(combined, variantSpec{strings.TrimSpace(s.name + " " + setting), append(slices.Clip(s.args), "--"+setting)})
			}
		}
		specs = combined
	}
	for i, s := range specs {
		switch {
		case i == sweep.MaxVariants:
			return nil, usagef("a sweep can have at most %d variants", sweep.MaxVariants)
		case strings.ContainsFunc(s.name, unicode.IsControl):
			return nil, usagef("the name of variant %q has a control character", s.name)
		case slices.ContainsFunc(specs[:i], func(o variantSpec) bool { return o.name == s.name }):
			return nil, usagef("variant %q is given twice", s.name)
		}
	}
	return specs, nil
}

// splitList splits text at a separator. Double quotes enclose an item that contains it.
func splitList(text string, separator rune) ([]string, error) {
	r := csv.NewReader(strings.NewReader(strings.ReplaceAll(text, "\n", " ")))
	r.Comma, r.TrimLeadingSpace = separator, true
	list, err := r.Read()
	if err == io.EOF {
		return nil, nil
	}
	return list, err
}

// loadVariants evaluates the script for each variant, and then asks each cluster for its identity. Every error thus
// precedes the first run.
func (f *sweepFlags) loadVariants(cmd *cobra.Command, cl commandLine, common *variantFlags, stderr io.Writer) ([]sweep.Variant, error) {
	specs, err := f.specs()
	if err != nil {
		return nil, err
	}
	slo, err := f.thresholds()
	if err != nil {
		return nil, err
	}
	for _, file := range []string{common.script.config, common.script.omb, common.script.driver} {
		if st, err := os.Stat(file); err == nil && st.Mode()&os.ModeNamedPipe != 0 && len(specs) > 1 {
			return nil, usagef("%s is a pipe, but each variant reads it: use a file", file)
		}
	}
	variants, options := make([]sweep.Variant, len(specs)), make([]runOptions, len(specs))
	failed := func(i int, err error) error {
		var e *exit
		if errors.As(err, &e) && specs[i].name != "" {
			e.msg = fmt.Sprintf("variant %s: %s", specs[i].name, cmp.Or(e.msg, "see the errors above"))
		}
		return err
	}
	for i, spec := range specs {
		p, opts, err := f.loadVariant(cmd, cl, common, spec, stderr)
		if err != nil {
			return nil, failed(i, err)
		}
		variants[i], options[i] = sweep.Variant{Name: cmp.Or(spec.name, p.Scenarios[0].Name), Plan: p, SLO: slo, Run: opts.runPoint}, opts
		if err := checkVariant(&variants[i], opts); err != nil {
			return nil, failed(i, err)
		}
	}
	for i := range variants {
		if variants[i].Identity, err = identify(cmd.Context(), variants[i].Plan, options[i]); err != nil {
			return nil, failed(i, err)
		}
	}
	return variants, nil
}

// loadVariant does for one variant what run does before it starts.
func (f *sweepFlags) loadVariant(sweepCmd *cobra.Command, cl commandLine, common *variantFlags, spec variantSpec,
	stderr io.Writer) (*plan.Plan, runOptions, error) {
	v, cmd := &variantFlags{}, &cobra.Command{Use: sweepCmd.Use}
	(&cobra.Command{Use: sweepCmd.Root().Name()}).AddCommand(cmd) // for the advice in errors
	flags := cmd.Flags()
	v.script.add(flags)
	v.add(flags)
	*v = *common // the flags point into v
	v.script.params = nil
	v.script.useRegistry(&v.opts.RegistryFlags, &v.secure)
	sweepCmd.Flags().Visit(func(set *pflag.Flag) {
		if own := flags.Lookup(set.Name); own != nil {
			own.Changed = true
		}
	})
	own, err := splitArgs(flags, spec.args)
	if err != nil {
		return nil, v.opts, err
	}
	if len(own.scripts) > 0 || own.help || v.script.omb != common.script.omb {
		return nil, v.opts, usagef("%q: a variant can set only parameters and flags, not the script", strings.Join(spec.args, " "))
	}
	// The last setting of a parameter wins, so the variant's follow those of the sweep, however they are written.
	path, settings, err := oneScript(sweepCmd, cl, &scriptFlags{params: common.script.params, brokers: v.script.brokers})
	if err != nil {
		return nil, v.opts, err
	}
	more, err := v.script.settings(flags, own)
	if err != nil {
		return nil, v.opts, err
	}
	settings = append(settings, more...)
	if f.rates != "auto" && slices.ContainsFunc(settings, func(s script.Setting) bool { return s.Name == "rate" }) {
		return nil, v.opts, usagef("--rate is the start of a search, so it cannot be combined with a list of --rates")
	}
	v.script.use, v.script.clusterLimit = loading, v.opts.Prepare
	l, err := load(sweepCmd.Context(), cmd, path, &v.script, settings, stderr)
	if err != nil {
		return nil, v.opts, err
	}
	if err := v.script.unreachable; err != nil {
		return nil, v.opts, &exit{code: plan.ExitUnreachable, msg: err.Error()}
	}
	opts := v.opts
	opts.SkipTopicCheck = opts.SkipTopicCheck || v.script.randomBytes
	opts.Brokers, opts.Sources, opts.Quiet, opts.Stderr = l.brokers, sources(path), f.quiet, stderr
	if opts.Security, err = v.script.security(l.brokers); err != nil {
		return nil, opts, err
	}
	opts.Properties = v.script.files.outcomes(stderr)
	client.WarnUnused(stderr, v.secure.mechanism, v.secure.tokenFile)
	opts.Registry, err = v.script.registry(l.brokers)
	return l.plan, opts, err
}

// checkVariant checks that a variant's plan suits a sweep, its SLO and its cluster.
func checkVariant(v *sweep.Variant, opts runOptions) error {
	if err := sweep.CheckPlan(v.Plan); err != nil {
		return usagef("%s: %v", v.Plan.Script, err)
	}
	own, err := opts.ownCluster(v.Plan)
	if err != nil {
		return err
	}
	p := v.At(v.Plan.Scenarios[0].PeakRate())
	problems := append(p.Check(), p.CheckOn(capabilities(opts.Brokers, own))...)
	for _, problem := range problems {
		if problem.Pos == (plan.Pos{}) { // not in the script
			return usagef("--slo: %s", problem.Message)
		}
	}
	if len(problems) > 0 {
		diagnostics(problems).Print(opts.Stderr)
		return &exit{code: plan.ExitScript}
	}
	if len(opts.Brokers) == 0 && own.Kind == cluster.Kafka {
		output.Printf(opts.Stderr, "loadscript: warning: variant %s starts a cold Kafka with a small JVM for each run, "+
			"which understates its performance: start Kafka yourself, and use --brokers\n", v.Name)
	}
	return nil
}

// identify returns what affects a variant's measurements besides its plan. It holds no secret.
func identify(ctx context.Context, p *plan.Plan, opts runOptions) (any, error) {
	host, _ := os.Hostname() // empty if unknown
	s := opts.Security
	identity := []any{programVersion(), host, opts.Sources, opts.Properties, opts.RegistryFlags.url, opts.Brokers, s.TLS != nil, s.Mechanism, s.User}
	if len(opts.Brokers) > 0 {
		var topics []string
		for _, t := range p.Scenarios[0].Topics() {
			topics = append(topics, t.Name)
		}
		id, err := runner.Identify(ctx, runner.Options{Brokers: opts.Brokers, Security: s, Prepare: opts.Prepare}, topics...)
		if ctx.Err() != nil {
			return nil, &exit{code: plan.ExitSignal, msg: context.Cause(ctx).Error()}
		} else if err != nil {
			err = kclient.Config{Brokers: opts.Brokers, Security: s}.Diagnose(ctx, err)
			return nil, &exit{code: plan.ExitUnreachable, msg: err.Error()}
		}
		return append(identity, id), nil
	}
	own, err := opts.ownCluster(p)
	if err != nil {
		return nil, err
	}
	identity = append(identity, own.Kind, own.Nodes, tempdir.OnDisk())
	if own.Kind == cluster.Kafka {
		jars, _ := filepath.Glob(filepath.Join(own.KafkaHome, "*.jar")) // with a malformed path, the run does not start
		libs, _ := filepath.Glob(filepath.Join(own.KafkaHome, "libs", "*.jar"))
		return append(identity, jars, libs), nil
	}
	binary, err := cluster.Find(opts.Streambus)
	if err != nil {
		return nil, usagef("%v", err)
	}
	program, err := os.ReadFile(binary)
	if err != nil {
		return nil, usagef("%v", err)
	}
	return append(identity, sha256.Sum256(program)), nil
}

// runPoint makes one run of a sweep.
func (o runOptions) runPoint(ctx context.Context, p *plan.Plan, dir string) (*report.Results, plan.ExitCode) {
	o.Out = dir
	res, code := measure(ctx, p, o)
	if res != nil {
		if _, err := writeFiles(dir, res); err != nil { // fails the verdict
			output.Printf(o.Stderr, "loadscript: the result files are incomplete: %s\n", describeFileError(err))
		}
	}
	return res, code
}
