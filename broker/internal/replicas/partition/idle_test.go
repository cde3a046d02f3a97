package partition

import (
	"slices"
	"testing"
	"time"
)

// TestIdleTimeIsNotLag checks that only the time for which a follower lacks a record counts as its lag.
func TestIdleTimeIsNotLag(t *testing.T) {
	const lag = 10 * time.Second
	wake := noon.Add(time.Hour)
	tick := func(d time.Duration) Event { return Tick{wake.Add(d), eligible} }
	cases := []struct {
		name   string
		events []Event
		want   []int32 // the ISR that the last event proposes; no earlier event may propose one
	}{
		{"first write", []Event{tick(-time.Second), Appended{6}, tick(0)}, nil},
		{"first write after the leader missed its ticks", []Event{Appended{6}, tick(0)}, nil},
		{"partly acknowledged burst", []Event{Appended{6}, Appended{7}, fetched(1, 2, 1, 6, eligible, wake), tick(0), tick(lag)}, nil},
		{"partly acknowledged burst, after a tick", []Event{Appended{7}, tick(0), fetched(1, 2, 1, 6, eligible, wake), tick(lag)}, nil},
		{"only the full follower leaves", []Event{
			Appended{6}, Fetched{Epoch: 1, Broker: 3, BrokerEpoch: 1, End: 5, Full: true, Eligible: eligible, Now: wake},
		}, []int32{1, 2}},
		{"a follower that never acknowledges the write leaves", []Event{
			Appended{6}, tick(0), fetched(1, 2, 1, 6, eligible, wake), tick(lag), tick(lag + time.Second),
		}, []int32{1, 2}},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			core := Core{Lag: lag}
			core.Step(RoleChanged{Role: leaderOfThree(1, 1, 1, 2, 3), End: 5, Flushed: 5, Now: noon})
			core.Step(fetched(1, 2, 1, 5, eligible, noon))
			core.Step(fetched(1, 3, 1, 5, eligible, noon))
			var got []int32
			for i, e := range c.events {
				if got != nil {
					t.Fatalf("event %d proposed ISR %v", i-1, got)
				}
				got = core.Step(e).ProposeISR
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("proposed ISR %v, want %v", got, c.want)
			}
			want := NotRemoved
			if last, ok := c.events[len(c.events)-1].(Fetched); ok && last.Full {
				want = Exhausted
			} else if c.want != nil {
				want = Lagging
			}
			if why := core.followers[3].removal; why != want {
				t.Errorf("reason for removing broker 3 is %d, want %d", why, want)
			}
		})
	}
}
