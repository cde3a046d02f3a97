package pace

import (
	"math"
	"time"
)

// schedule decides when each task may do its next piece. It is pure: times are durations since the engine's start.
type schedule struct {
	load     float64       // bytes appended per second, as of appended; a moving average
	placed   float64       // the part of load that needs no write-back
	appended time.Duration // when the last append was noted
	tasks    [Tasks]struct {
		limit   int64         // bytes per second, as configured; 0: the rate follows the load
		backlog int64         // bytes of work that is queued
		last    time.Duration // when the last piece was due
	}
}

// note adds appended bytes to the load.
func (s *schedule) note(bytes int64, now time.Duration) {
	left := s.left(now)
	s.load, s.placed, s.appended = left*s.load+float64(bytes)/loadWindow.Seconds(), left*s.placed, now
}

// left returns how much of the moving averages remains.
func (s *schedule) left(now time.Duration) float64 {
	return math.Exp(-float64(now-s.appended) / float64(loadWindow))
}

func (s *schedule) loadAt(now time.Duration) float64 { return s.load * s.left(now) }

// rate returns a task's bytes per second. It is infinite if no client would gain from waiting, or the task is urgent.
func (s *schedule) rate(t Task, now time.Duration, urgent bool) float64 {
	switch limit := s.tasks[t].limit; {
	case limit > 0:
		return float64(limit)
	case urgent, s.load == 0, now-s.appended >= idleAfter:
		return math.Inf(1)
	}
	load := s.load
	if t == WriteBack {
		load -= s.placed
	}
	return max(rates[t].floor, rates[t].ofLoad*load*s.left(now), float64(s.tasks[t].backlog)/backlogTime.Seconds())
}

// turn returns how many of n bytes one goroutine may wait for before the others of its task get their turn. Under a low
// limit, a large compaction would otherwise hold up a small one for minutes, and miss a change of the limit.
func (s *schedule) turn(t Task, n int64) int64 {
	if limit := s.tasks[t].limit; limit > 0 && rates[t].shared {
		return min(n, max(limit/int64(time.Second/recheck), 1))
	}
	return n
}

// admit returns 0 if a piece of n bytes may start now, and otherwise how long to wait before asking again. A task that
// has fallen behind gets no credit beyond the timer's slack, so a stall is not followed by a burst.
func (s *schedule) admit(t Task, n int64, now time.Duration, urgent bool) (wait time.Duration) {
	x := &s.tasks[t]
	left := float64(n)/s.rate(t, now, urgent)*float64(time.Second) - float64(now-x.last)
	if left > float64(slack) {
		longest := recheck
		if x.limit > 0 { // neither the load nor the urgency matters
			longest = time.Hour
		}
		return time.Duration(min(left, float64(longest)))
	}
	x.last = now + time.Duration(max(left, -float64(slack)))
	return 0
}
