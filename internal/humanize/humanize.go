// Package humanize formats counts, sizes and durations for people. Values that a load script must be able to parse
// have their own formats, in loadscript's package plan.
package humanize

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// Count formats an integer with thousands separators: "1,234,567".
func Count(n int64) string {
	s := strconv.FormatInt(n, 10)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// Number rounds to three significant digits, without trailing zeros: "12.3", "17,300". A value with four digits keeps
// them all, and one below 1 gets two.
func Number(v float64) string {
	digits := 3
	switch a := math.Abs(v); {
	case math.IsInf(v, 1):
		return "∞"
	case a < 1:
		digits = 2
	case a >= 1000 && a < 10_000:
		digits = 4
	}
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(v, 'g', digits, 64), 64) // parses what was just formatted
	if a := math.Abs(rounded); a >= 1000 && a < math.MaxInt64 {
		return Count(int64(rounded))
	}
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}

// scale divides v by base until it is below limit or the units end, and returns it with its unit.
func scale(v, base, limit float64, units ...string) (float64, string) {
	for math.Abs(v) >= limit && len(units) > 1 {
		v, units = v/base, units[1:]
	}
	return v, units[0]
}

func binary(n int64) (float64, string) {
	return scale(float64(n), 1024, 1024, "B", "KiB", "MiB", "GiB", "TiB")
}

// Bytes formats a size in binary units with one decimal: "162.3 MiB".
func Bytes(n int64) string {
	v, unit := binary(n)
	if unit == "B" {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %s", v, unit)
}

// ShortBytes is Bytes without a fourth digit: "162 MiB", "16.2 MiB".
func ShortBytes(n int64) string {
	if v, unit := binary(n); v >= 99.95 {
		return fmt.Sprintf("%.0f %s", v, unit)
	}
	return Bytes(n)
}

// DecimalBytes formats a size in decimal units with up to three significant digits: "170 MB", "17 MB", "1.7 MB".
func DecimalBytes(n float64) string {
	v, unit := scale(n, 1000, 999.5, "B", "kB", "MB", "GB", "TB", "PB", "EB")
	if v >= 99.95 || unit == "B" {
		return fmt.Sprintf("%.0f %s", v, unit)
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", v), ".0") + " " + unit
}

func timeUnit(ns float64) (float64, string) { return scale(ns, 1000, 999.5, "ns", "µs", "ms", "s") }

// Nanoseconds formats a measured time as Number does, in the largest unit that leaves at least 1: "2.5 ns", "1.9 s".
func Nanoseconds(ns float64) string {
	v, unit := timeUnit(ns)
	return Number(v) + " " + unit
}

// Latency formats nanoseconds with exactly three significant digits, so that a column keeps its width: "850 µs",
// "4.21 ms", "1.90 s".
func Latency(ns int64) string {
	switch v, unit := timeUnit(float64(ns)); {
	case unit == "ns" || math.Abs(v) >= 99.95:
		return fmt.Sprintf("%.0f %s", v, unit)
	case math.Abs(v) >= 9.995:
		return fmt.Sprintf("%.1f %s", v, unit)
	default:
		return fmt.Sprintf("%.2f %s", v, unit)
	}
}

// Duration formats an age or a delay in its two largest units: "250 ms", "45s", "3m 10s", "2d". It rounds down, and a
// negative duration counts as 0.
func Duration(d time.Duration) string {
	const day = 24 * time.Hour
	two := func(large time.Duration, a string, small time.Duration, b string) string {
		if d%large < small {
			return fmt.Sprintf("%d%s", d/large, a)
		}
		return fmt.Sprintf("%d%s %d%s", d/large, a, d%large/small, b)
	}
	switch {
	case d < time.Second:
		return fmt.Sprintf("%d ms", max(d, 0).Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < time.Hour:
		return two(time.Minute, "m", time.Second, "s")
	case d < day:
		return two(time.Hour, "h", time.Minute, "m")
	}
	return two(day, "d", time.Hour, "h")
}
