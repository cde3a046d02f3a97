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
	if !s.behind() {
		n, err := s.ticker.Wait()
		if err != nil {
			return time.Time{}, err
		}
		s.ticks += n
	}
	s.taken++
	return s.due(s.taken - 1), nil
}

// due returns the i-th scheduled time, from 0. It is safe to call while another goroutine calls next.
func (s *schedule) due(i int) time.Time { return s.ticker.Begin().Add(time.Duration(i+1) * s.period) }

// behind reports whether next has a missed time to return.
func (s *schedule) behind() bool { return s.taken < s.ticks }

func (s *schedule) close() { _ = s.ticker.Close() } // read-only
