package replication

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Source is a partition that a Session sends; partition.Partition documents the methods.
type Source interface {
	comparable
	Role() *partition.Role
	Err() error
	History() partition.History
	HighWatermark() batch.Offset
	Replicated() batch.Offset
	ProducerSnapshot(below batch.Offset) []byte
	Erased() (engine.Erased, bool)
}

// Host is the shell around a Session. RecordFetch and Await are those of partition.Leader.
type Host[P Source] interface {
	Lookup(topic wire.UUID, index int32) (P, error)
	RecordFetch(p P, at partition.Position, eligible partition.EligibleFunc) (*partition.Diverged, error)
	Await(p P, from batch.Offset)
	CancelAwait(p P)
	TakeReady(n int) []P // dequeues the partitions whose Await has ended
	Code(err error) wire.ErrorCode
}

// Records collects the records of one response.
type Records[P Source] interface {
	// Read is partition.Leader.ReadForFollower. If size is not 0, it keeps the batches for the response's next partition
	// with a RecordsSize.
	Read(p P, epoch batch.Epoch, from batch.Offset, maxBytes int) (size int, next batch.Offset, err error)
}

// Prefetcher is Records that may have to read from a disk.
type Prefetcher[P Source] interface {
	// Cold reports whether the last Read had to read from the disk.
	Cold() bool
	// Prefetch is engine.Log.Prefetch for a Read that follows.
	Prefetch(p P, from batch.Offset, maxBytes int) (bytes int)
}

// MaxWaitingFetches is how many of a follower's fetches may wait for records. The follower sends one more when it has a
// new position to report, and the leader then completes the oldest.
const MaxWaitingFetches = maxInFlight - 1

// Session is the leader's side of one follower connection. The follower names a partition once, with its position, and
// again whenever it has flushed a response. So both sides pay for what changes, not for the number of partitions.
//
// A Session has no clock, socket or goroutine, and is not safe for concurrent use.
type Session[P Source] struct {
	node          int32
	follower      int32
	host          Host[P]
	partitions    map[P]*sessionPartition[P]
	behind        []*sessionPartition[P] // partitions whose high watermark the follower may not have yet
	refusals      []refusal[P]           // not sent yet
	ready         []ranked[P]            // the buffer of takeReady
	fills         uint64                 // calls of Fill
	consumersWait bool                   // see ConsumersWait
	closed        bool
}

// fetched is a partition as a fetch names it.
type fetched struct {
	topic wire.UUID
	index int32
	epoch batch.Epoch
}

// sessionPartition is the leader's state for one partition of one follower.
type sessionPartition[P Source] struct {
	fetched
	p             P
	maxBytes      int          // per response
	highWatermark batch.Offset // as last sent
	start         batch.Offset // the leader's log start offset as the follower knows it
	progress      partition.Progress
	filled        uint64 // Session.fills when its records were last sent
	behind        bool   // it is in Session.behind
	hasConsumers  bool   // consumers fetch this partition from the follower
	forgotten     bool
}

// refusal is the response for a partition whose fetch has failed, or whose log diverges from the leader's.
type refusal[P Source] struct {
	fetched
	p        P            // zero if the partition is not on this broker
	start    batch.Offset // the leader's log start offset; 0 without p
	diverged *partition.Diverged
	err      error
}

// NewSession returns an empty session of the leader with the given broker ID.
func NewSession[P Source](node int32, host Host[P]) *Session[P] {
	return &Session[P]{node: node, host: host, partitions: map[P]*sessionPartition[P]{}}
}

// Fetch records a follower's positions. The shell calls it on arrival, not at response time, because producers'
// acknowledgements wait for them. If it returns true, the shell must wake a waiting fetch: either ConsumersWait
// has become true, or Fill has refusals to send, and producers are blocked until the follower gets them.
func (s *Session[P]) Fetch(req *wire.FetchRequest, eligible partition.EligibleFunc) (wake bool) {
	s.follower = req.ReplicaID
	consumersWaited := s.consumersWait

	for i := range req.ForgottenTopics {
		for _, index := range req.ForgottenTopics[i].Partitions {
			if p, err := s.host.Lookup(req.ForgottenTopics[i].TopicID, index); err == nil {
				s.forget(p)
			}
		}
	}

	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			s.update(req, t.TopicID, &t.Partitions[j], eligible)
		}
	}
	return len(s.refusals) > 0 || s.consumersWait != consumersWaited
}

// update records the position and the window of one partition.
func (s *Session[P]) update(req *wire.FetchRequest, topic wire.UUID, in *wire.FetchRequestPartition, eligible partition.EligibleFunc) {
	id := fetched{topic, in.PartitionIndex, batch.Epoch(in.CurrentLeaderEpoch)}
	p, err := s.host.Lookup(topic, id.index)
	if err != nil {
		s.refusals = append(s.refusals, refusal[P]{fetched: id, err: err})
		return
	}

	// The position is the follower's acknowledgement. Recording it may commit records and complete their producers.
	at := partition.Position{
		Broker: req.ReplicaID, BrokerEpoch: req.ReplicaEpoch, Epoch: id.epoch, LastEpoch: batch.Epoch(in.LastFetchedEpoch),
		End: batch.Offset(in.FetchOffset), Held: batch.Offset(in.HeldOffset), Start: batch.Offset(in.LogStartOffset),
		Full: in.PartitionMaxBytes < 0,
	}
	if diverged, err := s.host.RecordFetch(p, at, eligible); err != nil || diverged != nil {
		s.forget(p)
		s.refusals = append(s.refusals, refusal[P]{id, p, p.History().StartOffset(), diverged, err})
		return
	}

	// What was sent in an earlier leader epoch does not count in this one.
	c := s.partitions[p]
	if c == nil {
		c = &sessionPartition[P]{p: p}
		s.partitions[p] = c
	} else if c.epoch != id.epoch {
		c.highWatermark = 0
		c.progress = partition.Progress{}
	}
	c.fetched = id
	c.maxBytes = int(in.PartitionMaxBytes)
	c.start = at.Start
	c.progress.Ack(max(at.End, at.Held), int(in.WindowBytes))
	c.hasConsumers = in.HasConsumers
	s.consumersWait = s.consumersWait || in.HasConsumers

	// The acknowledgement may advance the high watermark, which the follower must then be told.
	if !c.behind {
		c.behind = true
		s.behind = append(s.behind, c)
	}
	s.await(c, c.progress.Next())
}

// await makes the partition ready when it has records beyond from, or a new log start offset.
func (s *Session[P]) await(c *sessionPartition[P], from batch.Offset) {
	if s.closed {
		return
	}
	s.host.Await(c.p, from)
	// Check the log start offset after registering, because a trim wakes only the readers that are registered. Waiting
	// for NoOffset makes the partition ready at once.
	if c.p.History().StartOffset() > c.start {
		s.host.Await(c.p, batch.NoOffset)
	}
}

// pause stops sending a partition until the follower's next acknowledgement. The session still waits for the end of the
// epoch or of the partition, so that it drops the partition even if no acknowledgement comes.
func (s *Session[P]) pause(c *sessionPartition[P]) {
	if r := c.p.Role(); s.closed || !r.Leads() || r.Epoch != c.epoch || c.p.Err() != nil {
		s.forget(c.p)
		return
	}
	s.host.Await(c.p, partition.RoleChangeOnly)
}

func (s *Session[P]) forget(p P) {
	if c := s.partitions[p]; c != nil {
		c.forgotten = true
		delete(s.partitions, p)
	}
	s.host.CancelAwait(p)
}

// Close stops waiting for all partitions. An idle partition would otherwise retain the session forever.
func (s *Session[P]) Close() {
	s.closed = true
	for p := range s.partitions {
		s.host.CancelAwait(p)
	}
}

// Closed reports whether Close was called.
func (s *Session[P]) Closed() bool { return s.closed }

// maxResponsePartitions bounds the partitions with records in one response.
const maxResponsePartitions = 4096

// Fill adds the pending refusals and records to an empty response, up to about maxBytes. If the response is still empty
// afterwards, the fetch waits.
func (s *Session[P]) Fill(out *wire.FetchResponse, records Records[P], maxBytes int) {
	s.fills++
	bytes := 0

	// No records may overtake a refusal. If the refusals fill the response, the rest go first in the next one.
	for i, r := range s.refusals {
		if bytes > 0 && bytes >= maxBytes {
			s.refusals = s.refusals[i:]
			return
		}
		bytes += s.refuse(out, r)
	}
	s.refusals = nil

	urgentBytes := 0
	ready := s.takeReady()
	disk, _ := records.(Prefetcher[P])
	for i, x := range ready {
		switch c := x.sessionPartition; {
		case c.forgotten:
			// The partition is in the list twice, and its first turn has dropped it from the session.
		case c.progress.Paused():
			s.pause(c)
		case bytes > 0 && bytes >= maxBytes, x.yields(urgentBytes):
			// The partition waits for the next response. An empty response always takes a batch, however large, or the
			// follower could never get past that batch.
			s.await(c, c.progress.Next())
		default:
			size := s.send(out, records, c, min(c.maxBytes, maxBytes-bytes))
			bytes += size
			if x.rank == belowMinISR {
				urgentBytes += size
			}
			// After the first read from the disk, start the remaining reads together, so that they overlap.
			if disk != nil && disk.Cold() {
				prefetch(disk, ready[i+1:], maxBytes-bytes, urgentBytes)
				disk = nil
			}
		}
	}
	clear(s.ready)

	// A response that is sent anyway also carries the new high watermarks of the other partitions.
	if len(out.Topics) > 0 {
		s.AddHighWatermarks(out)
	}
}

// prefetch starts the disk reads for the partitions that fit the rest of a response.
func prefetch[P Source](disk Prefetcher[P], ready []ranked[P], left, urgentBytes int) {
	for _, x := range ready {
		if left > 0 && !x.forgotten && !x.progress.Paused() && !x.yields(urgentBytes) {
			left -= disk.Prefetch(x.p, x.progress.Next(), min(x.maxBytes, left))
		}
	}
}

// send adds a partition's next records to the response, and returns their size.
func (s *Session[P]) send(out *wire.FetchResponse, records Records[P], c *sessionPartition[P], maxBytes int) int {
	from := c.progress.Next()
	size, next, err := records.Read(c.p, c.epoch, from, maxBytes)
	if err != nil {
		s.forget(c.p)
		return s.refuse(out, refusal[P]{fetched: c.fetched, p: c.p, start: c.p.History().StartOffset(), err: err})
	}

	// Without records, the partition is in the response only to announce a new log start offset.
	if size == 0 {
		if c.p.History().StartOffset() > c.start {
			s.add(out, c, 0)
		}
		s.await(c, next)
		return 0
	}

	tags := s.add(out, c, size)
	tags.Covers = wire.OffsetRange{From: int64(from), Next: int64(next)}
	tags.Erased = erasedTag(c.p)
	c.filled = s.fills

	c.progress.Sent(next, size)
	if c.progress.Paused() {
		s.pause(c)
	} else {
		s.await(c, next)
	}
	return size
}

// ConsumersWait reports whether the follower may lack the high watermark of a partition that consumers fetch from it.
func (s *Session[P]) ConsumersWait() bool { return s.consumersWait }

// AddHighWatermarks adds the partitions whose high watermark has advanced, unless the last Fill added their records. The
// shell calls it before it completes a fetch without records.
func (s *Session[P]) AddHighWatermarks(out *wire.FetchResponse) {
	s.consumersWait = false
	s.behind = slices.DeleteFunc(s.behind, func(c *sessionPartition[P]) bool {
		if c.forgotten {
			return true
		}
		if highWatermarkIn(c.p, c.epoch) > c.highWatermark && c.filled != s.fills {
			s.add(out, c, 0)
		}
		c.behind = c.highWatermark < c.p.History().EndOffset()
		s.consumersWait = s.consumersWait || (c.behind && c.hasConsumers)
		return !c.behind
	})
}

// highWatermarkIn returns p's high watermark if this broker still leads it in epoch, and otherwise NoOffset. A later
// epoch's high watermark says nothing about the log of a follower that is still in this one.
func highWatermarkIn[P Source](p P, epoch batch.Epoch) batch.Offset {
	// Read the high watermark before the role. If the role is still the same afterwards, the value is from its epoch.
	high := p.HighWatermark()
	if r := p.Role(); !r.Leads() || r.Epoch != epoch {
		return batch.NoOffset
	}
	return high
}

// add adds a partition with its high watermark to the response, and returns its tagged fields.
func (s *Session[P]) add(out *wire.FetchResponse, c *sessionPartition[P], size int) *wire.FetchResponseTags {
	c.highWatermark, c.start = highWatermarkIn(c.p, c.epoch), c.p.History().StartOffset()
	p := s.appendPartition(out, c.fetched)
	p.HighWatermark, p.LogStartOffset, p.RecordsSize = int64(c.highWatermark), int64(c.start), size
	if _, compacted := c.p.Erased(); compacted {
		p.Tags.Replicated = int64(c.p.Replicated())
	}
	return p.Tags
}

// refuse adds a refusal to the response. A follower that may have to restart its log at this log's start also gets the
// producer state below that; refuse returns its size.
func (s *Session[P]) refuse(out *wire.FetchResponse, r refusal[P]) (bytes int) {
	p := s.appendPartition(out, r.fetched)
	p.HighWatermark, p.LogStartOffset = -1, int64(r.start)
	if r.diverged != nil {
		p.Tags.DivergingEpoch = &wire.EpochEndOffset{Epoch: int32(r.diverged.Epoch), EndOffset: int64(r.diverged.End)}
	} else {
		p.ErrorCode = s.host.Code(r.err)
	}
	if r.start > 0 && (r.diverged != nil || p.ErrorCode == wire.CodeOffsetOutOfRange) {
		p.Tags.Producers = string(r.p.ProducerSnapshot(r.start))
	}
	return len(p.Tags.Producers)
}

// appendPartition adds a partition to the response. It echoes the leader epoch of the fetch, so that the follower can
// discard a late response (F2).
func (s *Session[P]) appendPartition(out *wire.FetchResponse, id fetched) *wire.FetchResponsePartition {
	if n := len(out.Topics); n == 0 || out.Topics[n-1].TopicID != id.topic {
		out.Topics = append(out.Topics, wire.FetchResponseTopic{TopicID: id.topic})
	}
	t := &out.Topics[len(out.Topics)-1]
	t.Partitions = append(t.Partitions, wire.FetchResponsePartition{})
	p := &t.Partitions[len(t.Partitions)-1]
	p.Default()
	p.PartitionIndex = id.index
	p.Tags = &wire.FetchResponseTags{CurrentLeader: &wire.LeaderIDAndEpoch{LeaderID: s.node, LeaderEpoch: int32(id.epoch)}}
	return p
}
