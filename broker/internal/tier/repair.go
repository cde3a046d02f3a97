package tier

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/batch"
)

// defective reports whether an object is missing or corrupt, as opposed to unreachable or of a later format.
func defective(err error) bool {
	return errors.Is(err, bucket.ErrNotFound) || errors.Is(err, bucket.ErrSize) || errors.Is(err, format.ErrCorrupt)
}

// errUnsettled postpones an upload until a new leader has learned the high watermark.
var errUnsettled = errors.New("the new leader's high watermark has not caught up yet")

// errNotLost ends a round that took the manifest for lost, and then could read it. The next round keeps its leader epochs.
var errNotLost = errors.New("the store has the manifest after all")

// suspect notes that objects may be missing or corrupt. Local retention stops until a round has checked them (R10).
func (l *leader) suspect(names ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.suspects == nil {
		l.suspects = map[string]bool{}
	}
	for _, name := range names {
		l.suspects[name] = true
	}
	l.checked = 0
	l.log.SetUploaded(0)
	l.saveSuspects()
}

// saveSuspects keeps a restart from lifting the suspicion. The caller holds mu.
func (l *leader) saveSuspects() {
	names := slices.Sorted(maps.Keys(l.suspects))
	l.known.update(l.key(), func(k *format.Known) { k.Suspects = names })
}

// acquit ends the check of a manifest, once its damage is repaired.
func (l *leader) acquit(base meta.Stamp, d damage) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name := range d.suspects {
		delete(l.suspects, name)
	}
	delete(l.suspects, l.name.Manifest(format.Stamp(base)))
	l.checked = max(l.checked, d.to)
	l.saveSuspects()
}

// damage is the scope of a check, and what it has found.
type damage struct {
	from, to batch.Offset    // it covers the objects with records in this range,
	suspects map[string]bool // and these, if they have records above from

	pages   int                             // the number of the manifest's pages that precede entries
	entries []format.Object                 // the rest of the manifest
	bad     map[batch.Offset]bool           // by the entries' base offsets
	unread  map[batch.Offset]format.PageRef // the entries that stand for a whole page
	cause   error                           // the first defect; nil if there is none
}

// check confirms the manifest, the suspects, and the objects that local retention is about to rely on. If the manifest is
// suspect, it confirms all objects with local records.
func (r *round) check(ctx context.Context) (d damage, err error) {
	local, manifest := max(r.log.Start(), r.next.Start), r.name.Manifest(format.Stamp(r.base))
	r.mu.Lock()
	d = damage{from: max(local, r.checked), to: r.expiring, suspects: maps.Clone(r.suspects)}
	r.mu.Unlock()
	if !r.next.HasManifest() {
		return d, nil
	}
	switch _, err = fetch[*format.Manifest](ctx, r.Reader, r.manifestSource(r.name, format.Stamp(r.base))); {
	case defective(err): // if it came from the cache, the repair stores it again
		d.cause = err
	case err != nil:
		return d, err
	case r.lost:
		return d, errNotLost
	}
	if d.cause != nil || d.suspects[manifest] {
		d.from, d.to = local, r.next.End
	}
	err = r.checkObjects(ctx, &d)
	if d.cause != nil {
		r.suspect(manifest) // until the repair is committed
	}
	return d, err
}

// checkObjects fills in the findings. It reads a suspect in full.
func (r *round) checkObjects(ctx context.Context, d *damage) error {
	d.bad, d.unread = map[batch.Offset]bool{}, map[batch.Offset]format.PageRef{}
	note := func(o format.Object, err error) error {
		if !defective(err) {
			return err
		}
		d.bad[o.Base] = true
		if d.cause == nil {
			d.cause = err
		}
		return nil
	}
	for _, ref := range r.m.Pages {
		if ref.End <= d.from {
			d.pages++
			continue
		}
		page, err := fetch[*format.Page](ctx, r.Reader, r.pageSource(r.name, ref))
		if err == nil && r.lost { // its only page stands for the manifest
			return errNotLost
		}
		if err != nil {
			page, d.unread[ref.Base] = r.standIn(ref), ref
			if note(page.Objects[0], err) != nil {
				return err
			}
		}
		d.entries = append(d.entries, page.Objects...)
	}
	d.entries = append(d.entries, r.m.Objects...)
	for _, o := range d.entries {
		suspect := d.suspects[r.name.Log(o)] || d.suspects[r.name.Chunks(o)]
		if o.End <= d.from || o.Base >= d.to && !suspect || d.bad[o.Base] {
			continue
		}
		if err := note(o, r.retry(ctx, func() error { return r.confirmObject(ctx, r.name, o, suspect) })); err != nil {
			return err
		}
	}
	return nil
}

// confirmObject checks an object's table and its size or, if deep is set, every byte.
func (r *Reader) confirmObject(ctx context.Context, p format.Partition, o format.Object, deep bool) error {
	t, err := tableOf(o, func() (*format.Table, error) { return fetch[*format.Table](ctx, r, r.tableSource(p, o)) })
	switch {
	case err != nil:
		return err
	case deep:
		return r.chunkSource(p, o, t, 0, len(t.Chunks)).load(ctx, 0, func(any, int64) {})
	}
	return r.request(ctx, p, 1, func(ctx context.Context) error { return bucket.Confirm(ctx, r.store, p.Log(o), o.Size) })
}

// standIn returns a page with one entry that sums up an unreadable one.
func (l *leader) standIn(ref format.PageRef) *format.Page {
	return &format.Page{Objects: []format.Object{{Base: ref.Base, End: ref.End, Size: ref.Size, MaxTimestamp: ref.MaxTimestamp,
		Uploaded: l.clock.Stamp().UnixMilli()}}}
}

// repair uploads the local records of the defective entries again. An entry that also has records below the local log
// keeps those, so that readers get an error instead of skipping them (R7), and the operator can put the object back.
func (r *round) repair(ctx context.Context, d damage) error {
	if _, stable := r.log.Ends(); stable < r.next.End {
		return errUnsettled
	}
	m, local, open := &r.m, max(r.log.Start(), r.next.Start), r.m.Open
	m.Pages, m.Objects, r.changed = slices.Clone(m.Pages[:d.pages]), nil, true
	from := batch.NoOffset // of a run of defective entries
	for n, o := range d.entries {
		ref, unread := d.unread[o.Base]
		switch remote := max(o.Base, r.next.Start) < local; {
		case !d.bad[o.Base]:
			m.Objects = append(m.Objects, o)
			continue
		case remote && unread:
			if err := r.spill(ctx, 0); err != nil { // pages precede objects
				return err
			}
			if !ref.Lost {
				ref.Stamp, ref.Lost = format.Stamp(r.base), true
			}
			ref.End, ref.Size = min(o.End, local), max(o.Size-r.log.BytesFrom(local)+r.log.BytesFrom(o.End), 1)
			m.Pages = append(m.Pages, ref)
		case remote:
			kept := o
			kept.End, kept.Clipped = min(o.End, local), o.Clipped || o.End > local
			m.Objects = append(m.Objects, kept)
		}
		if from == batch.NoOffset {
			from = max(o.Base, local)
		}
		if n+1 < len(d.entries) && d.bad[d.entries[n+1].Base] && d.entries[n+1].Base >= local {
			continue
		}
		done, _, err := r.uploadRange(ctx, from, o.End, true, math.MaxInt)
		if err != nil {
			return err
		}
		r.add(done)
		from = batch.NoOffset
	}
	if !r.lost {
		m.Open = open
	}
	return nil
}
