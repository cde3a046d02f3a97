package decisions

import (
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// Flushes is what a broker's disk has done since its previous report.
type Flushes struct {
	Period  time.Duration
	Latency time.Duration // of a flush, weighted by time; 0: there was none
	Bytes   int64
}

// A flush is slow if it exceeds both slowLatency and slowFactor times that of the other brokers.
const (
	slowLatency = 50 * time.Millisecond
	slowFactor  = 5

	// A broker that writes more than busyRate bytes per second, and busyFactor times as much as the others, may just be
	// overloaded. A demoted broker writes the same bytes, so nothing would improve.
	busyRate   = 1 << 20
	busyFactor = 2

	minWitnesses = 2 // other brokers with recent flushes; one alone may be the outlier
	slowWeight   = 4 // a slow period cancels this many normal ones of a demoted broker
	maxRelapses  = 6
)

// These are multiples of the session timeout.
const (
	demoteAfter   = 5
	promoteAfter  = 20  // doubled by each relapse
	relapseWindow = 100 // likewise
)

// Outliers finds the broker whose disk is much slower than the others', and decides its automatic demotion and promotion.
// Slow periods add evidence and normal ones remove it, so neither one long flush nor one quick one decides anything.
type Outliers struct {
	Session time.Duration
	disks   map[int32]*diskRecord
}

// diskRecord is what the reports of one broker have shown.
type diskRecord struct {
	last   Flushes // the last report with a flush
	lastAt time.Time

	demoted   bool          // as of the last image
	slowFor   time.Duration // evidence for a demotion
	normalFor time.Duration // evidence for a promotion
	finding   Finding       // of the last slow period
	slowAt    time.Time

	relapses int
	promoted time.Time
}

// Finding is the measurement that shows a broker to be slow.
type Finding struct {
	Broker          int32
	Latency, Others time.Duration
}

// record returns a broker's record. It is reset when the image shows a demotion or a promotion, automatic or not.
func (o *Outliers) record(i *meta.Image, id int32, now time.Time) *diskRecord {
	if o.disks[id] == nil {
		if o.disks == nil {
			o.disks = map[int32]*diskRecord{}
		}
		o.disks[id] = &diskRecord{}
	}
	d := o.disks[id]
	switch demoted := i.Demoted(id); {
	case demoted == d.demoted:
		return d
	case !demoted:
		d.promoted = now
	case !d.promoted.IsZero() && now.Sub(d.promoted) < relapseWindow*o.Session<<d.relapses:
		d.relapses = min(d.relapses+1, maxRelapses)
	default:
		d.relapses = 0
	}
	d.demoted, d.slowFor, d.normalFor = !d.demoted, 0, 0
	return d
}

// Observe takes the report of a broker.
func (o *Outliers) Observe(i *meta.Image, id int32, f Flushes, now time.Time) {
	if i.Registered[id] == nil || f.Period <= 0 {
		return
	}
	d := o.record(i, id, now)
	period := min(f.Period, o.Session) // a paused process reports one long period
	if f.Latency > 0 {
		d.last, d.lastAt = f, now
	}
	latency, rate, witnesses := o.others(id, now)
	switch slow := f.Latency > max(slowLatency, slowFactor*latency); {
	case d.demoted && slow:
		d.normalFor = max(d.normalFor-slowWeight*period, 0)
	case d.demoted: // also if it is idle: the demotion then costs a copy, and speeds up nothing
		d.normalFor += period
	case f.Latency == 0:
	case !slow:
		d.slowFor = max(d.slowFor-period, 0)
	case witnesses >= minWitnesses && f.rate() <= max(busyRate, busyFactor*rate):
		d.slowFor = min(d.slowFor+period, (demoteAfter+1)*o.Session)
		d.finding, d.slowAt = Finding{id, f.Latency, latency}, now
	}
}

// rate returns the bytes per second.
func (f Flushes) rate() float64 { return float64(f.Bytes) / f.Period.Seconds() }

// others returns the medians of the other brokers that have flushed recently, and their number. Of two middle values it
// takes the higher latency and the higher rate.
func (o *Outliers) others(id int32, now time.Time) (latency time.Duration, rate float64, n int) {
	var latencies []time.Duration
	var rates []float64
	for other, d := range o.disks {
		age := now.Sub(d.lastAt)
		if other == id || age > demoteAfter*o.Session {
			continue
		}
		latencies, rates = append(latencies, d.last.Latency), append(rates, d.last.rate())
		if age > o.Session { // it has been idle since
			rates[len(rates)-1] = 0
		}
	}
	if n = len(latencies); n == 0 {
		return 0, 0, 0
	}
	slices.Sort(latencies)
	slices.Sort(rates)
	return latencies[n/2], rates[n/2], n
}

// Verdict is what Outliers has decided.
type Verdict struct {
	Promote []int32
	Reason  string // of the promotions

	Slow     *Finding // the broker to demote, or nil
	Obstacle string   // if not empty, why Slow is only reported
}

// Decide returns the automatic demotion that is due, and those that end. It demotes a broker only while no other live one
// is demoted, so that a fault in the measurement costs one broker at most.
func (o *Outliers) Decide(r Policy, i *meta.Image, now time.Time) (v Verdict) {
	maps.DeleteFunc(o.disks, func(id int32, _ *diskRecord) bool { return i.Registered[id] == nil })
	for _, id := range slices.Sorted(maps.Keys(i.Registered)) {
		d := o.record(i, id, now)
		if d.slowFor >= demoteAfter*o.Session && now.Sub(d.slowAt) < demoteAfter*o.Session && !i.Registered[id].Fenced &&
			(v.Slow == nil || d.finding.Latency > v.Slow.Latency) {
			finding := d.finding
			v.Slow = &finding
		}
	}
	demoted := i.DemotedBrokers()
	mayAct, why := r.MayAct(i)
	if v.Obstacle = why; mayAct && slices.ContainsFunc(demoted, func(id int32) bool { return !i.Registered[id].Fenced }) {
		v.Obstacle = "another broker is demoted"
	}
	for _, id := range demoted {
		switch d := o.disks[id]; {
		case i.Demotion(id) != meta.AutomaticDemotion:
			continue
		case !mayAct:
			v.Reason = why
		case d.normalFor >= promoteAfter*o.Session<<d.relapses:
			v.Reason = "its flushes are no longer slow"
		case v.Slow != nil && v.Obstacle == "":
			v.Reason = "it is down, and another broker is slow"
		default:
			continue
		}
		v.Promote = append(v.Promote, id)
	}
	return v
}

// Demotes reports whether the verdict demotes Slow.
func (v Verdict) Demotes() bool { return v.Slow != nil && v.Obstacle == "" }

// Changes returns the metadata changes of the verdict.
func (v Verdict) Changes(i *meta.Image) (changes []meta.Change) {
	for _, id := range v.Promote {
		changes = append(changes, i.SetDemotion(id, meta.NotDemoted)...)
	}
	if v.Demotes() {
		changes = append(changes, i.SetDemotion(v.Slow.Broker, meta.AutomaticDemotion)...)
	}
	return changes
}
