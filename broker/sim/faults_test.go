package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/engine/batch"
)

// faults are the failures and admin operations of every seed. Each seed weights them differently, and omits some.
var faults = []func(w *world, n, o *node){
	func(w *world, n, _ *node) { w.kill(n, w.between(0, 8*time.Second)) },
	func(w *world, n, _ *node) { w.kill(n, 0) }, // restarts within its session
	func(w *world, n, _ *node) { // power cut at the next metadata write
		n.journal.fail = 1 + w.rng.IntN(2)
		w.restartAfter(n, w.between(0, 5*time.Second))
	},
	func(w *world, _, _ *node) { // power cut of the whole cluster
		for _, n := range w.nodes {
			w.kill(n, w.between(0, 5*time.Second))
		}
	},
	func(w *world, n, _ *node) { w.wipe(n) },
	(*world).pause,
	(*world).sever,
	func(w *world, n, o *node) {
		if n.p != nil && o.p != nil && n != o {
			w.tracef("connections between brokers %d and %d break", n.id, o.id)
			n.p.disconnect(o.p)
			o.p.disconnect(n.p)
		}
	},
	func(w *world, n, _ *node) {
		n.slow = w.between(time.Millisecond, 6*time.Second)
		limit := w.between(0, 10*time.Second)
		w.tracef("the disk of broker %d is slow: up to %v", n.id, n.slow)
		w.after(limit, nil, func() { n.slow = 0 })
		if p := n.p; p != nil && w.chance(2) {
			w.after(w.between(0, limit), p, func() { p.stall(w.between(0, 5*time.Second)) })
		}
	},
	(*world).failDisk,
	func(w *world, n, _ *node) {
		if n.p != nil && n.p.opened {
			w.tracef("broker %d begins a controlled shutdown", n.id)
			n.p.shuttingDown = true
			n.p.resign()
			w.after(w.between(100*time.Millisecond, 3*time.Second), nil, func() { w.shutDown(n) })
		}
	},
	func(w *world, n, _ *node) {
		if n.p != nil && n.p.opened {
			w.tracef("broker %d transfers its leaderships", n.id)
			n.p.resign()
		}
	},
	func(w *world, _, _ *node) { w.reassign() },
	func(w *world, _, _ *node) { w.trim() },
	func(w *world, _, _ *node) { w.setMinISR(1 + w.rng.IntN(2)) },
}

// injectFault picks a fault by this seed's weights.
func (w *world) injectFault() {
	all := 0
	for _, weight := range w.limits.weights {
		all += weight
	}
	x := w.rng.IntN(all)
	for i, weight := range w.limits.weights {
		if x -= weight; x < 0 {
			faults[i](w, w.nodes[w.rng.IntN(len(w.nodes))], w.nodes[w.rng.IntN(len(w.nodes))])
			return
		}
	}
}

// setMinISR changes min.insync.replicas. Each broker applies the change after its own delay.
func (w *world) setMinISR(minISR int) {
	w.tracef("min ISR is now %d", minISR)
	w.limits.minISR = minISR
	for _, n := range w.nodes {
		if n.p != nil {
			n.p.reconcile()
		}
	}
}

// failDisk makes every further flush of a broker fail. Its process ends a little later.
func (w *world) failDisk(n, _ *node) {
	if n.p != nil {
		w.tracef("the disk of broker %d fails", n.id)
		n.diskFailed = true
		w.after(w.between(100*time.Millisecond, 3*time.Second), nil, func() { w.kill(n, w.between(0, 3*time.Second)) })
	}
}

// pause suspends a process for a while, as an overloaded machine does.
func (w *world) pause(n, _ *node) {
	if n.p != nil {
		d := w.between(50*time.Millisecond, 10*time.Second)
		w.tracef("broker %d pauses for %v", n.id, d)
		n.p.paused = max(n.p.paused, w.now+d) // a second pause must not reorder the events that wait for the first
	}
}

// fillDisk makes a random disk full for a while.
func (w *world) fillDisk() {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	w.tracef("the disk of broker %d is full", n.id)
	n.full = true
	w.after(w.between(0, 20*time.Second), nil, func() { n.full = n.full && w.faultsOff })
}

// trim applies retention on random leaders. It spares the other workloads, whose producer state the model derives from
// the records.
func (w *world) trim() {
	for _, n := range w.nodes {
		if n.p == nil {
			continue
		}
		for _, at := range n.p.partitions() {
			if r := n.p.replicas[at]; r.role.Leads() && w.workloadOf(at) == plainRecords && w.chance(2) {
				to := r.log.start + batch.Offset(w.rng.Int64N(int64(r.ceiling()-min(r.log.start, r.ceiling())+1)))
				w.tracef("broker %d trims partition %d below offset %d", n.id, at.Index, to)
				r.trim(to)
			}
		}
	}
}

// trim models partition.Leader.Trim.
func (r *replica) trim(to batch.Offset) {
	r.log.trim(to)
	t := r.p.w.oracles[r.at]
	t.start = max(t.start, r.log.start)
	r.announceLogStart()
}

// kill crashes a broker and restarts it later.
func (w *world) kill(n *node, later time.Duration) {
	if w.noKills || w.faultsOff { // right after a disk loss, another failure would exceed the fault tolerance
		return
	}
	if n.p != nil {
		n.p.stop("killed")
	}
	w.restartAfter(n, later)
}

// shutDown ends a controlled shutdown, usually with a clean stop, and restarts the broker later.
func (w *world) shutDown(n *node) {
	if n.p != nil && !w.noKills && !w.faultsOff && !w.chance(3) {
		w.tracef("broker %d closes its logs", n.id)
		n.p.closeLogs()
	}
	w.kill(n, w.between(0, 3*time.Second))
}

func (w *world) restartAfter(n *node, later time.Duration) {
	w.after(later+5*time.Millisecond, nil, func() {
		if n.p == nil && !n.keepDown {
			n.start()
		}
	})
}

// replaceDisk gives a broker an empty disk.
func (n *node) replaceDisk() {
	for _, t := range n.w.oracles {
		t.emptied[n.id] = t.emptied[n.id] || t.log(n.id) != nil
	}
	n.journal, n.logs, n.copies, n.disk = &journal{}, map[string]*log{}, nil, meta.UUID{}
}

// wipe replaces a broker's disk, unless that alone would lose data.
func (w *world) wipe(n *node) {
	for _, t := range w.oracles {
		topic := w.newest.ByID.Get(t.at.Topic)
		if topic == nil {
			continue
		}
		at := topic.Replicas.At(int(t.at.Index))
		have := slices.Clone(at.ISR)
		if len(have) < w.limits.minISR { // otherwise records may be committed without the ELR from now on
			have = append(have, at.Eligible...)
		}
		others := slices.DeleteFunc(have, func(b int32) bool { return b == n.id })
		if len(others) == 0 {
			return
		}
	}
	if len(w.cut) > 0 || !w.healthy() {
		return
	}
	n.p.stop("disk replaced")
	n.replaceDisk()
	w.restartAfter(n, w.between(100*time.Millisecond, 5*time.Second))
	w.noKills = true
	w.run(20*time.Second, func() bool { return n.diskRegistered(w.newest) })
	w.noKills = false
}

// healthy reports whether all brokers are healthy and the quorum has recovered from earlier disk losses.
func (w *world) healthy() bool {
	for _, o := range w.nodes {
		// its state is unknown or about to change
		if o.p == nil || o.p.paused > w.now || !o.p.opened || o.diskFailed || o.journal.fail > 0 || o.p.shuttingDown {
			return false
		}
		if o.p.proposing || len(o.p.proposals) > 0 { // the remaining replica may be about to leave the ISR
			return false
		}
	}
	for _, n := range w.nodes {
		for _, l := range n.logs {
			if l.damaged() || l.short || len(l.forged) > 0 { // it may be about to lose records
				return false
			}
		}
	}
	p := w.controller()
	if p == nil || len(p.core.State().Voters) < 3 {
		return false
	}
	for _, m := range p.core.Members() {
		if !m.Active || !slices.ContainsFunc(w.nodes, func(o *node) bool { return o.p.self == m.Member }) {
			return false
		}
	}
	return !slices.ContainsFunc(w.nodes, func(o *node) bool { // a lagging broker may still need the vote of a removed member
		return o.p.core.State().Applied != p.core.State().Applied
	})
}

// sever cuts one link in one or both directions, or all links of a broker.
func (w *world) sever(n, o *node) {
	d := w.between(100*time.Millisecond, 10*time.Second)
	var links [][2]int32
	switch w.rng.IntN(3) {
	case 0:
		links = [][2]int32{{n.id, o.id}}
	case 1:
		links = [][2]int32{{n.id, o.id}, {o.id, n.id}}
	default:
		for _, o := range w.nodes {
			links = append(links, [2]int32{n.id, o.id}, [2]int32{o.id, n.id})
		}
	}
	links = slices.DeleteFunc(links, func(l [2]int32) bool { return l[0] == l[1] })
	w.tracef("links cut for %v: %v", d, links)
	for _, l := range links {
		w.cut[l] = true
	}
	w.after(d, nil, func() {
		for _, l := range links {
			delete(w.cut, l)
		}
	})
}

// reassign starts or cancels a partition reassignment.
func (w *world) reassign() {
	p := w.controller()
	if p == nil {
		return
	}
	var to []int32
	for _, x := range w.rng.Perm(len(w.nodes))[:3] {
		to = append(to, int32(x+1))
	}
	if w.chance(4) {
		to = nil
	}
	n := int32(w.rng.IntN(w.limits.partitions))
	p.command(func(i *meta.Image) ([]meta.Change, error) {
		t := i.ByID.Get(w.topic)
		if t == nil {
			return nil, nil
		}
		w.tracef("admin reassigns partition %d to %v", n, to)
		if w.fleet != nil {
			return w.assign(i, map[decisions.Partition][]int32{{Topic: t.ID, Index: n}: to})
		}
		return w.policy().Reassign(i, t, n, to)
	})
}

// controller returns a process that considers itself the quorum leader, or nil.
func (w *world) controller() *process {
	for _, n := range w.nodes {
		if n.p != nil && n.p.core.State().Leads {
			return n.p
		}
	}
	return nil
}

// bootstrap starts all brokers and creates the topic, on the given brokers or where the controller places it.
func (w *world) bootstrap(on ...int32) {
	for _, n := range w.nodes {
		n.start()
	}
	w.expect(30*time.Second, "V30: the cluster bootstraps", func() string {
		p := w.controller()
		if p == nil || len(p.core.State().Voters) < 3 {
			return "fewer than three voters"
		}
		return w.unfenced(p.store.Image())
	})
	if w.limits.holding != always {
		w.lowerLevel()
	}
	p := w.controller()
	w.topic = meta.NewUUID()
	p.command(func(i *meta.Image) ([]meta.Change, error) {
		if len(on) > 0 {
			var placed []meta.Placement
			for n := range w.limits.partitions {
				placed = append(placed, decisions.Assigned(i, int32(n), on))
			}
			return meta.NewTopic(w.topic, "t", nil, placed...), nil
		}
		placed, err := w.policy().Place(i, &meta.Topic{}, w.limits.partitions, w.limits.replicas, w.rng.Uint64())
		return meta.NewTopic(w.topic, "t", nil, placed...), err
	})
	if w.txns != nil {
		p.command(func(i *meta.Image) ([]meta.Change, error) {
			placed, err := w.policy().Place(i, &meta.Topic{}, 2, 3, w.rng.Uint64())
			return meta.NewTopic(w.txns.topic, "state", nil, placed...), err
		})
	}
	w.expect(30*time.Second, "V31: the topic is created", w.unsettled)
}

// expect runs the simulation until missing returns "", and fails if that takes longer than span.
func (w *world) expect(span time.Duration, what string, missing func() string) {
	last, next := "", w.now
	if !w.run(span, func() bool {
		if w.now < next {
			return false
		}
		next = w.now + 10*time.Millisecond
		last = missing()
		return last == ""
	}) {
		for _, n := range w.nodes {
			if n.p != nil {
				w.tracef("broker %d: %+v, %+v, metadata at %d, opened %t, reporting %t",
					n.id, w.newest.Registered[n.id], n.p.core.State(), n.p.store.Image().Index(), n.p.opened, n.p.reporting)
				for _, at := range n.p.partitions() {
					w.tracef("broker %d: %d %+v", n.id, at.Index, n.p.replicas[at].core)
				}
			}
		}
		w.failf("%s: timed out after %v: %s", what, span, last)
	}
}

func (w *world) unfenced(i *meta.Image) string {
	for _, n := range w.nodes {
		if b := i.Registered[n.id]; b == nil || b.Fenced || b.ShuttingDown || n.p == nil || n.p.registered(i) == nil {
			return "not all brokers are ready"
		}
	}
	return ""
}

// unsettled describes what has not yet recovered after the last fault, or returns "".
func (w *world) unsettled() string {
	if x := w.unfenced(w.newest); x != "" {
		return x
	}
	if slices.ContainsFunc(w.nodes, func(n *node) bool { return w.newest.Cordoned(n.id) }) && w.operating {
		return "a broker is cordoned or demoted"
	}
	topics := []meta.UUID{w.topic}
	if w.txns != nil {
		topics = append(topics, w.txns.topic)
	}
	for _, n := range w.nodes {
		if i := n.p.store.Image(); i.Index() != w.newest.Index() {
			return fmt.Sprintf("broker %d has applied metadata index %d of %d", n.id, i.Index(), w.newest.Index())
		}
		if !slices.ContainsFunc(w.nodes, func(o *node) bool {
			return slices.Contains(o.p.core.State().Voters, transport.MemberOf(n.p.store.Member().Directory()))
		}) && len(w.nodes) == 3 {
			return fmt.Sprintf("broker %d is not a voter", n.id)
		}
	}
	for _, id := range topics {
		t := w.newest.ByID.Get(id)
		if t == nil {
			return "the topic does not exist"
		}
		if x := w.divergence(t); x != "" {
			return x
		}
	}
	return ""
}

// divergence describes a replica of a topic that has not caught up, or returns "".
func (w *world) divergence(t *meta.Topic) string {
	for index, at := range t.Replicas.All() {
		if at.Leader == meta.NoBroker || len(at.ISR) < len(at.Brokers) || len(at.Eligible)+len(at.Adding)+len(at.Removing) > 0 {
			return fmt.Sprintf("partition %d: %+v", index, at)
		}
		key := decisions.Partition{Topic: t.ID, Index: int32(index)}
		lead := w.nodes[at.Leader-1].p.replicas[key]
		for _, b := range at.Brokers {
			r := w.nodes[b-1].p.replicas[key]
			if lead == nil || r == nil || r.role.PartitionEpoch != at.PartitionEpoch {
				return fmt.Sprintf("broker %d has not applied its role in partition %d", b, index)
			}
			if r.log.damaged() || !slices.Equal(r.log.forgedFrom(lead.log.start), lead.log.forgedFrom(r.log.start)) {
				return fmt.Sprintf("broker %d has corrupt or other records in partition %d", b, index)
			}
			if r.log.flushed != lead.log.end || r.core.HighWatermark() != lead.log.end {
				return fmt.Sprintf("broker %d, partition %d: flushed %d, log end %d, high watermark %d; the leader's log end is %d",
					b, index, r.log.flushed, r.log.end, r.core.HighWatermark(), lead.log.end)
			}
			from := max(r.log.start, lead.log.start)
			same := slices.Equal(r.log.read(from, lead.log.end, 1<<30), lead.log.read(from, lead.log.end, 1<<30))
			if !same && (!r.compacted() || !w.oracles[key].hasCompacted(r.p.n, r.log)) {
				return fmt.Sprintf("brokers %d and %d have different records in partition %d", b, at.Leader, index)
			}
		}
	}
	return ""
}

// produce writes to a broker that considers itself the partition's leader, and returns its process, or nil if there is
// none. all selects acks=all instead of acks=1.
func (w *world) produce(index int32, all bool, done func(ok bool)) (asked *process) {
	key := decisions.Partition{Topic: w.topic, Index: index}
	var leads []*replica
	for _, n := range w.nodes {
		if n.p != nil && n.p.replicas[key] != nil && n.p.replicas[key].role.Leads() {
			leads = append(leads, n.p.replicas[key])
		}
	}
	if len(leads) == 0 {
		return nil
	}
	r := leads[w.rng.IntN(len(leads))]
	if w.noKills || w.faultsOff { // the client has refreshed its metadata
		r = slices.MaxFunc(leads, func(a, b *replica) int { return int(a.role.Epoch - b.role.Epoch) })
	}
	records := 1
	if !w.noKills {
		records += w.rng.IntN(3)
	}
	w.after(w.between(0, 2*time.Millisecond), r.p, func() {
		r.produce(records, all, func(e entry, ok bool) {
			if ok && all {
				w.oracles[key].ack(r.p, e)
			} else if ok {
				w.oracles[key].ackLocal(r.p, e)
			}
			done(ok)
		})
	})
	return r.p
}
