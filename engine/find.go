package engine

import (
	"runtime"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
)

// maxPlainBytes bounds the decompressed size of a batch.
const maxPlainBytes = 64 << 20

// keepPlainBytes is how much buffer memory a reader keeps between searches.
const keepPlainBytes = 1 << 20

// searchReaders is the pool of decompressors for timestamp searches. Its fixed size bounds their memory, however many
// clients search.
var searchReaders = func() chan *codec.Reader {
	all := make(chan *codec.Reader, runtime.GOMAXPROCS(0))
	for range cap(all) {
		all <- new(codec.Reader)
	}
	return all
}()

// findInBatch is FindTime for the batch at a position of a segment.
func (w *window) findInBatch(pos, size, ms int64, start batch.Offset) (t Timestamped, ok bool, err error) {
	r := <-searchReaders // first, so that it also bounds the batches in memory
	defer releaseSearchReader(r)
	b := batch.Batch(make([]byte, size))
	if err := w.sums.ReadAt(b, pos); err != nil {
		return t, false, err
	}
	return findWith(r, b, ms, start)
}

// FindTime finds a batch's first record at or after start whose timestamp is at least ms. The caller has checked the
// batch, and that its largest timestamp is at least ms.
func FindTime(b batch.Batch, ms int64, start batch.Offset) (t Timestamped, ok bool, err error) {
	r := <-searchReaders
	defer releaseSearchReader(r)
	return findWith(r, b, ms, start)
}

func releaseSearchReader(r *codec.Reader) {
	r.Free(keepPlainBytes)
	searchReaders <- r
}

func findWith(r *codec.Reader, b batch.Batch, ms int64, start batch.Offset) (t Timestamped, ok bool, err error) {
	if b.Codec() == batch.None {
		s := b.Scan(nil)
		t, ok = firstOf(b, &s, ms, start)
		return t, ok, s.Err()
	}
	if err = r.Reset(b.Codec(), b.Records(), maxPlainBytes); err == nil {
		s := b.Scan(r)
		t, ok = firstOf(b, &s, ms, start)
		err = s.Err()
	}
	if err != nil { // a trusted producer's batch was stored unchecked, so only its header's timestamp is known
		return Timestamped{Offset: max(b.BaseOffset(), start), Timestamp: b.MaxTimestamp(), Epoch: b.LeaderEpoch()}, true, nil
	}
	return t, ok, nil
}

func firstOf(b batch.Batch, s *batch.Scanner, ms int64, start batch.Offset) (t Timestamped, ok bool) {
	for s.Next() {
		t = Timestamped{Offset: b.BaseOffset() + batch.Offset(s.Delta), Timestamp: s.Timestamp, Epoch: b.LeaderEpoch()}
		if b.LogAppendTime() {
			t.Timestamp = b.MaxTimestamp()
		}
		if t.Timestamp >= ms && t.Offset >= start {
			return t, true
		}
	}
	return Timestamped{}, false
}
