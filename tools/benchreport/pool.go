package main

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/stats"
)

// otherRun joins a benchmark's name and a file's, to name the results of the same code under an earlier setup.
const otherRun = "/run="

// pooled merges the rounds of each benchmark's newest code. Only other code replaces a result: rounds of the same code
// under another setup are not comparable, so they stay as a result of their own.
func (s set) pooled() (out set) {
	byName := map[string]set{}
	for _, r := range s {
		byName[r.name] = append(byName[r.name], r)
	}
	for _, lines := range byName {
		slices.SortStableFunc(lines, func(a, b result) int { return cmp.Compare(b.config["date"], a.config["date"]) })
		newest := lines[0]
		current := slices.DeleteFunc(lines, func(r result) bool { return r.code() != newest.code() })
		for _, same := range groupBy(current, func(r result) string { return r.setup() }) {
			one := same.merged()
			if one.setup() != newest.setup() {
				one.name += otherRun + one.file
			}
			out = append(out, one)
		}
	}
	slices.SortFunc(out, func(a, b result) int { return cmp.Or(cmp.Compare(a.pkg, b.pkg), byQuantity(a.name, b.name)) })
	return out
}

// setups returns the results of one benchmark under each setup.
func (s set) setups(name string) set {
	return slices.DeleteFunc(s.under(name), func(r result) bool { return r.name != name && !strings.HasPrefix(r.name, name+otherRun) })
}

// setupNote marks a result of an earlier setup.
func (r *result) setupNote() string {
	if strings.Contains(r.name, otherRun) {
		return " (other setup)"
	}
	return ""
}

// withEarlier adds the lines of earlier that repeat one of s: the same benchmark, code and setup.
func (s set) withEarlier(earlier set) set {
	return slices.Concat(s, slices.DeleteFunc(earlier, func(e result) bool {
		r, ok := s.find(e.name)
		return !ok || r.sameRun(e) || r.code() != e.code() || r.setup() != e.setup()
	}))
}

// code identifies what was measured. If the file does not say, no other file counts as the same code.
func (r *result) code() string {
	commit, changes := r.config["commit"], r.config["changes"]
	if commit == "" || commit == "unknown" || (strings.HasSuffix(commit, "-dirty") && changes == "") {
		return r.file
	}
	return commit + " " + changes
}

// roundFlag matches the flags of a suite that set the length or the size of a round.
var roundFlag = regexp.MustCompile(`[-.](round|duration|mib|gib|partitions)[= ]\S+|-benchtime \S+s\b`)

// setup identifies the machine, GOMAXPROCS, the disk and the length of a round.
func (r *result) setup() string {
	facts := append(roundFlag.FindAllString(r.config["command"], -1), r.cpus)
	for _, key := range []string{"machine", "processor", "cores", "kernel", "governor", "filesystem", "disk", "volume", "go",
		"page-cache", "round", "sustained", "burst", "version-kafka"} {
		facts = append(facts, r.config[key])
	}
	return strings.Join(facts, "\n")
}

// countUnits count rounds or trials, so they add up.
var countUnits = []string{"pass", "fail", "invalid", "times", "kafka-times"}

// merged returns one result with the median of each unit. A line that stands for several rounds has their weight.
func (s set) merged() result {
	one, all := s[0], map[string][]float64{}
	one.lines, one.rounds, one.values = s, 0, map[string]float64{}
	for _, r := range s {
		one.rounds += r.rounds
		if r.outcome != "passed" {
			one.outcome = cmp.Or(r.outcome, one.outcome)
		}
		for unit, v := range r.values {
			if slices.Contains(countUnits, unit) {
				one.values[unit] += v
			} else {
				all[unit] = append(all[unit], slices.Repeat([]float64{v}, r.rounds)...)
			}
		}
	}

	// The figures of a stall belong together, so all of them come from the round with the worst request.
	worst := slices.MaxFunc(s, func(a, b result) int { return cmp.Compare(a.values["worst-us"], b.values["worst-us"]) })
	for unit := range all {
		switch base, end, _ := strings.Cut(unit, ":"); {
		case slices.Contains(stallUnits, unit):
			one.values[unit] = worst.values[unit]
		case end == "min":
			one.values[unit], _ = one.span(base)
		case end == "max":
			_, one.values[unit] = one.span(base)
		default:
			one.values[unit] = stats.Median(all[unit])
		}
	}
	return one
}

// span returns the lowest and the highest value of a unit in any round, or zeros.
func (r *result) span(unit string) (lo, hi float64) {
	var all []float64
	for _, line := range r.lines {
		for _, key := range []string{unit, unit + ":min", unit + ":max"} {
			if v, ok := line.values[key]; ok {
				all = append(all, v)
			}
		}
	}
	if len(all) == 0 {
		return 0, 0
	}
	return slices.Min(all), slices.Max(all)
}
