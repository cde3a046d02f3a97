// Package volume is the disk as everything in the engine sees it: its first error, which is final (engine.E4), the room that is kept in reserve
// and what else may be lacking for a while (engine.E5), and the time by which things on it grow old. It knows no log.
//
// What an operation lacks may be there a moment later: room, descriptors, memory. Whoever meets such a lack refuses what was asked for,
// when nothing of it was done, or tries again (Patiently, the next checkpoint), when it must be done; it forgets nothing meanwhile. Who
// stops waits only for a while (Hurry). Every other error, and that of a sync whatever its reason, is the disk's end.
package volume

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/lock"
)

// Options say which disk it is. All but Filled must be set.
type Options struct {
	FS      disk.FS
	Dir     string           // the data directory
	Reserve int64            // free bytes that Spare leaves alone; 0: none
	Retry   time.Duration    // how long what must be done, and cannot be for a lack, waits before it is tried again
	Now     func() time.Time // the wall clock, without a monotonic reading
	Logger  *slog.Logger
	Filled  func() // called when the disk becomes full; must not block; may be nil
}

// Volume is safe for concurrent use. Its locks are leaves, and held across no I/O.
type Volume struct {
	o Options
	times
	stop  chan struct{}
	lacks lacks

	mu      lock.Mutex
	err     error // the first
	ends    []func(error)
	failed  chan struct{}
	hurried bool // Hurry was called
}

// New gives the volume of a disk that works.
func New(o Options) *Volume {
	v := &Volume{o: o, times: times{now: o.Now, begun: time.Now()}, stop: make(chan struct{}), failed: make(chan struct{})}
	v.lacks.begun = make(chan struct{}, 1)
	v.started = v.SteadyTime() // the first look, so that a jump right after the start is seen
	return v
}

// FS is the disk as it was given, with all that it can do better than others.
func (v *Volume) FS() disk.FS { return v.o.FS }

// Err is nil, or the first disk error wrapped in ErrFailed.
func (v *Volume) Err() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.err
}

// Failed is closed when the disk fails (Err says why).
func (v *Volume) Failed() <-chan struct{} { return v.failed }

// OnFail has f called by whoever finds the disk failed, in Fail, so that nothing more is written when that returns.
func (v *Volume) OnFail(f func(error)) {
	v.mu.Lock()
	v.ends = append(v.ends, f)
	v.mu.Unlock()
}

// Fail makes err final for the whole disk and returns the first one, wrapped.
func (v *Volume) Fail(err error) error {
	v.Note(err)
	v.tellEnds(err)
	return v.Err()
}

func (v *Volume) tellEnds(err error) {
	v.mu.Lock()
	ends := v.ends
	v.mu.Unlock()
	for _, f := range ends {
		f(err)
	}
}

// Note is Fail for those whom OnFail would call.
func (v *Volume) Note(err error) {
	v.mu.Lock()
	first := v.err == nil
	if first {
		v.end(fmt.Errorf("%w: %w", fault.ErrFailed, err))
	}
	v.mu.Unlock()
	if first {
		v.o.Logger.Error("disk has failed; nothing more is acknowledged, restart to recover", "dir", v.o.Dir, "err", err)
	}
}

// end makes an error final. Callers hold mu, and have seen that there is none.
func (v *Volume) end(err error) {
	v.err = err
	close(v.failed)
}

// endHurried ends the volume for a lack after Hurry.
func (v *Volume) endHurried(lack error) {
	v.mu.Lock()
	now := v.hurried && v.err == nil
	if now {
		v.end(fmt.Errorf("%w without what it needs: %w", fault.ErrClosed, lack))
	}
	err := v.err
	v.mu.Unlock()
	if now {
		v.tellEnds(err)
	}
}

// Sort sorts what can go wrong when files are made, opened, mapped or extended: a lack gives ErrFull or ErrScarce, anything else is the
// disk's end.
func (v *Volume) Sort(err error) error {
	switch {
	case err == nil, errors.Is(err, fault.ErrFailed), errors.Is(err, fault.ErrClosed):
		return err
	case disk.SyncFailed(err): // whatever its reason: nothing more may be believed (disk.D3)
		return v.Fail(err)
	}
	if lack := v.asLack(err); lack != nil {
		return lack
	}
	return v.Fail(err)
}

// SortOne sorts what can go wrong when one log is opened: what is wrong with it does not end the others.
func (v *Volume) SortOne(err error) error {
	if disk.SyncFailed(err) {
		return v.Fail(err)
	}
	if lack := v.asLack(err); lack != nil {
		return lack
	}
	return err
}

// LeastRoom is what a log asks for at once, at the least, in bytes.
const LeastRoom = 256 << 10

// Spare refuses growth by n bytes that would eat into the space which deletes and commits need; reserved is for those.
func (v *Volume) Spare(n int64, reserved bool) error {
	if reserved || v.o.Reserve == 0 {
		return nil
	}
	free, err := v.o.FS.Free(v.o.Dir)
	if err != nil {
		return v.Sort(err)
	}
	if free-n < v.o.Reserve {
		v.lacks.room.Store(n)
		return v.lack(fault.ErrFull, "%s has %d MiB free, of which %d MiB are kept in reserve; free some space or lower the reserve", v.o.Dir, free>>20, v.o.Reserve>>20)
	}
	return nil
}
