package decisions

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// Flushes is what a broker's disk has done since its previous report.
type Flushes struct {
	Period  time.Duration
	Latency time.Duration // of a flush, weighted by time, without CPUWait; 0: there was none
	Bytes   int64
	CPUWait time.Duration // the part of a flush in which the process waited for a CPU; an older release counts it as Latency
}

// total returns how long a commit waits for a flush.
func (f Flushes) total() time.Duration { return f.Latency + f.CPUWait }

// A flush is slow if it exceeds both slowLatency and slowFactor times that of the other brokers.
const (
	slowLatency = 50 * time.Millisecond
	slowFactor  = 5

	// A broker that writes more than busyRate bytes per second, and busyFactor times as much as any fast one, may just be
	// overloaded. A demoted broker writes the same bytes, so nothing would improve.
	busyRate   = 1 << 20
	busyFactor = 2

	minWitnesses = 2 // other brokers with recent flushes; one alone may be the outlier
	slowWeight   = 4 // a slow period cancels this many normal ones, so a disk counts as slow if more than a fifth of its periods are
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

	long    time.Duration // the last latency above slowLatency, whatever the others' was
	longFor time.Duration // evidence that those are frequent

	demoted   bool          // as of the last image
	slowFor   time.Duration // evidence for a demotion
	reportFor time.Duration // evidence for a report, from the periods with a Finding.Doubt
	normalFor time.Duration // evidence for a promotion
	certain   Finding       // of the last slow period without a Doubt
	doubted   Finding       // of the last one with a Doubt
	slowAt    time.Time

	relapses int
	promoted time.Time
}

// Finding is the measurement that shows a broker to be slow.
type Finding struct {
	Broker          int32
	Latency, Others time.Duration
	Doubt           string // if not empty, why the measurement does not justify a demotion
	CPU             bool   // the flushes wait for a CPU, and not for the disk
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
	d.demoted, d.slowFor, d.reportFor, d.normalFor = !d.demoted, 0, 0, 0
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
	most := (demoteAfter + 1) * o.Session
	if f.Latency > slowLatency {
		d.long, d.longFor = f.Latency, min(d.longFor+period, most)
	} else if f.Latency > 0 {
		d.longFor = max(d.longFor-period/slowWeight, 0)
	}
	others := o.others(id, f.total()/slowFactor, now)
	limit := max(slowLatency, slowFactor*others.latency)
	switch {
	case d.demoted && f.Latency > limit:
		d.normalFor = max(d.normalFor-slowWeight*period, 0)
	case d.demoted: // also if it is idle: the demotion then costs a copy, and speeds up nothing
		d.normalFor += period
	case f.Latency == 0:
	case f.total() <= limit:
		d.slowFor, d.reportFor = max(d.slowFor-period/slowWeight, 0), max(d.reportFor-period/slowWeight, 0)
	case others.n > 0:
		d.slowAt = now
		found := Finding{Broker: id, Latency: f.total(), Others: others.latency, CPU: f.Latency <= limit}
		switch {
		case found.CPU:
			found.Doubt = "a demotion would only move its load to another broker"
			d.slowFor = max(d.slowFor-period, 0) // what the broker's estimate has missed in other periods
		case others.n < minWitnesses:
			found.Doubt = "only one other broker writes, and the comparison needs two"
		case f.rate() > max(busyRate, busyFactor*others.rate):
			found.Doubt = "it writes more than twice as much as any fast broker, and may just be overloaded"
		case 2*others.oftenSlow >= others.n:
			found.Doubt = "other brokers are often slow too"
		default:
			d.certain, d.slowFor = found, min(d.slowFor+period, most)
			return
		}
		d.doubted, d.reportFor = found, min(d.reportFor+period, most)
	}
}

// rate returns the bytes per second.
func (f Flushes) rate() float64 { return float64(f.Bytes) / f.Period.Seconds() }

// witnesses describes the other brokers that have flushed recently.
type witnesses struct {
	n         int
	latency   time.Duration // their median; of two middle ones, the higher
	rate      float64       // the highest of the fast ones; not the median, because a few brokers may share a busy partition
	oftenSlow int           // those that are often not fast: disks that take turns at being slow have no outlier
}

// others returns the witnesses of a broker. Those are fast whose latency is at most fast.
func (o *Outliers) others(id int32, fast time.Duration, now time.Time) (w witnesses) {
	var latencies []time.Duration
	for other, d := range o.disks {
		age := now.Sub(d.lastAt)
		if other == id || age > demoteAfter*o.Session {
			continue
		}
		latencies = append(latencies, d.last.total())
		if d.long > fast && 2*d.longFor >= demoteAfter*o.Session {
			w.oftenSlow++
		}
		if age <= o.Session && d.last.total() <= fast { // an older rate has dropped to 0 since
			w.rate = max(w.rate, d.last.rate())
		}
	}
	if w.n = len(latencies); w.n > 0 {
		slices.Sort(latencies)
		w.latency = latencies[w.n/2]
	}
	return w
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
	v.Slow = o.slowest(i, now)
	demoted := i.DemotedBrokers()
	mayAct, why := r.MayAct(i)
	switch {
	case !mayAct:
		v.Obstacle = why
	case v.Slow != nil && v.Slow.Doubt != "":
		v.Obstacle = v.Slow.Doubt
	case slices.ContainsFunc(demoted, func(id int32) bool { return !i.Registered[id].Fenced }):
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

// slowest returns the finding about the slowest live broker, preferably one without a Doubt; or nil.
func (o *Outliers) slowest(i *meta.Image, now time.Time) *Finding {
	var certain, doubted []Finding
	for _, id := range slices.Sorted(maps.Keys(i.Registered)) {
		switch d, enough := o.record(i, id, now), demoteAfter*o.Session; {
		case now.Sub(d.slowAt) >= enough || i.Registered[id].Fenced:
		case d.slowFor >= enough:
			certain = append(certain, d.certain)
		case d.reportFor >= enough:
			doubted = append(doubted, d.doubted)
		}
	}
	for _, all := range [][]Finding{certain, doubted} {
		if len(all) > 0 {
			return new(slices.MaxFunc(all, func(a, b Finding) int { return cmp.Compare(a.Latency, b.Latency) }))
		}
	}
	return nil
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
