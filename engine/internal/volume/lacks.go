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

// Lack is something that the engine does without for now, while it goes on.
type Lack struct {
	Err   error // ErrFull or ErrScarce, and what was refused last, or is tried again
	Since time.Time
}

// LackQuiet is how long nothing must have been refused for a lack to be over.
const LackQuiet = 5 * time.Second

// lacks keeps what is lacking, so that it is told once when it begins and once when it ends, however many appends meet it.
type lacks struct {
	mu    lock.Mutex
	now   [2]lacking    // by lackKinds
	begun chan struct{} // there is one to watch
	room  atomic.Int64  // bytes for which there was none last
}

// lacking is one kind of lack; the zero value is none.
type lacking struct {
	Lack
	first, last time.Duration // when it was met, by Volume.Elapsed
}

// lackKinds are what can be lacking, and how it is told.
var lackKinds = [...]struct {
	err         error
	begin, over string
}{
	{fault.ErrFull, "there is no room on the disk: what needs some is refused, or waits; the rest goes on", "there is room on the disk again"},
	{fault.ErrScarce, "there is no file descriptor left, or no memory: what needs some is refused, or waits; the rest goes on", "there are file descriptors and memory again"},
}

// still says whether what was lacking would be, if somebody asked for it now.
func (v *Volume) still(kind error) bool {
	if kind == fault.ErrFull {
		free, err := v.o.FS.Free(v.o.Dir)
		return err != nil || free-v.lacks.room.Load() < v.o.Reserve
	}
	_, err := v.o.FS.ReadDir(v.o.Dir) // which opens it
	return err != nil
}

// Lacks says what is lacking just now, or was a few seconds ago. It does no I/O.
func (v *Volume) Lacks() (all []Lack) {
	v.lacks.mu.Lock()
	defer v.lacks.mu.Unlock()
	for _, x := range v.lacks.now {
		if x.Err != nil {
			all = append(all, x.Lack)
		}
	}
	return all
}

// Full says whether the disk is full, or was a few seconds ago. It does no I/O.
func (v *Volume) Full() bool {
	return slices.ContainsFunc(v.Lacks(), func(l Lack) bool { return errors.Is(l.Err, fault.ErrFull) })
}

// lack wraps an error in the one that says what is lacking, and keeps it for Lacks.
func (v *Volume) lack(kind error, format string, args ...any) error {
	err := fmt.Errorf("%w: %w", kind, fmt.Errorf(format, args...))
	for i, k := range lackKinds {
		if k.err != kind {
			continue
		}
		x := &v.lacks.now[i]
		v.lacks.mu.Lock()
		fresh := x.Err == nil
		if fresh {
			x.Since, x.first = v.o.Now(), v.Elapsed()
		}
		x.Err, x.last = err, v.Elapsed()
		v.lacks.mu.Unlock()
		if fresh && kind == fault.ErrFull && v.o.Filled != nil {
			v.o.Filled()
		}
		if fresh {
			v.o.Logger.Warn(k.begin, "dir", v.o.Dir, "err", err)
			select {
			case v.lacks.begun <- struct{}{}:
			default:
			}
		}
	}
	v.endHurried(err)
	return err
}

// WatchLacks finds out when lacks are over, also when nobody asks for anything any more.
func (v *Volume) WatchLacks() {
	for {
		select {
		case <-v.lacks.begun:
		case <-v.stop:
			return
		case <-v.failed:
			return
		}
		for len(v.Lacks()) > 0 {
			if !v.Rest() {
				return
			}
			v.endLacks(v.Elapsed())
		}
	}
}

// endLacks tells of the lacks that are over.
func (v *Volume) endLacks(now time.Duration) {
	for i, k := range lackKinds {
		x := &v.lacks.now[i]
		v.lacks.mu.Lock()
		was, quiet := *x, now-x.last >= LackQuiet
		v.lacks.mu.Unlock()
		if was.Err == nil || !quiet || v.still(k.err) {
			continue
		}
		v.lacks.mu.Lock()
		over := x.last == was.last // else it was met again meanwhile
		if over {
			*x = lacking{}
		}
		v.lacks.mu.Unlock()
		if over {
			v.o.Logger.Info(k.over, "dir", v.o.Dir, "after", (now - was.first).Round(time.Second))
		}
	}
}

// asLack is ErrFull or ErrScarce for an error that is a lack; nil for another.
func (v *Volume) asLack(err error) error {
	switch {
	case fault.Passes(err): // sorted before
		return err
	case disk.NoRoom(err):
		v.lacks.room.Store(LeastRoom)
		return v.lack(fault.ErrFull, "%w", err)
	case disk.NoMeans(err):
		return v.lack(fault.ErrScarce, "%w; raise the limit of open files (ulimit -n, LimitNOFILE=), or close connections", err)
	}
	return nil
}
