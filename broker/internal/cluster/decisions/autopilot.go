package decisions

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
)

// Autopilot replaces the replicas that have been out of sync for autopilot.delay.ms (SyncClocks), and balances the cluster
// when one of three triggers has lasted as long: a disk above the limit, a partition in too few racks, or a broker with too
// few replicas. It also balances a restored cluster, even while it may not act otherwise.
//
// It stores no plan. Each term of a controller begins with the zero value and Resume, so only the waits for balancing start
// again. The shell calls Observe periodically, and Plan when that asks for it.
//
//	A1  No move lowers a replication factor or the number of racks. A lost rack is waited for.
//	A2  A partition without a leader is left alone, and blocks no other.
//	A3  A replica is removed only by a completed reassignment, under C9.
//	A4  Nothing starts while half of the brokers that hold replicas are down.
//	A5  A reassignment in progress is changed only to heal it. A replica that it adds counts as out of sync only while its
//	    broker is down.
//	A6  Once faults and growth end, moves end.
//	A7  Only healing moves a replica of a pinned topic, or gives one to an emptied broker (RecordRequest).
type Autopilot struct {
	sync        syncTracker
	full, light onsets    // brokers that are above the disk limit, and short of replicas
	narrow      time.Time // since when a partition has been in too few racks
	outage      time.Time // since when half of the brokers have been down
	disturbed   time.Time // when a broker last restarted, or another's reassignment ran

	// A trigger starts an episode, which lasts beyond it until the plan is empty.
	relieving, filling map[int32]bool
	filled             map[int32]int64 // the broker epoch of each broker's last episode of filling
	pinned             []meta.UUID     // the pinned topics of the last Observation

	moves map[Partition]*progress // the reassignments in progress

	agenda    agenda
	planned   string // the agenda of the last plan; empty if another plan must follow it
	plannedAt time.Time
	obstacles []string // of the last plan
	lagging   bool     // the last plan has omitted partitions with a replica outside the ISR
	withheld  string   // what the last plan would have done, if the autopilot may not act
}

// Observation is what the autopilot knows at one moment.
type Observation struct {
	Image     *meta.Image
	Now       time.Time
	Disks     map[int32]Disk // of the brokers that have responded; Plan needs them fresh, and older than Image
	Cancelled time.Time      // when an administrator last cancelled a reassignment
}

// Disk is a broker's report of its data directory, in bytes. The fields are those of placement.Broker.
type Disk struct {
	Total, Used, Reserve, Other int64
	Sizes                       map[Partition]int64 // of its replicas; only Plan needs them

	// Ends are the log end offsets of its replicas of under-replicated partitions. nil: its release does not report them.
	Ends map[Partition]int64
}

// NearlyFull reports whether a disk is above the limit of the placement rules.
func (d Disk) NearlyFull() bool {
	return d.Total > 0 && d.Used > placement.Broker{Total: d.Total, Reserve: d.Reserve, Other: d.Other}.Limit(0)
}

// agenda is what is due, by the latest Observation.
type agenda struct {
	disabled string // why the autopilot may not act
	hold     Status // why nothing starts now; the zero value if anything may
	waiting  string // for the next condition to last long enough

	overdue map[Replica]bool // the replicas to replace
	goals   placement.Goals
	restore bool // the goals are those of a restored cluster
}

// onsets holds, for each broker that is in some condition, when that began.
type onsets map[int32]time.Time

func (o onsets) update(id int32, holds bool, now time.Time) {
	if holds {
		o[id] = cmp.Or(o[id], now)
	} else {
		delete(o, id)
	}
}

// maxReplanInterval bounds the time between plans while nothing but the disks changes.
const maxReplanInterval = 30 * time.Second

// Observe advances the autopilot's clocks, and reports whether a plan is due. It takes time linear in the partitions.
func (a *Autopilot) Observe(r Policy, o Observation) (planDue bool) {
	if a.moves == nil {
		a.full, a.light, a.moves = onsets{}, onsets{}, map[Partition]*progress{}
		a.relieving, a.filling, a.filled = map[int32]bool{}, map[int32]bool{}, map[int32]int64{}
	}
	s, brokers := r.Autopilot(), r.brokersWith(o)
	a.agenda = agenda{}
	_, a.agenda.disabled = r.MayAct(o.Image)
	a.trackMoves(o)
	a.trackOutage(o, s, brokers)
	a.trackReleases(o.Image)
	a.trackReplicas(r, o, s)
	a.trackTriggers(o, s, brokers)
	if restoreAwaitsBalance(o.Image, brokers) {
		a.agenda.restore, a.agenda.waiting, a.agenda.goals = true, "", placement.Goals{Racks: len(liveRacks(brokers).Unlabelled) == 0}
		if a.agenda.disabled != "" {
			a.agenda.overdue = nil
		}
		for _, b := range brokers {
			a.agenda.goals.Fill = append(a.agenda.goals.Fill, b.ID)
		}
	}
	if until := o.Cancelled.Add(s.Delay); o.Now.Before(until) && a.agenda.hold.State == "" && (a.hasWork() || a.agenda.waiting != "") {
		a.agenda.hold = Status{Waiting, "a reassignment was cancelled, so nothing starts until " + timestamp(until)}
	}
	if !a.hasWork() && len(a.moves) == 0 || a.agenda.hold.State != "" {
		a.planned, a.obstacles, a.withheld = "", nil, ""
		return false
	}
	return a.planned != a.fingerprint(brokers) || o.Now.Sub(a.plannedAt) >= min(s.Delay/10, maxReplanInterval)
}

func (a *Autopilot) hasWork() bool { return len(a.agenda.overdue) > 0 || !a.agenda.goals.Empty() }

// fingerprint changes with everything but disk usage that could change a plan at once.
func (a *Autopilot) fingerprint(brokers []placement.Broker) string {
	var open []int32
	for _, b := range brokers {
		if !b.Down && !b.Cordoned {
			open = append(open, b.ID)
		}
	}
	copying := 0
	for _, m := range a.moves {
		copying += len(m.receivers)
	}
	return fmt.Sprint(a.agenda.disabled, len(a.agenda.overdue), a.agenda.goals, open, len(a.moves), copying)
}

// brokersWith is Brokers with the disks, by ID.
func (r Policy) brokersWith(o Observation) []placement.Broker {
	all := r.Brokers(o.Image)
	for n := range all {
		b, d := &all[n], o.Disks[all[n].ID]
		b.Total, b.Used, b.Reserve, b.Other = d.Total, d.Used, d.Reserve, d.Other
	}
	slices.SortFunc(all, func(a, b placement.Broker) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// trackOutage applies A4.
func (a *Autopilot) trackOutage(o Observation, s AutopilotSettings, brokers []placement.Broker) {
	holders, down := 0, 0
	for _, b := range brokers {
		if o.Image.ReplicasOn(b.ID) == 0 {
			continue
		}
		holders++
		if b.Down {
			down++
		}
	}
	if down > 0 && 2*down >= holders {
		a.outage = cmp.Or(a.outage, o.Now)
		a.agenda.hold = Status{Waiting, fmt.Sprintf("%d of the %d brokers that hold replicas are down, which is too many to replace", down, holders)}
	} else {
		a.outage = time.Time{}
	}
	if lasted(a.outage, s.Delay, o.Now) {
		a.agenda.hold.State = Blocked
	}
}

// trackReleases allows another episode of filling after a topic or an emptied broker is released, because the last
// episode could not use it.
func (a *Autopilot) trackReleases(i *meta.Image) {
	for _, id := range a.pinned {
		if t := i.ByID.Get(id); t != nil && !Pinned(t) {
			clear(a.filled)
		}
	}
	a.pinned = a.pinned[:0]
	for t := range i.Topics.Values() {
		if Pinned(t) {
			a.pinned = append(a.pinned, t.ID)
		}
	}
	for _, id := range i.EmptiedBrokers() {
		delete(a.filled, id)
	}
}

// trackReplicas finds the replicas to replace.
func (a *Autopilot) trackReplicas(r Policy, o Observation, s AutopilotSettings) {
	alive, waits := r.on(o.Image).alive, map[int32]time.Duration{} // the shortest of each broker
	a.agenda.overdue = map[Replica]bool{}
	for _, replica := range a.sync.advance(r, o, s.Delay, !a.outage.IsZero()) {
		id, left := replica.Broker, s.Delay-a.sync.clocks[replica]
		if left > 0 {
			waits[id] = min(cmp.Or(waits[id], left), left)
			continue
		}
		a.agenda.overdue[replica] = true
		delete(a.filled, id)
		if alive(id) && !o.Image.Demoted(id) { // it could not copy new replicas either
			a.filled[id] = o.Image.Registered[id].Epoch
		}
	}
	for _, id := range slices.Sorted(maps.Keys(waits)) {
		if !alive(id) {
			a.disturbed = o.Now
		}
		a.wait("%s, and its replicas are replaced from %s, where another broker can take them", r.whyOutOfSync(o.Image, id), timestamp(o.Now.Add(waits[id])))
	}
}

// whyOutOfSync says why the clocks of a broker's replicas run.
func (r Policy) whyOutOfSync(i *meta.Image, id int32) string {
	switch {
	case !r.on(i).alive(id):
		return fmt.Sprintf("broker %d is down", id)
	case i.Demoted(id):
		return fmt.Sprintf("broker %d is demoted", id)
	}
	return fmt.Sprintf("broker %d is not catching up", id)
}

// trackTriggers sets the goals of balancing.
func (a *Autopilot) trackTriggers(o Observation, s AutopilotSettings, brokers []placement.Broker) {
	// A demoted broker gets no replicas, but its disk still fills.
	writing := slices.DeleteFunc(slices.Clone(brokers), func(b placement.Broker) bool {
		return b.Down || o.Image.HasCordon(b.ID) || s.Mode == AutopilotHeal
	})
	open := slices.DeleteFunc(slices.Clone(writing), func(b placement.Broker) bool { return b.Cordoned || b.Emptied })
	keepOnly(writing, a.full, a.relieving)
	keepOnly(open, a.light, a.filling)
	replicas := 0
	for _, b := range open {
		replicas += o.Image.ReplicasOn(b.ID)
	}
	for _, b := range writing {
		a.full.update(b.ID, o.Disks[b.ID].NearlyFull() && o.Image.ReplicasOn(b.ID) > 0, o.Now)
		if since := a.full[b.ID]; a.relieving[b.ID] || lasted(since, s.Delay/10, o.Now) {
			a.relieving[b.ID], a.agenda.goals.Relieve = true, append(a.agenda.goals.Relieve, b.ID)
		} else if !since.IsZero() {
			a.wait("the disk of broker %d is nearly full, and replicas leave it from %s", b.ID, timestamp(since.Add(s.Delay/10)))
		}
	}
	// due reports whether a trigger has lasted for the delay in a quiet cluster.
	due := func(since time.Time, trigger string) bool {
		switch start := latest(since, a.disturbed); {
		case since.IsZero():
		case lasted(start, s.Delay, o.Now):
			return true
		case a.disturbed.Equal(o.Now):
			a.wait("%s, but a broker is restarting or another reassignment is in progress", trigger)
		default:
			a.wait("%s, and balancing starts at %s", trigger, timestamp(start.Add(s.Delay)))
		}
		return false
	}
	for _, b := range open {
		epoch, filled := a.filled[b.ID]
		short := shortOfShare(o.Image.ReplicasOn(b.ID), replicas, len(open)) && (!filled || epoch != o.Image.Registered[b.ID].Epoch)
		a.light.update(b.ID, short || a.filling[b.ID], o.Now)
		if due(a.light[b.ID], fmt.Sprintf("broker %d has less than its share of the replicas", b.ID)) {
			a.filling[b.ID], a.agenda.goals.Fill = true, append(a.agenda.goals.Fill, b.ID)
		}
	}
	switch racks := liveRacks(brokers); {
	case len(open) == 0 || !anyNarrow(o.Image, racks):
		a.narrow = time.Time{}
	case len(racks.Unlabelled) > 0:
		a.narrow = time.Time{}
		a.wait("broker %d has no broker.rack, so nothing moves for racks", racks.Unlabelled[0])
	default:
		a.narrow = cmp.Or(a.narrow, o.Now)
	}
	a.agenda.goals.Racks = due(a.narrow, "partitions could use more racks")
}

// keepOnly forgets a trigger and its episodes for all but some brokers.
func keepOnly(brokers []placement.Broker, trigger onsets, episodes map[int32]bool) {
	gone := func(id int32) bool {
		return !slices.ContainsFunc(brokers, func(b placement.Broker) bool { return b.ID == id })
	}
	maps.DeleteFunc(trigger, func(id int32, _ time.Time) bool { return gone(id) })
	maps.DeleteFunc(episodes, func(id int32, _ bool) bool { return gone(id) })
}

// anyNarrow reports whether a partition that may be balanced could use more of the racks that have a live broker.
func anyNarrow(i *meta.Image, racks placement.Racks) bool {
	for t := range i.Topics.Values() {
		if !Pinned(t) && t.Replicas.ContainsFunc(func(at meta.Replicas) bool { return !moving(at) && racks.Narrow(at.Brokers) }) {
			return true
		}
	}
	return false
}

func liveRacks(brokers []placement.Broker) placement.Racks {
	brokers = slices.Clone(brokers)
	for n, b := range brokers {
		brokers[n].Cordoned = b.Cordoned || b.Down
	}
	return placement.RacksOf(brokers)
}

// wait records what the autopilot waits for, unless it has recorded something more urgent.
func (a *Autopilot) wait(format string, args ...any) {
	a.agenda.waiting = cmp.Or(a.agenda.waiting, fmt.Sprintf(format, args...))
}

// lasted reports whether a condition holds, and has for some time. since is zero if it does not hold.
func lasted(since time.Time, d time.Duration, now time.Time) bool {
	return !since.IsZero() && now.Sub(since) >= d
}

// latest returns the onset of a condition whose clock restarted at some time. It stays zero if the condition does not hold.
func latest(since, restarted time.Time) time.Time {
	if !since.IsZero() && restarted.After(since) {
		return restarted
	}
	return since
}

func timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func moving(at meta.Replicas) bool { return len(at.Adding)+len(at.Removing) > 0 }
