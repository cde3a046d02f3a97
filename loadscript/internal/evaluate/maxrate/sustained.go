package maxrate

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// These limits define a sustained load, for runs, sweeps and find_max_rate alike.
const (
	// MinAchieved is the fraction of the records due that the cluster must acknowledge during the load. In a short run it
	// reveals a backlog that drains quickly.
	MinAchieved = 0.95
	// Draining must not take longer than both catchUpFraction of the load's duration and minCatchUp.
	catchUpFraction = 0.05
	minCatchUp      = time.Second
)

// Overload lists the signs that a load, offered for the time hold, was not sustained.
func Overload(r *report.Scenario, hold time.Duration) (signs []string) {
	if sign := Shortfall(r); sign != "" {
		signs = append(signs, sign)
	}
	if n := r.Totals.Dropped; n > 0 {
		signs = append(signs, humanize.Count(n)+" records could not be sent in time")
	}
	limit := catchUpLimit(hold)
	if took := catchUpTime(r, hold); took > limit {
		signs = append(signs, fmt.Sprintf("took %s to catch up after the load ended, more than %s",
			plan.FormatDuration(took.Round(10*time.Millisecond)), plan.FormatDuration(limit)))
	}
	if ThrottleOf(r).lasted > 0 {
		signs = append(signs, "exceeded a quota, and was throttled")
	}
	if !r.Drain.Converged {
		signs = append(signs, "the cluster did not converge: "+r.Drain.Detail)
	}
	return append(signs, ApplicationOverload(r, hold)...)
}

func catchUpLimit(hold time.Duration) time.Duration {
	return max(time.Duration(float64(hold)*catchUpFraction), minCatchUp)
}

// Shortfall says how far the acknowledged rate stayed below the load, over the whole run or else in the first stage
// that fell behind. It returns "" if the acknowledgements kept up.
func Shortfall(r *report.Scenario) (sign string) {
	describe := func(achieved, due float64) string {
		return fmt.Sprintf("achieved %s of %s (%.0f %%)", report.FormatRate(achieved), report.FormatRate(due), math.Floor(100*achieved/due))
	}
	// Records that are in flight for their usual time when a period ends are no backlog.
	usual := 2 * bestMedianLatency(r.Series).Seconds()
	var allDue, allSeconds, inFlight float64
	for _, st := range r.Stages {
		seconds := time.Duration(st.EndNs - max(st.StartNs, r.WarmupNs)).Seconds()
		if seconds <= 0 {
			continue
		}
		// Unlike the planned rate, the count follows random arrivals, and leaves out transactions that the script aborts.
		due := float64(st.Records + st.Errors)
		if r.Totals.Dropped > 0 {
			due = st.OfferedRate * seconds
		}
		allDue, allSeconds, inFlight = allDue+due, allSeconds+seconds, st.To*usual+1
		backlog := due - st.AckedRate*seconds
		if sign == "" && backlog > max((1-MinAchieved)*due, inFlight, due/seconds*minCatchUp.Seconds()) {
			sign = describe(st.AckedRate, due/seconds) + " in stage " + st.Name
		}
	}
	if allDue-r.Totals.AckedRate*allSeconds > max((1-MinAchieved)*allDue, inFlight) {
		return describe(r.Totals.AckedRate, allDue/allSeconds)
	}
	return sign
}

// bestMedianLatency returns the lowest median produce latency of any second of the load.
func bestMedianLatency(rows []report.Second) (best time.Duration) {
	found := false
	for i := range rows {
		row := &rows[i]
		if p50 := time.Duration(row.Produce.P50Ns); row.Offered > 0 && row.Produce.N > 0 && (!found || p50 < best) {
			best, found = p50, true
		}
	}
	return best
}

// catchUpTime returns the part of the drain that the clients needed for a backlog. The drain also waits for lost
// records, for other segments, and for the locks of the share group members that the script has crashed.
func catchUpTime(r *report.Scenario, hold time.Duration) time.Duration {
	crashes := false
	for i := range r.ShareGroups {
		crashes = crashes || r.ShareGroups[i].Crashes > 0
	}
	took := time.Duration(r.Drain.TookNs)
	var consumed int64
	for _, row := range slices.Backward(r.Series) {
		consumed += row.Delivered + row.Processed
		redelivered := crashes && float64(consumed) <= catchUpFraction*float64(r.Totals.Delivered)
		if row.Acked+row.Errors+row.InFlight > 0 || (consumed > 0 && !redelivered) {
			break
		}
		took = min(took, time.Duration(row.TNs-row.WidthNs).Truncate(time.Second)-hold)
	}
	return took
}
