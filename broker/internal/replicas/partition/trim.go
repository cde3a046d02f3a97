package partition

import (
	"fmt"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Trim durably advances the log start offset; an offset at or below it is not an error. Errors:
// engine.ErrOffsetOutOfRange above the high watermark, ErrNotLeader, engine.ErrFailed, engine.ErrClosed.
func (p *Partition) Trim(to batch.Offset) error {
	if high := p.HighWatermark(); to > high {
		return fmt.Errorf("%w: high watermark is %d, cannot delete records up to %d", engine.ErrOffsetOutOfRange, high, to)
	}
	if err := p.awaitFlushed(to); err != nil {
		return err
	}
	return p.log.Trim(to)
}
