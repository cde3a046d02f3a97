package admit

import (
	"errors"
	"fmt"
	"math"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
)

var (
	// ErrRecord reports a record that is malformed or breaks the topic's rules (Kafka: INVALID_RECORD).
	ErrRecord = errors.New("invalid record")
	// ErrTimestamp reports a timestamp outside the topic's limits (Kafka: INVALID_TIMESTAMP).
	ErrTimestamp = errors.New("record timestamp is out of range")
	// ErrDecompressedSize reports records that are too large when decompressed (Kafka: MESSAGE_TOO_LARGE).
	ErrDecompressedSize = errors.New("records are too large when decompressed")
)

// MaxDecompressedBytes limits a batch's decompressed records, unless max.message.bytes is larger. A Java producer
// splits a batch that is rejected for its size, and resends the parts.
const MaxDecompressedBytes = 16 << 20

// Rules are a topic's validation rules. They are immutable. The zero value accepts only records with the current
// millisecond as their timestamp; use Any for no limits.
type Rules struct {
	RequiresKey bool        // the topic is compacted
	AppendTime  bool        // message.timestamp.type=LogAppendTime
	BeforeMs    int64       // how far in the past a timestamp may be; math.MaxInt64 for no limit
	AfterMs     int64       // how far in the future a timestamp may be
	Recode      bool        // recompress batches that do not use Codec
	Codec       batch.Codec // used only with Recode
	Levels      codec.Levels
	Trust       bool // do not decompress a batch merely to validate it
	MaxBytes    int  // the limit of a compressed batch; also the decompressed limit if above MaxDecompressedBytes

	MaxRecordBytes int64 // the limit of one decompressed record of a compressed batch; 0 means none
}

// Any accepts every well-formed batch.
var Any = Rules{BeforeMs: math.MaxInt64, AfterMs: math.MaxInt64}

// Admit validates a batch that has passed CheckFreshHeader. It returns the batch to append: b, possibly modified in
// place, or a newly allocated one. nowMs is the broker's time. Errors: *Rejection (ErrRecord, ErrTimestamp), ErrRecord
// for malformed or undecompressable records, ErrDecompressedSize.
func (r *Rules) Admit(b batch.Batch, nowMs int64) (batch.Batch, error) {
	return r.AdmitChecked(b, nowMs, nil)
}

// Check returns why the key, the value or the headers of a record are invalid, or "". It must not retain the record, or
// wait for I/O, because it holds decompression memory.
type Check func(*batch.Record) (reason string)

// AdmitChecked is Admit with a check of each record's content, unless that is nil. It decompresses the whole batch.
func (r *Rules) AdmitChecked(b batch.Batch, nowMs int64, check Check) (batch.Batch, error) {
	switch {
	case b.BaseOffset() != 0:
		return nil, fmt.Errorf("%w: base offset is %d, but must be 0 because the broker assigns offsets", ErrRecord, b.BaseOffset())
	case b.LogAppendTime() && r.AppendTime:
		return nil, &Rejection{ErrTimestamp, []RecordError{{0, "a producer must not set the timestamp type to LogAppendTime"}}, 1}
	}

	newest := b.MaxTimestamp()
	if check != nil || r.mustScan(b, nowMs) {
		out, found, err := r.process(b, nowMs, check)
		if err != nil {
			return nil, err
		}
		b, newest = out, found
	}

	if r.AppendTime {
		b.StampTime(nowMs)
	} else {
		b.SetMaxTimestamp(newest)
	}
	return b, nil
}

// mustScan reports whether the records must be scanned. The scan is skipped only for a compressed batch of a trusted
// producer, if no rule applies to each record, and if the header's timestamps are plausible or will be overwritten.
func (r *Rules) mustScan(b batch.Batch, now int64) bool {
	if !r.Trust || b.Codec() == batch.None || r.RequiresKey || r.MaxRecordBytes > 0 || (r.Recode && b.Codec() != r.Codec) {
		return true
	}
	newest := b.MaxTimestamp()
	return !r.AppendTime && (r.BeforeMs != math.MaxInt64 || newest < b.BaseTimestamp() || b.LogAppendTime() || r.tooNew(newest, now))
}

// noTimestamp is the timestamp of a record that has none.
const noTimestamp = -1

func (r *Rules) tooNew(ms, now int64) bool {
	return ms != noTimestamp && r.AfterMs <= math.MaxInt64-now && ms > now+r.AfterMs
}

func (r *Rules) tooOld(ms, now int64) bool { return ms != noTimestamp && ms < now-r.BeforeMs }

func (r *Rules) reason(ms, now int64) string {
	return fmt.Sprintf("timestamp %d is not within [%d, %d] ms of the broker's time %d", ms, -r.BeforeMs, r.AfterMs, now)
}
