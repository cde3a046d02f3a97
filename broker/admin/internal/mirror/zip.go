package mirror

import (
	"context"
	"iter"

	"github.com/streambus/streambus/engine/batch"
)

// zip reads two logs of StreamBus clusters side by side. It passes visit each batch of the first log with the batch of the
// second that begins at the same offset, or nil. StreamBus never removes the last batch of a log, so a log that yields
// nothing below its end is an error, not evidence.
func (m *mirror) zip(ctx context.Context, c *Cluster, log partitionLog, other *Cluster, otherLog partitionLog,
	visit func(b, counterpart batch.Batch) error) error {
	if log.start >= log.end {
		return nil
	}
	var otherErr, visitErr error
	next, stop := iter.Pull(func(yield func(batch.Batch) bool) {
		if start := max(log.start, otherLog.start); start < otherLog.end {
			_, otherErr = m.scan(ctx, other, cursor{otherLog.route, start}, false, yield)
		}
	})
	defer stop()
	ahead, more := next()
	_, err := m.scan(ctx, c, cursor{log.route, log.start}, false, func(b batch.Batch) bool {
		for more && ahead.BaseOffset() < b.BaseOffset() {
			ahead, more = next()
		}
		var counterpart batch.Batch
		if more && ahead.BaseOffset() == b.BaseOffset() {
			counterpart = ahead
		}
		if visitErr = otherErr; visitErr == nil {
			visitErr = visit(b, counterpart)
		}
		return visitErr == nil && int64(b.NextOffset()) < log.end
	})
	if err != nil {
		return err
	}
	return visitErr
}

// covers reports whether a batch, which may be nil, stems from the same write as b and still has records.
func covers(counterpart, b batch.Batch) bool {
	return counterpart != nil && tail{offset: int64(b.BaseOffset()), source: counterpart, target: b}.matches(false)
}
