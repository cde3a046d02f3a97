package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
)

// TestAutopilot runs decisions.Autopilot while brokers are lost for long times and partitions grow, besides the common faults.
func TestAutopilot(t *testing.T) { seeds(t, 25, &autopilot) }

const (
	autopilotDelay = 6 * time.Second
	gib            = int64(1) << 30

	brokerHealed   schedule = "the autopilot replaces a dead broker's replica"
	moveRedirected schedule = "the autopilot changes a reassignment whose target is dead"
	rebalanced     schedule = "the autopilot balances"
	rollingQuiet   schedule = "a rolling restart passes"
)

// fleet is what the autopilot's simulation adds to the world. The sizes are fictional: the logs stay small.
type fleet struct {
	mode   decisions.AutopilotMode
	disks  []int64                 // by broker
	sizes  []int64                 // by partition
	served map[int32]time.Duration // when each broker was last unfenced for a while
	moves  int
}

func newFleet(w *world) *fleet {
	f := &fleet{mode: decisions.AutopilotAll, served: map[int32]time.Duration{}}
	for range w.nodes {
		f.disks = append(f.disks, gib*int64(10+w.rng.IntN(25)))
	}
	for range max(w.limits.partitions, 2) { // the topic of the transactions has two
		f.sizes = append(f.sizes, gib*int64(1+w.rng.IntN(4)))
	}
	return f
}

func (f *fleet) settings() decisions.AutopilotSettings {
	if f == nil {
		return decisions.AutopilotSettings{Mode: decisions.AutopilotOff}
	}
	return decisions.AutopilotSettings{Mode: f.mode, Delay: autopilotDelay}
}

// watchBrokers samples which brokers are unfenced. It counts only those that were for a second, which no controller misses.
func (w *world) watchBrokers(before *meta.Image) {
	i := w.newest
	for id, b := range i.Registered {
		if !b.Fenced && b == before.Registered[id] {
			w.fleet.served[id] = w.now - time.Second
		}
	}
	w.after(time.Second, nil, func() { w.watchBrokers(i) })
}

// pilotShell is the shell around decisions.Autopilot, and a part of a process.
type pilotShell struct {
	pilot     decisions.Autopilot
	pilotTerm uint64
	piloting  bool // a plan awaits its commit
}

// runAutopilot is one iteration of the autopilot's loop. The cluster changes between a plan and its commit.
func (p *process) runAutopilot() {
	w, state := p.w, p.core.State()
	if w.fleet == nil || !state.Leads || p.piloting {
		return
	}
	if state.Term != p.pilotTerm {
		p.pilot, p.pilotTerm = decisions.Autopilot{}, state.Term
	}
	o := decisions.Observation{Image: p.store.Image(), Now: p.monotonic(), Disks: w.disks(p)}
	p.reports.SetDisks(o.Disks)
	if !p.pilot.Observe(p.policy(), o) {
		return
	}
	plan := p.pilot.Plan(p.policy(), o)
	if plan.Empty() {
		return
	}
	p.piloting = true
	w.after(w.between(0, 500*time.Millisecond), p, func() {
		p.decide(decision{func(i *meta.Image) ([]meta.Change, error) {
			changes, started := plan.Commit(w.policy(), i)
			w.checkMoves(o.Image, i, changes, started)
			return changes, nil
		}, func(error) { p.piloting = false }})
	})
}

// disks returns the reports of the brokers that the controller can reach.
func (w *world) disks(controller *process) map[int32]decisions.Disk {
	all := map[int32]decisions.Disk{}
	for _, n := range w.nodes {
		if n.p == nil || n.p.paused > w.now || !w.connected(controller.n, n) {
			continue
		}
		d := decisions.Disk{Total: w.fleet.disks[n.id-1], Sizes: map[decisions.Partition]int64{}}
		for at := range n.p.replicas {
			d.Sizes[at], d.Used = w.fleet.sizes[at.Index], d.Used+w.fleet.sizes[at.Index]
		}
		all[n.id] = d
	}
	return all
}

// checkMoves checks A1 to A5 for a plan that was made in one image, and is committed in another.
func (w *world) checkMoves(planned, i *meta.Image, changes []meta.Change, started []decisions.Move) {
	if len(started) == 0 {
		return
	}
	after, err := i.With(i.Index()+1, changes...)
	if err != nil || w.fleet.mode == decisions.AutopilotOff {
		w.failf("V51: the autopilot commits %+v in mode %s: %v", started, w.fleet.mode, err)
	}
	isDown := func(id int32) bool { return i.Registered[id].Fenced || i.Registered[id].ShuttingDown }
	holders, down := 0, 0
	for _, n := range w.nodes {
		if planned.ReplicasOn(n.id) > 0 {
			if holders++; isDown(n.id) {
				down++
			}
		}
	}
	if 2*down >= holders {
		w.failf("V54 (A4): %+v start while %d of %d brokers are down", started, down, holders)
	}
	racks := placement.RacksOf(w.policy().Brokers(i))
	for _, m := range started {
		was, at := i.ByID.Get(m.Topic).Replicas[m.Index], after.ByID.Get(m.Topic).Replicas[m.Index]
		from, to := target(was), target(at)
		w.tracef("the autopilot moves partition %d from %v to %v: %s", m.Index, from, to, m.Reason)
		leaving := slices.DeleteFunc(slices.Clone(from), func(id int32) bool { return slices.Contains(to, id) })
		heals, redirects := slices.ContainsFunc(leaving, isDown), len(was.Adding)+len(was.Removing) > 0
		dropped := slices.ContainsFunc(was.Brokers, func(id int32) bool {
			return !slices.Contains(at.Brokers, id) && !slices.Contains(was.Adding, id)
		})
		early := slices.ContainsFunc(leaving, func(id int32) bool {
			return isDown(id) && i.Index() == w.newest.Index() && w.now-w.fleet.served[id] < autopilotDelay
		})
		switch {
		case len(to) != len(from) || racks.Used(to) < racks.Used(from):
			w.failf("V51 (A1): %+v follows %+v", at, was)
		case was.Leader == meta.NoBroker:
			w.failf("V52 (A2): %+v follows %+v", at, was)
		case dropped && slices.ContainsFunc(to, func(id int32) bool { return !slices.Contains(at.ISR, id) }):
			w.failf("V53 (A3): %+v follows %+v", at, was)
		case early || redirects && !heals:
			w.failf("V55 (A5): %+v follows %+v; the brokers last served at %v", at, was, w.fleet.served)
		}
		if len(at.Adding) > 0 && !w.faultsOff && w.chance(4) { // the receiver dies during the move
			w.after(w.between(0, 10*time.Millisecond), nil, func() { w.lose(w.nodes[at.Adding[0]-1], 2*autopilotDelay) })
		}
		w.fleet.moves++
		w.cover(brokerHealed, heals)
		w.cover(moveRedirected, redirects)
		w.cover(rebalanced, !heals)
	}
}

// stressAutopilot starts a random condition that outlasts the delay.
func (w *world) stressAutopilot() {
	f, long := w.fleet, autopilotDelay+w.between(0, 3*autopilotDelay)
	switch w.rng.IntN(8) {
	case 0, 1:
		w.lose(w.nodes[w.rng.IntN(len(w.nodes))], long)
	case 2: // the quorum survives the loss of up to half of the brokers
		p := w.controller()
		for _, n := range w.nodes {
			if p != nil && n.p != nil && !slices.Contains(p.core.State().Voters, n.p.self) {
				w.lose(n, long)
			}
		}
	case 3:
		f.sizes[w.rng.IntN(len(f.sizes))] = gib * int64(1+w.rng.IntN(6))
	case 4:
		f.mode = []decisions.AutopilotMode{decisions.AutopilotAll, decisions.AutopilotAll, decisions.AutopilotHeal, decisions.AutopilotOff}[w.rng.IntN(4)]
	case 5:
		w.sleep(autopilotDelay)
	}
}

// lose kills a broker, and keeps it down for a while.
func (w *world) lose(n *node, d time.Duration) {
	if w.noKills || w.faultsOff || n.keepDown {
		return
	}
	w.tracef("broker %d is lost for %v", n.id, d)
	n.keepDown = true
	w.kill(n, 0)
	w.after(d, nil, func() {
		if !w.faultsOff && !w.forcing {
			n.keepDown = false
			w.restartAfter(n, 0)
		}
	})
}

// finishAutopilot checks V56 and V57 in a healed cluster.
func (w *world) finishAutopilot() {
	w.fleet.mode = decisions.AutopilotAll
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	n.keepDown = true
	n.p.stop("lost")
	w.sleep(autopilotDelay + 2*w.limits.session)
	w.expect(10*autopilotDelay, "V57: a dead broker's replicas are replaced", func() string {
		p := w.controller()
		if p == nil || w.hosts(n) && (p.pilot.Status().State != decisions.Blocked || w.canReplace(n)) {
			return fmt.Sprintf("broker %d has a replica", n.id)
		}
		return ""
	})
	n.keepDown = false
	n.start()
	w.awaitNoMoves()
	if w.chance(3) {
		w.crowdDisks()
		w.awaitNoMoves()
		return
	}

	replicas := 0
	for _, n := range w.nodes {
		replicas += w.newest.ReplicasOn(n.id)
	}
	short := func(n *node) bool {
		return 3*w.newest.ReplicasOn(n.id)*len(w.nodes) < 2*replicas
	}
	if slices.ContainsFunc(w.nodes, short) { // a restart would start its episode of filling again
		return
	}
	moves := w.fleet.moves
	for _, n := range w.nodes {
		n.p.stop("rolling restart")
		w.sleep(autopilotDelay / 3)
		n.start()
		w.expect(time.Minute, "V30, V31", w.unsettled)
	}
	if w.sleep(2 * autopilotDelay); w.fleet.moves > moves {
		w.failf("V57: a rolling restart has moved %d partitions", w.fleet.moves-moves)
	}
	w.cover(rollingQuiet, true)
}

// crowdDisks shrinks the disks until one is full, and any other would be with one more replica.
func (w *world) crowdDisks() {
	full := w.newest.ByID.Get(w.topic).Replicas[0].Leader
	for id, d := range w.disks(w.nodes[0].p) {
		if w.fleet.disks[id-1] = max(d.Used/84*100, gib); id == full {
			w.fleet.disks[id-1] = d.Used
		}
	}
}

// canReplace reports whether one of a broker's replicas has an obvious place: in the same rack, with room to spare.
func (w *world) canReplace(dead *node) bool {
	disks := w.disks(w.controller())
	for index, at := range w.newest.ByID.Get(w.topic).Replicas {
		for _, n := range w.nodes {
			if d := disks[n.id]; slices.Contains(at.Brokers, dead.id) && !slices.Contains(at.Brokers, n.id) && n.rack == dead.rack &&
				d.Used+w.fleet.sizes[index] < d.Total*3/4 && w.holders() > 2 {
				return true
			}
		}
	}
	return false
}

func (w *world) holders() int {
	return len(slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return !w.hosts(n) }))
}

// awaitNoMoves checks A6.
func (w *world) awaitNoMoves() {
	moves, since := w.fleet.moves, w.now
	w.expect(30*autopilotDelay, "V56 (A6): the moves end", func() string {
		if w.fleet.moves != moves {
			moves, since = w.fleet.moves, w.now
		}
		if w.now-since < 3*autopilotDelay {
			return fmt.Sprint(moves, " moves")
		}
		return w.unsettled()
	})
}
