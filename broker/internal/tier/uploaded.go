package tier

import (
	"context"
	"math"

	"github.com/streambus/streambus/engine/batch"
)

// ReadUploaded returns batches of [from, end) from the bucket even if the local log has them, for the repair of a
// corrupt replica. Any replica may call it. The result is empty if the bucket lacks them. Errors: ErrStore, the context's.
func (l Log) ReadUploaded(ctx context.Context, from, end batch.Offset, maxBytes int) ([]byte, error) {
	at, tiered := l.pointer()
	if !tiered || from >= at.End {
		return nil, nil
	}
	records, err := await(ctx, func(w Waker) (Records, error) {
		records, _, err := l.readRemote(at, from, end, end, maxBytes, math.MaxInt, w)
		return records, err
	})
	if err != nil {
		return nil, err
	}
	defer records.Release()
	return records.AppendTo(nil)
}
