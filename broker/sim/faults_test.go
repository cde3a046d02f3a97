package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/engine/batch"
)

// faults are what may go wrong, and what somebody may do. Each seed has some of them more often than others, and some not at all.
var faults = []func(w *world, n, o *node){
	func(w *world, n, _ *node) { w.kill(n, w.between(0, 8*time.Second)) },
	func(w *world, n, _ *node) { w.kill(n, 0) }, // and is back before anybody misses it
	func(w *world, n, _ *node) { // the power goes at the next write of metadata
		n.journal.fail = 1 + w.rng.IntN(2)
		w.back(n, w.between(0, 5*time.Second))
	},
	func(w *world, _, _ *node) { // all lose power
		for _, n := range w.nodes {
			w.kill(n, w.between(0, 5*time.Second))
		}
	},
	func(w *world, n, _ *node) { w.wipe(n) },
	(*world).pause,
	(*world).sever,
	func(w *world, n, o *node) {
		if n.p != nil && o.p != nil && n != o {
			w.say("connections between %d and %d break", n.id, o.id)
			n.p.hangUp(o.p)
			o.p.hangUp(n.p)
		}
	},
	func(w *world, n, _ *node) {
		n.slow = w.between(time.Millisecond, 6*time.Second)
		most := w.between(0, 10*time.Second)
		w.say("the disk of broker %d is slow: up to %v", n.id, n.slow)
		w.after(most, nil, func() { n.slow = 0 })
		if p := n.p; p != nil && w.chance(2) {
			w.after(w.between(0, most), p, func() { p.stall(w.between(0, 5*time.Second)) })
		}
	},
	(*world).failDisk,
	func(w *world, n, _ *node) {
		if n.p != nil && n.p.opened {
			w.say("broker %d is asked to leave", n.id)
			n.p.leaving = true
			n.p.resign()
			w.after(w.between(100*time.Millisecond, 3*time.Second), nil, func() { w.kill(n, w.between(0, 3*time.Second)) })
		}
	},
	func(w *world, n, _ *node) {
		if n.p != nil && n.p.opened {
			w.say("broker %d wants others to lead", n.id)
			n.p.resign()
		}
	},
	func(w *world, _, _ *node) { w.move() },
	func(w *world, _, _ *node) { w.trim() },
	func(w *world, _, _ *node) { w.want(1 + w.rng.IntN(2)) },
}

// fault has something go wrong, or somebody change the cluster.
func (w *world) fault() {
	all := 0
	for _, odds := range w.limits.odds {
		all += odds
	}
	x := w.rng.IntN(all)
	for i, odds := range w.limits.odds {
		if x -= odds; x < 0 {
			faults[i](w, w.nodes[w.rng.IntN(len(w.nodes))], w.nodes[w.rng.IntN(len(w.nodes))])
			return
		}
	}
}

// want has topics want so many in sync from now on. Brokers hear of it one by one.
func (w *world) want(minISR int) {
	w.say("%d must be in sync", minISR)
	w.limits.minISR = minISR
	for _, n := range w.nodes {
		if n.p != nil {
			n.p.look()
		}
	}
}

// failDisk makes every further flush of a broker fail. Its process ends a little later.
func (w *world) failDisk(n, _ *node) {
	if n.p != nil {
		w.say("the disk of broker %d fails", n.id)
		n.dead = true
		w.after(w.between(100*time.Millisecond, 3*time.Second), nil, func() { w.kill(n, w.between(0, 3*time.Second)) })
	}
}

// pause stops a process for a while, as a busy machine does.
func (w *world) pause(n, _ *node) {
	if n.p != nil {
		d := w.between(50*time.Millisecond, 10*time.Second)
		w.say("broker %d stands still for %v", n.id, d)
		n.p.paused = max(n.p.paused, w.now+d) // what waits for the end of the first pause must not be overtaken
	}
}

// fill has a disk be full for a while.
func (w *world) fill() {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	w.say("the disk of broker %d is full", n.id)
	n.setFull(true)
	w.after(w.between(0, 20*time.Second), nil, func() { n.setFull(false) })
}

// trim has a leader let go of old records.
func (w *world) trim() {
	if w.deals != nil {
		return // the model knows producers by their records
	}
	for _, n := range w.nodes {
		if n.p == nil {
			continue
		}
		for _, at := range n.p.partitions() {
			if r := n.p.replicas[at]; r.role.Leads() && w.chance(2) {
				to := r.log.start + batch.Offset(w.rng.Int64N(int64(r.core.HighWatermark()-min(r.log.start, r.core.HighWatermark())+1)))
				w.say("broker %d lets go of %d below %d", n.id, at.Index, to)
				r.trim(to)
			}
		}
	}
}

// trim is Lead.Trim.
func (r *replica) trim(to batch.Offset) {
	r.log.trim(to)
	t := r.p.w.truth[r.at]
	t.start = max(t.start, r.log.start)
	r.feed()
}

// kill ends the process of a broker, and starts another one later.
func (w *world) kill(n *node, later time.Duration) {
	if w.careful || w.calm { // if a disk was lost a moment ago, one more would be one too many
		return
	}
	if n.p != nil {
		n.p.stop("killed")
	}
	w.back(n, later)
}

func (w *world) back(n *node, later time.Duration) {
	w.after(later+5*time.Millisecond, nil, func() {
		if n.p == nil && !n.away {
			n.start()
		}
	})
}

// empty puts another disk in the place of a broker's.
func (n *node) empty() {
	n.journal, n.logs, n.disk = &journal{}, map[string]*log{}, meta.UUID{}
}

// wipe replaces the disk of a broker, if nothing is lost by that alone.
func (w *world) wipe(n *node) {
	for _, t := range w.truth {
		topic := w.newest.ByID.Get(t.at.Topic)
		if topic == nil {
			continue
		}
		at := topic.Replicas[t.at.Index]
		have := slices.Clone(at.ISR)
		if len(have) < w.limits.minISR { // else records may count without the others from now on
			have = append(have, at.Eligible...)
		}
		others := slices.DeleteFunc(have, func(b int32) bool { return b == n.id })
		if len(others) == 0 {
			return
		}
	}
	if len(w.cut) > 0 || !w.whole() {
		return
	}
	n.p.stop("its disk is replaced")
	n.empty()
	w.back(n, w.between(100*time.Millisecond, 5*time.Second))
	w.careful = true
	w.run(20*time.Second, func() bool { return n.known(w.newest) })
	w.careful = false
}

// whole says that all brokers are well, and that the quorum has made good all older losses.
func (w *world) whole() bool {
	for _, o := range w.nodes {
		if o.p == nil || o.p.paused > w.now || !o.p.opened || o.dead || o.journal.fail > 0 || o.p.leaving { // it is not known what it has, or for how long
			return false
		}
		if o.p.asking || len(o.p.wanted) > 0 { // the copy that is left may be about to leave the ISR
			return false
		}
	}
	for _, n := range w.nodes {
		for _, l := range n.logs {
			if l.damaged || l.shut { // it may be about to go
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
	return !slices.ContainsFunc(w.nodes, func(o *node) bool { // it may yet want the vote of a member that is gone
		return o.p.core.State().Applied != p.core.State().Applied
	})
}

// sever cuts a link one way or both, or all of a broker's.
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
	w.say("cut for %v: %v", d, links)
	for _, l := range links {
		w.cut[l] = true
	}
	w.after(d, nil, func() {
		for _, l := range links {
			delete(w.cut, l)
		}
	})
}

// move has somebody move a partition, or call off a move.
func (w *world) move() {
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
		w.say("somebody moves %d to %v", n, to)
		return w.rules().Reassign(i, t, n, to)
	})
}

// controller is who leads the quorum, and knows it.
func (w *world) controller() *process {
	for _, n := range w.nodes {
		if n.p != nil && n.p.core.State().Leads {
			return n.p
		}
	}
	return nil
}

// found starts all brokers, and makes a topic: on these, or where it is placed.
func (w *world) found(on ...int32) {
	for _, n := range w.nodes {
		n.start()
	}
	w.expect(30*time.Second, "V30: a cluster is founded", func() string {
		p := w.controller()
		if p == nil || len(p.core.State().Voters) < 3 {
			return "there are not three voters"
		}
		return w.unfenced(p.store.Image())
	})
	p := w.controller()
	w.topic = meta.NewUUID()
	p.command(func(i *meta.Image) ([]meta.Change, error) {
		if len(on) > 0 {
			var placed []meta.Placement
			for n := range w.limits.partitions {
				placed = append(placed, control.Assigned(i, int32(n), on))
			}
			return meta.NewTopic(w.topic, "t", nil, placed...), nil
		}
		placed, err := control.Place(i, nil, w.limits.partitions, w.limits.replicas, w.rng.Uint64())
		return meta.NewTopic(w.topic, "t", nil, placed...), err
	})
	if w.deals != nil {
		p.command(func(i *meta.Image) ([]meta.Change, error) {
			placed, err := control.Place(i, nil, 2, 3, w.rng.Uint64())
			return meta.NewTopic(w.deals.topic, "state", nil, placed...), err
		})
	}
	w.expect(30*time.Second, "V31: a topic is made", w.unsettled)
}

// expect has time pass until nothing is missing.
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
				w.say("broker %d: %+v, %+v, metadata at %d, opened %t, telling %t",
					n.id, w.newest.Registered[n.id], n.p.core.State(), n.p.store.Image().Index(), n.p.opened, n.p.telling)
				for _, at := range n.p.partitions() {
					w.say("broker %d: %d %+v", n.id, at.Index, n.p.replicas[at].core)
				}
			}
		}
		w.broken("%s: not after %v: %s", what, span, last)
	}
}

func (w *world) unfenced(i *meta.Image) string {
	for _, n := range w.nodes {
		if b := i.Registered[n.id]; b == nil || b.Fenced || b.ShuttingDown || n.p == nil || n.p.of(i) == nil {
			return "not all brokers are ready"
		}
	}
	return ""
}

// unsettled says what is still missing when nothing goes wrong any more.
func (w *world) unsettled() string {
	if x := w.unfenced(w.newest); x != "" {
		return x
	}
	topics := []meta.UUID{w.topic}
	if w.deals != nil {
		topics = append(topics, w.deals.topic)
	}
	for _, n := range w.nodes {
		if i := n.p.store.Image(); i.Index() != w.newest.Index() {
			return fmt.Sprintf("broker %d is at entry %d of %d", n.id, i.Index(), w.newest.Index())
		}
		if !slices.ContainsFunc(w.nodes, func(o *node) bool {
			return slices.Contains(o.p.core.State().Voters, peer.MemberOf(n.p.store.Member().Directory()))
		}) && len(w.nodes) == 3 {
			return fmt.Sprintf("broker %d does not vote", n.id)
		}
	}
	for _, id := range topics {
		t := w.newest.ByID.Get(id)
		if t == nil {
			return "there is no topic"
		}
		if x := w.differ(t); x != "" {
			return x
		}
	}
	return ""
}

// differ says which replicas of a topic are not the same yet.
func (w *world) differ(t *meta.Topic) string {
	for index, at := range t.Replicas {
		if at.Leader == meta.NoBroker || len(at.ISR) < len(at.Brokers) || len(at.Eligible) > 0 {
			return fmt.Sprintf("partition %d: %+v", index, at)
		}
		key := control.Partition{Topic: t.ID, Index: int32(index)}
		lead := w.nodes[at.Leader-1].p.replicas[key]
		for _, b := range at.Brokers {
			r := w.nodes[b-1].p.replicas[key]
			if lead == nil || r == nil || r.role.PartitionEpoch != at.PartitionEpoch {
				return fmt.Sprintf("broker %d does not know its part in %d", b, index)
			}
			if r.log.damaged {
				return fmt.Sprintf("broker %d has damaged records in %d", b, index)
			}
			if r.log.flushed != lead.log.end || r.core.HighWatermark() != lead.log.end {
				return fmt.Sprintf("broker %d has %d of %d up to %d, and shows %d; the leader's %d", b, index, r.log.flushed, r.log.end, r.core.HighWatermark(), lead.log.end)
			}
			from := max(r.log.start, lead.log.start)
			if !slices.Equal(r.log.read(from, lead.log.end, 1<<30), lead.log.read(from, lead.log.end, 1<<30)) {
				return fmt.Sprintf("broker %d and broker %d have other records in %d", b, at.Leader, index)
			}
		}
	}
	return ""
}

// produce has a client write to a partition, by whoever says that it leads it, and gives him; nil: nobody does.
func (w *world) produce(index int32, all bool, done func(ok bool)) (asked *process) {
	key := control.Partition{Topic: w.topic, Index: index}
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
	if w.careful || w.calm { // the client has refreshed its metadata
		r = slices.MaxFunc(leads, func(a, b *replica) int { return int(a.role.Epoch - b.role.Epoch) })
	}
	records := 1
	if !w.careful {
		records += w.rng.IntN(3)
	}
	w.after(w.between(0, 2*time.Millisecond), r.p, func() {
		r.produce(records, all, func(e entry, ok bool) {
			if ok && all {
				w.truth[key].ack(r.p, e)
			} else if ok {
				w.truth[key].ackAlone(r.p, e)
			}
			done(ok)
		})
	})
	return r.p
}
