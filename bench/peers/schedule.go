package main

import (
	"time"

	"github.com/streambus/streambus/bench/bare"
)

// schedule yields the scheduled times of an open loop. A late caller gets the missed ones immediately.
type schedule struct {
	ticker       *bare.Ticker
	period       time.Duration
	taken, ticks int
}

func newSchedule(period time.Duration) (*schedule, error) {
	t, err := bare.NewTicker(period)
	return &schedule{ticker: t, period: period}, err
}

// next waits for the next scheduled time and returns it.
func (s *schedule) next() (time.Time, error) {
	if s.taken == s.ticks {
		n, err := s.ticker.Wait()
		if err != nil {
			return time.Time{}, err
		}
		s.ticks += n
	}
	s.taken++
	return s.ticker.Begin().Add(time.Duration(s.taken) * s.period), nil
}

func (s *schedule) close() { _ = s.ticker.Close() } // read-only
