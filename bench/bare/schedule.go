//go:build linux

package bare

import (
	"encoding/binary"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Schedule yields the scheduled times of an open loop to one goroutine. A late caller gets the missed ones immediately.
// It uses a timerfd in the runtime's poller. Go's own timers can fire a millisecond late in an idle process, which would
// dominate a latency benchmark.
type Schedule struct {
	timer        *os.File
	begin        time.Time
	period       time.Duration
	taken, ticks int
}

// NewSchedule starts a schedule whose first time is one period from now.
func NewSchedule(period time.Duration) (*Schedule, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("timerfd_create: %w", err)
	}
	s := &Schedule{timer: os.NewFile(uintptr(fd), "timerfd"), period: period}
	spec := unix.ItimerSpec{Interval: unix.NsecToTimespec(int64(period)), Value: unix.NsecToTimespec(int64(period))}
	s.begin = time.Now()
	if err := unix.TimerfdSettime(fd, 0, &spec, nil); err != nil {
		s.Close()
		return nil, fmt.Errorf("timerfd_settime: %w", err)
	}
	return s, nil
}

// Next waits for the next scheduled time and returns it.
func (s *Schedule) Next() (time.Time, error) {
	if !s.Behind() {
		var expirations [8]byte
		if _, err := s.timer.Read(expirations[:]); err != nil {
			return time.Time{}, err
		}
		s.ticks += int(binary.NativeEndian.Uint64(expirations[:]))
	}
	s.taken++
	return s.Due(s.taken - 1), nil
}

// Due returns the i-th scheduled time, from 0. It is safe to call while another goroutine calls Next.
func (s *Schedule) Due(i int) time.Time { return s.begin.Add(time.Duration(i+1) * s.period) }

// Behind reports whether Next has a missed time to return.
func (s *Schedule) Behind() bool { return s.taken < s.ticks }

// Close releases the timer.
func (s *Schedule) Close() { _ = s.timer.Close() } // read-only
