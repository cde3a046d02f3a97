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
	start batch.Offset // of this log, as the leader was told last
	left  bool
	back  bool // it is being made anew, and not asked about before that
	full  bool // there was no room for what came last

	resting    int  // backoffs that have not ended
	pipelined  bool // the last response was appended
	continuity partition.Continuity
	unflushed  []batch.Offset // the log's end after each response that is not acknowledged yet
}

// fetchAt is what a fetch says of one partition.
type fetchAt struct {
	partition.Position
	window int // in batches, which stand for bytes
}

// window is how much the leader may have in flight; 0: it rewinds, and responds once.
func (s *source) window(c *copied) int {
	if !c.pipelined || s.p.n.legacy {
		return 0
	}
	return 1 + int(c.r.role.Epoch+batch.Epoch(s.p.n.id))%3*4
}

// awaitFlush schedules an acknowledgement for when the log is flushed up to its current end.
func (s *source) awaitFlush(c *copied) {
	if c.unflushed = append(c.unflushed, c.r.log.end); !slices.Contains(s.wet, c) {
		s.wet = append(s.wet, c)
	}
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
	if s.open == 3 || s.open > 0 && !due || s.open == 0 && len(s.copies) == 0 {
		return
	}
	if s.feed == nil && !s.connect() {
		s.p.w.after(50*time.Millisecond, s.p, s.wake)
		return
	}
	var at []fetchAt
	var parts []control.Partition
	for _, c := range s.asking {
		if c.left {
			continue
		}
		pos := c.r.role.Position(c.r.log)
		c.r.says(pos.End)
		c.start = c.r.log.start
		pos.BrokerEpoch, pos.Start, pos.Full = s.life, c.start, c.full
		at, parts = append(at, fetchAt{pos, s.window(c)}), append(parts, c.r.at)
	}
	gone, f := s.gone, s.feed
	s.asking, s.gone = nil, nil
	s.open++
	s.out.send(func() { f.fetch(gone, parts, at) })
	s.wake()
}

// soak holds back the partitions that are to fetch without a window, until their logs are flushed.
func (s *source) soak() {
	s.asking = slices.DeleteFunc(s.asking, func(c *copied) bool {
		if c.left || s.window(c) > 0 || c.r.log.flushed == c.r.log.end {
			return false
		}
		c.unflushed = nil
		s.awaitFlush(c)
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
		c := s.copies[at]
		if c.pipelined, c.unflushed = false, nil; !c.back {
			s.asking = append(s.asking, c)
		}
	}
}

// told is what a leader says of one partition.
type told struct {
	at         control.Partition
	epoch      batch.Epoch // in which it was asked
	diverged   *partition.Diverged
	err        error
	start      batch.Offset
	high       batch.Offset
	entries    []entry
	from, next batch.Offset // the range that entries cover; a legacy leader does not say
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
	case !s.p.n.legacy && !c.continuity.Continues(in.from, r.log.end):
		w.plays(responseGap, true)
		if c.pipelined = false; c.resting == 0 && !c.full {
			s.asking = append(s.asking, c)
		}
		return
	case in.diverged != nil:
		s.startOver(c)
		if !in.diverged.CanTruncate(r.log, in.start, 0) {
			r.restart(in.start)
		} else {
			r.diverge(*in.diverged)
		}
		return
	case errors.Is(in.err, engine.ErrOffsetOutOfRange) && !partition.MustRestart(r.log, in.start):
		return
	case errors.Is(in.err, engine.ErrOffsetOutOfRange):
		s.startOver(c)
		r.restart(in.start)
		return
	case in.err != nil:
		c.pipelined = false
		c.resting++
		s.rest(c, 200*time.Millisecond)
		w.after(200*time.Millisecond, s.p, func() { c.resting-- })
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
			s.asking, c.full, c.pipelined = append(s.asking, c), true, false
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
		c.full, c.pipelined = false, true
		c.continuity.Appended(in.next)
		s.awaitFlush(c)
		r.flush()
	}
	if in.high >= 0 {
		r.step(partition.LeaderCommitted{High: in.high})
		if in.start > r.log.start && in.start <= r.log.flushed {
			r.log.trim(in.start)
		}
		if in.start > c.start && len(in.entries) == 0 { // the leader wants to know when that is done
			s.rest(c, 5*time.Millisecond)
		}
	}
}

// startOver resets a partition whose log is about to be truncated, and schedules its next fetch.
func (s *source) startOver(c *copied) {
	c.full, c.pipelined, c.continuity, c.unflushed = false, false, partition.Continuity{}, nil
	s.asking = append(s.asking, c)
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
	to := d.TruncationOffset(r.log)
	if to < r.log.end && r.log.flushed < r.log.end {
		r.log.cuts++
		r.wrote(r.log.end) // a cut waits for what is under way
	}
	r.p.w.say("broker %d cuts %d from %d to %d, since epoch %d ends at %d", r.p.n.id, r.at.Index, r.log.end, to, d.Epoch, d.End)
	r.p.w.truth[r.at].cut(r, to)
	for _, e := range r.log.read(to, r.log.end, 1<<30) {
		r.p.w.plays(leaderReturns, r.p.w.lostBy[e.value] == r.role.Leader)
	}
	r.log.cut(to)
	r.shown = min(r.shown, r.log.end)
	r.step(partition.Truncated{End: r.log.end})
}

// dry schedules a fetch for the partitions that have flushed at least one whole response.
func (s *source) dry() {
	due := len(s.asking)
	s.wet = slices.DeleteFunc(s.wet, func(c *copied) bool {
		n := 0
		for n < len(c.unflushed) && c.unflushed[n] <= c.r.log.flushed {
			n++
		}
		if c.unflushed = c.unflushed[n:]; n > 0 && !c.left {
			s.asking = append(s.asking, c)
		}
		return c.left || len(c.unflushed) == 0
	})
	if len(s.asking) > due {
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
	acked batch.Offset
	told  batch.Offset
	start batch.Offset // of the leader's log, as far as the follower knows

	progress partition.Progress
}

// fetch takes in where a follower is, when it arrives.
func (f *feed) fetch(gone, parts []control.Partition, all []fetchAt) {
	for _, at := range gone {
		f.forget(at)
	}
	fit := f.p.store.Image().EligibleForISR
	for n, at := range parts {
		pos := all[n]
		r := f.p.replicas[at]
		if r == nil {
			f.answer = append(f.answer, told{at: at, epoch: pos.Epoch, err: partition.ErrNotLeader, high: -1})
			continue
		}
		a := &asked{r: r, epoch: pos.Epoch, acked: pos.End, start: pos.Start}
		if old := f.asked[at]; old != nil && old.r == r && old.epoch == a.epoch {
			a.told, a.progress = old.told, old.progress
		}
		diverged, err := r.role.ValidateFetch(sendableLog{r.log}, pos.Position)
		if err != nil || diverged != nil {
			f.forget(at)
			f.answer = append(f.answer, told{at: at, epoch: pos.Epoch, diverged: diverged, err: err, start: r.log.start, high: -1})
			continue
		}
		f.p.w.plays(ackAhead, pos.End > r.log.flushed)
		if f.p.n.legacy {
			f.p.w.plays(oldLeader, pos.window > 0)
			pos.window = 0
		}
		a.progress.Ack(pos.End, pos.window)
		r.step(partition.Fetched{Epoch: pos.Epoch, Broker: pos.Broker, BrokerEpoch: pos.BrokerEpoch, End: pos.End, Start: pos.Start, HasDeleted: pos.Start < r.log.start, Full: pos.Full, Eligible: fit, Now: f.p.w.time()})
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
	if f.fill(); len(f.waits) > 2 { // the follower needs room for its next acknowledgement
		f.reply(f.highs(nil))
	}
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
		if a.progress.Paused() {
			continue
		}
		from := a.progress.Next()
		if a.r.gone || !a.r.role.Leads() || a.r.role.Epoch != a.epoch {
			f.forget(at)
			out = append(out, told{at: at, epoch: a.epoch, err: partition.ErrNotLeader, high: -1})
			continue
		}
		if from < a.r.log.start { // it was let go of since that was asked
			f.forget(at)
			out = append(out, told{at: at, epoch: a.epoch, err: engine.ErrOffsetOutOfRange, start: a.r.log.start, high: -1})
			continue
		}
		if entries := a.r.log.read(from, a.r.log.sendable(), 1+f.p.w.rng.IntN(5)); len(entries) > 0 {
			out = append(out, f.send(at, a, entries))
		} else if a.start < a.r.log.start {
			out = append(out, a.tell(at, nil))
		}
	}
	if len(out) > 0 {
		f.reply(f.highs(out))
	}
}

// send builds the response with a partition's next batches, and moves the send position.
func (f *feed) send(at control.Partition, a *asked, entries []entry) told {
	w, out := f.p.w, a.tell(at, entries)
	from, next := a.progress.Next(), entries[len(entries)-1].next
	if !f.p.n.legacy {
		out.from, out.next = from, next
	}
	w.plays(severalFetches, from > a.acked)
	w.plays(oldFollower, f.to.p.n.legacy && next > a.r.log.flushed)
	a.progress.Sent(next, len(entries))
	return out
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
	f.fill()
}
