package search

import (
	"runtime"
	"time"
)

const (
	paceSlice   = 200 * time.Microsecond // of uninterrupted scanning; a request waits for a processor at most this long
	maxPause    = 5 * time.Millisecond   // a slice that waited for a disk or a bucket used little CPU
	busyPeriod  = 100 * time.Millisecond // how long a broker counts as busy after a request
	paceDivisor = 8                      // a search on a busy broker uses one in this many processors
)

// Pacer keeps a scan from delaying requests. Yielding to other goroutines is not enough on a small machine: the Go
// scheduler polls the network only when a processor is idle, and the kernel favours threads that sleep.
type Pacer struct {
	requests   func() uint64
	processors int

	seen              uint64
	resumed, busyTill time.Time
}

// NewPacer returns the Pacer of one step. requests returns a counter of the requests that have priority.
func NewPacer(requests func() uint64, processors int) *Pacer {
	return &Pacer{requests: requests, processors: processors, seen: requests(), resumed: time.Now()}
}

// Yield is for Scanner.Yield. After each slice of work it sleeps if the broker is busy.
func (p *Pacer) Yield() {
	now := time.Now()
	worked := now.Sub(p.resumed)
	if worked < paceSlice {
		return
	}
	if n := p.requests(); n != p.seen {
		p.seen, p.busyTill = n, now.Add(busyPeriod)
	}
	if now.Before(p.busyTill) && p.processors < paceDivisor {
		time.Sleep(min(worked*paceDivisor/time.Duration(p.processors)-worked, maxPause))
	} else {
		runtime.Gosched()
	}
	p.resumed = time.Now()
}
