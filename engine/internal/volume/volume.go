// Package volume holds the state of a disk that the whole engine shares: its first error, which is final (engine.E4),
// its space reserve and resource shortages (engine.E5), and the clock for retention. It knows nothing of logs.
//
// Exhaustion of disk space, file descriptors or memory is temporary. The caller either rejects an operation that has
// not started, or keeps its state and retries one that must complete (Retry, or the next checkpoint). Shutdown waits
// only for a limited time (AbortWaits). Any other error, and any failed sync, fails the disk.
package volume

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/internal/steady"
)

// Options configures a Volume. All fields except Filled are required.
type Options struct {
	FS      disk.FS
	Dir     string           // the data directory
	Reserve int64            // free bytes that Records may not use; 0 for none
	Ballast string           // the path of the ballast file
	Retry   time.Duration    // delay between retries during a shortage
	Now     func() time.Time // the wall clock, without a monotonic reading
	MaxJump time.Duration    // the largest jump of the wall clock that SteadyTime follows at once
	Logger  *slog.Logger
	Filled  func() // called when the disk becomes full; must not block; may be nil
}

// Volume is safe for concurrent use. Its locks are leaves, and are never held across I/O.
type Volume struct {
	o Options
	times
	stop      chan struct{}
	shortages shortages
	claims    claims
	ballast   ballast

	mu        lock.Mutex
	err       error // the first error
	callbacks []func(error)
	failed    chan struct{}
	aborted   bool // AbortWaits was called
}

// New returns a healthy Volume.
func New(o Options) *Volume {
	v := &Volume{o: o, stop: make(chan struct{}), failed: make(chan struct{}),
		times: times{now: o.Now, begun: time.Now(), lags: make(chan struct{}, 1)}}
	v.shortages.begun = make(chan struct{}, 1)
	v.ballast.token = make(chan struct{}, 1)
	v.claims.changed.L = &v.claims.mu
	v.clock = steady.New(v.reading(), o.MaxJump)
	return v
}

// FS returns the file system unwrapped, with all of its optional interfaces.
func (v *Volume) FS() disk.FS { return v.o.FS }

// Err is nil, or the first disk error wrapped in ErrFailed.
func (v *Volume) Err() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.err
}

// Failed is closed when the disk fails (Err says why).
func (v *Volume) Failed() <-chan struct{} { return v.failed }

// OnFail registers f to be called synchronously by Fail, so that nothing is written after Fail returns.
func (v *Volume) OnFail(f func(error)) {
	v.mu.Lock()
	v.callbacks = append(v.callbacks, f)
	v.mu.Unlock()
}

// Fail makes err final for the whole disk and returns the first one, wrapped.
func (v *Volume) Fail(err error) error {
	v.MarkFailed(err)
	v.runCallbacks(err)
	return v.Err()
}

func (v *Volume) runCallbacks(err error) {
	v.mu.Lock()
	callbacks := v.callbacks
	v.mu.Unlock()
	for _, f := range callbacks {
		f(err)
	}
}

// MarkFailed is Fail without the OnFail callbacks, for use by the components that registered them.
func (v *Volume) MarkFailed(err error) {
	v.mu.Lock()
	first := v.err == nil
	if first {
		v.setFailed(fmt.Errorf("%w: %w", fault.ErrFailed, err))
	}
	v.mu.Unlock()
	if first {
		v.o.Logger.Error("disk has failed; nothing more is acknowledged, restart to recover", "dir", v.o.Dir, "err", err)
	}
}

// setFailed makes err final. The caller holds mu and has checked that v.err is nil.
func (v *Volume) setFailed(err error) {
	v.err = err
	close(v.failed)
}

// closeIfAborted closes the volume because of a shortage, if AbortWaits was called.
func (v *Volume) closeIfAborted(shortage error) {
	v.mu.Lock()
	now := v.aborted && v.err == nil
	if now {
		v.setFailed(fmt.Errorf("%w while waiting for resources: %w", fault.ErrClosed, shortage))
	}
	err := v.err
	v.mu.Unlock()
	if now {
		v.runCallbacks(err)
	}
}

// Classify handles an error from creating, opening, mapping or extending a file. Resource exhaustion becomes ErrFull or
// ErrResourceExhausted, and any other error fails the disk.
func (v *Volume) Classify(err error) error {
	switch {
	case err == nil, errors.Is(err, fault.ErrFailed), errors.Is(err, fault.ErrClosed):
		return err
	case disk.SyncFailed(err): // fatal whatever its cause (disk.D3)
		return v.Fail(err)
	}
	if shortage := v.asShortage(err); shortage != nil {
		return shortage
	}
	return v.Fail(err)
}

// ClassifyOpen is Classify for opening one log. Only a failed sync fails the disk, so that one bad log does not stop
// the others.
func (v *Volume) ClassifyOpen(err error) error {
	if disk.SyncFailed(err) {
		return v.Fail(err)
	}
	if shortage := v.asShortage(err); shortage != nil {
		return shortage
	}
	return err
}
