package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

const (
	maxAudits    = 2       // at once
	maxAuditKeys = 4 << 20 // about 250 MiB; a partition with more keys is read several times
	auditWait    = time.Second
)

// errUnaudited stops a stream at a gap that its lease does not cover.
var errUnaudited = errors.New("compaction has removed records that were not mirrored yet; comparing the contents of both " +
	"logs before continuing")

// unconfirmed is why a copy counts as stale if it was cut over during a grace period.
const unconfirmed = "it was cut over before an audit had confirmed what the mirror copied across compacted offsets"

// staleError reports a copy that has failed an audit.
type staleError struct {
	id      partitionID
	why     string
	cutOver bool
}

func (e staleError) Error() string {
	remedy := "`streambus mirror` copies the topic again, or says why it cannot"
	if e.cutOver {
		remedy = "compare its records with the source's, and write the missing tombstones"
	}
	return fmt.Sprintf("the copy of %s may have deleted keys or aborted records: %s; %s", e.id, e.why, remedy)
}

// auditRun is an audit in the background. Its results may be read once done is closed.
type auditRun struct {
	targetID       topicID
	source, target partitionLog
	retention      time.Duration
	began          time.Time
	done           chan struct{}

	finding
	err error
}

// syncAudits starts the audits that are due, and applies the results of those that have ended. One is due when a stream
// waits at a gap, and when a copy that is not proven is empty or has caught up.
func (m *mirror) syncAudits(ctx context.Context, s *snapshot) error {
	topics := s.with(actionFollow)
	runs := map[partitionID]*auditRun{} // forgets those of topics that are no longer mirrored
	started := false
	for _, t := range topics {
		t.pairs(func(source, target *partitionLog) {
			id := source.partitionID
			l, waiting := m.streams.observe(source.route, t.source.settings.deleteRetention())
			run := m.audits[id]
			if run == nil && (waiting || m.store.unproven(t, id.index) &&
				(target.end <= source.start || l.caughtUp && target.end >= l.settled)) {
				run, started = m.startAudit(ctx, t, *source, *target), true
			}
			if run != nil && run.targetID == t.target.id {
				runs[id] = run
			}
		})
	}
	m.audits = runs
	if started { // most are short, and their streams need not wait for another round
		m.awaitAudits(ctx)
	}

	var entries []entry
	var leases []lease
	for id, run := range runs {
		select {
		case <-run.done:
			delete(runs, id)
		default:
			continue
		}
		if run.err != nil {
			m.report("partition", fmt.Errorf("compare the contents of %s: %w", id, run.err))
			continue
		}
		r := copyRecord{TargetID: run.targetID.String(), Stale: run.stale}
		if run.stale == "" {
			l := leaseAfter(run.finding, run.source.route, run.target.end, run.retention, run.began, time.Now(), m.streams.waiting(id))
			r.Proven, leases = l.grace.IsZero(), append(leases, l)
		}
		if r != m.store.copies[copyKey(id)] {
			entries = append(entries, entry{copyKey(id), r})
		}
	}
	if err := m.store.write(ctx, entries); err != nil { // first: a grace period must be on record before it is used
		return err
	}
	m.streams.grant(leases)
	m.markStale(s)
	return nil
}

func (m *mirror) startAudit(ctx context.Context, t *topic, source, target partitionLog) *auditRun {
	run := &auditRun{targetID: t.target.id, source: source, target: target, retention: t.source.settings.deleteRetention(),
		began: time.Now(), done: make(chan struct{})}
	if target.end <= max(source.start, target.start) { // an empty copy needs nothing
		run.horizonMs = math.MaxInt64
		close(run.done)
		return run
	}
	compacted := t.compacted()
	m.streams.wg.Go(func() {
		select {
		case m.auditSlots <- struct{}{}:
			run.finding, run.err = m.audit(ctx, source, target, compacted, run.retention)
			<-m.auditSlots
		case <-ctx.Done():
			run.err = ctx.Err()
		}
		close(run.done)
		if run.err == nil {
			m.streams.requestRound()
		}
	})
	return run
}

func (m *mirror) awaitAudits(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, auditWait)
	defer cancel()
	for _, run := range m.audits {
		select {
		case <-run.done:
		case <-ctx.Done():
		}
	}
}

// markStale fails the partitions whose copies are on record as stale, and stops their streams.
func (m *mirror) markStale(s *snapshot) {
	for _, t := range s.topics {
		if t.action != actionFollow && t.action != actionNone {
			continue
		}
		for i := range t.target.logs {
			l := &t.target.logs[i]
			r, recorded := m.store.copyOf(t, l.index)
			if recorded && !r.Proven && t.action == actionNone {
				r.Stale = cmp.Or(r.Stale, unconfirmed)
			}
			if r.Stale != "" {
				l.err = permanentError{staleError{l.partitionID, r.Stale, t.action == actionNone}}
				m.streams.stop(l.partitionID)
			}
		}
	}
}

// auditUnproven audits the complete copies that are not proven, and fails their partitions in s unless they pass. Only
// a cutover records that they have.
func (m *mirror) auditUnproven(ctx context.Context, s *snapshot) error {
	if err := m.store.refresh(ctx); err != nil { // a grace period may have begun while s was taken
		return err
	}
	m.markStale(s)
	var proven []entry
	for _, t := range s.with(actionFollow) {
		t.pairs(func(source, target *partitionLog) {
			if target.end != source.end || !m.store.unproven(t, source.index) {
				return
			}
			switch f, err := m.audit(ctx, *source, *target, t.compacted(), t.source.settings.deleteRetention()); {
			case err != nil:
				target.err = fmt.Errorf("compare the contents: %w", err)
			case f.stale != "":
				target.err = permanentError{staleError{id: source.partitionID, why: f.stale}}
			case m.cutsOver() && !m.Rehearse:
				proven = append(proven, entry{copyKey(source.partitionID), copyRecord{TargetID: t.target.id.String(), Proven: true}})
			}
		})
	}
	return m.store.write(ctx, proven)
}

// audit reads both logs of a partition, on any goroutine. A tombstone that was mirrored may expire while it reads, so it
// calls a copy stale only if a second reading finds the same fault.
func (m *mirror) audit(ctx context.Context, source, target partitionLog, compacted bool, retention time.Duration) (finding, error) {
	seed := maphash.MakeSeed()
	first, err := m.auditOnce(ctx, seed, source, target, compacted, retention)
	if err != nil || first.stale == "" {
		return first, err
	}
	m.target.listOffsets(ctx, []*partitionLog{&target})
	if target.err != nil {
		return finding{}, target.err
	}
	second, err := m.auditOnce(ctx, seed, source, target, compacted, retention)
	if err == nil && second.stale != "" && second.stale != first.stale {
		return finding{}, errors.New("both logs keep changing")
	}
	return second, err
}

func (m *mirror) auditOnce(ctx context.Context, seed maphash.Seed, source, target partitionLog, compacted bool,
	retention time.Duration) (finding, error) {
	start := max(source.start, target.start)
	result := finding{horizonMs: math.MaxInt64}
	for shard, shards := uint64(0), uint64(1); start < target.end && shard < shards && result.stale == ""; {
		keptSince := time.Now().Add(-retention / 2) // half allows for the source's clock, and for this audit
		a := newAudit(seed, shard, shards, target.end, keptSince.UnixMilli())
		_, err := m.scan(ctx, m.target, cursor{target.route, start}, compacted, func(b batch.Batch) bool {
			a.addCopy(b)
			return int64(b.NextOffset()) < target.end && len(a.keys) <= m.auditKeys
		})
		if err != nil {
			return result, err
		}
		if len(a.keys) > m.auditKeys {
			shard, shards = 0, 2*shards
			continue
		}
		a.endCopy()
		sourceStart, err := m.scan(ctx, m.source, cursor{source.route, start}, compacted, func(b batch.Batch) bool {
			a.addSource(b)
			return !a.decided() && len(a.keys) <= m.auditKeys
		})
		if err != nil {
			return result, err
		}
		if len(a.keys) > m.auditKeys {
			shard, shards = 0, 2*shards
			continue
		}
		f := a.finish(sourceStart)
		result, shard = finding{f.stale, min(result.horizonMs, f.horizonMs)}, shard+1
	}
	return result, nil
}

// scan passes a log's batches to visit until that returns false, or the log has no more. It follows a growing log, because
// a record that compaction removes meanwhile yields to a later one. It returns the last log start offset that it saw.
func (m *mirror) scan(ctx context.Context, c *Cluster, at cursor, compacted bool, visit func(batch.Batch) bool) (int64, error) {
	for {
		var f fetched
		if err := retry(ctx, c.Timeout, func() error {
			var ok bool
			f, ok = c.fetch(ctx, at.leader, []cursor{at}, partitionFetchBytes, fetchWait)[at.partitionID]
			// Only compaction explains a log without batches below its end. Otherwise a remote read is slow.
			if !ok || f.err == nil && !compacted && f.next == at.offset && f.next < f.highWatermark {
				return c.wrap(errThrottled, "fetch "+at.String(), "")
			}
			return nil
		}); err != nil {
			return 0, err
		}
		if f.err != nil {
			return 0, f.err
		}
		for b := f.first(); b != nil; b = f.first() {
			f.batches = f.batches[len(b):]
			if b.CRC() != b.ComputeCRC() {
				return 0, fmt.Errorf("%s: the batch at offset %d of %s is corrupt", c.Name, b.BaseOffset(), at.partitionID)
			}
			if int64(b.NextOffset()) > at.offset && !visit(b) {
				return f.logStart, nil
			}
		}
		if f.next == at.offset || f.next >= f.highWatermark {
			return f.logStart, nil
		}
		at.offset = f.next
		m.auditFetches.Add(1)
	}
}
