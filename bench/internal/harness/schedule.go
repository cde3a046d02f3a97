package harness

import (
	"time"

	"github.com/streambus/streambus/bench/bare"
)

// Schedule yields the scheduled times of an open loop. A late caller gets the missed ones immediately.
type Schedule struct {
	ticker       *bare.Ticker
	period       time.Duration
	taken, ticks int
}

// NewSchedule starts a schedule whose first time is one period from now.
func NewSchedule(period time.Duration) (*Schedule, error) {
	t, err := bare.NewTicker(period)
	return &Schedule{ticker: t, period: period}, err
}

// Next waits for the next scheduled time and returns it.
func (s *Schedule) Next() (time.Time, error) {
	if !s.Behind() {
		n, err := s.ticker.Wait()
		if err != nil {
			return time.Time{}, err
		}
		s.ticks += n
	}
	s.taken++
	return s.Due(s.taken - 1), nil
}

// Due returns the i-th scheduled time, from 0. It is safe to call while another goroutine calls Next.
func (s *Schedule) Due(i int) time.Time { return s.ticker.Begin().Add(time.Duration(i+1) * s.period) }

// Behind reports whether Next has a missed time to return.
func (s *Schedule) Behind() bool { return s.taken < s.ticks }

// Close releases the timer.
func (s *Schedule) Close() { _ = s.ticker.Close() } // read-only
