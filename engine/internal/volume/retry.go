package volume

import (
	"fmt"
	"time"

	"github.com/streambus/streambus/engine/internal/fault"
)

// Stop ends all waits and background work. Call it only once.
func (v *Volume) Stop() { close(v.stop) }

// Stopped is closed by Stop.
func (v *Volume) Stopped() <-chan struct{} { return v.stop }

// IsStopped reports whether Stop was called.
func (v *Volume) IsStopped() bool {
	select {
	case <-v.stop:
		return true
	default:
		return false
	}
}

// AbortWaits makes any further shortage close the volume, like a disk failure but with ErrClosed. Pending writes are
// then dropped; the commit log holds everything that was acknowledged. A shutdown that takes too long calls it once.
func (v *Volume) AbortWaits() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.aborted = true
}

// Retry calls f again for as long as it fails with a shortage, until the engine stops or closed returns true. f must
// tolerate a partly completed earlier attempt. Errors: those of Classify, ErrStopped, ErrClosed.
func (v *Volume) Retry(closed func() bool, f func() error) error {
	for {
		err := v.Classify(f())
		if !fault.Transient(err) {
			return err
		}
		if closed() {
			return fmt.Errorf("%w: %w", fault.ErrClosed, err)
		}
		if !v.Backoff() {
			return fault.ErrStopped
		}
	}
}

// Backoff waits for Options.Retry. It returns false if the engine stops or the disk fails meanwhile.
func (v *Volume) Backoff() bool { return v.Pause(v.o.Retry) }

// Pause is Backoff with the given duration.
func (v *Volume) Pause(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-v.stop:
	case <-v.failed:
	}
	return false
}
