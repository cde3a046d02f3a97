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

// fetcher models the fetcher of package replication: it replicates partitions from one leader.
type fetcher struct {
	p           *process
	leader      int32
	partitions  map[control.Partition]*fetchState
	forgotten   []control.Partition
	due         []*fetchState
	flushing    []*fetchState // partitions with received but unflushed batches
	session     *fetchSession // the leader's end of the connection; nil if disconnected
	out         *conn
	inFlight    int // fetches without a response
	brokerEpoch int64
	busy        bool
}

type fetchState struct {
	r          *replica
	start      batch.Offset // the log start offset last reported to the leader
	removed    bool
	rebuilding bool // the replica is about to be emptied, and must not fetch before that
	full       bool // the last append failed because the disk is full

	backoffs   int  // backoffs that have not ended
	pipelined  bool // the last response was appended
	continuity partition.Continuity
	unflushed  []batch.Offset // the log's end after each response that is not acknowledged yet
}

// fetchAt is one partition of a fetch request.
type fetchAt struct {
	partition.Position
	window int // in batches, which stand for bytes
}

// window returns how much the leader may have in flight. With 0 the leader rewinds and responds once.
func (s *fetcher) window(c *fetchState) int {
	if !c.pipelined || s.p.n.legacy {
		return 0
	}
	return 1 + int(c.r.role.Epoch+batch.Epoch(s.p.n.id))%3*4
}

// awaitFlush schedules an acknowledgement for when the log is flushed up to its current end.
func (s *fetcher) awaitFlush(c *fetchState) {
	if c.unflushed = append(c.unflushed, c.r.log.end); !slices.Contains(s.flushing, c) {
		s.flushing = append(s.flushing, c)
	}
}

// follow starts replicating from a leader. If rebuild is set, it empties the replica first.
func (p *process) follow(r *replica, leader int32, rebuild bool) {
	s := p.fetchers[leader]
	if s == nil {
		s = &fetcher{p: p, leader: leader, partitions: map[control.Partition]*fetchState{}}
		p.fetchers[leader] = s
	}
	c := &fetchState{r: r, rebuilding: rebuild}
	s.partitions[r.at] = c
	ask := func() {
		s.due = append(s.due, c)
		s.wake()
	}
	if !rebuild {
		ask()
		return
	}
	p.w.after(p.w.between(0, 50*time.Millisecond)+p.w.stallTime(3*time.Second), p, func() {
		if !c.removed {
			r.rebuild()
			c.rebuilding = false
			ask()
		}
	})
}

// unfollow stops replicating a partition.
func (p *process) unfollow(r *replica) {
	for _, leader := range slices.Sorted(maps.Keys(p.fetchers)) {
		s := p.fetchers[leader]
		if c := s.partitions[r.at]; c != nil && c.r == r {
			delete(s.partitions, r.at)
			c.removed = true
			s.forgotten = append(s.forgotten, r.at)
			s.wake()
		}
	}
}

// wake schedules an iteration of the fetcher's loop.
func (s *fetcher) wake() {
	if s.busy {
		return
	}
	s.busy = true
	s.p.w.after(s.p.w.between(0, 500*time.Microsecond), s.p, func() {
		s.busy = false
		s.fetch()
	})
}

// fetch sends a fetch request if a partition is due or no request is in flight.
func (s *fetcher) fetch() {
	if b := s.p.registered(s.p.store.Image()); b != nil && b.Epoch != s.brokerEpoch {
		s.brokerEpoch = b.Epoch
		s.refetchAll()
	}
	s.deferUnflushed()
	due := len(s.due) > 0 || len(s.forgotten) > 0
	if s.inFlight == 3 || s.inFlight > 0 && !due || s.inFlight == 0 && len(s.partitions) == 0 {
		return
	}
	if s.session == nil && !s.connect() {
		s.p.w.after(50*time.Millisecond, s.p, s.wake)
		return
	}
	var at []fetchAt
	var parts []control.Partition
	for _, c := range s.due {
		if c.removed {
			continue
		}
		pos := c.r.role.Position(c.r.log)
		c.r.checkFetchOffset(pos.End)
		c.start = c.r.log.start
		pos.BrokerEpoch, pos.Start, pos.Full = s.brokerEpoch, c.start, c.full
		at, parts = append(at, fetchAt{pos, s.window(c)}), append(parts, c.r.at)
	}
	gone, f := s.forgotten, s.session
	s.due, s.forgotten = nil, nil
	s.inFlight++
	s.out.send(func() { f.fetch(gone, parts, at) })
	s.wake()
}

// deferUnflushed delays the partitions that would fetch without a window until their logs are flushed.
func (s *fetcher) deferUnflushed() {
	s.due = slices.DeleteFunc(s.due, func(c *fetchState) bool {
		if c.removed || s.window(c) > 0 || c.r.log.flushed == c.r.log.end {
			return false
		}
		c.unflushed = nil
		s.awaitFlush(c)
		return true
	})
}

func (s *fetcher) connect() bool {
	w := s.p.w
	to := w.nodes[s.leader-1].p
	if to == nil || w.cut[[2]int32{s.p.n.id, s.leader}] || w.cut[[2]int32{s.leader, s.p.n.id}] {
		return false
	}
	s.out = w.dial(s.p, to)
	s.session = &fetchSession{p: to, out: w.dial(to, s.p), to: s, partitions: map[control.Partition]*sessionPartition{},
		staleHigh: map[control.Partition]*sessionPartition{}}
	return true
}

// disconnect closes the fetch connections to a process, or all of them if with is nil.
func (p *process) disconnect(with *process) {
	for _, leader := range slices.Sorted(maps.Keys(p.fetchers)) {
		s := p.fetchers[leader]
		if s.session == nil || with != nil && s.session.p != with {
			continue
		}
		s.out.close()
		s.session.out.close()
		s.session, s.inFlight = nil, 0
		s.refetchAll()
		s.wake()
	}
}

// refetchAll makes every partition due, regardless of the leader's session state.
func (s *fetcher) refetchAll() {
	s.due, s.flushing = nil, nil
	for _, at := range sortedKeys(s.partitions) {
		c := s.partitions[at]
		if c.pipelined, c.unflushed = false, nil; !c.rebuilding {
			s.due = append(s.due, c)
		}
	}
}

// partitionResponse is one partition of a fetch response.
type partitionResponse struct {
	at         control.Partition
	epoch      batch.Epoch // of the request
	diverged   *partition.Diverged
	err        error
	start      batch.Offset
	high       batch.Offset
	entries    []entry
	from, next batch.Offset // the range that entries cover; a legacy leader omits it
}

// handleResponse handles a fetch response that arrived on the connection of session f.
func (s *fetcher) handleResponse(f *fetchSession, respond []partitionResponse) {
	if s.session != f {
		return
	}
	s.inFlight--
	for _, in := range respond {
		if c := s.partitions[in.at]; c != nil && !c.rebuilding {
			s.receive(c, in)
		}
	}
	s.ackFlushed()
	s.wake()
}

func (s *fetcher) receive(c *fetchState, in partitionResponse) {
	r, w := c.r, s.p.w
	if r.role.Leads() || in.epoch != r.role.Epoch {
		return
	}
	switch {
	case !s.p.n.legacy && !c.continuity.Continues(in.from, r.log.end):
		w.cover(responseGap, true)
		if c.pipelined = false; c.backoffs == 0 && !c.full {
			s.due = append(s.due, c)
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
		c.backoffs++
		s.backOff(c, 200*time.Millisecond)
		w.after(200*time.Millisecond, s.p, func() { c.backoffs-- })
		return
	}
	for _, e := range in.entries {
		if e.next <= r.log.end {
			continue
		}
		if s.p.n.full && c.full {
			s.receive(c, partitionResponse{epoch: in.epoch, err: engine.ErrFull})
			return
		}
		if s.p.n.full { // tell the leader immediately
			s.due, c.full, c.pipelined = append(s.due, c), true, false
			return
		}
		if e.base < r.log.start && r.log.start == r.log.end {
			r.restart(e.base)
		}
		if err := r.log.receive(e); err != nil {
			s.receive(c, partitionResponse{epoch: in.epoch, err: errTimeout})
			return
		}
		w.oracles[r.at].received(r, e)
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
		if in.start > c.start && len(in.entries) == 0 { // the leader waits for the new log start offset
			s.backOff(c, 5*time.Millisecond)
		}
	}
}

// startOver resets a partition whose log is about to be truncated, and schedules its next fetch.
func (s *fetcher) startOver(c *fetchState) {
	c.full, c.pipelined, c.continuity, c.unflushed = false, false, partition.Continuity{}, nil
	s.due = append(s.due, c)
}

// backOff makes a partition due again after d.
func (s *fetcher) backOff(c *fetchState, d time.Duration) {
	s.p.w.after(d, s.p, func() {
		if !c.removed {
			s.due = append(s.due, c)
			s.wake()
		}
	})
}

// restart models partition.Follower.Restart.
func (r *replica) restart(at batch.Offset) {
	r.p.w.tracef("broker %d restarts the log of partition %d at offset %d", r.p.n.id, r.at.Index, at)
	r.p.w.oracles[r.at].checkTruncation(r, at)
	r.log.restart(at)
	r.exposed = min(r.exposed, at)
	r.step(partition.Restarted{At: at})
}

// diverge models partition.Follower.Truncate.
func (r *replica) diverge(d partition.Diverged) {
	to := d.TruncationOffset(r.log)
	if to < r.log.end && r.log.flushed < r.log.end {
		r.log.truncations++
		r.wrote(r.log.end) // a truncation waits for appends in progress
	}
	r.p.w.tracef("broker %d truncates partition %d from %d to %d: epoch %d ends at %d", r.p.n.id, r.at.Index, r.log.end, to, d.Epoch, d.End)
	r.p.w.oracles[r.at].checkTruncation(r, to)
	for _, e := range r.log.read(to, r.log.end, 1<<30) {
		r.p.w.cover(leaderReturns, r.p.w.lostBy[e.value] == r.role.Leader)
	}
	r.log.truncate(to)
	r.exposed = min(r.exposed, r.log.end)
	r.step(partition.Truncated{End: r.log.end})
}

// ackFlushed schedules a fetch for the partitions that have flushed at least one whole response.
func (s *fetcher) ackFlushed() {
	due := len(s.due)
	s.flushing = slices.DeleteFunc(s.flushing, func(c *fetchState) bool {
		n := 0
		for n < len(c.unflushed) && c.unflushed[n] <= c.r.log.flushed {
			n++
		}
		if c.unflushed = c.unflushed[n:]; n > 0 && !c.removed {
			s.due = append(s.due, c)
		}
		return c.removed || len(c.unflushed) == 0
	})
	if len(s.due) > due {
		s.wake()
	}
}

// fetchSession models the leader's side of one follower connection, as package api implements it.
type fetchSession struct {
	p          *process
	out        *conn
	to         *fetcher
	partitions map[control.Partition]*sessionPartition
	staleHigh  map[control.Partition]*sessionPartition // partitions whose follower may have a stale high watermark
	pending    []partitionResponse
	parked     []int // the numbers of the parked fetches
	count      int
}

type sessionPartition struct {
	r        *replica
	epoch    batch.Epoch
	acked    batch.Offset
	sentHigh batch.Offset
	start    batch.Offset // the leader's log start offset, as the follower knows it

	progress partition.Progress
}

// fetch handles a follower's fetch request.
func (f *fetchSession) fetch(gone, parts []control.Partition, all []fetchAt) {
	for _, at := range gone {
		f.forget(at)
	}
	fit := f.p.store.Image().EligibleForISR
	for n, at := range parts {
		pos := all[n]
		r := f.p.replicas[at]
		if r == nil {
			f.pending = append(f.pending, partitionResponse{at: at, epoch: pos.Epoch, err: partition.ErrNotLeader, high: -1})
			continue
		}
		a := &sessionPartition{r: r, epoch: pos.Epoch, acked: pos.End, start: pos.Start}
		if old := f.partitions[at]; old != nil && old.r == r && old.epoch == a.epoch {
			a.sentHigh, a.progress = old.sentHigh, old.progress
		}
		diverged, err := r.role.ValidateFetch(sendableLog{r.log}, pos.Position)
		if err != nil || diverged != nil {
			f.forget(at)
			f.pending = append(f.pending, partitionResponse{at: at, epoch: pos.Epoch, diverged: diverged, err: err,
				start: r.log.start, high: -1})
			continue
		}
		f.p.w.cover(ackAhead, pos.End > r.log.flushed)
		if f.p.n.legacy {
			f.p.w.cover(oldLeader, pos.window > 0)
			pos.window = 0
		}
		a.progress.Ack(pos.End, pos.window)
		r.step(partition.Fetched{Epoch: pos.Epoch, Broker: pos.Broker, BrokerEpoch: pos.BrokerEpoch, End: pos.End,
			Start: pos.Start, HasDeleted: pos.Start < r.log.start, Full: pos.Full, Eligible: fit, Now: f.p.w.time()})
		f.partitions[at], f.staleHigh[at] = a, a
	}
	f.count++
	number := f.count
	f.parked = append(f.parked, number)
	f.p.w.after(500*time.Millisecond, f.p, func() {
		if len(f.parked) > 0 && f.parked[0] <= number && !f.out.broken {
			f.reply(f.addHighWatermarks(nil))
		}
	})
	if f.complete(); len(f.parked) > 2 { // the follower needs a free slot for its next acknowledgement
		f.reply(f.addHighWatermarks(nil))
	}
}

func (f *fetchSession) forget(at control.Partition) {
	delete(f.partitions, at)
	delete(f.staleHigh, at)
}

// wakeFollowers completes the parked fetches of this partition's followers.
func (r *replica) wakeFollowers() {
	for _, n := range r.p.w.nodes {
		if n.p == nil {
			continue
		}
		if s := n.p.fetchers[r.p.n.id]; s != nil && s.session != nil && s.session.p == r.p && s.session.partitions[r.at] != nil {
			s.session.complete()
		}
	}
}

// complete responds to a parked fetch if there is anything to send.
func (f *fetchSession) complete() {
	if len(f.parked) == 0 {
		return
	}
	out := f.pending
	f.pending = nil
	for _, at := range sortedKeys(f.partitions) {
		a := f.partitions[at]
		if a.progress.Paused() {
			continue
		}
		from := a.progress.Next()
		if a.r.removed || !a.r.role.Leads() || a.r.role.Epoch != a.epoch {
			f.forget(at)
			out = append(out, partitionResponse{at: at, epoch: a.epoch, err: partition.ErrNotLeader, high: -1})
			continue
		}
		if from < a.r.log.start { // trimmed since the fetch arrived
			f.forget(at)
			out = append(out, partitionResponse{at: at, epoch: a.epoch, err: engine.ErrOffsetOutOfRange, start: a.r.log.start, high: -1})
			continue
		}
		if entries := a.r.log.read(from, a.r.log.sendable(), 1+f.p.w.rng.IntN(5)); len(entries) > 0 {
			out = append(out, f.send(at, a, entries))
		} else if a.start < a.r.log.start {
			out = append(out, a.response(at, nil))
		}
	}
	if len(out) > 0 {
		f.reply(f.addHighWatermarks(out))
	}
}

// send builds the response with a partition's next batches, and moves the send position.
func (f *fetchSession) send(at control.Partition, a *sessionPartition, entries []entry) partitionResponse {
	w, out := f.p.w, a.response(at, entries)
	from, next := a.progress.Next(), entries[len(entries)-1].next
	if !f.p.n.legacy {
		out.from, out.next = from, next
	}
	w.cover(severalFetches, from > a.acked)
	w.cover(oldFollower, f.to.p.n.legacy && next > a.r.log.flushed)
	a.progress.Sent(next, len(entries))
	return out
}

// addHighWatermarks adds the partitions that are not in out and whose high watermark has advanced.
func (f *fetchSession) addHighWatermarks(out []partitionResponse) []partitionResponse {
	for _, at := range sortedKeys(f.staleHigh) {
		a := f.staleHigh[at]
		if high := a.r.core.HighWatermark(); a.r.role.Leads() && a.r.role.Epoch == a.epoch && high > a.sentHigh &&
			!slices.ContainsFunc(out, func(t partitionResponse) bool { return t.at == at }) {
			out = append(out, a.response(at, nil))
		}
	}
	return out
}

// response builds a response with the partition's current high watermark and log start offset.
func (a *sessionPartition) response(at control.Partition, entries []entry) partitionResponse {
	a.sentHigh, a.start = a.r.core.HighWatermark(), a.r.log.start
	return partitionResponse{at: at, epoch: a.epoch, entries: entries, high: a.sentHigh, start: a.start}
}

func (f *fetchSession) reply(out []partitionResponse) {
	f.parked = f.parked[1:]
	f.out.send(func() { f.to.handleResponse(f, out) })
	f.complete()
}
