// Package threshold parses thresholds and the slopes of trends. A threshold is a single comparison,
// `metric.stat op value`, without boolean operators or arithmetic:
//
//	produce.latency.p99 < 50ms        consume.lag.max{group=ledger} < 50k
//	`------metric-' `-stat                           `---label----'
//
// It is a string rather than a Starlark expression because Starlark's `<` must return a bool.
package threshold

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

// Expr is a parsed threshold.
type Expr struct {
	Text   string
	Metric string
	Stat   string
	Group  string // from {group=…}
	Topic  string // from {topic=…}
	Op     string
	Value  float64 // in the metric's base unit
	Bytes  bool    // Value is in bytes per second and must be divided by the value size
}

// Error is an error at bytes [Off, Off+Width) of a threshold's text.
type Error struct {
	Off, Width            int
	Msg, Suggest, Example string
	Note                  string
}

// Error returns the message without position or suggestion.
func (e *Error) Error() string { return e.Msg }

// thresholdExample is shown if no more specific example applies.
const thresholdExample = `"produce.latency.p99 < 50ms"`

// maxExpr bounds the text of a threshold.
const maxExpr = 500

// exampleFor returns a valid threshold on the metric.
func exampleFor(m plan.Metric) string {
	name := m.Name
	if !m.Bare {
		name += "." + exampleStat(m)
	}
	switch m.Unit {
	case plan.UnitDuration:
		return strconv.Quote(name + " < 50ms")
	case plan.UnitRate:
		return strconv.Quote(name + " > 20k/s")
	case plan.UnitPercent:
		return strconv.Quote(name + " < 0.1%")
	}
	switch m.Unit {
	case plan.UnitSize:
		return strconv.Quote(name + " < 512MiB")
	case plan.UnitBytesRate:
		return strconv.Quote(name + " < 50MiB/s")
	case plan.UnitCores:
		return strconv.Quote(name + " < 1.5")
	}
	if m.Name == "consume.lag" {
		return strconv.Quote(name + " < 50k")
	}
	return strconv.Quote(name + " < 1")
}

func exampleStat(m plan.Metric) string {
	if slices.Contains(m.Stats, "p99") {
		return "p99"
	}
	return m.Stats[0]
}

// Parse parses a threshold.
func Parse(text string) (Expr, *Error) {
	e := Expr{Text: text}
	if len(text) > maxExpr {
		return e, &Error{Width: len(text), Msg: fmt.Sprintf("this threshold is longer than %d bytes", maxExpr), Example: thresholdExample}
	}
	start := skipBlank(text, 0)
	nameEnd := start + tokenLen(text[start:], isMetricChar)
	labelEnd := nameEnd + labelLen(text[nameEnd:])
	opStart := skipBlank(text, labelEnd)
	opEnd := opStart + tokenLen(text[opStart:], isOpChar)
	valueStart := skipBlank(text, opEnd)
	value := strings.TrimRight(text[valueStart:], " \t")

	m, err := e.readMetric(text, start, nameEnd)
	if err != nil {
		return e, err
	}
	if err := e.readLabel(text, nameEnd, labelEnd, m); err != nil {
		return e, err
	}
	if err := e.readOp(text, labelEnd, opStart, opEnd, m); err != nil {
		return e, err
	}
	err = e.readValue(value, valueStart, m)
	return e, err
}

func skipBlank(s string, i int) int {
	for i < len(s) && (s[i] == ' ' || s[i] == '\t') {
		i++
	}
	return i
}

func tokenLen(s string, ok func(byte) bool) int {
	n := 0
	for n < len(s) && ok(s[n]) {
		n++
	}
	return n
}

func isMetricChar(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '_' || c == '-'
}

func isOpChar(c byte) bool { return strings.IndexByte("<>=!", c) >= 0 }

func metricNames() []string {
	var names []string
	for _, m := range plan.Metrics() {
		names = append(names, m.Name)
	}
	return names
}

// readMetric finds the metric and its statistic in text[start:end].
func (e *Expr) readMetric(text string, start, end int) (plan.Metric, *Error) {
	name := text[start:end]
	if name == "" {
		msg := "a threshold starts with a metric"
		if start < len(text) {
			msg = fmt.Sprintf("a threshold starts with a metric, not with %q", diag.Clip(text[start:], 20))
		} else if strings.TrimSpace(text) == "" {
			msg = "this threshold is empty"
		}
		return plan.Metric{}, &Error{Off: start, Width: max(len(text)-start, 1), Msg: msg, Example: thresholdExample}
	}
	var found plan.Metric
	for _, m := range plan.Metrics() {
		if (name == m.Name || strings.HasPrefix(name, m.Name+".")) && len(m.Name) > len(found.Name) {
			found = m
		}
	}
	if found.Name == "" {
		return found, unknownMetric(name, start, strings.TrimSpace(text[end:]))
	}
	e.Metric, e.Stat = found.Name, strings.TrimPrefix(strings.TrimPrefix(name, found.Name), ".")
	if found.HasStat(e.Stat) && !strings.HasSuffix(name, ".") {
		return found, nil
	}
	return found, badStat(found, e.Stat, text, start, end)
}

// labelLen returns the length of the {…} prefix of s, or 0.
func labelLen(s string) int {
	if !strings.HasPrefix(s, "{") {
		return 0
	}
	if i := strings.IndexByte(s, '}'); i >= 0 {
		return i + 1
	}
	return len(s)
}

// readLabel parses {group=NAME} or {topic=NAME} in text[start:end]. The name may be quoted.
func (e *Expr) readLabel(text string, start, end int, m plan.Metric) *Error {
	if start == end {
		return nil
	}
	bad := func(msg, suggest string) *Error {
		if suggest != "" {
			suggest = strconv.Quote(suggest)
		}
		return &Error{Off: start, Width: end - start, Msg: msg, Suggest: suggest, Example: exampleFor(m)}
	}
	examples := map[string]string{"group": "{group=billing}", "topic": "{topic=orders}"}
	labels := m.Labels()
	if len(labels) == 0 {
		return bad(fmt.Sprintf("%s takes no labels: it covers the whole scenario", m.Name),
			strings.TrimSpace(text[:start])+" "+strings.TrimSpace(text[end:]))
	}
	inside, closed := strings.CutSuffix(text[start+1:end], "}")
	key, name, ok := strings.Cut(inside, "=")
	key, name = strings.TrimSpace(key), strings.TrimSpace(name)
	switch {
	case !closed:
		return bad("the { is not closed: "+examples[labels[0]], "")
	case !ok || !slices.Contains(labels, key):
		return bad(fmt.Sprintf("%s %s: %s, not %s", only(labels), strings.Join(labels, " and "), examples[labels[0]],
			diag.Clip(text[start:end], 40)), "")
	}
	if u, err := strconv.Unquote(name); err == nil {
		name = u
	}
	if name == "" || strings.ContainsAny(name, "{},=") {
		return bad(fmt.Sprintf("the %s label needs one name: %s", key, examples[key]), "")
	}
	if key == "topic" {
		e.Topic = name
	} else {
		e.Group = name
	}
	return nil
}

func only(labels []string) string {
	if len(labels) == 1 {
		return "the only label is"
	}
	return "the labels are"
}

func unknownMetric(name string, off int, rest string) *Error {
	err := &Error{Off: off, Width: len(name), Example: thresholdExample}
	err.Msg = fmt.Sprintf("unknown metric %q", diag.Clip(name, 60))
	err.Note = "`loadscript doc thresholds` lists all metrics"
	// Compare both the whole name and the name without its last part with every metric.stat and every metric.
	best := ""
	for _, full := range fullNames() {
		if strings.HasSuffix(full, "."+name) {
			best = full // "latency.p99": the first word is missing
			break
		}
	}
	if best == "" {
		best = diag.Nearest(name, fullNames())
	}
	if cut := strings.LastIndexByte(name, '.'); best == "" && cut > 0 {
		if n := diag.Nearest(name[:cut], metricNames()); n != "" {
			best = n + name[cut:]
			if m, _ := plan.LookupMetric(n); !m.HasStat(name[cut+1:]) {
				best = strings.Trim(exampleFor(m), `"`)
				best = strings.Fields(best)[0]
			}
		}
	}
	if best != "" {
		err.Suggest = strconv.Quote(strings.TrimSpace(best + " " + rest))
	}
	return err
}

// fullNames returns every valid left side of a threshold.
func fullNames() []string {
	var names []string
	for _, m := range plan.Metrics() {
		if m.Bare {
			names = append(names, m.Name)
		}
		for _, s := range m.Stats {
			names = append(names, m.Name+"."+s)
		}
	}
	return names
}

func badStat(m plan.Metric, stat, text string, start, end int) *Error {
	err := &Error{Off: start, Width: end - start, Example: exampleFor(m)}
	rest := strings.TrimSpace(text[end:])
	if rest != "" && !strings.HasPrefix(rest, "{") {
		rest = " " + rest
	}
	if stat == "" && m.Bare { // "late. < 1"
		err.Off, err.Width = end-1, 1
		err.Msg = "a statistic is missing after this dot"
		err.Suggest = strconv.Quote(m.Name + rest)
		return err
	}
	if stat == "" {
		err.Msg = fmt.Sprintf("%s needs a statistic: %s", m.Name, strings.Join(m.Stats, ", "))
		err.Suggest = strconv.Quote(m.Name + "." + exampleStat(m) + rest)
		return err
	}
	err.Off, err.Width = start+len(m.Name)+1, len(stat)
	if len(m.Stats) == 0 {
		err.Msg = fmt.Sprintf("%s has no statistics: it is a single value", m.Name)
		err.Suggest = strconv.Quote(m.Name + rest)
		return err
	}
	err.Msg = fmt.Sprintf("%s has no statistic %q; it has %s", m.Name, diag.Clip(stat, 30), strings.Join(m.Stats, ", "))
	if m.IsLatency() {
		err.Msg += ", and any other percentile, such as p75 or p99.5"
	}
	aliases := map[string]string{"avg": "mean", "average": "mean", "median": "p50", "p999": "p99.9", "p9999": "p99.99", "maximum": "max",
		"minimum": "min", "worst": "max", "p99_9": "p99.9", "p100": "max", "p0": "min"}
	n := aliases[strings.ToLower(stat)]
	if !slices.Contains(m.Stats, n) {
		n = diag.Nearest(stat, m.Stats)
	}
	if n != "" {
		err.Suggest = strconv.Quote(m.Name + "." + n + rest)
	}
	return err
}

func (e *Expr) readOp(text string, nameEnd, start, end int, m plan.Metric) *Error {
	op := text[start:end]
	if slices.Contains(plan.Operators, op) {
		e.Op = op
		return nil
	}
	err := &Error{Off: start, Width: max(end-start, 1), Example: exampleFor(m)}
	switch {
	case op == "" && start == len(text):
		err.Off, err.Width = nameEnd, 1
		err.Msg = "the comparison is missing: one of <, <=, >, >= and a value"
	case op == "":
		r, w := utf8.DecodeRuneInString(text[start:])
		err.Width = w
		err.Msg = fmt.Sprintf("expected one of <, <=, >, >= here, found %q", r)
	default:
		err.Msg = fmt.Sprintf("invalid operator %q: use one of <, <=, >, >=", diag.Clip(op, 10))
		if better := map[string]string{"=<": "<=", "=>": ">=", "==": "<=", "=": "<=", "<<": "<", ">>": ">"}[op]; better != "" {
			err.Suggest = strconv.Quote(strings.TrimSpace(text[:start]) + " " + better + " " + strings.TrimSpace(text[end:]))
		}
	}
	return err
}

func (e *Expr) readValue(value string, off int, m plan.Metric) *Error {
	if value == "" {
		return &Error{Off: off, Width: 1, Msg: "the value to compare with is missing", Example: exampleFor(m)}
	}
	for _, word := range []string{" and ", " or ", "&&", "||", ", "} {
		if i := strings.Index(value, word); i >= 0 {
			return &Error{Off: off + i, Width: len(word), Msg: "a threshold is one comparison: write two strings",
				Example: `["produce.latency.p99 < 50ms", "errors.rate < 0.1%"]`}
		}
	}
	if i := strings.IndexAny(value, "<>="); i >= 0 {
		return &Error{Off: off + i, Width: 1, Msg: "a threshold has one comparison", Example: exampleFor(m)}
	}
	uerr := e.readUnit(value, m)
	if uerr == nil {
		return nil
	}
	err := &Error{Off: off + uerr.Off, Width: max(uerr.Width, 1), Example: exampleFor(m)}
	err.Msg = fmt.Sprintf("%s; %s is compared with %s", uerr.Headline(), e.left(), uerr.Want)
	if uerr.Suggest != "" {
		err.Suggest = strconv.Quote(fmt.Sprintf("%s %s %s", e.left(), e.Op, uerr.Suggest))
	}
	return err
}

// left returns the canonical left side.
func (e *Expr) left() string {
	left := e.Metric
	if e.Stat != "" {
		left += "." + e.Stat
	}
	if e.Group != "" {
		left += "{group=" + e.Group + "}"
	}
	if e.Topic != "" {
		left += "{topic=" + e.Topic + "}"
	}
	return left
}

// readUnit parses the value in the metric's unit.
func (e *Expr) readUnit(value string, m plan.Metric) *units.Error {
	switch m.Unit {
	case plan.UnitDuration:
		d, err := units.ParseDuration(value)
		e.Value = float64(d)
		return units.AsError(err)
	case plan.UnitRate:
		r, err := units.ParseRate(value)
		e.Value, e.Bytes = r.PerSecond, r.Bytes
		return units.AsError(err)
	case plan.UnitBytesRate:
		r, err := units.ParseRate(value)
		uerr := units.AsError(err)
		if uerr == nil && !r.Bytes {
			uerr = &units.Error{Text: value, Width: len(value), Reason: "is not bytes per second"}
		}
		if uerr != nil {
			uerr.Want = units.WantBytesRate
		}
		e.Value = r.PerSecond
		return uerr
	case plan.UnitSize:
		n, err := units.ParseSize(value)
		e.Value = float64(n)
		return units.AsError(err)
	case plan.UnitCores:
		n, err := units.ParseCores(value)
		e.Value = n
		return units.AsError(err)
	case plan.UnitPercent:
		p, err := units.ParsePercent(value)
		e.Value = float64(p)
		return units.AsError(err)
	default:
		n, err := units.ParseCount(value)
		e.Value = float64(n)
		return units.AsError(err)
	}
}
