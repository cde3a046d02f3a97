package tier

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// maxObjectOffsets is how many offsets a Kafka segment can span.
const maxObjectOffsets = math.MaxInt32

// errChanged means that compaction changed a range of the local log during its upload.
var errChanged = errors.New("the local log was compacted during the upload")

// extent is the range of the local log that becomes one object.
type extent struct {
	base, end batch.Offset
	size      int64
}

// cut returns the next extent below limit. full reports that more records follow, or that no more would fit.
func (l *leader) cut(ctx context.Context, from, limit batch.Offset) (x extent, full bool, err error) {
	x = extent{base: from, end: from}
	for x.end < limit {
		room := l.objectBytes - x.size
		if x.size == 0 {
			room = 1 // the first batch is taken whatever its size
		} else if room <= 0 {
			return x, true, nil
		}
		span, err := l.log.Read(x.end, limit, int(min(room, format.ChunkBytes)))
		size, next := int64(span.Size()), span.Next()
		span.Release()
		if err == nil { // the read has verified those bytes
			err = l.log.PaceUpload(ctx, int(size))
		}
		switch {
		case err != nil:
			return x, false, err
		case next <= x.end:
			return x, false, nil
		case x.size == 0:
			x.base = max(x.base, next-maxObjectOffsets) // after a gap
		case size > room || next-x.base > maxObjectOffsets:
			return x, true, nil
		}
		x.end, x.size = next, x.size+size
	}
	return x, x.size >= l.objectBytes, nil
}

// uploaded is a stored object, with the leader epochs of its batches.
type uploaded struct {
	format.Object
	epochs []format.EpochStart
	txns   txnEnds
}

// uploadRange uploads [from, limit) as concurrent objects, and returns them in order up to the first failure. It omits a
// last object that is not full, unless all is set. drained reports that no batch is left.
func (r *round) uploadRange(ctx context.Context, from, limit batch.Offset, all bool,
	maxObjects int) (done []uploaded, drained bool, err error) {
	type result struct {
		uploaded
		err error
	}
	var (
		results []*result
		running sync.WaitGroup
		failed  atomic.Bool
	)
	for !drained && len(results) < maxObjects && !failed.Load() {
		if err = r.puts.acquire(ctx); err != nil { // first, because cutting reads the disk
			break
		}
		x, full, cutErr := r.cut(ctx, from, limit)
		err, drained = cutErr, cutErr == nil && !full && (all || x.size == 0)
		if err != nil || x.size == 0 || !full && !all {
			r.puts.release()
			break
		}
		out := new(result)
		results, from = append(results, out), x.end
		running.Add(1)
		r.spawn(func() {
			defer running.Done()
			defer r.puts.release()
			if out.uploaded, out.err = r.uploadHolding(ctx, x); out.err != nil {
				failed.Store(true)
			}
		})
	}
	running.Wait()
	for _, out := range results {
		if out.err != nil {
			return done, false, out.err
		}
		done = append(done, out.uploaded)
	}
	return done, drained, err
}

// upload stores an extent and its table. Errors: errChanged, the engine's, the store's.
func (r *round) upload(ctx context.Context, x extent) (uploaded, error) {
	if err := r.puts.acquire(ctx); err != nil {
		return uploaded{}, err
	}
	defer r.puts.release()
	return r.uploadHolding(ctx, x)
}

// uploadHolding is upload for a caller that holds a slot of puts. It reads the extent once for the checksums and again
// for each attempt, so that a hung store pins neither files nor the engine's cache.
func (r *round) uploadHolding(ctx context.Context, x extent) (u uploaded, err error) {
	buf := chunkBuffers.Get().(*[]byte)
	defer chunkBuffers.Put(buf)
	builder := format.NewBuilder(x.base)
	u.txns = txnEnds{}
	var sum uint32
	for in := (&extentReader{ctx: ctx, log: r.log, rest: x, buf: buf}); in.rest.size > 0; sum = in.sum {
		if err := in.fill(); err != nil {
			return u, err
		}
		for rest := in.unread; len(rest) > 0; {
			b, err := batch.First(rest)
			if err == nil {
				err = b.Check()
			}
			if err != nil {
				return u, fmt.Errorf("%w: batch at offset %d: %w", engine.ErrCorrupt, builder.End(), err)
			}
			if n := len(u.epochs); n == 0 || u.epochs[n-1].Epoch != b.LeaderEpoch() {
				u.epochs = append(u.epochs, format.EpochStart{Epoch: b.LeaderEpoch(), Start: b.BaseOffset()})
			}
			builder.Add(b)
			u.txns.add(b)
			rest = rest[len(b):]
		}
	}
	txns, err := r.log.Aborted(nil, x.base, builder.End())
	if err != nil {
		return u, err
	}
	aborted := make([]format.Aborted, len(txns))
	for n, a := range txns {
		aborted[n] = format.Aborted{ProducerID: a.ProducerID, First: a.First, Last: a.Last}
		u.txns.abort(a)
	}
	object, table, digest := builder.Finish(format.Stamp{}, aborted)
	u.Object = object
	err = r.retry(ctx, func() error {
		u.Stamp, u.Uploaded = r.newStamp(), r.clock.Stamp().UnixMilli()
		in := &extentReader{ctx: ctx, log: r.log, rest: x, buf: buf}
		if err := r.put(ctx, r.name.Log(u.Object), bucket.Body{Reader: in, Size: x.size, MD5: digest}); err != nil {
			return err
		}
		if in.sum != sum { // not every store checks the MD5
			return errChanged
		}
		if table == nil {
			return nil
		}
		return r.put(ctx, r.name.Chunks(u.Object), bucket.Bytes(table))
	})
	return u, err
}
