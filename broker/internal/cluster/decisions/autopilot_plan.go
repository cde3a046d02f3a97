package decisions

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/streambus/streambus/internal/text"
)

const (
	// balanceHeadroom keeps balancing that many percentage points below the disk usage that triggers it. Without that gap,
	// replicas would leave a small disk and return to it as the data grows and shrinks.
	balanceHeadroom = 10
	// maxPlanMoves bounds the size of a plan's metadata entry. Moves that only reorder replicas need no slot.
	maxPlanMoves = 2000
)

// Move is a reassignment that the autopilot starts.
type Move struct {
	Partition
	TopicName string
	From, To  []int32 // the target replicas before and after
	Reason    string
}

// Plan is the autopilot's next step.
type Plan struct {
	Moves           []Move
	FinishesRestore bool // the restored cluster is balanced

	image   *meta.Image // in which it was made
	restore bool
}

// Empty reports whether there is nothing to commit.
func (p Plan) Empty() bool { return len(p.Moves) == 0 && !p.FinishesRestore }

// Commit returns the changes that carry out a plan, and the moves among them. Planning takes time, so it drops the moves
// of partitions that have changed since, or whose topics have been pinned, and all of them if a broker has changed.
func (p Plan) Commit(r Policy, i *meta.Image) (changes []meta.Change, started []Move) {
	if ok, _ := r.MayAct(i); p.Empty() || !ok && !p.restore || !maps.Equal(i.Registered, p.image.Registered) {
		return nil, nil
	}
	if !slices.Equal(i.EmptiedBrokers(), p.image.EmptiedBrokers()) || !slices.Equal(i.DemotedBrokers(), p.image.DemotedBrokers()) {
		return nil, nil
	}
	var admission MoveAdmission
	for _, m := range p.Moves {
		t, planned := i.ByID.Get(m.Topic), p.image.ByID.Get(m.Topic)
		if t == nil || int(m.Index) >= t.Replicas.Len() || Pinned(t) != Pinned(planned) ||
			t.Replicas.At(int(m.Index)).PartitionEpoch != planned.Replicas.At(int(m.Index)).PartitionEpoch {
			continue
		}
		if admission.Admit(r, i, t.Replicas.At(int(m.Index)).Brokers, m.To) != nil {
			continue
		}
		if moved, err := r.Reassign(i, t, m.Index, m.To); err == nil { // else a receiver was cordoned meanwhile
			changes, started = append(changes, moved...), append(started, m)
		}
	}
	if p.FinishesRestore {
		changes = append(changes, forgetRestoredBrokers(i))
	}
	return changes, started
}

// draft is a plan in the making. Its slices have one element for each partition of the cluster.
type draft struct {
	Observation
	brokers  []placement.Broker
	complete bool    // all live brokers have reported their disks
	demoted  []int32 // among those that have

	parts   []placement.Partition
	sources []source
}

// source is a partition as the draft has found it.
type source struct {
	Partition
	at     meta.Replicas
	target []int32
	pinned bool
	sized  bool   // an in-sync replica has reported its size
	reason string // why the draft changes it
}

// behind returns the replicas outside the ISR, except the demoted ones, which join it for a reassignment (AwaitsDemoted).
func (d *draft) behind(n int) []int32 {
	return minus(minus(d.sources[n].at.Brokers, d.sources[n].at.ISR), d.demoted)
}

// Plan returns the moves to start now. It may take seconds, so the controller must not wait for it.
func (a *Autopilot) Plan(r Policy, o Observation) Plan {
	a.Observe(r, o)
	if a.agenda.hold.State != "" {
		return Plan{}
	}
	a.planned, a.plannedAt, a.obstacles, a.withheld = a.fingerprint(r.brokersWith(o)), o.Now, nil, ""
	a.checkProgress(o, r.Autopilot().Delay)
	if !a.hasWork() {
		return Plan{}
	}
	d := newDraft(r, o)
	plan := Plan{image: o.Image, restore: a.agenda.restore}
	order := a.heal(r, d)
	if goals := a.agenda.goals; !goals.Empty() {
		if len(order) > 0 { // redundancy comes first
			goals = placement.Goals{Relieve: goals.Relieve}
		}
		balanced := a.balance(d, goals)
		order = append(order, balanced...)
		plan.FinishesRestore = plan.restore && d.complete && len(order)+len(a.moves) == 0
	}
	if a.agenda.disabled != "" && !plan.restore {
		if len(order) > 0 {
			a.withheld = fmt.Sprintf("it would reassign %s because %s", text.Plural(len(order), "partition"), d.sources[order[0]].reason)
		}
		return Plan{}
	}
	plan.Moves = a.admit(d, order)
	if !plan.Empty() {
		a.planned = "" // the commit may fail
	}
	return plan
}

func newDraft(r Policy, o Observation) *draft {
	d := &draft{Observation: o, brokers: r.brokersWith(o), complete: true}
	for _, name := range slices.Sorted(o.Image.Topics.Keys()) {
		t := o.Image.Topics.Get(name)
		for n, at := range t.Replicas.All() {
			s := source{Partition: Partition{t.ID, int32(n)}, at: at, target: minus(at.Brokers, at.Removing), pinned: Pinned(t)}
			part := placement.Partition{Topic: name, Index: s.Index, Before: minus(at.Brokers, at.Adding), Replicas: s.target}
			for _, id := range at.ISR {
				disk, reported := o.Disks[id]
				part.Bytes, s.sized = max(part.Bytes, placement.Footprint(disk.Sizes[s.Partition])), s.sized || reported
			}
			d.parts, d.sources = append(d.parts, part), append(d.sources, s)
		}
	}
	for n := range d.brokers {
		b := &d.brokers[n]
		disk, reported := o.Disks[b.ID]
		b.Cordoned, d.complete = b.Cordoned || !reported, d.complete && (reported || b.Down)
		if reported && !b.Down && o.Image.Demoted(b.ID) {
			d.demoted = append(d.demoted, b.ID)
		}
		for p, size := range disk.Sizes {
			// The planner counts a replica that is being added as incoming, and one that was removed is about to be deleted.
			t := o.Image.ByID.Get(p.Topic)
			if t == nil || p.Index < 0 || int(p.Index) >= t.Replicas.Len() || !slices.Contains(t.Replicas.At(int(p.Index)).Brokers, b.ID) ||
				slices.Contains(t.Replicas.At(int(p.Index)).Adding, b.ID) {
				b.Used -= size
			}
		}
	}
	return d
}

// planner returns a planner that knows the draft so far.
func (d *draft) planner(o placement.Options) *placement.Planner {
	p := placement.New(d.brokers, o)
	for _, part := range d.parts {
		p.Add(part)
	}
	return p
}

func (d *draft) changes(n int) bool { return !slices.Equal(d.parts[n].Replicas, d.sources[n].target) }

func (d *draft) name(n int) string { return fmt.Sprintf("%s-%d", d.parts[n].Topic, d.parts[n].Index) }

// heal replaces the overdue replicas, and returns the partitions that it has changed, the most endangered first.
func (a *Autopilot) heal(r Policy, d *draft) (healed []int) {
	overdue := func(s source) []int32 {
		return slices.DeleteFunc(slices.Clone(s.target), func(id int32) bool { return !a.agenda.overdue[Replica{s.Partition, id}] })
	}
	var affected []int
	for n, s := range d.sources {
		if len(overdue(s)) > 0 {
			affected = append(affected, n)
		}
	}
	if len(affected) == 0 {
		return nil
	}
	slices.SortStableFunc(affected, func(x, y int) int {
		return cmp.Or(cmp.Compare(len(d.sources[x].at.ISR), len(d.sources[y].at.ISR)), cmp.Compare(d.parts[y].Bytes, d.parts[x].Bytes))
	})
	p, stuck := d.planner(placement.Options{}), map[string][]string{}
	for _, n := range affected {
		s := &d.sources[n]
		ids := overdue(*s)
		live := slices.DeleteFunc(slices.Clone(ids), d.down)
		for _, id := range append(minus(ids, live), live...) { // there may be a broker for only one of them
			var why string
			if s.at.Leader == meta.NoBroker {
				why = "there is no leader to copy from; restart the broker, or see `streambus cluster elect --unclean`"
			} else if !s.sized {
				why = "no in-sync replica has reported its size"
			} else if err := d.replace(p, n, id); err != nil {
				why = err.Error()
			} else {
				s.reason = cmp.Or(s.reason, r.whyOutOfSync(d.Image, id))
				continue
			}
			why = r.whyOutOfSync(d.Image, id) + ", but " + why
			stuck[why] = append(stuck[why], d.name(n))
		}
		if d.changes(n) {
			healed = append(healed, n)
		}
	}
	a.obstruct(stuck)
	return healed
}

func (d *draft) down(id int32) bool {
	return slices.ContainsFunc(d.brokers, func(b placement.Broker) bool { return b.ID == id && b.Down })
}

// replace replaces one replica of a partition, but not by another of its replicas that is out of sync. A copy on a slow disk
// is better than none, so a demoted broker takes over from one that is down if there are too few others.
func (d *draft) replace(p *placement.Planner, n int, id int32) error {
	part := &d.parts[n]
	var spare []int32
	if d.down(id) {
		spare = slices.DeleteFunc(minus(d.demoted, part.Replicas), d.Image.HasCordon)
	}
	if needsDemoted(d.Image, len(part.Replicas)) {
		return p.Replace(part, id, d.behind(n), spare)
	}
	err := p.Replace(part, id, d.behind(n), nil)
	if err != nil && len(spare) > 0 {
		return fmt.Errorf("%w; broker %d gets none while it is demoted", err, spare[0])
	}
	return err
}

// balance pursues the goals with the partitions that are at rest, and returns those that it has changed. It ends the
// episodes that have no moves left.
func (a *Autopilot) balance(d *draft, goals placement.Goals) (changed []int) {
	var free []int
	var parts []placement.Partition
	settled := d.complete // the plan can tell that an episode is over
	a.lagging = false
	for n, s := range d.sources {
		switch m := a.moves[s.Partition]; {
		case d.changes(n) || m != nil:
			settled = settled && m != nil && m.stuck
		case s.pinned && !a.agenda.restore:
		case !s.sized || len(minus(d.behind(n), goals.Relieve)) > 0: // a full disk may have left the ISR
			a.lagging = true
		default:
			free, parts = append(free, n), append(parts, d.parts[n])
		}
	}
	p := d.planner(placement.Options{Headroom: balanceHeadroom})
	p.Pursue(parts, goals)
	copies := slices.ContainsFunc(parts, func(part placement.Partition) bool { return !slices.Equal(part.Before, part.Replicas) })
	if !copies && settled && len(goals.Fill) > 0 {
		p.BalanceLeaders(parts)
	}
	for k, n := range free {
		if behind := d.behind(n); len(minus(behind, parts[k].Replicas)) < len(behind) {
			continue // the reassignment would wait for that replica
		}
		d.parts[n] = parts[k]
		if d.changes(n) {
			d.sources[n].reason, changed = a.reasonFor(parts[k], goals), append(changed, n)
		}
	}
	if settled && len(changed) == 0 {
		a.endEpisodes(d, goals)
	}
	return changed
}

// reasonFor names the goal that a partition's move serves.
func (a *Autopilot) reasonFor(part placement.Partition, goals placement.Goals) string {
	among := func(ids, some []int32) []int32 { return minus(ids, minus(ids, some)) }
	if a.agenda.restore {
		return "the restored cluster has its brokers back"
	}
	if ids := among(minus(part.Before, part.Replicas), goals.Relieve); len(ids) > 0 {
		return fmt.Sprintf("the disk of broker %d is nearly full", ids[0])
	}
	added := minus(part.Replicas, part.Before)
	if ids := among(added, goals.Fill); len(ids) > 0 {
		return fmt.Sprintf("broker %d has less than its share of the replicas", ids[0])
	}
	if len(added) == 0 {
		return "the preferred leaders are unbalanced"
	}
	return "partitions could use more racks"
}

// endEpisodes follows an empty plan. A trigger that outlasts it is an obstacle. If the plan has omitted partitions
// with a replica outside the ISR, a broker that is still short gets another episode.
func (a *Autopilot) endEpisodes(d *draft, goals placement.Goals) {
	var pinned string
	if slices.ContainsFunc(d.sources, func(s source) bool { return s.pinned }) {
		pinned = ", or let it move pinned topics with `streambus cluster release`"
	}
	for _, id := range goals.Relieve {
		delete(a.relieving, id)
		if !a.full[id].IsZero() {
			a.obstacles = append(a.obstacles, fmt.Sprintf("the disk of broker %d is nearly full, but none of its replicas can move; "+
				"add disk space or a broker, or shorten the topics' retention%s", id, pinned))
		}
	}
	for _, id := range goals.Fill {
		delete(a.filling, id)
		if !a.lagging {
			a.filled[id] = d.Image.Registered[id].Epoch
		}
	}
	if goals.Racks && !a.agenda.restore {
		racks, stuck := liveRacks(d.brokers), map[string][]string{}
		const why = "partitions could use more racks, but the brokers there have their share or no room, or a replica is out of sync; " +
			"check each broker.rack, add a broker to the smallest rack, or run `streambus cluster balance`"
		for n, s := range d.sources {
			if !s.pinned && racks.Narrow(s.target) {
				stuck[why] = append(stuck[why], d.name(n))
			}
		}
		a.obstruct(stuck)
	}
}

// admit returns the moves that have a slot, in order. A reassignment that cannot advance holds none (A2).
func (a *Autopilot) admit(d *draft, order []int) (moves []Move) {
	var slots placement.Slots
	for _, m := range a.moves {
		if !m.stuck {
			slots.Take(0, m.receivers)
		}
	}
	for _, n := range order {
		s, to := d.sources[n], d.parts[n].Replicas
		if len(moves) < maxPlanMoves && slots.TryTake(0, minus(to, s.at.Brokers)) { // the planner has checked the room
			moves = append(moves, Move{s.Partition, d.parts[n].Topic, s.target, to, s.reason})
			a.moves[s.Partition] = &progress{reason: s.reason, since: d.Now}
		}
	}
	return moves
}
