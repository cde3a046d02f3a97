package scripts

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
)

// results is the part of results.json that the tests check.
type results struct {
	Verdict   struct{ Reasons []string }
	Scenarios []scenario
}

type scenario struct {
	Name       string
	Ran        bool
	Totals     struct{ Acked int64 }
	Invariants []struct {
		Name, Detail string
		Judged, Pass bool
	}
	Thresholds []struct {
		Expr, Shown, Detail string
		Pass                bool
	}
	Validity struct {
		Findings []struct {
			Name, Measured string
			Pass           bool
		}
	}
	Events []struct {
		Kind, Name, Error string
		End               time.Duration `json:"end_ns"`
	}
	Plan struct {
		Stages []struct {
			Duration time.Duration `json:"duration_ns"`
		}
		Faults []struct {
			At    time.Duration `json:"at_ns"`
			Every time.Duration `json:"every_ns"`
		}
	}
}

// plannedFaults counts the faults of the plan; a periodic one repeats until the last stage ends.
func (s scenario) plannedFaults() (n int) {
	var end time.Duration
	for _, stage := range s.Plan.Stages {
		end += stage.Duration
	}
	for _, f := range s.Plan.Faults {
		n++
		for at := f.At + f.Every; f.Every > 0 && at < end; at += f.Every {
			n++
		}
	}
	return n
}

// missedFaults describes the planned faults that were not confirmed. loadscript records an event for each fault that it
// begins, and another one with an error if the fault could not be applied or had no effect. A fault whose turn never
// came leaves no event.
func (s scenario) missedFaults() (missed []string) {
	healed := 0
	for _, e := range s.Events {
		switch {
		case e.Kind != "fault":
		case e.Error != "":
			missed = append(missed, e.Name+": "+e.Error)
		case e.End > 0:
			healed++
		}
	}
	if planned := s.plannedFaults(); healed != planned {
		missed = append(missed, fmt.Sprintf("%d of %d faults began and ended", healed, planned))
	}
	return missed
}

// lacksBaseline reports whether a recovery is unknown because a short form begins its first fault too early.
func lacksBaseline(reason string) bool {
	return strings.Contains(reason, "seconds of undisturbed load came before it")
}

// invalid returns why the measurement is invalid, apart from an overloaded generator, missedFaults and lacksBaseline.
func (s scenario) invalid() (reasons []string) {
	for _, f := range s.Validity.Findings {
		overload := strings.HasPrefix(f.Name, "generator ") || f.Name == "records sent"
		// A broker that does not come back is a failure of the broker, and not a fault that missed.
		missed := strings.HasPrefix(f.Name, "fault ") && !strings.HasPrefix(f.Measured, "it could not be healed")
		if !f.Pass && !overload && !missed && !lacksBaseline(f.Measured) {
			reasons = append(reasons, f.Name+": "+f.Measured)
		}
	}
	return reasons
}

// The chaos tests rely on these checks to notice a run in which a fault did not strike.
func TestFaultAccounting(t *testing.T) {
	t.Parallel()
	const (
		plan = `"plan": {"stages": [{"duration_ns": 10}, {"duration_ns": 20}], "faults": [{"at_ns": 5}, {"at_ns": 10, "every_ns": 10}]}`
		hit  = `{"kind": "fault", "end_ns": 1}`
		two  = hit + `, {"kind": "stage", "end_ns": 1}, ` + hit
	)
	for name, c := range map[string]struct {
		events, finding string
		missed, invalid bool
	}{
		"all confirmed":        {events: two + "," + hit},
		"one never began":      {events: two, missed: true},
		"one never ended":      {events: two + `, {"kind": "fault"}`, missed: true},
		"one had no effect":    {events: two + "," + hit + `, {"kind": "fault", "error": "it had no effect"}`, missed: true},
		"generator overloaded": {events: two + "," + hit, finding: `{"name": "generator lag p99"}`},
		"disk full":            {events: two + "," + hit, finding: `{"name": "free space for the brokers' data"}`, invalid: true},
		"broker stays down": {
			events: two + "," + hit, finding: `{"name": "fault kill", "measured": "it could not be healed: exit status 1"}`, invalid: true,
		},
	} {
		var s scenario
		text := fmt.Sprintf(`{%s, "events": [%s], "validity": {"findings": [%s]}}`, plan, c.events, c.finding)
		if err := json.Unmarshal([]byte(text), &s); err != nil {
			t.Fatal(err)
		}
		if missed, invalid := s.missedFaults(), s.invalid(); len(missed) > 0 != c.missed || len(invalid) > 0 != c.invalid {
			t.Errorf("%s: missed %q, invalid %q", name, missed, invalid)
		}
	}
}
