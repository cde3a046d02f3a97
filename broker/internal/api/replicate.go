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
	open   atomic.Int32 // fetches without an answer

	mu     sync.Mutex // the connection's reader takes positions in, its writer sends
	asked  map[*partition.Partition]*copied
	behind map[*partition.Partition]*copied // that may have been told of an older high watermark than there is
	answer []refusedCopy                    // what was wrong with what was asked
	gone   bool                             // nobody copies any more
}

// copied is a partition as a follower copies it.
type copied struct {
	topic wire.UUID
	index int32
	epoch batch.Epoch
	most  int          // bytes in one response
	told  batch.Offset // the high watermark that it knows
	start batch.Offset // of the leader's log, as far as it knows

	progress partition.Progress
}

type refusedCopy struct {
	copied
	p        *partition.Partition // nil: it is not here
	start    batch.Offset         // of the leader's log
	diverged *partition.Diverged
	err      error
}

// replicating is a follower's fetch that waits for something to copy.
type replicating struct {
	s        *Server
	feed     *feed
	corr     int32
	version  int16
	deadline time.Time
	most     int
	resp     wire.FetchResponse
	cuts     []wire.Cut
	spans    []engine.Span
	from     []*partition.Partition
}

// waitAtOnce is how many fetches of a follower wait for something to copy. The follower sends one more if it has something to say.
const waitAtOnce = 2

// replicate takes in where a follower is. That counts when it arrives, not when it is answered: acknowledgements wait for it.
func replicate(r *request, req *wire.FetchRequest) (listen.Pending, error) {
	f := r.session.feed
	if f == nil || req.SessionEpoch == 0 {
		f = &feed{reader: partition.NewReader(), asked: map[*partition.Partition]*copied{}, behind: map[*partition.Partition]*copied{}}
		r.session.feed = f
		context.AfterFunc(r.ctx, f.leave)
	}
	if f.open.Add(1) > waitAtOnce { // the first one is to be answered now
		f.reader.Wake()
	}
	fit := r.s.Store.Image().Fit
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range req.ForgottenTopics {
		for _, index := range req.ForgottenTopics[i].Partitions {
			if p, err := r.s.layout.partition(req.ForgottenTopics[i].TopicID, index); err == nil {
				f.forget(p)
			}
		}
	}
	for i := range req.Topics {
		t := &req.Topics[i]
		for _, in := range t.Partitions {
			c := copied{
				topic: t.TopicID, index: in.PartitionIndex, epoch: batch.Epoch(in.CurrentLeaderEpoch),
				most: int(in.PartitionMaxBytes), start: batch.Offset(in.LogStartOffset),
			}
			p, err := r.s.layout.partition(t.TopicID, in.PartitionIndex)
			if err != nil {
				f.answer = append(f.answer, refusedCopy{copied: c, err: err})
				continue
			}
			f.ask(p, c, partition.Position{
				Broker: req.ReplicaID, BrokerEpoch: req.ReplicaEpoch, Epoch: c.epoch, LastEpoch: batch.Epoch(in.LastFetchedEpoch),
				End: batch.Offset(in.FetchOffset), Start: c.start, Full: c.most < 0,
			}, int(in.WindowBytes), fit)
		}
	}
	if len(f.answer) > 0 { // an earlier fetch, which waits for records, may say so: until the follower knows it, producers wait for it
		f.reader.Wake()
	}
	return &replicating{
		s: r.s, feed: f, corr: r.corr, version: r.version, most: min(int(req.MaxBytes), r.s.Limits.FetchBytes),
		deadline: time.Now().Add(time.Duration(req.MaxWaitMs) * time.Millisecond),
	}, nil
}

// ask takes in one position, and the follower's window in bytes. Callers hold mu.
func (f *feed) ask(p *partition.Partition, c copied, at partition.Position, window int, fit partition.EligibleFunc) {
	diverged, err := partition.Leader{Partition: p}.RecordFetch(at, fit)
	if err != nil || diverged != nil {
		f.forget(p)
		f.answer = append(f.answer, refusedCopy{copied: c, p: p, start: p.Start(), diverged: diverged, err: err})
		return
	}
	known := f.asked[p]
	if known == nil {
		known = new(copied)
	} else if known.epoch == c.epoch {
		c.told, c.progress = known.told, known.progress
	}
	*known = c
	known.progress.Ack(at.End, window)
	f.asked[p], f.behind[p] = known, known
	f.await(p, known, known.progress.Next())
}

// await has the follower's reader woken when there is something to say of a partition: more records than up to from, or another start.
func (f *feed) await(p *partition.Partition, c *copied, from batch.Offset) {
	if f.gone {
		return
	}
	lead := partition.Leader{Partition: p}
	lead.Await(f.reader, from)
	if p.Start() > c.start { // looked at last: who trims a log wakes only those that wait by then
		lead.Await(f.reader, batch.NoOffset)
	}
}

// pause stops sending a partition until the follower's next acknowledgement. The reader still waits for the end of the
// epoch or of the partition, so that the feed drops it even if no acknowledgement comes. Callers hold mu.
func (f *feed) pause(p *partition.Partition, c *copied) {
	if r := p.Role(); f.gone || !r.Leads() || r.Epoch != c.epoch || p.Err() != nil {
		f.forget(p)
		return
	}
	partition.Leader{Partition: p}.Await(f.reader, partition.RoleChangeOnly)
}

func (f *feed) forget(p *partition.Partition) {
	delete(f.asked, p)
	delete(f.behind, p)
	p.CancelAwait(f.reader)
}

// leave has no partition know the follower's reader any more. One to which nobody writes would keep it for ever.
func (f *feed) leave() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.gone = true
	for p := range f.asked {
		p.CancelAwait(f.reader)
	}
}

// Ready implements listen.Pending.
func (x *replicating) Ready() bool { return false }

func (x *replicating) throttle(time.Duration) {}

// Finish implements listen.Pending.
func (x *replicating) Finish(ctx context.Context, o *listen.Out) error {
	defer x.feed.open.Add(-1)
	for {
		if x.fill(); len(x.resp.Topics) > 0 {
			break
		}
		if x.feed.open.Load() > waitAtOnce {
			x.highs()
			break
		}
		timer := time.NewTimer(x.patience())
		over := false
		select {
		case <-x.feed.reader.C:
		case <-timer.C:
			over = true
		case <-x.s.Draining:
			over = true
		case <-ctx.Done():
			timer.Stop()
			return context.Cause(ctx)
		}
		timer.Stop()
		if over {
			x.highs()
		}
		if over && (len(x.resp.Topics) > 0 || x.patience() <= 0 || draining(x.s)) {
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

// staleTime is how long the consumers of a follower may wait for the last records, on a partition on which nothing else happens.
const staleTime = 20 * time.Millisecond

// patience is how long to wait for something to copy before there may be something else to tell.
func (x *replicating) patience() time.Duration {
	left := time.Until(x.deadline)
	x.feed.mu.Lock()
	defer x.feed.mu.Unlock()
	if x.s.Nearest && len(x.feed.behind) > 0 {
		return min(left, staleTime)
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

// say adds a partition to the answer.
func (x *replicating) say(topic wire.UUID, p wire.FetchResponsePartition) {
	if n := len(x.resp.Topics); n == 0 || x.resp.Topics[n-1].TopicID != topic {
		x.resp.Topics = append(x.resp.Topics, wire.FetchResponseTopic{TopicID: topic})
	}
	last := &x.resp.Topics[len(x.resp.Topics)-1]
	last.Partitions = append(last.Partitions, p)
}

// copiedAtOnce bounds the partitions of one answer.
const copiedAtOnce = 4096

// fill takes what there is to say, up to the bytes that were asked for.
func (x *replicating) fill() {
	f := x.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	bytes := 0
	for i, r := range f.answer {
		if bytes > 0 && bytes >= x.most { // the rest go first in the next response: no records may overtake a refusal
			f.answer = f.answer[i:]
			return
		}
		bytes += x.refuse(r)
	}
	f.answer = nil
	for _, p := range f.reader.TakeReady(copiedAtOnce) {
		c := f.asked[p]
		if c == nil {
			continue // it was forgotten
		}
		if c.progress.Paused() {
			f.pause(p, c)
			continue
		}
		from := c.progress.Next()
		if bytes > 0 && bytes >= x.most { // one batch goes however little is asked for, or the follower would never get past it
			f.await(p, c, from) // next time
			continue
		}
		span, err := partition.Leader{Partition: p}.ReadForFollower(c.epoch, from, min(c.most, x.most-bytes))
		if err != nil {
			f.forget(p)
			bytes += x.refuse(refusedCopy{copied: *c, p: p, start: p.Start(), err: err})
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
		x.highsLocked()
	}
}

// add begins a partition in the answer, with how far it is committed, and returns its tagged fields.
func (x *replicating) add(c *copied, p *partition.Partition, size int) *wire.FetchResponseTags {
	var out wire.FetchResponsePartition
	out.Default()
	c.told, c.start = highIn(p, c.epoch), p.Start()
	out.PartitionIndex, out.HighWatermark, out.LogStartOffset, out.RecordsSize = c.index, int64(c.told), int64(c.start), size
	out.Tags = x.epoch(c)
	x.say(c.topic, out)
	return out.Tags
}

// highIn is how far a partition is committed, if this broker still leads it in an epoch; else NoOffset: what others have committed since says nothing of
// what a follower has that knows of no newer epoch.
func highIn(p *partition.Partition, epoch batch.Epoch) batch.Offset {
	high := p.HighWatermark() // before the role, which may change meanwhile
	if r := p.Role(); !r.Leads() || r.Epoch != epoch {
		return batch.NoOffset
	}
	return high
}

// epoch says in which epoch a follower asked, and was answered: what comes late must not count in a newer one.
func (x *replicating) epoch(c *copied) *wire.FetchResponseTags {
	return &wire.FetchResponseTags{CurrentLeader: &wire.LeaderIDAndEpoch{LeaderID: x.s.NodeID, LeaderEpoch: int32(c.epoch)}}
}

func (x *replicating) highs() {
	x.feed.mu.Lock()
	defer x.feed.mu.Unlock()
	x.highsLocked()
}

// highsLocked tells of high watermarks that have moved, of partitions of which nothing else is said.
func (x *replicating) highsLocked() {
	said := map[*partition.Partition]bool{}
	for _, p := range x.from {
		said[p] = true
	}
	for p, c := range x.feed.behind {
		if high := highIn(p, c.epoch); high > c.told && !said[p] {
			x.add(c, p, 0)
		}
		if c.told >= p.Log().EndOffset() {
			delete(x.feed.behind, p)
		}
	}
}

// refuse says what is wrong with what was asked for. A follower that may have to restart its log at this log's start
// also gets the producer state below that; refuse returns its size.
func (x *replicating) refuse(r refusedCopy) (bytes int) {
	var out wire.FetchResponsePartition
	out.Default()
	out.PartitionIndex, out.HighWatermark, out.LogStartOffset = r.index, -1, int64(r.start)
	out.Tags = x.epoch(&r.copied)
	if r.diverged != nil {
		out.Tags.DivergingEpoch = &wire.EpochEndOffset{Epoch: int32(r.diverged.Epoch), EndOffset: int64(r.diverged.End)}
	} else if out.ErrorCode = x.s.codeOf(r.err); errors.Is(r.err, errTopicID) {
		out.ErrorCode = wire.CodeUnknownTopicID
	}
	if r.p != nil && r.start > 0 && (r.diverged != nil || out.ErrorCode == wire.CodeOffsetOutOfRange) {
		out.Tags.Producers = string(engine.ReplicaOf(r.p.Log()).ProducerSnapshot(r.start))
	}
	x.say(r.topic, out)
	return len(out.Tags.Producers)
}
