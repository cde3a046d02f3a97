package admit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/memory"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
)

// decompressor holds reusable decompression buffers.
type opener struct {
	reader codec.Reader
	plain  []byte // all records of a batch that is recompressed
}

var openers = sync.Pool{New: func() any { return new(opener) }}

// budget limits the decompression memory of the whole process (A2).
var opening atomic.Pointer[memory.Budget]

func init() { SetMemory(MostMemory()) }

// MaxUsefulMemory returns the most bytes that decompression can use: the default batch limit for each CPU.
func MostMemory() int64 { return int64(runtime.GOMAXPROCS(0)) * (PlainBytes + tables) }

// SetMemory sets how many bytes concurrent decompressions may use together. One that needs more runs alone.
func SetMemory(bytes int64) { opening.Store(memory.NewBudget(bytes)) }

// decoderOverhead is a decoder's approximate memory use in addition to the records.
const tables = 256 << 10

// reserve waits for memory, which the caller must Release on the returned budget. A holder waits only for the CPU, so
// this cannot deadlock.
func borrow(bytes int) *memory.Budget {
	b := opening.Load()
	if err := b.Acquire(context.Background(), int64(bytes)+tables); err != nil {
		panic(err) // the context is never canceled
	}
	return b
}

// keepBytes is the largest buffer that a pooled decompressor keeps until the next garbage collection. It covers a
// decompression bomb, so that the next one is rejected within milliseconds.
const keepBytes = PlainBytes + 256<<10

// largeCompressed is the batch size above which recompression allocates the largest buffer at once. Growing to it would
// take twice the memory, and longer.
const largePacked = 64 << 10

func (o *opener) free() {
	if o.reader.Free(keepBytes); cap(o.plain) > keepBytes {
		o.plain = nil
	}
	openers.Put(o)
}

// process validates each record, and recompresses the batch if the rules require it. newest is the max timestamp.
func (r *Rules) open(b batch.Batch, now int64) (out batch.Batch, newest int64, err error) {
	recode := r.Recode && b.Codec() != r.Codec
	if b.Codec() == batch.None && !recode {
		newest, err = r.look(b.Scan(nil), 0, now)
		return b, newest, err
	}
	o := openers.Get().(*opener)
	defer o.free()
	limit := max(PlainBytes, r.MaxBytes)
	maxRecord := r.MaxRecordBytes
	if b.Codec() == batch.None {
		maxRecord = 0 // as in Kafka, max.message.bytes alone bounds uncompressed records
	}
	if !recode {
		if err := o.reader.Reset(b.Codec(), b.Records(), limit); err != nil {
			return nil, 0, opened(err)
		}
		room := o.reader.BufferSize()
		defer borrow(room).Release(int64(room) + tables)
		newest, err = r.look(b.Scan(&o.reader), maxRecord, now)
		return b, newest, err
	}
	defer borrow(limit).Release(int64(limit) + tables)
	if len(b) > largePacked && cap(o.plain) < keepBytes {
		o.plain = make([]byte, 0, keepBytes)
	}
	if o.plain, err = codec.Decode(o.plain[:0], b.Codec(), b.Records(), limit); err != nil {
		return nil, 0, opened(err)
	}
	if newest, err = r.look(b.Scan(&whole{o.plain}), maxRecord, now); err != nil {
		return nil, 0, err
	}
	packed, err := r.Levels.Encode(make([]byte, batch.HeaderSize, batch.HeaderSize+len(o.plain)/2), r.Codec, o.plain)
	if err != nil || len(packed) > math.MaxInt32 {
		return nil, 0, fmt.Errorf("%w: cannot recompress %d bytes of records into one batch", ErrPlain, len(o.plain))
	}
	return b.Recoded(packed, r.Codec), newest, nil
}

// singlePiece implements batch.Pieces for one buffer.
type whole struct{ p []byte }

func (w *whole) Next() ([]byte, error) {
	p := w.p
	if w.p = nil; p == nil {
		return nil, io.EOF
	}
	return p, nil
}

// validate checks each record against the rules, and against maxRecord bytes unless that is 0.
// Errors: *Rejection, ErrRecord for malformed records, ErrDecompressedSize.
func (r *Rules) look(s batch.Scanner, maxRecord, now int64) (newest int64, err error) {
	var bad *Refusal
	newest = noTime
	for s.Next() {
		if maxRecord > 0 && s.Size() > maxRecord {
			return 0, fmt.Errorf("%w: record %d has %d bytes when decompressed; max.decompressed.message.bytes is %d",
				ErrRecord, s.Index, s.Size(), maxRecord)
		}
		newest = max(newest, s.Timestamp)
		wrongTime := !r.AppendTime && (r.early(s.Timestamp, now) || r.late(s.Timestamp, now))
		if !wrongTime && (!r.RequiresKey || s.HasKey) {
			continue
		}
		class := ErrRecord
		if wrongTime {
			class = ErrTimestamp
		}
		var f *Fault
		if bad, f = bad.add(class); f != nil {
			if *f = (Fault{s.Index, "a compacted topic requires a key"}); wrongTime {
				f.Reason = r.reason(s.Timestamp, now)
			}
		}
	}
	switch {
	case s.Err() != nil:
		return 0, opened(s.Err())
	case bad != nil:
		return 0, bad
	}
	return newest, nil
}

func opened(err error) error {
	if errors.Is(err, codec.ErrTooLarge) {
		return fmt.Errorf("%w: %w", ErrPlain, err)
	}
	return fmt.Errorf("%w: %w", ErrRecord, err)
}
