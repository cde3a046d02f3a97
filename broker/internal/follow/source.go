package follow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// fetchVersion is the version of Fetch that brokers speak to each other.
const fetchVersion = 17

// source is a leader, and the partitions that are copied from it.
type source struct {
	f      *Followers
	leader int32
	woken  chan struct{} // partitions have come or gone

	mu     sync.Mutex // held while what has come is received, so that who leaves knows when it is over; not while a log is cut
	copies map[control.Partition]*copied
	places map[*partition.Partition]control.Partition // of copies: after a failover thousands are left at once
	gone   []control.Partition                        // since the last fetch
	asking []*copied                                  // to be named in the next fetch
	rests  []*copied
	cuts   cuts

	// The loop's own.
	line   *line // nil: there is no connection
	fresh  bool  // nothing was asked on it yet
	life   int64 // of this broker, as the leader knows it by what was asked
	reader *partition.Reader
	wet    []*copied // have received what is not on the disk yet
	lack   lack
	looked time.Time // at the rates of those that rest
}

// copied is a partition that this broker replicates. A fetch names it once at the start, and again after the flush of each
// response.
type copied struct {
	partition.Follower
	at     control.Partition
	until  time.Time     // it rests until then
	rate   int64         // for which it does; below 0: for another reason
	reason error         // why it rests
	full   bool          // there was no room for what came last
	early  time.Duration // how long it rested last, for a leader that does not know yet that it leads
	left   bool          // it is not copied any more
	start  batch.Offset  // of this log, as the leader was told last
	back   func() error  // brings it back to its leader's log, before which it is not asked about; nil: it goes the same way
	anew   bool          // what is here of it goes first, however late: the leader could not tell that it must
	free   func()        // to be called when that is over, if it is not copied any more; nil: nobody waits

	pipelined  bool // the last response was appended, so the leader may keep its send position
	continuity partition.Continuity
	unflushed  []batch.Offset // the log's end after each response that is not acknowledged yet
	wet        bool           // it is in source.wet
}

func newSource(f *Followers, leader int32) *source {
	return &source{f: f, leader: leader, woken: make(chan struct{}, 1), copies: map[control.Partition]*copied{}, places: map[*partition.Partition]control.Partition{}, cuts: cuts{under: map[*partition.Partition]*copied{}}, reader: partition.NewReader()}
}

func (s *source) wake() {
	select {
	case s.woken <- struct{}{}:
	default:
	}
}

func (s *source) add(p *partition.Partition, at control.Partition, anew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &copied{Follower: partition.Follower{Partition: p}, at: at, anew: anew, rate: -1}
	s.copies[at], s.places[p] = c, at
	if anew {
		epoch := p.Epoch()
		s.bringBack(c, func() error {
			return s.reset(c, epoch, 0, nil, "the replica is corrupt or its initial sync was interrupted")
		})
		return
	}
	s.asking = append(s.asking, c)
	s.wake()
}

// remove says whether nobody works on the partition any more; if not, free is called when that is so.
func (s *source) remove(p *partition.Partition, free func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.places[p]
	delete(s.places, p)
	if c := s.copies[at]; c != nil && c.Partition == p {
		delete(s.copies, at)
		c.left = true
		s.gone = append(s.gone, at)
	}
	p.CancelAwait(s.reader)
	s.wake()
	c := s.cuts.under[p]
	if c != nil {
		c.free = free
	}
	return c == nil
}

// atOnce is how many fetches may be unanswered. The later ones say what is on the disk by now, while the earlier ones wait for more. The leader
// answers the first one when the last one comes, so that there is always room for what is due.
const atOnce = 3

// run copies until the broker goes down.
func (s *source) run() {
	defer s.hangUp()
	for s.f.ctx.Err() == nil {
		rest, err := s.ask()
		if err != nil {
			s.broke(err)
			continue
		}
		timer := time.NewTimer(rest)
		var answers <-chan error
		if s.line != nil {
			answers = s.line.heard
		}
		select {
		case err := <-answers:
			if err == nil {
				err = s.takeAll(&s.line.answer, s.line.buffer)
			}
			if err != nil {
				s.broke(err)
				break
			}
			s.lack.over(s)
			s.line.done()
			s.flushed()
		case <-s.reader.C:
			s.reader.TakeReady(1 << 20)
			s.flushed()
		case <-timer.C:
		case <-s.woken:
		case <-s.f.ctx.Done():
		}
		timer.Stop()
	}
}

// pause is between two attempts to reach a leader.
const pause = 50 * time.Millisecond

// broke ends a connection that is of no more use, and waits a moment.
func (s *source) broke(err error) {
	stood := s.line != nil && time.Since(s.line.began) > pause
	s.hangUp()
	if s.f.ctx.Err() == nil {
		s.f.o.Lost(s.leader, err)
	}
	if stood { // whether its process has ended is worth knowing at once
		return
	}
	if s.f.ctx.Err() == nil {
		s.lack.of(s, err)
	}
	select {
	case <-time.After(pause):
	case <-s.f.ctx.Done():
	}
}

func (s *source) hangUp() {
	if s.line != nil {
		s.line.close()
		s.line = nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.askAll() // the next connection knows nothing
}

// askAll has all be asked about, whatever the leader knows of them. Callers hold mu.
func (s *source) askAll() {
	s.asking, s.wet = s.asking[:0], s.wet[:0]
	s.rests = slices.DeleteFunc(s.rests, func(c *copied) bool { return c.back == nil })
	for _, c := range s.copies {
		c.pipelined, c.unflushed, c.wet = false, nil, false
		if c.back == nil {
			s.asking = append(s.asking, c)
		}
	}
}

// ask sends a fetch if there is something new to say, or none waits. rest is for how long nothing is due.
func (s *source) ask() (rest time.Duration, err error) {
	s.mu.Lock()
	rest = s.rested()
	if life := s.f.o.Epoch(); life != s.life { // it was registered again: what an older life had says nothing
		s.life = life
		s.askAll()
	}
	s.soak()
	idle := len(s.copies) == 0 || len(s.copies) == len(s.rests)
	if len(s.copies) == 0 { // others lead by now
		s.lack = lack{}
	}
	due := len(s.asking) > 0 || len(s.gone) > 0
	s.mu.Unlock()
	if open := s.line != nil && s.line.open > 0; idle && !open || open && !due || s.line != nil && s.line.open == atOnce {
		return rest, nil
	}
	ctx, cancel := context.WithTimeout(s.f.ctx, patience)
	defer cancel()
	if s.line == nil {
		if err := s.connect(ctx); err != nil {
			return rest, err
		}
	}
	if err := s.line.conn.Send(ctx, s.request(), fetchVersion); err != nil {
		return rest, err
	}
	s.line.open++
	return rest, nil
}

// patience is how long a leader may take for what it does at once.
const patience = 10 * time.Second

func (s *source) connect(ctx context.Context) error {
	leader := s.f.o.Target(s.leader)
	if leader.Address == "" {
		return fmt.Errorf("it is not known where broker %d is", s.leader)
	}
	conn, err := s.f.o.Dialer.Dial(ctx, leader)
	if err != nil {
		return err
	}
	s.f.o.Met(s.leader)
	s.line, s.fresh = newLine(conn, s.f.o.MaxWait+patience, s.f.budget), true
	return nil
}

// request names what is to be copied, as far as the leader does not know it.
func (s *source) request() *wire.FetchRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &wire.FetchRequest{
		ReplicaID: s.f.o.Node, ReplicaEpoch: s.life, MaxWaitMs: int32(s.f.o.MaxWait.Milliseconds()), MinBytes: 1,
		MaxBytes: int32(s.f.o.MaxBytes), SessionEpoch: 1,
	}
	if s.fresh {
		r.SessionEpoch, s.fresh = 0, false
	}
	s.soak() // again: a partition may have been added while the source connected
	for _, c := range s.asking {
		if c.left || c.back != nil {
			continue
		}
		pos := c.Position()
		c.start = c.Start()
		if n := len(r.Topics); n == 0 || r.Topics[n-1].TopicID != wire.UUID(c.at.Topic) {
			r.Topics = append(r.Topics, wire.FetchRequestTopic{TopicID: wire.UUID(c.at.Topic)})
		}
		last := &r.Topics[len(r.Topics)-1]
		last.Partitions = append(last.Partitions, wire.FetchRequestPartition{
			PartitionIndex: c.at.Index, CurrentLeaderEpoch: int32(pos.Epoch), FetchOffset: int64(pos.End), LastFetchedEpoch: int32(pos.LastEpoch),
			PartitionMaxBytes: int32(s.most(c)), LogStartOffset: int64(c.start), WindowBytes: int32(s.window(c)),
		})
	}
	for _, at := range s.gone {
		r.ForgottenTopics = append(r.ForgottenTopics, wire.FetchRequestForgottenTopic{TopicID: wire.UUID(at.Topic), Partitions: []int32{at.Index}})
	}
	clear(s.asking)
	s.asking, s.gone = s.asking[:0], nil
	return r
}

// rested has those be asked about that have rested, and says when the next one will have. Callers hold mu.
func (s *source) rested() (next time.Duration) {
	next = time.Hour
	now := time.Now()
	look := now.Sub(s.looked) >= rateLook
	if look {
		s.looked = now
	}
	s.rests = slices.DeleteFunc(s.rests, func(c *copied) bool {
		left := c.until.Sub(now)
		if c.rate >= 0 && left > 0 {
			if left = min(left, rateLook); look && s.rate(c) != c.rate {
				left = 0
			}
		}
		if left > 0 && !c.left {
			next = min(next, left)
			return false
		}
		c.until, c.rate = time.Time{}, -1
		if c.back != nil {
			s.bringBack(c, c.back)
		} else {
			s.asking = append(s.asking, c)
		}
		return true
	})
	return next
}

// takeAll takes in a response, whose records lie in buf.
func (s *source) takeAll(answer *wire.FetchResponse, buf *buffer) error {
	if answer.ErrorCode != wire.CodeNone {
		return fmt.Errorf("the leader says %v", answer.ErrorCode)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range answer.Topics {
		t := &answer.Topics[i]
		for j := range t.Partitions {
			c, in := s.copies[control.Partition{Topic: meta.UUID(t.TopicID), Index: t.Partitions[j].PartitionIndex}], &t.Partitions[j]
			if c == nil || c.back != nil {
				continue
			}
			epoch := c.Epoch()
			if in.Tags == nil || in.Tags.CurrentLeader == nil || batch.Epoch(in.Tags.CurrentLeader.LeaderEpoch) != epoch {
				continue // others have led since that was asked: it is asked again
			}
			if in.ErrorCode == wire.CodeOffsetOutOfRange && !partition.MustRestart(c.Log(), batch.Offset(in.LogStartOffset)) {
				continue // more has come since that was asked, of which the leader hears next
			}
			if !c.continuity.Continues(batch.Offset(in.Tags.Covers.From), c.Log().EndOffset()) {
				s.rewind(c)
				continue
			}
			if back := s.parted(c, epoch, in); back != nil {
				s.bringBack(c, back)
				continue
			}
			s.take(c, epoch, in, buf)
		}
	}
	return nil
}

// rewind makes the leader send from this log's end again, after a response that does not continue the log (F4). A
// partition that is backing off does so when its backoff ends. Callers hold mu.
func (s *source) rewind(c *copied) {
	if c.pipelined = false; !time.Now().Before(c.until) {
		s.asking = append(s.asking, c)
	}
}

// take takes in what the leader says of one partition: records, and how far they count. Callers hold mu.
func (s *source) take(c *copied, epoch batch.Epoch, in *wire.FetchResponsePartition, buf *buffer) {
	err := s.receive(c, epoch, in, buf)
	if errors.Is(err, engine.ErrFull) { // deleting what the leader has deleted may be the only way to free space
		c.UpdateLogStart(epoch, batch.Offset(in.LogStartOffset))
	}
	if err != nil {
		s.rest(c, err)
		return
	}
	if in.HighWatermark >= 0 {
		c.UpdateHighWatermark(epoch, batch.Offset(in.HighWatermark))
		start := batch.Offset(in.LogStartOffset)
		c.UpdateLogStart(epoch, start)
		if start > c.start && len(in.Records) == 0 { // the leader wants to know when that is done: who deletes records waits for it
			c.until, c.rate = time.Now().Add(trimTime), -1
			s.rests = append(s.rests, c)
		}
	}
	c.reason, c.early = nil, 0
}

func (s *source) receive(c *copied, epoch batch.Epoch, in *wire.FetchResponsePartition, buf *buffer) error {
	switch {
	case in.ErrorCode == wire.CodeNotLeaderOrFollower, in.ErrorCode == wire.CodeUnknownLeaderEpoch, in.ErrorCode == wire.CodeUnknownTopicID:
		return fmt.Errorf("%w: it says %v", errEarly, in.ErrorCode)
	case in.ErrorCode != wire.CodeNone:
		return fmt.Errorf("the leader says %v", in.ErrorCode)
	case len(in.Records) == 0:
		return nil
	}
	if err := c.Receive(epoch, in.Records, buf); err != nil {
		return err
	}
	c.full, c.until = false, time.Time{} // whatever it rested for last is over
	s.f.received.Add(uint64(len(in.Records)))
	c.pipelined = true
	c.continuity.Appended(batch.Offset(in.Tags.Covers.Next))
	s.awaitFlush(c, c.Log().EndOffset())
	s.slow(c, len(in.Records))
	return nil
}

// trimTime is about how long it takes until a log is trimmed.
const trimTime = 5 * time.Millisecond

// errEarly: the metadata of one of the two brokers is behind.
var errEarly = errors.New("the leader does not know yet that it leads")

// firstRest is how long a partition rests when its leader does not know yet that it leads, at first.
const firstRest = 2 * time.Millisecond

// fullRest is how long a partition rests at least for which there is no room, if producers do not wait for it. That may last for hours, and each attempt
// costs the leader a read, of thousands of partitions.
const fullRest = 5 * time.Second

// rest lets a partition be after an error.
func (s *source) rest(c *copied, err error) {
	pause := s.f.o.Backoff
	lacks := errors.Is(err, engine.ErrFull) || errors.Is(err, engine.ErrScarce)
	if lacks && c.full && !s.inSync(c) {
		pause = max(pause, fullRest)
	}
	if errors.Is(err, errEarly) { // clients wait for this
		c.early = min(max(2*c.early, firstRest), pause)
		pause = c.early
	}
	c.until, c.rate, c.pipelined = time.Now().Add(pause), -1, false
	s.asking = slices.DeleteFunc(s.asking, func(x *copied) bool { return x == c })
	if lacks && !c.full && c.back == nil {
		c.full = true
		s.asking = append(s.asking, c) // at once: until the leader knows, producers wait for this copy
	} else {
		s.rests = append(s.rests, c)
	}
	full := errors.Is(err, engine.ErrFull) && errors.Is(c.reason, engine.ErrFull) // which says how much is free, and that changes
	if c.reason == nil || c.reason.Error() != err.Error() && !full {
		level := s.f.o.Logger.Debug
		if errors.Is(err, engine.ErrCorrupt) || errors.Is(err, engine.ErrFull) {
			level = s.f.o.Logger.Warn
		}
		level("a partition rests: it cannot be copied now", "partition", c.Log().Name(), "leader", s.leader, "err", err)
	}
	c.reason = err
}

// soak holds back the partitions that are to fetch without a window, until their logs are flushed. The leader responds
// from the fetch offset and compares the logs only up to there, so an unflushed tail from an older epoch would escape
// the divergence check. Callers hold mu.
func (s *source) soak() {
	s.asking = slices.DeleteFunc(s.asking, func(c *copied) bool {
		if c.left || c.back != nil || s.window(c) > 0 || c.Err() != nil {
			return false
		}
		end := c.Log().EndOffset()
		if !c.AwaitFlush(s.reader, end) {
			return false
		}
		c.unflushed = c.unflushed[:0]
		s.awaitFlush(c, end)
		return true
	})
}

// awaitFlush schedules an acknowledgement for when the log is flushed up to end. Callers hold mu.
func (s *source) awaitFlush(c *copied, end batch.Offset) {
	if c.unflushed = append(c.unflushed, end); !c.wet {
		c.wet, s.wet = true, append(s.wet, c)
	}
}

// flushed schedules a fetch for the partitions that have flushed at least one whole response.
func (s *source) flushed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wet = slices.DeleteFunc(s.wet, func(c *copied) bool {
		n := 0
		for n < len(c.unflushed) && !c.left && !c.AwaitFlush(s.reader, c.unflushed[n]) {
			n++
		}
		switch {
		case n == 0:
		case time.Now().Before(c.until):
			s.rests = append(s.rests, c) // throttled
		default:
			s.asking = append(s.asking, c)
		}
		c.unflushed = slices.Delete(c.unflushed, 0, n)
		c.wet = len(c.unflushed) > 0 && !c.left
		return !c.wet
	})
}
