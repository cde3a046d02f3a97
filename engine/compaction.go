package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/compact"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/txn"
)

// compaction is the caretaker's: one cleaner for all logs, made when the first one needs it. (internal/logdir says how its files take their place.)
type compaction struct {
	cleaner *compact.Cleaner
	buf     []byte
	out     []byte
}

// compact cleans a log if it is due. Errors end the attempt, and are the disk's end unless they pass.
func (x care) compact(c *compaction) error {
	l, o := x.l, x.l.opts()
	if !o.Compact || l.lanes.closed() {
		return nil
	}
	steady := l.e.vol.SteadyTime()
	parts, segs := x.cleanable(steady, l.e.vol.Elapsed())
	defer release(parts)
	now := steady.UnixMilli()
	policy := compact.Policy{MinDirtyRatio: o.MinDirtyRatio, MinLagMs: o.MinCompactionLag.Milliseconds(), MaxLagMs: o.MaxCompactionLag.Milliseconds()}
	cleaned, stable := x.bounds()
	if o.MaxCompactionLag > 0 {
		if err := date(parts, segs, cleaned); err != nil {
			return err
		}
	}
	plan, due := compact.Choose(segs, cleaned, stable, policy, now)
	if !due {
		return nil
	}
	// Offsets may be missing between segments from now on, and everything below the last segment is durable.
	l.mu.Lock()
	l.account.compacted = true
	l.account.sinceRecap = max(l.account.sinceRecap, recapBytes) // the last one may end in a segment that is about to be replaced
	l.mu.Unlock()
	if err := l.e.checkpoints.say(); err != nil {
		return err
	}
	if c.cleaner == nil {
		var err error
		if c.cleaner, err = compact.New(compact.Options{MapBytes: l.e.o.CleanerBytes}); err != nil {
			return err
		}
	}
	err := c.cleaner.Begin(compact.Round{
		Start: plan.Start, End: plan.End, NowMs: now, DeleteRetentionMs: o.DeleteRetention.Milliseconds(), KeepEmpty: x.keepsProducer,
		Aborted: x.aborted(), Levels: o.Levels, KeepDeletes: l.rank.replicated && !l.rank.whole.Load(),
	})
	if err == nil {
		err = x.mapKeys(c, parts, plan)
	}
	if err != nil {
		return err
	}
	for _, g := range compact.Group(segs, c.cleaner.Mapped(), o.SegmentBytes) {
		i := slices.IndexFunc(parts, func(p *part) bool { return p.seg.Base == g[0].Base })
		if err := x.cleanGroup(c, parts[i:i+len(g)]); err != nil {
			return err
		}
	}
	l.mu.Lock()
	l.account.cleaned = c.cleaner.Mapped()
	l.mu.Unlock()
	l.e.count.compactions.Add(1)
	l.e.checkpoints.due.Store(true)
	return nil
}

// cleanable lists the parts, held, and what compact must know of them. The last one with records, which checkpoints name, and
// those that are not sealed count as being appended to.
func (x care) cleanable(now time.Time, elapsed time.Duration) (parts []*part, segs []compact.Segment) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	last := 0
	for i, p := range l.shelf.parts {
		if p.seg.Size() > 0 {
			last = i
		}
	}
	for i, p := range l.shelf.parts {
		next := l.core.Written
		if i+1 < len(l.shelf.parts) {
			next = l.shelf.parts[i+1].seg.Base
		}
		p.seg.Acquire()
		parts = append(parts, p)
		newest := now.Add(-p.age(now, elapsed)).UnixMilli()
		segs = append(segs, compact.Segment{
			Base: p.seg.Base, Next: next, SizeBytes: p.seg.Size(), OldestMs: newest, NewestMs: newest,
			Active: i >= last || len(p.damage) > 0 || p.seg.Size() > 0 && !p.seg.Sealed(),
		})
	}
	return parts, segs
}

// date finds out how old the first batch of each segment is that is not clean. (cleanable tells the age of the newest, which is at hand.)
func date(parts []*part, segs []compact.Segment, cleaned batch.Offset) error {
	var head [batch.HeaderSize]byte
	for i, p := range parts {
		if s := &segs[i]; s.Active || s.Next <= cleaned || s.SizeBytes < batch.HeaderSize {
			continue
		}
		if err := p.seg.ReadAt(head[:], 0); err != nil {
			return err
		}
		if first := time.UnixMilli(batch.Batch(head[:]).MaxTimestamp()); !first.Before(leastTime) {
			segs[i].OldestMs = min(segs[i].OldestMs, first.UnixMilli())
		}
	}
	return nil
}

// bounds are where the last round ended, and the first offset that is not committed or whose transaction is not decided.
func (x care) bounds() (cleaned, stable batch.Offset) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.account.cleaned, l.memory.Txns.Stable(min(l.core.Written, l.rank.ceiling(&l.core)))
}

// aborted tells of transactional batches whether their transaction was aborted.
func (x care) aborted() func(batch.Batch) bool {
	var all []txn.Aborted
	for _, some := range x.abortedEntries() {
		all = append(all, some...)
	}
	order := func(a, b txn.Aborted) int {
		return cmp.Or(cmp.Compare(a.ProducerID, b.ProducerID), cmp.Compare(a.First, b.First))
	}
	slices.SortFunc(all, order)
	return func(b batch.Batch) bool {
		i, begins := slices.BinarySearchFunc(all, txn.Aborted{ProducerID: b.ProducerID(), First: b.BaseOffset()}, order)
		if begins {
			return true
		}
		return i > 0 && all[i-1].ProducerID == b.ProducerID() && b.BaseOffset() < all[i-1].Last
	}
}

func (x care) abortedEntries() (all [][]txn.Aborted) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.shelf.parts {
		if x := p.seg.Aborted(); x.Len() > 0 {
			all = append(all, x.Entries())
		}
	}
	return all
}

func (x care) keepsProducer(id batch.ProducerID, last batch.Offset) bool {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.memory.Producers.Needs(id, last, l.rank.ceiling(&l.core))
}

// mapKeys enters the keys of [plan.Start, plan.End).
func (x care) mapKeys(c *compaction, parts []*part, plan compact.Plan) error {
	l := x.l
	for i, p := range parts {
		if i+1 < len(parts) && parts[i+1].seg.Base <= plan.Start {
			continue
		}
		more := true
		err := c.batches(p, x.atWork(l.e.o.CleanBytesPerSecond), func(b batch.Batch) (bool, error) {
			var err error
			if more, err = c.cleaner.Map(b); errors.Is(err, compact.ErrUnreadable) {
				err = nil // it stays as it is
			}
			return more, err
		})
		if err != nil || !more {
			return x.found(p, err)
		}
	}
	return nil
}

// found quarantines what compaction finds damaged.
func (x care) found(p *part, err error) error {
	l := x.l
	if errors.Is(err, batch.ErrCorrupt) || errors.Is(err, segment.ErrCorrupt) {
		l.mu.Lock()
		next := p.seg.Next()
		l.mu.Unlock()
		p.quarantine(Damage{l.name, p.seg.Base, next, fmt.Errorf("%w: %s: %w", ErrCorrupt, p.seg.Path, err), 0})
		return fmt.Errorf("%w: compaction of %s stops", ErrCorrupt, l.name)
	}
	return err
}

// readAhead is how much is read of a segment at once.
const readAhead = 1 << 20

// batches calls f with every whole batch of a sealed segment, in order, until f says no. The batch is valid during the call.
func (c *compaction) batches(p *part, limit func(n int) error, f func(batch.Batch) (bool, error)) error {
	size := p.seg.Size() // sealed: it does not change
	for pos, need := int64(0), int64(0); pos < size; {
		if need > size-pos {
			return fmt.Errorf("%w: %s ends in the middle of the batch at byte %d", segment.ErrCorrupt, p.seg.Path, pos)
		}
		n := min(max(readAhead, need), size-pos)
		if err := limit(int(n)); err != nil {
			return err
		}
		c.buf = slices.Grow(c.buf[:0], int(n))[:n]
		if err := p.seg.ReadAt(c.buf, pos); err != nil {
			return err
		}
		used, more, err := each(c.buf, f)
		if err != nil || !more {
			return err
		}
		need = batch.HeaderSize
		if pos += used; int64(len(c.buf))-used >= batch.HeaderSize {
			if need, err = batch.SizeOf(c.buf[used:]); err != nil {
				return err
			}
		}
	}
	return nil
}

// each calls f with the whole batches that buf begins with, and gives how many bytes they are.
func each(buf []byte, f func(batch.Batch) (bool, error)) (used int64, more bool, err error) {
	for int64(len(buf))-used >= batch.HeaderSize {
		size, err := batch.SizeOf(buf[used:])
		if err != nil {
			return used, false, err
		}
		if size > int64(len(buf))-used {
			break
		}
		b, err := batch.First(buf[used : used+size])
		if err != nil {
			return used, false, err
		}
		if more, err := f(b); err != nil || !more {
			return used, false, err
		}
		used += size
	}
	return used, true, nil
}

// cleanGroup makes one segment of a group of neighbours.
func (x care) cleanGroup(c *compaction, group []*part) error {
	l := x.l
	if !l.shelf.has(group[0]) {
		return x.trimmed(group)
	}
	if err := l.e.vol.CheckSpace(group[0].seg.Size(), l.opts().Reserve); err != nil {
		return err
	}
	w, err := x.writeCleaned(c, group)
	if err != nil {
		return err
	}
	l.e.count.cleanedIn.Add(w.stats.Bytes)
	l.e.count.cleanedOut.Add(w.stats.KeptBytes)
	l.e.count.recordsCleaned.Add(w.stats.Records - w.stats.KeptRecords)
	if len(group) == 1 && w.size == group[0].seg.Size() && w.stats.Rewritten == 0 {
		return l.folder.DropCleaned(group[0].seg.Base) // nothing to gain
	}
	return x.swap(group, &w)
}

// trimmed says how to go on when a group is not in the log any more, or its beginning is not: it was trimmed away, or the log is closed. What is left is
// not clean: if the round went on, it would count as that, and the tombstones and markers behind it would go. Errors: errCalledOff.
func (x care) trimmed(group []*part) error {
	if x.l.lanes.closed() || x.l.shelf.has(group[len(group)-1]) {
		return errCalledOff
	}
	return nil
}

// cleaned is a file that takes the place of a group.
type cleaned struct {
	stats   compact.Stats
	size    int64
	pieces  []int64        // where those end that it was written in
	markers []batch.Offset // those that are not in it any more
}

func (x care) writeCleaned(c *compaction, group []*part) (w cleaned, err error) {
	l := x.l
	f, err := l.folder.CreateCleaned(group[0].seg.Base)
	if err != nil {
		return w, err
	}
	flush := func() error {
		if len(c.out) == 0 {
			return nil
		}
		err := disk.WriteVecUncached(f, [][]byte{c.out}, w.size)
		w.size += int64(len(c.out))
		w.pieces = append(w.pieces, w.size)
		c.out = c.out[:0]
		return err
	}
	c.out = c.out[:0]
	for _, p := range group {
		if err != nil {
			break
		}
		err = x.found(p, c.batches(p, x.atWork(l.e.o.CleanBytesPerSecond), func(b batch.Batch) (bool, error) {
			out, st, err := c.cleaner.Clean(c.out, b)
			if errors.Is(err, compact.ErrUnreadable) {
				err = nil // it is there unchanged
			}
			c.out = out
			w.stats.Add(st)
			if st.Markers > 0 {
				w.markers = append(w.markers, b.BaseOffset())
			}
			if err == nil && len(c.out) >= readAhead {
				err = flush()
			}
			return true, err
		}))
	}
	if err == nil {
		err = flush()
	}
	if err == nil {
		if _, written, dated := group[len(group)-1].seg.Times(); dated == nil {
			_ = disk.SetModified(f, written) // else records without a time seem younger to the next start, and stay longer
		}
		err = f.Sync()
	}
	return w, errors.Join(err, f.Close())
}

// swap puts a cleaned file in the place of a group.
func (x care) swap(group []*part, w *cleaned) error {
	l := x.l
	p, err := x.openCleaned(group, w)
	if err != nil {
		return err
	}
	t, err := x.turn()
	if err != nil {
		return errors.Join(err, p.seg.Release(), l.folder.DropCleaned(group[0].seg.Base))
	}
	defer t.leave()
	if !l.shelf.has(group[0]) { // trimmed away: the name that the cleaned file would get may be that of a file which is about to go
		return cmp.Or(errors.Join(p.seg.Release(), l.folder.DropCleaned(group[0].seg.Base)), x.trimmed(group))
	}
	var behind []batch.Offset
	for _, old := range group[1:] {
		behind = append(behind, old.seg.Base)
	}
	if counts, err := l.folder.Swap(l.e.vol, group[0].seg.Base, behind, l.lanes.closed); err != nil {
		l.mu.Lock()
		l.shelf.stays = counts
		l.mu.Unlock()
		return errors.Join(err, p.seg.Release())
	}
	return t.replace(group, p)
}

// openCleaned opens the cleaned file of a group, before it counts: what may fail for want of a descriptor has not failed then.
func (x care) openCleaned(group []*part, w *cleaned) (*part, error) {
	l := x.l
	fresh, err := l.folder.OpenCleaned(group[0].seg.Base, l.opts().IndexIntervalBytes)
	if err != nil {
		return nil, err
	}
	p, goOn := newPart(l, fresh), x.atWork(noLimit)
	for _, end := range w.pieces {
		if err = goOn(0); err == nil {
			_, err = fresh.Scan(end, p.note)
		}
		if err != nil {
			return nil, errors.Join(err, fresh.Release())
		}
	}
	fresh.SetAllocated(w.size)
	for _, old := range group { // sealed: their entries do not change
		for _, a := range old.seg.Aborted().Entries() {
			if _, gone := slices.BinarySearch(w.markers, a.Last); !gone {
				fresh.Aborted().Carry(a)
			}
		}
	}
	return p, nil
}

// replace makes a swapped segment part of the log. The list of segments is as it was when the Turn was taken.
func (t turn) replace(group []*part, p *part) error {
	l := t.l
	l.mu.Lock()
	i := slices.Index(l.shelf.parts, group[0])
	p.touched = group[len(group)-1].touched
	l.account.sinceRecap++ // until it is sealed, a recap is what knows its aborted transactions
	l.shelf.parts = slices.Replace(slices.Clone(l.shelf.parts), i, i+len(group), p)
	l.recent.Clear()
	l.mu.Unlock()
	for _, old := range group[1:] {
		l.account.retire(old.seg)
	}
	return group[0].seg.Release() // its file is gone with the last reader: another has taken its name
}
