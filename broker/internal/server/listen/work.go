package listen

import (
	"sync/atomic"
	"syscall"
	"time"
)

// Work sums the time that the broker works for a connection outside Session.Serve: for TLS, system calls and building
// responses. Waiting for the client is not work. It is safe for concurrent use, and a nil Work counts nothing.
type Work struct{ nanos atomic.Int64 }

// maxMeasurement caps one measurement. A longer one has mostly waited for a stalled disk or for a processor, which must
// not count against the client's quota.
const maxMeasurement = 100 * time.Millisecond

var epoch = time.Now()

// Now reads the clock of Work.Since, which is cheaper than time.Now.
func Now() time.Duration { return time.Since(epoch) }

// Since adds the time since begin.
func (w *Work) Since(begin time.Duration) { w.Add(Now() - begin) }

// Add adds d.
func (w *Work) Add(d time.Duration) {
	if w != nil && d > 0 {
		w.nanos.Add(int64(min(d, maxMeasurement)))
	}
}

// Take returns the sum and resets it.
func (w *Work) Take() time.Duration {
	if w == nil {
		return 0
	}
	return time.Duration(w.nanos.Swap(0))
}

// timedSocket adds the time in the callbacks of a bare socket to a Work. The waits for the client lie between them.
type timedSocket struct {
	syscall.RawConn
	reads, writes timedCallback
}

// timedCallback is kept for all calls, so that they allocate nothing.
type timedCallback struct{ inner, outer func(uintptr) bool }

func newTimedSocket(raw syscall.RawConn, w *Work) *timedSocket {
	s := &timedSocket{RawConn: raw}
	for _, c := range []*timedCallback{&s.reads, &s.writes} {
		c.outer = func(fd uintptr) bool {
			begin := Now()
			done := c.inner(fd)
			w.Since(begin)
			return done
		}
	}
	return s
}

func (s *timedSocket) Read(f func(uintptr) bool) error {
	s.reads.inner = f
	return s.RawConn.Read(s.reads.outer)
}

func (s *timedSocket) Write(f func(uintptr) bool) error {
	s.writes.inner = f
	err := s.RawConn.Write(s.writes.outer)
	s.writes.inner = nil // it may refer to a response
	return err
}

// workClock is a clock that stops while one direction of a TLS connection waits for the client.
type workClock struct{ waited atomic.Int64 }

func (c *workClock) now() time.Duration { return Now() - time.Duration(c.waited.Load()) }

// skip removes the time since begin from the clock, less the duration except.
func (c *workClock) skip(begin, except time.Duration) {
	c.waited.Add(int64(max(Now()-begin-except, 0)))
}

// unblockedWrite is how much of a write beneath TLS counts as work. Package net does not tell when it waits.
const unblockedWrite = 100 * time.Microsecond
