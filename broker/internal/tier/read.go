package tier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// replica is the localLog of a partition.
type replica struct {
	partition.Leader
}

func (r replica) Aborted(dst []engine.AbortedTxn, from, end batch.Offset) ([]engine.AbortedTxn, error) {
	return r.Log().Aborted(dst, from, end)
}
func (r replica) EpochEnd(e batch.Epoch) (batch.Epoch, batch.Offset, bool) {
	return r.Log().EpochEnd(e)
}
func (r replica) PaceUpload(ctx context.Context, n int) error { return r.Log().PaceUpload(ctx, n) }

// Ends stops at the flushed end, so that the bucket never has records that a crash can take from this replica.
func (r replica) Ends() (high, stable batch.Offset) {
	high, stable = r.Leader.Ends()
	flushed := r.Log().FlushedEnd()
	return min(high, flushed), min(stable, flushed)
}

func (r replica) BytesFrom(from batch.Offset) int64 { return r.Log().BytesFrom(from) }
func (r replica) SetUploaded(end batch.Offset)      { r.Log().SetUploaded(end) }
func (r replica) Trim(to batch.Offset) error        { return r.Log().TrimAsync(to) }
func (r replica) Expired(bytes int64, age time.Duration) batch.Offset {
	return r.Log().Expired(bytes, age)
}

func (r replica) Deleted() engine.Deleted           { return r.Log().Deleted() }
func (r replica) TrimmedSince(ms int64) bool        { return r.Log().TrimmedSince(ms) }
func (r replica) Cleaned() batch.Offset             { return r.Log().Cleaned() }
func (r replica) End() batch.Offset                 { return r.Log().EndOffset() }
func (r replica) Producers() []engine.ProducerState { return r.Log().Producers() }
func (r replica) SetCompactAhead(on bool)           { r.Log().SetCompactAhead(on) }

// EndTxn appends a transaction's marker unless the log has it.
func (r replica) EndTxn(t format.OpenTxn, uploaded batch.Offset, now time.Time) error {
	if _, lacks := lacksMarker(r.Producers(), t, uploaded); !lacks {
		return nil
	}
	return r.AppendLostMarker(func() (err error) {
		if coordinator, lacks := lacksMarker(r.Producers(), t, uploaded); lacks { // again, now that the producer cannot append
			_, err = r.AppendLocal(t.Marker(coordinator, now), nil, nil)
		}
		return err
	})
}

func replicaOf(p *partition.Partition) replica { return replica{partition.Leader{Partition: p}} }

// Log reads a partition from its log start offset (partition.Partition.LogStart), whichever tier has the records. Only
// the leader may use it below the local start.
type Log struct {
	r     *Reader // nil without tiered storage
	name  format.Partition
	local localLog
}

// Log returns the Log of a topic's partition. A nil Reader returns one that reads only p.
func (r *Reader) Log(topic string, id meta.UUID, index int32, p *partition.Partition) Log {
	return Log{r, format.Partition{Topic: topic, ID: id, Index: index}, replicaOf(p)}
}

func (l Log) key() meta.TierKey { return meta.TierKey{Topic: l.name.ID, Partition: l.name.Index} }

func (l Log) pointer() (meta.Pointer, bool) {
	if l.r == nil {
		return meta.Pointer{}, false
	}
	return l.r.image().Tiers.Pointer(l.name.ID, l.name.Index)
}

// Records are the result of a read. The caller must release the Span.
type Records struct {
	engine.Span
	Aborted []engine.AbortedTxn // those with records in the Span; complete only below the last stable offset
	Held    int                 // bytes of heap that the Span keeps alive, and that no budget of this package covers
}

// Compact returns the Span, or a copy if it would keep much more memory alive than it has bytes.
func (r Records) Compact() engine.Span {
	if r.Held <= 2*r.Size() {
		return r.Span
	}
	defer r.Release()
	return engine.MemorySpan(r.Next(), bytes.Join(r.Buffers(), nil))
}

// TryRead is engine.Log.Read followed by engine.Log.Aborted. It never waits for the bucket: it starts the download,
// returns ErrPending, and wakes w later. Under overload it may not, so the caller must also retry on a timer. A result
// holds records of one object. Errors: ErrPending, ErrStore, the engine's.
func (l Log) TryRead(from, end batch.Offset, maxBytes int, w Waker) (Records, error) {
	return l.TryReadWithin(from, end, maxBytes, math.MaxInt, w)
}

// TryReadWithin is TryRead for a caller that would discard a batch of more than maxBatch bytes. If an object's table shows
// that the first batch is one, it returns no records instead of downloading it.
func (l Log) TryReadWithin(from, end batch.Offset, maxBytes, maxBatch int, w Waker) (Records, error) {
	for {
		start := l.local.Start() // before the pointer, which then covers everything below it
		at, tiered := l.pointer()
		switch {
		case tiered && from < at.Start:
			return Records{}, fmt.Errorf("%w: the log starts at %d, asked for %d", engine.ErrOffsetOutOfRange, at.Start, from)
		case tiered && from < start:
			if out, found, err := l.readRemote(at, from, end, start, maxBytes, maxBatch, w); found || err != nil {
				return out, err
			}
			from = start // there are no records in between
		}
		out, err := l.readLocal(from, end, maxBytes)
		if !errors.Is(err, engine.ErrOffsetOutOfRange) || l.local.Start() == start { // else retention has just passed it
			return out, err
		}
	}
}

// Read is TryRead that waits for downloads. Errors: ErrStore, the engine's, the context's.
func (l Log) Read(ctx context.Context, from, end batch.Offset, maxBytes int) (Records, error) {
	return await(ctx, func(w Waker) (Records, error) { return l.TryRead(from, end, maxBytes, w) })
}

func (l Log) readLocal(from, end batch.Offset, maxBytes int) (out Records, err error) {
	if out.Span, err = l.local.Read(from, end, maxBytes); err != nil {
		return Records{}, err
	}
	if out.Aborted, err = l.local.Aborted(nil, from, out.Next()); err != nil {
		out.Release()
		return Records{}, err
	}
	return out, nil
}

// readRemote reads from the first object that has a batch at or after from. found is false if there is none.
func (l Log) readRemote(at meta.Pointer, from, end, localStart batch.Offset, maxBytes, maxBatch int,
	w Waker) (out Records, found bool, err error) {
	m, err := l.manifest(at, w)
	if err != nil {
		return out, false, err
	}
	for o, err := range objectsOf(m, from, l.pages(w)) {
		if err != nil {
			return out, false, err
		}
		t, err := l.table(o, w)
		if err != nil {
			return out, false, err
		}
		s := slicer{next: from, end: end, room: maxBytes}
		name, finished := l.name.Log(o), -1
		for n := t.Find(from); n < len(t.Chunks) && (s.room > 0 || len(s.parts) == 0); n++ {
			if t.Chunks[n].Size > int64(max(maxBatch, format.ChunkBytes)) { // A chunk of that size is a single batch.
				break
			}
			cached, known := l.r.cache.peek(key{name, n})
			if cached == nil && len(s.parts) > 0 {
				break
			}
			src := l.r.chunkSource(l.name, o, t, n, n+1)
			if !known && int64(maxBytes) >= t.Chunks[n].Size {
				src.wider = l.run(o, t, n, min(end, localStart))
			}
			chunk, err := load[[]byte](l.r, src, w)
			if err == nil {
				err = s.take(chunk)
			}
			if err != nil && len(s.parts) == 0 {
				return out, false, err
			}
			if err != nil || s.stopped {
				break
			}
			finished = n
		}
		if finished >= 0 {
			l.r.readAhead(l.name, m, s.next, localStart, l.r.cache.window(key{name, finished}))
		}
		out = Records{Span: engine.MemorySpan(s.next, s.parts...), Held: s.held}
		for _, a := range t.Aborted {
			if a.First < s.next && a.Last >= from {
				out.Aborted = append(out.Aborted, engine.AbortedTxn{ProducerID: a.ProducerID, First: a.First, Last: a.Last})
			}
		}
		return out, true, nil
	}
	return out, false, nil
}

// run returns the source of a chunk and those after it. With more sequential readers than download slots there is no
// read-ahead, and without this each chunk would take a request.
func (l Log) run(o format.Object, t *format.Table, first int, below batch.Offset) *source {
	name := l.name.Log(o)
	end := runEnd(t, first, minWindow, below, func(n int) bool {
		_, known := l.r.cache.peek(key{name, n})
		return known
	})
	return new(l.r.chunkSource(l.name, o, t, first, end))
}

// slicer collects the batches of a read from consecutive chunks.
type slicer struct {
	next, end batch.Offset
	room      int // the first batch is taken whatever its size
	parts     [][]byte
	held      int
	stopped   bool // a batch did not fit, or reaches above end
}

// take adds a chunk's batches. Errors: ErrStore.
func (s *slicer) take(chunk []byte) error {
	begin, pos, next := 0, 0, s.next
	for pos < len(chunk) {
		b, err := batch.First(chunk[pos:])
		if err != nil {
			return fmt.Errorf("%w: %v", ErrStore, err)
		}
		if b.NextOffset() <= next {
			pos += len(b)
			begin = pos
			continue
		}
		if s.stopped = b.NextOffset() > s.end || len(b) > s.room && (pos > begin || len(s.parts) > 0); s.stopped {
			break
		}
		pos, next, s.room = pos+len(b), b.NextOffset(), s.room-len(b)
	}
	if pos > begin {
		s.parts, s.held, s.next = append(s.parts, chunk[begin:pos]), s.held+len(chunk), next
	}
	return nil
}

func (l Log) manifest(at meta.Pointer, w Waker) (*format.Manifest, error) {
	if !at.HasManifest() {
		return new(format.Manifest), nil
	}
	return load[*format.Manifest](l.r, l.r.manifestSource(l.name, format.Stamp(at.Manifest)), w)
}

func (l Log) pages(w Waker) func(format.PageRef) (*format.Page, error) {
	return func(ref format.PageRef) (*format.Page, error) {
		return load[*format.Page](l.r, l.r.pageSource(l.name, ref), w)
	}
}

func (l Log) table(o format.Object, w Waker) (*format.Table, error) {
	return tableOf(o, func() (*format.Table, error) { return load[*format.Table](l.r, l.r.tableSource(l.name, o), w) })
}

// RetryInterval is how soon a caller that got ErrPending should try again without having been woken.
const RetryInterval = 500 * time.Millisecond

// await calls try until it no longer returns ErrPending.
func await[T any](ctx context.Context, try func(Waker) (T, error)) (T, error) {
	for w := partition.NewReader(); ; {
		out, err := try(w)
		if !errors.Is(err, ErrPending) {
			return out, err
		}
		select {
		case <-w.C:
		case <-time.After(RetryInterval):
		case <-ctx.Done():
			return out, fmt.Errorf("wait for tiered storage: %w", context.Cause(ctx))
		}
	}
}
