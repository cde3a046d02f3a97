package script

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

func TestEventTimesFollowTheirDistribution(t *testing.T) {
	t.Parallel()
	// Each row has the median and the 99th percentile of the ages, in seconds.
	for timestamp, want := range map[string][2]float64{
		`"-5m"`:                             {300, 300},
		`dur("1m")`:                         {-60, -60},
		`timestamps.uniform("-200s", "0s")`: {100, 198},
		`timestamps.lognormal(p50 = "-1m", p99 = "-5m")`: {60, 300},
		`timestamps.mix({"0s": 95, "-10m": 5})`:          {0, 600},
	} {
		s, err := evaluate(t, nil, "", `value = gen.now("unix"), timestamp = `+timestamp)
		var ages []float64
		for _, line := range sampled(t, s, err, 10_000) {
			at, _ := strconv.ParseFloat(strings.TrimPrefix(line, "-|"), 64)
			ages = append(ages, gen.SampleTime/1e9-at)
		}
		slices.Sort(ages)
		for i, got := range []float64{ages[5000], ages[9900]} {
			if math.Abs(got-want[i]) > 0.08*math.Abs(want[i]) {
				t.Errorf("%s: an age of %v s, want %v s", timestamp, got, want[i])
			}
		}
	}
}

func TestTimestampAndPartitionerErrors(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		`timestamp = gen.now()`:                                     "timestamps.uniform",
		`timestamp = 5`:                                             "timestamps.uniform",
		`timestamp = "-5x"`:                                         "-5x",
		`timestamp = timestamps.uniform("30s", "0s")`:               "the past are negative",
		`timestamp = timestamps.lognormal(p50 = "1s", p99 = "1m")`:  "must be negative",
		`timestamp = timestamps.mix({})`:                            "at least one time",
		`timestamp = timestamps.mix({"0s": 1, "1s": float("nan")})`: "a number above 0",
		`partitioner = "rotate", key = keys.uniform(9)`:             "only records without a key",
		`partitioner = "sticky", partition = 0`:                     "only records without a key",
		`partitioner = "fnv1a", partition = 0`:                      "already places all records",
	} {
		if _, err := evaluate(t, nil, "", args); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
	if _, err := evaluate(t, nil, `timestamps = "mine"`, "value = timestamps"); err != nil {
		t.Errorf("a script cannot have its own timestamps: %v", err)
	}
}
