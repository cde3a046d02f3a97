package tier

import (
	"context"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine"
)

// A lookup by time returns the first match, so the local log can answer it only if no earlier record matches. Each replica
// therefore keeps a format.TimeBound for the records that it has deleted (R8).

// extendBound returns a bound for the records before the local segments, given an earlier bound and the deletions since.
// If those leave a gap, as on a new replica, it falls back on the pointer, whose bound also covers local records. at must
// be read after d.
func extendBound(b format.TimeBound, d engine.Deleted, at meta.Pointer) format.TimeBound {
	switch {
	case b.End >= d.To:
	case at.Start >= d.To: // no record is only in the bucket
		b = format.TimeBound{End: d.To, MaxTimestamp: -1}
	case at.Start >= d.From:
		b = format.TimeBound{End: d.To, MaxTimestamp: d.MaxTimestamp}
	case b.End >= d.From:
		b = format.TimeBound{End: d.To, MaxTimestamp: max(b.MaxTimestamp, d.MaxTimestamp)}
	}
	// A bound above the pointer's is that of an expired record.
	if at.HasManifest() && at.End >= max(d.To, b.End) && (b.End < d.To || b.MaxTimestamp > max(at.MaxTimestamp, -1)) {
		return format.TimeBound{End: at.End, MaxTimestamp: at.MaxTimestamp}
	}
	return b
}

// noteDeletions brings a replica's bound up to date.
func (l Log) noteDeletions() {
	d := l.local.Deleted()
	if at, tiered := l.pointer(); tiered && at.Start < d.To {
		l.r.known.update(l.key(), func(k *format.Known) { k.Times = extendBound(k.Times, d, at) })
	}
}

// mayBeRemote reports whether a record before the local log may have a timestamp of at least ms. It needs no bucket.
func (l Log) mayBeRemote(ms int64) bool {
	if l.local.TrimmedSince(ms) { // first, because its segment may be deleted meanwhile
		return true
	}
	d := l.local.Deleted()
	at, _ := l.pointer()
	b := extendBound(l.r.known.get(l.key()).Times, d, at)
	return b.End < d.To || b.MaxTimestamp >= ms
}

// tightenBound replaces a bound that does not end at the local segments with that of the objects that begin before them.
func (r *round) tightenBound(ctx context.Context) error {
	first := r.log.Deleted().To
	if r.next.Start >= first || r.known.get(r.key()).Times.End == first {
		return nil
	}
	b := format.TimeBound{MaxTimestamp: -1}
	for o, err := range objectsOf(&r.m, r.next.Start, func(ref format.PageRef) (*format.Page, error) {
		if ref.End <= first || ref.Base >= first { // its summary is enough
			return r.standIn(ref), nil
		}
		return r.pageLoader(ctx)(ref)
	}) {
		if err != nil {
			return err
		} else if o.Base >= first {
			break
		}
		b.End, b.MaxTimestamp = o.End, max(b.MaxTimestamp, o.MaxTimestamp)
	}
	r.known.update(r.key(), func(k *format.Known) {
		if b.End >= first && (k.Times.End < first || b.MaxTimestamp < k.Times.MaxTimestamp) {
			k.Times = b
		}
	})
	return nil
}
