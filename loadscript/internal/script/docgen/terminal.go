// Package docgen renders the language reference from the built-in tables of package script: as text for
// `loadscript doc`, and as Markdown for docs/reference/loadscript.md.
package docgen

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script"
)

var language = script.Language()

// docTopics are the reference pages that do not describe a single built-in.
var docTopics = []struct {
	name, title string
	print       func(w io.Writer)
}{
	{"units", "syntax of durations, sizes, rates, percentages and counts", printUnits},
	{"thresholds", "pass/fail criteria: metrics, statistics, comparisons", printThresholds},
	{"params", "parameters that the command line can set", printParams},
	{"load", "sharing code between scripts", printLoad},
	{"std", "the standard library", printStd},
	{"tests", "testing scripts: assert and plan()", printTests},
	{"dialect", "the Starlark dialect and its limits", printDialect},
	{"exit-codes", "the meaning of each exit code", printExitCodes},
}

// Names returns every name that Doc accepts, for suggestions and completion.
func Names() []string {
	var names []string
	for _, t := range language.Builtins {
		names = append(names, t.Name)
	}
	for _, m := range language.Modules {
		names = append(names, m.Name)
	}
	for _, t := range docTopics {
		names = append(names, t.name)
	}
	return names
}

// Doc prints the reference for a built-in, module or topic, or the index if name is "". It reports whether the name is
// known.
func Doc(w io.Writer, name string) bool {
	name = strings.TrimSuffix(name, "()")
	if name == "" {
		printIndex(w)
		return true
	}
	for _, t := range docTopics {
		if t.name == name || t.name == strings.TrimSuffix(name, "s")+"s" && t.name == "units" {
			t.print(w)
			return true
		}
	}
	found := false
	for _, m := range language.Modules {
		if m.Name == name {
			fmt.Fprintf(w, "%s: %s\n", m.Name, m.Doc)
			found = true
		}
	}
	for _, t := range language.Builtins {
		module, _, member := strings.Cut(t.Name, ".")
		if t.Name == name || member && module == name {
			if found {
				fmt.Fprintln(w)
			}
			printBuiltin(w, t)
			found = true
		}
	}
	if name == "metrics" {
		printThresholds(w)
		return true
	}
	return found
}

func printIndex(w io.Writer) {
	fmt.Fprintf(w, "A script consists of one or more scenario(…) calls; the other functions build their arguments.\n\n  %s\n\n",
		language.Example)
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, t := range language.Builtins {
		fmt.Fprintf(tw, "  %s\t%s\n", t.Name, firstSentence(t.Doc))
	}
	fmt.Fprintf(tw, "  print\tWrites to stderr while the script is evaluated.\n  load\tImports names from another file; see `loadscript doc load`.\n")
	fmt.Fprintf(tw, "  math, json\tStarlark's standard modules.\n")
	tw.Flush()
	fmt.Fprintf(w, "\nMore:\n\n")
	for _, t := range docTopics {
		fmt.Fprintf(tw, "  loadscript doc %s\t%s\n", t.name, t.title)
	}
	fmt.Fprintf(tw, "  loadscript doc NAME\tone function or module, with its parameters\n")
	tw.Flush()
}

// firstSentence returns the summary of a doc string.
func firstSentence(s string) string {
	if i := strings.Index(s, ". "); i >= 0 {
		return s[:i+1]
	}
	if i := strings.Index(s, ": "); i >= 0 && len(s) > 90 {
		return s[:i] + "."
	}
	return s
}

// signature is the call with its parameters: hold(duration, rate, name=None).
func signature(t *script.Builtin) string {
	var words []string
	for i, p := range t.Params {
		if i == t.Max && t.Rest == nil && t.Max < len(t.Params) {
			words = append(words, "*")
		}
		word := p.Name
		if p.Default != nil {
			word += "=" + p.Default.String()
		}
		words = append(words, word)
		if i+1 == t.Max && t.Rest != nil {
			words = append(words, "*"+t.Rest.Name)
		}
	}
	return t.Name + "(" + strings.Join(words, ", ") + ")"
}

func printBuiltin(w io.Writer, t *script.Builtin) {
	fmt.Fprintf(w, "%s\n\n", wrap(signature(t), "    ", 100))
	fmt.Fprintf(w, "  %s\n", wrap(t.Doc, "  ", 98))
	if t.Returns != "" {
		fmt.Fprintf(w, "  Returns %s.\n", wrap(t.Returns, "  ", 98))
	}
	if len(t.Params) > 0 || t.Rest != nil {
		fmt.Fprintln(w)
	}
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for i, p := range t.Params {
		printParam(tw, p)
		if i+1 == t.Max && t.Rest != nil {
			fmt.Fprintf(tw, "  *%s\t%s\t\t%s\n", t.Rest.Name, t.Rest.TypeName()+"s", t.Rest.Doc)
		}
	}
	tw.Flush()
	fmt.Fprintf(w, "\n  Example: %s\n", t.Example)
	fmt.Fprintf(w, "  Since %s.\n", t.Since)
}

func printParam(w io.Writer, p script.Param) {
	def := "required"
	if p.Default != nil {
		def = p.Default.String()
	}
	doc := paramDoc(p)
	if p.Since != "" {
		doc += " (since " + p.Since + ")"
	}
	for i, line := range strings.Split(wrap(doc, "", 72), "\n") {
		if i == 0 {
			fmt.Fprintf(w, "  %s\t%s\t%s\t%s\n", p.Name, p.TypeName(), def, line)
		} else {
			fmt.Fprintf(w, "\t\t\t%s\n", line)
		}
	}
}

// paramDoc returns a parameter's description with its unit and valid values.
func paramDoc(p script.Param) string {
	doc := p.Doc
	if p.Unit != "" {
		doc += " (" + p.Unit + ")"
	}
	if choices := p.Choices(); len(choices) > 0 {
		doc += ` ("` + strings.Join(choices, `", "`) + `")`
	}
	return doc
}

// wrap breaks text at spaces.
func wrap(text, indent string, width int) string {
	var b strings.Builder
	n := 0
	for i, word := range strings.Fields(text) {
		if i > 0 {
			if n+1+len(word) > width {
				b.WriteString("\n" + indent)
				n = 0
			} else {
				b.WriteByte(' ')
				n++
			}
		}
		b.WriteString(word)
		n += len(word)
	}
	return b.String()
}

func printUnits(w io.Writer) {
	fmt.Fprint(w, `Quantities are strings with a unit. Starlark has no 20_000 literal, so write "20k/s".

`)
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(tw, "  duration\t\"30s\" \"1m30s\" \"1.5h\" \"2d\" \"200us\"\tunits ns us ms s m h d w; the unit is required\n")
	fmt.Fprintf(tw, "  size\t\"512B\" \"1KiB\" \"1.5MB\" 1024\tKB MB GB are decimal, KiB MiB GiB binary; a number is bytes\n")
	fmt.Fprintf(tw, "  rate\t\"500/s\" \"20k/s\" \"600/m\" 1000\trecords per second; k M G are decimal; a number is per second\n")
	fmt.Fprintf(tw, "  \t\"50MiB/s\"\tbytes per second: divided by the mean value size of the scenario's flows\n")
	fmt.Fprintf(tw, "  percent\t\"5%%\" 0.05 \"0.05\"\ta number is a fraction between 0 and 1\n")
	fmt.Fprintf(tw, "  count\t1000 \"100k\" \"1.5M\"\ta whole number\n")
	tw.Flush()
	fmt.Fprint(w, `
Spaces, thousands separators and spelled-out units also work: "5 min", "1_000/s", "1,000 records/sec".

A script can compute with durations: dur("5m") - 2 * dur("2s"). See `+"`loadscript doc dur`"+`.
`)
}

func printThresholds(w io.Writer) {
	fmt.Fprint(w, `A threshold is "metric.statistic comparison value", with one of < <= > >=. A run passes if all its thresholds
pass. A threshold covers the whole run after the warm-up; threshold(…) can restrict it to a stage, to windows or to
the time outside faults, and trend(…) limits a slope. Some metrics accept a topic or group label; see the table.

  thresholds = [
      "produce.latency.p99 < 50ms",
      "produce.latency.p99{topic=payments} < 20ms",
      "consume.lag.max{group=billing} < 50k",
      threshold("produce.latency.p99 < 40ms", window = "1m", of_windows = 0.999),
      trend("broker.memory.rss", slope = "< 1MiB/h"),
  ]

`)
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(tw, "  metric\tunit\tstatistics\tdescription")
	for _, m := range plan.Metrics() {
		stats := strings.Join(m.Stats, " ")
		switch {
		case len(m.Stats) > 5:
			stats = m.Stats[0] + " … " + m.Stats[len(m.Stats)-1]
		case len(m.Stats) == 0:
			stats = "(none)"
		case m.Bare:
			stats = "(none) " + stats
		}
		doc := m.Doc
		if labels := m.Labels(); len(labels) > 0 {
			doc += " (per " + strings.Join(labels, " or ") + ")"
		}
		for i, line := range strings.Split(wrap(doc, "", 72), "\n") {
			if i == 0 {
				fmt.Fprintf(tw, "  %s\t%s\t%s\t%s\n", m.Name, m.Unit, stats, line)
			} else {
				fmt.Fprintf(tw, "\t\t\t%s\n", line)
			}
		}
	}
	tw.Flush()
	latency, _ := plan.LookupMetric("produce.latency")
	fmt.Fprintf(w, "\nLatency statistics: %s. (none) means that the statistic\nmay be omitted: \"late < 1\". A rate without a statistic is its mean.\n",
		strings.Join(latency.Stats, " "))
}

func printParams(w io.Writer) {
	fmt.Fprint(w, `A script declares its parameters:

  rate = param("rate", "2k/s", help = "records per second")
  spike_rate = param("spike_rate", "20k/s")

Either form sets them, before or after the script's name:

  loadscript run spike.star --rate 5k/s --spike-rate=50k/s
  loadscript run spike.star -p rate=5k/s -p spike_rate=50k/s

The value has the type of the default: string, int, float, bool or dur. A bool needs no value: --verbose.
`+"`loadscript run spike.star --help`"+` lists the parameters of that script. A name that the script does not
declare is an error (exit code 104), and a script cannot declare the name of a built-in flag. The exception is
brokers: that parameter is the flag --brokers (or --bootstrap-server), so a script can give it a default.
`)
}

func printLoad(w io.Writer) {
	fmt.Fprint(w, `load("//lib/payloads.star", "order_event")        # relative to the script's directory
load(":payloads.star", event = "order_event")      # relative to this file; with an alias
load("@std/payloads.star", "log_line")             # from the standard library: `+"`loadscript doc std`"+`

Modules are .star files of at most 1MiB under the script's directory; links that point outside it are not
followed. Each module runs once. Its top level cannot call scenario() or param(), but its functions can when the
script calls them. A module's globals are frozen after it loads.
`)
}

func printTests(w io.Writer) {
	fmt.Fprint(w, `Tests are functions named test_… in files named …_test.star. `+"`loadscript test`"+` runs them offline:

  def test_short_spike():
      p = plan("spike.star", duration = "1m")
      assert.eq(p.duration, dur("1m"))
      assert.true(p.peak_rate <= 10000, msg = "the spike is too high")

plan(SCRIPT, **PARAMETERS) evaluates a script under the test's directory. The result has records, duration,
peak_rate, bytes, fault_times and scenarios. Each scenario has the same totals, plus name, stages, thresholds
and verify. A test continues after a failed assertion and stops at a runtime error.

`)
	for i, t := range language.Tests {
		if i > 0 {
			fmt.Fprintln(w)
		}
		printBuiltin(w, t)
	}
}

func printDialect(w io.Writer) {
	fmt.Fprint(w, `Scripts are written in Starlark, a dialect of Python: https://github.com/bazelbuild/starlark/blob/master/spec.md

Also allowed: if and for at the top level, reassigning a global, set(). Not available: while, recursion, classes,
exceptions, import, the clock, environment variables (use param()), the network, and files outside the script's
directory. The same script and parameters therefore always give the same plan. A script is evaluated once, before
the run starts, so it does not affect the measurement. It runs in a separate process that is limited to 512MiB
of memory, 10 seconds and 10 million steps (--max-steps).

for and load are keywords and cannot be used as names; from is reserved, hence steps(from_ = …).

Built-ins return immutable values, which print as the call that made them and expose its arguments as attributes:
orders = topic("orders", partitions = 12); orders.partitions is 12.
`)
}

func printExitCodes(w io.Writer) {
	fmt.Fprint(w, "Exit codes follow k6 where it defines one. If several apply, the most severe wins.\n\n")
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	codes, docs := plan.ExitCodes()
	for i, c := range codes {
		fmt.Fprintf(tw, "  %d\t%s\n", int(c), docs[i])
	}
	tw.Flush()
}

func printStd(w io.Writer) {
	fmt.Fprint(w, `These modules are embedded in loadscript:

  load("@std/payloads.star", "order_event")

`)
	for i, label := range script.StdLabels() {
		if i > 0 {
			fmt.Fprintln(w)
		}
		doc, functions := script.StdFunctions(label)
		fmt.Fprintf(w, "%s: %s\n\n", label, doc)
		for _, f := range functions {
			fmt.Fprintf(w, "  %s\n      %s\n", f.Signature, wrap(f.Doc, "      ", 94))
		}
	}
}
