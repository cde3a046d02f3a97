package steady

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

const day, year = 24 * time.Hour, 365 * 24 * time.Hour

// machine has a wall clock and a Clock.
type machine struct {
	*Clock
	now    time.Time
	uptime time.Duration
}

func newMachine(maxJump time.Duration) *machine {
	m := &machine{now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
	m.Clock = New(m.reading(), maxJump)
	return m
}

func (m *machine) reading() Reading { return Reading{m.now, m.uptime} }

// advance lets time pass, then moves the wall clock. It returns the steady time's offset from the wall clock.
func (m *machine) advance(passes, jump time.Duration) (off time.Duration) {
	m.now, m.uptime = m.now.Add(passes+jump), m.uptime+passes
	return m.Read(m.reading()).Steady.Sub(m.now)
}

// restart is advance for a new process, which knows only the saved state.
func (m *machine) restart(gap time.Duration) (off time.Duration) {
	state, _ := m.State(m.reading())
	saved, _ := ParseState(state.Encode())
	m.now, m.uptime = m.now.Add(gap), 0
	m.Clock = New(m.reading(), m.jumps.maxJump)
	m.Resume(m.reading(), saved)
	return m.advance(0, 0)
}

func TestSteadyClock(t *testing.T) {
	m := newMachine(5 * time.Second)
	for _, x := range []struct {
		name               string
		passes, jump, want time.Duration
		restart            bool
	}{
		{name: "a small adjustment", passes: time.Minute, jump: 4 * time.Second},
		{name: "a small adjustment back", passes: time.Minute, jump: -4 * time.Second},
		{name: "a quick restart", restart: true, jump: 4 * time.Second},
		{name: "a slower one", restart: true, jump: 30 * time.Second, want: -30 * time.Second},
		{name: "its wait has not ended", passes: 29 * time.Minute, want: -30 * time.Second},
		{name: "its wait has ended", passes: time.Minute},

		{name: "a start ten years ahead", restart: true, jump: 10 * year, want: -10 * year},
		{name: "less than a day later", passes: 23 * time.Hour, want: -10 * year},
		{name: "a restart does not end the wait", restart: true, want: -10 * year},
		{name: "a second jump", passes: time.Minute, jump: 30 * time.Minute, want: -10*year - 30*time.Minute},
		{name: "counts toward the first one's wait", passes: 30 * time.Minute, want: -30 * time.Minute},
		{name: "but not toward its own", passes: 23 * time.Hour, want: -30 * time.Minute},
		{name: "and is accepted", passes: time.Hour},

		{name: "a start a year ahead", restart: true, jump: year + time.Minute, want: -year - time.Minute},
		{name: "the correction leaves the downtime", passes: time.Minute, jump: -year, want: -time.Minute},
		{name: "a new jump does not inherit the wait", passes: 30 * time.Minute, jump: year, want: -year},
		{name: "only the downtime is accepted", passes: 23 * time.Hour, want: -year},
		{name: "the clock returns", passes: time.Minute, jump: -year},

		{name: "a start a year behind", restart: true, jump: -year},
		{name: "its correction needs no wait", passes: time.Hour, jump: year},
		{name: "a jump back", passes: time.Minute, jump: -3 * time.Hour},
		{name: "is accepted after a day", passes: day},
		{name: "so that undoing it is a jump", passes: time.Minute, jump: 3 * time.Hour, want: -3 * time.Hour},
	} {
		var got time.Duration
		if x.restart {
			got = m.restart(x.jump)
		} else {
			got = m.advance(x.passes, x.jump)
		}
		if got != x.want {
			t.Fatalf("%s: offset %v, want %v", x.name, got, x.want)
		}
	}
}

func TestSteadyClockIsConfirmed(t *testing.T) {
	m := newMachine(5 * time.Second)
	m.restart(3 * day)
	for _, x := range []struct{ other, want time.Duration }{{-year, -3 * day}, {-day, -day}, {0, 0}} {
		m.Confirm(m.reading(), m.now.Add(x.other))
		if got := m.advance(time.Second, 0); got != x.want {
			t.Errorf("with another clock at %v: offset %v, want %v", x.other, got, x.want)
		}
	}
	for hour := range 50 { // this clock is behind, and is not accepted while the others contradict it
		m.Confirm(m.reading(), m.now.Add(year))
		m.advance(0, 0)
		m.advance(time.Hour, 0)
		if m.jumps.wall.Sub(m.now) != year {
			t.Fatalf("after %d hours, the time is %v ahead of a clock that is a year behind", hour, m.jumps.wall.Sub(m.now))
		}
	}
	if got := m.advance(time.Second, year); got != 0 {
		t.Errorf("after its correction: offset %v", got)
	}
}

// A machine that runs for part of each day counts its downtime a day later.
func TestSteadyClockKeepsUpWithRestarts(t *testing.T) {
	for _, runs := range []time.Duration{time.Minute, 2 * time.Hour, 8 * time.Hour} {
		m := newMachine(5 * time.Second)
		for n := range 100 {
			m.restart(day - runs)
			if off := m.advance(runs, 0); off != runs-day {
				t.Fatalf("running for %v a day, after %d days: offset %v", runs, n, off)
			}
		}
	}
}

// Whatever the restarts, and however often a clock is wrong and corrected, it keeps the true time until a wait can have ended.
func TestSteadyClockKeepsTheTrueTime(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newMachine(5 * time.Second)
		truth := m.now
		set := func(wrong time.Duration) {
			if jump := truth.Add(wrong).Sub(m.now); rapid.Bool().Draw(t, "restart") {
				m.restart(jump)
			} else {
				m.advance(0, jump)
			}
		}
		for range 10 {
			wrong := rapid.SampledFrom([]time.Duration{time.Hour, -time.Hour, 2 * day, -2 * day, year, -year}).Draw(t, "wrong")
			for range rapid.IntRange(1, 23).Draw(t, "hours") {
				set(wrong)
				m.advance(time.Hour, 0)
				truth = truth.Add(time.Hour)
				if got := m.jumps.wall; !got.Equal(truth) {
					t.Fatalf("the time is %v, want %v", got, truth)
				}
			}
			set(0)
		}
	})
}
