package pace

import (
	"math"
	"time"
)

// schedule decides when each task may do its next piece. It is pure: times are durations since the engine's start.
type schedule struct {
	load     float64       // bytes appended per second, as of appended; a moving average
	placed   float64       // the part of load that needs no write-back
	unsynced float64       // the part of load that is Appends.Unsynced
	lasting  float64       // like unsynced, but averaged over burstWindow
	appended time.Duration // when the last append was noted
	tasks    [Tasks]struct {
		limit   int64         // bytes per second, as configured; 0: the rate follows the load
		backlog int64         // bytes of work that is queued
		since   time.Duration // when the backlog began
		last    time.Duration // when the last piece was due
	}
}

// note adds appended bytes to the load.
func (s *schedule) note(a Appends, now time.Duration) {
	left := s.left(now, loadWindow)
	s.load = left*s.load + float64(a.Bytes)/loadWindow.Seconds()
	s.placed = left*s.placed + float64(a.Placed)/loadWindow.Seconds()
	s.unsynced = left*s.unsynced + float64(a.Unsynced)/loadWindow.Seconds()
	s.lasting = s.left(now, burstWindow)*s.lasting + float64(a.Unsynced)/burstWindow.Seconds()
	s.appended = now
}

// left returns how much of a moving average with the given time constant remains.
func (s *schedule) left(now, window time.Duration) float64 {
	return math.Exp(-float64(now-s.appended) / float64(window))
}

func (s *schedule) loadAt(now time.Duration) float64 { return s.load * s.left(now, loadWindow) }

// dirtyLoadAt returns the load that write-back follows. Write-back follows unsynced logs slowly, so that the page
// cache absorbs their bursts. Writing such a burst at once would take a quarter of the CPU. But if other logs have a
// load too, write-back follows the burst at once, because their checkpoints and syncs would otherwise have to wait
// for it.
func (s *schedule) dirtyLoadAt(now time.Duration) float64 {
	left := s.left(now, loadWindow)
	unsynced := s.lasting * s.left(now, burstWindow)
	if left*(s.load-s.unsynced) > rates[WriteBack].floor {
		unsynced = max(unsynced, left*s.unsynced)
	}
	return left*(s.load-s.placed-s.unsynced) + unsynced
}

// rate returns a task's bytes per second. It is infinite if no client would gain from waiting, or the task is urgent.
func (s *schedule) rate(t Task, now time.Duration, share Share) float64 {
	switch limit := s.tasks[t].limit; {
	case limit > 0:
		return float64(limit)
	case share.IsUrgent(), s.load == 0, now-s.appended >= idleAfter:
		return math.Inf(1)
	}
	load := s.loadAt(now)
	if t == WriteBack {
		load = s.dirtyLoadAt(now)
	}
	return share.Factor * max(share.Floor, rates[t].floor, rates[t].ofLoad*load, float64(s.tasks[t].backlog)/backlogTime.Seconds())
}

// addBacklog adds n bytes to a task's backlog.
func (s *schedule) addBacklog(t Task, n int64, now time.Duration) {
	x := &s.tasks[t]
	if x.backlog == 0 {
		x.since = now
	}
	x.backlog += n
}

// credit returns how much lost time a task may make up for. Idle time earns no credit, so that a task does not
// resume with a burst. Time with a backlog does earn credit, because on busy CPUs every piece starts late, and the
// task would otherwise fall further and further behind.
func (s *schedule) credit(t Task, now time.Duration) time.Duration {
	if x := &s.tasks[t]; x.backlog > 0 {
		return min(max(now-x.since, slack), maxCredit)
	}
	return slack
}

// turn returns how many of n bytes one goroutine may wait for before the others of its task get their turn. Under a low
// limit, a large compaction would otherwise hold up a small one for minutes, and miss a change of the limit.
func (s *schedule) turn(t Task, n int64) int64 {
	if limit := s.tasks[t].limit; limit > 0 && rates[t].shared {
		return min(n, max(limit/int64(time.Second/recheck), 1))
	}
	return n
}

// admit returns 0 if a piece of n bytes may start now, and otherwise how long to wait before asking again.
func (s *schedule) admit(t Task, n int64, now time.Duration, share Share) (wait time.Duration) {
	x := &s.tasks[t]
	left := float64(n)/max(s.rate(t, now, share), 1)*float64(time.Second) - float64(now-x.last)
	if left > float64(slack) {
		longest := recheck
		// A fixed limit depends on neither the load nor the urgency, so there is no reason to wake early.
		if x.limit > 0 {
			longest = time.Hour
		}
		return time.Duration(min(left, float64(longest)))
	}
	x.last = now + time.Duration(max(left, -float64(s.credit(t, now))))
	return 0
}
