package sim

import (
	"log/slog"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/replication"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// fetcher is the shell around a replication.Core: its clock and its connection to one leader, in one lane.
type fetcher struct {
	p         *process
	leader    int32
	core      *replication.Core
	reader    reader // woken by the flushes that the core awaits
	following map[*replica]bool
	session   *fetchSession // the leader's end of the connection; nil if disconnected
	out       *conn
	busy      bool          // an iteration of the loop is scheduled
	timer     time.Duration // when the earliest timer fires
}

// fetchSettings draws a broker's replication settings. A batch has about 70 bytes.
func (p *process) fetchSettings() *replication.Shared {
	w := p.w
	s := &replication.Shared{
		Settings: replication.Settings{
			Node: p.n.id, MaxWait: 500 * time.Millisecond, Backoff: 200 * time.Millisecond, Logger: slog.New(slog.DiscardHandler),
			MaxBytes: []int{200, 1 << 20}[w.rng.IntN(2)], PartitionBytes: []int{20, 150, 400}[w.rng.IntN(3)],
			Rate:     func(decisions.Partition) int64 { return -1 },
			Protects: func(at decisions.Partition) bool { return w.policy().ProtectsCommitted(p.store.Image(), at) },
			Object:   p.object,
		},
		LogChange: func(message, partition, reason string, args ...any) {
			w.tracef("broker %d: %s %s: %s %v", p.n.id, message, partition, reason, args)
		},
	}
	return s
}

// route identifies a fetcher.
type route struct {
	leader int32
	lane   replication.Lane
}

// fetcherFor returns the fetcher for a replica's current role.
func (p *process) fetcherFor(r *replica, leader int32) *fetcher {
	to := route{leader, replication.LaneOf(&r.role)}
	s := p.fetchers[to]
	if s == nil {
		s = &fetcher{p: p, leader: leader, core: replication.NewCore(p.fetching, leader), following: map[*replica]bool{}}
		s.reader.wake = s.wake
		p.fetchers[to] = s
	}
	return s
}

// fetchersOf returns the fetchers that this process has for a leader.
func (p *process) fetchersOf(leader int32) []*fetcher {
	all := []*fetcher{p.fetchers[route{leader, replication.InSync}], p.fetchers[route{leader, replication.CatchUp}]}
	return slices.DeleteFunc(all, func(s *fetcher) bool { return s == nil })
}

// changeLane moves a replica to the lane of its role, as replication.Manager does.
func (r *replica) changeLane() {
	from := r.fetcher
	if from == nil || !from.following[r] || r.p.fetcherFor(r, from.leader) == from {
		return
	}
	to := r.p.fetcherFor(r, from.leader)
	admitted := to.core.Admits(r.at)
	r.p.w.cover(laneBusy, !admitted)
	if admitted {
		if h, ok := from.core.Release(r); ok {
			delete(from.following, r)
			r.cancelAwait(&from.reader)
			r.fetcher, to.following[r] = to, true
			to.core.Adopt(r, h)
			from.wake()
			to.wake()
			return
		}
	}
	r.p.w.after(100*time.Millisecond, r.p, r.changeLane)
}

// follow starts replicating from a leader.
func (p *process) follow(r *replica, leader int32) {
	s := p.fetcherFor(r, leader)
	r.fetcher, s.following[r] = s, true
	s.core.Add(r, r.at)
	s.changed()
}

// unfollow models replication.Manager.Stop.
func (r *replica) unfollow(free func()) (stopped bool) {
	s := r.fetcher
	if s == nil {
		return true
	}
	delete(s.following, r)
	r.cancelAwait(&s.reader)
	s.wake()
	if stopped = s.core.Remove(r, free); stopped {
		r.fetcher = nil
	}
	return stopped
}

// changed follows each call of the core.
func (s *fetcher) changed() {
	s.startRealignments()
	s.wake()
}

func (s *fetcher) startRealignments() {
	w := s.p.w
	for _, x := range s.core.StartRealignments() {
		w.after(w.between(0, 20*time.Millisecond)+w.stallTime(3*time.Second), s.p, func() {
			s.core.Realigned(s.p.monotonic(), x, x.Run())
			s.changed()
		})
	}
}

// wake schedules an iteration of the fetcher's loop.
func (s *fetcher) wake() { s.runAfter(s.p.w.between(0, 500*time.Microsecond)) }

func (s *fetcher) runAfter(d time.Duration) {
	if !s.busy {
		s.busy = true
		s.p.w.after(d, s.p, s.run)
	}
}

// run is one iteration of the loop.
func (s *fetcher) run() {
	w, brokerEpoch := s.p.w, int64(-1)
	s.busy = false
	if b := s.p.store.Image().Registered[s.p.n.id]; b != nil {
		brokerEpoch = b.Epoch
	}
	if len(s.reader.take(1<<30)) > 0 {
		s.core.AcknowledgeFlushed(s.p.monotonic())
	}
	due, wait := s.core.Poll(s.p.monotonic(), brokerEpoch)
	s.startRealignments()
	if wait < time.Hour && (s.timer <= w.now || w.now+wait < s.timer) {
		s.timer = w.now + wait
		w.after(wait, s.p, s.wake)
	}
	if !due {
		return
	}
	if s.session == nil && !s.connect() {
		s.core.Disconnected()
		s.runAfter(50 * time.Millisecond)
		return
	}
	req, f := s.core.Request(s.p.monotonic()), s.session
	for _, t := range req.Topics {
		for _, in := range t.Partitions {
			r := s.p.replicas[decisions.Partition{Topic: meta.UUID(t.TopicID), Index: in.PartitionIndex}]
			r.checkFetch(in)
			r.reportedStart = batch.Offset(in.LogStartOffset)
		}
	}
	s.out.send(func() { f.fetch(req) })
}

func (s *fetcher) connect() bool {
	w := s.p.w
	to := w.nodes[s.leader-1].p
	if to == nil || !w.connected(s.p.n, to.n) {
		return false
	}
	s.out, s.session = w.dial(s.p, to), newFetchSession(to, s)
	return true
}

// disconnect closes the fetch connections to a process.
func (p *process) disconnect(with *process) {
	for _, s := range p.fetchersOf(with.n.id) {
		if s.session != nil && s.session.p == with {
			s.out.close()
			s.session.out.close()
			s.session = nil
			s.core.Disconnected()
			s.changed()
		}
	}
}

// handleResponse handles a fetch response that arrived on the connection of session f.
func (s *fetcher) handleResponse(f *fetchSession, response *wire.FetchResponse) {
	if s.session != f {
		return
	}
	for _, t := range response.Topics {
		for _, in := range t.Partitions {
			r := s.p.replicas[decisions.Partition{Topic: meta.UUID(t.TopicID), Index: in.PartitionIndex}]
			s.p.w.cover(responseGap, r != nil && batch.Offset(in.Tags.Covers.From) > r.log.end)
		}
	}
	if err := s.core.HandleResponse(s.p.monotonic(), response, nil); err != nil {
		s.p.w.failf("broker %d rejects a response: %v", s.p.n.id, err)
	}
	s.changed()
}

// The following methods implement replication.Replica and partition.Receiver, as partition.Follower does. The model
// derives producer state from the records.

func (r *replica) Name() string { return r.name }

func (r *replica) Blank() bool {
	l := r.log
	return r.compacted() && !slices.Contains(r.role.ISR, r.role.Self) && l.start == l.end &&
		!(l.syncing && l.syncEpoch == r.role.Epoch)
}

func (r *replica) BeginInitialSync(epoch batch.Epoch) error {
	r.log.syncing, r.log.syncEpoch = true, epoch
	return nil
}

func (r *replica) Inherit(o engine.ErasedOffsets, from engine.ErasedSource) error {
	if err := r.Err(); err != nil {
		return err
	}
	r.log.erased = r.log.erased.Inherit(o, from)
	return nil
}

func (r *replica) MarkStale(required batch.Offset) error {
	if err := r.Err(); err != nil {
		return err
	}
	r.log.erased, r.p.applied, r.p.topics[r.at.Topic] = r.log.erased.MarkStale(required), nil, nil
	r.p.reconcile()
	return nil
}

func (r *replica) Receive(epoch batch.Epoch, batches []byte, buf partition.Buffer) error {
	defer r.flush()
	return partition.Receive(r, epoch, batches, buf)
}

func (r *replica) AppendVerified(b batch.Batch, _ partition.Buffer) error {
	if err := r.Err(); err != nil {
		return err
	}
	if r.p.n.full {
		return engine.ErrFull
	}
	e := r.p.w.decode(b)
	if err := r.log.receive(e); err != nil {
		return err
	}
	r.p.w.oracles[r.at].received(r, e)
	r.inheritForgery(e)
	r.core.Step(partition.Appended{End: e.next})
	return nil
}

func (r *replica) UpdateHighWatermark(_ batch.Epoch, high, replicated batch.Offset) {
	r.step(partition.LeaderCommitted{High: high, Replicated: replicated})
}

func (r *replica) UpdateLogStart(_ batch.Epoch, at batch.Offset) {
	if at <= r.log.flushed {
		r.log.trim(at)
	}
}

func (r *replica) ReportConsumers() bool { return false } // no consumer reads from a follower

func (r *replica) MayHold() bool { return r.core.MayHold() }

func (r *replica) Receipt() batch.Offset {
	end := r.heldEnd()
	r.step(partition.Held{End: end})
	return end
}

func (r *replica) SetLeaderUnreadable(batch.Epoch, bool) bool { return false } // only health reads it

func (r *replica) AwaitFlush(end batch.Offset) bool {
	if r.Err() != nil || r.log.flushed >= end {
		return false
	}
	r.register(&r.fetcher.reader, end-1)
	return true
}

func (r *replica) Restart(_ batch.Epoch, at batch.Offset, _ []byte) error {
	if err := r.Err(); err != nil {
		return err
	}
	t := r.p.w.oracles[r.at]
	t.checkTruncation(r, at)
	r.log.restart(at)
	r.exposed = min(r.exposed, at)
	r.step(partition.Restarted{At: at})
	t.checkDurable(r.p.w.newest, 0)
	return nil
}

func (r *replica) Truncate(_ batch.Epoch, d partition.Diverged) error {
	if err := r.Err(); err != nil {
		return err
	}
	to := d.TruncationOffset(r.log)
	if to < r.log.end && r.log.flushed < r.log.end {
		r.log.truncations++
		r.wrote(r.log.end) // a truncation waits for appends in progress
	}
	r.p.w.oracles[r.at].checkTruncation(r, to)
	for _, e := range r.log.read(to, r.log.end, 1<<30) {
		r.p.w.cover(leaderReturns, r.p.w.lostBy[e.value] == r.role.Leader)
	}
	r.log.truncate(to)
	r.exposed = min(r.exposed, r.log.end)
	r.step(partition.Truncated{End: r.log.end})
	return nil
}
