package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/cold"
	"github.com/streambus/streambus/engine/internal/compact"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/txn"
)

// Compaction removes the records whose key has a newer record. Package compact decides which records go, and package logdir
// replaces the files atomically. The code here schedules the rounds, and runs each under the log's maintenance lock:
//
//	planRound   chooses the offsets to compact
//	compact     makes durable what recovery and the replicas must know before any record is removed
//	mapKeys     finds the newest offset of each key
//	cleanGroup  rewrites adjacent segments as one, and swaps that in; it runs for each group, oldest first
//
// A crash or an interruption may end a round between any two groups. That is safe because of their order: a tombstone or
// marker is removed no earlier than the records that it deletes or aborts. The next round does the remaining work.

// CleanerOptions configure compaction. Values below 1 act as 1.
type CleanerOptions struct {
	// Threads is how many logs are compacted at once. An express lane takes one more that is small or has LogOptions.Reserve.
	Threads int
	// MapBytes is the most memory for the offset maps of all threads. A map exists only during a round.
	MapBytes int
	// BytesPerSecond limits the reads plus the writes of all threads.
	BytesPerSecond int64
}

// SetCleaner replaces Options.CleanerBytes and Options.CleanBytesPerSecond, and the default of one thread. The rate
// applies within a second, and the rest from the next round on.
func (e *Engine) SetCleaner(o CleanerOptions) {
	o.Threads, o.BytesPerSecond = max(o.Threads, 1), max(o.BytesPerSecond, 1)
	e.cleaners.options.Store(&o)
	e.pacer.SetLimit(pace.Compaction, o.BytesPerSecond)
	e.maintenance.Signal()
}

// cleaners runs the compaction rounds that the maintenance goroutine finds due, each in its own goroutine.
type cleaners struct {
	options atomic.Pointer[CleanerOptions]

	mu    lock.Mutex // a leaf lock; guards queue
	queue compact.Queue[*Log]
}

// add queues a log whose compaction is due.
func (c *cleaners) add(l *Log, class compact.Class) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue.Add(l, class)
}

// dispatch starts the rounds for which a lane is free. Only the maintenance goroutine calls it.
func (c *cleaners) dispatch(e *Engine) {
	o := c.options.Load()
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		l, express, ok := c.queue.Next(o.Threads)
		if !ok {
			return
		}
		e.wg.Go(func() {
			l.tasks.clean(&compaction{mapBytes: compact.MapBytes(o.MapBytes, o.Threads, express)})
			c.mu.Lock()
			c.queue.Done(express)
			c.mu.Unlock()
			e.maintenance.Signal()
		})
	}
}

// clean runs one round. If the maintenance lock is held, the log is checked again on release.
func (x *pendingTasks) clean(c *compaction) {
	if !x.l.locks.tryLock(core.MaintenanceLock, taskMaintain) {
		return
	}
	held := maintenanceLock{x.l}
	defer held.unlock()
	held.reportCompaction(held.compact(c))
}

// reportCompaction handles the error of a round. Corruption stops only this log's compaction, but an I/O error fails the disk.
func (c maintenanceLock) reportCompaction(err error) {
	l := c.l
	switch {
	case disk.SyncFailed(err):
		_ = l.e.vol.Fail(fmt.Errorf("compaction of %s: %w", l.name, err))
	case err == nil, errors.Is(err, fault.ErrStopped), errors.Is(err, errInterrupted), l.locks.closed():
	case errors.Is(err, ErrCorrupt), errors.Is(err, segment.ErrCorrupt), errors.Is(err, ErrClosed):
		l.e.o.Logger.Warn("compaction stopped", "log", l.name, "err", err)
	default:
		// After a transient error, the next retention check requests the round again.
		_ = l.e.vol.Classify(fmt.Errorf("compaction of %s: %w", l.name, err))
	}
}

// compaction holds the offset map and the buffers of one round, so that their memory is released when the round ends.
type compaction struct {
	mapBytes int // 0: the default
	cleaner  *compact.Cleaner
	buf      []byte
	out      []byte
}

// compact runs one round, if one is due. An error ends the round, and the caller passes it to reportCompaction.
func (x maintenanceLock) compact(c *compaction) error {
	l, o := x.l, x.l.opts()
	r, err := x.planRound()
	if r == nil {
		return err
	}
	defer release(r.list)
	plan, list, segs, now := r.Plan, r.list, r.segs, r.nowMs

	// Create the log's Erased record before a checkpoint marks the log as compacted. The next start would take a compacted
	// log without that record for one of an older release, and assume that it has lost all its tombstones.
	if err := l.raiseErased(ErasedOffsets{}); err != nil {
		return err
	}

	// A checkpoint must precede the first swap. It records that the log may have offset gaps, which would otherwise count as
	// corruption. It syncs the newer records, so that a crash cannot lose them once the older ones are gone. It also moves
	// the log's replay past the segments that will be replaced.
	l.mu.Lock()
	l.ckpt.compacted = true
	// Request a new snapshot too, because the last one may end in one of those segments.
	l.ckpt.sinceSnapshot = max(l.ckpt.sinceSnapshot, overdueSnapshotBytes)
	l.mu.Unlock()
	if err := l.e.checkpoints.awaitLog(l); err != nil {
		return err
	}

	// The high watermark must be durable as well. With an older one, the replica might truncate after a crash the very
	// records that have replaced committed ones.
	if l.replica.replicated {
		if err := l.e.watermarks.write(); err != nil {
			return err
		}
	}

	// Map the keys, and record how far the round reaches before it removes anything (erased.X1).
	c.cleaner, err = compact.New(compact.Options{MapBytes: c.mapBytes})
	if err != nil {
		return err
	}
	err = c.cleaner.Begin(compact.Round{
		Start: plan.Start, End: plan.End, NowMs: now, DeleteRetentionMs: o.DeleteRetention.Milliseconds() + r.lagMs,
		KeepEmpty: x.keepsProducer, Tracked: x.tracksProducer, Aborted: x.aborted(), Levels: o.Levels, KeepDeletes: x.keepsDeletes(),
	})
	if err == nil {
		err = x.mapKeys(c, list, plan)
	}
	if err == nil {
		err = l.raiseErased(ErasedOffsets{Compacted: c.cleaner.Mapped()})
	}
	if err != nil {
		return err
	}

	for _, g := range compact.Group(segs, c.cleaner.Mapped(), o.SegmentBytes) {
		i := slices.IndexFunc(list, func(p *logSegment) bool { return p.seg.Base == g[0].Base })
		if err := x.cleanGroup(c, list[i:i+len(g)]); err != nil {
			return err
		}
		// Until the new segment has a seal, recovery cannot tell the gap at its end from lost records.
		x.seal()
	}

	// The range counts as clean only now that every group is swapped. If a crash comes before the next checkpoint, a later
	// round merely compacts it again.
	l.mu.Lock()
	l.ckpt.cleaned = c.cleaner.Mapped()
	l.mu.Unlock()
	x.setBacklog(0)
	if mapped := c.cleaner.Mapped(); mapped > plan.Start && mapped < plan.End {
		l.e.o.Logger.Info("the cleaner's key map is full, so the log takes several rounds; more memory for it saves CPU and I/O",
			"log", l.name, "keys", c.cleaner.Keys(), "map_bytes", c.mapBytes)
		l.tasks.request(taskMaintain)
	}
	l.e.count.compactions.Add(1)
	l.e.checkpoints.due.Store(true)
	return nil
}

// plannedRound is a round of compaction. It holds a reference to each segment of list.
type plannedRound struct {
	compact.Plan
	list []*logSegment
	segs []compact.Segment
	// nowMs is the time of the round, by SteadyTime. lagMs is how far that is behind LatestTime. New delete horizons add
	// the lag, so that they do not pass at once when a clock jump is accepted.
	nowMs int64
	lagMs int64
}

// planRound returns the round that is due, or nil, and updates the backlog. The caller must release the round's list.
func (x maintenanceLock) planRound() (*plannedRound, error) {
	l, o := x.l, x.l.opts()
	if !o.Compact || l.locks.closed() {
		x.setBacklog(0)
		return nil, nil
	}

	steady := l.e.vol.SteadyTime()
	list, segs := x.cleanable(steady, l.e.vol.Elapsed())
	policy := compact.Policy{MinDirtyRatio: o.MinDirtyRatio, MinLagMs: o.MinCompactionLag.Milliseconds(),
		MaxLagMs: o.MaxCompactionLag.Milliseconds()}
	cleaned, stable := x.bounds()
	// Only the maximum lag depends on the age of a segment's oldest record, which takes a read.
	if o.MaxCompactionLag > 0 {
		if err := readOldestTimes(list, segs, cleaned); err != nil {
			release(list)
			return nil, err
		}
	}

	plan, due := compact.Choose(segs, cleaned, stable, policy, steady.UnixMilli())
	if !due {
		release(list)
		x.setBacklog(0)
		return nil, nil
	}
	x.setBacklog(plan.DirtyBytes)
	return &plannedRound{plan, list, segs, steady.UnixMilli(), max(l.e.vol.LatestTime().Sub(steady).Milliseconds(), 0)}, nil
}

// cleanable acquires and returns all segments, with their descriptions for package compact. It describes as active those
// that a round must not rewrite: the unsealed ones, the corrupt ones, and the one that checkpoints name as the log's end,
// with its successors.
func (x maintenanceLock) cleanable(now time.Time, elapsed time.Duration) (list []*logSegment, segs []compact.Segment) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()

	// A checkpoint normally names the last nonempty segment, and replay starts there.
	last := 0
	for i, p := range l.segments.list {
		if p.seg.Size() > 0 {
			last = i
		}
	}

	// A log that gets no more appends could then never compact that segment. If it is sealed, make checkpoints name its
	// empty successor instead. The checkpoint that begins the round must first sync the successor's file and name.
	if all := l.segments.list; last+1 < len(all) && all[last].seg.Sealed() {
		last++
		if !all[last].anchor {
			all[last].anchor = true
			all[last].dirty = true
			l.ckpt.dirDirty = true
		}
	}

	for i, p := range l.segments.list {
		next := l.core.Written
		if i+1 < len(l.segments.list) {
			next = l.segments.list[i+1].seg.Base
		}
		p.seg.Acquire()
		list = append(list, p)
		newest := now.Add(-p.age(now, elapsed)).UnixMilli()
		segs = append(segs, compact.Segment{
			Base: p.seg.Base, Next: next, SizeBytes: p.seg.Size(), OldestMs: newest, NewestMs: newest,
			Active: i >= last || len(p.corrupt) > 0 || (p.seg.Size() > 0 && !p.seg.Sealed()),
		})
	}
	return list, segs
}

// bounds returns where the last compaction ended, and the first offset that is uncommitted, in an open transaction or
// not uploaded.
func (x maintenanceLock) bounds() (cleaned, stable batch.Offset) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	stable = l.state.Txns.Stable(min(l.core.Written, l.replica.ceiling(&l.core)))
	if !l.replica.compactAhead.Load() {
		stable = l.capUploaded(stable)
	}
	return l.ckpt.cleaned, stable
}

// readOldestTimes sets OldestMs of each dirty segment from its first batch. cleanable fills in only the newest time,
// which needs no I/O.
func readOldestTimes(list []*logSegment, segs []compact.Segment, cleaned batch.Offset) error {
	var head [batch.HeaderSize]byte
	for i, p := range list {
		if s := &segs[i]; s.Active || s.Next <= cleaned || s.SizeBytes < batch.HeaderSize {
			continue
		}
		if err := p.readAt(head[:], 0); err != nil {
			return err
		}
		if first := time.UnixMilli(batch.Batch(head[:]).MaxTimestamp()); !first.Before(minTimestamp) {
			segs[i].OldestMs = min(segs[i].OldestMs, first.UnixMilli())
		}
	}
	return nil
}

// cleanerBacklog is the part of a log that waits for compaction. The log's lock guards it.
type cleanerBacklog struct {
	bytes int64         // dirty bytes; 0 while no round is due
	since time.Duration // when a round became due, by Volume.Elapsed
}

// setBacklog records the dirty bytes of the round that is due, or 0.
func (x maintenanceLock) setBacklog(bytes int64) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.tasks.backlog.bytes == 0 && bytes > 0 {
		l.tasks.backlog.since = l.e.vol.Elapsed()
	}
	l.tasks.backlog.bytes = bytes
}

// keepsProducer reports whether the header of the batch that ends at last must stay, because its producer's state could not
// be rebuilt without it.
func (x maintenanceLock) keepsProducer(id batch.ProducerID, last batch.Offset) bool {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.Producers.Needs(id, last, l.replica.ceiling(&l.core))
}

// tracksProducer reports whether the log still has a producer's state.
func (x maintenanceLock) tracksProducer(id batch.ProducerID) bool {
	x.l.mu.Lock()
	defer x.l.mu.Unlock()
	_, known := x.l.state.Producers.Epoch(id)
	return known
}

// aborted returns a function that reports whether a transactional batch was aborted.
func (x maintenanceLock) aborted() func(batch.Batch) bool {
	return txn.Lookup(slices.Concat(x.abortedEntries()...))
}

func (x maintenanceLock) abortedEntries() (all [][]txn.Aborted) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.segments.list {
		if x := p.seg.Aborted(); x.Len() > 0 {
			all = append(all, x.Entries())
		}
	}
	return all
}

// keepsDeletes returns a function that reports whether a replica or the tiered storage may still need a batch's tombstones
// or marker. The function reads the replicas' progress on each call. Otherwise a replica that is added during a long round
// would have to start over after each removal.
func (x maintenanceLock) keepsDeletes() func(batch.Batch) bool {
	replica, notUploaded := &x.l.replica, x.l.notUploaded()
	return func(b batch.Batch) bool {
		record, _ := x.l.Erased()
		return (replica.replicated && !record.MayRemove(b.NextOffset(), batch.Offset(replica.replicatedEnd.Load()))) || notUploaded(b)
	}
}

// mapKeys adds the keys of [plan.Start, plan.End) to the cleaner's offset map.
func (x maintenanceLock) mapKeys(c *compaction, list []*logSegment, plan compact.Plan) error {
	for i, p := range list {
		if i+1 < len(list) && list[i+1].seg.Base <= plan.Start {
			continue
		}
		more := true
		err := c.batches(p, x.limiter(pace.Compaction), func(b batch.Batch) (bool, error) {
			var err error
			more, err = c.cleaner.Map(b)
			// The round keeps a batch unchanged if it cannot decode its records.
			if errors.Is(err, compact.ErrUnreadable) {
				err = nil
			}
			return more, err
		})
		if err != nil || !more {
			return x.checkCorrupt(p, err)
		}
	}
	return nil
}

// cleanGroup compacts a group of adjacent segments into one.
func (x maintenanceLock) cleanGroup(c *compaction, group []*logSegment) error {
	l := x.l
	if !l.segments.has(group[0]) {
		return x.skipTrimmed(group)
	}

	w, err := x.writeCleaned(c, group)
	if err != nil {
		return err
	}
	l.e.count.cleanedIn.Add(w.stats.Bytes)
	l.e.count.cleanedOut.Add(w.stats.KeptBytes)
	l.e.count.recordsCleaned.Add(w.stats.Records - w.stats.KeptRecords)

	// If the new file equals the only segment that it would replace, keep that segment and its seal.
	if len(group) == 1 && w.size == group[0].seg.Size() && w.stats.Rewritten == 0 {
		return l.dir.DropCleaned(group[0].seg.Base)
	}

	// Record the removals before the swap (erased.X1). After a crash in between, the record overstates them, which at worst
	// makes a replica copy the log again. In the other order, a replica could miss a tombstone unnoticed.
	if err := l.raiseErased(ErasedOffsets{Deletes: w.stats.DeletesEnd, Producers: w.stats.ExpiredEnd}); err != nil {
		return errors.Join(err, l.dir.DropCleaned(group[0].seg.Base))
	}
	return x.swap(group, &w)
}

// skipTrimmed handles a group whose first segment was trimmed away, or whose log is closed. It lets the round continue only
// if the whole group was trimmed, and otherwise returns errInterrupted. The rest of the group would count as clean, so the
// round would remove later tombstones and markers although the records that they delete or abort remain.
func (x maintenanceLock) skipTrimmed(group []*logSegment) error {
	if x.l.locks.closed() || x.l.segments.has(group[len(group)-1]) {
		return errInterrupted
	}
	return nil
}

// cleaned describes the compacted file that replaces a group.
type cleaned struct {
	stats   compact.Stats
	size    int64
	pieces  []int64        // end position of each write
	markers []batch.Offset // transaction markers that were removed
}

// writeCleaned writes the records that a group keeps to a temporary file, and syncs that, because the swap deletes the
// originals. The next start removes a temporary file that a crash has left.
func (x maintenanceLock) writeCleaned(c *compaction, group []*logSegment) (w cleaned, err error) {
	l := x.l
	f, err := l.dir.CreateCleaned(group[0].seg.Base)
	if err != nil {
		return w, err
	}

	flush := func() error {
		if len(c.out) == 0 {
			return nil
		}
		if err := x.limiter(pace.Compaction)(len(c.out)); err != nil {
			return err
		}
		// Space is checked for each write, so that only what the round keeps must fit on a nearly full disk.
		if err := l.e.vol.CheckSpace(int64(len(c.out)), l.opts().reclaimUse()); err != nil {
			return err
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
		err = x.checkCorrupt(p, c.batches(p, x.limiter(pace.Compaction), func(b batch.Batch) (bool, error) {
			out, st, err := c.cleaner.Clean(c.out, b)
			// Clean has copied the batch unchanged if it cannot decode its records.
			if errors.Is(err, compact.ErrUnreadable) {
				err = nil
			}
			c.out = out
			w.stats.Add(st)
			if st.Markers > 0 {
				w.markers = append(w.markers, b.BaseOffset())
			}
			if err == nil && len(c.out) >= scanAhead {
				err = flush()
			}
			return true, err
		}))
	}
	if err == nil {
		err = flush()
	}

	// The file inherits the group's modification time. Otherwise records without timestamps would look newer after a
	// restart, and retention would keep them longer.
	if err == nil {
		if _, written, timesErr := group[len(group)-1].seg.Times(); timesErr == nil {
			_ = disk.SetModified(f, written)
		}
		err = f.Sync()
	}

	// Remove an incomplete file at once, because it may occupy a part of the reserve. If that fails, the next round or the
	// next start removes it.
	err = errors.Join(err, f.Close())
	if err != nil {
		_ = l.dir.DropCleaned(group[0].seg.Base)
	}
	return w, err
}

// swap replaces a group with its compacted file.
func (x maintenanceLock) swap(group []*logSegment, w *cleaned) error {
	l := x.l
	p, err := x.openCleaned(group, w)
	if err != nil {
		return err
	}

	// While the segment-list lock is held, a trim removes no segment from the list, and no trimmed file is deleted.
	t, err := x.lockSegmentList()
	if err != nil {
		return errors.Join(err, p.seg.Release(), l.dir.DropCleaned(group[0].seg.Base))
	}
	defer t.unlock()
	// A trim may have removed the first segment before that. Its file then awaits deletion by name, and the compacted file
	// would be deleted in its place.
	if !l.segments.has(group[0]) {
		return cmp.Or(errors.Join(p.seg.Release(), l.dir.DropCleaned(group[0].seg.Base)), x.skipTrimmed(group))
	}

	var following []batch.Offset
	for _, old := range group[1:] {
		following = append(following, old.seg.Base)
	}
	pastCommitPoint, err := l.dir.Swap(l.e.vol, group[0].seg.Base, following, l.locks.closed)
	if err != nil {
		// The next start completes a swap that has passed its commit point. Until then the list does not match the files,
		// so no trim may delete any of them.
		l.mu.Lock()
		l.segments.frozen = pastCommitPoint
		l.mu.Unlock()
		return errors.Join(err, p.seg.Release())
	}
	return t.replace(group, p)
}

// openCleaned opens a group's compacted file before the swap, so that running out of file descriptors cannot fail the
// swap halfway.
func (x maintenanceLock) openCleaned(group []*logSegment, w *cleaned) (*logSegment, error) {
	l := x.l
	fresh, err := l.dir.OpenCleaned(group[0].seg.Base, l.opts().IndexIntervalBytes)
	if err != nil {
		return nil, err
	}

	// Index the file piece by piece, so that a request for the exclusive lock can interrupt the scan.
	p, limit := newLogSegment(l, fresh), x.limiter(pace.Seal)
	for _, end := range w.pieces {
		err = limit(0)
		if err == nil {
			_, err = fresh.Scan(end, p.noteLast)
		}
		if err != nil {
			return nil, errors.Join(err, fresh.Release())
		}
	}
	fresh.SetAllocated(w.size)

	// Keep the aborted transactions whose markers remain. The old segments are sealed, so reading their entries needs no lock.
	for _, old := range group {
		for _, a := range old.seg.Aborted().Entries() {
			if _, gone := slices.BinarySearch(w.markers, a.Last); !gone {
				fresh.Aborted().Add(a)
			}
		}
	}
	return p, nil
}

// replace puts a swapped segment into the segment list, which cannot have changed since the lock was taken.
func (t segmentListLock) replace(group []*logSegment, p *logSegment) error {
	l := t.l
	l.mu.Lock()
	i := slices.Index(l.segments.list, group[0])
	p.touched = group[len(group)-1].touched
	// Until the segment is sealed, only a snapshot can record its aborted transactions. A clean shutdown writes one only if
	// this count is not zero.
	l.ckpt.sinceSnapshot++
	l.segments.list = slices.Replace(slices.Clone(l.segments.list), i, i+len(group), p)
	l.recent.Clear()
	l.mu.Unlock()

	// The swap has renamed the later segments for deletion. The compacted file has taken the name of the first one, whose
	// file therefore disappears with its last reader.
	for _, old := range group[1:] {
		l.ckpt.retire(old.seg)
	}
	return group[0].seg.Release()
}

// scanAhead is how many bytes of a segment are read at once.
const scanAhead = 1 << 20

// batches calls f with each verified batch of a sealed segment, in order, until f returns false. The batch is valid only during
// the call.
func (c *compaction) batches(p *logSegment, limit func(n int) error, f func(batch.Batch) (bool, error)) error {
	// The segment is sealed, so reading its size needs no lock.
	size := p.seg.Size()
	// A round reads the dirty segments twice, to map their keys and to rewrite them, so their pages should stay cached.
	in := p.scan(p.sums(), cold.Keep)
	defer in.close()

	// Each read starts at a batch, and covers at least need bytes, so that even a batch larger than scanAhead arrives whole.
	for pos, need := int64(0), int64(0); pos < size; {
		if need > size-pos {
			return fmt.Errorf("%w: %s ends in the middle of the batch at byte %d", segment.ErrCorrupt, p.seg.Path, pos)
		}
		n := min(max(scanAhead, need), size-pos)
		if err := limit(int(n)); err != nil {
			return err
		}
		var err error
		c.buf, err = in.appendTo(c.buf[:0], pos, pos+n)
		if err != nil {
			p.quarantineError(err)
			return asCorrupt(err)
		}

		used, more, err := eachBatch(c.buf, f)
		if err != nil || !more {
			return err
		}

		// The buffer may end inside a batch. If it has that batch's header, the next read can cover the whole batch.
		pos += used
		need = batch.HeaderSize
		if int64(len(c.buf))-used >= batch.HeaderSize {
			need, err = batch.SizeOf(c.buf[used:])
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// eachBatch calls f with the complete batches at the start of buf, and returns their total size.
func eachBatch(buf []byte, f func(batch.Batch) (bool, error)) (used int64, more bool, err error) {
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

// checkCorrupt quarantines the segment if err reports an invalid batch that its checksums did not reveal.
func (x maintenanceLock) checkCorrupt(p *logSegment, err error) error {
	if !errors.Is(err, ErrCorrupt) && (errors.Is(err, batch.ErrCorrupt) || errors.Is(err, segment.ErrCorrupt)) {
		p.quarantineAll(err)
		return fmt.Errorf("%w: compaction of %s stopped", ErrCorrupt, x.l.name)
	}
	return err
}
