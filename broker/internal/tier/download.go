package tier

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math"
	"math/rand/v2"
	"sort"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/base/loglimit"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/sleep"
)

// ErrStore means that the bucket failed, or returned a corrupt object or none (Kafka: KAFKA_STORAGE_ERROR). The Reader
// has logged it.
var ErrStore = errors.New("cannot read from tiered storage")

// Reader reads the remote records of all partitions of a broker. It is safe for concurrent use.
type Reader struct {
	ctx       context.Context // ends the downloads
	store     bucket.Store
	image     func() *meta.Image
	settings  func() config.Remote
	logger    *slog.Logger
	cache     *cache
	downloads *throttle
	counters  sync.Map // *counters by topic ID
	warnings  loglimit.Interval
	outage    outage
	known     *checkpoint
	onDefect  func(end batch.Offset, names ...string) // told of each object that a download finds missing or corrupt

	// A simulation replaces these.
	spawn  func(func())
	sleep  func(context.Context, time.Duration) error
	random func() uint64
}

func newReader(ctx context.Context, s bucket.Store, image func() *meta.Image, settings func() config.Remote, budget int64,
	logger *slog.Logger) *Reader {
	r := &Reader{ctx: ctx, store: s, image: image, settings: settings, logger: logger,
		downloads: &throttle{rate: func() int64 { return settings().DownloadBytesPerSecond }},
		known:     newCheckpoint(), onDefect: func(batch.Offset, ...string) {},
		spawn: func(f func()) { go f() }, sleep: sleep.For, random: rand.Uint64}
	r.cache = &cache{budget: budget, entries: map[key]*entry{}, slots: func() int { return settings().Downloads },
		start: func(d download) { r.spawn(func() { r.download(d) }) }}
	return r
}

// download outlives the read that started it, so a store that is slower than a fetch's wait still makes progress.
func (r *Reader) download(d download) {
	defer r.cache.finish()
	done := 0
	err := r.retry(r.ctx, func() error {
		return d.load(r.ctx, done, func(value any, size int64) {
			r.cache.deliver(d.entries[done], value, size, nil)
			done++
		})
	})
	if err == nil {
		return
	}
	if r.mayWarn() {
		r.logger.Error("cannot read from tiered storage; consumers retry. If objects are corrupt or missing, run `streambus bucket verify`",
			"object", d.keys[0].name, "err", err)
	}
	if defective(err) {
		r.onDefect(d.end, d.keys[0].name)
	}
	failed := d.entries[done]
	r.cache.abandon(d.entries[done+1:])
	r.cache.deliver(failed, nil, 0, fmt.Errorf("%w: %s: %v", ErrStore, failed.key.name, err)) // no cause may decide the error code (R7)
}

// mayWarn limits the warnings that readers and rounds would repeat.
func (r *Reader) mayWarn() bool {
	return r.ctx.Err() == nil && r.warnings.Due(time.Now(), 10*time.Second)
}

// request makes one request for about size bytes.
func (r *Reader) request(ctx context.Context, p format.Partition, size int64, get func(context.Context) error) error {
	if err := r.downloads.wait(ctx, size); err != nil {
		return err
	}
	err := get(ctx)
	if ctx.Err() == nil {
		r.outage.note(err, time.Now())
		r.countersOf(p.ID).downloads.count(size, err)
	}
	return err
}

// whole returns the source of an object that is decoded as a whole. size is an estimate.
func whole[T any](r *Reader, p format.Partition, name string, end batch.Offset, size, limit int64,
	decode func([]byte) (T, error)) source {
	load := func(ctx context.Context, _ int, deliver func(any, int64)) error {
		return r.request(ctx, p, size, func(ctx context.Context) error {
			b, err := bucket.ReadAll(ctx, r.store, name, limit)
			if err != nil {
				return err
			}
			value, err := decode(b)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			deliver(value, int64(len(b))*2) // decoded tables are larger than encoded ones
			return nil
		})
	}
	return source{keys: []key{{name: name}}, sizes: []int64{size}, end: end, load: load}
}

// listBytes is the usual size of a manifest or a page.
const listBytes = 16 << 10

func (r *Reader) manifestSource(p format.Partition, s format.Stamp) source {
	return whole(r, p, p.Manifest(s), math.MaxInt64, listBytes, format.MaxManifestBytes, func(b []byte) (*format.Manifest, error) {
		return format.DecodeManifest(s, b)
	})
}

func (r *Reader) pageSource(p format.Partition, ref format.PageRef) source {
	load := func(ctx context.Context, _ int, deliver func(any, int64)) error {
		return r.request(ctx, p, listBytes, func(ctx context.Context) error {
			size := 0
			page, err := format.ReadPage(p, ref, func(name string) ([]byte, error) {
				b, err := bucket.ReadAll(ctx, r.store, name, format.MaxManifestBytes)
				size += len(b)
				return b, err
			})
			if err == nil {
				deliver(page, int64(size)*2)
			}
			return err
		})
	}
	// A manifest can stand for several lost pages, whose ends differ.
	return source{keys: []key{{p.Page(ref.Stamp), int(ref.End)}}, sizes: []int64{listBytes}, end: ref.End, load: load}
}

func (r *Reader) tableSource(p format.Partition, o format.Object) source {
	return whole(r, p, p.Chunks(o), o.End, o.TableSize, o.TableSize, func(b []byte) (*format.Table, error) {
		return format.DecodeTable(o, b)
	})
}

// chunkSource returns the source of the chunks [first, end) of an object: one ranged request.
func (r *Reader) chunkSource(p format.Partition, o format.Object, t *format.Table, first, end int) source {
	name, s := p.Log(o), source{end: o.End}
	for n := first; n < end; n++ {
		s.keys, s.sizes = append(s.keys, key{name, n}), append(s.sizes, t.Chunks[n].Size)
	}
	s.load = func(ctx context.Context, from int, deliver func(any, int64)) error {
		chunks := t.Chunks[first+from : end]
		last := chunks[len(chunks)-1]
		size := last.Position + last.Size - chunks[0].Position
		return r.request(ctx, p, size, func(ctx context.Context) error {
			body, err := r.store.Get(ctx, name, chunks[0].Position, size)
			if err != nil {
				return err
			}
			defer body.Close()
			for _, c := range chunks {
				b := make([]byte, c.Size)
				if err := bucket.ReadFull(body, b); err != nil {
					return fmt.Errorf("read %d bytes at %d: %w", c.Size, c.Position, err)
				}
				if err := c.Verify(b); err != nil {
					return err
				}
				deliver(b, c.Size)
			}
			return nil
		})
	}
	return s
}

// load returns a cached value. Errors: ErrPending, ErrStore.
func load[T any](r *Reader, s source, w Waker) (T, error) {
	value, err := r.cache.get(s, w)
	typed, _ := value.(T)
	return typed, err
}

// loadDirect returns a value from the cache or the store, without queueing behind readers.
func loadDirect[T any](ctx context.Context, r *Reader, s source) (typed T, err error) {
	if value, _ := r.cache.peek(s.keys[0]); value != nil {
		return value.(T), nil
	}
	err = r.retry(ctx, func() error {
		return s.load(ctx, 0, func(value any, size int64) {
			typed = value.(T)
			r.cache.insert(s.keys[0], value, size)
		})
	})
	return typed, err
}

// fetch returns a value from the store, whatever is cached.
func fetch[T any](ctx context.Context, r *Reader, s source) (typed T, err error) {
	err = r.retry(ctx, func() error { return s.load(ctx, 0, func(value any, _ int64) { typed = value.(T) }) })
	return typed, err
}

// loadAhead returns a cached value, or starts to prefetch it and returns ErrPending.
func loadAhead[T any](r *Reader, s source) (typed T, err error) {
	value, known := r.cache.peek(s.keys[0])
	if !known {
		r.cache.prefetch(s)
	}
	if value == nil {
		return typed, ErrPending
	}
	return value.(T), nil
}

// objectsOf iterates over the objects that end above an offset. It ends after an error of page.
func objectsOf(m *format.Manifest, from batch.Offset,
	page func(format.PageRef) (*format.Page, error)) iter.Seq2[format.Object, error] {
	return func(yield func(format.Object, error) bool) {
		each := func(objects []format.Object) bool {
			for _, o := range objects[sort.Search(len(objects), func(n int) bool { return objects[n].End > from }):] {
				if !yield(o, nil) {
					return false
				}
			}
			return true
		}
		for _, ref := range m.Pages[sort.Search(len(m.Pages), func(n int) bool { return m.Pages[n].End > from }):] {
			p, err := page(ref)
			if err != nil {
				yield(format.Object{}, err)
				return
			}
			if !each(p.Objects) {
				return
			}
		}
		each(m.Objects)
	}
}

// maxObjectsAhead bounds the read-ahead over small objects, each of which takes a request.
const maxObjectsAhead = 8

// requestBytes returns the size of a read-ahead request. Large ones cost the store less and delay no reader, because each
// chunk is delivered as it arrives. Half a window keeps two of them in flight.
func requestBytes(window int64) int64 { return max(window/2, min(window, minWindow)) }

// readAhead prefetches a window of bytes from an offset on, across objects, but nothing from the local log's start on.
// It prefetches tables twice as far, because the chunks must wait for them.
func (r *Reader) readAhead(p format.Partition, m *format.Manifest, from, localStart batch.Offset, window int64) {
	left, objects := window, 0
	for o, err := range objectsOf(m, from, func(ref format.PageRef) (*format.Page, error) {
		return loadAhead[*format.Page](r, r.pageSource(p, ref))
	}) {
		objects++
		if err != nil || left <= -window || o.Base >= localStart || objects > maxObjectsAhead {
			return
		}
		t, err := tableOf(o, func() (*format.Table, error) { return loadAhead[*format.Table](r, r.tableSource(p, o)) })
		if err != nil { // its chunks follow at the next call
			left -= o.Size
			continue
		}
		name, n := p.Log(o), t.Find(from)
		for ; n < len(t.Chunks) && t.Chunks[n].Base < localStart && left > 0; n++ {
			left -= t.Chunks[n].Size
			if r.cache.expect(key{name, n}, window) {
				continue
			}
			end := runEnd(t, n, requestBytes(window), localStart, func(n int) bool { return r.cache.expect(key{name, n}, window) })
			if !r.cache.prefetch(r.chunkSource(p, o, t, n, end)) {
				return
			}
			r.cache.expect(key{name, n}, window)
		}
		if n < len(t.Chunks) {
			left -= o.Size - t.Chunks[n].Position
		}
	}
}

// runEnd returns where a request that begins with chunk first should end: within size bytes, below an offset, and before
// the next chunk that the cache knows.
func runEnd(t *format.Table, first int, size int64, below batch.Offset, known func(int) bool) int {
	end := first + 1
	for ; end < len(t.Chunks); end++ {
		if c := t.Chunks[end]; c.Base >= below || c.Position+c.Size-t.Chunks[first].Position > size || known(end) {
			break
		}
	}
	return end
}

// tableOf returns an object's table. It calls stored only if the object has one in the bucket.
func tableOf(o format.Object, stored func() (*format.Table, error)) (*format.Table, error) {
	if o.TableSize == 0 {
		return format.DecodeTable(o, nil)
	}
	return stored()
}
