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
	if observe(20, time.Second); begin(group, now) != writeOnce {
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
	if m.Configure(Limits{Throughput: 150e6, IOPS: 1000}); begin(group, now) != 150_000 {
		t.Errorf("it is %d bytes with configured limits", begin(group, now))
	}
}
