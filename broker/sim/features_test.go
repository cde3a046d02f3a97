package sim

import (
	"math/rand/v2"
	"slices"
	"time"
)

// feature is a workload or a kind of fault that a seed has or lacks, independently of the others.
type feature struct {
	name string
	// inject is called between two common faults. It may be nil.
	inject func(*world)
	// finish checks the feature's liveness in the cluster that has converged, and may leave it unhealthy. It may be nil. A
	// seed runs it for only one of its features, and in one of rarely cases unless the feature is the test's own.
	finish func(*world)
	rarely int
	// schedules must be reached by the feature's own test. Otherwise a change of the model could silently stop testing them.
	schedules []schedule
}

// The features, which init fills in, because their functions refer to them.
var (
	transactions, compaction, corruption, forgery, lostTails, wrongClocks, fullDisks, pipelining, bursts feature
	adminOperations, forcedQuorum, layoutChanges, autopilot, demotions, idempotence, slowDisks           feature

	features = []*feature{&transactions, &compaction, &corruption, &forgery, &lostTails, &wrongClocks, &fullDisks, &pipelining,
		&bursts, &adminOperations, &forcedQuorum, &layoutChanges, &autopilot, &demotions, &idempotence, &slowDisks}
)

func init() {
	idempotence = feature{name: "idempotence", inject: (*world).startIdempotentClients, finish: (*world).finishIdempotentClients,
		rarely: 1, schedules: []schedule{overtakingRefused, forgottenResumes, impliedAck}}
	slowDisks = feature{name: "slow-disks", inject: (*world).stressSlowDisk, finish: (*world).returnTwoOfThree, rarely: 1,
		schedules: []schedule{followerHolds, leaderHolds, heldLost, crashedWaits, crashedConfirmed, ineligibleLeads, levelRaised, twoOfThreeServe}}
	transactions = feature{name: "transactions", schedules: []schedule{loadBelowMinISR}}
	compaction = feature{name: "compaction", inject: oneIn(3, (*world).absence),
		schedules: []schedule{deletesRemoved, removedOutOfSync, followerRemoves, producerForgotten, startedOver}}
	corruption = feature{name: "corruption", inject: oneIn(2, (*world).corrupt),
		schedules: []schedule{patched, corruptLeader, leaderUnfit, rebuilt, discarded, operatorRepairs}}
	forgery = feature{name: "forgery", inject: oneIn(4, (*world).forge), schedules: []schedule{outvoted}}
	lostTails = feature{name: "lost-tails", inject: (*world).damageDisk, schedules: []schedule{electionWaits, shortLoses, deposed, rejoined}}
	wrongClocks = feature{name: "clocks", inject: oneIn(6, (*world).skewClock), schedules: []schedule{wrongClockLeads}}
	fullDisks = feature{name: "full", inject: oneIn(3, (*world).fillDisk), finish: (*world).keepDisksFull, rarely: 4,
		schedules: []schedule{allFull, fullPreferred}}
	pipelining = feature{name: "pipelining", inject: (*world).overtake,
		schedules: []schedule{ackAhead, leaderLoses, leaderReturns, flushFails, severalFetches, responseGap, laneBusy}}
	bursts = feature{name: "bursts", finish: (*world).idleAndBurst, rarely: 4}
	adminOperations = feature{name: "admin", inject: (*world).adminOperation}
	forcedQuorum = feature{name: "force-quorum", inject: oneIn(8, (*world).loseQuorum)}
	layoutChanges = feature{name: "layout", inject: (*world).changeLayout, finish: (*world).finishLayout, rarely: 2,
		schedules: []schedule{brokerReplaced}}
	autopilot = feature{name: "autopilot", inject: (*world).stressAutopilot, finish: (*world).finishAutopilot, rarely: 8,
		schedules: []schedule{brokerHealed, moveRedirected, rebalanced, pinnedHealed, brokerEmptied, rollingQuiet}}
	demotions = feature{name: "demotions", inject: (*world).changeDemotion, finish: (*world).demoteUnderLoad, rarely: 1,
		schedules: []schedule{demotedLeaves, demotedRejoins, appendsAbandoned}}
}

func (f *feature) String() string { return f.name }

func oneIn(n int, f func(*world)) func(*world) {
	return func(w *world) {
		if w.chance(n) {
			f(w)
		}
	}
}

// has reports whether the seed has a feature.
func (l *limits) has(f *feature) bool { return slices.Contains(l.features, f) }

// workload is what the clients write to a partition.
type workload int

const (
	plainRecords workload = iota
	keyedRecords          // a compacted log: keys, tombstones and transaction markers
	transacted            // the transactions of txnClient
)

// drawLimits draws a seed's features and parameters. It always has those in focus, and then fewer others.
func drawLimits(rng *rand.Rand, focus ...*feature) limits {
	l := limits{
		brokers: 3 + rng.IntN(2), partitions: 1 + rng.IntN(3), minISR: 1 + rng.IntN(2), replicas: 3,
		lag: time.Duration(1+rng.IntN(5)) * time.Second, session: time.Duration(1+rng.IntN(3)) * time.Second,
		faults: 5 + rng.IntN(25), stallOneIn: 1 << (1 + rng.IntN(8)), eagerVoters: rng.IntN(4) > 0,
	}
	l.holding = []level{never, raisedLater, always}[min(rng.IntN(7), 2)]
	for range faults {
		l.weights = append(l.weights, max(0, rng.IntN(14)-3))
	}
	l.weights[rng.IntN(len(faults))] += 10
	odds := 2 + rng.IntN(6) + 8*len(focus) // some seeds have many features, and some hardly any
	for _, f := range features {
		if rng.IntN(odds) == 0 || slices.Contains(focus, f) {
			l.features = append(l.features, f)
		}
	}
	l.faults = max(l.faults*3/max(len(l.features)+1, 3), 4) // each feature adds its own
	if l.has(&layoutChanges) || l.has(&autopilot) {
		l.brokers, l.partitions, l.racks = l.brokers+2, l.partitions+2, 1+rng.IntN(4)
	} else if l.has(&adminOperations) || l.has(&compaction) || (l.has(&lostTails) && rng.IntN(2) == 0) {
		l.brokers++
	}
	if l.has(&slowDisks) && rng.IntN(2) == 0 { // With more brokers, the quorum outlasts more of a partition's replicas.
		l.brokers = max(l.brokers, 5)
	}
	if (l.has(&demotions) || l.has(&slowDisks)) && l.racks == 0 {
		l.racks = rng.IntN(4)
	}
	if l.has(&corruption) && rng.IntN(3) == 0 {
		l.replicas = 2
	}
	var workloads []workload
	if l.has(&transactions) {
		l.stallOneIn *= 16 // a transaction has many steps, and would otherwise never finish
		workloads = append(workloads, transacted)
	}
	if l.has(&compaction) {
		workloads = append(workloads, keyedRecords)
	}
	l.workloads, l.partitions = slices.Clone(workloads), max(l.partitions, len(workloads))
	for workloads = append(workloads, plainRecords); len(l.workloads) < l.partitions; {
		l.workloads = append(l.workloads, workloads[rng.IntN(len(workloads))])
	}
	return l
}

// partitionsWith returns the partitions of the topic that have one of some workloads.
func (l *limits) partitionsWith(some ...workload) (all []int32) {
	for index, x := range l.workloads {
		if slices.Contains(some, x) {
			all = append(all, int32(index))
		}
	}
	return all
}
