package pace

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const piece = 256 << 10

// drive appends load bytes per second for d, while a task with an endless backlog works. It returns the task's bytes in
// each 10 ms.
func drive(s *schedule, task Task, load int64, now *time.Duration, d time.Duration) (done []int64) {
	for end := *now + d; *now < end; *now += time.Millisecond {
		if *now%(10*time.Millisecond) == 0 {
			done = append(done, 0)
		}
		s.note(Appends{Bytes: load / 1000}, *now)
		for s.admit(task, piece, *now, Usual) == 0 {
			done[len(done)-1] += piece
		}
	}
	return done
}

func sum(all []int64) (n int64) {
	for _, x := range all {
		n += x
	}
	return n
}

func TestTasksKeepUpWithAnyLoad(t *testing.T) {
	for task, timesHandled := range map[Task]int64{WriteBack: 1, Seal: 1, Delete: 1, Upload: 3} {
		for _, load := range []int64{1e3, 1e6, 1e8, 3e9} {
			s, now := new(schedule), time.Duration(0)
			drive(s, task, load, &now, 3*time.Second)
			got := sum(drive(s, task, load, &now, time.Second))
			if want := max(rates[task].floor, rates[task].ofLoad*float64(load)); got < timesHandled*load*11/10 || float64(got) > 1.05*want {
				t.Errorf("%s does %d bytes per second beside a load of %d; its rate is %.0f", task, got, load, want)
			}
		}
	}
}

func TestAStallEarnsNoBurst(t *testing.T) {
	s, now := new(schedule), time.Duration(0)
	const load = 1e8
	drive(s, WriteBack, load, &now, 3*time.Second)
	drive(s, Seal, load, &now, 500*time.Millisecond) // write-back does nothing
	for i, n := range drive(s, WriteBack, load, &now, time.Second) {
		if n > load*5/4/100+2*piece {
			t.Fatalf("%d bytes in 10 ms, %d ms after the stall", n, 10*i)
		}
	}
}

// On busy CPUs, a task runs only every few milliseconds.
func TestOnlyABacklogEarnsCredit(t *testing.T) {
	const load, rate = 2e8, 2e8 * 5 / 4
	s, now := new(schedule), time.Duration(0)
	run := func(after time.Duration) (bytes float64) {
		for end := now + after; now < end; now += time.Millisecond {
			s.note(Appends{Bytes: load / 1000}, now)
		}
		for s.admit(WriteBack, piece, now, Usual) == 0 {
			bytes += piece
		}
		return bytes
	}
	drive(s, Seal, load, &now, 3*time.Second)
	s.addBacklog(WriteBack, piece, now)
	if got := run(0); got > 3*piece {
		t.Errorf("a burst of %.0f bytes after an idle time", got)
	}
	var total float64
	for range 125 {
		total += run(8 * time.Millisecond)
	}
	if total < 0.95*rate || total > 1.05*rate {
		t.Errorf("%.0f bytes per second when it runs late, want %.0f", total, rate)
	}
	if got := run(time.Second); got > rate*maxCredit.Seconds()+3*piece {
		t.Errorf("a burst of %.0f bytes after a stall", got)
	}
}

func TestALargeBacklogRaisesTheRate(t *testing.T) {
	s, now := new(schedule), time.Duration(0)
	s.tasks[Delete].backlog = 1e12
	if got := sum(drive(s, Delete, 1e6, &now, time.Second)); got*int64(backlogTime.Seconds()) < 0.99e12 {
		t.Errorf("%d bytes of a terabyte are deleted per second", got)
	}
}

func TestAShareScalesTheRate(t *testing.T) {
	var s schedule
	s.note(Appends{Bytes: 50e6}, 0)
	usual := s.rate(WriteBack, 0, Usual)
	for share, want := range map[Share]float64{{}: 0, {Factor: 0.5}: usual / 2, {Factor: 2, Floor: 1e9}: 2e9, {Floor: 1e9}: 0} {
		if got := s.rate(WriteBack, 0, share); got != want {
			t.Errorf("%+v gives %.0f bytes per second, want %.0f", share, got, want)
		}
	}
}

func TestWhenPacingStops(t *testing.T) {
	for name, c := range map[string]struct {
		after time.Duration
		share Share
		limit int64
		waits bool
	}{
		"under load":            {share: Usual, waits: true},
		"idle":                  {after: idleAfter, share: Usual},
		"without a share":       {waits: true},
		"idle, without a share": {after: idleAfter},
		"urgent":                {share: Urgent},
		"limited and idle":      {after: idleAfter, share: Urgent, limit: 1000, waits: true},
	} {
		var s schedule
		s.tasks[Delete].limit = c.limit
		s.note(Appends{Bytes: 1000}, 0)
		if wait := s.admit(Delete, 1<<40, c.after, c.share); wait > 0 != c.waits || wait > recheck && c.limit == 0 {
			t.Errorf("%s: a wait of %v", name, wait)
		}
	}
}

func TestWaitsEnd(t *testing.T) {
	for _, how := range []string{"urgent", "idle", "canceled", "stopped"} {
		synctest.Test(t, func(t *testing.T) {
			var urgent atomic.Bool
			stopped, canceled, results := make(chan struct{}), make(chan struct{}), make(chan bool, 2)
			p := New(func(Task) Share {
				if urgent.Load() {
					return Urgent
				}
				return Usual
			}, stopped)
			p.Appended(Appends{Bytes: 1000})
			for range 2 { // the second waits for its turn
				go func() { results <- p.Wait(Delete, 1<<40, canceled) }()
			}
			time.Sleep(recheck)
			if len(results) > 0 {
				t.Fatal("a terabyte did not wait")
			}
			switch how {
			case "urgent":
				urgent.Store(true)
			case "idle":
				time.Sleep(idleAfter)
			case "canceled":
				close(canceled)
			case "stopped":
				close(stopped)
			}
			time.Sleep(2 * recheck)
			proceeds := how == "urgent" || how == "idle"
			if len(results) != 2 || <-results != proceeds || <-results != proceeds {
				t.Fatalf("%s: the waits have not returned %t", how, proceeds)
			}
			if got := p.Totals()[Delete]; got.Bytes > 0 != proceeds || got.Urgent > 0 != (how == "urgent") {
				t.Errorf("%s: %+v", how, got)
			}
		})
	}
}

func TestWriteBackIgnoresPlacedBytes(t *testing.T) {
	p := New(func(Task) Share { return Usual }, nil)
	p.Appended(Appends{Bytes: 1e9, Placed: 9e8})
	s := &p.schedule
	writeBack, seal := s.rate(WriteBack, s.appended, Usual)/rates[WriteBack].ofLoad, s.rate(Seal, s.appended, Usual)/rates[Seal].ofLoad
	if share := writeBack / seal; share < 0.099 || share > 0.101 {
		t.Errorf("write-back follows %.3f of the load, want a tenth", share)
	}
}

func TestThePageCacheAbsorbsAnUnsyncedBurst(t *testing.T) {
	const load = 4e8
	for _, c := range []struct {
		synced      int64 // bytes per second beside the load
		least, most float64
	}{{0, 2.5, 3.5}, {1e6, 2.5, 3.5}, {5e7, 0, 0.5}} {
		var s schedule
		var dirty, peak float64
		for now := time.Duration(0); now < 30*time.Second; now += time.Millisecond {
			a := Appends{Bytes: (load + c.synced) / 1000, Unsynced: load / 1000}
			s.note(a, now)
			for dirty += float64(a.Bytes); dirty >= piece && s.admit(WriteBack, piece, now, Usual) == 0; {
				dirty -= piece
			}
			peak = max(peak, dirty)
		}
		if seconds := peak / load; seconds < c.least || seconds > c.most || dirty > 4*piece {
			t.Errorf("beside %d synced bytes per second, %.1f s of the load were dirty, and %.0f bytes remain", c.synced, seconds, dirty)
		}
	}
}
