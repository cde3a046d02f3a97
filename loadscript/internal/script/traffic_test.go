package script

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

func planOf(t *testing.T, source string, settings ...Setting) *plan.Plan {
	t.Helper()
	s, err := Load(t.Context(), Options{Path: "x.star", Source: []byte(source), Settings: settings})
	if err != nil {
		t.Fatal(err)
	}
	return s.Plan
}

func TestWeightsDivideARamp(t *testing.T) {
	s := planOf(t, `scenario("s", produce("a", weight = "70%"), produce("b", weight = 20), produce("c", weight = 10),
    produce("d", rate = "5/s"), stages = [ramp("10s", "2k/s")])`).Scenarios[0]
	for i, want := range []float64{1750, 500, 250, 25} {
		if got := s.FlowRecords(i, 5*time.Second); math.Abs(got-want) > 1e-6 {
			t.Errorf("flow %d: %v records in the first half, want %v", i, got, want)
		}
	}
}

func TestCountAtARate(t *testing.T) {
	for _, rate := range []string{"500/s", "7/s", "333333/s", "1MiB/s"} {
		p := planOf(t, `scenario("s", produce("a"), executor = records(1000), rate = "`+rate+`")`)
		before := p.Scenarios[0].Records()
		if err := p.ScaleRate(30); err != nil || before != 1000 || p.Scenarios[0].Records() != 1000 || p.ScaleDuration(time.Hour) == nil {
			t.Errorf("%s: %d records, and %d at another rate; %v", rate, before, p.Scenarios[0].Records(), err)
		}
	}
}

func TestWeightsKeepACount(t *testing.T) {
	for _, n := range []int64{1, 10, 100, 1000, 999_983, 1e9} {
		for _, rate := range []string{"70k/s", "500k/s", "333333/s"} {
			for _, w := range [][3]float64{{1, 1, 1}, {70, 20, 10}, {0.1, 0.2, 0.7}, {1000, 1, 3}} {
				s := planOf(t, fmt.Sprintf(`scenario("s", produce("a", weight = %v), produce("b", weight = %v), produce("c", weight = %v),
    executor = records(%d), rate = %q)`, w[0], w[1], w[2], n, rate)).Scenarios[0]
				var sum int64
				for i := range s.Produce {
					sum += (&plan.Scenario{Stages: s.FlowStages(i, s.Stages)}).Records()
				}
				if sum != n {
					t.Errorf("weights %v at %s: %d records, want %d", w, rate, sum, n)
				}
			}
		}
	}
}

func TestRateArithmetic(t *testing.T) {
	for expr, want := range map[string]float64{
		`2 * r`: 600, `r / 4`: 75, `r + per_second("60/m")`: 301, `max(r, r * 3) - r`: 600, `r / per_second(100)`: 3,
		`dur("2s") * r`: 600, `"%s" % r`: 300, `per_second("1MiB/s") / 2`: 512,
	} {
		p := planOf(t, `r = param("r", per_second("100/s"))`+"\n"+`scenario("s", produce("a"), duration = "1s", rate = `+expr+`)`,
			Setting{Name: "r", Value: "300", Flag: "--r"})
		if got := p.Scenarios[0].PeakRate(); got != want {
			t.Errorf("%s = %v/s, want %v/s", expr, got, want)
		}
	}
}

func TestTrafficErrors(t *testing.T) {
	const a, steady = `produce("a"), `, `, rate = "9/s", duration = "9s"`
	for args, want := range map[string]string{
		a + `produce("b", weight = 2)` + steady:                             "needs a weight or its own rate",
		`produce("a", weight = 0)` + steady:                                 "must be more than 0",
		`produce("a", weight = 1, rate = 5), duration = "1s"`:               "either a weight or its own rate",
		`produce("a", weight = 1), executor = records(5)`:                   "no rate to divide",
		a + `executor = records(5), rate = 0`:                               "must be more than 0/s",
		a + `executor = records(5), rate = 5, arrivals = "poisson"`:         "change the count",
		a + `executor = records(5)` + steady:                                "given twice",
		a + `consume("a", start_after = "9s")` + steady:                     "ends at 9s",
		a + `consume("a"), thresholds = ["consume.catch_up < 1s"]` + steady: "needs a backlog",
		a + `duration = "1s", rate = text * 2`:                              "repeats the parameter text",
		a + `duration = "1s", rate = 2 * "5/s"`:                             `"5/s5/s" repeats "5/s"`,
		a + `duration = "1s", rate = "20" * 2`:                              `"2020" repeats "20"`,
		a + `duration = "1s", rate = per_second(1) - per_second(2)`:         "is negative",
		a + `duration = "1s", rate = per_second(1) + "5/s"`:                 `write per_second("5/s")`,
		a + `duration = "1s", rate = per_second(1) + per_second("1B/s")`:    "different units",
		a + `duration = "1s", rate = per_second(1) / 0`:                     "divided by zero",
	} {
		_, err := Load(t.Context(), Options{Path: "x.star", Source: []byte(`text = param("text", "100")` + "\n" + `scenario("s", ` + args + `)`)})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
}
