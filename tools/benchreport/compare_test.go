package main

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// writeRun writes n results with the given means and relative noise, and returns the file's name.
func writeRun(t *testing.T, rng *rand.Rand, name string, n int, units map[string]float64, noise float64) string {
	t.Helper()
	var b strings.Builder
	b.WriteString("pkg: example.com/bench\n")
	for range n {
		fmt.Fprintf(&b, "Benchmark%s-2 1", name)
		for unit, v := range units {
			fmt.Fprintf(&b, " %g %s", v*(1+noise*rng.NormFloat64()), unit)
		}
		b.WriteString("\n")
	}
	file := filepath.Join(t.TempDir(), "run.txt")
	if err := os.WriteFile(file, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

func newRand(t *testing.T) *rand.Rand {
	seed := testenv.Seed(0)
	t.Logf("seed %d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

var defaults = gate{margin: 0.05, alpha: 0.05, detect: 0.5}

func TestVerdicts(t *testing.T) {
	rng := newRand(t)
	round := map[string]float64{"MB/s": 100, "CPU-s/GB": 2, "p50-us": 300, "p99-us": 900}
	scaled := func(unit string, by float64) map[string]float64 {
		out := map[string]float64{}
		for u, v := range round {
			out[u] = v
		}
		out[unit] *= by
		return out
	}
	for _, c := range []struct {
		name string
		to   map[string]float64
		n    int
		want string
		err  error
	}{
		{"slower", scaled("MB/s", 0.7), 10, "CHANGED FOR THE WORSE", errRegression},
		{"more CPU", scaled("CPU-s/GB", 1.3), 10, "CHANGED FOR THE WORSE", errRegression},
		{"faster", scaled("MB/s", 1.4), 10, "changed for the better", nil},
		{"within the margin", scaled("MB/s", 0.98), 10, "not changed beyond noise and margin\n", nil},
		{"too few", scaled("MB/s", 0.5), 3, "4 comparisons need COUNT=5 or more\nverdict: INCONCLUSIVE", errInconclusive},
	} {
		base, next := writeRun(t, rng, "A/x=1", c.n, round, 0.001), writeRun(t, rng, "A/x=1", c.n, c.to, 0.001)
		var out bytes.Buffer
		err := compareFiles(base, next, defaults, &out)
		if !errors.Is(err, c.err) || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: %v\n%s", c.name, err, out.String())
		}
	}
}

// "Not changed" alone would overstate what a noisy run shows.
func TestNoisyRunReportsDetectableChange(t *testing.T) {
	values := func(from float64) (all set) {
		for i := range 8 {
			all = append(all, result{name: "A", values: map[string]float64{"ns/op": from + 20*float64(i)}})
		}
		return all
	}
	changes, missing := compare(values(100), values(105), 0.05, 0.05)
	var out bytes.Buffer
	if err := verdict(changes, missing, defaults, &out); err != nil || !strings.Contains(out.String(),
		"margin, but half of the comparisons would have missed a change of less than ") {
		t.Errorf("%v\n%s", err, out.String())
	}
}

func TestGateNeedsEvidence(t *testing.T) {
	times := func(name string, values ...float64) (all set) {
		for _, v := range values {
			all = append(all, result{name: name, values: map[string]float64{"ns/op": v}})
		}
		return all
	}
	steady := []float64{100, 101, 102, 103, 104, 105, 106, 107}
	var others set // enough comparisons for the correction to matter
	for i := range 30 {
		others = append(others, times(fmt.Sprint("Other", i), steady...)...)
	}
	removed := defaults
	removed.removed = regexp.MustCompile("^A$")
	noisy := times("A", 10, 50, 100, 150, 200, 300, 400, 800)
	for _, c := range []struct {
		name     string
		old, new set
		gate     gate
		want     string // the reason to be inconclusive
	}{
		{"an outlier hides a slowdown", slices.Concat(others, times("A", 1, 1, 1, 1, 1, 1, 1, 999)),
			slices.Concat(others, times("A", steady...)), defaults, "1 suspect"},
		{"one benchmark has few samples", slices.Concat(others, times("A", 1)), slices.Concat(others, times("A", 99)), defaults, "1 blind"},
		{"noise", noisy, noisy, defaults, "too noisy"},
		{"a benchmark is missing", slices.Concat(others, times("A", steady...)), others, defaults, "1 not measured"},
		{"a benchmark was removed", slices.Concat(others, times("A", steady...)), others, removed, ""},
		{"a benchmark is new", others, slices.Concat(others, times("A", steady...)), defaults, ""},
	} {
		var out bytes.Buffer
		changes, missing := compare(c.old, c.new, c.gate.margin, c.gate.alpha)
		err := verdict(changes, missing, c.gate, &out)
		if errors.Is(err, errInconclusive) != (c.want != "") || errors.Is(err, errRegression) || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: %v\n%s", c.name, err, out.String())
		}
	}
}

// At a fixed rate, throughput is just the offered load.
func TestThroughputIgnoredAtFixedRate(t *testing.T) {
	rng := newRand(t)
	base := writeRun(t, rng, "A/rate=1", 8, map[string]float64{"MB/s": 100, "CPU-s/GB": 1}, 0)
	next := writeRun(t, rng, "A/rate=1", 8, map[string]float64{"MB/s": 10, "CPU-s/GB": 1}, 0)
	var out bytes.Buffer
	if err := compareFiles(base, next, defaults, &out); err != nil || strings.Contains(out.String(), "MB/s") {
		t.Errorf("%v\n%s", err, out.String())
	}
}

// Compares two runs of the same program with 40 metrics, 300 times. Without a correction, nearly every comparison would
// report a change.
func TestFalsePositiveRate(t *testing.T) {
	rng := newRand(t)
	alarms := 0
	for range 300 {
		var a, b set
		for i := range 40 {
			for range 8 {
				name := fmt.Sprint("M", i)
				a = append(a, result{name: name, values: map[string]float64{"ns/op": 100 + 10*rng.NormFloat64()}})
				b = append(b, result{name: name, values: map[string]float64{"ns/op": 100 + 10*rng.NormFloat64()}})
			}
		}
		changes, _ := compare(a, b, 0, 0.05)
		for _, c := range changes {
			if c.significant {
				alarms++
				break
			}
		}
	}
	if alarms > 45 { // 15 are expected; over 45 has a probability below 1e-9
		t.Errorf("%d of 300 comparisons were false positives, want about 15", alarms)
	}
}

// Most changes of the reported detectable size are detected, and few of a fifth of that size.
func TestDetectableChangeIsDetected(t *testing.T) {
	rng := newRand(t)
	const n, noise, tries = 10, 0.05, 400
	// The true noise is known, so cancel the quartile estimate by using samples with exactly that spread.
	exact := []float64{}
	for i := range n {
		exact = append(exact, 1+noise*quantile((float64(i)+0.5)/n))
	}
	size := detectable(exact, exact, 0.05) * noise / spread(exact)
	seen := func(by float64) (found int) {
		for range tries {
			var x, y []float64
			for range n {
				x, y = append(x, 1+noise*rng.NormFloat64()), append(y, (1+by)*(1+noise*rng.NormFloat64()))
			}
			if newChange(sampleKey{"M", "ns/op"}, x, y).p < 0.05 {
				found++
			}
		}
		return found
	}
	if full, fifth := seen(size), seen(size/5); full < tries*6/10 || full > tries*95/100 || fifth > tries/4 {
		t.Errorf("a change of %.1f %% was detected %d times of %d, a fifth of it %d times", 100*size, full, tries, fifth)
	}
}

func TestSmallestP(t *testing.T) {
	for _, c := range []struct {
		n1, n2 int
		want   float64
	}{{3, 3, 0.1}, {4, 4, 2.0 / 70}, {8, 8, 2.0 / 12870}} {
		if p := smallestP(c.n1, c.n2); math.Abs(p-c.want) > 1e-12 {
			t.Errorf("%d+%d: %g, want %g", c.n1, c.n2, p, c.want)
		}
	}
}
