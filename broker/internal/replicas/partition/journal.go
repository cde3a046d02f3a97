package partition

import (
	"context"
	"fmt"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Future is a Waiter that a goroutine can block on.
type Future struct {
	done chan error
}

// NewFuture returns a pending Future.
func NewFuture() *Future { return &Future{done: make(chan error, 1)} }

// Done completes the Future. Only the first call has an effect.
func (f *Future) Done(err error) {
	select {
	case f.done <- err:
	default:
	}
}

// Ready reports whether Wait would return immediately.
func (f *Future) Ready() bool { return len(f.done) > 0 }

// Wait blocks until Done is called or ctx ends. It delivers the result only once.
func (f *Future) Wait(ctx context.Context) error {
	select {
	case err := <-f.done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("wait for flush: %w", context.Cause(ctx))
	}
}

// Write appends records that the broker itself produced, and waits until they are committed. If ctx ends first, the
// outcome is unknown.
func (p *Partition) Write(ctx context.Context, b batch.Batch) error {
	f := NewFuture()
	if _, err := p.Append(b, nil, f); err != nil {
		return err
	}
	return f.Wait(ctx)
}

// replayBytes is how much Replay reads at a time.
const replayBytes = 1 << 20

// Replay calls f with every committed batch, in order. A batch is valid only during the call.
// Errors: the engine's, f's, and engine.ErrCorrupt for an invalid batch.
func (p *Partition) Replay(f func(batch.Batch) error) error { return p.replay(p.HighWatermark(), f) }

// replay calls f with every batch below end.
func (p *Partition) replay(end batch.Offset, f func(batch.Batch) error) error {
	var buf []byte
	for at := p.Start(); at < end; {
		span, err := p.Read(at, end, replayBytes)
		if err != nil {
			return fmt.Errorf("replay at offset %d: %w", at, err)
		}
		next := span.Next()
		buf, err = span.AppendTo(buf[:0])
		span.Release()
		if err != nil {
			return fmt.Errorf("replay at offset %d: %w", at, err)
		}
		if next <= at {
			return fmt.Errorf("replay at offset %d of %d: %w: read returned no batches", at, end, engine.ErrCorrupt)
		}
		if err := forEachBatch(buf, f); err != nil {
			return fmt.Errorf("replay from offset %d: %w", at, err)
		}
		at = next
	}
	return nil
}

func forEachBatch(buf []byte, f func(batch.Batch) error) error {
	for len(buf) > 0 {
		b, err := batch.First(buf)
		if err == nil {
			err = b.Check()
		}
		if err != nil {
			return fmt.Errorf("%w: %w", engine.ErrCorrupt, err)
		}
		if err := f(b); err != nil {
			return err
		}
		buf = buf[len(b):]
	}
	return nil
}
