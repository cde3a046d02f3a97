package cold

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/segment"
)

const (
	// loadBytes is the usual size of a load, and pieceBytes the largest read. A load's pieces are in flight together.
	loadBytes  = 1 << 20
	pieceBytes = 512 << 10
	// MinStream is the smallest read that bypasses the page cache, or is worth reading ahead for. The kernel's readahead
	// serves smaller ones better.
	MinStream = 128 << 10

	// At most ringReads reads are in flight with io_uring, and at most threadReads if each takes a thread.
	ringReads, threadReads = 32, 16
)

// Options configure a Reader.
type Options struct {
	FS disk.FS
	// Bytes is the size of the memory for loads. If it is 0, nothing can be loaded.
	Bytes int
	// Direct lets reads bypass the page cache, unless the file system refuses that.
	Direct bool
	// Busy is called when the Reader begins to hold memory, and so needs calls of Trim. It must not block.
	Busy func()
}

// Reader reads for all logs of a disk. It is safe for concurrent use.
type Reader struct {
	o        Options
	maxReads int
	direct   atomic.Bool
	appended atomic.Int64
	running  sync.WaitGroup

	mu            lock.Mutex
	arena         *disk.Arena // nil while idle
	free          space
	used          int     // bytes of the arena that loads hold
	queue         []*load // the loads with a piece that has not started, oldest first
	reads         int     // pieces in flight
	bytesInFlight int64   // bytes of those pieces
	depth         depth
	parked        map[parking]*Cursor
	period        int // calls of Trim
	active        int // the period of the last load
	closed        bool
}

// File is the Reader's state for one Segment, guarded by the Reader's lock. The zero value is ready.
type File struct {
	loads []*load
	// [lo, hi) encloses every range for which Auto has bypassed the page cache.
	lo, hi int64
}

// load is an extent of a segment in memory, or on its way there.
type load struct {
	segment.Extent
	file   *File
	region region
	mem    []byte        // the pages that the extent overlaps
	done   chan struct{} // closed when the reads have ended and are verified, and failed is final

	caching Caching // Keep or Bypass; never changes
	open    sync.Once
	handle  disk.File // for direct reads; nil: read through the page cache

	// Guarded by the Reader's lock.
	need    Need
	cursors int  // Cursors that hold the load
	started int  // bytes of mem whose pieces have been admitted
	pieces  int  // pieces in flight
	ended   bool // done is closed
	failed  bool
}

// pos is the position of mem in the file.
func (l *load) pos() int64 { return l.Lo &^ (disk.PageSize - 1) }

func (l *load) has(pos int64) bool { return l.Lo <= pos && pos < l.Hi }

// from returns the bytes of the extent from pos on.
func (l *load) from(pos int64) []byte { return l.mem[pos-l.pos() : l.Hi-l.pos()] }

// await waits for the reads, and reports whether their bytes are right (C1).
func (l *load) await() (intact bool) {
	<-l.done
	return !l.failed
}

// New returns a Reader, which the caller must Close. It takes no memory before the first load.
func New(o Options) *Reader {
	r := &Reader{o: o, maxReads: threadReads, depth: newDepth(), parked: map[parking]*Cursor{}}
	if _, ok := o.FS.(disk.ReadStarter); ok {
		r.maxReads = ringReads
	}
	r.direct.Store(o.Direct)
	return r
}

// Appended notes bytes that clients have appended. Their flushes share the disk with the reads.
func (r *Reader) Appended(bytes int64) { r.appended.Add(bytes) }

// enqueue queues a new load for one Cursor. It returns nil if there is no memory for it. The caller holds mu.
func (r *Reader) enqueue(f *File, x segment.Extent, need Need, caching Caching) *load {
	l := &load{Extent: x, file: f, need: need, caching: caching, cursors: 1}
	size := int(disk.PageUp(x.Hi) - l.pos())
	if r.closed || r.used+size > need.share(r.o.Bytes) {
		return nil
	}

	// The first load after an idle time maps the arena.
	var err error
	if r.arena == nil {
		if r.arena, err = disk.NewArena(r.o.Bytes); err != nil {
			return nil
		}
		r.arena.UseHugePages()
		r.free = space{{0, r.o.Bytes}}
		r.o.Busy()
	}

	var ok bool
	if l.region, ok = r.free.take(size); !ok {
		return nil
	}
	l.mem = r.arena.Bytes()[l.region.at:][:size:size]
	l.done = make(chan struct{})
	r.used += size
	r.active = r.period

	// The load keeps its segment open, and Close waiting, until complete has run (C4).
	r.queue = append(r.queue, l)
	f.loads = append(f.loads, l)
	x.Segment().Acquire()
	r.running.Add(1)
	return l
}

// piece is one read of a load.
type piece struct {
	disk.ReadOp
	load     *load
	size     int64
	wanted   bool // false: skip the read
	began    time.Time
	appended int64 // Reader.appended at that time
}

// admit takes as many pieces from the queue as the depth allows. The caller holds mu, and must pass the pieces to
// start after it has unlocked.
func (r *Reader) admit() (pieces []*piece) {
	if len(r.queue) == 0 {
		return nil
	}

	limit := r.depth.limit(r.appended.Load(), time.Now())
	for len(r.queue) > 0 && r.reads < r.maxReads && r.bytesInFlight < limit {
		// Choose the oldest of the loads with the highest need.
		i := 0
		for j, l := range r.queue {
			if l.need > r.queue[i].need {
				i = j
			}
		}
		l := r.queue[i]

		// Divide the rest of the load into equal pieces of at most pieceBytes, and take the first.
		left := int64(len(l.mem) - l.started)
		from, n := l.started, disk.PageUp(left/((left+pieceBytes-1)/pieceBytes))
		l.started += int(n)
		if l.started == len(l.mem) {
			r.queue = slices.Delete(r.queue, i, i+1)
		}

		// A piece that is no longer wanted is still admitted, because only finish completes and frees a load.
		l.pieces++
		r.reads++
		r.bytesInFlight += n
		pieces = append(pieces, &piece{ReadOp: disk.ReadOp{Off: l.pos() + int64(from), P: l.mem[from:][:n]}, load: l, size: n,
			wanted: l.cursors > 0 && !l.failed && !r.closed})
	}
	return pieces
}

// start starts the reads of pieces.
func (r *Reader) start(pieces []*piece) {
	for _, p := range pieces {
		l := p.load
		if !p.wanted {
			go r.finish(p)
			continue
		}

		// A direct read covers whole pages. A read through the page cache stops at the end of the load.
		l.open.Do(func() { r.open(l) })
		p.File = l.handle
		if p.File == nil {
			p.File = l.Segment().File()
			p.P = p.P[:p.needed()]
		}

		// If the load should bypass the page cache but has no direct handle, a blocking uncached read is the
		// substitute.
		p.began = time.Now()
		p.appended = r.appended.Load()
		if l.handle == nil && l.caching == Bypass {
			go func() {
				if disk.ReadUncached(p.File, p.P, p.Off) == nil {
					p.N = len(p.P)
				}
				r.finish(p)
			}()
		} else {
			disk.StartRead(r.o.FS, &p.ReadOp, func() { r.finish(p) })
		}
	}
}

// needed returns how many bytes of a piece lie below the end of its load. The file may end after them.
func (p *piece) needed() int { return int(min(p.size, p.load.Hi-p.Off)) }

// open opens a load's file for direct reads, or else prepares for reads through the page cache.
func (r *Reader) open(l *load) {
	if l.caching == Bypass && r.direct.Load() {
		f, err := disk.OpenDirect(r.o.FS, l.Segment().Path)
		r.noteRefusal(err)
		if err == nil {
			l.handle = f
			return
		}
	}
	l.Distrust()
}

// noteRefusal turns direct reads off for good if err says that the file system refuses them.
func (r *Reader) noteRefusal(err error) {
	if disk.DirectRefused(err) {
		r.direct.Store(false)
	}
}

// finish accounts for a piece that has ended, and starts the next ones. The last piece of a load completes it.
func (r *Reader) finish(p *piece) {
	l, ok, took := p.load, p.N >= p.needed(), time.Since(p.began)
	if !ok {
		r.noteRefusal(p.Err)
	}

	r.mu.Lock()
	if ok {
		r.depth.competing = r.appended.Load() - p.appended
	}
	if ok && l.handle != nil && p.size >= pieceBytes/2 {
		r.depth.observe(took, len(r.queue) > 0)
	}

	l.pieces--
	r.reads--
	r.bytesInFlight -= p.size
	l.failed = l.failed || !ok
	last := l.pieces == 0 && l.started == len(l.mem)
	next := r.admit()
	wanted := !l.failed && l.cursors > 0
	r.mu.Unlock()

	r.start(next)
	if last {
		// Verifying takes half as long as sending. In a goroutine of its own, it delays neither the next reads nor the
		// connection's writer, which is sending the previous response.
		go r.complete(l, wanted)
	}
}

// complete verifies a load if it is wanted, and hands it to its Cursors.
func (r *Reader) complete(l *load, wanted bool) {
	defer r.running.Done()
	intact := wanted && l.Matches(l.from(l.Lo))
	if l.handle != nil {
		_ = l.handle.Close() // read-only
	}
	_ = l.Segment().Release() // read-only

	r.mu.Lock()
	defer r.mu.Unlock()
	l.ended = true
	l.failed = !intact
	close(l.done)
	r.freeIfUnused(l)
}

// freeIfUnused frees a load that nothing refers to (C2). The caller holds mu.
func (r *Reader) freeIfUnused(l *load) {
	if l.cursors > 0 || !l.ended {
		return
	}
	l.file.loads = slices.DeleteFunc(l.file.loads, func(x *load) bool { return x == l })
	r.free.give(l.region)
	r.used -= l.region.size
	if r.closed {
		r.unmapIfUnused()
	}
}

// unmapIfUnused returns the arena to the system if no load uses it, and resets the depth. The caller holds mu.
func (r *Reader) unmapIfUnused() {
	if r.used == 0 && r.arena != nil {
		_ = r.arena.Free() // fails only for an invalid range
		r.arena = nil
		r.depth.bytes = initialDepth
		r.depth.fastest = 0
	}
}

// idlePeriods is the number of calls of Trim after which a parked Cursor is closed, and unused memory is returned.
const idlePeriods = 10

// Trim ends a period, which should be about a second. It reports whether the Reader still holds memory.
func (r *Reader) Trim() (inUse bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.period++
	r.expire(r.period - idlePeriods)
	if r.active <= r.period-idlePeriods && len(r.parked) == 0 {
		r.unmapIfUnused()
	}
	return r.arena != nil
}

// Used returns the bytes of memory that loads hold.
func (r *Reader) Used() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return int64(r.used)
}

// Close waits for the reads in flight. Loaded bytes stay valid until their Cursor is closed.
func (r *Reader) Close() {
	r.mu.Lock()
	r.closed = true
	r.expire(r.period)
	r.unmapIfUnused()
	r.mu.Unlock()
	r.running.Wait()
}
