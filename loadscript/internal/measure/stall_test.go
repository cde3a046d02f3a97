package measure

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestStallTracker(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	show := func(q *StallTracker) string {
		var text []string
		for _, s := range q.Stalls() {
			text = append(text, fmt.Sprintf("%d-%d", s.BeginNs/1e6, s.EndNs/1e6))
		}
		return fmt.Sprintf("%s longest %d", strings.Join(text, " "), q.Longest()/ms)
	}
	for name, c := range map[string]struct {
		then func(q *StallTracker)
		want string
	}{
		"everyday": {func(q *StallTracker) {
			for i := time.Duration(1); i < 50; i++ {
				q.Acked(i*10*ms, i*10*ms+15*ms)
			}
		}, " longest 15"},
		"idle time is not a stall": {func(q *StallTracker) {
			q.Acked(10*ms, 12*ms)
			q.Acked(5000*ms, 5003*ms)
		}, " longest 3"},
		"records waited": {func(q *StallTracker) {
			q.Acked(10*ms, 12*ms)
			q.Acked(20*ms, 1500*ms)
			q.Acked(30*ms, 1501*ms)
			q.Acked(2000*ms, 2300*ms)
		}, "20-1500 2000-2300 longest 1480"},
		"a record that was given up had waited": {func(q *StallTracker) {
			q.Acked(10*ms, 12*ms)
			q.Abandoned(40 * ms)
			q.Abandoned(30 * ms)
			q.Acked(900*ms, 1000*ms)
			q.Acked(1010*ms, 1011*ms)
		}, "30-1000 longest 970"},
		"until the end": {func(q *StallTracker) {
			q.Acked(10*ms, 12*ms)
			q.Abandoned(40 * ms)
			q.Close(3000 * ms)
			q.Close(4000 * ms)
		}, "40-3000 longest 2960"},
	} {
		var q StallTracker
		c.then(&q)
		if got := show(&q); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
	// A partition that stalls repeatedly keeps its longest stalls, in time order.
	var q StallTracker
	at := time.Duration(0)
	for i := range time.Duration(10_000) {
		gap := 100*ms + i%1000*ms
		q.Acked(at, at+gap)
		at += gap
	}
	list := q.Stalls()
	long := 0
	for i, s := range list {
		if i > 0 && s.BeginNs < list[i-1].EndNs {
			t.Fatal("stalls out of order")
		}
		if s.EndNs-s.BeginNs >= int64(1090*ms) {
			long++
		}
	}
	if len(list) > 2*maxStalls || long < 60 || q.Longest() != 1099*ms {
		t.Errorf("%d kept, %d of them among the longest hundred, the longest %v", len(list), long, q.Longest())
	}
}

func TestOngoingStall(t *testing.T) {
	t.Parallel()
	const s = time.Second
	for name, c := range map[string]struct {
		then  func(q *StallTracker)
		since time.Duration // 0: no stall
	}{
		"unanswered":          {func(q *StallTracker) { q.Await(3 * s) }, 2 * s},
		"answered":            {func(q *StallTracker) { q.Acked(2*s, 3*s); q.Done() }, 0},
		"one of two answered": {func(q *StallTracker) { q.Await(3 * s); q.Acked(2*s, 4*s); q.Done() }, 4 * s},
		"after idle time":     {func(q *StallTracker) { q.Acked(2*s, 3*s); q.Done(); q.Await(8 * s) }, 8 * s},
		"abandoned":           {func(q *StallTracker) { q.Abandoned(2 * s); q.Done(); q.Await(8 * s) }, 2 * s},
		"rejected":            {func(q *StallTracker) { q.Await(9 * s); q.Rejected(10 * s); q.Done() }, 0},
	} {
		var q StallTracker
		q.Await(2 * s)
		c.then(&q)
		var since time.Duration
		for _, stall := range q.Ongoing(10 * s) {
			since = time.Duration(stall.BeginNs)
		}
		if since != c.since {
			t.Errorf("%s: stalled since %v, want %v", name, since, c.since)
		}
	}
}
