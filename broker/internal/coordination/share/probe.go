package share

import (
	"context"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/engine/batch"
)

// Retention is a topic's retention. A value that is not positive means no limit.
type Retention struct {
	Time  time.Duration
	Bytes int64
	// Mirrored means that a mirror writes the log and the group's position, each in its own time.
	Mirrored bool
}

// Resume opens a share partition that has work to do without consumers, unless it is open: dead letters to write, or
// offsets without a record to skip. It does not block. Errors: ErrPartitionLimit, partition.ErrNotLeader,
// partition.ErrClosed.
func (m *Manager) Resume(key state.Key, from Source) error {
	if m.find(key) != nil {
		return nil
	}
	p, _, err := m.attach(key, from)
	if err == nil {
		time.AfterFunc(SaveTimeout, func() { p.detach() }) // once it is open, its work keeps it open
	}
	return err
}

// Probe answers a coordinator. If the group's next offsets are deleted or have nothing to deliver, it also resumes the
// share partition, whose next Save then corrects the lag and reports any loss.
func (m *Manager) Probe(ctx context.Context, q state.Probe, from Source, keep Retention) state.Status {
	log, ok := newLog(from)
	if !ok || !log.settled() {
		return state.Status{}
	}
	log.records = m.o.Tier.Log(log.topic, q.Topic, q.Partition, log.Partition)
	s, logStart := m.settings(q.Group), log.start()
	high, upper := log.ends(s.Share)
	start := batch.Offset(q.Start)
	if start < 0 { // its consumers may be too busy to fetch, so it can have a backlog
		first, err := log.resetOffset(ctx, s.Reset)
		return state.Status{Known: err == nil, End: int64(upper), Next: int64(min(first, upper))}
	}
	// What is deleted counts as lost only once the start offset of a reset is tied to the log.
	if !keep.Mirrored && (start < logStart || q.LogEpoch == state.NoEpoch && start <= high) {
		_ = m.Resume(q.Key, from) // the next Probe tries again
	}
	start = min(max(start, logStart), upper)
	out := state.Status{Known: true, End: int64(upper), Next: int64(start), Oldest: q.Oldest}
	var empty window.Range
	if out.Oldest == 0 || start != batch.Offset(q.Start) {
		empty, out.Oldest = log.firstRecord(ctx, window.Range{First: start, Next: upper}, s.ReadCommitted)
	}
	if p := m.find(q.Key); p != nil {
		if available := p.describe(&out, &s); available > start { // behind locks or dead letters
			empty, _ = log.firstRecord(ctx, window.Range{First: available, Next: upper}, s.ReadCommitted)
		}
	}
	if empty.Len() > 0 && !keep.Mirrored {
		m.skip(q.Key, from, empty)
	}
	if out.Oldest > 0 {
		out.Age = max(time.Since(time.UnixMilli(out.Oldest)), 0)
		out.Retention = keep.used(out.Age, log.bytesFrom(start))
	}
	return out
}

// skip has a share partition finish offsets that have nothing to deliver, such as the marker after the last transaction.
// Without a fetch they would stay in the lag, and count as lost once retention deletes them.
func (m *Manager) skip(key state.Key, from Source, empty window.Range) {
	_ = m.Resume(key, from) // the next Probe tries again
	if p := m.find(key); p != nil && p.log.serves(from) {
		p.mu.Lock()
		p.empty = empty
		p.mu.Unlock()
		signal(p.rearm)
	}
}

// describe adds what only an open share partition knows. It returns the window's FirstAvailable, or 0 without one.
func (p *sharePartition) describe(out *state.Status, s *settings) (available batch.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.w == nil || p.err != nil {
		return 0
	}
	out.Next = out.End
	if next, ok := p.w.Next(batch.Offset(out.End), &s.policy); ok {
		out.Next = int64(next)
	}
	blocker, blocked := p.w.Blocker(&s.policy)
	out.Blocker, out.Blocked = int64(blocker), blocked
	return p.w.FirstAvailable()
}

// used returns the fraction of the retention that a record has used, given its age and the bytes from it on.
func (r Retention) used(age time.Duration, bytes float64) (fraction float64) {
	if r.Time > 0 {
		fraction = float64(age) / float64(r.Time)
	}
	if r.Bytes > 0 {
		fraction = max(fraction, bytes/float64(r.Bytes))
	}
	return fraction
}

// firstRecord looks for the first record to deliver in a range. It returns the offsets before it, as far as it has read
// them, and the timestamp of its batch, or 0 if it finds none.
func (l *sourceLog) firstRecord(ctx context.Context, r window.Range, committed bool) (empty window.Range, timestamp int64) {
	empty = window.Range{First: r.First, Next: r.First}
	maxBytes := 1 // the first batch usually has one
	for n := 0; n < maxReads && empty.Next < r.Next && ctx.Err() == nil; n++ {
		c, err := l.read(ctx, nil, window.Range{First: empty.Next, Next: r.Next}, r.Next, maxBytes, committed, nil)
		c.Release()
		if err != nil {
			break
		}
		if i := slices.IndexFunc(c.batches, func(b window.Batch) bool { return !b.Skip }); i >= 0 {
			empty.Next = max(empty.Next, c.batches[i].First)
			return empty, max(c.batches[i].Timestamp, 0)
		}
		empty.Next, maxBytes = min(c.Range.Next, r.Next), min(max(2*maxBytes, 4<<10), scanBytes)
	}
	return empty, 0
}

// bytesFrom estimates the size of the log from an offset on, from the average size of the local records.
func (l *sourceLog) bytesFrom(at batch.Offset) float64 {
	end := l.Log().EndOffset()
	return float64(l.Log().SizeBytes()) * float64(end-at) / float64(max(end-l.Start(), 1))
}
