package script

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.starlark.net/starlark"
	"go.starlark.net/syntax"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

// ReservedFlags are the flags of `loadscript run` that a script cannot declare as parameters. brokers is absent because
// the parameter and the flag are the same setting. Newer flags are not added, so existing scripts keep their parameters
// and set them with -p.
var ReservedFlags = []string{"out", "only", "seed", "quiet", "format", "streambus", "help", "param", "p", "json",
	"width", "bootstrap_server", "version", "max_steps",
	"import_omb", "repeat", "ab", "prometheus", "remote_write", "cluster", "kafka_home", "sasl_mechanism", "sasl_user", "sasl_password_file",
	"tls", "tls_ca", "tls_cert", "tls_key", "tls_server_name", "command_config"}

var paramName = regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9_]{0,63}$`)

// canonical replaces dashes with underscores.
func canonical(name string) string { return strings.ReplaceAll(name, "-", "_") }

// Dashed returns a parameter's name as a command-line flag.
func Dashed(name string) string { return strings.ReplaceAll(name, "_", "-") }

// maxParams bounds the parameters of one script.
const maxParams = 200

func buildParam(c *call) (any, error) {
	if err := c.rejectInModule(); err != nil {
		return nil, err
	}
	name, def := canonical(arg[string](c, "name")), arg[starlark.Value](c, "default")
	if !validParamName(c, name) {
		return nil, nil
	}
	text, kind, ok := paramText(def)
	if !ok {
		c.reject("default", "must be a string, a number, a bool, a dur or a rate, not "+units.Describe(def), "", c.table.Example)
		return nil, nil
	}
	d := declared{Param: plan.Param{Name: name, Default: text, Value: text, Help: arg[string](c, "help")}, pos: c.pos}
	_, d.isString = def.(starlark.String)
	value := def
	if set := c.s.params.setting(name); set != nil {
		d.Set, d.Value, d.flag, d.raw = true, set.Value, set.Flag, set.Value
		var wrong *Diagnostic
		if value, d.Value, wrong = parseSetting(*set, def, kind, text); wrong != nil {
			c.s.sources.locate(wrong, c.spanOf(problem{param: "name", index: c.positionOf("name"), elem: -1, off: -1}))
			c.s.diags.report(*wrong)
			c.s.diags.incomplete = true
			d.flag = "" // already reported; do not report it again at each use
			value = def
		}
	}
	// A script tells a user's cluster from the run's own by this parameter, wherever the address came from.
	if name == "brokers" && d.isString && d.Value == "" {
		d.Value, value = c.s.opts.Brokers, starlark.String(c.s.opts.Brokers)
	}
	c.s.params.declared = append(c.s.params.declared, d)
	return value, nil
}

func validParamName(c *call, name string) bool {
	example := fmt.Sprintf(`param(%q, …)`, "spike_rate")
	if !paramName.MatchString(name) {
		c.reject("name", fmt.Sprintf("invalid parameter name %q: use at most 64 letters, digits and _, starting with a letter",
			diag.Clip(name, 40)), "", example)
		return false
	}
	if slices.Contains(ReservedFlags, name) {
		c.reject("name", fmt.Sprintf("--%s is a built-in flag of loadscript: choose another name", Dashed(name)), "", example)
		return false
	}
	for _, p := range c.s.params.declared {
		if p.Name != name {
			continue
		}
		if p.pos != c.pos {
			c.reject("name", fmt.Sprintf("parameter %q is already declared at %s", name, posText(p.pos)), "", "")
		} else {
			c.reject("name", fmt.Sprintf("parameter %q is declared twice: declare it once, outside the loop or function", name), "", "")
		}
		return false
	}
	if len(c.s.params.declared) >= maxParams {
		c.reject("name", fmt.Sprintf("more than %d parameters", maxParams), "", "")
		return false
	}
	return true
}

// paramText returns a default in command-line syntax, and its type's description for messages.
func paramText(v starlark.Value) (text, kind string, ok bool) {
	switch v := v.(type) {
	case starlark.String:
		return string(v), "a string", true
	case starlark.Int:
		return v.String(), "a whole number", true
	case starlark.Float:
		return strconv.FormatFloat(float64(v), 'g', -1, 64), "a number", true
	case starlark.Bool:
		return strings.ToLower(v.String()), "true or false", true
	case units.Dur:
		return v.String(), units.WantDuration, true
	case units.Rate:
		return v.String(), units.WantRate, true
	}
	return "", "", false
}

// parseSetting parses a command-line value as the default's type. On error it returns the default's text.
func parseSetting(set Setting, def starlark.Value, kind, text string) (starlark.Value, string, *Diagnostic) {
	bad := func(why, suggest string) (starlark.Value, string, *Diagnostic) {
		d := Diagnostic{Message: fmt.Sprintf("%s %q: %s (the default is %s)", set.Flag, set.Value, why,
			shownDefault(text)), Suggest: suggest, Flag: true}
		if set.Bare {
			d.Message = fmt.Sprintf("%s needs a value: %s (the default is %s)", set.Flag, kind, shownDefault(text))
		}
		return nil, text, &d
	}
	badUnit := func(err error) (starlark.Value, string, *Diagnostic) {
		suggest, uerr := "", units.AsError(err)
		if uerr.Suggest != "" {
			suggest = set.Flag + " " + uerr.Suggest
		}
		return bad(uerr.Reason+": want "+uerr.Want, suggest)
	}
	if _, isBool := def.(starlark.Bool); set.Bare && !isBool {
		return bad("", "")
	}
	switch def.(type) {
	case starlark.Int:
		if n, err := strconv.ParseInt(set.Value, 10, 64); err == nil {
			return starlark.MakeInt64(n), set.Value, nil
		}
		if n, err := units.ParseCount(set.Value); err == nil {
			return starlark.MakeInt64(int64(n)), strconv.FormatInt(int64(n), 10), nil
		}
		return bad("must be "+kind, "")
	case starlark.Float:
		if f, err := strconv.ParseFloat(set.Value, 64); err == nil && f-f == 0 {
			return starlark.Float(f), set.Value, nil
		}
		return bad("must be "+kind, "")
	case starlark.Bool:
		switch strings.ToLower(set.Value) {
		case "true", "yes", "on", "1":
			return starlark.True, "true", nil
		case "false", "no", "off", "0":
			return starlark.False, "false", nil
		}
		return bad("must be "+kind, "")
	case units.Dur:
		d, err := units.ParseDuration(set.Value)
		if err == nil {
			return units.Dur(d), plan.FormatDuration(time.Duration(d)), nil
		}
		return badUnit(err)
	case units.Rate:
		r, err := units.ParseRate(set.Value)
		if err == nil {
			return r, set.Value, nil
		}
		return badUnit(err)
	}
	return starlark.String(set.Value), set.Value, nil
}

// rejectRepeatedRates catches arithmetic on a rate that is a string. Starlark repeats it, so "100" * 2 would be the
// valid rate "100100".
func (c *call) rejectRepeatedRates() {
	for i, p := range c.table.Params {
		text, isString := c.given[i].(starlark.String)
		if _, isRate := c.values[i].(units.Rate); !isRate && p.Type != typeRate || !isString {
			continue
		}
		if what, operand := c.repeated(p.Name, string(text)); what != "" {
			c.problems = slices.DeleteFunc(c.problems, func(other problem) bool { return other.param == p.Name })
			c.reject(p.Name, fmt.Sprintf("%.60s repeats %s, because that is a string: convert it for arithmetic", text, what),
				"", fmt.Sprintf("2 * per_second(%s)", operand))
		}
	}
}

// repeated describes the string that an argument repeats, and returns an expression for it. Both are empty if the
// argument is no repetition.
func (c *call) repeated(param, text string) (what, operand string) {
	if text == "" || slices.ContainsFunc(c.s.params.declared, func(d declared) bool { return d.Value == text }) {
		return "", ""
	}
	for _, d := range c.s.params.declared {
		if d.isString && len(d.Value) > 1 && strings.ReplaceAll(text, d.Value, "") == "" {
			return "the parameter " + d.Name, d.Name
		}
	}
	period := strings.Index((text + text)[1:], text) + 1
	if period == len(text) {
		return "", ""
	}
	isProduct := false
	if c.node != nil {
		e, ok := argument(c.node, param, c.positionOf(param)).(*syntax.BinaryExpr)
		isProduct = ok && e.Op == syntax.STAR
	}
	if !isProduct && !strings.Contains(text, "/") { // "1010" can be meant
		return "", ""
	}
	operand = fmt.Sprintf("%.60q", text[:period])
	return operand, operand
}

func shownDefault(text string) string {
	if text == "" || strings.ContainsAny(text, " \t\n") {
		return strconv.Quote(text)
	}
	return text
}
