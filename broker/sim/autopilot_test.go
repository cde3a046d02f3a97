package sim

import (
	"fmt"
	"maps"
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

	brokerHealed   schedule = "the autopilot replaces a replica that is out of sync"
	moveRedirected schedule = "the autopilot changes a reassignment whose target is dead"
	rebalanced     schedule = "the autopilot balances"
	pinnedHealed   schedule = "the autopilot heals a pinned topic"
	brokerEmptied  schedule = "an administrator empties a broker"
	rollingQuiet   schedule = "a rolling restart passes"
)

// fleet is what the autopilot's simulation adds to the world. The sizes are fictional: the logs stay small.
type fleet struct {
	mode     decisions.AutopilotMode
	disks    []int64                             // by broker
	sizes    []int64                             // by partition
	unsynced map[decisions.Replica]time.Duration // for how long in total each was outside the ISR, or on a demoted broker
	moves    int
}

func newFleet(w *world) *fleet {
	f := &fleet{mode: decisions.AutopilotAll, unsynced: map[decisions.Replica]time.Duration{}}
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

// watchReplicas samples which replicas are out of sync.
func (w *world) watchReplicas() {
	const interval = 100 * time.Millisecond
	for t := range w.newest.Topics.Values() {
		for n, at := range t.Replicas.All() {
			for _, id := range at.Brokers {
				if outOfSync(w.newest, at, id) {
					w.fleet.unsynced[decisions.Replica{Partition: decisions.Partition{Topic: t.ID, Index: int32(n)}, Broker: id}] += interval
				}
			}
		}
	}
	w.after(interval, nil, w.watchReplicas)
}

func outOfSync(i *meta.Image, at meta.Replicas, id int32) bool {
	return !slices.Contains(at.ISR, id) || i.Demoted(id)
}

// pilotShell is the shell around decisions.Autopilot, and a part of a process.
type pilotShell struct {
	pilot     decisions.Autopilot
	pilotTerm uint64
	handover  decisions.Handover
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
		for _, other := range w.reachable(p) {
			p.pilot.Resume(other.handover.At(other.monotonic(), autopilotDelay))
		}
	}
	o := decisions.Observation{Image: p.store.Image(), Now: p.monotonic(), Disks: w.disks(p)}
	p.reports.SetDisks(o.Disks)
	due := p.pilot.Observe(p.policy(), o)
	for _, other := range w.reachable(p) {
		if other.core.State().Term <= state.Term {
			other.handover = decisions.Handover{Clocks: p.pilot.Clocks(), Received: other.monotonic()}
		}
	}
	if !due {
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

// reachable returns the brokers that respond to the controller.
func (w *world) reachable(controller *process) (all []*process) {
	for _, n := range w.nodes {
		if n.p != nil && n.p.paused <= w.now && w.connected(controller.n, n) {
			all = append(all, n.p)
		}
	}
	return all
}

// disks returns the reports of the reachable brokers.
func (w *world) disks(controller *process) map[int32]decisions.Disk {
	all := map[int32]decisions.Disk{}
	for _, p := range w.reachable(controller) {
		d := decisions.Disk{Total: w.fleet.disks[p.n.id-1], Sizes: map[decisions.Partition]int64{}, Ends: map[decisions.Partition]int64{}}
		for at, r := range p.replicas {
			d.Sizes[at], d.Used = w.fleet.sizes[at.Index], d.Used+w.fleet.sizes[at.Index]
			d.Ends[at] = int64(r.log.EndOffset())
		}
		all[p.n.id] = d
	}
	return all
}

// checkMoves checks A1 to A5 and A7 for a plan that was made in one image, and is committed in another.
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
			holders++
			if isDown(n.id) {
				down++
			}
		}
	}
	if 2*down >= holders {
		w.failf("V54 (A4): %+v start while %d of %d brokers are down", started, down, holders)
	}
	racks := placement.RacksOf(w.policy().Brokers(i))
	for _, m := range started {
		was, at := i.ByID.Get(m.Topic).Replicas.At(int(m.Index)), after.ByID.Get(m.Topic).Replicas.At(int(m.Index))
		from, to := target(was), target(at)
		w.tracef("the autopilot moves partition %d from %v to %v: %s", m.Index, from, to, m.Reason)
		leaving := slices.DeleteFunc(slices.Clone(from), func(id int32) bool { return slices.Contains(to, id) })
		// The controller samples the clocks, so it may overestimate them a little.
		overdue := func(id int32) bool {
			return w.fleet.unsynced[decisions.Replica{Partition: m.Partition, Broker: id}] >= autopilotDelay*3/4
		}
		heals := slices.ContainsFunc(leaving, func(id int32) bool { return outOfSync(i, was, id) && overdue(id) })
		redirects, pinned := len(was.Adding)+len(was.Removing) > 0, decisions.Pinned(i.ByID.Get(m.Topic))
		refills := slices.ContainsFunc(to, func(id int32) bool { return i.Emptied(id) && !slices.Contains(from, id) })
		dropped := slices.ContainsFunc(was.Brokers, func(id int32) bool {
			return !slices.Contains(at.Brokers, id) && !slices.Contains(was.Adding, id)
		})
		early := slices.ContainsFunc(leaving, func(id int32) bool { return isDown(id) && !overdue(id) })
		switch {
		case len(to) != len(from) || racks.Used(to) < racks.Used(from):
			w.failf("V51 (A1): %+v follows %+v", at, was)
		case was.Leader == meta.NoBroker:
			w.failf("V52 (A2): %+v follows %+v", at, was)
		case dropped && slices.ContainsFunc(to, func(id int32) bool { return !slices.Contains(at.ISR, id) }):
			w.failf("V53 (A3): %+v follows %+v", at, was)
		case i.Index() < w.newest.Index(): // a deposed controller, whose decision cannot commit
		case early || redirects && !heals:
			w.failf("V55 (A5): %+v follows %+v; the replicas were out of sync for %v", at, was, w.fleet.unsynced)
		case (pinned || refills) && !heals:
			w.failf("V64 (A7): %+v follows %+v; pinned: %v, emptied: %v", at, was, pinned, i.EmptiedBrokers())
		}
		if len(at.Adding) > 0 && !w.faultsOff && w.chance(4) { // the receiver dies during the move
			w.after(w.between(0, 10*time.Millisecond), nil, func() { w.lose(w.nodes[at.Adding[0]-1], 2*autopilotDelay) })
		}
		w.fleet.moves++
		w.cover(brokerHealed, heals)
		w.cover(moveRedirected, redirects)
		w.cover(pinnedHealed, pinned)
		w.cover(rebalanced, !heals)
	}
}

// stressAutopilot starts a random condition that outlasts the delay.
func (w *world) stressAutopilot() {
	f, long := w.fleet, autopilotDelay+w.between(0, 3*autopilotDelay)
	switch w.rng.IntN(11) {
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
	case 6: // a crash loop
		n := w.nodes[w.rng.IntN(len(w.nodes))]
		for k := range 4 {
			w.after(time.Duration(k)*autopilotDelay*4/5, nil, func() { w.lose(n, autopilotDelay*3/5) })
		}
	case 7:
		w.emptyBroker(w.nodes[w.rng.IntN(len(w.nodes))].id)
	case 8, 9:
		w.release(w.chance(2))
	}
}

// assign is an administrator's explicit reassignment of some partitions.
func (w *world) assign(i *meta.Image, targets map[decisions.Partition][]int32) (changes []meta.Change, err error) {
	for _, p := range slices.SortedFunc(maps.Keys(targets), decisions.Partition.Compare) {
		moved, err := w.policy().Reassign(i, i.ByID.Get(p.Topic), p.Index, targets[p])
		if err != nil {
			return nil, err
		}
		changes = append(changes, moved...)
	}
	return append(decisions.RecordRequest(i, targets, true), changes...), nil
}

// emptyBroker moves a broker's replicas of the topic away, as Kafka's tools do: without a cordon.
func (w *world) emptyBroker(id int32) {
	p, order := w.controller(), w.rng.Perm(len(w.nodes))
	if p == nil {
		return
	}
	p.command(func(i *meta.Image) ([]meta.Change, error) {
		t, targets := i.ByID.Get(w.topic), map[decisions.Partition][]int32{}
		if t == nil {
			return nil, nil
		}
		for n, at := range t.Replicas.All() {
			to := slices.Clone(target(at))
			spare := slices.IndexFunc(order, func(x int) bool { return !slices.Contains(to, int32(x+1)) })
			if k := slices.Index(to, id); k >= 0 && spare >= 0 {
				to[k] = int32(order[spare] + 1)
				targets[decisions.Partition{Topic: t.ID, Index: int32(n)}] = to
			}
		}
		w.tracef("admin empties broker %d", id)
		w.cover(brokerEmptied, len(targets) > 0)
		return w.assign(i, targets)
	})
}

// release unpins the topic, and may release the emptied brokers too.
func (w *world) release(brokers bool) {
	p := w.controller()
	if p == nil {
		return
	}
	p.command(func(i *meta.Image) (changes []meta.Change, _ error) {
		w.tracef("admin releases the topic; the brokers too: %v", brokers)
		if t := i.ByID.Get(w.topic); t != nil && decisions.Pinned(t) {
			changes = append(changes, meta.SetTopicSettings(t.ID, meta.WithoutSetting(t.Settings, decisions.BalanceKey)))
		}
		if brokers {
			changes = append(changes, i.SetEmptied(nil)...)
		}
		return changes, nil
	})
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
	if w.chance(2) {
		w.release(w.chance(2))
	}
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
	w.sleep(2 * autopilotDelay)
	if w.fleet.moves > moves {
		w.failf("V57: a rolling restart has moved %d partitions", w.fleet.moves-moves)
	}
	w.cover(rollingQuiet, true)
}

// crowdDisks shrinks the disks until one is full, and any other would be with one more replica.
func (w *world) crowdDisks() {
	full := w.newest.ByID.Get(w.topic).Replicas.At(0).Leader
	for id, d := range w.disks(w.nodes[0].p) {
		w.fleet.disks[id-1] = max(d.Used/84*100, gib)
		if id == full {
			w.fleet.disks[id-1] = d.Used
		}
	}
}

// canReplace reports whether one of a broker's replicas has an obvious place: in the same rack, with room to spare.
func (w *world) canReplace(dead *node) bool {
	disks := w.disks(w.controller())
	for index, at := range w.newest.ByID.Get(w.topic).Replicas.All() {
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
