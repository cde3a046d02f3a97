package sim

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// source is a leader that a process copies from, as follow has it.
type source struct {
	p      *process
	leader int32
	copies map[control.Partition]*copied
	gone   []control.Partition
	asking []*copied
	wet    []*copied // have received what is not on the disk yet
	feed   *feed     // at the other end; nil: there is no connection
	out    *conn
	open   int // fetches without an answer
	life   int64
	busy   bool
}

type copied struct {
	r     *replica
	flush batch.Offset
	start batch.Offset // of this log, as the leader was told last
	left  bool
	back  bool // it is being made anew, and not asked about before that
	full  bool // there was no room for what came last
}

// follow copies a replica from a leader from now on; anew: what is here of it goes first.
func (p *process) follow(r *replica, leader int32, anew bool) {
	s := p.sources[leader]
	if s == nil {
		s = &source{p: p, leader: leader, copies: map[control.Partition]*copied{}}
		p.sources[leader] = s
	}
	c := &copied{r: r, back: anew}
	s.copies[r.at] = c
	ask := func() {
		s.asking = append(s.asking, c)
		s.wake()
	}
	if !anew {
		ask()
		return
	}
	p.w.after(p.w.between(0, 50*time.Millisecond)+p.w.held(3*time.Second), p, func() {
		if !c.left {
			r.empty()
			c.back = false
			ask()
		}
	})
}

// unfollow copies it no more.
func (p *process) unfollow(r *replica) {
	for _, leader := range slices.Sorted(maps.Keys(p.sources)) {
		s := p.sources[leader]
		if c := s.copies[r.at]; c != nil && c.r == r {
			delete(s.copies, r.at)
			c.left = true
			s.gone = append(s.gone, r.at)
			s.wake()
		}
	}
}

// wake has the loop of a source go round, some time later.
func (s *source) wake() {
	if s.busy {
		return
	}
	s.busy = true
	s.p.w.after(s.p.w.between(0, 500*time.Microsecond), s.p, func() {
		s.busy = false
		s.ask()
	})
}

// ask sends a fetch if there is something new to say, or none waits.
func (s *source) ask() {
	if b := s.p.of(s.p.store.Image()); b != nil && b.Epoch != s.life {
		s.life = b.Epoch
		s.askAll()
	}
	s.soak()
	due := len(s.asking) > 0 || len(s.gone) > 0
	if s.open == 2 || s.open > 0 && !due || s.open == 0 && len(s.copies) == 0 {
		return
	}
	if s.feed == nil && !s.connect() {
		s.p.w.after(50*time.Millisecond, s.p, s.wake)
		return
	}
	var at []partition.Position
	var parts []control.Partition
	for _, c := range s.asking {
		if c.left {
			continue
		}
		pos := c.r.role.Position(c.r.log)
		c.r.says(pos.End)
		c.start = c.r.log.start
		pos.Life, pos.Start, pos.Full = s.life, c.start, c.full
		at, parts = append(at, pos), append(parts, c.r.at)
	}
	gone, f := s.gone, s.feed
	s.asking, s.gone = nil, nil
	s.open++
	s.out.send(func() { f.fetch(gone, parts, at) })
	s.wake()
}

// soak keeps back those of which more has been appended than is on the disk.
func (s *source) soak() {
	s.asking = slices.DeleteFunc(s.asking, func(c *copied) bool {
		if c.left || c.r.log.flushed == c.r.log.end {
			return false
		}
		c.flush = c.r.log.end
		s.wet = append(s.wet, c)
		return true
	})
}

func (s *source) connect() bool {
	w := s.p.w
	to := w.nodes[s.leader-1].p
	if to == nil || w.cut[[2]int32{s.p.n.id, s.leader}] || w.cut[[2]int32{s.leader, s.p.n.id}] {
		return false
	}
	s.out = w.dial(s.p, to)
	s.feed = &feed{p: to, back: w.dial(to, s.p), to: s, asked: map[control.Partition]*asked{}, behind: map[control.Partition]*asked{}}
	return true
}

// hangUp ends the connections with a process that is gone, or all.
func (p *process) hangUp(with *process) {
	for _, leader := range slices.Sorted(maps.Keys(p.sources)) {
		s := p.sources[leader]
		if s.feed == nil || with != nil && s.feed.p != with {
			continue
		}
		s.out.end()
		s.feed.back.end()
		s.feed, s.open = nil, 0
		s.askAll()
		s.wake()
	}
}

// askAll has all be asked about, whatever the leader knows of them.
func (s *source) askAll() {
	s.asking, s.wet = nil, nil
	for _, at := range inOrder(s.copies) {
		if c := s.copies[at]; !c.back {
			s.asking = append(s.asking, c)
		}
	}
}

// told is what a leader says of one partition.
type told struct {
	at       control.Partition
	epoch    batch.Epoch // in which it was asked
	diverged *partition.Diverged
	err      error
	start    batch.Offset
	high     batch.Offset
	entries  []entry
}

// take takes in an answer. The feed is that of the connection by which it came.
func (s *source) take(f *feed, answer []told) {
	if s.feed != f {
		return
	}
	s.open--
	for _, in := range answer {
		if c := s.copies[in.at]; c != nil && !c.back {
			s.receive(c, in)
		}
	}
	s.dry()
	s.wake()
}

func (s *source) receive(c *copied, in told) {
	r, w := c.r, s.p.w
	if r.role.Leads() || in.epoch != r.role.Epoch {
		return
	}
	switch {
	case in.diverged != nil:
		s.asking, c.full = append(s.asking, c), false
		if !in.diverged.Keeps(r.log, in.start, 0) {
			r.restart(in.start)
		} else {
			r.diverge(*in.diverged)
		}
		return
	case errors.Is(in.err, engine.ErrOffsetOutOfRange) && !partition.Outrun(r.log, in.start):
		return
	case errors.Is(in.err, engine.ErrOffsetOutOfRange):
		s.asking, c.full = append(s.asking, c), false
		r.restart(in.start)
		return
	case in.err != nil:
		s.rest(c, 200*time.Millisecond)
		return
	}
	for _, e := range in.entries {
		if e.next <= r.log.end {
			continue
		}
		if s.p.n.full && c.full {
			s.receive(c, told{epoch: in.epoch, err: engine.ErrFull})
			return
		}
		if s.p.n.full { // the leader is to know at once
			s.asking, c.full = append(s.asking, c), true
			return
		}
		if e.base < r.log.start && r.log.start == r.log.end {
			r.restart(e.base)
		}
		if err := r.log.receive(e); err != nil {
			s.receive(c, told{epoch: in.epoch, err: errTimeout})
			return
		}
		w.truth[r.at].received(r, e)
		r.core.Step(partition.Appended{End: e.next})
	}
	if len(in.entries) > 0 {
		c.flush, c.full = r.log.end, false
		s.wet = append(s.wet, c)
		r.flush()
	}
	if in.high >= 0 {
		r.step(partition.Told{High: in.high})
		if in.start > r.log.start && in.start <= r.log.flushed {
			r.log.trim(in.start)
		}
		if in.start > c.start && len(in.entries) == 0 { // the leader wants to know when that is done
			s.rest(c, 5*time.Millisecond)
		}
	}
}

// rest has a copy be asked about again later.
func (s *source) rest(c *copied, d time.Duration) {
	s.p.w.after(d, s.p, func() {
		if !c.left {
			s.asking = append(s.asking, c)
			s.wake()
		}
	})
}

// restart is Copy.Restart.
func (r *replica) restart(at batch.Offset) {
	r.p.w.say("broker %d begins %d anew at %d", r.p.n.id, r.at.Index, at)
	r.p.w.truth[r.at].cut(r, at)
	r.log.restart(at)
	r.shown = min(r.shown, at)
	r.step(partition.Restarted{At: at})
}

// diverge is Copy.Diverged.
func (r *replica) diverge(d partition.Diverged) {
	to := d.Cut(r.log)
	if to < r.log.end && r.log.flushed < r.log.end {
		r.log.cuts++
		r.wrote(r.log.end) // a cut waits for what is under way
	}
	r.p.w.say("broker %d cuts %d from %d to %d, since epoch %d ends at %d", r.p.n.id, r.at.Index, r.log.end, to, d.Epoch, d.End)
	r.p.w.truth[r.at].cut(r, to)
	r.log.cut(to)
	r.shown = min(r.shown, r.log.end)
	r.step(partition.Cut{End: r.log.end})
}

// dry has those be asked about again that have on the disk what they got.
func (s *source) dry() {
	n := len(s.wet)
	s.wet = slices.DeleteFunc(s.wet, func(c *copied) bool {
		if !c.left && c.r.log.flushed < c.flush {
			return false
		}
		if !c.left {
			s.asking = append(s.asking, c)
		}
		return true
	})
	if len(s.wet) < n {
		s.wake()
	}
}

// feed is what a follower copies by one connection, as api has it for a leader.
type feed struct {
	p      *process
	back   *conn
	to     *source
	asked  map[control.Partition]*asked
	behind map[control.Partition]*asked // that may have been told of an older high watermark than there is
	answer []told
	waits  []int // fetches, by number
	count  int
}

type asked struct {
	r     *replica
	epoch batch.Epoch
	from  batch.Offset
	told  batch.Offset
	start batch.Offset // of the leader's log, as far as the follower knows
}

// fetch takes in where a follower is, when it arrives.
func (f *feed) fetch(gone, parts []control.Partition, all []partition.Position) {
	for _, at := range gone {
		f.forget(at)
	}
	fit := f.p.store.Image().Fit
	for n, at := range parts {
		pos := all[n]
		r := f.p.replicas[at]
		if r == nil {
			f.answer = append(f.answer, told{at: at, epoch: pos.Epoch, err: partition.ErrNotLeader, high: -1})
			continue
		}
		a := &asked{r: r, epoch: pos.Epoch, from: pos.End, start: pos.Start}
		if old := f.behind[at]; old != nil && old.epoch == a.epoch {
			a.told = old.told
		}
		diverged, err := r.role.Meet(r.log, pos)
		if err != nil || diverged != nil {
			f.forget(at)
			f.answer = append(f.answer, told{at: at, epoch: pos.Epoch, diverged: diverged, err: err, start: r.log.start, high: -1})
			continue
		}
		r.step(partition.Fetched{Epoch: pos.Epoch, Broker: pos.Broker, Life: pos.Life, End: pos.End, Start: pos.Start, Keeps: pos.Start < r.log.start, Full: pos.Full, Fit: fit, Now: f.p.w.time()})
		f.asked[at], f.behind[at] = a, a
	}
	f.count++
	number := f.count
	f.waits = append(f.waits, number)
	f.p.w.after(500*time.Millisecond, f.p, func() {
		if len(f.waits) > 0 && f.waits[0] <= number && !f.back.broken {
			f.reply(f.highs(nil))
		}
	})
	f.fill()
}

func (f *feed) forget(at control.Partition) {
	delete(f.asked, at)
	delete(f.behind, at)
}

// feed has followers be told what is new on this disk.
func (r *replica) feed() {
	for _, n := range r.p.w.nodes {
		if n.p == nil {
			continue
		}
		if s := n.p.sources[r.p.n.id]; s != nil && s.feed != nil && s.feed.p == r.p && s.feed.asked[r.at] != nil {
			s.feed.fill()
		}
	}
}

// fill answers a fetch that waits, if there is something to say.
func (f *feed) fill() {
	if len(f.waits) == 0 {
		return
	}
	out := f.answer
	f.answer = nil
	for _, at := range inOrder(f.asked) {
		a := f.asked[at]
		if a.r.gone || !a.r.role.Leads() || a.r.role.Epoch != a.epoch {
			f.forget(at)
			out = append(out, told{at: at, epoch: a.epoch, err: partition.ErrNotLeader, high: -1})
			continue
		}
		if a.from < a.r.log.start { // it was let go of since that was asked
			f.forget(at)
			out = append(out, told{at: at, epoch: a.epoch, err: engine.ErrOffsetOutOfRange, start: a.r.log.start, high: -1})
			continue
		}
		if entries := a.r.log.read(a.from, a.r.log.flushed, 1+f.p.w.rng.IntN(5)); len(entries) > 0 {
			delete(f.asked, at) // until it has that on its disk
			out = append(out, a.tell(at, entries))
		} else if a.start < a.r.log.start {
			out = append(out, a.tell(at, nil))
		}
	}
	if len(out) > 0 {
		f.reply(f.highs(out))
	}
}

// highs adds the high watermarks that have moved, of partitions of which nothing else is said.
func (f *feed) highs(out []told) []told {
	for _, at := range inOrder(f.behind) {
		a := f.behind[at]
		if high := a.r.core.HighWatermark(); a.r.role.Leads() && a.r.role.Epoch == a.epoch && high > a.told && !slices.ContainsFunc(out, func(t told) bool { return t.at == at }) {
			out = append(out, a.tell(at, nil))
		}
	}
	return out
}

// tell has a follower be told of a partition as it is now.
func (a *asked) tell(at control.Partition, entries []entry) told {
	a.told, a.start = a.r.core.HighWatermark(), a.r.log.start
	return told{at: at, epoch: a.epoch, entries: entries, high: a.told, start: a.start}
}

func (f *feed) reply(out []told) {
	f.waits = f.waits[1:]
	f.back.send(func() { f.to.take(f, out) })
	if len(f.waits) > 0 && len(f.answer) > 0 {
		f.fill()
	}
}
