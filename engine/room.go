package engine

import (
	"fmt"
	"maps"
	"time"

	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/logdir"
)

// reservationLifetime is how long a reservation lasts if its log is not removed.
const reservationLifetime = time.Minute

// ReserveCopy implements enginectl.Engine.
func (e engineControl) ReserveCopy(name string) error { return e.room.reserve(name) }

// room is the one check that a disk can hold the replacements of logs beside their old copies.
type room struct {
	e        *Engine
	mu       lock.Mutex
	reserved map[string]reservation
}

type reservation struct {
	bytes   int64     // the size of the old log, which its replacement is expected to reach
	expires time.Time // zero once the old log is set aside
}

// logSize returns the bytes of a log, open or not.
func (e *Engine) logSize(name string) int64 {
	if l, _, _ := e.catalog.named(name); l != nil {
		return l.SizeBytes()
	}
	return segmentBytes(logdir.In(e.o.FS, e.o.Dir, name))
}

// segmentBytes returns the size of a directory's segments, as far as they can be read.
func segmentBytes(dir logdir.Dir) (sum int64) {
	bases, _ := dir.Segments()
	for _, base := range bases {
		size, _ := dir.Size(base)
		sum += size
	}
	return sum
}

func (x *room) reserve(name string) error {
	e, now := x.e, time.Now()
	size := e.logSize(name)
	x.mu.Lock()
	maps.DeleteFunc(x.reserved, func(_ string, r reservation) bool { return !r.expires.IsZero() && now.After(r.expires) })
	others := maps.Clone(x.reserved) // of two concurrent calls, the later one counts the earlier
	earlier, had := others[name]
	size = max(size, earlier.bytes)
	x.reserved[name] = reservation{size, now.Add(reservationLifetime)}
	x.mu.Unlock()

	delete(others, name)
	var outstanding int64
	for other, r := range others {
		if r.expires.IsZero() {
			r.bytes = max(r.bytes-e.logSize(other), 0)
		}
		outstanding += r.bytes
	}
	free, err := e.o.FS.Free(e.o.Dir)
	if err != nil || size+outstanding <= free-e.o.ReserveBytes { // an unknown space counts as unlimited
		return nil
	}
	x.release(name)
	if had && earlier.expires.IsZero() {
		x.expect(name, earlier.bytes)
	}
	return fmt.Errorf("%w: the log has %d bytes, other copies in progress need %d, and %d are free outside the reserve",
		ErrNoRoomForCopy, size, outstanding, max(free-e.o.ReserveBytes, 0))
}

// expect records that a log replaces one of some size, which is set aside.
func (x *room) expect(name string, bytes int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.reserved[name] = reservation{bytes: max(bytes, x.reserved[name].bytes)}
}

// filled records that a log is complete. A reservation for its own replacement stays.
func (x *room) filled(name string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.reserved[name].expires.IsZero() {
		delete(x.reserved, name)
	}
}

func (x *room) release(name string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.reserved, name)
}
