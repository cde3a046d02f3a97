package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/clientprops"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/loadscript/internal/script/omb"
	"github.com/streambus/streambus/wire/client"
)

// commandLine holds the parsed arguments of run, check and plan. A script's own flags are known only after it has been
// evaluated, so these commands split their arguments themselves: known flags go to pflag, any other --name or
// --name=value is a script setting, and the rest are scripts. They can appear in any order.
type commandLine struct {
	scripts  []string
	settings []script.Setting
	help     bool
}

// splitArgs classifies the arguments and parses the known flags.
func splitArgs(flags *pflag.FlagSet, args []string) (commandLine, error) {
	var cl commandLine
	var known []string
	isScript := scriptArgs(flags, args)
	for i := 0; i < len(args); i++ {
		a := args[i]
		switch {
		case a == "--":
			cl.scripts = append(cl.scripts, args[i+1:]...)
			i = len(args)
		case a == "-h" || a == "--help":
			cl.help = true
		case !strings.HasPrefix(a, "-") || a == "-":
			if !isScript[i] && len(cl.scripts) > 0 {
				return cl, usagef("unexpected argument %q: write parameters as --name value", a)
			}
			cl.scripts = append(cl.scripts, a)
		default:
			words, isKnown, err := flagWords(flags, args[i:])
			if err != nil {
				return cl, err
			}
			if isKnown {
				known = append(known, args[i:i+words]...)
				i += words - 1
				continue
			}
			set, n, err := unknownFlag(args, i, isScript)
			if err != nil {
				return cl, err
			}
			cl.settings = append(cl.settings, set)
			i += n - 1
		}
	}
	if err := flags.Parse(known); err != nil {
		return cl, usagef("%v", err)
	}
	return cl, nil
}

// scriptArgs marks the arguments that name scripts: those that end in .star and are not the value of a known flag. This
// keeps `--verbose x.star` from taking the script as the flag's value.
func scriptArgs(flags *pflag.FlagSet, args []string) map[int]bool {
	marks := map[int]bool{}
	for i := 0; i < len(args); i++ {
		if args[i] == "--" {
			break
		}
		if strings.HasPrefix(args[i], "-") && args[i] != "-" {
			if n, known, err := flagWords(flags, args[i:]); known && err == nil {
				i += n - 1
			}
			continue
		}
		marks[i] = strings.HasSuffix(args[i], ".star")
	}
	return marks
}

// flagWords reports whether args[0] is a known flag, and how many arguments it consumes.
func flagWords(flags *pflag.FlagSet, args []string) (words int, known bool, err error) {
	if args[0] == "-" {
		return 0, false, nil
	}
	name, _, hasValue := strings.Cut(strings.TrimLeft(args[0], "-"), "=")
	var f *pflag.Flag
	if strings.HasPrefix(args[0], "--") {
		f = flags.Lookup(strings.ReplaceAll(name, "_", "-"))
	} else {
		f = flags.ShorthandLookup(args[0][1:2])
		hasValue = len(args[0]) > 2
	}
	switch {
	case f == nil:
		return 0, false, nil
	case hasValue || f.NoOptDefVal != "":
		return 1, true, nil
	case len(args) < 2:
		return 0, true, usagef("%s needs a value", args[0])
	}
	return 2, true, nil
}

// unknownFlag parses a script setting. Without "=", the next argument is the value unless it is a flag or a script.
func unknownFlag(args []string, i int, isScript map[int]bool) (script.Setting, int, error) {
	a := args[i]
	if !strings.HasPrefix(a, "--") {
		return script.Setting{}, 0, usagef("unknown flag %s: write script parameters as --name value or -p name=value", a)
	}
	name, value, ok := strings.Cut(a[2:], "=")
	set := script.Setting{Name: name, Value: value, Flag: "--" + name}
	if ok {
		return set, 1, nil
	}
	if i+1 < len(args) && !isScript[i+1] && (!strings.HasPrefix(args[i+1], "-") || isNumber(args[i+1])) {
		set.Value = args[i+1]
		return set, 2, nil
	}
	set.Value, set.Bare = "true", true
	return set, 1, nil
}

// isNumber distinguishes a negative number from a flag.
func isNumber(a string) bool { return len(a) > 1 && a[0] == '-' && a[1] >= '0' && a[1] <= '9' }

// scriptFlags are the flags that run, check and plan share.
type scriptFlags struct {
	params  []string
	brokers string
	seed    uint64
	only    string
	// correctnessOnly is a flag of run alone.
	correctnessOnly bool

	allowRead []string
	maxSteps  uint64
	stdin     []byte        // content of the script "-"
	omb       string        // an Open Messaging Benchmark workload to use instead of a script
	driver    string        // its driver file
	config    string        // --command-config
	files     clientFiles   // read from config and driver
	defaults  plan.Defaults // that config gave to the script

	// registryFlags and secure are nil if the command has no such flags.
	registryFlags *registryFlags
	secure        *securityFlags
	secured       *client.Security
	// use and clusterLimit say whether read may contact the cluster, and how long it waits for it.
	use          clusterUse
	clusterLimit time.Duration
	// unreachable says why read could not look at a topic. Its plan must then not run.
	unreachable error
	// randomBytes says that a run without a script has --size, which overrides the check of its topic.
	randomBytes bool

	masking        maskFlags
	trustSchemaIDs bool
}

// namedBrokers returns the brokers of the flags and files. A script can name others.
func (f *scriptFlags) namedBrokers() []string { return f.files.brokers(script.SplitBrokers(f.brokers)) }

// security returns the TLS and SASL settings for the brokers. It reads their files once, because they may be pipes.
func (f *scriptFlags) security(brokers []string) (client.Security, error) {
	if f.secured == nil {
		s, err := f.secure.security(brokers, f.files.connection())
		if err != nil {
			return s, err
		}
		f.secured = &s
	}
	return *f.secured, nil
}

// read evaluates the script or imports the workload.
func (f *scriptFlags) read(ctx context.Context, path string, settings []script.Setting, stderr io.Writer) (*script.Script, error) {
	for _, set := range settings {
		if set.Name == "brokers" { // -p brokers=… means --brokers, even if the script has no such parameter
			f.brokers = set.Value
		}
	}
	if f.omb == "" {
		o := f.options(path, settings, stderr)
		o.Brokers = strings.Join(f.namedBrokers(), ",")
		o.Defaults = clientprops.Defaults(f.files.config, plan.Defaults{})
		f.defaults = o.Defaults
		registry, err := f.registry(f.namedBrokers())
		switch {
		case err != nil:
			return &script.Script{}, err
		case path == plainScript:
			return f.readPlain(ctx, o, registry)
		}
		s, err := readWithSubjects(ctx, o, registry)
		if err != nil {
			return s, err
		}
		replays := replayCheck{flags: &f.masking, trustIDs: f.trustSchemaIDs, registry: registry, progress: o.WithDefaults().Print}
		err = replays.run(ctx, s.Plan)
		s.Notes = append(s.Notes, replays.notes...)
		return s, err
	}
	s, driver, err := omb.Load(path, f.driver, f.files.config)
	f.files.driver = driver
	s.Unused = settings // a workload has no parameters
	return s, err
}

// options returns the options for evaluating the script.
func (f *scriptFlags) options(path string, settings []script.Setting, stderr io.Writer) script.Options {
	o := script.Options{Path: strings.TrimPrefix(path, bundledPrefix), Settings: settings, Print: stderr,
		MaxSteps: f.maxSteps, Bundled: bundled(path), AllowRead: f.allowRead}
	if path == stdinPath {
		o.Path, o.Source = stdinName, f.stdin
	}
	return o
}

func (f *scriptFlags) add(flags *pflag.FlagSet) {
	flags.StringArrayVarP(&f.params, "param", "p", nil, "set a script parameter: -p `name=value` is the same as --name value")
	flags.StringVar(&f.brokers, "brokers", "",
		"bootstrap servers, as `host:port,...` (also --bootstrap-server); default: start an embedded broker")
	flags.StringVar(&f.brokers, "bootstrap-server", "", "the same as --brokers")
	flags.Lookup("bootstrap-server").Hidden = true
	flags.StringVar(&f.config, "command-config", "",
		"client properties `file`, as for Kafka's tools or librdkafka: brokers, TLS, SASL and client settings; the script and flags override it")
	flags.StringVar(&f.only, "only", "", "select only the scenario with this `name`")
	flags.StringVar(&f.omb, "import-omb", "", "use an Open Messaging Benchmark workload `file` instead of a script")
	flags.StringVar(&f.driver, "omb-driver", "", "with --import-omb: the Kafka driver `file`, which configures clients and topics")
	flags.Uint64Var(&f.maxSteps, "max-steps", 0, "maximum `number` of Starlark steps for evaluating the script (default 10 million)")
	flags.Uint64Var(&f.seed, "seed", 0, "repeat the run that printed this `number`, or override every scenario's seed")
	addAllowRead(flags, &f.allowRead)
	f.masking.add(flags)
	flags.BoolVar(&f.trustSchemaIDs, "trust-schema-ids", false,
		"mask a capture without schemas by those of --schema-registry; if its IDs mean others there, original values are sent")
}

func addAllowRead(flags *pflag.FlagSet, paths *[]string) {
	flags.StringArrayVar(paths, "allow-read", nil, "let the script read data files under this `path`, besides its own directory; can be repeated")
}

// settings returns the script settings from -p and --brokers, followed by those written as --name. It also reads
// --command-config, so it must precede read.
func (f *scriptFlags) settings(flags *pflag.FlagSet, cl commandLine) ([]script.Setting, error) {
	if err := f.readConfig(); err != nil {
		return nil, err
	}
	var out []script.Setting
	for _, p := range f.params {
		name, value, ok := strings.Cut(p, "=")
		if !ok {
			return nil, usagef("-p %s: write -p name=value", p)
		}
		out = append(out, script.Setting{Name: name, Value: value, Flag: "-p " + name})
	}
	for _, name := range []string{"brokers", "bootstrap-server"} {
		if flags.Changed(name) {
			out = append(out, script.Setting{Name: "brokers", Value: f.brokers, Flag: "--" + name})
		}
	}
	return append(out, cl.settings...), nil
}

func flagNames(flags *pflag.FlagSet) []string {
	var names []string
	flags.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})
	return names
}

// loaded is a valid script with the command-line flags applied.
type loaded struct {
	plan    *plan.Plan
	brokers []string
}

// load evaluates a script with its settings. It prints diagnostics to stderr; the error then carries only the exit
// code.
func load(ctx context.Context, cmd *cobra.Command, path string, f *scriptFlags, settings []script.Setting,
	stderr io.Writer) (*loaded, error) {
	s, err := f.read(ctx, path, settings, stderr)
	if err := loadError(ctx, path, err, stderr); err != nil {
		if unknown := unknownSettings(cmd, path, s); unknown != nil {
			output.Printf(stderr, "\nloadscript: %s\n", unknown)
		}
		return nil, err
	}
	if err := rescale(s); err != nil {
		return nil, err
	}
	if err := unknownSettings(cmd, path, s); err != nil {
		return nil, err
	}
	if problems := s.Plan.Check(); len(problems) > 0 { // scaling may have made the plan invalid
		diagnostics(problems).Print(stderr)
		return nil, &exit{code: plan.ExitScript}
	}
	out := &loaded{plan: s.Plan, brokers: s.Brokers()}
	if len(out.brokers) == 0 {
		out.brokers = script.SplitBrokers(f.brokers)
	}
	out.brokers = f.files.brokers(out.brokers)
	if err := checkBrokers(out.brokers); err != nil {
		return nil, err
	}
	if err := f.applyTo(cmd.Flags(), out.plan); err != nil {
		return nil, err
	}
	if f.omb == "" {
		clientprops.Reconcile(f.files.config, f.defaults, out.plan)
		f.files.config.Ignore("set start and commit in the script's consume()", "auto.offset.reset", "enable.auto.commit",
			"auto.commit.interval.ms")
	}
	notes := s.Notes
	for _, n := range out.plan.Notes() {
		if n.Example != "" {
			n.Message += "; did you mean " + n.Example + "?"
		}
		notes = append(notes, n)
	}
	for _, n := range notes {
		label := "note"
		if n.Warning {
			label = "warning"
		}
		output.Printf(stderr, "%s:%d:%d: %s: %s\n", n.Pos.File, n.Pos.Line, n.Pos.Column, label, n.Message)
	}
	return out, nil
}

func checkBrokers(brokers []string) error {
	for _, b := range brokers {
		if _, port, err := net.SplitHostPort(b); err != nil || port == "" {
			return usagef("--brokers %s: %q is not host:port; for example --brokers localhost:9092", strings.Join(brokers, ","), b)
		}
	}
	return nil
}

// applyTo applies --only and --seed.
func (f *scriptFlags) applyTo(flags *pflag.FlagSet, p *plan.Plan) error {
	if f.only != "" {
		i := slices.IndexFunc(p.Scenarios, func(s plan.Scenario) bool { return s.Name == f.only })
		if i < 0 {
			var names []string
			for _, s := range p.Scenarios {
				names = append(names, s.Name)
			}
			if n := diag.Nearest(f.only, names); n != "" {
				return usagef("--only %s: %s has no such scenario: did you mean %q?", f.only, p.Script, n)
			}
			return usagef("--only %s: %s has no such scenario; it has %q", f.only, p.Script, names)
		}
		p.Scenarios = p.Scenarios[i : i+1]
	}
	if flags.Changed("seed") {
		p.SetSeed(f.seed)
	}
	for i := range p.Scenarios {
		p.Scenarios[i].CorrectnessOnly = f.correctnessOnly
	}
	return nil
}

// loadError prints a script's load error and converts it to an exit code. It returns nil for nil.
func loadError(ctx context.Context, path string, err error, stderr io.Writer) error {
	var diags script.Errors
	var pe *fs.PathError
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return &exit{code: plan.ExitSignal, msg: context.Cause(ctx).Error()}
	case errors.As(err, new(*exit)):
		return err
	case errors.As(err, &diags):
		diags.Print(stderr)
		return &exit{code: diags.ExitCode()}
	case errors.Is(err, fs.ErrNotExist):
		msg := fmt.Sprintf("script not found: %s", path)
		if n := nearBundled(path); n != "" && strings.HasPrefix(path, bundledPrefix) {
			msg += fmt.Sprintf(": did you mean %s%s?", bundledPrefix, n)
		} else if n := nearScript(path); n != "" {
			msg += fmt.Sprintf(": did you mean %s?", n)
		} else if n := nearBundled(path); n != "" {
			msg += fmt.Sprintf(": did you mean the bundled script %s?", n)
		} else {
			msg += "; `loadscript list` shows the available scripts, `loadscript new` creates one"
		}
		return &exit{code: plan.ExitConfig, msg: msg}
	case errors.As(err, &pe):
		return &exit{code: plan.ExitConfig, msg: fmt.Sprintf("%s: %s", pe.Path, pe.Err)}
	default:
		return &exit{code: plan.ExitInternal, msg: err.Error()}
	}
}

// nearScript suggests a script from the missing one's directory or from ./scripts.
func nearScript(path string) string {
	base := filepath.Base(path)
	if !strings.HasSuffix(base, ".star") {
		base += ".star"
	}
	dirs := []string{filepath.Dir(path), "scripts"}
	for _, dir := range dirs { // prefer an exact name elsewhere to a similar one here
		if slices.Contains(starFiles(dir), base) && filepath.Join(dir, base) != path {
			return filepath.Join(dir, base)
		}
	}
	for _, dir := range dirs {
		if n := diag.Nearest(base, starFiles(dir)); n != "" {
			return filepath.Join(dir, n)
		}
	}
	return ""
}

func starFiles(dir string) []string {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil
	}
	var names []string
	for _, e := range entries {
		if !e.IsDir() && strings.HasSuffix(e.Name(), ".star") {
			names = append(names, e.Name())
		}
	}
	return names
}

// unknownSettings reports settings that no param() declared, other than brokers and the common settings (see rescale).
func unknownSettings(cmd *cobra.Command, path string, s *script.Script) error {
	var msgs []string
	for _, set := range s.Unused {
		if set.Name == "brokers" || slices.Contains(commonSettings, set.Name) {
			continue
		}
		candidates := slices.Concat(flagNames(cmd.Flags()), commonSettings, []string{"scenario"})
		for _, p := range s.Params {
			candidates = append(candidates, script.Dashed(p.Name))
		}
		msg := fmt.Sprintf("unknown flag %s", set.Flag)
		if strings.HasPrefix(set.Flag, "-p ") {
			msg = fmt.Sprintf("%s: unknown parameter", set.Flag)
		}
		if set.Name == "scenario" {
			msg += ": it takes the place of a script; --only NAME selects a scenario of a script"
		} else if n := diag.Nearest(set.Name, candidates); n != "" {
			msg += fmt.Sprintf(": did you mean --%s?", n)
		} else {
			msg += fmt.Sprintf(": %s declares %s", path, declaredNames(s.Params))
		}
		msgs = append(msgs, msg)
	}
	if len(msgs) == 0 {
		return nil
	}
	return usagef("%s\n  `%s %s --help` lists the flags", strings.Join(msgs, "\nloadscript: "), cmd.CommandPath(), path)
}

func declaredNames(params []plan.Param) string {
	if len(params) == 0 {
		return "no parameters"
	}
	var names []string
	for _, p := range params {
		names = append(names, "--"+script.Dashed(p.Name))
	}
	return strings.Join(names, " ")
}
