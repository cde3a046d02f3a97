package evaluate

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Recovery time is measured from the per-second rows:
//
//	rate   ------.              .-----------   baseline: the 30 s before the fault
//	              \            /|  |  |
//	               \__________/ |1 |2 |3       three consecutive seconds within the baseline
//	p99    ______/~~~~~~~~~~~~\_|__________
//	             ^begin   ^end  ^
//	                      |-----| recovery.time
//
// A second is within the baseline only if every flow is: see baseline. A recovery is unknown if there is no baseline,
// or if the fault lasted until the load ended.
//
// A fault is tracked until the next one begins; later stalls belong to the next fault. Overlapping faults cannot be
// told apart, so they share their effects, and recovery time counts from the end of the later one.
//
// An incident is tracked like a fault. It is noticed only after it began, and may resume after it has ended.
const (
	baselineRows = 30 // seconds before the fault
	steadyRows   = 3  // consecutive seconds within the baseline
)

// maxAftermath limits how long a healed fault counts as a disturbance, unless the fault itself lasted longer. Without a
// limit, a cluster that never recovers would be exempt from thresholds outside faults for the rest of the run.
const maxAftermath = time.Minute

// stoppedBeforeRecovery is the reason for an unknown recovery in an interrupted run.
const stoppedBeforeRecovery = "the run was stopped before the load had recovered"

// faultTracker tracks the recovery from one fault.
type faultTracker struct {
	event     report.Event // the latest state of the fault's event
	baseline  baseline
	inside    int   // consecutive rows within the baseline
	since     int64 // start of the first of them
	recovered bool
	loaded    bool          // load was offered after the fault
	next      *report.Event // the fault that began before recovery, if any
	// active holds the parts of the user's application that have worked since the fault: see baseline.active.
	active map[string]bool
}

// observe checks a row against the baseline once the fault has ended.
func (r *faultTracker) observe(row report.Second) {
	begin := row.TNs - row.WidthNs
	if r.event.EndNs == 0 || row.TNs <= r.event.EndNs {
		return
	}
	r.loaded = r.loaded || row.Offered > 0
	if r.active == nil {
		r.active = map[string]bool{}
	}
	// An earlier row may show the application's last work before it stopped, or a reply that was in flight then.
	if begin >= r.event.EndNs+r.baseline.replyLatency() {
		for _, part := range r.baseline.active(row) {
			r.active[part] = true
		}
	}
	if r.baseline.unknown != "" || !r.baseline.contains(row) {
		r.inside = 0
		return
	}
	r.inside++
	if r.inside == 1 {
		r.since = max(begin, r.event.EndNs)
	}
	r.recovered = r.inside >= steadyRows && r.applicationWorks()
}

// applicationWorks reports whether all parts of the user's application, if there is one, have worked since the fault.
func (r *faultTracker) applicationWorks() bool {
	b := &r.baseline
	return (!b.replies && len(b.watched) == 0) || len(r.active) > len(b.watched)
}

// endedWithLoad is the reason for an unknown recovery that does not invalidate a run.
const endedWithLoad = "it lasted until the load ended"

// result returns the recovery after the last row; an unfinished streak within the baseline counts as recovered. others
// lists all applied faults and may include this one.
func (r *faultTracker) result(others []report.Event, stalls []report.Silence) report.Recovery {
	out := report.Recovery{
		Fault: r.event.Name, Target: r.event.Target, BeginNs: r.event.TNs, EndNs: r.event.EndNs, RecoveryNs: -1, Detail: r.baseline.String(),
		Incident: r.event.Kind == report.KindIncident,
	}
	until := int64(math.MaxInt64)
	switch {
	case r.baseline.unknown != "":
		out.Unknown = r.baseline.unknown
	case r.inside > 0 && !r.loaded && r.since == r.event.EndNs:
		out.Unknown = endedWithLoad
	case r.inside > 0 && r.applicationWorks():
		from, since := r.event.EndNs, r.since
		for _, q := range stalls { // a partition with little traffic does not show in the rate or the p99
			if q.BeginNs >= r.event.TNs && q.BeginNs < r.since {
				since = max(since, q.EndNs)
			}
		}
		for _, o := range others {
			if o.TNs < r.event.EndNs && o.EndNs <= r.since {
				from = max(from, o.EndNs)
			}
		}
		out.RecoveryNs, until = since-from, since
	case r.next != nil:
		out.Next, out.NextNs = r.next.Name, r.next.TNs
	}
	window := int64(math.MaxInt64)
	if next := nextFault(r.event, others); next != nil {
		window = next.TNs
	}
	for _, q := range stalls {
		if q.BeginNs < until {
			out.UnavailableNs = max(out.UnavailableNs, min(q.EndNs, window)-max(q.BeginNs, r.event.TNs))
		}
	}
	return out
}

// nextFault returns the first fault that began after e ended.
func nextFault(e report.Event, others []report.Event) (next *report.Event) {
	for i, o := range others {
		if e.EndNs > 0 && o.TNs >= e.EndNs && (next == nil || o.TNs < next.TNs) && o.TNs > e.TNs {
			next = &others[i]
		}
	}
	return next
}

// recoveries tracks the recovery from each of a scenario's faults. It is not safe for concurrent use.
type recoveries struct {
	undisturbed []report.Second       // the latest undisturbed rows
	faults      map[int]*faultTracker // by index in the timeline
	// scripted is set if the scenario has faults. An incident is then a failure that the script did not ask for, and
	// exempts no row from a threshold.
	scripted bool
	lagging  []string // the keys of Second.Lags that fall behind by design
	// outage is the start of the earliest outage from which the last row had not recovered, or workload.Never.
	outage time.Duration
}

// observe takes a row and the faults known at its end, and reports whether a fault disturbs the row. A disturbance
// lasts from the start of the fault through the row that confirms recovery, but see maxAftermath.
func (rs *recoveries) observe(row report.Second, faults map[int]report.Event) (disturbed bool) {
	for i, e := range faults {
		r := rs.faults[i]
		if r == nil && e.Error == "" {
			if e.Kind == report.KindIncident {
				rs.undisturbed = slices.DeleteFunc(rs.undisturbed, func(row report.Second) bool { return row.TNs > e.TNs })
			}
			r = &faultTracker{baseline: newBaseline(rs.undisturbed, rs.lagging)}
			rs.faults[i] = r
		}
		if r != nil { // the fault was applied
			if e.EndNs != r.event.EndNs {
				*r = faultTracker{baseline: r.baseline}
			}
			r.event = e
		}
	}
	var began []report.Event
	recovering := false
	rs.outage = workload.Never
	for _, r := range rs.faults {
		if r.recovered || r.next != nil || r.event.TNs >= row.TNs {
			continue
		}
		recovering = true
		if isOutage(r.event.Name) {
			rs.outage = min(rs.outage, time.Duration(r.event.TNs))
		}
		if e := r.event; e.EndNs == 0 || row.TNs-e.EndNs <= max(int64(maxAftermath), e.EndNs-e.TNs) {
			disturbed = disturbed || !rs.scripted || e.Kind != report.KindIncident
		}
		if began == nil {
			began = rs.events(row.TNs)
		}
		if r.next = nextFault(r.event, began); r.next == nil {
			r.observe(row)
		}
	}
	if !recovering {
		if len(rs.undisturbed) == baselineRows {
			rs.undisturbed = slices.Delete(rs.undisturbed, 0, 1)
		}
		rs.undisturbed = append(rs.undisturbed, row)
	}
	return disturbed
}

// pending reports whether a recovery can still be confirmed.
func (rs *recoveries) pending() bool {
	for _, r := range rs.faults {
		if !r.recovered && r.next == nil && r.baseline.unknown == "" {
			return true
		}
	}
	return false
}

// events returns the applied faults that began before the given time.
func (rs *recoveries) events(before int64) (list []report.Event) {
	for _, r := range rs.faults {
		if r.event.TNs < before {
			list = append(list, r.event)
		}
	}
	return list
}

// results returns the recoveries in time order.
func (rs *recoveries) results(stalls []report.Silence) (list []report.Recovery) {
	others := rs.events(math.MaxInt64)
	for _, r := range rs.faults {
		list = append(list, r.result(others, stalls))
	}
	slices.SortFunc(list, func(a, b report.Recovery) int { return cmp.Compare(a.BeginNs, b.BeginNs) })
	return list
}
