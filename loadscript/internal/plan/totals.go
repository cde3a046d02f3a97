package plan

import (
	"slices"
	"time"
)

// Totals holds a scenario's expected totals. A fixed record count has no known duration, and load without a schedule
// has no known record count. Unknown values are zero and are listed in Unknown.
type Totals struct {
	Records    int64           `json:"records"`
	Duration   time.Duration   `json:"duration_ns"`
	PeakRate   float64         `json:"peak_rate"` // records per second
	Bytes      int64           `json:"bytes"`     // value bytes
	FaultTimes []time.Duration `json:"fault_times_ns,omitempty"`
	Unknown    []string        `json:"unknown,omitempty"` // "records", "duration", "peak_rate"
}

// maxFaultTimes limits the start times listed for a recurring fault.
const maxFaultTimes = 10_000

// Totals computes the scenario's expected totals.
func (s *Scenario) Totals() Totals {
	t := Totals{Records: s.Records(), PeakRate: s.RecordRate(s.PeakRate())}
	var known bool
	if t.Duration, known = s.Length(); !known {
		t.Unknown = append(t.Unknown, "duration")
	}
	if e := s.Executor; e != nil {
		t.Unknown = append(t.Unknown, "peak_rate")
		if t.Records = e.Records; t.Records == 0 {
			t.Unknown = append(t.Unknown, "records")
		}
	}
	t.Bytes = int64(float64(t.Records) * s.MeanValueSize())
	end := t.Duration
	if !known {
		end = MaxDuration
	}
	for _, f := range s.Faults {
		limit := maxFaultTimes
		if !known {
			limit = 1 // the number of repetitions is unknown too
		}
		t.FaultTimes = append(t.FaultTimes, f.Occurrences(end, limit)...)
	}
	slices.Sort(t.FaultTimes)
	return t
}
