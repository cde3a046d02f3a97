package sim

import (
	_ "embed"
	"flag"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/streambus/streambus/tools/testenv"
)

var (
	seedFlag  = flag.Uint64("sim.seed", 0, "run this seed only, and print its trace")
	seedsFlag = flag.Int("sim.seeds", 0, "number of new seeds to run")
	forFlag   = flag.Duration("sim.for", 0, "run new seeds for this long")
)

// mode selects the workload and the additional faults of a simulation.
type mode string

const (
	plain           mode = ""
	transactions    mode = "transactions" // transactional producers and offset commits
	corruption      mode = "corruption"   // corrupt replicas and full disks
	adminOperations mode = "admin"        // record deletion, topic re-creation and unregistration
	forcedQuorum    mode = "force-quorum" // one broker forces a new quorum, and the others rejoin
	pipelining      mode = "pipelining"   // leaders fail while followers are ahead of their flush
	bursts          mode = "bursts"       // no faults; partitions idle between bursts of writes
	lostTails       mode = "lost-tails"   // disks come back shortened, rolled back or without metadata, and clocks wrong
	layoutChanges   mode = "layout"       // racks; brokers are cordoned, drained and replaced
	fullDisks       mode = "full"         // disks are full for a long time; no other faults
	compaction      mode = "compaction"   // a compacted topic; long absences, moves and rolled-back disks
	autopilot       mode = "autopilot"    // the controller heals and balances; long absences and growing partitions
	demotions       mode = "demotions"    // brokers with slow disks are demoted and promoted
)

// simulate runs one seed, and returns the invariant violation or "".
func simulate(t *testing.T, seed uint64, m mode, tracing bool) (w *world, failure string) {
	cryptotest.SetGlobalRandom(t, seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	l := limits{
		brokers: 3 + rng.IntN(2), partitions: 1 + rng.IntN(3), minISR: 1 + rng.IntN(2),
		lag: time.Duration(1+rng.IntN(5)) * time.Second, session: time.Duration(1+rng.IntN(3)) * time.Second,
		faults: 5 + rng.IntN(25), stallOneIn: 1 << (1 + rng.IntN(8)), eagerVoters: rng.IntN(4) > 0,
	}
	for range faults {
		l.weights = append(l.weights, max(0, rng.IntN(14)-3))
	}
	l.weights[rng.IntN(len(faults))] += 10
	if m == transactions {
		l.stallOneIn *= 16 // a transaction has many steps, and would otherwise never finish
	}
	l.replicas = 3
	switch m {
	case adminOperations:
		l.brokers++
	case layoutChanges:
		l.brokers, l.partitions, l.racks = l.brokers+2, l.partitions+2, 2+rng.IntN(3)
	case autopilot:
		l.brokers, l.partitions, l.racks, l.faults = l.brokers+2, l.partitions+3, 1+rng.IntN(4), 5+l.faults/2
	case compaction:
		l.brokers, l.partitions, l.faults = 4, 1+rng.IntN(2), 3+l.faults/3
	case lostTails:
		l.brokers += rng.IntN(2)
	case corruption:
		l.replicas -= rng.IntN(3) / 2
	}
	w = newWorld(rng, l)
	w.mode = m
	w.tracing = tracing
	w.tracef("%+v", w.limits)
	defer func() {
		for _, n := range w.nodes {
			if n.p != nil {
				n.p.close()
			}
		}
		x := recover()
		if x == (beyondTolerance{}) {
			w.cover(intolerable, true)
		} else if failure = string(asViolation(x)); failure != "" {
			w.tracef("%s", failure)
		}
	}()
	if m == transactions {
		w.txns = newTxnWorkload(w)
	}
	w.faultsOff = m == bursts || m == fullDisks
	w.bootstrap()
	if m == autopilot {
		w.fleet = newFleet(w)
		w.watchBrokers(w.newest)
	}
	if m == bursts {
		for range 5 {
			w.burst()
		}
		return w, ""
	}
	if m == fullDisks {
		for range 3 {
			w.fillSome()
		}
		w.heal()
		return w, ""
	}
	if m != transactions {
		w.clients()
	} else {
		for _, c := range w.txns.clients {
			c.work()
		}
		for n := range 2 {
			(&committer{w: w, group: fmt.Sprint("group ", n)}).work()
		}
	}
	if m == adminOperations || m == layoutChanges {
		w.ensureTopic()
	}
	for range w.limits.faults {
		w.run(w.between(10*time.Millisecond, 3*time.Second), nil)
		w.injectFault()
		if m == corruption && w.chance(2) {
			w.corrupt()
		}
		if m == corruption && w.chance(3) {
			w.fillDisk()
		}
		if (m == lostTails || m == compaction) && w.chance(2) {
			w.loseTail()
		}
		if m == compaction && w.chance(3) {
			w.absence()
		}
		if m == lostTails && w.chance(6) {
			w.skewClock()
		}
		if n := w.nodes[w.rng.IntN(len(w.nodes))]; m == lostTails && w.chance(4) && !w.noKills && len(w.cut) == 0 && w.healthy() {
			w.loseMetadata(n)
		}
		if m == layoutChanges {
			w.changeLayout()
		}
		if m == autopilot {
			w.stressAutopilot()
		}
		if m == demotions {
			w.changeDemotion()
		}
		if m == pipelining {
			w.overtake()
		}
		if m == adminOperations {
			w.adminOperation()
		}
		if m == forcedQuorum && w.chance(8) {
			w.loseQuorum()
		}
	}
	if m == demotions {
		stop := w.endDemotions()
		w.heal()
		w.sleep(2 * time.Second) // for a broker that is still demoted, but that the ISRs need
		stop()
		w.demoteUnderLoad()
	} else {
		w.heal()
	}
	if m == layoutChanges {
		w.finishLayout()
	}
	if m == autopilot {
		w.finishAutopilot()
	}
	if m == transactions {
		w.expect(40*time.Second, "V32, V34", w.unfinishedTxns)
		w.checkTxns()
	}
	return w, ""
}

// clients produces continuously until the cluster heals.
func (w *world) clients() {
	if !w.faultsOff {
		w.produce(int32(w.rng.IntN(w.limits.partitions)), !w.chance(5), func(bool) {})
		w.after(w.between(time.Millisecond, 150*time.Millisecond), nil, w.clients)
	}
}

// heal ends all faults, and checks that the cluster recovers.
func (w *world) heal() {
	w.tracef("all faults end")
	w.faultsOff = true
	clear(w.cut)
	w.reopenDamaged()
	for _, n := range w.nodes {
		n.slow, n.journal.fail, n.full, n.reportedFull = 0, 0, false, false
		if n.p != nil && (n.p.shuttingDown || n.diskFailed) {
			n.p.stop("shutdown or disk failure in progress")
		}
		if n.p == nil {
			n.start()
		}
	}
	if w.mode == corruption {
		w.after(20*time.Second, nil, w.manualRepair)
	}
	w.expect(3*time.Minute, "V30, V31, V34", w.unsettled) // a flapping broker is held, and repairs back off
	for index := range int32(w.limits.partitions) {
		var asked *process
		acked := false
		w.expect(10*time.Second, "V33: a new record is acknowledged", func() string {
			if acked {
				return ""
			}
			if asked == nil || asked.stopped { // retry after a leader change or a crash of the leader
				asked = w.produce(index, true, func(ok bool) { asked, acked = nil, ok })
			}
			return fmt.Sprintf("partition %d", index)
		})
	}
	w.expect(10*time.Second, "V31, V34", w.unsettled)
}

// defaultSeeds is the number of seeds unless a flag asks for new ones. They are fixed, except in a nightly run, so that
// a change does not fail on an unrelated bug.
var defaultSeeds = testenv.Size(120, 7000)

// seedDivisors reduce the number of seeds for modes that are slower or have less to find.
var seedDivisors = map[mode]int{plain: 1, transactions: 5, corruption: 2, adminOperations: 2, forcedQuorum: 5,
	pipelining: 2, bursts: 20, fullDisks: 15, lostTails: 1, layoutChanges: 6, compaction: 4, autopilot: 30, demotions: 6}

// TestSeeds simulates producers under the common faults.
func TestSeeds(t *testing.T) { seeds(t, plain) }

// TestTransactions adds transactional producers and offset commits.
func TestTransactions(t *testing.T) { seeds(t, transactions) }

// TestCorruption adds corrupt replicas and full disks.
func TestCorruption(t *testing.T) { seeds(t, corruption) }

// TestAdminOperations adds record deletion, topic re-creation and unregistration.
func TestAdminOperations(t *testing.T) { seeds(t, adminOperations) }

// TestForceQuorum adds forced quorums.
func TestForceQuorum(t *testing.T) { seeds(t, forcedQuorum) }

func seeds(t *testing.T, m mode) {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // the live heap is small, and nearly all allocations are short-lived
	first, count := uint64(time.Now().UnixNano()), *seedsFlag
	if count == 0 && *forFlag == 0 {
		first, count = testenv.Seed(0), defaultSeeds
	}
	count = (count + seedDivisors[m] - 1) / seedDivisors[m]
	if *seedFlag != 0 {
		w, failure := simulate(t, *seedFlag, m, true)
		t.Logf("%s", strings.Join(w.trace, "\n"))
		if failure != "" {
			t.Error(failure)
		}
		return
	}
	began, n, steps, acked, ended, commits := time.Now(), 0, 0, 0, 0, 0
	covered := map[schedule]int{}
	for ; n < count || count == 0 && time.Since(began) < *forFlag; n++ {
		seed := first + uint64(n)
		w, failure := simulate(t, seed, m, false)
		if steps += w.steps; failure != "" {
			t.Fatalf("%s, after %d seeds that passed\nrepeat: go test ./broker/sim -count=1 -v -run '^%s$' -sim.seed=%d",
				failure, n, t.Name(), seed)
		}
		for _, x := range w.oracles {
			acked += x.acked
		}
		for s, times := range w.covered {
			covered[s] += times
		}
		if w.txns != nil {
			ended, commits = ended+len(w.txns.outcomes), commits+w.txns.commits
		}
	}
	for _, s := range schedules[m] {
		if t.Logf("%d times: %s", covered[s], s); covered[s] == 0 {
			t.Errorf("no seed reached this schedule: %s", s)
		}
	}
	if t.Logf("%d times: %s", covered[intolerable], intolerable); covered[intolerable] > 2+n/5 {
		t.Errorf("too many of %d seeds end early to prove much", n)
	}
	t.Logf("%d seeds from %d on, %d steps, %d acknowledged batches, %d transactions, %d offset commits, %v", n, first,
		steps, acked, ended, commits, time.Since(began))
}

//go:embed testdata/seeds.txt
var regressionSeeds string

// TestRegressionSeeds runs the seeds that once found a bug.
func TestRegressionSeeds(t *testing.T) {
	for line := range strings.Lines(regressionSeeds) {
		number, what, _ := strings.Cut(strings.TrimSpace(line), " ")
		m, seedText, ok := strings.Cut(number, ":")
		if !ok {
			m, seedText = "", number
		}
		seed, err := strconv.ParseUint(seedText, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		if _, failure := simulate(t, seed, mode(m), false); failure != "" {
			t.Errorf("seed %d (%s): %s", seed, what, failure)
		}
	}
}

// TestDeterminism checks that a seed produces the same trace on each run.
func TestDeterminism(t *testing.T) {
	sum := func(seed uint64, m mode) uint64 {
		w, failure := simulate(t, seed, m, true)
		h := fnv.New64a()
		fmt.Fprint(h, w.trace, failure, w.steps)
		return h.Sum64()
	}
	for seed := range uint64(3) {
		for _, m := range []mode{plain, transactions, corruption, adminOperations, forcedQuorum, pipelining, bursts, fullDisks,
			lostTails, layoutChanges, compaction, autopilot, demotions} {
			if a, b := sum(seed, m), sum(seed, m); a != b {
				t.Errorf("two runs of seed %d differ (%s)", seed, m)
			}
		}
	}
}
