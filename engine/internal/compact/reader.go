package compact

import "github.com/streambus/streambus/engine/batch"

// Record is a record as the cleaner sees it. Compaction changes none of its fields. Its slices are valid only during the
// call that passes it.
type Record struct {
	Offset    batch.Offset
	Timestamp int64  // ms
	Key       []byte // nil: null
	Tombstone bool
	Content   []byte // the encoded offset delta, key, value and headers
}

// Reader parses batches exactly as a Cleaner with the default RecordsLimit does, so both find the same batches
// unreadable. The zero value is ready for use. It is not safe for concurrent use.
type Reader struct{ c Cleaner }

// Each calls f with the records of a data batch whose CRC is valid. After an error it has called f with none. Errors:
// batch.ErrCorrupt, ErrUnreadable.
func (r *Reader) Each(b batch.Batch, f func(Record)) error {
	r.c.limit = DefaultRecordsLimit
	plain, err := r.c.records(b)
	if err == nil {
		err = r.c.classify(b, each(b, plain, func(record) {}))
	}
	if err != nil {
		return err
	}
	return each(b, plain, func(x record) {
		ms := b.BaseTimestamp() + x.stampDelta
		if b.LogAppendTime() {
			ms = b.MaxTimestamp()
		}
		f(Record{b.BaseOffset() + batch.Offset(x.offsetDelta), ms, x.key, x.tombstone, x.afterStamp})
	})
}
