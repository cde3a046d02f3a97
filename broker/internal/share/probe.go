package share

import (
	"context"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/share/state"
	"github.com/streambus/streambus/broker/internal/share/window"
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
// deleted records to count and skip. It does not block. Errors: ErrPartitionLimit, partition.ErrNotLeader,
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

// Probe answers a coordinator. If records that the group has not finished are deleted, it also resumes the share
// partition, whose next Save then corrects the lag and reports the loss.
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
	if p := m.find(q.Key); p != nil {
		p.describe(&out, &s)
	}
	if out.Oldest == 0 || start != batch.Offset(q.Start) {
		out.Oldest = log.firstTimestamp(ctx, window.Range{First: start, Next: upper}, s.ReadCommitted)
	}
	if out.Oldest > 0 {
		out.Age = max(time.Since(time.UnixMilli(out.Oldest)), 0)
		out.Retention = keep.used(out.Age, log.bytesFrom(start))
	}
	return out
}

// describe adds what only an open share partition knows.
func (p *sharePartition) describe(out *state.Status, s *settings) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.w == nil || p.err != nil {
		return
	}
	out.Next = out.End
	if next, ok := p.w.Next(batch.Offset(out.End), &s.policy); ok {
		out.Next = int64(next)
	}
	blocker, blocked := p.w.Blocker(&s.policy)
	out.Blocker, out.Blocked = int64(blocker), blocked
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

// firstTimestamp returns the timestamp of the first batch in a range that has records to deliver. It returns 0 if it
// finds none.
func (l *sourceLog) firstTimestamp(ctx context.Context, r window.Range, committed bool) int64 {
	for n := 0; n < maxReads && r.Len() > 0 && ctx.Err() == nil; n++ {
		c, err := l.read(ctx, nil, window.Range{First: r.First, Next: r.First + 1}, r.Next, 1, committed, nil)
		if c.Release(); err != nil {
			break
		}
		if i := slices.IndexFunc(c.batches, func(b window.Batch) bool { return !b.Skip }); i >= 0 {
			return max(c.batches[i].Timestamp, 0)
		}
		r.First = c.Range.Next
	}
	return 0
}

// bytesFrom estimates the size of the log from an offset on, from the average size of the local records.
func (l *sourceLog) bytesFrom(at batch.Offset) float64 {
	end := l.Log().EndOffset()
	return float64(l.Log().SizeBytes()) * float64(end-at) / float64(max(end-l.Start(), 1))
}
