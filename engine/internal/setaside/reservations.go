package setaside

import (
	"maps"
	"time"

	"github.com/streambus/streambus/engine/internal/lock"
)

// reservationLifetime is how long a reservation lasts if its log is not set aside.
const reservationLifetime = time.Minute

// Reservations is the one check that a disk can hold the replacements of logs beside their copies. It allocates no space
// and does no I/O: the caller supplies the sizes, the free space and the time. The zero value is ready, and safe for
// concurrent use.
//
// A log has at most one reservation, which passes through two states:
//
//	Request ─▶ tentative ── StartReplacement ──▶ replacing ── ReplacementComplete ──▶ none
//
// A tentative reservation counts in full, and expires. A replacing one lasts, and counts only the bytes that the new log
// has yet to receive, because the others are no longer free space. Release ends either.
type Reservations struct {
	mu    lock.Mutex
	byLog map[string]reservation
}

type reservation struct {
	// bytes is the size of the old log, which its replacement is expected to reach.
	bytes int64
	// expires is zero once the old log is set aside.
	expires time.Time
}

func (r reservation) replacing() bool { return r.expires.IsZero() }

// Request makes a tentative reservation for the replacement of a log of the given size. It counts against later requests
// at once (SA5). The caller then measures the disk and calls Decide, unless it grants the request unchecked.
func (x *Reservations) Request(log string, size int64, now time.Time) Request {
	x.mu.Lock()
	defer x.mu.Unlock()
	maps.DeleteFunc(x.byLog, func(_ string, r reservation) bool { return !r.replacing() && now.After(r.expires) })

	// A log that is itself an incomplete replacement needs the size of the log before it.
	earlier, had := x.byLog[log]
	r := Request{Bytes: max(size, earlier.bytes), table: x, log: log, others: maps.Clone(x.byLog)}
	if had && earlier.replacing() {
		r.displaced = &earlier
	}
	delete(r.others, log)

	x.put(log, reservation{bytes: r.Bytes, expires: now.Add(reservationLifetime)})
	return r
}

// Request is a reservation that has yet to be compared with the free space.
type Request struct {
	// Bytes is the space that the replacement needs.
	Bytes int64

	table *Reservations
	log   string
	// others has the reservations of the other logs at the time of the request.
	others map[string]reservation
	// displaced is the replacing reservation that the log had before the request, or nil.
	displaced *reservation
}

// Replacements returns the other logs that are receiving their records again. Decide needs their sizes.
func (r Request) Replacements() (logs []string) {
	for log, other := range r.others {
		if other.replacing() {
			logs = append(logs, log)
		}
	}
	return logs
}

// Decide reports whether the available bytes hold the request beside the outstanding bytes, which the other reservations
// still need. sizes has the current size of each of the Replacements. After a refusal the log has no reservation, unless
// it had a replacing one.
func (r Request) Decide(sizes map[string]int64, available int64) (outstanding int64, granted bool) {
	for log, other := range r.others {
		if other.replacing() {
			other.bytes = max(other.bytes-sizes[log], 0)
		}
		outstanding += other.bytes
	}
	if r.Bytes+outstanding <= available {
		return outstanding, true
	}

	r.table.Release(r.log)
	if r.displaced != nil {
		r.table.StartReplacement(r.log, r.displaced.bytes)
	}
	return outstanding, false
}

// StartReplacement records that a log of the given size is set aside, and that a new log of that name is to receive its
// records again. It needs no earlier Request, and does not lower a reservation.
func (x *Reservations) StartReplacement(log string, size int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.put(log, reservation{bytes: max(size, x.byLog[log].bytes)})
}

// ReplacementComplete ends the reservation of a log that has received all its records. A tentative reservation stays,
// because it is for the log's own replacement.
func (x *Reservations) ReplacementComplete(log string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.byLog[log].replacing() {
		delete(x.byLog, log)
	}
}

// Release ends a log's reservation, if it has one.
func (x *Reservations) Release(log string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.byLog, log)
}

// put sets a log's reservation. The caller holds mu.
func (x *Reservations) put(log string, r reservation) {
	if x.byLog == nil {
		x.byLog = map[string]reservation{}
	}
	x.byLog[log] = r
}
