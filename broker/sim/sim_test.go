package sim

import (
	"cmp"
	"flag"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/tools/testenv"
)

var (
	seedFlag  = flag.Uint64("sim.seed", 0, "run this seed only, and print its trace")
	seedsFlag = flag.Int("sim.seeds", 0, "number of new seeds to run")
	forFlag   = flag.Duration("sim.for", 0, "run new seeds for this long")

	continueFlag = flag.Bool("sim.continue", false, "report all seeds that fail, not only the first")
)

// simulate runs one seed, and returns the invariant violation or "".
func simulate(t *testing.T, seed uint64, tracing bool, focus ...*feature) (w *world, failure string) {
	cryptotest.SetGlobalRandom(t, seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	w = newWorld(rng, drawLimits(rng, focus...))
	w.tracing = tracing
	w.tracef("%+v with %v", w.limits, w.limits.features)
	defer func() {
		for _, n := range w.nodes {
			if n.p != nil {
				n.p.close()
			}
		}
		if x := recover(); x != (beyondTolerance{}) {
			failure = string(asViolation(x))
			w.tracef("%s", failure)
		}
	}()
	w.begin()
	for range w.limits.faults {
		w.run(w.between(10*time.Millisecond, 3*time.Second), nil)
		w.injectFault()
		for _, f := range w.limits.features {
			if f.inject != nil {
				f.inject(w)
			}
		}
	}
	w.heal()
	if w.txns != nil {
		w.expect(40*time.Second, "V32, V34", w.unfinishedTxns)
		w.checkTxns()
	}
	w.finish(focus)
	return w, ""
}

// begin creates the cluster, and starts its clients.
func (w *world) begin() {
	if w.limits.has(&transactions) {
		w.txns = newTxnWorkload(w)
	}
	w.bootstrap()
	if w.limits.has(&autopilot) {
		w.fleet = newFleet(w)
		w.watchReplicas()
	}
	w.clients()
	if w.txns != nil {
		for _, c := range w.txns.clients {
			c.work()
		}
		for n := range 2 {
			(&committer{w: w, group: fmt.Sprint("group ", n)}).work()
		}
	}
	if w.limits.has(&adminOperations) || w.limits.has(&layoutChanges) {
		w.ensureTopic()
	}
}

// clients produces continuously until the cluster heals.
func (w *world) clients() {
	if some := w.limits.partitionsWith(plainRecords, keyedRecords); !w.faultsOff && len(some) > 0 {
		w.produce(some[w.rng.IntN(len(some))], !w.chance(5), func(bool) {})
		w.after(w.between(time.Millisecond, 150*time.Millisecond), nil, w.clients)
	}
}

// heal ends all faults, and checks that the cluster converges.
func (w *world) heal() {
	w.tracef("all faults end")
	w.faultsOff = true
	clear(w.cut)
	w.reopenDamaged()
	for _, n := range w.nodes {
		n.slow, n.diskPaused, n.journal.fail, n.full, n.keepDown = 0, 0, 0, false, false
		if n.p != nil && (n.p.shuttingDown || n.diskFailed) {
			n.p.stop("shutdown or disk failure in progress")
		}
		if n.p == nil {
			n.start()
		}
	}
	if w.fleet != nil {
		w.fleet.mode = decisions.AutopilotOff // its moves continue
	}
	defer w.operate()()
	w.expect(4*time.Minute, "V30, V31, V34", w.unsettled) // a flapping broker is held, and repairs back off
	for index := range int32(w.limits.partitions) {
		w.expectAck(index, "V33: a new record is acknowledged")
	}
	w.expect(5*time.Minute, "V31, V34, V63", func() string { return cmp.Or(w.unsettled(), w.pendingCopies()) })
}

// expectAck writes to a partition until a record is acknowledged.
func (w *world) expectAck(index int32, what string) {
	var asked *process
	acked := false
	w.expect(20*time.Second, what, func() string {
		if acked {
			return ""
		}
		if asked == nil || asked.stopped { // retry after a leader change or a crash of the leader
			asked = w.produce(index, true, func(ok bool) { asked, acked = nil, ok })
		}
		return fmt.Sprintf("partition %d", index)
	})
}

// operate models an operator, until the returned function is called. The operator ends demotions and cordons at once, and
// later does what the cluster may not do by itself.
func (w *world) operate() (stop func()) {
	stopped, began := false, w.now
	w.operating = true
	var round func()
	round = func() {
		if stopped {
			return
		}
		w.restoreBrokers()
		if age := (w.now - began) / time.Second; age >= 20 && age%10 == 0 {
			w.manualRepair(age >= 100)
			w.acceptLosses()
		}
		w.after(time.Second, nil, round)
	}
	round()
	return func() { stopped, w.operating = true, false }
}

// finish runs the last check of one feature.
func (w *world) finish(focus []*feature) {
	some := slices.DeleteFunc(slices.Clone(focus), func(f *feature) bool { return f.finish == nil })
	if len(some) == 0 || len(focus) > 1 {
		some = slices.DeleteFunc(slices.Clone(w.limits.features), func(f *feature) bool { return f.finish == nil || !w.chance(f.rarely) })
	}
	if len(some) > 0 && w.covered[intolerable] == 0 {
		w.sleep(8 * time.Second) // for the operator's requests that are still on their way
		w.heal()
		some[w.rng.IntN(len(some))].finish(w)
	}
}

// defaultSeeds is the number of seeds of TestSeeds unless a flag asks for new ones. They are fixed, except in a nightly run,
// so that a change does not fail on an unrelated bug.
var defaultSeeds = testenv.Sample(48, 20_000)

// TestSeeds combines all features. The other tests concentrate on some, and so reach their rare schedules sooner.
func TestSeeds(t *testing.T) { seeds(t, 1) }

// TestTransactions has transactional producers and offset commits.
func TestTransactions(t *testing.T) { seeds(t, 6, &transactions) }

// TestCorruption has corrupt replicas.
func TestCorruption(t *testing.T) { seeds(t, 3, &corruption) }

// TestHealing has the autopilot, which must not delete what a rolled-back disk has lost.
func TestHealing(t *testing.T) { seeds(t, 10, &lostTails, &autopilot) }

// TestAdminOperations has record deletion, topic re-creation and unregistration.
func TestAdminOperations(t *testing.T) { seeds(t, 4, &adminOperations) }

// TestForceQuorum has forced quorums.
func TestForceQuorum(t *testing.T) { seeds(t, 8, &forcedQuorum) }

// maxSeedsForCoverage is how many seeds a feature's test may run to reach its schedules.
const maxSeedsForCoverage = 1000

// seeds runs a fraction of the seeds.
func seeds(t *testing.T, divisor int, focus ...*feature) {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // the live heap is small, and nearly all allocations are short-lived
	first, count := uint64(time.Now().UnixNano()), *seedsFlag
	if count == 0 && *forFlag == 0 {
		first, count = testenv.Seed(0), defaultSeeds
	}
	count = (count + divisor - 1) / divisor
	if *seedFlag != 0 {
		w, failure := simulate(t, *seedFlag, true, focus...)
		t.Logf("%s", strings.Join(w.trace, "\n"))
		if failure != "" {
			t.Error(failure)
		}
		return
	}
	began, n, steps, acked, ended, commits, lossy := time.Now(), 0, 0, 0, 0, 0, 0
	covered := map[schedule]int{}
	unreached := func() []schedule {
		if len(focus) != 1 || testenv.Short() { // A rare schedule can take hundreds of seeds.
			return nil
		}
		return slices.DeleteFunc(slices.Clone(focus[0].schedules), func(s schedule) bool { return covered[s] > 0 })
	}
	for ; n < count || time.Since(began) < *forFlag || (n < maxSeedsForCoverage && len(unreached()) > 0); n++ {
		seed := first + uint64(n)
		w, failure := simulate(t, seed, false, focus...)
		steps += w.steps
		if failure != "" {
			t.Errorf("%s, with %v, after %d seeds\nrepeat: go test ./broker/sim -count=1 -v -run '^%s$' -sim.seed=%d",
				failure, w.limits.features, n, t.Name(), seed)
			if !*continueFlag {
				return
			}
		}
		for _, x := range w.oracles {
			acked += x.acked
		}
		for s, times := range w.covered {
			covered[s] += times
		}
		lossy += min(w.covered[intolerable], 1)
		if w.txns != nil {
			ended, commits = ended+len(w.txns.outcomes), commits+w.txns.commits
		}
	}
	for _, s := range slices.Sorted(maps.Keys(covered)) {
		t.Logf("%d times: %s", covered[s], s)
	}
	for _, s := range unreached() {
		t.Errorf("no seed reached this schedule: %s", s)
	}
	if lossy > 2+n/5 {
		t.Errorf("too many of %d seeds are beyond the fault tolerance to prove much", n)
	}
	t.Logf("%d seeds from %d on, %d of them beyond the fault tolerance; %d steps, %d acknowledged batches, %d transactions, "+
		"%d offset commits, %v", n, first, lossy, steps, acked, ended, commits, time.Since(began))
}

// TestDeterminism checks that a seed produces the same trace on each run.
func TestDeterminism(t *testing.T) {
	testenv.Slow(t)
	sum := func(seed uint64, f *feature) uint64 {
		w, failure := simulate(t, seed, true, f)
		h := fnv.New64a()
		fmt.Fprint(h, w.trace, failure, w.steps)
		return h.Sum64()
	}
	for seed, f := range features {
		if a, b := sum(uint64(seed), f), sum(uint64(seed), f); a != b {
			t.Errorf("two runs of seed %d with %s differ", seed, f)
		}
	}
}
