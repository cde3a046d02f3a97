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
	seedFlag  = flag.Uint64("sim.seed", 0, "play this seed only, and tell all that happens")
	seedsFlag = flag.Int("sim.seeds", 0, "play so many new seeds")
	forFlag   = flag.Duration("sim.for", 0, "play new seeds for so long")
)

// game is what a seed is played with, beside the faults that all have.
type game string

const (
	plain        game = ""
	transactions game = "transactions" // clients write in them
	damage       game = "damage"       // disks lose records, or have no room for more
	changes      game = "changes"      // people delete records and topics, and brokers come and go
	survival     game = "survival"     // one decides alone, and the others come back
	pipelining   game = "pipelining"   // leaders fail while followers are ahead of their flush
	bursts       game = "bursts"       // no faults; partitions idle between bursts of writes
	fullDisks    game = "full"         // disks are full for a long time, and nothing else goes wrong
)

// play plays a seed to its end. It gives what did not hold; "": all did.
func play(t *testing.T, seed uint64, with game, loud bool) (w *world, wrong string) {
	cryptotest.SetGlobalRandom(t, seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	l := limits{
		brokers: 3 + rng.IntN(2), partitions: 1 + rng.IntN(3), minISR: 1 + rng.IntN(2),
		lag: time.Duration(1+rng.IntN(5)) * time.Second, session: time.Duration(1+rng.IntN(3)) * time.Second, faults: 5 + rng.IntN(25), late: 1 << (1 + rng.IntN(8)),
	}
	for range faults {
		l.odds = append(l.odds, max(0, rng.IntN(14)-3))
	}
	l.odds[rng.IntN(len(faults))] += 10
	if with == transactions {
		l.late *= 16 // each has many steps, and nothing would ever be decided
	}
	l.replicas = 3
	switch with {
	case changes:
		l.brokers++
	case damage:
		l.replicas -= rng.IntN(3) / 2
	}
	w = newWorld(rng, l)
	w.with = with
	w.loud = loud
	w.say("%+v", w.limits)
	defer func() {
		for _, n := range w.nodes {
			if n.p != nil {
				n.p.close()
			}
		}
		if wrong = string(asViolation(recover())); wrong != "" {
			w.say("%s", wrong)
		}
	}()
	if with == transactions {
		w.deals = newDeals(w)
	}
	w.calm = with == bursts || with == fullDisks
	w.found()
	if with == bursts {
		for range 5 {
			w.burst()
		}
		return w, ""
	}
	if with == fullDisks {
		for range 3 {
			w.fillSome()
		}
		w.heal()
		return w, ""
	}
	if with != transactions {
		w.clients()
	} else {
		for _, c := range w.deals.clients {
			c.work()
		}
		for n := range 2 {
			(&committer{w: w, group: fmt.Sprint("group ", n)}).work()
		}
	}
	if with == changes {
		w.again()
	}
	for range w.limits.faults {
		w.run(w.between(10*time.Millisecond, 3*time.Second), nil)
		w.fault()
		if with == damage && w.chance(2) {
			w.damage()
		}
		if with == damage && w.chance(3) {
			w.fill()
		}
		if with == pipelining {
			w.overtake()
		}
		if with == changes {
			w.change()
		}
		if with == survival && w.chance(8) {
			w.outlive()
		}
	}
	w.heal()
	if with == transactions {
		w.expect(40*time.Second, "V32, V34", w.undecided)
		w.judge()
	}
	return w, ""
}

// clients write all the time.
func (w *world) clients() {
	if !w.calm {
		w.produce(int32(w.rng.IntN(w.limits.partitions)), !w.chance(5), func(bool) {})
		w.after(w.between(time.Millisecond, 150*time.Millisecond), nil, w.clients)
	}
}

// heal ends all faults: soon all must be well.
func (w *world) heal() {
	w.say("all is well from now on")
	w.calm = true
	clear(w.cut)
	for _, n := range w.nodes {
		n.slow, n.journal.fail, n.full, n.reportedFull = 0, 0, false, false
		if n.p != nil && (n.p.leaving || n.dead) {
			n.p.stop("it was about to")
		}
		if n.p == nil {
			n.start()
		}
	}
	if w.with == damage {
		w.after(10*time.Second, nil, w.repair)
	}
	w.expect(40*time.Second, "V30, V31, V34", w.unsettled)
	for index := range int32(w.limits.partitions) {
		var asked *process
		acked := false
		w.expect(10*time.Second, "V33: a new record is acknowledged", func() string {
			if acked {
				return ""
			}
			if asked == nil || asked.over { // it may be told that the leader is another one by now, or hear nothing from one that has ended
				asked = w.produce(index, true, func(ok bool) { asked, acked = nil, ok })
			}
			return fmt.Sprintf("partition %d", index)
		})
	}
	w.expect(10*time.Second, "V31, V34", w.unsettled)
}

// known is how many seeds are played unless a flag asks for new ones. They are the same each time, except in a nightly
// run, since a change must not fail for what it has not done.
var known = testenv.Size(350, 7000)

// shares say how many times fewer seeds are played with something than with nothing: each takes longer, or has less to find.
var shares = map[game]int{plain: 1, transactions: 5, damage: 2, changes: 2, survival: 5, pipelining: 2, bursts: 20, fullDisks: 15}

// TestSeeds plays seeds, new ones if it is asked to.
func TestSeeds(t *testing.T) { seeds(t, plain) }

// TestTransactions plays seeds with clients that write in transactions.
func TestTransactions(t *testing.T) { seeds(t, transactions) }

// TestDamage plays seeds in which copies are damaged, and made anew, and disks are full.
func TestDamage(t *testing.T) { seeds(t, damage) }

// TestChanges plays seeds in which people change the cluster.
func TestChanges(t *testing.T) { seeds(t, changes) }

// TestSurvival plays seeds in which one broker decides alone.
func TestSurvival(t *testing.T) { seeds(t, survival) }

func seeds(t *testing.T, with game) {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // a world is small, and nearly all that it makes is gone at once
	first, count := uint64(time.Now().UnixNano()), *seedsFlag
	if count == 0 && *forFlag == 0 {
		first, count = testenv.Seed(0), known
	}
	count = (count + shares[with] - 1) / shares[with]
	if *seedFlag != 0 {
		w, wrong := play(t, *seedFlag, with, true)
		t.Logf("%s", strings.Join(w.log, "\n"))
		if wrong != "" {
			t.Error(wrong)
		}
		return
	}
	began, n, steps, acked, ended, commits := time.Now(), 0, 0, 0, 0, 0
	played := map[schedule]int{}
	for ; n < count || count == 0 && time.Since(began) < *forFlag; n++ {
		seed := first + uint64(n)
		w, wrong := play(t, seed, with, false)
		if steps += w.steps; wrong != "" {
			t.Fatalf("%s, after %d seeds that passed\nrepeat: go test ./broker/sim -count=1 -v -run '^%s$' -sim.seed=%d", wrong, n, t.Name(), seed)
		}
		for _, x := range w.truth {
			acked += x.acked
		}
		for s, times := range w.played {
			played[s] += times
		}
		if w.deals != nil {
			ended, commits = ended+len(w.deals.ends), commits+w.deals.commits
		}
	}
	for _, s := range schedules[with] {
		if t.Logf("%d times: %s", played[s], s); played[s] == 0 {
			t.Errorf("no seed played this schedule: %s", s)
		}
	}
	t.Logf("%d seeds from %d on, %d steps, %d acknowledged batches, %d transactions, %d commits of offsets, %v", n, first, steps, acked, ended, commits, time.Since(began))
}

//go:embed testdata/seeds.txt
var found string

// TestFoundSeeds plays the seeds that have found something.
func TestFoundSeeds(t *testing.T) {
	for line := range strings.Lines(found) {
		number, what, _ := strings.Cut(strings.TrimSpace(line), " ")
		with, seedText, ok := strings.Cut(number, ":")
		if !ok {
			with, seedText = "", number
		}
		seed, err := strconv.ParseUint(seedText, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		if _, wrong := play(t, seed, game(with), false); wrong != "" {
			t.Errorf("seed %d (%s): %s", seed, what, wrong)
		}
	}
}

// TestRepeats: a seed gives the same steps each time.
func TestRepeats(t *testing.T) {
	sum := func(seed uint64, with game) uint64 {
		w, wrong := play(t, seed, with, true)
		h := fnv.New64a()
		fmt.Fprint(h, w.log, wrong, w.steps)
		return h.Sum64()
	}
	for seed := range uint64(6) {
		for _, with := range []game{plain, transactions, damage, changes, survival, pipelining, bursts, fullDisks} {
			if a, b := sum(seed, with), sum(seed, with); a != b {
				t.Errorf("seed %d was played twice, and went another way (%s)", seed, with)
			}
		}
	}
}
