// Package docgen renders the language reference from the built-in tables of package script: as text for
// `loadscript doc`, as Markdown for docs/reference/loadscript.md, and as stubs for editors.
package docgen

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/streambus/streambus/internal/columns"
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
			printWrapped(w, m.Name+": ", m.Doc)
			found = true
		}
	}
	for _, t := range language.Builtins {
		module, _, member := strings.Cut(t.Name, ".")
		if t.Name == name || (member && module == name) {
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
	printProse(w, "A script consists of one or more scenario(…) calls; the other functions build their arguments.\n\n")
	printCall(w, "  ", language.Example)
	names, topics := columns.Table{Indent: "  "}, columns.Table{Indent: "  "}
	for _, t := range language.Builtins {
		names.Add(t.Name, firstSentence(t.Doc))
	}
	names.Add("print", "Writes to stderr while the script is evaluated.")
	names.Add("load", "Imports names from another file; see `loadscript doc load`.")
	names.Add("math, json", "Starlark's standard modules.")
	for _, t := range docTopics {
		topics.Add("loadscript doc "+t.name, t.title)
	}
	topics.Add("loadscript doc NAME", "one function or module, with its parameters")
	fmt.Fprintf(w, "\n%s\nMore:\n\n%s", names.Render(columns.Of(w)), topics.Render(columns.Of(w)))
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
	printCall(w, "", signature(t))
	fmt.Fprintln(w)
	printWrapped(w, "  ", t.Doc)
	if t.Returns != "" {
		printWrapped(w, "  ", "Returns "+t.Returns+".")
	}
	if len(t.Params) > 0 || t.Rest != nil {
		fmt.Fprintln(w)
	}
	table := columns.Table{Indent: "  "}
	for i, p := range t.Params {
		table.Add(paramRow(p)...)
		if i+1 == t.Max && t.Rest != nil {
			table.Add("*"+t.Rest.Name, t.Rest.TypeName()+"s", "", t.Rest.Doc)
		}
	}
	fmt.Fprint(w, table.Render(width(w)))
	fmt.Fprintf(w, "\n%s\n", wrapCode("  Example: "+t.Example, columns.Of(w)))
	fmt.Fprintf(w, "  Since %s.\n", t.Since)
}

func paramRow(p script.Param) []string {
	def := "required"
	if p.Default != nil {
		def = p.Default.String()
	}
	doc := paramDoc(p)
	if p.Since != "" {
		doc += " (since " + p.Since + ")"
	}
	return []string{p.Name, p.TypeName(), def, doc}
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

// pipeWidth is the width of the text if it does not go to a terminal.
const pipeWidth = 120

func width(w io.Writer) int { return cmp.Or(columns.Of(w), pipeWidth) }

func printWrapped(w io.Writer, label, text string) {
	fmt.Fprint(w, columns.Wrap(label, text, width(w)))
}

// printProse refills paragraphs for a terminal. It leaves indented code as it is.
func printProse(w io.Writer, text string) { fmt.Fprint(w, columns.Help(text, columns.Of(w))) }

// printCall wraps a call, with its arguments indented to the opening parenthesis.
func printCall(w io.Writer, indent, call string) {
	i := strings.Index(call, "(") + 1
	printWrapped(w, indent+call[:i], call[i:])
}

// codePiece matches code up to the next comma outside a string literal.
var codePiece = regexp.MustCompile(`(?:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[^,])*(?:, ?|$)`)

// wrapCode breaks an example between arguments, so that it can still be copied. A limit of 0 means none.
func wrapCode(code string, limit int) string {
	done, line := "", ""
	for _, piece := range codePiece.FindAllString(code, -1) {
		if limit > 0 && line != "" && columns.Width(line+piece) > limit {
			done, line = done+strings.TrimRight(line, " ")+"\n", "      "
		}
		line += piece
	}
	return done + line
}

func printUnits(w io.Writer) {
	printProse(w, `Quantities are strings with a unit. Starlark has no 20_000 literal, so write "20k/s".

`)
	table := columns.Table{Indent: "  "}
	table.Add("duration", `"30s" "1m30s" "1.5h" "2d" "200us"`, "units ns us ms s m h d w; the unit is required")
	table.Add("size", `"512B" "1KiB" "1.5MB" 1024`, "KB MB GB are decimal, KiB MiB GiB binary; a number is bytes")
	table.Add("rate", `"500/s" "20k/s" "600/m" 1000`, "records per second; k M G are decimal; a number is per second")
	table.Add("", `"50MiB/s"`, "bytes per second: divided by the mean value size of the scenario's flows")
	table.Add("percent", `"5%" 0.05 "0.05"`, "a number is a fraction between 0 and 1")
	table.Add("count", `1000 "100k" "1.5M"`, "a whole number")
	fmt.Fprint(w, table.Render(width(w)))
	printProse(w, `
Spaces, thousands separators and spelled-out units also work: "5 min", "1_000/s", "1,000 records/sec".

A script can compute with durations: dur("5m") - 2 * dur("2s"). See `+"`loadscript doc dur`"+`.
`)
}

func printThresholds(w io.Writer) {
	printProse(w, `A threshold is "metric.statistic comparison value", with one of < <= > >=. A run passes if all its thresholds
pass. A threshold covers the whole run after the warm-up; threshold(…) can restrict it to a stage, to windows or to
the time outside faults, and trend(…) limits a slope. Some metrics accept a topic or group label; see the table.

  thresholds = [
      "produce.latency.p99 < 50ms",
      "produce.latency.p99{topic=payments} < 20ms",
      "consume.lag.max{group=billing} < 50k",
      threshold("produce.latency.p99 < 40ms", window = "1m", of_windows = 0.99),
      trend("broker.memory.rss", slope = "< 1MiB/h"),
  ]

`)
	table := columns.Table{Indent: "  "}
	table.Add("metric", "unit", "statistics", "description")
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
		table.Add(m.Name, fmt.Sprint(m.Unit), stats, doc)
	}
	fmt.Fprint(w, table.Render(width(w)))
	latency, _ := plan.LookupMetric("produce.latency")
	printProse(w, "\nLatency statistics: "+strings.Join(latency.Stats, " ")+
		",\nand any other percentile, such as p75 or p99.5. (none) means that the statistic\nmay be omitted: \"late < 1\". A rate without a statistic is its mean.\n")
}

func printParams(w io.Writer) {
	printProse(w, `A script declares its parameters:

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
	printProse(w, `A module's path is relative to the script's directory (//), to this file (:), or to the standard library (@std/, see
`+"`loadscript doc std`"+`). A keyword argument gives an alias.

  load("//lib/payloads.star", "order_event")
  load(":payloads.star", event = "order_event")
  load("@std/payloads.star", "log_line")

Modules are .star files of at most 1MiB under the script's directory; links that point outside it are not
followed. Each module runs once. Its top level cannot call scenario() or param(), but its functions can when the
script calls them. A module's globals are frozen after it loads.
`)
}

func printTests(w io.Writer) {
	printProse(w, `Tests are functions named test_… in files named …_test.star. `+"`loadscript test`"+` runs them offline:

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
	printProse(w, `Scripts are written in Starlark, a dialect of Python: https://github.com/bazelbuild/starlark/blob/master/spec.md

Also allowed: if and for at the top level, reassigning a global, set(). Not available: while, recursion, classes,
exceptions, import, the clock, environment variables (use param()), the network, and files outside the script's
directory. The same script and parameters therefore always give the same plan. A script is evaluated once, before
the run starts, so it does not affect the measurement. It runs in a separate process that is limited to 512MiB
of memory, 10 CPU seconds and 10 million steps (--max-steps).

for and load are keywords and cannot be used as names; from is reserved, hence steps(from_ = …).

Built-ins return immutable values, which print as the call that made them and expose its arguments as attributes:
orders = topic("orders", partitions = 12); orders.partitions is 12.
`)
}

func printExitCodes(w io.Writer) {
	printProse(w, "Exit codes follow k6 where it defines one. If several apply, the most severe wins.\n\n")
	table := columns.Table{Indent: "  "}
	codes, docs := plan.ExitCodes()
	for i, c := range codes {
		table.Add(fmt.Sprint(int(c)), docs[i])
	}
	fmt.Fprint(w, table.Render(width(w)))
}

func printStd(w io.Writer) {
	printProse(w, `These modules are embedded in loadscript:

  load("@std/payloads.star", "order_event")

`)
	for i, label := range script.StdLabels() {
		if i > 0 {
			fmt.Fprintln(w)
		}
		doc, functions := script.StdFunctions(label)
		printProse(w, label+": "+doc+"\n\n")
		for _, f := range functions {
			printCall(w, "  ", f.Signature)
			printWrapped(w, "      ", strings.Join(strings.Fields(f.Doc), " "))
		}
	}
}
