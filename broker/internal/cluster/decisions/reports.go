package decisions

import (
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

const (
	// ReportLifetime is how long a report counts. It outlasts a few lost ones.
	ReportLifetime = 5 * time.Second
	// conflictLifetime is how long a rejected objection counts. The follower repeats it after each fetch backoff.
	conflictLifetime = 30 * time.Second
)

// Report is what a broker tells the controller about itself.
type Report struct {
	Stalled   bool     // its disk does not respond
	Exhausted bool     // it is out of disk space or file descriptors
	Overflow  int      // see meta.Overflow
	Flushes   *Flushes // nil unless it has measured them

	Corrupt     map[Partition]bool // its corrupt replicas; never modified
	MoreCorrupt bool               // Corrupt is incomplete
}

// Reports collects what a controller hears from the brokers. It is in memory only: a broker repeats a report for as long as
// it holds, so a new controller hears it again. A decision sees it as Conditions.
type Reports struct {
	standby   time.Time // when this broker last was not the controller
	latest    map[int32]Report
	heard     map[int32]time.Time
	exhausted map[int32]time.Time // outlasts later reports, so that a disk at its limit does not move leadership back and forth
	verified  map[Leadership]verification
	conflicts map[Replica]time.Time
	disks     map[int32]Disk

	outliers Outliers
	damper   LeaderDamper
}

type verification struct {
	at      time.Time
	brokers []int32
}

// Replica identifies one broker's replica of a partition.
type Replica struct {
	Partition
	Broker int32
}

// NewReports returns the Reports of a broker that is not the controller yet.
func NewReports(session time.Duration, now time.Time) *Reports {
	return &Reports{standby: now, latest: map[int32]Report{}, heard: map[int32]time.Time{}, exhausted: map[int32]time.Time{},
		verified: map[Leadership]verification{}, conflicts: map[Replica]time.Time{},
		outliers: Outliers{Session: session}, damper: LeaderDamper{Session: session}}
}

// Standby records that this broker is not the controller, and so misses reports. A demotion is in the metadata, so only
// the evidence for the next one is lost.
func (r *Reports) Standby(now time.Time) {
	r.standby, r.disks = now, nil
	r.outliers = Outliers{Session: r.outliers.Session}
}

// Add replaces a broker's report. It returns whether its exhaustion, and that it has corrupt replicas, are news.
func (r *Reports) Add(i *meta.Image, broker int32, report Report, now time.Time) (exhausted, corrupt bool) {
	r.expire(now)
	if report.Flushes != nil {
		r.outliers.Observe(i, broker, *report.Flushes, now)
	}
	if report.Exhausted {
		exhausted = r.exhausted[broker].IsZero()
		r.exhausted[broker] = now
	}
	corrupt = len(report.Corrupt) > 0 && len(r.latest[broker].Corrupt) == 0
	r.latest[broker], r.heard[broker] = report, now
	return exhausted, corrupt
}

// AddVerified records that the leader of an epoch has verified the replicas that a reassignment keeps.
func (r *Reports) AddVerified(p Leadership, brokers []int32, now time.Time) {
	r.verified[p] = verification{now, brokers}
}

// AddConflicts records the objections of a broker that Policy.Depose has rejected.
func (r *Reports) AddConflicts(broker int32, all []Objection, now time.Time) {
	for _, o := range all {
		r.conflicts[Replica{o.Partition, broker}] = now
	}
}

// SetDisks replaces the reports of the brokers' disks.
func (r *Reports) SetDisks(disks map[int32]Disk) { r.disks = disks }

// LostLeadership is LeaderDamper.Lost.
func (r *Reports) LostLeadership(b *meta.Broker, now time.Time) (hold time.Duration) {
	return r.damper.Lost(b, now)
}

// Demotions is Outliers.Decide.
func (r *Reports) Demotions(policy Policy, i *meta.Image, now time.Time) Verdict {
	return r.outliers.Decide(policy, i, now)
}

func (r *Reports) expire(now time.Time) {
	old := func(at time.Time) bool { return now.Sub(at) >= ReportLifetime }
	maps.DeleteFunc(r.latest, func(id int32, _ Report) bool { return old(r.heard[id]) })
	maps.DeleteFunc(r.exhausted, func(_ int32, at time.Time) bool { return old(at) })
	maps.DeleteFunc(r.verified, func(_ Leadership, v verification) bool { return old(v.at) })
	maps.DeleteFunc(r.conflicts, func(_ Replica, at time.Time) bool { return now.Sub(at) >= conflictLifetime })
}

// At returns what the reports say now.
func (r *Reports) At(i *meta.Image, now time.Time) Conditions {
	r.expire(now)
	c := Conditions{Brokers: make(map[int32]Condition, len(i.Registered)),
		Verified: make(map[Leadership][]int32, len(r.verified)), Conflicts: make(map[Replica]bool, len(r.conflicts))}
	isNew := now.Sub(r.standby) < ReportLifetime
	for id, b := range i.Registered {
		x := Condition{Report: r.latest[id], Unreported: isNew && r.heard[id].Before(r.standby),
			NearlyFull: r.disks[id].NearlyFull(), Flapping: r.damper.Holds(b, now)}
		x.Exhausted = !r.exhausted[id].IsZero()
		c.Brokers[id] = x
	}
	for p, v := range r.verified {
		c.Verified[p] = v.brokers
	}
	for replica := range r.conflicts {
		c.Conflicts[replica] = true
	}
	return c
}

// Conditions are the Reports at one moment. In the zero value every broker is healthy, and nothing is verified.
type Conditions struct {
	Brokers map[int32]Condition
	// Verified has the replicas that a reassignment keeps, if the leader of an epoch has verified them.
	Verified map[Leadership][]int32
	// Conflicts are the replicas that stay out of the ISR, because their leaders have committed other records (C8).
	Conflicts map[Replica]bool
}

// Condition is what the controller knows about a broker beyond the metadata.
type Condition struct {
	Report
	Unreported bool // this controller is new, and has yet to hear from the broker
	NearlyFull bool // its disk is above the limit of the placement rules
	Flapping   bool // it keeps losing its leadership (LeaderDamper)
}

// Overflow is a meta.Overflow.
func (c Conditions) Overflow(broker int32) int { return c.Brokers[broker].Overflow }

// verified reports whether the leader of an epoch has verified exactly these replicas.
func (c Conditions) verified(p Leadership, brokers []int32) bool {
	return slices.Equal(c.Verified[p], brokers)
}
