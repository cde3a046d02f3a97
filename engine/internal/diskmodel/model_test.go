package diskmodel

import (
	"testing"
	"time"
)

// Package commit tests the plans against a simulated volume.

func TestTheThresholdFollowsTheCostOfASync(t *testing.T) {
	const group, perByte, writeOnce = 4 << 20, 2 * time.Nanosecond, 256 << 10
	m, now := New(writeOnce), time.Unix(0, 0)
	observe := func(portions int, took time.Duration) {
		m.Observe(Group{Began: now.Add(-took), Ended: now, Bytes: group, Portions: portions})
	}
	begin := func(bytes int64, at time.Time) int64 {
		m.plan.interval = longestInterval
		others, _ := m.Thresholds(bytes, at)
		return others.Begin
	}
	observe(20, time.Second)
	if begin(group, now) != writeOnce {
		t.Error("it estimates without the cost of a byte")
	}
	observe(0, group*perByte)
	for _, perPortion := range []time.Duration{100 * time.Microsecond, 8 * time.Millisecond, 0, 300 * time.Microsecond} {
		for range 10 * averaged {
			observe(20, group*perByte+20*perPortion)
		}
		want := min(max(float64(perPortion/perByte)/secondWrite, writeOnce/8), writeOnce)
		if got := float64(begin(group, now)); got < want*0.99 || got > want*1.01 {
			t.Errorf("at %v for each portion it is %.0f bytes, want %.0f", perPortion, got, want)
		}
	}
	if light, later := begin(group/4, now), begin(group, now.Add(time.Minute)); light != writeOnce || later != writeOnce/8 {
		t.Errorf("it is %d bytes for a light group, and %d a minute later", light, later)
	}
	m.Configure(Limits{Throughput: 150e6, IOPS: 1000})
	if begin(group, now) != 150_000 {
		t.Errorf("it is %d bytes with configured limits", begin(group, now))
	}
}

func TestWhatIsABacklog(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		bytes                int64
		took, fastest, cycle time.Duration
		want                 bool
	}{
		"producers that wait": {2 << 20, 10 * ms, ms, 0, true},
		"few bytes":           {1 << 10, 10 * ms, ms, 0, false},
		"a short wait":        {2 << 20, 5 * ms, ms, 0, false},
		"a high latency":      {2 << 20, 10 * ms, 5 * ms, 0, false},
		"the wait for a turn": {2 << 20, 10 * ms, ms, 10 * ms, false},
	} {
		m := Model{fastest: c.fastest, plan: plan{cycle: c.cycle}}
		if u := m.usageOf(Group{Ended: time.Time{}.Add(c.took), Bytes: c.bytes}); u.behind > 0 != c.want {
			t.Errorf("%s: %+v", name, u)
		}
	}
}

func TestAStreakLowersTheThresholdForAWhile(t *testing.T) {
	var s Streak
	least, now := Threshold{Begin: 100, Continued: 20}, time.Unix(0, 0)
	got := [...]bool{s.Places(least, 100, false, now), s.Places(least, 20, true, now), s.Places(least, 20, false, now),
		s.Places(least, 20, true, now.Add(continuedTime))}
	if want := [...]bool{true, true, false, false}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestHowAnEstimateIsApplied(t *testing.T) {
	now := time.Unix(0, 0)
	// after returns a model whose first window has asked for the given throughput, on 20 logs.
	after := func(e estimate, asked int64) *Model {
		m := New(256 << 10)
		m.estimate, m.estimate.left = e, time.Minute
		for i := range 400 {
			m.plan.add(uint64(i%20), 100e3)
		}
		m.window = usage{took: window, bytes: lagsAt(asked, asked).bytes}
		m.endWindow(now)
		return m
	}
	slow := estimate{ceiling: 140e6, throughput: 125e6}
	m := after(slow, 128e6)
	if m.Interval() == 0 {
		t.Error("the load that had the backlog gets no plan in its first window")
	}
	if after(slow, 120e6).Interval() > 0 {
		t.Error("a lighter load gets a plan (M2)")
	}
	slow.margin = 25e6
	if m.Once(15) || !after(slow, 128e6).Once(15) {
		t.Error("a margin does not make more logs take turns")
	}
	if m.plan.leastPortion > 0 || after(estimate{ceiling: 1e9, throughput: 1e9}, 1e9).plan.leastPortion == 0 {
		t.Error("only a fast disk must require large portions")
	}
	m.Observe(Group{Began: now.Add(time.Minute), Ended: now.Add(time.Minute)})
	if m.Interval() > 0 {
		t.Error("the plan outlasts a pause of the load")
	}
}

func TestOnlyADiskThatSeeksHasItsIOPSMeasured(t *testing.T) {
	const group, perByte = 4 << 20, 8 * time.Nanosecond
	for perPortion, seeks := range map[time.Duration]bool{time.Millisecond: false, 8 * time.Millisecond: true} {
		m, now := New(256<<10), time.Unix(0, 0)
		m.Configure(Limits{Throughput: 125e6})
		m.syncCost.observe(Group{Began: now.Add(-group * perByte), Ended: now, Bytes: group})
		for range 10 * averaged {
			m.syncCost.observe(Group{Began: now.Add(-group*perByte - 20*perPortion), Ended: now, Bytes: group, Portions: 20})
		}
		if iops := m.limits(now).IOPS; iops < 3000 != seeks {
			t.Errorf("at %v for each portion, it assumes %d IOPS", perPortion, iops)
		}
	}
}

func TestWithoutAPlanSmallPortionsStayInTheFrame(t *testing.T) {
	m := New(256 << 10)
	m.Configure(cloud)
	if others, _ := m.Thresholds(HeavyGroup, time.Time{}); others.Begin != 128<<10 {
		t.Errorf("a heavy group places portions from %d bytes on", others.Begin)
	}
}

func TestWhichDisksAreLocal(t *testing.T) {
	for name, c := range map[string]struct {
		flush  time.Duration
		speed  float64
		limits Limits
		want   bool
	}{
		"a server's SSD":          {flush: 100 * time.Microsecond, speed: 700e6, want: true},
		"a laptop's SSD":          {flush: 2 * time.Millisecond, speed: 1500e6, want: true},
		"a throttled SSD":         {flush: 100 * time.Microsecond, speed: 125e6},
		"a provisioned volume":    {flush: time.Millisecond, speed: 1000e6},
		"a volume with its limit": {flush: 100 * time.Microsecond, speed: 2000e6, limits: Limits{Throughput: 2000e6}},
	} {
		m, began := New(256<<10), time.Unix(0, 0)
		m.Configure(c.limits)
		m.Observe(Group{Began: began, Ended: began.Add(c.flush), Bytes: 100})
		if got := m.Local(c.speed); got != c.want {
			t.Errorf("%s: Local is %t", name, got)
		}
	}
}

func TestAnAbsorbedBurstStartsNoPlanAndPlacesLittle(t *testing.T) {
	for _, absorbed := range []bool{false, true} {
		m, now := New(256<<10), time.Unix(0, 0)
		for range 60 { // 100 MB/s with a long queue
			for log := range uint64(200) {
				m.Add(log, 16_000)
			}
			m.Observe(Group{Began: now, Ended: now.Add(32 * time.Millisecond), Bytes: 3.2e6, Queued: 30e6, Absorbed: absorbed})
			now = now.Add(32 * time.Millisecond)
		}
		others, _ := m.Thresholds(3.2e6, now)
		if m.Interval() == 0 != absorbed || m.Status().Estimated == absorbed || others.Begin > 256<<10 != absorbed {
			t.Errorf("absorbed %t: the status is %+v, and portions are placed from %d bytes", absorbed, m.Status(), others.Begin)
		}
	}
}
