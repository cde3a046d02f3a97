package commit

import (
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/timing"
)

// ErrClosed: the commit log takes no more entries.
var ErrClosed = errors.New("commit log is closed")

// Target is the engine as the commit log sees it. Calls come from the committer's own goroutines.
type Target interface {
	// Write precedes the flush of a group. It may place batches, through the committer's queue, and returns when they are written, with
	// the syncs that make them durable. For an unlogged Committer it replaces the flush: it writes all batches to their segments.
	Write(group []Entry, q disk.Queue) ([]disk.SyncOp, error)
	// Flushed says that the group, whose frame lies at the LSN, is durable (unlogged: written). Its batches belong to the Target from
	// then on. It may wait, which holds up the next group: for segments to be written, when too many batches are behind. An error, of
	// a disk that has failed elsewhere meanwhile, says that it took nothing and told nobody.
	Flushed(at LSN, group []Entry) error
	// Full says that half of the log was written since the last checkpoint: another one would let files be recycled.
	Full()
	// Failed gives back, with the first error (C4), entries that will never be flushed: their batches are no longer borrowed.
	Failed(err error, entries []Entry)
}

// Options of a Committer. All are required, but an unlogged one needs only GroupBytes, QueueBytes and Target.
type Options struct {
	FS         disk.FS
	Dir        string // the folder "commit"
	FileBytes  int64  // multiple of disk.PageSize, >= 64 KiB
	Files      int    // how many files circulate, >= 2
	GroupBytes int    // the most bytes of batches in one group, unless a single batch is larger
	QueueBytes int64  // the most that may be queued
	Placing    bool   // Target may place batches. Releases before file version 3 cannot read such a log

	// Direct lets small frames bypass the page cache. DirectRefused, which may be nil, is called if the file system then refuses one.
	Direct        bool
	DirectRefused func(error)

	Target Target
}

// Committer is the group commit of one disk. One goroutine writes and flushes; a second prepares files. An unlogged one has the
// first goroutine only, which writes segments and flushes nothing: for logs that do without a flush before the acknowledgement.
// Lock order: Committer.mu is a leaf, so it may be taken under a log's lock.
type Committer struct {
	o Options

	mu      lock.Mutex
	work    sync.Cond // queue is not empty, or closing or failed
	room    sync.Cond // queued fell below QueueBytes, or closing or failed
	queue   []Entry
	queued  int64 // bytes admitted and not yet flushed
	closing bool
	markDue bool
	err     error // the first one (C4)

	newest  atomic.Uint32 // File
	durable atomic.Uint64 // LSN; written by the committing goroutine when Target knows
	covered atomic.Uint64 // LSN of the last checkpoint that Recycle was told of
	placed  atomic.Int64  // bytes placed since Recycle was called last
	count   counters

	// Owned by the committing goroutine.
	cur      *file
	at       LSN // of the next frame
	frame    LSN // of the last frame
	spare    []Entry
	head     []byte
	vec      [][]byte
	asked    int64 // bytes of frames and placed batches since Full was called last
	out      *writer
	unmarked bool // no mark follows the last frame
	groups   grouper

	files    *supply
	wg       sync.WaitGroup
	supplied sync.WaitGroup
}

// counters count groups that were flushed (unlogged: written), before Target is told.
type counters struct {
	groups, entries, bytes atomic.Uint64
	flush                  timing.Histogram
	since                  atomic.Int64 // when the group was taken that is under way, in nanoseconds after began; 0: there is none
}

// Counts is what a Committer has done since it was started, and what waits for it.
type Counts struct {
	Groups, Entries uint64
	Bytes           uint64          // of batches
	Flush           timing.Snapshot // write and sync of a group; unlogged: its write
	Queued          int64           // bytes admitted and not told yet
	Uncovered       int64           // bytes of log since the last checkpoint: what a restart would read
}

// Counts may be called by any goroutine.
func (c *Committer) Counts() Counts {
	c.mu.Lock()
	queued := c.queued
	c.mu.Unlock()
	n := Counts{
		Groups: c.count.groups.Load(), Entries: c.count.entries.Load(), Bytes: c.count.bytes.Load(),
		Flush: c.count.flush.Snapshot(), Queued: queued,
	}
	if c.logged() {
		n.Uncovered = max(int64(c.durable.Load()-c.covered.Load()), 0)
	}
	return n
}

// Busy is for how long a group has been under way, with all that is written before the next one; 0: there is none. It waits for nothing, least of
// all for the disk.
func (c *Committer) Busy() time.Duration {
	since := c.count.since.Load()
	if since == 0 {
		return 0
	}
	return time.Since(began) - time.Duration(since)
}

// began is what time is counted from that no change of the clock moves.
var began = time.Now()

// Start begins a new file at or after LSN at (everything below it is durable and covered by a checkpoint) and starts the
// goroutines. The caller must have recovered before.
func Start(o Options, at LSN) (*Committer, error) {
	c := &Committer{o: o, at: at, groups: newGrouper(min(int64(o.GroupBytes), o.FileBytes-2*disk.PageSize))}
	c.work.L, c.room.L = &c.mu, &c.mu
	c.durable.Store(uint64(at))
	s, err := openSupply(o, at)
	if err != nil {
		return nil, err
	}
	c.files = s
	if c.cur, err = s.first(); err != nil {
		return nil, err
	}
	c.at, c.out = c.cur.start, newWriter(o)
	c.covered.Store(uint64(c.at))
	c.newest.Store(uint32(c.cur.sequence + 1))
	c.wg.Go(c.run)
	c.supplied.Go(func() { s.run(c.fail) })
	return c, nil
}

// StartUnlogged starts a Committer that keeps no log: what Target has written counts as flushed.
func StartUnlogged(o Options) *Committer {
	c := &Committer{o: o, groups: newGrouper(int64(o.GroupBytes)), out: &writer{q: disk.Syscalls{}}}
	c.work.L, c.room.L = &c.mu, &c.mu
	c.wg.Go(c.run)
	return c
}

// logged says whether groups go to a commit log first.
func (c *Committer) logged() bool { return c.files != nil }

// Durable is the LSN below which everything is flushed, and Target has been told so: what Target knows when it asks covers
// at least this, which is what a checkpoint needs.
func (c *Committer) Durable() LSN { return LSN(c.durable.Load()) }

// File is the sequence of the newest file in use, plus 1.
func (c *Committer) File() uint32 { return c.newest.Load() }

// MaxBatch is the largest batch that a frame can carry, in bytes.
func MaxBatch(fileBytes int64) int64 {
	return fileBytes - 2*disk.PageSize - frameHeader - entrySize
}

// Admit waits until n bytes may be queued and takes the room. Call it without holding locks, before Enqueue; give the room
// back with Dismiss when Enqueue does not follow. Who has to wait is asked before, and after each Stir, whether he still wants to; off must take no lock.
// Errors: ErrClosed, the first disk error, off's.
func (c *Committer) Admit(n int, off func() error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.queued > 0 && c.queued+int64(n) > queueLimit(c.o.QueueBytes, n) && c.err == nil && !c.closing {
		if err := off(); err != nil {
			return err
		}
		c.room.Wait()
	}
	if err := c.state(); err != nil {
		return err
	}
	c.queued += int64(n)
	return nil
}

// Dismiss gives back room that Admit took.
func (c *Committer) Dismiss(n int) {
	c.mu.Lock()
	c.queued -= int64(n)
	c.mu.Unlock()
	c.room.Broadcast()
}

// Stir has those who wait in Admit be asked whether they still want to.
func (c *Committer) Stir() {
	c.mu.Lock() // nobody is between the question and his wait
	defer c.mu.Unlock()
	c.room.Broadcast()
}

func (c *Committer) state() error {
	if c.err != nil {
		return c.err
	}
	if c.closing {
		return ErrClosed
	}
	return nil
}

// Enqueue puts an entry, for which Admit gave room, behind all others: the order of calls is the order of LSNs. When it refuses, the room
// is still the caller's to give back (Dismiss). Errors: those of Admit.
func (c *Committer) Enqueue(e Entry) error {
	c.mu.Lock()
	if err := c.state(); err != nil {
		c.mu.Unlock()
		return err
	}
	c.queue = append(c.queue, e)
	first := len(c.queue) == 1
	c.mu.Unlock()
	if first {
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
	c.room.Broadcast()
	c.wg.Wait() // before the files stop: what is queued may need one more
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

// Recycle says that a durable checkpoint covers everything below its LSN (C5).
func (c *Committer) Recycle(p *Checkpoint) {
	c.covered.Store(uint64(p.LSN))
	c.placed.Store(0)
	c.files.recycle(p.LSN, p.File)
}

// run is the committing goroutine: take a group, write it, flush it, publish it, again.
func (c *Committer) run() {
	for {
		group, ok := c.next()
		if !ok {
			c.abandon(nil)
			return
		}
		begin := time.Now()
		c.count.since.Store(int64(begin.Sub(began)))
		err := c.step(group, begin)
		c.count.since.Store(0)
		if err != nil {
			c.fail(err)
			c.abandon(group)
			return
		}
		// Producers whose records were just acknowledged send the next ones at once: two rounds of the scheduler gather them
		// into the next group, which is worth 1.1 to 1.9 times the acknowledgements per second, as measured.
		runtime.Gosched()
		runtime.Gosched()
	}
}

// step commits and publishes a group. For an empty one it writes a mark.
func (c *Committer) step(group []Entry, begin time.Time) error {
	if len(group) == 0 {
		c.unmarked = false
		return c.writeMark(false)
	}
	if err := c.commit(group); err != nil {
		return err
	}
	took := time.Since(begin)
	c.count.flush.Observe(took)
	c.groups.observe(took)
	return c.publish(group)
}

// markDelay is how long the last frame may go without a mark. A mark lets recovery tell damage of that frame from a torn write (C2). It is
// not synced, and the next frame overwrites it, so one after every frame would be wasted.
const markDelay = 20 * time.Millisecond

// markLater has next ask for a mark after markDelay, as soon as the queue is empty.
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

func (c *Committer) writeMark(turn bool) error {
	c.head = appendMark(c.head[:0], c.cur.generation, c.at, c.Durable(), turn)
	c.vec = append(c.vec[:0], c.head)
	return c.out.write(c.cur, c.vec, c.cur.position(c.at))
}

// next waits for entries and takes a group, which is empty if a mark is due; ok is false when there is nothing left to do.
func (c *Committer) next() (group []Entry, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.queue) == 0 && !c.markDue && !c.closing && c.err == nil {
		c.work.Wait()
	}
	if c.err != nil || len(c.queue) == 0 {
		c.markDue = false
		return nil, c.err == nil && c.unmarked
	}
	c.spare, c.queue = c.groups.take(c.spare[:0], c.queue)
	return c.spare, true
}

// commit makes one group durable; an unlogged one is written instead (C1, C3).
func (c *Committer) commit(group []Entry) error {
	syncs, err := c.o.Target.Write(group, c.out.q)
	if err != nil || !c.logged() {
		return err
	}
	size := frameSize(group)
	if c.at+LSN(size) > c.cur.end()-disk.PageSize { // the last page is for the mark that says so
		if err := c.turn(); err != nil {
			return err
		}
	}
	if err := c.flush(group, syncs); err != nil {
		return err
	}
	c.frame, c.at = c.at, pageUp(c.at+LSN(size))
	c.files.reached.Store(c.cur.position(c.at))
	c.askForCheckpoint(group, size)
	c.markLater()
	return nil
}

// askForCheckpoint calls Full when half of the log's capacity has been committed since the last checkpoint. Placed batches count: they
// take no space in the log, but a start after a crash reads their headers from the segments.
func (c *Committer) askForCheckpoint(group []Entry, frameBytes int64) {
	var placed int64
	for i := range group {
		if group[i].Placed {
			placed += int64(len(group[i].Batch))
		}
	}
	c.asked += disk.PageUp(frameBytes) + placed
	half := c.o.FileBytes * int64(c.o.Files) / 2
	if int64(c.at-LSN(c.covered.Load()))+c.placed.Add(placed) > half && c.asked > half/4 {
		c.asked = 0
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
	err := c.out.flush(c.cur, c.vec, c.cur.position(c.at), placed)
	if clear(c.vec); err != nil {
		return err
	}
	return c.cur.exists()
}

// turn goes on in the next file, waiting for one if none is free.
func (c *Committer) turn() error {
	if !c.files.hasNext() {
		c.o.Target.Full() // a checkpoint may be needed for a file to be free
	}
	next, err := c.files.next()
	if err != nil {
		return err
	}
	if err = c.writeMark(true); err == nil {
		err = c.cur.Sync()
	}
	if err == nil {
		err = c.cur.Close()
	}
	if err != nil {
		return errors.Join(err, next.Close())
	}
	c.cur, c.at = next, next.start
	c.newest.Store(uint32(next.sequence + 1))
	return nil
}

func (c *Committer) publish(group []Entry) error {
	size := 0
	for i := range group {
		size += len(group[i].Batch)
	}
	c.count.groups.Add(1)
	c.count.entries.Add(uint64(len(group)))
	c.count.bytes.Add(uint64(size))
	if err := c.o.Target.Flushed(c.frame, group); err != nil {
		return err
	}
	c.durable.Store(uint64(c.at))
	clear(group)
	c.mu.Lock()
	c.queued -= int64(size)
	c.mu.Unlock()
	c.room.Broadcast()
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
	c.room.Broadcast()
	if c.logged() {
		c.files.stop()
	}
}

// abandon reports the first error, if there is one, for the group that it struck and for what was queued behind.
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
