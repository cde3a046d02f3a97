package main

import (
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/streambus/streambus/internal/humanize"
)

// grouped adds thousands separators to an integer, and returns other text unchanged.
func grouped(value string) string {
	if n, err := strconv.ParseInt(value, 10, 64); err == nil {
		return humanize.Count(n)
	}
	return value
}

// duration formats nanoseconds. bench/peers reports the latency of an overloaded broker as +Inf.
func duration(ns float64) string {
	if math.IsInf(ns, 1) {
		return "overloaded"
	}
	return humanize.Nanoseconds(ns)
}

// timeUnit matches the units of durations, such as ms, p99-us, clean-s:max and cpu-ns/op.
var timeUnit = regexp.MustCompile(`^(?:(.*)-)?(ns|us|ms|s)(/op|/start)?(:min|:max)?$`)

var nanoseconds = map[string]float64{"ns": 1, "us": 1e3, "ms": 1e6, "s": 1e9}

// cell formats a value for a column that is titled heading(unit). Only a duration repeats its unit.
func cell(v float64, unit string) string {
	if m := timeUnit.FindStringSubmatch(unit); m != nil {
		return duration(v * nanoseconds[m[2]])
	}
	return humanize.Number(v)
}

// heading returns the title of a unit's column. It omits the unit of a duration, which each cell chooses.
func heading(unit string) string {
	m := timeUnit.FindStringSubmatch(unit)
	switch {
	case m == nil:
		return strings.Replace(unit, "times", "trials", 1)
	case m[1] == "":
		return "time" + m[3] + m[4]
	}
	return m[1] + m[3] + m[4]
}

// withUnit formats a value with its unit. It drops what the unit says about the measured thing: device-MB/s is MB/s.
func withUnit(v float64, unit string) string {
	switch {
	case timeUnit.MatchString(unit) || strings.HasPrefix(unit, "x-"):
		return cell(v, unit)
	case strings.Contains(unit, "%") || unit == "pct":
		return humanize.Number(v) + "%"
	}
	if unit = unit[strings.LastIndex(unit, "-")+1:]; unit == "ratio" || unit == "B/B" {
		return humanize.Number(v)
	}
	if unit == "s/Mrecord" { // the CPU time of one record
		return duration(v * 1e3)
	}
	if unit == "cores" && v == 1 {
		unit = "core"
	}
	return humanize.Number(v) + " " + unit
}

// unitOf returns the unit of one of a result's values. For the two sides of a comparison of bench/peers, it ends the
// name of the measure.
func (r *result) unitOf(key string) string {
	if measure := part(r.name, "measure"); measure != "" && (key == "streambus" || key == "peer") {
		return strings.ReplaceAll(measure[strings.LastIndex(measure, "-")+1:], "_", "/")
	}
	return key
}

// figure formats one of a result's values for a column that is titled heading(key), or returns "-".
func (r *result) figure(key string) string {
	v, ok := r.values[key]
	switch {
	case !ok:
		return "-"
	case r.unitOf(key) != key:
		return r.format(key)
	}
	return cell(v, key)
}

// format formats one of a result's values with its unit, or returns "not measured".
func (r *result) format(key string) string {
	if v, ok := r.values[key]; ok {
		return withUnit(v, r.unitOf(key))
	}
	return "not measured"
}
