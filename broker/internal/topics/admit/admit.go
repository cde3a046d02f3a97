package admit

import (
	"errors"
	"fmt"
	"math"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
)

var (
	// ErrRecord: a record is not what the topic takes (Kafka: INVALID_RECORD).
	ErrRecord = errors.New("record is not what the topic takes")
	// ErrTimestamp: a record's time is not within the topic's limits (Kafka: INVALID_TIMESTAMP).
	ErrTimestamp = errors.New("record timestamp is out of range")
	// ErrPlain: the records are too large when decompressed (Kafka: MESSAGE_TOO_LARGE).
	ErrPlain = errors.New("records are too large when decompressed")
)

// PlainBytes is the most that the records of a batch may have decompressed, where the topic's largest batch has not more. A Java producer
// that is refused for its size splits the batch and sends the parts.
const PlainBytes = 16 << 20

// Rules are what a topic asks. They do not change. The zero value takes only records of this very millisecond; use Any for a topic without
// limits.
type Rules struct {
	RequiresKey bool        // compacted
	AppendTime  bool        // the broker's time counts
	BeforeMs    int64       // how old a record may be; math.MaxInt64: as old as it likes
	AfterMs     int64       // how far in the future
	Recode      bool        // records are kept in Codec, whatever they come in
	Codec       batch.Codec // where Recode
	Levels      codec.Levels
	Trust       bool // compressed batches are not opened for nothing but to see whether they are right
	MaxBytes    int  // of a batch, compressed; it may hold as many, or PlainBytes where that is more

	MaxRecordBytes int64 // of one record of a compressed batch, decompressed; 0: no limit
}

// Any takes all batches as they are.
var Any = Rules{BeforeMs: math.MaxInt64, AfterMs: math.MaxInt64}

// Admit holds a batch that has passed CheckFreshHeader to the rules, and gives what is to be appended: b, which it may have stamped in
// place, or another in memory of its own. nowMs is the broker's time. Errors: *Refusal (ErrRecord, ErrTimestamp), ErrRecord for records that
// are none or cannot be decompressed, ErrPlain.
func (r *Rules) Admit(b batch.Batch, nowMs int64) (batch.Batch, error) {
	switch {
	case b.BaseOffset() != 0:
		return nil, fmt.Errorf("%w: the batch begins at offset %d; the broker gives the offsets, so send 0", ErrRecord, b.BaseOffset())
	case b.LogAppendTime() && r.AppendTime:
		return nil, &Refusal{ErrTimestamp, []Fault{{0, "a producer must not set the timestamp type to LogAppendTime"}}, 1}
	}
	newest := b.MaxTimestamp()
	if r.looks(b, nowMs) {
		out, found, err := r.open(b, nowMs)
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

// looks says whether the records must be looked at. Of a producer that is trusted they need not be, if nothing is asked of each one and
// the times in the header can be right: the first record's is never above the largest.
func (r *Rules) looks(b batch.Batch, now int64) bool {
	if !r.Trust || b.Codec() == batch.None || r.RequiresKey || r.MaxRecordBytes > 0 || r.Recode && b.Codec() != r.Codec {
		return true
	}
	newest := b.MaxTimestamp()
	return !r.AppendTime && (r.BeforeMs != math.MaxInt64 || newest < b.BaseTimestamp() || b.LogAppendTime() || r.late(newest, now))
}

// noTime is what a producer sends that has no clock.
const noTime = -1

func (r *Rules) late(ms, now int64) bool {
	return ms != noTime && r.AfterMs <= math.MaxInt64-now && ms > now+r.AfterMs
}

func (r *Rules) early(ms, now int64) bool { return ms != noTime && ms < now-r.BeforeMs }

func (r *Rules) reason(ms, now int64) string {
	return fmt.Sprintf("timestamp %d is not within [%d, %d] ms of the broker's time %d", ms, -r.BeforeMs, r.AfterMs, now)
}
