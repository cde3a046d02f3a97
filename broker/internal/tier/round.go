package tier

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/batch"
)

// round builds one manifest on top of the committed one.
type round struct {
	*leader
	base    meta.Stamp
	next    meta.Pointer
	m       format.Manifest // shares its slices with the predecessor until they change
	changed bool
	lost    bool // the committed manifest is missing or corrupt, and m only references it
	topic   topics.Tier
}

// run carries out a plan, with at most maxObjects new objects unless the log is compacted or needs a repair. If only some
// uploads fail, it commits the objects before them and returns the error.
func (l *leader) run(ctx context.Context, p plan, now time.Time, maxObjects int) error {
	r, err := l.begin(ctx)
	if err != nil {
		return err
	}
	var d damage
	if p.check && p.op != decisions.Replace || r.lost {
		if d, err = r.check(ctx); err != nil {
			return err
		} else if d.cause == nil {
			l.acquit(r.base, d)
		}
	}
	if r.topic.Compact {
		defer l.holdCompaction(p.rewrite || d.cause != nil)()
	}
	var incomplete error
	switch {
	case d.cause != nil && (!r.topic.Compact || l.log.Start() > r.next.Start):
		err = r.repair(ctx, d)
	case p.rewrite || d.cause != nil: // a part of a compacted log would not match the objects around it
		err = r.rewrite(ctx, p.op, now)
	case p.upload && r.topic.Compact: // a record may have yielded to any later one, so it is all or nothing
		r.merge(ctx)
		err = r.extend(ctx, true, math.MaxInt)
	case p.upload:
		r.merge(ctx)
		incomplete = r.extend(ctx, p.all, maxObjects)
	}
	if err == nil && (r.changed || incomplete == nil && l.hasOrphans()) {
		err = r.finish(ctx, p.op)
	}
	if err != nil {
		return errors.Join(err, incomplete)
	}
	if d.cause != nil {
		l.logger.Warn("objects in the bucket were missing or corrupt; uploaded their local records again", "err", d.cause,
			"log_start_offset", r.next.Start, "local_start_offset", l.log.Start())
		l.acquit(r.base, d)
	}
	return errors.Join(r.noteOldest(ctx), r.tightenBound(ctx), incomplete)
}

// begin loads the manifest, commits the start that retention calls for, and drops the entries below it.
func (l *leader) begin(ctx context.Context) (*round, error) {
	at := l.pointer()
	l.mu.Lock()
	r, diverged := &round{leader: l, topic: l.tier, base: at.Manifest, next: at}, l.diverged
	suspected := l.suspects[l.name.Manifest(format.Stamp(at.Manifest))]
	l.mu.Unlock()
	if !at.HasManifest() || diverged {
		l.log.ResumeTxns(l.epoch)
		return r, nil
	}
	stamp := format.Stamp(at.Manifest)
	m, err := loadDirect[*format.Manifest](ctx, l.Reader, l.manifestSource(l.name, stamp))
	if defective(err) {
		l.suspect(l.name.Manifest(stamp))
		if !suspected { // the leader epochs are lost with it, so one response is not enough
			return nil, err
		}
		r.lost, r.changed = true, true
		if at.Start < at.End {
			r.m.Pages = []format.PageRef{{Base: at.Start, End: at.End, Stamp: stamp, Size: max(at.Bytes, 1),
				MaxTimestamp: at.MaxTimestamp, Lost: true}}
		}
		l.log.ResumeTxns(l.epoch)
		return r, nil
	} else if err != nil {
		return nil, err
	}
	r.m = *m
	for _, t := range m.Open {
		if err := l.log.EndTxn(t, at.End, l.clock.Stamp()); err != nil {
			return nil, fmt.Errorf("append the marker of an uploaded transaction: %w", err)
		}
	}
	l.log.ResumeTxns(l.epoch)
	start, err := r.remoteRetention(ctx)
	if err == nil && start > at.Start {
		r.next.Start = start
		err = l.commit(ctx, advanceStart(l.key(), l.epoch, start))
		if err == nil {
			l.logRetention(at.Start, start, r.topic)
		}
	}
	if err != nil {
		return nil, err
	}
	return r, r.prune(ctx)
}

func advanceStart(at meta.TierKey, epoch batch.Epoch, start batch.Offset) decisions.PointerCommit {
	return decisions.PointerCommit{TierKey: at, Op: decisions.AdvanceStart, Epoch: epoch, Pointer: meta.Pointer{Start: start}}
}

// newStamp returns a stamp for an object of this round. Every attempt gets its own (R3).
func (r *round) newStamp() format.Stamp {
	r.mu.Lock()
	r.orphans = true
	r.mu.Unlock()
	return format.Stamp{Epoch: r.epoch, Sequence: r.base.Sequence + 1, Nonce: r.random() | 1}
}

func (l *leader) hasOrphans() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.orphans
}

// prune drops the entries below the start, so that garbage collection deletes their objects.
func (r *round) prune(ctx context.Context) error {
	m, start := &r.m, r.next.Start
	for len(m.Epochs) > 1 && m.Epochs[1].Start <= start {
		m.Epochs = m.Epochs[1:]
	}
	for len(m.Pages) > 0 && m.Pages[0].End <= start {
		m.Pages, r.changed = m.Pages[1:], true
	}
	for len(m.Objects) > 0 && m.Objects[0].End <= start {
		m.Objects, r.changed = m.Objects[1:], true
	}
	if len(m.Pages) == 0 || m.Pages[0].Base >= start {
		return nil
	}
	page, err := r.pageLoader(ctx)(m.Pages[0])
	if err != nil || len(page.Objects) == 0 || page.Objects[0].End > start {
		return err
	}
	kept := slices.DeleteFunc(slices.Clone(page.Objects), func(o format.Object) bool { return o.End <= start })
	if len(kept) == 0 { // a lost page may end with a gap
		m.Pages, r.changed = m.Pages[1:], true
		return nil
	}
	ref, encoded := format.NewPage(kept, r.newStamp())
	m.Pages, r.changed = append([]format.PageRef{ref}, m.Pages[1:]...), true
	return r.putBytes(ctx, r.name.Page(ref.Stamp), encoded)
}

// extend uploads the records between the pointer's end and the last stable offset (R2).
func (r *round) extend(ctx context.Context, all bool, maxObjects int) error {
	from := r.next.End
	if start := r.log.Start(); start > from && start > r.pointer().Start { // only after metadata was lost
		r.logger.Warn("records are neither local nor in the manifest; consumers skip them", "from", from, "to", start)
	}
	from = max(from, r.log.Start())
	_, stable := r.log.Ends()
	done, drained, err := r.uploadRange(ctx, from, stable, all, maxObjects)
	r.add(done)
	if drained && len(done) == 0 {
		r.mu.Lock()
		r.drained, r.inherited = stable, 0
		r.mu.Unlock()
	}
	return err
}

// add appends uploaded objects to the manifest.
func (r *round) add(done []uploaded) {
	m := &r.m
	m.Objects, m.Epochs = slices.Clip(m.Objects), slices.Clip(m.Epochs)
	for _, u := range done {
		m.Objects, r.changed = append(m.Objects, u.Object), true
		m.Open = u.txns.after(m.Open)
		for _, e := range u.epochs {
			if n := len(m.Epochs); n == 0 || e.Epoch > m.Epochs[n-1].Epoch && e.Start >= m.Epochs[n-1].Start {
				m.Epochs = append(m.Epochs, e)
			}
		}
		if u.End > r.next.End {
			r.next.End, r.next.LastEpoch = u.End, u.epochs[len(u.epochs)-1].Epoch
		}
	}
}

// holdCompaction keeps compaction above the pointer's end, or with all set anywhere, from starting until the returned
// function is called. Otherwise an upload could read a record and miss its tombstone, or miss both a record and the one
// that replaces it. A compaction in progress is harmless: it ends below the last stable offset, and removes no tombstone
// together with the records that the tombstone deletes.
func (l *leader) holdCompaction(all bool) (release func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.uploading, l.rewriting = true, all
	l.log.SetCompactAhead(false)
	if all {
		l.log.SetUploaded(0)
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.uploading, l.rewriting = false, false
	}
}

// rewrite uploads the whole compacted log in place of the manifest's objects.
func (r *round) rewrite(ctx context.Context, op decisions.PointerOp, now time.Time) error {
	r.mu.Lock()
	r.rewritten = now
	r.mu.Unlock()
	from, cleaned := max(r.next.Start, r.log.Start()), r.log.Cleaned() // a compaction may end during the upload
	_, stable := r.log.Ends()
	if op == decisions.Extend && (stable < r.next.End || !r.log.Settled()) {
		return errUnsettled
	}
	done, _, err := r.uploadRange(ctx, from, stable, true, math.MaxInt)
	if err != nil {
		return err
	}
	r.m.Cleaned = cleaned
	r.m.Pages, r.m.Objects, r.m.Open, r.changed = nil, nil, nil, true
	if op == decisions.Replace {
		r.logger.Warn("the compacted log has diverged from the bucket; replacing the remote log", "remote_end_offset", r.next.End)
		r.m.Epochs, r.next.Start, r.next.End, r.next.LastEpoch = nil, from, from, batch.NoEpoch
	}
	r.add(done)
	return nil
}

// Small objects are merged in groups of mergeCount, at most maxLevel times. That bounds both the entries of a slow
// partition and how often a record is uploaded.
const (
	mergeCount = 16
	maxLevel   = 3
)

// merge replaces the newest group of small objects with one, read from the local log. It is optional, so it gives up at
// any error.
func (r *round) merge(ctx context.Context) {
	objects, start := r.m.Objects, r.log.Start()
	for n := len(objects) - mergeCount; n >= 0 && objects[n].Base >= start; n-- {
		group := objects[n:][:mergeCount]
		first, last, size := group[0], group[mergeCount-1], format.SizeOf(group)
		if first.Level >= maxLevel || size > r.objectBytes || last.End-first.Base > maxObjectOffsets ||
			slices.ContainsFunc(group, func(o format.Object) bool { return o.Level != first.Level }) {
			continue
		}
		// With another size, compaction has removed records, perhaps the tombstone of one in an earlier object.
		if u, err := r.upload(ctx, extent{first.Base, last.End, size}); err == nil {
			u.Level, u.Uploaded = first.Level+1, last.Uploaded
			r.m.Objects, r.changed = slices.Concat(objects[:n], []format.Object{u.Object}, objects[n+mergeCount:]), true
		}
		return
	}
}

// spill moves the oldest entries to pages until at most keep remain.
func (r *round) spill(ctx context.Context, keep int) error {
	for len(r.m.Objects) > keep {
		stamp := r.newStamp()
		if err := r.putBytes(ctx, r.name.Page(stamp), r.m.Spill(stamp)); err != nil {
			return err
		}
	}
	return nil
}

// finish stores the manifest and commits the pointer (R3).
func (r *round) finish(ctx context.Context, op decisions.PointerOp) error {
	m := &r.m
	if err := r.spill(ctx, format.MaxManifestObjects); err != nil {
		return err
	}
	var encoded []byte
	if err := r.retry(ctx, func() error {
		m.Stamp = r.newStamp()
		encoded = m.Encode()
		return r.putBytes(ctx, r.name.Manifest(m.Stamp), encoded)
	}); err != nil {
		return err
	}
	r.next.Manifest = meta.Stamp(m.Stamp)
	r.next.Bytes, r.next.MaxTimestamp = m.Bytes(), -1
	for _, p := range m.Pages {
		r.next.MaxTimestamp = max(r.next.MaxTimestamp, p.MaxTimestamp)
	}
	for _, o := range m.Objects {
		r.next.MaxTimestamp = max(r.next.MaxTimestamp, o.MaxTimestamp)
	}
	r.cache.insert(key{name: r.name.Manifest(m.Stamp)}, new(*m), int64(len(encoded))) // before readers see the pointer
	if err := r.commitManifest(ctx, op); err != nil {
		return fmt.Errorf("commit the pointer: %w", err)
	}
	r.cache.drop(key{name: r.name.Manifest(format.Stamp(r.base))})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.orphans = false
	if op == decisions.Replace {
		r.diverged, r.drained = false, 0
	}
	return nil
}

// commitManifest repeats the commit until the controller decides, so that its outage causes no second upload. Errors:
// decisions.ErrPointer, errSchemasLate, the context's.
func (r *round) commitManifest(ctx context.Context, op decisions.PointerOp) error {
	for failures := 1; ; failures++ {
		err := r.commit(ctx, decisions.PointerCommit{TierKey: r.key(), Op: op, Epoch: r.epoch, Base: r.base, Pointer: r.next})
		switch {
		case err == nil || r.pointer().Manifest == r.next.Manifest: // an earlier attempt may have taken effect
			return nil
		case errors.Is(err, decisions.ErrPointer) || errors.Is(err, errSchemasLate):
			return err
		}
		if err := r.sleep(ctx, r.backoff(failures)); err != nil {
			return err
		}
	}
}

// noteOldest remembers the manifest's first object for retention.
func (r *round) noteOldest(ctx context.Context) error {
	oldest := oldestObject{of: r.next.Manifest, cleaned: r.m.Cleaned}
	for o, err := range objectsOf(&r.m, 0, r.pageLoader(ctx)) {
		if err != nil {
			return err
		}
		oldest.object = o
		break
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.oldest = oldest
	return nil
}

// pageLoader returns a stand-in for a defective page, so that it stops neither retention nor uploads.
func (l *leader) pageLoader(ctx context.Context) func(format.PageRef) (*format.Page, error) {
	return func(ref format.PageRef) (*format.Page, error) {
		page, err := loadDirect[*format.Page](ctx, l.Reader, l.pageSource(l.name, ref))
		if !defective(err) {
			return page, err
		}
		if ref.End > l.log.Start() {
			l.suspect(l.name.Page(ref.Stamp))
		}
		return l.standIn(ref), nil
	}
}

// putBytes stores a small object.
func (l *leader) putBytes(ctx context.Context, name string, b []byte) error {
	if err := l.puts.acquire(ctx); err != nil {
		return err
	}
	defer l.puts.release()
	return l.put(ctx, name, bucket.Bytes(b))
}

// put stores an object, and confirms it with a second request (R3). The caller holds a slot of puts.
func (l *leader) put(ctx context.Context, name string, body bucket.Body) error {
	if err := l.throttle.wait(ctx, body.Size); err != nil {
		return err
	}
	err := l.store.Put(ctx, name, body)
	if err == nil {
		err = bucket.Confirm(ctx, l.store, name, body.Size)
	}
	if ctx.Err() == nil {
		l.stats.uploads.count(body.Size, err)
		l.congestion.note(err)
		if err == nil || errors.Is(err, bucket.ErrStalled) { // other errors may be the local log's
			l.outage.note(err, time.Now())
		}
	}
	return err
}
