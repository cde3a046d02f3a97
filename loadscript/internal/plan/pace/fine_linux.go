package pace

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Fine is a Wall whose Sleep is accurate to tens of microseconds. A Go timer can be a millisecond late, because the
// runtime's epoll timeout has whole milliseconds (golang/go#44343). Fine waits for a timerfd in the same epoll, so it
// neither blocks a thread nor spins. Only one goroutine may use it, and the caller must Close it.
type Fine struct {
	*Wall
	timer *os.File
	raw   syscall.RawConn
	arm   func(fd uintptr) // sets the timer to spec; bound once, so that Sleep does not allocate
	spec  unix.ItimerSpec
	err   error // set by arm
	count [8]byte
}

// NewFine returns a clock with the same time as wall. It fails if timerfd_create(2) does, as when out of file
// descriptors.
func NewFine(wall *Wall) (*Fine, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("pace: create timerfd: %w", err)
	}
	f := os.NewFile(uintptr(fd), "timerfd") // non-blocking: its reads wait in the runtime's poller
	raw, err := f.SyscallConn()
	if err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("pace: create timerfd: %w", err)
	}
	c := &Fine{Wall: wall, timer: f, raw: raw}
	c.arm = func(fd uintptr) { c.err = unix.TimerfdSettime(int(fd), 0, &c.spec, nil) }
	return c, nil
}

// coarse is the final part of a long sleep that uses the timerfd. It exceeds a Go timer's error on an idle machine.
const coarse = 3 * time.Millisecond

// Sleep implements Clock. It may notice cancellation a few milliseconds late.
func (f *Fine) Sleep(ctx context.Context, d time.Duration) error {
	end := f.Now() + d
	if d > 2*coarse {
		if err := f.Wall.Sleep(ctx, d-coarse); err != nil {
			return err
		}
		d = end - f.Now()
	}
	if d <= 0 {
		return ctx.Err()
	}
	f.spec.Value = unix.NsecToTimespec(int64(d))
	err := f.raw.Control(f.arm)
	if err == nil && f.err == nil {
		_, err = f.timer.Read(f.count[:])
	}
	if err != nil || f.err != nil {
		return f.Wall.Sleep(ctx, d) // not expected: nothing else uses the timerfd
	}
	return ctx.Err()
}

// Close frees the timer.
func (f *Fine) Close() error { return f.timer.Close() }
