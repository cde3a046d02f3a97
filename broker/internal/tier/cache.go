package tier

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/batch"
)

// ErrPending means that a download is in progress, and that the Waker will be woken when it ends.
var ErrPending = errors.New("the records are being downloaded")

// Waker is told that a download has ended. Wake must not block. partition.Reader is one.
type Waker interface{ Wake() }

const (
	// protectTime is how long a download stays cached for its first reader. Without it, many readers could evict each
	// other's chunks and none would progress.
	protectTime = 2 * time.Second
	// errorTime is how long readers get the error of a download before one starts it again.
	errorTime = 500 * time.Millisecond
	// maxQueued bounds the downloads that wait for memory or a slot. Further readers must ask again.
	maxQueued = 4096
	// entryBytes is the memory of an entry without its value.
	entryBytes = 512
)

// key identifies a decoded object, or one chunk of an object.
type key struct {
	name  string
	chunk int
}

// source describes how to get one value, or consecutive chunks with one request.
type source struct {
	keys  []key
	sizes []int64      // may be estimates
	end   batch.Offset // of the records that depend on the object
	// load delivers the values in order, starting with that of keys[from].
	load func(ctx context.Context, from int, deliver func(value any, size int64)) error
	// wider may be nil. It begins with the same key, and replaces this source if its other values fit the cache.
	wider *source
}

type entry struct {
	key     key
	size    int64
	value   any
	err     error
	in      *list.List    // cache.fresh, used or kept; nil while it is queued or loading
	element *list.Element // of in
	until   time.Time     // the end of its protection, or of its error
	waiters map[Waker]struct{}
	awaited bool  // a reader had to wait for it
	window  int64 // the read-ahead of the reader that is expected here, in bytes
}

type download struct {
	source
	entries []*entry
}

// cache holds manifests, pages, tables and chunks within one budget (R9). A download gets its memory before it starts.
// Downloads that a reader waits for start in arrival order, and read-ahead only gets what they leave. A value is
// immutable, and a reader that keeps one beyond its eviction accounts for it.
type cache struct {
	budget int64
	slots  func() int     // concurrent downloads
	start  func(download) // runs one, and calls deliver and finish

	mu      sync.Mutex
	entries map[key]*entry
	fresh   list.List // downloaded but not read, oldest first
	used    list.List // evictable, least recently used first
	kept    list.List // like used, for manifests: each read needs one, so a stream of chunks must not evict them
	bytes   int64     // of all entries that are not queued
	inKept  int64     // the part of bytes that is in kept
	unread  int64     // the part of bytes that is loading or fresh
	queue   []download
	running int
	timer   *time.Timer // retries the queue when a protection ends
}

// get returns a cached value. Otherwise it queues the download and returns ErrPending.
func (c *cache) get(s source, w Waker) (any, error) {
	c.mu.Lock()
	e := c.find(s.keys[0])
	if e != nil && e.in != nil {
		value, err, unblocks := e.value, e.err, e.in == &c.fresh && len(c.queue) > 0
		c.touch(e)
		c.mu.Unlock()
		if unblocks {
			c.dispatch()
		}
		return value, err
	}
	if e == nil && len(c.queue) < maxQueued {
		d := download{s, c.add(s.keys, s.sizes)}
		c.queue, e = append(c.queue, d), d.entries[0]
	}
	if e != nil {
		if e.waiters == nil {
			e.waiters = map[Waker]struct{}{}
		}
		e.waiters[w], e.awaited = struct{}{}, true
	}
	c.mu.Unlock()
	c.dispatch()
	return nil, ErrPending
}

// peek returns a cached value or nil. known reports that it is cached, on its way, or has just failed.
func (c *cache) peek(k key) (value any, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.find(k); e != nil {
		return e.value, true
	}
	return nil, false
}

// find returns an entry unless its error has expired. The caller holds mu.
func (c *cache) find(k key) *entry {
	e := c.entries[k]
	if e != nil && e.err != nil && time.Now().After(e.until) {
		c.remove(e)
		return nil
	}
	return e
}

// cost returns what a value counts against the budget. A giant batch counts less than its size, because it is useless
// once it has evicted its own manifest and table.
func (c *cache) cost(size int64) int64 { return min(size+entryBytes, c.budget/4) }

func (c *cache) add(keys []key, sizes []int64) (added []*entry) {
	for n, k := range keys {
		e := &entry{key: k, size: c.cost(sizes[n])}
		c.entries[k], added = e, append(added, e)
	}
	return added
}

// addAhead adds values that no reader waits for, if none of them is known and the unread bytes stay within limit.
func (c *cache) addAhead(keys []key, sizes []int64, limit int64) []*entry {
	var size int64
	for n, k := range keys {
		size += c.cost(sizes[n])
		if c.find(k) != nil {
			return nil
		}
	}
	if !c.reserve(size, limit) {
		return nil
	}
	return c.add(keys, sizes)
}

// touch makes a downloaded entry the most recently used.
func (c *cache) touch(e *entry) {
	if e.in == &c.used || e.in == &c.kept {
		e.in.MoveToBack(e.element)
		return
	}
	if e.in != nil {
		c.fresh.Remove(e.element)
	}
	c.unread -= e.size
	c.makeEvictable(e)
}

// makeEvictable lists an entry. Manifests beyond a sixteenth of the budget are evicted like any other value.
func (c *cache) makeEvictable(e *entry) {
	e.in = &c.used
	if _, ok := e.value.(*format.Manifest); ok && c.inKept+e.size <= c.budget/16 {
		e.in, c.inKept = &c.kept, c.inKept+e.size
	}
	e.element = e.in.PushBack(e)
}

// remove evicts a downloaded entry.
func (c *cache) remove(e *entry) {
	c.touch(e)
	e.in.Remove(e.element)
	if e.in == &c.kept {
		c.inKept -= e.size
	}
	c.bytes -= e.size
	delete(c.entries, e.key)
}

// reserve evicts entries until size more bytes fit, and counts them as unread, if the unread bytes stay within limit.
func (c *cache) reserve(size, limit int64) bool {
	for now := time.Now(); c.fresh.Len() > 0 && now.After(c.fresh.Front().Value.(*entry).until); {
		c.touch(c.fresh.Front().Value.(*entry))
	}
	if c.unread+size > limit {
		return false
	}
	c.bytes, c.unread = c.bytes+size, c.unread+size
	c.evict()
	return true
}

// evict enforces the budget. Kept manifests go last.
func (c *cache) evict() {
	for c.bytes > c.budget && c.used.Len()+c.kept.Len() > 0 {
		from := &c.used
		if c.used.Len() == 0 {
			from = &c.kept
		}
		c.remove(from.Front().Value.(*entry))
	}
}

// dispatch starts queued downloads. They leave a quarter of the budget to what is in use, such as manifests and tables.
func (c *cache) dispatch() {
	for {
		c.mu.Lock()
		if len(c.queue) == 0 || c.running >= c.slots() {
			c.mu.Unlock()
			return
		}
		d := c.queue[0]
		if !c.reserve(d.entries[0].size, c.budget/4*3) {
			c.retryLater()
			c.mu.Unlock()
			return
		}
		if s := d.wider; s != nil { // it needs no further slot, so it may use more memory than a prefetch
			if more := c.addAhead(s.keys[1:], s.sizes[1:], c.budget/8*5); more != nil {
				d = download{*s, append(d.entries, more...)}
			}
		}
		c.queue[0] = download{}
		c.queue, c.running = c.queue[1:], c.running+1
		c.mu.Unlock()
		c.start(d)
	}
}

func (c *cache) retryLater() {
	if c.fresh.Len() == 0 { // the end of a download dispatches
		return
	}
	if c.timer != nil {
		c.timer.Stop()
	}
	c.timer = time.AfterFunc(time.Until(c.fresh.Front().Value.(*entry).until)+time.Millisecond, c.dispatch)
}

// prefetch starts a download that no reader waits for, if that delays none. It reports whether it did.
func (c *cache) prefetch(s source) bool {
	d := download{source: s}
	c.mu.Lock()
	if len(c.queue) == 0 && c.running < (c.slots()*3+3)/4 {
		d.entries = c.addAhead(s.keys, s.sizes, c.budget/2)
	}
	if d.entries == nil {
		c.mu.Unlock()
		return false
	}
	c.running++
	c.mu.Unlock()
	c.start(d)
	return true
}

// deliver completes an entry of a running download, with a value or an error.
func (c *cache) deliver(e *entry, value any, size int64, err error) {
	c.mu.Lock()
	grown := c.cost(size) - e.size
	e.value, e.err, e.size = value, err, e.size+grown
	c.bytes, c.unread = c.bytes+grown, c.unread+grown
	if err == nil {
		e.in, e.element, e.until = &c.fresh, c.fresh.PushBack(e), time.Now().Add(protectTime)
	} else {
		e.until = time.Now().Add(errorTime)
		c.touch(e)
	}
	c.evict()
	waiters := e.waiters
	e.waiters = nil
	c.mu.Unlock()
	for w := range waiters {
		w.Wake()
	}
}

// abandon forgets the entries of a download that follow a failed one. They may be intact, so their readers ask again.
func (c *cache) abandon(all []*entry) {
	c.mu.Lock()
	for _, e := range all {
		c.bytes, c.unread = c.bytes-e.size, c.unread-e.size
		delete(c.entries, e.key)
	}
	c.mu.Unlock()
	for _, e := range all {
		for w := range e.waiters {
			w.Wake()
		}
	}
}

// finish ends a download whose entries are all delivered or abandoned.
func (c *cache) finish() {
	c.mu.Lock()
	c.running--
	c.mu.Unlock()
	c.dispatch()
}

// insert caches a value that the caller has, if it fits.
func (c *cache) insert(k key, value any, size int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := (&entry{key: k, value: value, size: c.cost(size)}); c.find(k) == nil && c.unread+e.size <= c.budget {
		c.entries[k], c.bytes = e, c.bytes+e.size
		c.makeEvictable(e)
		c.evict()
	}
}

// drop evicts a value that is obsolete.
func (c *cache) drop(k key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[k]; e != nil && e.in != nil {
		c.remove(e)
	}
}

// The bounds of a sequential reader's read-ahead.
const (
	minWindow = 4 << 20
	maxWindow = 32 << 20
)

// window returns the read-ahead for a reader that has finished a chunk. It doubles if the reader had to wait for it.
func (c *cache) window(k key) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	window := int64(minWindow)
	if e := c.entries[k]; e != nil && e.awaited {
		window = max(window, 2*e.window)
	} else if e != nil {
		window = max(window, e.window)
	}
	return min(window, maxWindow, c.budget/8)
}

// expect passes a reader's read-ahead on to a chunk, and reports whether the cache knows the chunk.
func (c *cache) expect(k key, window int64) (known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.find(k)
	if e != nil {
		e.window = max(e.window, window)
	}
	return e != nil
}

func (c *cache) size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}
