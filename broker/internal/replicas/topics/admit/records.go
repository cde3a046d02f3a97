package admit

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
)

// decompressor holds reusable decompression buffers.
type decompressor struct {
	reader codec.Reader
	plain  []byte // a batch that is recompressed or checked, decompressed
}

var decompressors = sync.Pool{New: func() any { return new(decompressor) }}

// budget limits the decompression memory of the whole process (A2).
var budget atomic.Pointer[memory.Budget]

func init() { SetMemory(MaxUsefulMemory()) }

// MaxUsefulMemory returns the most bytes that decompression can use: the default batch limit for each CPU.
func MaxUsefulMemory() int64 {
	return int64(runtime.GOMAXPROCS(0)) * (MaxDecompressedBytes + decoderOverhead)
}

// SetMemory sets how many bytes concurrent decompressions may use together. One that needs more runs alone.
func SetMemory(bytes int64) { budget.Store(memory.NewBudget(bytes)) }

// decoderOverhead is a decoder's approximate memory use in addition to the records.
const decoderOverhead = 256 << 10

// reserve waits for memory, which the caller must Release on the returned budget. A holder waits only for the CPU, so
// this cannot deadlock.
func reserve(bytes int) *memory.Budget {
	b := budget.Load()
	if err := b.Acquire(context.Background(), int64(bytes)+decoderOverhead); err != nil {
		panic(err) // the context is never canceled
	}
	return b
}

// keepBytes is the largest buffer that a pooled decompressor keeps until the next garbage collection. It covers a
// decompression bomb, so that the next one is rejected within milliseconds.
const keepBytes = MaxDecompressedBytes + 256<<10

// largeCompressed is the batch size above which recompression allocates the largest buffer at once. Growing to it would
// take twice the memory, and longer.
const largeCompressed = 64 << 10

func (o *decompressor) free() {
	o.reader.Free(keepBytes)
	if cap(o.plain) > keepBytes {
		o.plain = nil
	}
	decompressors.Put(o)
}

// process validates each record, and recompresses the batch if the rules require it or its compression is
// irregular (A4). newest is the max timestamp.
func (r *Rules) process(b batch.Batch, now int64, check Check) (out batch.Batch, newest int64, err error) {
	recode := r.Recode && b.Codec() != r.Codec
	if b.Codec() == batch.None && !recode {
		newest, err = r.validate(b.Scan(nil), 0, now, check)
		return b, newest, err
	}

	o := decompressors.Get().(*decompressor)
	defer o.free()
	limit := max(MaxDecompressedBytes, r.MaxBytes)
	maxRecord := r.MaxRecordBytes
	// As in Kafka, only max.message.bytes bounds uncompressed records.
	if b.Codec() == batch.None {
		maxRecord = 0
	}

	// Validation alone decompresses in chunks, so it needs memory only for the reader's buffer (A1).
	if !recode && check == nil {
		newest, err = r.validateInChunks(b, &o.reader, limit, now)
		if err != nil || !o.reader.Irregular() {
			return b, newest, err
		}
		o.reader.Free(0)
	}

	// Recompression and a Check need the whole batch in memory.
	defer reserve(limit).Release(int64(limit) + decoderOverhead)
	if len(b) > largeCompressed && cap(o.plain) < keepBytes {
		o.plain = make([]byte, 0, keepBytes)
	}
	var irregular bool
	o.plain, irregular, err = codec.DecodeStrict(b.Plain(o.plain[:0], nil), b.Codec(), b.Records(), limit)
	if err != nil {
		return nil, 0, classify(err)
	}

	// The length field of this batch is wrong, but nothing reads it.
	plain := batch.Batch(o.plain)
	newest, err = r.validate(plain.Scan(nil), maxRecord, now, check)
	if err != nil || (!recode && !irregular) {
		return b, newest, err
	}

	to := b.Codec()
	if recode {
		to = r.Codec
	}
	packed, err := r.Levels.Encode(make([]byte, batch.HeaderSize, batch.HeaderSize+len(plain)/2), to, plain.Records())
	if err != nil || len(packed) > math.MaxInt32 {
		return nil, 0, fmt.Errorf("%w: cannot recompress %d bytes of records into one batch", ErrDecompressedSize, len(o.plain))
	}
	return b.Recoded(packed, to), newest, nil
}

// validateInChunks validates a compressed batch whose records may have limit bytes.
func (r *Rules) validateInChunks(b batch.Batch, reader *codec.Reader, limit int, now int64) (newest int64, err error) {
	if err := reader.ResetStrict(b.Codec(), b.Records(), limit); err != nil {
		return 0, classify(err)
	}
	size := reader.BufferSize()
	defer reserve(size).Release(int64(size) + decoderOverhead)
	return r.validate(b.Scan(reader), r.MaxRecordBytes, now, nil)
}

// validate checks each record against the rules, against maxRecord bytes unless that is 0, and with any check.
// Errors: *Rejection, ErrRecord for malformed records, ErrDecompressedSize.
func (r *Rules) validate(s batch.Scanner, maxRecord, now int64, check Check) (newest int64, err error) {
	s.Strict = true
	if check != nil {
		s.Content = new(batch.Record)
	}

	var bad *Rejection
	newest = noTimestamp
	for s.Next() {
		if maxRecord > 0 && s.Size() > maxRecord {
			return 0, fmt.Errorf("%w: record %d has %d bytes when decompressed; max.decompressed.message.bytes is %d",
				ErrRecord, s.Index, s.Size(), maxRecord)
		}

		newest = max(newest, s.Timestamp)
		wrongTime := !r.AppendTime && (r.tooOld(s.Timestamp, now) || r.tooNew(s.Timestamp, now))
		if !wrongTime && (!r.RequiresKey || s.HasKey) {
			// Explaining a failed check costs far more than scanning a record, so stop checking once the list is full.
			if check != nil && (bad == nil || bad.Total < maxRecordErrors) {
				if reason := check(s.Content); reason != "" {
					var f *RecordError
					bad, f = bad.add(ErrRecord)
					*f = RecordError{s.Index, reason}
				}
			}
			continue
		}

		// The record has an invalid timestamp or lacks a key. The scan continues, to count all such records.
		class := ErrRecord
		if wrongTime {
			class = ErrTimestamp
		}
		var f *RecordError
		bad, f = bad.add(class)
		if f != nil {
			*f = RecordError{s.Index, "a compacted topic requires a key"}
			if wrongTime {
				f.Reason = r.reason(s.Timestamp, now)
			}
		}
	}

	switch {
	case s.Err() != nil:
		return 0, classify(s.Err())
	case bad != nil:
		return 0, bad
	}
	return newest, nil
}

func classify(err error) error {
	if errors.Is(err, codec.ErrTooLarge) {
		return fmt.Errorf("%w: %w", ErrDecompressedSize, err)
	}
	return fmt.Errorf("%w: %w", ErrRecord, err)
}

// EachRecord calls f for the records of a stored batch, until f returns false. It decompresses them within the same
// budget as Admit, so f must not block. Errors: ErrRecord, ErrDecompressedSize.
func (r *Rules) EachRecord(b batch.Batch, f func(batch.Record) bool) error {
	return r.WithPlain(b, func(plain batch.Batch) error { return plain.Each(f) })
}

// WithPlain is EachRecord for a caller that needs the whole decompressed batch, which is valid only during the call.
func (r *Rules) WithPlain(b batch.Batch, f func(plain batch.Batch) error) (err error) {
	if b.Codec() != batch.None {
		o := decompressors.Get().(*decompressor)
		defer o.free()
		limit := max(MaxDecompressedBytes, r.MaxBytes)
		defer reserve(limit).Release(int64(limit) + decoderOverhead)
		o.plain, err = codec.Decode(b.Plain(o.plain[:0], nil), b.Codec(), b.Records(), limit)
		if err != nil {
			return classify(err)
		}
		b = o.plain
	}
	if err := f(b); err != nil {
		return classify(err)
	}
	return nil
}
