package tier

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/batch"
)

// oldestObject is the first entry of a manifest. With it a leader checks retention without keeping the manifest.
type oldestObject struct {
	of     meta.Stamp
	object format.Object // zero if there is none
}

// oldestDue reports whether the manifest's first object is unknown, deleted or expired. The caller holds mu.
func (l *leader) oldestDue(at meta.Pointer) bool {
	if !at.HasManifest() || at.Bytes == 0 {
		return false
	}
	o := l.oldest.object
	return l.oldest.of != at.Manifest || o.End <= at.Start || expired(o, l.tier, at.Bytes+l.log.BytesFrom(at.End), l.wallClock())
}

// minTimestamp is the earliest plausible record timestamp, as in the engine.
var minTimestamp = time.Date(1980, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()

// expired reports whether retention deletes the oldest object of a partition with total bytes. An object with
// implausible timestamps ages from its upload.
func expired(o format.Object, t topics.Tier, total int64, now time.Time) bool {
	newest := o.MaxTimestamp
	if newest < minTimestamp || newest > o.Uploaded {
		newest = o.Uploaded
	}
	// the bucket also has a compacted log's obsolete records, so only its local size counts
	return t.RetentionBytes > 0 && !t.Compact && total-o.Size >= t.RetentionBytes ||
		t.RetentionTime > 0 && now.Sub(time.UnixMilli(newest)) > t.RetentionTime
}

// remoteRetention returns the log start offset after the expired objects. Records in both tiers count once.
func (l *leader) remoteRetention(ctx context.Context, at meta.Pointer, m *format.Manifest, t topics.Tier) (batch.Offset, error) {
	start, total, now := at.Start, at.Bytes+l.log.BytesFrom(at.End), l.wallClock()
	for o, err := range objectsOf(m, 0, l.pageLoader(ctx)) {
		if err != nil {
			return 0, err
		}
		if o.End > start && !expired(o, t, total, now) {
			break
		}
		start, total = max(start, o.End), total-o.Size
	}
	return start, nil
}

// localRetention returns the log start offset after the expired local segments, if that is higher. It needs no bucket,
// so retention bounds the local log during an outage.
func (l *leader) localRetention() (start batch.Offset, ok bool) {
	at, local := l.pointer(), l.log.Start()
	l.mu.Lock()
	bytes, age := l.tier.RetentionBytes, l.tier.RetentionTime
	l.mu.Unlock()
	// The records before the local log may be newer than those in it, but none is newer than the pointer's timestamp.
	if at.Start < local && at.HasManifest() && (at.MaxTimestamp < minTimestamp || l.wallClock().Sub(time.UnixMilli(at.MaxTimestamp)) <= age) {
		age = 0
	}
	start = l.log.Expired(bytes, age)
	// If local retention has run meanwhile, start may be the new local start, and the records below it have not expired (R5).
	return start, start > max(at.Start, local) && l.log.Start() == local
}
