package commit

import (
	"errors"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/diskmodel"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/engine/timing"
)

// ErrClosed means that the commit log accepts no more entries.
var ErrClosed = errors.New("commit log is closed")

// Target is the commit log's view of the engine. The committer's goroutines call it.
type Target interface {
	// Write is called before a group is flushed. It may place batches, and leave those writes in flight on the
	// committer's queue. For an unlogged Committer it replaces the flush, and writes all batches to their segments.
	Write(group []Entry, q disk.Queue) (Placement, error)
	// Confirm is called when the frame is flushed and the queue's writes have completed. If the file system has refused
	// some, it clears Placed in their entries and returns false (C8).
	Confirm(group []Entry) (ok bool, err error)
	// Flushed reports that the group, whose frame is at the LSN, is durable (if unlogged: written). The Target then
	// owns its batches. It may block while the write-behind queue is full, which delays the next group. It returns an
	// error if the disk has failed in the meantime; it has then taken no batch and acknowledged nothing.
	Flushed(at LSN, group []Entry) error
	// Full reports that a file's worth of the commit log has been written since the last checkpoint. Another checkpoint
	// would let files be recycled.
	Full()
	// Failed returns entries that will never be flushed, with the first error (C4). Their batches are no longer
	// borrowed.
	Failed(err error, entries []Entry)
}

// Placement describes the writes that Target.Write has started.
type Placement struct {
	Portions int           // one for each log whose batches are placed
	Syncs    []disk.SyncOp // for the writes that are not durable by themselves
}

// Options configures a Committer. An unlogged Committer needs only GroupBytes, QueueBytes and Target.
type Options struct {
	FS           disk.FS
	Dir          string // the "commit" directory
	FileBytes    int64  // the largest size of a file; a multiple of disk.PageSize, >= 64 KiB
	InitialBytes int64  // the size of the first files (growth.go), with the same constraints; 0: FileBytes
	Files        int    // number of files in rotation, >= 2
	GroupBytes   int    // maximum batch bytes in a group, unless a single batch is larger
	QueueBytes   int64  // maximum queued bytes
	Placing      bool   // Target may place batches. Releases before file version 3 cannot read such a log

	Burst  BurstLimits
	Logger *slog.Logger // required if Burst.Grows is set

	// Direct lets frames bypass the page cache. DirectRefused, which may be nil, is called if the file system
	// then refuses one.
	Direct        bool
	DirectRefused func(error)

	// Claim, which may be nil, grants the disk space for an optional file. The Committer calls release once it has
	// allocated the file.
	Claim func(size int64) (release func(), ok bool)

	// WriteOnceBytes is the size from which Target places a portion under any load, if Placing is set. DiskChanged, which
	// may be nil, is called with each new status of the disk model.
	WriteOnceBytes int64
	DiskChanged    func(old, now diskmodel.Status)

	Pacer  *pace.Pacer // for zero-filling files; nil: full speed
	Target Target
}

// Committer performs group commit for one disk. One goroutine writes and flushes, and three others prepare and
// wipe files. An unlogged Committer serves logs that acknowledge without a flush: it has only the first goroutine, which writes
// segments and never syncs.
//
// Lock order: Committer.mu is a leaf, so it may be taken under a log's mutex.
type Committer struct {
	o Options

	mu      lock.Mutex
	work    sync.Cond // wakes the commit goroutine
	space   sync.Cond // wakes the callers of Admit
	queue   []Entry
	waiting waiters
	plugs   plugs
	burst   burst
	closing bool
	// queued is the number of bytes that are admitted and not yet flushed. large is the part of them that belongs to
	// batches of at least LargeBatch bytes.
	queued, large int64
	// markDue is set by the timer of markLater.
	markDue bool
	// rotationDue is set by runWipe.
	rotationDue bool
	// delay says how long the next group waits for more entries.
	delay delay
	// err is the first error, which is final (C4).
	err error

	// waitTimer ends waitFor. It is reused, because on a fast disk up to a thousand groups per second wait.
	waitTimer *time.Timer

	newest   atomic.Uint32 // see File
	durable  atomic.Uint64 // LSN; the commit goroutine advances it after Target.Flushed
	covered  atomic.Uint64 // LSN of the last checkpoint passed to Recycle
	placed   atomic.Int64  // bytes placed since the last Recycle
	smallest atomic.Int64  // see FileBytes
	count    counters
	// asked is set from when askForCheckpoint requests a checkpoint until the next Recycle.
	asked atomic.Bool

	// The commit goroutine owns the fields from here to model.
	cur      *file
	curSince time.Time // when cur was taken
	enlarged time.Time // when fitGroups last requested a larger file
	// at is the LSN of the next frame, and frame is that of the last one.
	at, frame LSN
	// spare, head and vec are reused for each group. They hold its entries, its frame's header and table, and the
	// buffers of the frame's write.
	spare []Entry
	head  []byte
	vec   [][]byte
	// sinceFull counts the bytes of frames, and half of the placed bytes, since askForCheckpoint last called Full.
	sinceFull int64
	// unmarked is set while no mark follows the last frame.
	unmarked bool
	out      *writer
	groups   grouper
	model    *diskmodel.Model // nil if unlogged

	limits atomic.Pointer[diskmodel.Limits] // see SetLimits

	files    *supply        // nil if unlogged
	wg       sync.WaitGroup // the commit goroutine
	supplied sync.WaitGroup // the goroutines that prepare and wipe files
}

// counters count flushed groups (if unlogged: written groups). They are updated before Target.Flushed.
type counters struct {
	groups, entries, bytes atomic.Uint64
	flush                  timing.Histogram
	since                  atomic.Int64 // start of the group in flight, in nanoseconds after processStart; 0 if idle
	busy                   atomic.Int64 // nanoseconds

	// These fields publish what the adaptive rules have decided.
	groupLimit  atomic.Int64
	delayed     atomic.Uint64
	linkedSyncs atomic.Bool
	disk        atomic.Pointer[diskmodel.Status]
}

// Counts holds a Committer's totals since it started, and its current backlog.
type Counts struct {
	Groups, Entries uint64
	Bytes           uint64          // batch bytes, without the frames' overhead
	Flush           timing.Snapshot // time to write and sync a group (if unlogged: to write it)
	Busy            time.Duration   // time to flush and publish all groups
	Queued          int64           // bytes admitted but not yet reported as flushed
	Uncovered       int64           // commit log bytes since the last checkpoint, which a restart would replay
	Remaining       int64           // bytes that the commit log can still take before it must wait for a checkpoint

	GroupLimit  int64  // the current size of a full group
	FileBytes   int64  // see Committer.FileBytes
	Delayed     uint64 // groups that waited for more entries (spacing.go)
	LinkedSyncs bool   // see Committer.SyncEachWrite
}

// Queued returns the bytes that are admitted but not yet reported as flushed.
func (c *Committer) Queued() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.queued
}

// Counts returns the current totals. Any goroutine may call it.
func (c *Committer) Counts() Counts {
	n := Counts{
		Groups: c.count.groups.Load(), Entries: c.count.entries.Load(), Bytes: c.count.bytes.Load(),
		Flush: c.count.flush.Snapshot(), Queued: c.Queued(), GroupLimit: c.count.groupLimit.Load(), FileBytes: c.FileBytes(),
		Delayed: c.count.delayed.Load(), LinkedSyncs: c.count.linkedSyncs.Load(), Busy: time.Duration(c.count.busy.Load()),
	}
	if c.logged() {
		l := c.usage()
		n.Uncovered, n.Remaining = l.uncovered, l.remaining
	}
	return n
}

// Remaining returns how many more bytes the commit log takes without growing for a burst. Any goroutine may call it.
func (c *Committer) Remaining() int64 { return c.files.remaining(c.Durable()) }

// Busy returns how long the current group has been in flight, including the writes that precede the next one, or 0 if
// idle. It never blocks.
func (c *Committer) Busy() time.Duration {
	since := c.count.since.Load()
	if since == 0 {
		return 0
	}
	return time.Since(processStart) - time.Duration(since)
}

// processStart is the origin for monotonic timestamps.
var processStart = time.Now()

// Start opens a new file at or after LSN at, and starts the goroutines. Recovery must be complete, with a durable
// checkpoint that covers everything below at.
func Start(o Options, at LSN) (*Committer, error) {
	c := &Committer{o: o, at: at, curSince: time.Now(), groups: newGrouper(int64(o.GroupBytes)), burst: burst{limits: o.Burst}}
	c.work.L, c.space.L = &c.mu, &c.mu
	c.model = diskmodel.New(-1)
	if o.Placing {
		c.model = diskmodel.New(o.WriteOnceBytes)
	}
	c.durable.Store(uint64(at))

	s, err := openSupply(o, at)
	if err != nil {
		return nil, err
	}
	c.files = s
	if c.cur, err = s.first(); err != nil {
		return nil, err
	}
	c.at = c.cur.start
	c.out = newWriter(o)
	c.fitGroups()
	c.covered.Store(uint64(c.at))
	c.newest.Store(uint32(c.cur.sequence + 1))

	c.wg.Go(c.run)
	c.supplied.Go(func() { s.run(c.fail) })
	c.supplied.Go(func() { s.runFill(c.fail) })
	c.supplied.Go(c.runWipe)
	return c, nil
}

// StartUnlogged starts a Committer without a commit log. Whatever Target has written counts as flushed.
func StartUnlogged(o Options) *Committer {
	c := &Committer{o: o, groups: newGrouper(int64(o.GroupBytes)), out: &writer{q: disk.Syscalls{}}}
	c.work.L, c.space.L = &c.mu, &c.mu
	c.wg.Go(c.run)
	return c
}

// logged reports whether groups are written to a commit log.
func (c *Committer) logged() bool { return c.files != nil }

// Durable returns the LSN below which everything is flushed and reported to Target. Target's state therefore covers at
// least this LSN, as a checkpoint requires.
func (c *Committer) Durable() LSN { return LSN(c.durable.Load()) }

// File is the sequence of the newest file in use, plus 1.
func (c *Committer) File() uint32 { return c.newest.Load() }

// MaxBatch is the largest batch that a frame can carry, in bytes.
func MaxBatch(fileBytes int64) int64 {
	return fileBytes - 2*disk.PageSize - frameHeader - entrySize
}

// Admit waits until n bytes fit in the queue, and reserves them. Call it before Enqueue with no lock held, and call
// Release if Enqueue does not follow. Before it waits, and after each WakeWaiters, Admit calls canceled, which must
// take no lock. Errors: ErrClosed, the first disk error, the error from canceled, ErrNoSpace.
func (c *Committer) Admit(n int, canceled func() error) error {
	if err := c.checkDiskSpace(n); err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.fits(n) {
		if err := c.awaitSpace(n, canceled); err != nil {
			return err
		}
	}
	if err := c.stopErr(); err != nil {
		return err
	}

	c.queued += int64(n)
	c.large += largeBytes(n)
	return nil
}

// Release returns queue space that Admit reserved.
func (c *Committer) Release(n int) {
	c.mu.Lock()
	c.queued -= int64(n)
	c.large -= largeBytes(n)
	c.mu.Unlock()
	c.space.Broadcast()
}

// WakeWaiters makes the callers that wait in Admit check again for cancellation.
func (c *Committer) WakeWaiters() {
	// Taking the lock ensures that no waiter is between its check and its Wait, where it would miss the broadcast.
	c.mu.Lock()
	defer c.mu.Unlock()
	c.space.Broadcast()
}

// stopErr returns the reason why the Committer accepts no more entries, or nil. The caller holds mu.
func (c *Committer) stopErr() error {
	if c.err != nil {
		return c.err
	}
	if c.closing {
		return ErrClosed
	}
	return nil
}

// Enqueue appends an admitted entry to the queue; the order of calls is the order of LSNs. On error the caller must
// still Release the space. Errors: as for Admit.
func (c *Committer) Enqueue(e Entry) error {
	c.mu.Lock()
	if err := c.stopErr(); err != nil {
		c.mu.Unlock()
		return err
	}

	// The commit goroutine sleeps on an empty queue, or during a delay. It needs a signal only for the entry that
	// ends that wait.
	c.queue = append(c.queue, e)
	wake := len(c.queue) == 1
	if !c.delay.until.IsZero() {
		wake = c.delay.over(len(c.queue), c.queued)
	}
	c.mu.Unlock()

	if wake {
		c.work.Signal()
	}
	return nil
}

// Close flushes what is queued and stops. It returns the first disk error, if any.
func (c *Committer) Close() error {
	c.mu.Lock()
	c.closing = true
	c.mu.Unlock()
	c.work.Broadcast()
	c.space.Broadcast()

	// The commit goroutine must finish before the supply stops, because the queued entries may need another file.
	c.wg.Wait()
	if !c.logged() {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.err
	}

	c.out.close()
	c.files.stop()
	c.supplied.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	return errors.Join(c.err, c.cur.Close(), c.files.close())
}

// Recycle reports that a durable checkpoint covers everything below its LSN (C5).
func (c *Committer) Recycle(p *Checkpoint) {
	c.covered.Store(uint64(p.LSN))
	c.placed.Store(0)
	c.asked.Store(false)
	c.files.recycle(p.LSN, p.File)
	c.FitDisk()

	// A burst may have ended during the checkpoint. No further frame would then ask for the checkpoint that covers
	// it.
	if c.usage().uncovered > 2*c.o.FileBytes {
		c.o.Target.Full()
	}
}

// run is the commit goroutine. It takes, writes, flushes and publishes one group at a time.
func (c *Committer) run() {
	for {
		group, rotate, ok := c.next()
		if !ok {
			c.abandon(nil)
			return
		}

		begin := time.Now()
		c.count.since.Store(int64(begin.Sub(processStart)))
		err := c.step(group, rotate, begin)
		c.count.since.Store(0)
		c.count.busy.Add(int64(time.Since(begin)))
		if err != nil {
			c.fail(err)
			c.abandon(group)
			return
		}

		// Producers that were just acknowledged send their next batches at once. Yielding twice collects them into the
		// next group, which gives 16 producers of single records a tenth more throughput for a tenth less CPU time each. With
		// a large group waiting, it would only leave the disk idle.
		if !c.awaitDelay() && c.Queued() < HeavyGroup/2 {
			runtime.Gosched()
			runtime.Gosched()
		}
	}
}

// step commits and publishes a group. If the group is empty, step rotates or writes a mark instead.
func (c *Committer) step(group []Entry, rotate bool, begin time.Time) error {
	if rotate {
		return c.rotateEarly()
	}
	if len(group) == 0 {
		c.unmarked = false
		return c.writeMark(false)
	}

	portions, err := c.commit(group)
	if err != nil {
		return err
	}
	c.observe(group, portions, begin, time.Now())
	return c.publish(group)
}

// observe passes the duration of a group's flush to each rule that adapts to it.
func (c *Committer) observe(group []Entry, portions int, began, ended time.Time) {
	c.count.flush.Observe(ended.Sub(began))
	c.groups.observe(ended.Sub(began))
	if !c.logged() {
		return
	}
	c.out.observe(began, ended)
	c.planDelay(tally(c.model, group, portions, began, ended), group)
	c.count.linkedSyncs.Store(c.SyncEachWrite())
}

// markLater schedules a mark, unless one is pending. The commit goroutine writes it after markDelay, as soon as the
// queue is empty.
func (c *Committer) markLater() {
	if c.unmarked {
		return
	}
	c.unmarked = true
	time.AfterFunc(markDelay, func() {
		c.mu.Lock()
		c.markDue = true
		c.mu.Unlock()
		c.work.Signal()
	})
}

// writeMark writes a mark at the position of the next frame, and does not sync it.
func (c *Committer) writeMark(rotate bool) error {
	c.head = appendMark(c.head[:0], c.cur.generation, c.at, c.Durable(), rotate)
	c.vec = append(c.vec[:0], c.head)
	return c.out.write(c.cur, c.vec, c.cur.position(c.at))
}

// next waits for entries and takes a group, which is empty if a mark or a rotation is due. ok is false when the
// goroutine should exit.
func (c *Committer) next() (group []Entry, rotate, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.queue) == 0 && !c.markDue && !c.rotationDue && !c.closing && c.err == nil {
		c.work.Wait()
	}
	if c.rotationDue && c.stopErr() == nil {
		c.rotationDue = false
		return nil, true, true
	}
	if len(c.queue) > 0 {
		c.awaitPlugs()
	}

	// There is no group to take. After an error the goroutine exits at once. Otherwise it writes the pending mark,
	// if there is one, which it also does before it exits on Close.
	if c.err != nil || len(c.queue) == 0 {
		c.markDue = false
		return nil, false, c.err == nil && c.unmarked
	}

	if c.logged() {
		c.groups.follow(c.model, time.Now)
	}
	c.spare, c.queue = c.groups.take(c.spare[:0], c.queue)
	return c.spare, false, true
}

// commit makes one group durable, or only writes it if the Committer is unlogged (C1, C3). It returns the number of placed
// portions.
func (c *Committer) commit(group []Entry) (portions int, err error) {
	// The kernel may still be using the batches after an error, and the caller is about to give them back.
	defer c.out.q.Wait()

	placed, err := c.o.Target.Write(group, c.out.q)
	if err != nil || !c.logged() {
		return 0, err
	}
	return placed.Portions, c.commitFrame(group, placed.Syncs)
}

// commitFrame appends the frame of a group to the commit log, and syncs it together with the placed portions.
func (c *Committer) commitFrame(group []Entry, syncs []disk.SyncOp) (err error) {
	// This normally runs once. If the file system refuses a placed write, Confirm moves those batches into the frame, and
	// the larger frame replaces the first before anything is acknowledged.
	var size int64
	for confirmed := false; !confirmed; syncs = nil {
		size = frameSize(group)

		// The last page of a file is reserved for the rotation mark.
		full := c.at+LSN(size) > c.cur.end()-disk.PageSize
		if full || c.skipsUnwritten(size) {
			// The next file must hold the group even if nothing is placed (C8). A second rotation could wait forever,
			// because no checkpoint frees the current file before a later one has a frame.
			if err := c.rotate(c.groups.taken); err != nil {
				return err
			}
		}

		if err := c.flush(group, syncs); err != nil {
			return err
		}
		if confirmed, err = c.o.Target.Confirm(group); err != nil {
			return err
		}
	}

	c.advance(size)

	// Tell the zero-fill that it competes with commits for the disk.
	c.files.contended.Store(true)
	if c.groups.taken >= HeavyGroup {
		c.files.noteHeavyGroup()
	}

	c.askForCheckpoint(group, size)
	return nil
}

// advance moves past a durable frame. The next frame begins on a new page, so that its write cannot tear this one.
func (c *Committer) advance(frameBytes int64) {
	c.frame = c.at
	c.at = LSN(disk.PageUp(int64(c.at) + frameBytes))
	c.fitGroups()
	c.markLater()
}

// askForCheckpoint calls Full when the frames since the last checkpoint fill a file, so that files are recycled one at a
// time and long before they are needed. Placed batches count half: they take no space in the log, but a start after a
// crash reads their headers from the segments.
func (c *Committer) askForCheckpoint(group []Entry, frameBytes int64) {
	_, placed := groupBytes(group)
	c.sinceFull += disk.PageUp(frameBytes) + placed/2

	logged := int64(c.at) - int64(c.covered.Load())
	limit := c.o.FileBytes
	if now := c.smallest.Load(); logged > now {
		// The files may not have grown to their full size yet, so the limit follows their present size. Once larger
		// files follow, the log has enough space, and a small one need not be recycled early.
		limit = min(max(now, c.Remaining()/4), limit)
	}

	due := logged+c.placed.Add(placed)/2 > limit && c.sinceFull > limit/4
	// Asking again during a long checkpoint would start a needless second one.
	if due && !c.asked.Load() {
		c.asked.Store(true)
		c.sinceFull = 0
		c.o.Target.Full()
	}
}

// flush writes the frame, and syncs it together with the batches that it places.
func (c *Committer) flush(group []Entry, placed []disk.SyncOp) error {
	c.head = appendFrame(c.head[:0], group, c.cur.generation, c.at, c.Durable())
	c.vec = append(c.vec[:0], c.head)
	for i := range group {
		if len(group[i].Batch) > 0 {
			c.vec = append(c.vec, group[i].payload())
		}
	}

	c.cur.reach = max(c.cur.reach, disk.PageUp(c.cur.position(c.at)+frameSize(group)))
	err := c.out.flush(c.cur, c.vec, c.cur.position(c.at), placed)
	clear(c.vec)
	if err != nil {
		return err
	}
	return c.cur.exists()
}

// rotate switches to the next file, which must hold a frame of frameBytes, and waits for one if none is free.
func (c *Committer) rotate(frameBytes int64) error {
	// A load that fills most of a file within growthWindow needs larger files.
	if time.Since(c.curSince) < growthWindow && c.cur.position(c.at) > c.cur.size/2 {
		c.files.requestGrowth()
	}

	// If no file is prepared, all may be in use, and then only a checkpoint can free one.
	if !c.files.hasNext() {
		c.o.Target.Full()
	}
	next, err := c.files.next(fileFor(frameBytes), c.cur.position(c.at), c.cur.reach)
	if err != nil {
		return err
	}

	// Sync the zeros of the next file first, so that no frame's durability depends on extents that they have changed
	// (C9). Then make the rotation mark durable, so that recovery notices if the next file is missing.
	if next.unsynced {
		err = next.Sync()
	}
	if err == nil {
		err = c.writeMark(true)
	}
	if err == nil {
		err = c.cur.Sync()
	}
	if err == nil {
		err = c.cur.Close()
	}
	if err != nil {
		return errors.Join(err, next.Close())
	}

	// The unused rest of the old file counts as written, because it too is freed only by a checkpoint.
	c.sinceFull += int64(next.start - c.at)
	c.cur = next
	c.at = next.start
	c.curSince = time.Now()
	c.newest.Store(uint32(next.sequence + 1))
	return nil
}

// publish hands a durable group to Target, which acknowledges it, and then frees the group's space in the queue.
func (c *Committer) publish(group []Entry) error {
	size, _ := groupBytes(group)
	c.count.groups.Add(1)
	c.count.entries.Add(uint64(len(group)))
	c.count.bytes.Add(uint64(size))

	// Durable advances only after Target has the group, because a checkpoint at that LSN must include it.
	if err := c.o.Target.Flushed(c.frame, group); err != nil {
		return err
	}
	c.durable.Store(uint64(c.at))

	var large int64
	for i := range group {
		large += largeBytes(len(group[i].Batch))
	}
	clear(group)
	c.mu.Lock()
	c.queued -= size
	c.large -= large
	c.reserveForOldest(size)
	c.mu.Unlock()
	c.space.Broadcast()
	return nil
}

// Fail stops the commit log because of an error elsewhere on the same disk (C4).
func (c *Committer) Fail(err error) { c.fail(err) }

func (c *Committer) fail(err error) {
	c.mu.Lock()
	if c.err == nil {
		c.err = err
	}
	c.mu.Unlock()
	c.work.Broadcast()
	c.space.Broadcast()
	if c.logged() {
		c.files.stop()
	}
}

// abandon reports the first error, if any, for the failed group and for all queued entries.
func (c *Committer) abandon(group []Entry) {
	c.mu.Lock()
	err, queued := c.err, c.queue
	c.queue = nil
	c.mu.Unlock()
	if err == nil {
		return
	}
	c.o.Target.Failed(err, group)
	c.o.Target.Failed(err, queued)
}
