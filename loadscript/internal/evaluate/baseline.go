package evaluate

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

const (
	minBaselineRows = 3    // with fewer there is no baseline
	rateSlack       = 0.05 // fraction of the mean
	slack           = 1.2  // factor on the highest p99 and the highest lag; it adds at least the floors
	latencyFloor    = 2 * time.Millisecond
	lagFloor        = 250 * time.Millisecond // of offered load
	minLagFloor     = 2                      // records
)

// baseline is the normal range of a scenario's flows: the acknowledged rate, each latency and each consumer's lag.
//
// The acknowledged rate is compared with the rate offered in the same second, and the lag grows with that rate. A fault
// on a ramp or at the edge of a spike is thus evaluated fairly, and working off a backlog does not count as recovered.
type baseline struct {
	low, high float64          // acknowledged records per offered record
	rate      float64          // mean offered records per second
	p99       p99s             // limits; 0 for a latency that had no samples
	lags      map[string]int64 // the highest, by consumer
	unknown   string           // why there is no baseline

	// replies is set if an application answered, and watched holds the highest backlog of each group that committed.
	replies bool
	watched map[string]int64
}

// p99s holds the p99 of produce.latency, e2e.latency, process.latency and reply.latency, in nanoseconds.
type p99s [4]int64

func p99sOf(row report.Second) p99s {
	return p99s{row.Produce.P99Ns, row.E2E.P99Ns, row.Process.P99Ns, row.Reply.P99Ns}
}

// replyLatency returns the limit of reply.latency in nanoseconds, or 0 without replies.
func (b baseline) replyLatency() int64 { return b.p99[3] }

// laggingConsumers returns the keys in report.Second.Lags of the consumers that the script makes fall behind.
func laggingConsumers(s *plan.Scenario) (names []string) {
	for _, c := range s.Consume {
		if c.Rate > 0 || c.Late {
			names = append(names, cmp.Or(c.Group, c.Topic.Name))
		}
	}
	return names
}

// newBaseline computes the baseline of undisturbed rows. It leaves out the lags of the given consumers.
func newBaseline(rows []report.Second, ignored []string) baseline {
	rows = slices.DeleteFunc(slices.Clone(rows), func(row report.Second) bool { return row.Offered <= 0 || row.WidthNs <= 0 })
	b := baseline{low: math.Inf(1), lags: map[string]int64{}, watched: map[string]int64{}}
	var acked, offered, seconds float64
	for _, row := range rows {
		fraction := float64(row.Acked) / row.Offered
		b.low, b.high = min(b.low, fraction), max(b.high, fraction)
		for i, p99 := range p99sOf(row) {
			if p99 > 0 {
				b.p99[i] = max(b.p99[i], int64(float64(p99)*slack), p99+int64(latencyFloor))
			}
		}
		for name, lag := range row.Lags {
			if !slices.Contains(ignored, name) {
				b.lags[name] = max(b.lags[name], lag)
			}
		}
		b.replies = b.replies || row.Reply.N > 0
		for group, second := range row.Watched {
			if second.Committed > 0 {
				b.watched[group] = max(b.watched[group], second.Backlog)
			}
		}
		acked, offered, seconds = acked+float64(row.Acked), offered+row.Offered, seconds+float64(row.WidthNs)/1e9
	}
	if len(rows) < minBaselineRows || acked == 0 {
		return baseline{unknown: fmt.Sprintf("fewer than %d seconds of undisturbed load came before it", minBaselineRows)}
	}
	mean := acked / offered
	b.low, b.high, b.rate = min(b.low, mean*(1-rateSlack)), max(b.high, mean*(1+rateSlack)), offered/seconds
	for _, name := range slices.Sorted(maps.Keys(b.lags)) {
		if b.fallsBehind(rows, name) {
			return baseline{unknown: name + " was already falling behind before it"}
		}
	}
	return b
}

// fallsBehind reports whether a consumer's lag grew in every row, by more than a second of load in all.
func (b baseline) fallsBehind(rows []report.Second, name string) bool {
	for i := 1; i < len(rows); i++ {
		if rows[i].Lags[name] <= rows[i-1].Lags[name] {
			return false
		}
	}
	return float64(rows[len(rows)-1].Lags[name]-rows[0].Lags[name]) > b.rate
}

// contains reports whether the row is within the baseline. Without load, nothing may be in flight.
func (b baseline) contains(row report.Second) bool {
	rate := max(b.rate, row.Offered/(float64(max(row.WidthNs, 1))/1e9))
	exceeds := func(lag, normal int64) bool {
		return float64(lag) > float64(normal)*slack*rate/b.rate+max(rate*lagFloor.Seconds(), minLagFloor)
	}
	for group, backlog := range b.watched {
		if exceeds(row.Watched[group].Backlog, backlog) {
			return false
		}
	}
	for name, lag := range b.lags {
		if exceeds(row.Lags[name], lag) {
			return false
		}
	}
	if row.Offered <= 0 {
		return row.InFlight == 0
	}
	for i, p99 := range p99sOf(row) {
		if b.p99[i] > 0 && p99 > b.p99[i] {
			return false
		}
	}
	fraction := float64(row.Acked) / row.Offered
	return fraction >= b.low && fraction <= b.high
}

// active returns the parts of the user's application that show in the row that they work: its watched groups, and "" for
// its replies. A stopped application has no latency, and its lag looks normal for up to a commit interval.
func (b baseline) active(row report.Second) (parts []string) {
	if !b.replies || row.Reply.N > 0 {
		parts = append(parts, "")
	}
	for group := range b.watched {
		if second, ok := row.Watched[group]; ok && (second.Committed > 0 || row.Lags[group] == 0) {
			parts = append(parts, group)
		}
	}
	return parts
}

func (b baseline) String() string {
	if b.unknown != "" {
		return "no baseline"
	}
	text := fmt.Sprintf("%.0f%% to %.0f%% of the offered rate, p99 up to %s", 100*b.low, 100*b.high, humanize.Latency(b.p99[0]))
	if e2e := b.p99[1]; e2e > 0 {
		text += ", e2e p99 up to " + humanize.Latency(e2e)
	}
	if len(b.lags) > 0 {
		text += ", consumers caught up"
	}
	return text
}
