package incident

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/streambus/streambus/loadscript/internal/report"
)

type step func(*State)

var orders = Partition{Topic: "orders"}

func broker(id int32, change func(*Broker)) step {
	return func(s *State) {
		b := s.Brokers[id]
		change(&b)
		s.Brokers[id] = b
	}
}

func responds(id int32, yes bool) step { return broker(id, func(b *Broker) { b.Responds = yes }) }
func unlisted(id int32) step {
	return broker(id, func(b *Broker) { b.Listed, b.Responds = false, false })
}
func reconnects(id int32) step { return broker(id, func(b *Broker) { b.Disconnects++ }) }

func led(leader, epoch int32, isr ...int32) step {
	return func(s *State) {
		s.Partitions[orders] = Replicas{leader, epoch, s.Partitions[orders].Assigned, isr}
	}
}

func assigned(ids ...int32) step {
	return func(s *State) {
		r := s.Partitions[orders]
		r.Assigned = ids
		s.Partitions[orders] = r
	}
}

// play polls three brokers every second for 100 s, applying the steps of each second, and returns the incidents.
func play(steps map[int][]step) (lines []string) {
	s := State{Brokers: map[int32]Broker{}, Partitions: map[Partition]Replicas{orders: {1, 0, []int32{1, 2, 3}, []int32{1, 2, 3}}}}
	for id := int32(1); id <= 3; id++ {
		s.Brokers[id] = Broker{Addr: fmt.Sprint("b", id), Listed: true, Responds: true}
	}
	var tracker Tracker
	latest := map[int64]report.Event{}
	for second := range 100 {
		s = State{time.Duration(second) * time.Second, maps.Clone(s.Brokers), maps.Clone(s.Partitions)}
		for _, step := range steps[second] {
			step(&s)
		}
		for id, b := range s.Brokers {
			if b.Responds {
				b.RespondedAt = s.At
				s.Brokers[id] = b
			}
		}
		for _, e := range tracker.Observe(s) {
			latest[e.TNs] = e
		}
	}
	for _, at := range slices.Sorted(maps.Keys(latest)) {
		e := latest[at]
		lines = append(lines, fmt.Sprintf("%d-%d %s (%s) %s", e.TNs/1e9, e.EndNs/1e9, e.Name, e.Target, e.Detail))
	}
	return lines
}

func TestTracker(t *testing.T) {
	const shrank = "1 partition lost an in-sync replica"
	for name, c := range map[string]struct {
		steps map[int][]step
		want  []string
	}{
		"healthy":                 {},
		"degraded from the start": {steps: map[int][]step{0: {led(1, 0, 1, 2)}, 20: {led(1, 0, 1, 2, 3)}}},
		"a graceful restart, and the return of the leadership": {
			map[int][]step{10: {led(2, 1, 1, 2, 3)}, 11: {responds(1, false), led(2, 1, 2, 3)}, 15: {responds(1, true)},
				17: {led(2, 1, 1, 2, 3)}, 20: {led(1, 2, 1, 2, 3)}},
			[]string{"9-20 broker 1 down (b1) 2 leader elections, " + shrank},
		},
		"a restart between two polls": {map[int][]step{10: {reconnects(2)}}, []string{"9-11 broker 2 disconnected (b2) "}},
		"the next broker stops at once": {
			map[int][]step{10: {responds(2, false)}, 12: {responds(2, true), responds(3, false)}, 14: {responds(3, true)}},
			[]string{"9-12 broker 2 down (b2) ", "11-14 broker 3 down (b3) "},
		},
		"a broker stops again at once": {
			map[int][]step{10: {responds(2, false)}, 12: {responds(2, true)}, 15: {responds(2, false)}, 18: {responds(2, true)}},
			[]string{"9-12 broker 2 down (b2) ", "14-18 broker 2 down (b2) "},
		},
		"the whole cluster is unreachable": {
			map[int][]step{10: {responds(1, false), responds(2, false), responds(3, false)},
				30: {responds(1, true), responds(2, true)}, 33: {responds(3, true)}},
			[]string{"9-33 brokers 1, 2, 3 down (b1, b2, b3) "},
		},
		"a follower falls behind for good": {map[int][]step{10: {led(1, 0, 1, 2)}}, []string{"9-0 broker 3 out of sync (b3) " + shrank}},
		"no leader": {
			map[int][]step{10: {led(-1, 1, 1, 2, 3)}, 20: {led(1, 2, 1, 2, 3)}},
			[]string{"9-20 broker 1 out of sync (b1) 1 leader election, " + shrank},
		},
		"stale metadata repeats no election": {
			map[int][]step{10: {led(2, 1, 1, 2, 3)}, 30: {led(1, 0, 1, 2, 3)}, 31: {led(2, 1, 1, 2, 3)}},
			[]string{"9-10 leader change (orders) 1 leader election"},
		},
		"a reassignment is no incident": {steps: map[int][]step{10: {assigned(1, 2, 3, 4)}, 20: {assigned(1, 2, 4), led(1, 0, 1, 2, 4)}}},
		"a broker is removed": {
			map[int][]step{5: {assigned(1, 2), led(1, 0, 1, 2)}, 10: {unlisted(3)}}, []string{"9-70 broker 3 down (b3) "},
		},
	} {
		if diff := cmp.Diff(c.want, play(c.steps)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
