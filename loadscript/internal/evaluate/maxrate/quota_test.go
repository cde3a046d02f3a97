package maxrate

import (
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/report"
)

const quota = 500 // records per second

// A limiter accepts records at a time, and returns the throttle time. Times are in seconds.
type limiter func(now, records float64) float64

// sampledRate models Kafka: the rate over up to 11 samples of a second, divided by at least 10 s.
func sampledRate() limiter {
	type sample struct{ start, last, records float64 }
	var samples []sample
	return func(now, records float64) float64 {
		if len(samples) == 0 || now-samples[len(samples)-1].start >= 1 {
			samples = append(samples, sample{start: now})
		}
		current := &samples[len(samples)-1]
		current.last, current.records = now, current.records+records
		samples = slices.DeleteFunc(samples, func(s sample) bool { return now-s.last >= 11 })
		sum := 0.0
		for _, s := range samples {
			sum += s.records
		}
		return max(sum/quota-max(now-samples[0].start, 10), 0)
	}
}

// tokenBucket models StreamBus.
func tokenBucket() limiter {
	tokens, last := 11.0*quota, 0.0
	return func(now, records float64) float64 {
		tokens, last = min(tokens+(now-last)*quota, 11*quota)-records, now
		return max(-tokens/quota, 0)
	}
}

// offer sends a rate from the time start, in requests of up to batch records, and drains the backlog.
func offer(limit limiter, start, rate, hold, batch float64) (r *report.Scenario, end float64) {
	r = &report.Scenario{Drain: report.Drain{Converged: true}}
	row := func(i int) *report.Second {
		for len(r.Series) <= i {
			r.Series = append(r.Series, report.Second{TNs: int64(len(r.Series)+1) * 1e9, WidthNs: 1e9})
		}
		return &r.Series[i]
	}
	now := 0.0
	for sent, throttle := 0.0, 0.0; int(rate*hold) > int(sent); {
		now += 0.02 + throttle
		n := min(float64(int(rate*min(now, hold)))-sent, batch)
		sent, throttle = sent+n, limit(start+now, n)
		row(int(now)).Acked += int64(n)
		for i := int(now); throttle > 0 && i <= int(now+throttle); i++ {
			row(i).ProduceThrottleNs = int64(throttle * 1e9)
		}
	}
	r.Series = r.Series[:int(now)+1] // the drain ends with the last acknowledgement
	r.Drain.TookNs = int64((now - hold) * 1e9)
	return r, start + now
}

func TestNoRateAboveAQuotaPasses(t *testing.T) {
	t.Parallel()
	for name, model := range map[string]func() limiter{"sampled rate": sampledRate, "token bucket": tokenBucket} {
		for hold, least := range map[float64]float64{5: 0.4, 10: 0.6, 30: 0.8, 60: 0.8} {
			for _, batch := range []float64{64, 1000} {
				for start := 100.0; start < 200; start += 7 {
					s, limit, now := Search{Start: start, Tolerance: 0.05}, model(), 0.0
					for rate, ok := s.Next(); ok; rate, ok = s.Next() {
						r, end := offer(limit, now, rate, hold, batch)
						throttle := ThrottleOf(r)
						s.Record(report.Probe{Rate: rate, Pass: Overload(r, time.Duration(hold)*time.Second) == nil}, throttle, false)
						now = end + throttle.Cooldown().Seconds()
					}
					// Trials of half a window can leave the quota unmeasured, which makes the result invalid.
					invalid := s.Throttle.Brief()
					if got, _ := s.Result(); got > quota && !invalid || got < least*quota || invalid && hold > 5 {
						t.Errorf("%s, hold %v s, batch %v, start %v: %.0f/s (%s)", name, hold, batch, start, got, s.Throttle.Note("hold"))
					}
				}
			}
		}
	}
}
