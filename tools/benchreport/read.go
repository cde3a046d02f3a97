package main

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/perf/benchfmt"
)

// set is a list of results in file order.
type set []result

// result is one benchmark line, or several that are pooled.
type result struct {
	name string // without "Benchmark" and the GOMAXPROCS suffix
	pkg  string // last element of the import path
	file string
	cpus string // the GOMAXPROCS suffix
	// outcome is the verdict of a load test; empty for other benchmarks.
	outcome string
	config  map[string]string
	values  map[string]float64 // by unit
	rounds  int
	lines   set // the pooled lines, newest first
}

// configKeys lists the facts of a run to show, in order.
var configKeys = []string{"incomplete", "commit", "changes", "date", "machine", "processor", "cores", "memory", "kernel", "governor",
	"filesystem", "journal", "fua", "disk", "volume", "go", "load", "preflight", "memory-before", "page-cache", "settings", "tls",
	"sustained", "burst",
	"settings-streambus-fsync", "settings-sustained-streambus-page-cache",
	"settings-kafka", "settings-sustained-kafka-flush", "round", "overload", "warm-up-kafka",
	"idle", "version-kafka", "version-baseline", "command"}

// factComment matches a fact of a run, "# commit: abc". Facts are comments so that benchstat ignores them.
var factComment = regexp.MustCompile(`(?m)^# ([a-z][^\sA-Z]*: )`)

// readFiles parses results files, and reads their facts as configuration lines. A malformed line is an error that names
// its position, unless the run is incomplete: go test prints a benchmark's name before that can fail or be interrupted.
func readFiles(names []string) (s set, err error) {
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		r := benchfmt.NewReader(bytes.NewReader(factComment.ReplaceAll(text, []byte("$1"))), name)
		for r.Scan() {
			switch rec := r.Result().(type) {
			case *benchfmt.SyntaxError:
				if !bytes.Contains(text, []byte("# incomplete: ")) {
					return nil, fmt.Errorf("reading results: %w", rec)
				}
			case *benchfmt.Result:
				s = append(s, newResult(rec, filepath.Base(name)))
			}
		}
		if err := r.Err(); err != nil {
			return nil, fmt.Errorf("reading results: %w", err)
		}
	}
	return s, nil
}

var (
	gomaxprocs = regexp.MustCompile(`-\d+$`)
	roundUnits = []string{"run-s", "streambus", "pass"}
)

func newResult(rec *benchfmt.Result, file string) result {
	name := gomaxprocs.ReplaceAllString(rec.Name.String(), "")
	r := result{name: name, outcome: rec.GetConfig("outcome"), pkg: path.Base(rec.GetConfig("pkg")), file: file,
		cpus: gomaxprocs.FindString(rec.Name.String()), config: map[string]string{}, values: map[string]float64{}}
	for _, k := range configKeys {
		if v := rec.GetConfig(k); v != "" {
			r.config[k] = v
		}
	}
	for _, v := range rec.Values {
		unit, value := v.Unit, v.Value
		if v.OrigUnit != "" {
			unit, value = v.OrigUnit, v.OrigValue
		}
		if short, ok := strings.CutSuffix(unit, "-ns"); ok { // report all latencies in µs
			unit, value = short+"-us", value/1e3
		}
		r.values[unit] = value
	}
	// An iteration is a round in the suites that report these units. In other benchmarks it is one operation.
	r.rounds = 1
	if slices.ContainsFunc(rec.Values, func(v benchfmt.Value) bool { return slices.Contains(roundUnits, v.Unit) }) {
		r.rounds = max(rec.Iters, 1)
	}
	return r
}

// byQuantity compares names in natural order: p=8 before p=64, 100B before 1KiB.
func byQuantity(a, b string) int {
	whole := cmp.Compare(a, b)
	for a != "" && b != "" {
		x, xLen := quantity(a)
		y, yLen := quantity(b)
		switch {
		case xLen > 0 && yLen > 0 && x != y:
			return cmp.Compare(x, y)
		case xLen > 0 && yLen > 0:
			a, b = a[xLen:], b[yLen:]
		case a[0] != b[0]:
			return cmp.Compare(a[0], b[0])
		default:
			a, b = a[1:], b[1:]
		}
	}
	return whole
}

// quantity parses the number or size at the start of s. length is 0 if there is none.
func quantity(s string) (value float64, length int) {
	length = len(s) - len(strings.TrimLeft(s, "0123456789"))
	value, err := strconv.ParseFloat(s[:length], 64)
	if err != nil {
		return 0, 0
	}
	for prefix, factor := range map[string]float64{"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30} {
		if strings.HasPrefix(s[length:], prefix) {
			return value * factor, length + len(prefix)
		}
	}
	return value, length
}

// find returns the result with the given name.
func (s set) find(name string) (result, bool) {
	i := slices.IndexFunc(s, func(r result) bool { return r.name == name })
	if i < 0 {
		return result{}, false
	}
	return s[i], true
}

// under returns the results named prefix or prefix/…, in order.
func (s set) under(prefix string) set {
	return slices.DeleteFunc(slices.Clone(s), func(r result) bool { return !strings.HasPrefix(r.name+"/", prefix+"/") })
}

// groupBy splits a list by a key, in order of appearance.
func groupBy[S ~[]E, E any](list S, key func(E) string) (groups []S) {
	for _, e := range list {
		i := slices.IndexFunc(groups, func(g S) bool { return key(g[0]) == key(e) })
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], e)
	}
	return groups
}

// familyOf returns the first component of a result's name.
func familyOf(r result) string {
	first, _, _ := strings.Cut(r.name, "/")
	return first
}

// sameRun reports whether two lines come from one run. Files in different directories may have the same name.
func (r *result) sameRun(o result) bool {
	return r.file == o.file && r.config["date"] == o.config["date"]
}

// runs returns the first line of each run that the results come from, which has the facts of that run.
func (s set) runs() (out set) {
	for _, r := range s {
		for _, line := range r.lines {
			if !slices.ContainsFunc(out, line.sameRun) {
				out = append(out, line)
			}
		}
	}
	return out
}

// failedPreflight returns the checks that failed before the result's run, or "".
func (r *result) failedPreflight() string {
	if r.config["preflight"] == "passed" {
		return ""
	}
	return r.config["preflight"]
}

// part returns the value of key=value in a benchmark name.
func part(name, key string) string {
	for p := range strings.SplitSeq(name, "/") {
		if v, ok := strings.CutPrefix(p, key+"="); ok {
			return v
		}
	}
	return ""
}

// title returns the name without its family, plus the outcome if the run did not pass or missed a latency target.
func (r *result) title() string {
	if r.outcome != "" && r.outcome != "passed" {
		return r.tail() + " (" + r.outcome + ")"
	}
	if missed := latencyMisses(*r); missed != "" {
		return r.tail() + " (" + missed + ")"
	}
	return r.tail()
}

// lastMatch returns the last result that matches a path.Match pattern and has the unit, or an empty one. That prefers
// io=uring to io=sync.
func (s set) lastMatch(pattern, unit string) (last result) {
	for _, r := range s {
		if match, _ := path.Match(pattern, r.name); match && r.values[unit] > 0 { // the patterns are valid
			last = r
		}
	}
	return last
}

// tail returns the name without its family.
func (r *result) tail() string {
	_, after, _ := strings.Cut(r.name, "/")
	return cmp.Or(after, r.name)
}

// units returns the units of the results, leading ones first.
func (s set) units() (out []string) {
	seen := map[string]bool{}
	for _, r := range s {
		for u := range r.values {
			seen[u] = true
		}
	}
	if seen["CPU-s/GB"] || seen["s/start"] || seen["cores"] || seen["cpu-ns/op"] {
		delete(seen, "ns/op") // an op is a round of fixed duration
	}
	for _, u := range leading {
		if seen[u] {
			out = append(out, u)
			delete(seen, u)
		}
	}
	return append(out, slices.Sorted(maps.Keys(seen))...)
}

// leading lists the units that come first in tables.
var leading = []string{"MB/s", "records/s", "consumed/s", "p50-us", "p95-us", "p99-us", "p99.9-us", "e2e-p50-us",
	"e2e-p99-us", "e2e-p99.9-us", "p50-ms", "p99-ms", "kafka-p50-ms", "p50-records/s", "kafka-p50-records/s", "times",
	"kafka-times", "CPU-s/GB", "CPU-s/Mrecord", "cores", "peak-RSS-MiB",
	"ms", "kfake-ms", "baseline-ms", "median-ms", "max-ms", "baseline-p99-ms", "searching-p99-ms", "%p99-increase", "%core",
	"healthy-p50-ms", "first-p50-ms", "slow-p50-ms", "worst-p50-ms", "demoted-p50-ms", "demotion-s", "demoted",
	"jobs/s", "%-of-ideal", "ready-s", "loaded-s", "cost-%", "MiB/s", "baseline-MiB/s", "peak-MiB", "cpu-ns/op", "ns/op", "B/op", "allocs/op"}
