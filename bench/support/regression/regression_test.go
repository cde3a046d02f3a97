package regression

import (
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/internal/stats"
	"github.com/streambus/streambus/tools/testenv"
)

// simulate compares 10 benchmarks, of which the first is slower by a factor. Samples have 3 % of noise, and one in ten
// is an outlier of up to three times. A paired comparison also has drift, and repeats until it has taken 500 pairs. An
// independent one has 12 samples.
func simulate(rng *rand.Rand, paired bool, slowdown, margin float64) error {
	sample := func(v float64) []float64 {
		if rng.IntN(10) == 0 {
			v *= 1 + 2*rng.Float64()
		}
		return []float64{v * math.Exp(0.03*rng.NormFloat64())}
	}
	g, names := Gate{Alpha: DefaultAlpha}, strings.Split("ABCDEFGHIJ", "")
	add := func(names []string, level float64) {
		for _, name := range names {
			factor := 1.0
			if name == "A" {
				factor = slowdown
			}
			g.Add(name, "sec/op", stats.Metric{Margin: margin}, sample(level), sample(level*factor))
		}
	}
	if !paired {
		for range 12 {
			add(names, 1)
		}
		return g.Report(io.Discard)
	}
	pairs := 0
	// The only error is the one that ends the simulation.
	_ = g.Run(names, 8, math.MaxInt64, func(_ int, names []string) error {
		pairs += len(names)
		if pairs > 500 {
			return io.EOF
		}
		add(names, 1+rng.Float64())
		return nil
	})
	return g.Report(io.Discard)
}

func TestErrorRatesWithOutliers(t *testing.T) {
	testenv.Costly(t)
	const trials = 200
	// A rate of alpha/2, which is that of one end of an interval, exceeds this count with a probability below 1e-5.
	const rare = 17
	seed := testenv.Seed(0)
	for _, c := range []struct {
		name             string
		paired           bool
		slowdown, margin float64
		outcome          error
		least, most      int
	}{
		{"unchanged code passes", true, 1, .05, nil, 190, trials},
		{"10 % is worse", true, 1.1, .05, ErrWorse, 190, trials},
		{"20 % never passes", true, 1.2, .05, nil, 0, 0},
		{"just beyond the margin rarely passes", true, 1.051, .05, nil, 0, rare},
		{"without a margin, unchanged code is rarely worse", true, 1, 0, ErrWorse, 0, rare},
		{"20 % never passes", false, 1.2, .05, nil, 0, 0},
		{"just beyond the margin rarely passes", false, 1.051, .05, nil, 0, rare},
		{"without a margin, unchanged code is rarely worse", false, 1, 0, ErrWorse, 0, rare},
	} {
		t.Run(fmt.Sprintf("paired=%v/%s", c.paired, c.name), func(t *testing.T) {
			t.Parallel()
			rng, n := rand.New(rand.NewPCG(seed, 0)), 0
			for range trials {
				if errors.Is(simulate(rng, c.paired, c.slowdown, c.margin), c.outcome) {
					n++
				}
			}
			t.Logf("seed %d: %d of %d trials", seed, n, trials)
			if n < c.least || n > c.most {
				t.Errorf("want %d to %d", c.least, c.most)
			}
		})
	}
}

func TestOnlyUndecidedBenchmarksAreRepeated(t *testing.T) {
	for limit, want := range map[time.Duration]string{0: "8 8 true", math.MaxInt64: "8 12 false"} {
		g, runs := Gate{Alpha: DefaultAlpha}, map[string]int{}
		err := g.Run([]string{"quiet", "disturbed"}, 8, limit, func(round int, names []string) error {
			for _, name := range names {
				runs[name]++
				next := 1.0
				if name == "disturbed" && round == 3 {
					next = 2
				}
				g.Add(name, "sec/op", stats.Metric{Margin: .05}, []float64{1}, []float64{next})
			}
			return nil
		})
		got := fmt.Sprint(runs["quiet"], runs["disturbed"], errors.Is(g.Report(io.Discard), ErrUndecided))
		if err != nil || got != want {
			t.Errorf("limit %v: rounds of each, and undecided: %s, want %s; %v", limit, got, want, err)
		}
	}
}

// A has a regression. B's samples are too far apart for a verdict, but their median ratio is 1.
func TestASuspectedRegressionIsRepeatedAlone(t *testing.T) {
	g, runs := Gate{Alpha: DefaultAlpha}, map[string]int{}
	err := g.Run([]string{"A", "B"}, 4, math.MaxInt64, func(round int, names []string) error {
		for _, name := range names {
			runs[name]++
			next := map[string]float64{"A": 125, "B": []float64{50, 100, 100, 200}[round%4]}[name]
			g.Add(name, "sec/op", stats.Metric{Margin: 0.1}, []float64{100}, []float64{next})
		}
		return nil
	})
	if err != nil || !errors.Is(g.Report(io.Discard), ErrWorse) || runs["B"] != 4 {
		t.Errorf("runs: %v, error: %v", runs, err)
	}
}

func TestARegressionEndsTheRepeats(t *testing.T) {
	g := Gate{Alpha: DefaultAlpha}
	err := g.Run([]string{"A"}, 10, math.MaxInt64, func(round int, _ []string) error {
		if round == 10 {
			t.Fatal("the gate had already failed")
		}
		g.Add("A", "worse", stats.Metric{}, []float64{1}, []float64{2})
		g.Add("A", "undecided", stats.Metric{}, []float64{1}, []float64{float64(round % 3)})
		return nil
	})
	if verdict := g.Report(io.Discard); err != nil || !errors.Is(verdict, ErrWorse) {
		t.Error(err, verdict)
	}
}

func TestReportEndsWithTheRegressionsAndCountsTheRest(t *testing.T) {
	g := Gate{Alpha: DefaultAlpha}
	for i, next := range [][]float64{{20, 20}, {10, 10}, {5, 5}, {5, 20}, {30, 30}} {
		g.Add(fmt.Sprint("B", i), "sec/op", stats.Metric{Margin: .05}, slices.Repeat([]float64{10}, 8), slices.Repeat(next, 4))
	}
	const want = `5 rows: 2 worse, 1 undecided, 1 better, 1 within margin
verdict: CHANGED FOR THE WORSE
B0 sec/op is worse: it went from 10.00 to 20.00, by +100.0% (+100.0% to +100.0%).
B4 sec/op is worse: it went from 10.00 to 30.00, by +200.0% (+200.0% to +200.0%).
`
	var out strings.Builder
	if err := g.Report(&out); !errors.Is(err, ErrWorse) || out.String() != want {
		t.Errorf("%v\n%s", err, &out)
	}
}

func TestGoBenchmarks(t *testing.T) {
	parse := func(line string) Samples {
		s, err := Parse([]byte(strings.Repeat("BenchmarkOther 1 1 ns/op\nBenchmark"+line+"\n", 8)), "test")
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	for _, c := range []struct {
		base, next string
		want       error
		says       string
	}{
		{"A-2 1 10 ns/op", "A-8 1 12 ns/op", ErrWorse, "+20.0% to +20.0%"},
		{"A 1 10 ns/op", "A 1 8 ns/op", nil, "1 better"},
		{"A 1 10 ns/op 10 cpu-ns/op", "A 1 50 ns/op 10 cpu-ns/op", nil, "A cpu-sec/op"},
		{"A 1 10 ns/op 10 cpu-ns/op", "A 1 10 ns/op 12 cpu-ns/op", ErrWorse, "A cpu-sec/op"},
		{"A 1 10 ns/op", "A 1 12 ns/op 10 cpu-ns/op", ErrWorse, "A sec/op"},
		{"A 1 0 allocs/op", "A 1 1 allocs/op", ErrWorse, "A allocs/op"},
		{"A 1 0 allocs/op 0 B/op", "A 1 0 allocs/op 3 B/op", nil, "3 within margin"},
		{"A 1 100 B/op", "A 1 120 B/op", ErrWorse, "A B/op"},
		{"A 1 9 MB/s 1 CPU-s/GB", "A 1 7 MB/s 1 CPU-s/GB", ErrWorse, "A B/s"},
		{"A/rate=1 1 9 MB/s 1 CPU-s/GB", "A/rate=1 1 7 MB/s 1 CPU-s/GB", nil, "CPU-s/GB"},
		{"A 1 10 p50-us", "A 1 12 p50-us", ErrWorse, "p50"},
		{"A 1 10 p99-ns", "A 1 15 p99-ns", nil, "100%"},
		{"A 1 10 p99-ns", "A 1 25 p99-ns", ErrWorse, "p99"},
		{"A 1 1 ns/op 0 allocs/op", "A 1 1 ns/op", ErrUndecided, "A allocs/op is in the baseline only"},
		{"A 1 1 ns/op", "B 1 1 ns/op", ErrUndecided, "A is in the baseline only"},
		{"Removed 1 1 ns/op", "B 1 1 ns/op", nil, "B is new"},
	} {
		g := Gate{Alpha: DefaultAlpha, Removed: regexp.MustCompile("^Removed$"), Table: filepath.Join(t.TempDir(), "rows.txt")}
		g.AddBenchmarks(parse(c.base), parse(c.next), .05)
		var out strings.Builder
		err := g.Report(&out)
		table, _ := os.ReadFile(g.Table) // without it, the text is missing
		if !errors.Is(err, c.want) || !strings.Contains(out.String()+string(table), c.says) {
			t.Errorf("%+v: %v\n%s", c, err, &out)
		}
	}
}
