package regression

import (
	"bytes"
	"maps"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/perf/benchfmt"

	"github.com/streambus/streambus/internal/stats"
)

// Samples holds the results of Go benchmarks by name and unit. The units are benchstat's: sec/op for ns/op.
type Samples map[string]map[string][]float64

var gomaxprocs = regexp.MustCompile(`-\d+$`)

// Parse reads the Go benchmark format. source names the text in errors.
func Parse(text []byte, source string) (Samples, error) {
	s, r := Samples{}, benchfmt.NewReader(bytes.NewReader(text), source)
	for r.Scan() {
		switch line := r.Result().(type) {
		case *benchfmt.SyntaxError:
			return nil, line
		case *benchfmt.Result:
			name := gomaxprocs.ReplaceAllString(line.Name.String(), "")
			if s[name] == nil {
				s[name] = map[string][]float64{}
			}
			for _, v := range line.Values {
				s[name][v.Unit] = append(s[name][v.Unit], v.Value)
			}
		}
	}
	return s, r.Err()
}

// AddBenchmarks adds the speed, CPU time, latency and allocations of the benchmarks that both versions have.
func (g *Gate) AddBenchmarks(base, next Samples, margin float64) {
	for _, name := range g.Match(base, next) {
		a, b := base[name], next[name]
		for _, unit := range slices.Sorted(maps.Keys(a)) {
			m := stats.Metric{Margin: margin}
			switch unit {
			case speedUnit(name, a, b):
				m.Higher = unit == "B/s"
			case "allocs/op", "CPU-s/GB", "p50-sec", "p50-us":
			case "p99-sec", "p99-us":
				m.Margin = max(margin, stats.TailMargin)
			case "B/op":
				// The runtime's own allocations add a few bytes to an operation that allocates nothing.
				m.Resolution = 8
				// A load also refills its pools of large buffers after a garbage collection, at random.
				if a["records/s"] != nil {
					m.Margin = max(margin, stats.TailMargin)
				}
			default:
				continue
			}
			if b[unit] == nil {
				g.lose(name, " "+unit)
				continue
			}
			g.Add(name, unit, m, a[unit], b[unit])
		}
	}
}

// speedUnit returns the unit that best measures a benchmark's speed, or "".
func speedUnit(name string, a, b map[string][]float64) string {
	switch {
	case a["cpu-sec/op"] != nil && b["cpu-sec/op"] != nil:
		// Benchmarks without I/O report their CPU time, which other processes disturb less than the elapsed time.
		return "cpu-sec/op"
	case strings.Contains(name, "/rate="):
		// The offered rate determines the speed.
		return ""
	case a["CPU-s/GB"] != nil && a["B/s"] != nil:
		// An operation may be a round of fixed duration.
		return "B/s"
	}
	return "sec/op"
}

// Match returns the benchmarks that both versions have, and notes the others for the report.
func (g *Gate) Match(base, next Samples) (names []string) {
	for name := range next {
		if base[name] == nil {
			g.unmatched = append(g.unmatched, "not compared: "+name+" is new")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(base)) {
		if next[name] == nil {
			g.lose(name, "")
		} else {
			names = append(names, name)
		}
	}
	return names
}

// lose notes that the new version lacks a benchmark, or the part of it that suffix names.
func (g *Gate) lose(name, suffix string) {
	g.unmatched = append(g.unmatched, "not compared: "+name+suffix+" is in the baseline only")
	g.missing = g.missing || g.Removed == nil || !g.Removed.MatchString(name)
}
