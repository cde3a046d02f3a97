package api

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// feed is the leader's side of one follower connection. The follower names a partition once, with its position, and again
// whenever it has flushed a response. So both sides pay for what changes, not for the number of partitions.
type feed struct {
	reader *partition.Reader
	open   atomic.Int32 // fetches awaiting a response

	mu         sync.Mutex // the connection's reader records positions, and its writer sends
	partitions map[*partition.Partition]*followerPartition
	behind     map[*partition.Partition]*followerPartition // partitions whose high watermark the follower may not have yet
	errors     []followerError                             // errors not sent yet
	closed     bool                                        // the connection has closed
}

// followerPartition is the leader's state for one partition of one follower.
type followerPartition struct {
	topic         wire.UUID
	index         int32
	epoch         batch.Epoch
	maxBytes      int          // per response
	highWatermark batch.Offset // as last sent
	start         batch.Offset // the leader's log start offset as the follower knows it

	progress partition.Progress
}

type followerError struct {
	followerPartition
	p        *partition.Partition // nil: not on this broker
	start    batch.Offset         // of the leader's log
	diverged *partition.Diverged
	err      error
}

// replicaFetch is a follower's fetch that waits for records.
type replicaFetch struct {
	s        *Server
	feed     *feed
	corr     int32
	version  int16
	deadline time.Time
	maxBytes int
	resp     wire.FetchResponse
	cuts     []wire.Cut
	spans    []engine.Span
	from     []*partition.Partition
}

// maxWaitingFetches is how many of a follower's fetches may wait for records. The follower sends one more when it has a
// new position to report.
const maxWaitingFetches = 2

// replicate records a follower's positions. It does so on arrival, not at response time, because producers'
// acknowledgements wait for them.
func replicate(r *request, req *wire.FetchRequest) (listen.Pending, error) {
	f := r.session.feed
	if f == nil || req.SessionEpoch == 0 {
		f = &feed{reader: partition.NewReader(), partitions: map[*partition.Partition]*followerPartition{},
			behind: map[*partition.Partition]*followerPartition{}}
		r.session.feed = f
		context.AfterFunc(r.ctx, f.close)
	}
	if f.open.Add(1) > maxWaitingFetches { // complete the oldest fetch now
		f.reader.Wake()
	}
	eligible := r.s.Store.Image().EligibleForISR
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range req.ForgottenTopics {
		for _, index := range req.ForgottenTopics[i].Partitions {
			if p, err := r.s.metadata.partition(req.ForgottenTopics[i].TopicID, index); err == nil {
				f.forget(p)
			}
		}
	}
	for i := range req.Topics {
		t := &req.Topics[i]
		for _, in := range t.Partitions {
			c := followerPartition{
				topic: t.TopicID, index: in.PartitionIndex, epoch: batch.Epoch(in.CurrentLeaderEpoch),
				maxBytes: int(in.PartitionMaxBytes), start: batch.Offset(in.LogStartOffset),
			}
			p, err := r.s.metadata.partition(t.TopicID, in.PartitionIndex)
			if err != nil {
				f.errors = append(f.errors, followerError{followerPartition: c, err: err})
				continue
			}
			f.update(p, c, partition.Position{
				Broker: req.ReplicaID, BrokerEpoch: req.ReplicaEpoch, Epoch: c.epoch, LastEpoch: batch.Epoch(in.LastFetchedEpoch),
				End: batch.Offset(in.FetchOffset), Start: c.start, Full: c.maxBytes < 0,
			}, int(in.WindowBytes), eligible)
		}
	}
	if len(f.errors) > 0 { // let a waiting fetch send the errors: producers are blocked until the follower gets them
		f.reader.Wake()
	}
	return &replicaFetch{
		s: r.s, feed: f, corr: r.corr, version: r.version, maxBytes: min(int(req.MaxBytes), r.s.Limits.FetchBytes),
		deadline: time.Now().Add(time.Duration(req.MaxWaitMs) * time.Millisecond),
	}, nil
}

// update records one position, and the follower's window in bytes. Callers hold mu.
func (f *feed) update(p *partition.Partition, c followerPartition, at partition.Position, window int, eligible partition.EligibleFunc) {
	diverged, err := partition.Leader{Partition: p}.RecordFetch(at, eligible)
	if err != nil || diverged != nil {
		f.forget(p)
		f.errors = append(f.errors, followerError{followerPartition: c, p: p, start: p.Start(), diverged: diverged, err: err})
		return
	}
	known := f.partitions[p]
	if known == nil {
		known = new(followerPartition)
	} else if known.epoch == c.epoch {
		c.highWatermark, c.progress = known.highWatermark, known.progress
	}
	*known = c
	known.progress.Ack(at.End, window)
	f.partitions[p], f.behind[p] = known, known
	f.await(p, known, known.progress.Next())
}

// await wakes the reader when p has records beyond from, or a new log start offset.
func (f *feed) await(p *partition.Partition, c *followerPartition, from batch.Offset) {
	if f.closed {
		return
	}
	lead := partition.Leader{Partition: p}
	lead.Await(f.reader, from)
	if p.Start() > c.start { // checked last: a trim wakes only the readers already registered
		lead.Await(f.reader, batch.NoOffset)
	}
}

// pause stops sending a partition until the follower's next acknowledgement. The reader still waits for the end of the
// epoch or of the partition, so that the feed drops it even if no acknowledgement comes. Callers hold mu.
func (f *feed) pause(p *partition.Partition, c *followerPartition) {
	if r := p.Role(); f.closed || !r.Leads() || r.Epoch != c.epoch || p.Err() != nil {
		f.forget(p)
		return
	}
	partition.Leader{Partition: p}.Await(f.reader, partition.RoleChangeOnly)
}

func (f *feed) forget(p *partition.Partition) {
	delete(f.partitions, p)
	delete(f.behind, p)
	p.CancelAwait(f.reader)
}

// close unregisters the reader from all partitions. An idle partition would otherwise retain it forever.
func (f *feed) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	for p := range f.partitions {
		p.CancelAwait(f.reader)
	}
}

// Ready implements listen.Pending.
func (x *replicaFetch) Ready() bool { return false }

func (x *replicaFetch) throttle(time.Duration) {}

// Finish implements listen.Pending.
func (x *replicaFetch) Finish(ctx context.Context, o *listen.Out) error {
	defer x.feed.open.Add(-1)
	for {
		if x.fill(); len(x.resp.Topics) > 0 {
			break
		}
		if x.feed.open.Load() > maxWaitingFetches {
			x.addHighWatermarks()
			break
		}
		timer := time.NewTimer(x.waitTime())
		expired := false
		select {
		case <-x.feed.reader.C:
		case <-timer.C:
			expired = true
		case <-x.s.Draining:
			expired = true
		case <-ctx.Done():
			timer.Stop()
			return context.Cause(ctx)
		}
		timer.Stop()
		if expired {
			x.addHighWatermarks()
		}
		if expired && (len(x.resp.Topics) > 0 || x.waitTime() <= 0 || draining(x.s)) {
			break
		}
	}
	var buf []byte
	buf, x.cuts = wire.AppendFetchFrame(o.Bytes(), nil, x.corr, &x.resp, x.version)
	o.SetBytes(buf)
	x.s.Requests.Response(wire.KeyFetch, &x.resp)
	for i := range x.spans {
		x.s.Requests.Followers.Sent.Add(uint64(x.spans[i].Size()))
		o.Splice(x.cuts[i].At, &x.spans[i])
	}
	return nil
}

// highWatermarkDelay bounds how long a follower's consumers wait for the last records of an otherwise idle partition.
const highWatermarkDelay = 20 * time.Millisecond

// waitTime returns how long to wait for records before checking for high watermark updates.
func (x *replicaFetch) waitTime() time.Duration {
	left := time.Until(x.deadline)
	x.feed.mu.Lock()
	defer x.feed.mu.Unlock()
	if x.s.FetchFromFollower && len(x.feed.behind) > 0 {
		return min(left, highWatermarkDelay)
	}
	return left
}

func draining(s *Server) bool {
	select {
	case <-s.Draining:
		return true
	default:
		return false
	}
}

// appendPartition adds a partition to the response.
func (x *replicaFetch) appendPartition(topic wire.UUID, p wire.FetchResponsePartition) {
	if n := len(x.resp.Topics); n == 0 || x.resp.Topics[n-1].TopicID != topic {
		x.resp.Topics = append(x.resp.Topics, wire.FetchResponseTopic{TopicID: topic})
	}
	last := &x.resp.Topics[len(x.resp.Topics)-1]
	last.Partitions = append(last.Partitions, p)
}

// maxReplicaFetchPartitions bounds the partitions of one response.
const maxReplicaFetchPartitions = 4096

// fill adds pending errors and records to the response, up to its size limit.
func (x *replicaFetch) fill() {
	f := x.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	bytes := 0
	for i, r := range f.errors {
		if bytes > 0 && bytes >= x.maxBytes { // the rest go first in the next response: no records may overtake a refusal
			f.errors = f.errors[i:]
			return
		}
		bytes += x.refuse(r)
	}
	f.errors = nil
	for _, p := range f.reader.TakeReady(maxReplicaFetchPartitions) {
		c := f.partitions[p]
		if c == nil {
			continue // no longer fetched
		}
		if c.progress.Paused() {
			f.pause(p, c)
			continue
		}
		from := c.progress.Next()
		if bytes > 0 && bytes >= x.maxBytes { // always send one batch, or the follower could never get past it
			f.await(p, c, from) // in the next response
			continue
		}
		span, err := partition.Leader{Partition: p}.ReadForFollower(c.epoch, from, min(c.maxBytes, x.maxBytes-bytes))
		if err != nil {
			f.forget(p)
			bytes += x.refuse(followerError{followerPartition: *c, p: p, start: p.Start(), err: err})
			continue
		}
		if span.Size() == 0 {
			if p.Start() > c.start {
				x.add(c, p, 0)
			}
			f.await(p, c, span.Next()) // the log may end with offsets that were compacted away
			continue
		}
		bytes += span.Size()
		x.add(c, p, span.Size()).Covers = wire.OffsetRange{From: int64(from), Next: int64(span.Next())}
		if c.progress.Sent(span.Next(), span.Size()); c.progress.Paused() {
			f.pause(p, c)
		} else {
			f.await(p, c, span.Next())
		}
		x.spans, x.from = append(x.spans, span), append(x.from, p)
	}
	if len(x.resp.Topics) > 0 {
		x.addHighWatermarksLocked()
	}
}

// add adds a partition with its high watermark to the response, and returns its tagged fields.
func (x *replicaFetch) add(c *followerPartition, p *partition.Partition, size int) *wire.FetchResponseTags {
	var out wire.FetchResponsePartition
	out.Default()
	c.highWatermark, c.start = highWatermarkIn(p, c.epoch), p.Start()
	out.PartitionIndex, out.HighWatermark, out.LogStartOffset, out.RecordsSize = c.index, int64(c.highWatermark), int64(c.start), size
	out.Tags = x.epochTag(c)
	x.appendPartition(c.topic, out)
	return out.Tags
}

// highWatermarkIn returns p's high watermark if this broker still leads it in epoch, and otherwise NoOffset. A later
// epoch's high watermark says nothing about the log of a follower that is still in this one.
func highWatermarkIn(p *partition.Partition, epoch batch.Epoch) batch.Offset {
	high := p.HighWatermark() // before the role, which may change meanwhile
	if r := p.Role(); !r.Leads() || r.Epoch != epoch {
		return batch.NoOffset
	}
	return high
}

// epochTag echoes the leader epoch of the fetch, so that the follower can discard a late response.
func (x *replicaFetch) epochTag(c *followerPartition) *wire.FetchResponseTags {
	return &wire.FetchResponseTags{CurrentLeader: &wire.LeaderIDAndEpoch{LeaderID: x.s.NodeID, LeaderEpoch: int32(c.epoch)}}
}

func (x *replicaFetch) addHighWatermarks() {
	x.feed.mu.Lock()
	defer x.feed.mu.Unlock()
	x.addHighWatermarksLocked()
}

// addHighWatermarksLocked adds the partitions whose high watermark has advanced and that have no records in the
// response.
func (x *replicaFetch) addHighWatermarksLocked() {
	included := map[*partition.Partition]bool{}
	for _, p := range x.from {
		included[p] = true
	}
	for p, c := range x.feed.behind {
		if high := highWatermarkIn(p, c.epoch); high > c.highWatermark && !included[p] {
			x.add(c, p, 0)
		}
		if c.highWatermark >= p.Log().EndOffset() {
			delete(x.feed.behind, p)
		}
	}
}

// refuse adds an error or a divergence to the response. A follower that may have to restart its log at this log's start
// also gets the producer state below that; refuse returns its size.
func (x *replicaFetch) refuse(r followerError) (bytes int) {
	var out wire.FetchResponsePartition
	out.Default()
	out.PartitionIndex, out.HighWatermark, out.LogStartOffset = r.index, -1, int64(r.start)
	out.Tags = x.epochTag(&r.followerPartition)
	if r.diverged != nil {
		out.Tags.DivergingEpoch = &wire.EpochEndOffset{Epoch: int32(r.diverged.Epoch), EndOffset: int64(r.diverged.End)}
	} else if out.ErrorCode = x.s.codeOf(r.err); errors.Is(r.err, errTopicID) {
		out.ErrorCode = wire.CodeUnknownTopicID
	}
	if r.p != nil && r.start > 0 && (r.diverged != nil || out.ErrorCode == wire.CodeOffsetOutOfRange) {
		out.Tags.Producers = string(engine.ReplicaOf(r.p.Log()).ProducerSnapshot(r.start))
	}
	x.appendPartition(r.topic, out)
	return len(out.Tags.Producers)
}
