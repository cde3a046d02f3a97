package main

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/tools/testenv"
)

// Every invariant fires on its injected fault and on no other, and every invariant has such a fault.
func TestInvariantsFire(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	tried := map[string]bool{}
	for _, trial := range trials {
		tried[trial.fires] = true
	}
	for _, trial := range trials {
		t.Run(trial.name(), func(t *testing.T) {
			t.Parallel()
			var r trialResult
			switch trial.fault {
			case mock.Withhold, mock.Ignore: // the first never lets consumers block; the second differs on in-memory pipes
				r = trial.run(t.Context(), nil)
			default:
				synctest.Test(t, func(t *testing.T) { r = trial.run(t.Context(), &mock.Network{}) })
			}
			if r.Failure != "" {
				t.Error(r.Failure)
			}
			for name := range r.Counts {
				if !tried[name] {
					t.Errorf("no injected fault covers %s", name)
				}
			}
		})
	}
}

// Runs that measured nothing do not pass, and all outputs give the same verdict.
func TestVerdicts(t *testing.T) {
	t.Parallel()
	for _, c := range verdictCases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				if r := c.run(t.Context(), &mock.Network{}); r.Failure != "" {
					t.Error(r.Failure)
				}
			})
		})
	}
}

// Measured percentiles are within 1 % of the known distribution. The in-memory network and virtual clock exclude noise
// from a busy machine.
func TestPercentilesOfAKnownDistribution(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := measureDelays(t.Context(), 1, &mock.Network{})
		if r.Failure != "" {
			t.Error(r.Failure)
		}
		t.Logf("%+v", r.Rows)
	})
}

// A freeze of 2 s is in the p99 from the intended time.
func TestFreezeShows(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := tryFreeze(t.Context(), &mock.Network{})
		if r.Failure != "" {
			t.Error(r.Failure)
		}
		t.Logf("p99 from the intended time %s, from the real send %s", humanize.Latency(r.IntendedNs), humanize.Latency(r.SentNs))
	})
}

// The table shows misses and false alarms, and the command fails.
func TestSelftestTable(t *testing.T) {
	t.Parallel()
	r := &selftestResult{
		Invariants: []string{"in_order", "no_loss"},
		Trials: []trialResult{
			{Fault: string(mock.Lose), Fires: "no_loss", Counts: map[string]int64{"no_loss": 0, "in_order": 2}},
			{Fault: string(mock.Reorder), Fires: "in_order", Counts: map[string]int64{"no_loss": 0, "in_order": 1}},
		},
		Failures: []string{"lose: no_loss did not fire"},
	}
	var out bytes.Buffer
	if err := r.write(&out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"lose     FALSE ALARM from in_order, MISSED by no_loss", "reorder  in_order\n",
		"FAIL", "lose: no_loss did not fire"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
}
