package volume

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/lock"
)

// Shortage is a temporary exhaustion of disk space, file descriptors or memory. The engine keeps running.
type Shortage struct {
	Err   error // wraps ErrFull or ErrResourceExhausted, and describes the last operation that failed
	Since time.Time
}

// ShortageQuiet is how long no operation may fail before a shortage is over.
const ShortageQuiet = 5 * time.Second

// shortages tracks the current shortages, so that each is logged once when it begins and once when it ends.
type shortages struct {
	mu     lock.Mutex
	now    [2]shortageState // indexed like shortageKinds
	begun  chan struct{}    // signals a new shortage
	needed atomic.Int64     // size of the last request that did not fit
}

// shortageState is the state of one kind of shortage. The zero value means none.
type shortageState struct {
	Shortage
	first, last time.Duration // first and last occurrence, by Volume.Elapsed
}

// shortageKinds lists the kinds of shortage and their log messages.
var shortageKinds = [...]struct {
	err         error
	begin, over string
}{
	{fault.ErrFull, "disk is full; operations that need space are rejected or delayed, others continue", "disk space is available again"},
	{fault.ErrResourceExhausted, "out of file descriptors or memory; operations that need them are rejected or delayed, others continue",
		"file descriptors and memory are available again"},
}

// persists probes whether the resource is still exhausted.
func (v *Volume) persists(kind error) bool {
	if kind == fault.ErrFull {
		free, err := v.o.FS.Free(v.o.Dir)
		return err != nil || free-v.shortages.needed.Load() < v.o.Reserve
	}
	_, err := v.o.FS.ReadDir(v.o.Dir) // needs a descriptor
	return err != nil
}

// Shortages returns the shortages that are current or ended within seconds. It does no I/O.
func (v *Volume) Shortages() (all []Shortage) {
	v.shortages.mu.Lock()
	defer v.shortages.mu.Unlock()
	for _, x := range v.shortages.now {
		if x.Err != nil {
			all = append(all, x.Shortage)
		}
	}
	return all
}

// Full reports whether the disk is full, or was a few seconds ago. It does no I/O.
func (v *Volume) Full() bool {
	return slices.ContainsFunc(v.Shortages(), func(l Shortage) bool { return errors.Is(l.Err, fault.ErrFull) })
}

// recordShortage records a shortage of the given kind, and returns an error that wraps kind.
func (v *Volume) recordShortage(kind error, format string, args ...any) error {
	err := fmt.Errorf("%w: %w", kind, fmt.Errorf(format, args...))
	for i, k := range shortageKinds {
		if k.err != kind {
			continue
		}
		x := &v.shortages.now[i]
		v.shortages.mu.Lock()
		fresh := x.Err == nil
		if fresh {
			x.Since = v.o.Now()
			x.first = v.Elapsed()
		}
		x.Err = err
		x.last = v.Elapsed()
		v.shortages.mu.Unlock()

		if fresh && kind == fault.ErrFull && v.o.Filled != nil {
			v.o.Filled()
		}
		if fresh {
			v.o.Logger.Warn(k.begin, "dir", v.o.Dir, "err", err)
			select {
			case v.shortages.begun <- struct{}{}:
			default:
			}
		}
	}
	v.closeIfAborted(err)
	return err
}

// WatchShortages detects the end of shortages, even on an idle engine.
func (v *Volume) WatchShortages() {
	for {
		select {
		case <-v.shortages.begun:
		case <-v.stop:
			return
		case <-v.failed:
			return
		}
		for len(v.Shortages()) > 0 {
			if !v.Backoff() {
				return
			}
			v.endShortages(v.Elapsed())
		}
	}
}

// endShortages clears and logs the shortages that are over.
func (v *Volume) endShortages(now time.Duration) {
	for i, k := range shortageKinds {
		x := &v.shortages.now[i]
		v.shortages.mu.Lock()
		was, quiet := *x, now-x.last >= ShortageQuiet
		v.shortages.mu.Unlock()
		if was.Err == nil || !quiet || v.persists(k.err) {
			continue
		}

		// The probe ran without the lock, so the shortage may have recurred meanwhile.
		v.shortages.mu.Lock()
		over := x.last == was.last
		if over {
			*x = shortageState{}
		}
		v.shortages.mu.Unlock()
		if over {
			v.o.Logger.Info(k.over, "dir", v.o.Dir, "after", (now - was.first).Round(time.Second))
		}
	}
}

// asShortage returns an ErrFull or ErrResourceExhausted if err is resource exhaustion, and nil otherwise.
func (v *Volume) asShortage(err error) error {
	switch {
	case fault.Transient(err): // already classified
		return err
	case disk.IsFull(err):
		v.shortages.needed.Store(MinAllocation)
		return v.recordShortage(fault.ErrFull, "%w", err)
	case disk.IsResourceExhausted(err):
		return v.recordShortage(fault.ErrResourceExhausted,
			"%w; raise the limit of open files (ulimit -n, LimitNOFILE=), or close connections", err)
	}
	return nil
}
