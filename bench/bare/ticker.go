package bare

import (
	"encoding/binary"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Ticker wakes one goroutine on an absolute schedule, using a timerfd in the runtime's poller. Go's own timers can fire
// a millisecond late in an idle process, which would dominate a latency benchmark.
type Ticker struct {
	f     *os.File
	begin time.Time
}

// NewTicker starts a schedule with one tick per period. The first is due one period from now.
func NewTicker(period time.Duration) (*Ticker, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("timerfd_create: %w", err)
	}
	t := &Ticker{f: os.NewFile(uintptr(fd), "timerfd")}
	spec := unix.ItimerSpec{Interval: unix.NsecToTimespec(int64(period)), Value: unix.NsecToTimespec(int64(period))}
	t.begin = time.Now()
	if err := unix.TimerfdSettime(fd, 0, &spec, nil); err != nil {
		_ = t.f.Close() // report the first error
		return nil, fmt.Errorf("timerfd_settime: %w", err)
	}
	return t, nil
}

// Begin returns the start of the schedule. Tick n, counted from 1, is due n periods later.
func (t *Ticker) Begin() time.Time { return t.begin }

// Wait blocks until the next tick and returns the number of ticks since the last call: more than one if the caller is
// late.
func (t *Ticker) Wait() (due int, err error) {
	var b [8]byte
	if _, err := t.f.Read(b[:]); err != nil {
		return 0, err
	}
	return int(binary.NativeEndian.Uint64(b[:])), nil
}

// Close stops the ticker.
func (t *Ticker) Close() error { return t.f.Close() }
