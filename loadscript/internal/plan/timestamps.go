package plan

import (
	"fmt"
	"slices"
	"time"
)

// Timestamps is a distribution of event times, relative to the send time. Negative durations are in the past.
type Timestamps struct {
	Kind string `json:"kind"` // "mix", "uniform", "lognormal"
	// Values holds the choices of a mix, the two ends of a uniform distribution, or the p50 and p99 of a log-normal one.
	Values  []time.Duration `json:"values_ns"`
	Weights []float64       `json:"weights,omitempty"` // mix: of the values, > 0
}

// lognormalTail is the multiple of its p99 at which a log-normal distribution is clamped.
const lognormalTail = 10

// Bounds returns the earliest and the latest event time.
func (t *Timestamps) Bounds() (earliest, latest time.Duration) {
	if t.Kind == "lognormal" {
		return lognormalTail * t.Values[1], 0
	}
	return slices.Min(t.Values), slices.Max(t.Values)
}

// maxOffset is how far gen.now can be from the record's time. Nanoseconds since 1970 hold both ends.
const maxOffset = 36525 * 24 * time.Hour

// Problem returns what is wrong with the distribution as that of record timestamps, or "".
func (t *Timestamps) Problem() string {
	if slices.ContainsFunc(t.Values, func(d time.Duration) bool { return d.Abs() > MaxDuration }) {
		return "timestamps must be within " + FormatDuration(MaxDuration) + " of the send time"
	}
	return t.OffsetProblem()
}

// OffsetProblem returns what is wrong with the distribution as the offset of gen.now, or "".
func (t *Timestamps) OffsetProblem() string {
	v := t.Values
	switch {
	case slices.ContainsFunc(v, func(d time.Duration) bool { return d.Abs() > maxOffset }):
		return "times must be within 100 years of the send time"
	case t.Kind == "lognormal" && len(v) == 2 && v[1] < -maxOffset/lognormalTail:
		return "p99 must be within 10 years of the send time"
	case t.Kind == "mix" && len(v) == len(t.Weights):
		return unless(len(v) > 0 && slices.Min(t.Weights) > 0 && slices.Max(t.Weights) < 1e12,
			"a mix needs at least one time, and each weight must be a number above 0")
	case t.Kind == "uniform" && len(v) == 2:
		return unless(v[0] < v[1], "%s is not earlier than %s: times in the past are negative", signed(v[0]), signed(v[1]))
	case t.Kind == "lognormal" && len(v) == 2:
		return unless(v[1] < v[0] && v[0] < 0, "p50 and p99 must be negative, and p99 further in the past")
	}
	return fmt.Sprintf("invalid distribution %q", t.Kind)
}

// String describes the distribution.
func (t *Timestamps) String() string {
	earliest, latest := t.Bounds()
	switch {
	case t.Kind == "lognormal":
		return fmt.Sprintf("p50 %s and p99 %s", signed(t.Values[0]), signed(t.Values[1]))
	case earliest == latest:
		return signed(earliest)
	}
	return fmt.Sprintf("%s to %s (%s)", signed(earliest), signed(latest), t.Kind)
}

func signed(d time.Duration) string {
	if d < 0 {
		return "-" + FormatDuration(-d)
	}
	return "+" + FormatDuration(d)
}

// EventAge returns how far the flow's timestamps can precede a load that begins at start. It is negative if they are all in
// the future.
func (p *Produce) EventAge(start time.Time) time.Duration {
	r := p.Replay
	switch {
	case p.Timestamps != nil:
		earliest, _ := p.Timestamps.Bounds()
		return -earliest
	case r == nil:
		return 0
	case r.Timestamps == "now" || r.OldestMs == 0:
		return -r.Shift
	case r.Timestamps == "shifted":
		start = time.UnixMilli(r.FirstMs)
	}
	return start.Sub(time.UnixMilli(r.OldestMs).Add(r.Shift))
}

// backdates reports whether the flow's timestamps can precede the load, whenever that begins.
func (p *Produce) backdates() bool {
	if r := p.Replay; r != nil && r.Timestamps == "recorded" {
		return r.OldestMs > 0
	}
	return p.EventAge(time.Time{}) > 0
}
