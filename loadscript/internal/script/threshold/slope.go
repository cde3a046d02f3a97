package threshold

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

// A slope is `op value/time`: "< 1MiB/h", "< 2%/h", "> -100/s/h". The value is in the metric's unit or a percentage of
// its mean. The last "/" introduces the time unit.

const slopeExample = `"< 2%/h"`

// slopeTimes are the time units of a slope.
var slopeTimes = map[string]time.Duration{"s": time.Second, "m": time.Minute, "min": time.Minute, "h": time.Hour, "d": 24 * time.Hour}

// ParseSlope parses the slope limit of trend() for a series.
func ParseSlope(text string, f Series) (plan.Trend, *Error) {
	t := plan.Trend{Metric: f.Metric, Stat: f.Stat}
	if len(text) > maxExpr {
		return t, &Error{Width: len(text), Msg: fmt.Sprintf("this slope is longer than %d bytes", maxExpr), Example: slopeExample}
	}
	opStart := skipBlank(text, 0)
	opEnd := opStart + tokenLen(text[opStart:], isOpChar)
	t.Op = text[opStart:opEnd]
	if !slices.Contains(plan.Operators, t.Op) {
		return t, &Error{Off: opStart, Width: max(opEnd-opStart, 1), Msg: "a slope begins with one of <, <=, >, >=", Example: slopeExample}
	}
	start := skipBlank(text, opEnd)
	rest := strings.TrimRight(text[start:], " \t")
	cut := strings.LastIndexByte(rest, '/')
	if rest == "" {
		return t, &Error{Off: start, Width: 1, Msg: "the value is missing", Example: slopeExample}
	}
	if cut < 0 || slopeTimes[rest[cut+1:]] == 0 {
		per := rest
		if cut >= 0 {
			per = rest[cut+1:]
		}
		suggest := ""
		if cut < 0 {
			suggest = strconv.Quote(t.Op + " " + rest + "/h")
		}
		return t, &Error{Off: start + len(rest) - len(per), Width: len(per),
			Msg: "a slope needs a time unit: /s, /m, /h or /d", Suggest: suggest, Example: slopeExample}
	}
	t.Per = slopeTimes[rest[cut+1:]]
	value, sign := rest[:cut], 1.0
	if v, ok := strings.CutPrefix(value, "-"); ok {
		value, sign, start = v, -1, start+1
	}
	v, relative, err := slopeValue(value, f.Unit)
	if err != nil {
		return t, &Error{Off: start + err.Off, Width: max(err.Width, 1),
			Msg: fmt.Sprintf("%s; the slope of %s is %s per time, or percent", err.Headline(), f.Metric, err.Want), Example: slopeExample}
	}
	t.Value, t.Relative = sign*v, relative
	t.Expr = f.Text + " slope " + strings.TrimSpace(text)
	return t, nil
}

// slopeValue parses a value in the metric's unit or as a percentage of its mean. For CPU metrics too, a percentage
// refers to the mean.
func slopeValue(text string, unit plan.Unit) (v float64, relative bool, err *units.Error) {
	if strings.HasSuffix(text, "%") && unit != plan.UnitPercent {
		n, err := units.LeadingNumber(text, "a percentage such as 2%")
		return n / 100, true, units.AsError(err)
	}
	e := Expr{}
	err = e.readUnit(text, plan.Metric{Unit: unit})
	if err == nil && e.Bytes {
		err = &units.Error{Text: text, Width: len(text), Reason: "is bytes per second", Want: units.WantRate}
	}
	return e.Value, false, err
}

// Series is a metric, with its statistic, that has a value every second.
type Series struct {
	Metric, Stat, Text string
	Unit               plan.Unit
}

// ParseSeries parses the metric of trend() or steady().
func ParseSeries(text string) (Series, *Error) {
	e := Expr{Text: text}
	name := strings.TrimSpace(text)
	m, err := e.readMetric(text, skipBlank(text, 0), len(strings.TrimRight(text, " \t")))
	if err == nil && !m.PerSecond {
		err = &Error{Width: len(text), Msg: name + " has no per-second series: it is a single value for the whole run"}
	}
	return Series{Metric: e.Metric, Stat: e.Stat, Text: name, Unit: m.Unit}, err
}
