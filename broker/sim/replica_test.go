package sim

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// replica is a partition of a process: a Core, and what partition.Partition does for it.
type replica struct {
	p    *process
	at   control.Partition
	log  *log
	role partition.Role
	core partition.Core
	gone bool

	flushing  bool
	failed    bool      // a flush has failed
	committed []waiting // for all replicas
	alone     []waiting // for this broker
	shown     batch.Offset
	epochHigh batch.Offset // the high watermark, as the leader of this epoch had it last
	asked     []int32      // who it has asked to be in sync, in this version of its role
	leaves    map[batch.ProducerID][]*leave
}

type waiting struct {
	until batch.Offset
	done  func(ok bool)
}

// look has the partitions follow the metadata, some time after it has changed.
func (p *process) look() {
	if p.making {
		return
	}
	if !p.opened && p.of(p.store.Image()) == nil {
		return // what it led before is somebody else's by now
	}
	p.making = true
	late := p.w.between(0, 10*time.Millisecond) + p.w.held(2*time.Second)
	p.w.after(late, p, func() {
		p.making = false
		i := p.store.Image()
		p.make(i)
		p.opened = true
		for _, at := range p.partitions() {
			r := p.replicas[at]
			if r.role.Leads() {
				r.step(partition.Tick{Now: p.w.time(), Eligible: p.store.Image().EligibleForISR})
			}
			r.log.high = r.core.HighWatermark() // the engine's periodic checkpoint
		}
		if i != p.store.Image() {
			p.look()
		}
	})
}

// partitions are those that are here, in order.
func (p *process) partitions() []control.Partition { return inOrder(p.replicas) }

// inOrder are the keys of a map, in an order that does not change.
func inOrder[V any](m map[control.Partition]V) []control.Partition {
	if len(m) == 0 {
		return nil
	}
	all := make([]control.Partition, 0, len(m))
	for at := range m {
		all = append(all, at)
	}
	slices.SortFunc(all, byPartition)
	return all
}

func byPartition(a, b control.Partition) int {
	if a.Topic != b.Topic {
		return bytes.Compare(a.Topic[:], b.Topic[:])
	}
	return cmp.Compare(a.Index, b.Index)
}

// make makes the partitions here what an Image says, as package topics does.
func (p *process) make(i *meta.Image) {
	ctx := context.Background()
	for _, at := range p.partitions() {
		if i.ByID.Get(at.Topic) == nil {
			p.replicas[at].leave()
		}
	}
	held, err := p.store.Member().Hosted(ctx)
	if err != nil {
		return
	}
	hold := map[meta.UUID]string{}
	for id, name := range held.All() {
		if i.ByID.Get(id) == nil {
			maps.DeleteFunc(p.n.logs, func(at string, _ *log) bool { return strings.HasPrefix(at, name+"-") })
			if p.store.Member().RemoveHosted(ctx, id) != nil {
				return
			}
		}
	}
	for t := range i.Topics.Values() {
		if _, there := held.Lookup(t.ID); !there {
			hold[t.ID] = t.Name
		}
	}
	if p.store.Member().AddHosted(ctx, hold) != nil {
		return
	}
	for _, name := range slices.Sorted(i.Topics.Keys()) {
		t := i.Topics.Get(name)
		for n, r := range t.Replicas {
			p.place(t, control.Partition{Topic: t.ID, Index: int32(n)}, r)
		}
	}
}

// place gives one partition its place.
func (p *process) place(t *meta.Topic, at control.Partition, r meta.Replicas) {
	was, name := p.replicas[at], logName(t.Name, at.Index)
	if !slices.Contains(r.Brokers, p.n.id) {
		if was != nil {
			was.leave()
			delete(p.n.logs, name)
		}
		return
	}
	role := partition.Role{
		Self: p.n.id, Leader: r.Leader, Epoch: r.Epoch, PartitionEpoch: r.PartitionEpoch, Replicas: r.Brokers, ISR: r.ISR, MinISR: control.EffectiveMinISR(r, p.w.limits.minISR),
	}
	moved := was == nil || role.LeaderChanged(&was.role)
	if was == nil {
		l := p.n.logs[name]
		if l != nil && l.shut {
			if !role.Follows() || counts(r, p.n.id) {
				return // it is offline
			}
			l = nil
		}
		if l == nil {
			l = &log{topic: t.ID}
			p.n.logs[name] = l
		}
		was = &replica{p: p, at: at, log: l, core: partition.Core{Lag: p.w.limits.lag}}
		p.replicas[at] = was
		if !counts(r, p.n.id) { // it serves no reader before it has compared its log with the leader's and joined the ISR
			was.shown = l.high
		}
	} else if moved {
		p.unfollow(was)
	}
	was.take(role)
	if moved && role.Follows() {
		p.follow(was, role.Leader, was.anew(r))
	}
	was.copies()
}

// take is Partition.Take.
func (r *replica) take(role partition.Role) {
	if role.Epoch < r.role.Epoch || role.PartitionEpoch < r.role.PartitionEpoch {
		r.p.w.broken("V17: broker %d goes back from %+v to %+v", r.p.n.id, r.role, role)
	}
	if role.Epoch != r.role.Epoch {
		r.epochHigh = 0
		r.p.w.say("broker %d: %d is led by %d in epoch %d, ISR %v; it has [%d, %d, %d)", r.p.n.id, r.at.Index, role.Leader, role.Epoch, role.ISR, r.log.start, r.log.flushed, r.log.end)
	}
	r.log.fence = max(r.log.fence, role.Epoch)
	r.step(partition.RoleChanged{Role: role, High: max(r.log.high, r.log.start), End: r.log.end, Flushed: r.log.flushed, Now: r.p.w.time()})
	if high := r.core.HighWatermark(); high < r.log.high {
		r.p.w.broken("V38: broker %d shows %d up to %d, and has checkpointed %d", r.p.n.id, r.at.Index, high, r.log.high)
	}
}

// leave ends a replica that is not to be here any more.
func (r *replica) leave() {
	r.p.unfollow(r)
	r.gone = true
	r.refuse()
	delete(r.p.replicas, r.at)
}

func (r *replica) refuse() {
	all := append(r.committed, r.alone...)
	r.committed, r.alone = nil, nil
	for _, w := range all {
		w.done(false)
	}
}

// step is Partition.step.
func (r *replica) step(e partition.Event) {
	w := r.p.w
	fx := r.core.Step(e)
	if r.core.Role().PartitionEpoch != r.role.PartitionEpoch {
		r.asked = nil
	}
	r.role = r.core.Role()
	r.look()
	if fx.Resign || fx.Fail {
		r.refuse()
		r.feed()
	}
	if fx.Committed != batch.NoOffset {
		r.committed = tell(r.committed, fx.Committed)
	}
	if fx.LocalAck != batch.NoOffset {
		r.alone = tell(r.alone, fx.LocalAck)
	}
	if fx.Flushed != batch.NoOffset {
		r.feed()
		if s := r.p.sources[r.role.Leader]; s != nil {
			s.dry()
		}
	}
	if fx.ProposeISR != nil {
		w.say("broker %d asks for ISR %v of %d, in version %d", r.p.n.id, fx.ProposeISR, r.at.Index, r.role.PartitionEpoch)
		r.asked = append(r.asked, fx.ProposeISR...)
		r.p.propose(r, fx.ProposeISR)
	}
}

// look holds the high watermark to what is true.
func (r *replica) look() {
	high := r.core.HighWatermark()
	if r.role.Leads() {
		r.p.w.truth[r.at].begins(r)
		r.knows()
		if high < r.epochHigh {
			r.p.w.broken("V12: broker %d leads %d in epoch %d, and its high watermark falls from %d to %d", r.p.n.id, r.at.Index, r.role.Epoch, r.epochHigh, high)
		}
		r.epochHigh = high
	}
	if high > r.shown {
		r.commits(high)
		r.p.w.truth[r.at].show(r, r.shown, high)
	}
	r.shown = high
}

func tell(all []waiting, end batch.Offset) []waiting {
	for len(all) > 0 && all[0].until <= end {
		done := all[0].done
		all = all[1:]
		done(true)
	}
	return all
}

func add(all []waiting, w waiting) []waiting {
	i := len(all)
	for i > 0 && all[i-1].until > w.until {
		i--
	}
	return slices.Insert(all, i, w)
}

// produce is Partition.Append, or, if not all, AppendHere. Whoever appends may have to wait between two steps of it. done is told what was appended:
// nothing, if it was refused.
func (r *replica) produce(records int, all bool, done func(e entry, ok bool)) {
	r.write(records, all, func() (any, error) { return nil, nil }, done)
}

// write is produce of records that mean something. what says what, when the log takes them, or that it must not.
func (r *replica) write(records int, all bool, what func() (any, error), done func(e entry, ok bool)) {
	w, role := r.p.w, r.role
	if least := min(max(role.MinISR, 1), len(role.Replicas)); !role.Leads() || all && len(role.ISR) < least {
		done(entry{}, false)
		return
	}
	wait := func(f func()) {
		if d := w.held(3 * time.Second); d > 0 {
			w.after(d, r.p, f)
			return
		}
		f()
	}
	wait(func() {
		e, err := r.append(role.Epoch, records, what)
		if err != nil {
			done(entry{}, false)
			return
		}
		wait(func() { r.await(role.Epoch, e, all, done) })
	})
}

// append has the log take records, and begins to flush them.
func (r *replica) append(epoch batch.Epoch, records int, what func() (any, error)) (entry, error) {
	w := r.p.w
	means, err := what()
	if err != nil {
		return entry{}, err
	}
	w.values++
	if r.gone {
		return entry{}, partition.ErrClosed
	}
	if r.p.n.full {
		return entry{}, engine.ErrFull
	}
	e, err := r.log.append(epoch, records, w.values)
	if err != nil {
		return entry{}, err
	}
	w.truth[r.at].appended(r, e)
	if means != nil {
		w.means[e.value] = means
	}
	r.flush()
	return e, nil
}

// await has done told when an entry counts that was appended in an epoch.
func (r *replica) await(epoch batch.Epoch, e entry, all bool, done func(e entry, ok bool)) {
	ready, lost := r.core.AckStatus(epoch, e.next, all)
	if !lost {
		r.core.Step(partition.Appended{End: e.next})
	}
	q := &r.alone
	if all {
		q = &r.committed
	}
	answer := func(ok bool) {
		if ok {
			r.acknowledges(epoch, e)
		}
		done(e, ok)
	}
	if ready || lost || r.gone {
		answer(ready)
		return
	}
	*q = add(*q, waiting{e.next, answer})
}

// flush brings to the disk what there is, some time later.
func (r *replica) flush() {
	if r.flushing || r.log.flushed == r.log.end {
		return
	}
	r.flushing = true
	end, cut := r.log.end, r.log.cuts
	r.p.w.after(r.p.w.between(100*time.Microsecond, max(r.p.n.slow, 2*time.Millisecond)), r.p, func() {
		r.flushing = false
		if r.gone {
			return
		}
		if r.p.n.dead {
			r.p.w.plays(flushFails, !r.failed && len(r.replicated(r.log.flushed)) > 0)
			r.failed, r.log.sending = true, 0
			r.step(partition.Failed{})
			return
		}
		if r.log.cuts == cut {
			r.wrote(end)
		}
		r.flush()
	})
	if r.role.Leads() && !r.failed && !r.p.n.legacy && !r.p.w.chance(10) { // the engine's cache may have no room
		r.log.sending = end
		r.feed()
	}
}

func (r *replica) wrote(end batch.Offset) {
	r.log.flushed = end
	r.step(partition.Flushed{End: end})
}

type wanted struct {
	control.Proposal
	refused func()
}

// propose has the controller asked for who is in sync, as cluster.isrs does: all at once, one request at a time.
func (p *process) propose(r *replica, isr []int32) {
	p.wanted[r.at] = wanted{control.Proposal{Partition: r.at, Epoch: r.role.Epoch, Version: r.role.PartitionEpoch, ISR: isr}, func() { r.step(partition.ProposalFailed{}) }}
	p.w.after(0, p, p.proposeAll)
}

func (p *process) proposeAll() {
	if p.asking || len(p.wanted) == 0 {
		return
	}
	var all []wanted
	ask := make([]control.Proposal, 0, len(p.wanted))
	for _, at := range inOrder(p.wanted) {
		all, ask = append(all, p.wanted[at]), append(ask, p.wanted[at].Proposal)
	}
	clear(p.wanted)
	epoch := int64(0)
	if b := p.of(p.store.Image()); b != nil {
		epoch = b.Epoch
	}
	p.asking = true
	refused := make([]bool, len(all))
	p.ask(2*time.Second, func(i *meta.Image) ([]meta.Change, error) {
		changes, errs, err := p.w.rules().Alter(i, p.n.id, epoch, ask)
		for n, e := range errs {
			refused[n] = e != nil
		}
		return changes, err
	}, func(err error) {
		p.asking = false
		for n, x := range all {
			if err != nil || refused[n] {
				x.refused()
			}
		}
		p.proposeAll()
	})
}

func logName(topic string, index int32) string { return topic + "-" + strconv.Itoa(int(index)) }
