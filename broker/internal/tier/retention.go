package tier

import (
	"context"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/batch"
)

// oldestObject is the first entry of a manifest. With it a leader checks retention without keeping the manifest.
type oldestObject struct {
	of      meta.Stamp
	object  format.Object // zero if there is none
	cleaned batch.Offset  // format.Manifest.Cleaned
}

// oldestDue reports whether the manifest's first object is unknown, deleted or expired. The caller holds mu.
func (l *leader) oldestDue(at meta.Pointer) bool {
	if !at.HasManifest() || at.Bytes == 0 {
		return false
	}
	o := l.oldest.object
	return l.oldest.of != at.Manifest || o.End <= at.Start || expired(o, l.tier, at.Bytes+l.log.BytesFrom(at.End), l.clock)
}

// minTimestamp is the earliest plausible record timestamp, as in the engine.
var minTimestamp = time.Date(1980, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()

// expired reports whether retention deletes the oldest object of a partition with total bytes. An object with
// implausible timestamps ages from its upload. One that is only later than the upload is plausible once its time has come,
// because the uploader's clock may have been behind.
func expired(o format.Object, t topics.Tier, total int64, c clock.Clock) bool {
	age := c.Age(time.UnixMilli(o.MaxTimestamp))
	if o.MaxTimestamp < minTimestamp || o.MaxTimestamp > o.Uploaded && age < 0 {
		age = c.Age(time.UnixMilli(o.Uploaded))
	}
	// the bucket also has a compacted log's obsolete records, so only its local size counts
	return t.RetentionBytes > 0 && !t.Compact && total-o.Counted() >= t.RetentionBytes ||
		t.RetentionTime > 0 && age > t.RetentionTime
}

// remoteRetention returns the log start offset after the expired objects. Records in both tiers count once.
func (r *round) remoteRetention(ctx context.Context) (batch.Offset, error) {
	start := r.next.Start
	others := r.log.BytesFrom(r.next.End) // the local bytes beyond the manifest, less those of the expired objects
	for o, err := range objectsOf(&r.m, 0, func(ref format.PageRef) (*format.Page, error) {
		page, err := r.pageLoader(ctx)(ref)
		if err == nil {
			r.resize(ref, page)
		}
		return page, err
	}) {
		if err != nil {
			return 0, err
		}
		if o.End > start && !expired(o, r.topic, r.next.Bytes+others, r.clock) {
			break
		}
		start, others = max(start, o.End), others-o.Counted()
	}
	return start, nil
}

// resize corrects the entry for a lost manifest that can be read again. Its size was an estimate that included the objects
// below the start, so retention by size would delete too much. Only the first entry can have such objects, and retention
// always reads that one. resize also restores the size of clipped objects that an older broker has dropped.
func (r *round) resize(ref format.PageRef, page *format.Page) {
	if size, clipped := max(format.SizeOf(page.Objects), 1), format.ClippedSizeOf(page.Objects); size != ref.Size || clipped > ref.Clipped {
		r.m.Pages = slices.Clone(r.m.Pages)
		entry := &r.m.Pages[slices.Index(r.m.Pages, ref)]
		entry.Size, entry.Clipped = size, clipped
		r.next.Bytes, r.changed = r.m.Bytes(), true
	}
}

// localRetention returns the log start offset after the expired local segments, if that is higher. It needs no bucket,
// so retention bounds the local log during an outage.
func (l *leader) localRetention() (start batch.Offset, ok bool) {
	at, local := l.pointer(), l.log.Start()
	l.mu.Lock()
	bytes, age := l.tier.RetentionBytes, l.tier.RetentionTime
	l.mu.Unlock()
	// The records before the local log may be newer than those in it, but none is newer than the pointer's timestamp.
	if at.Start < local && at.HasManifest() && (at.MaxTimestamp < minTimestamp || l.clock.Age(time.UnixMilli(at.MaxTimestamp)) <= age) {
		age = 0
	}
	start = l.log.Expired(bytes, age)
	// If local retention has run meanwhile, start may be the new local start, and the records below it have not expired (R5).
	return start, start > max(at.Start, local) && l.log.Start() == local
}
