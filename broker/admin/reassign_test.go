package admin

import (
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/placement"
)

// TestElectKnowsTopics checks that an unknown topic is an error rather than a no-op.
func TestElectKnowsTopics(t *testing.T) {
	t.Parallel()
	_, c := fake(t, "t")
	for _, unclean := range []bool{false, true} {
		if done, err := c.ElectLeaders(t.Context(), unclean, "t", "typo"); err == nil || !strings.Contains(err.Error(), "typo") {
			t.Errorf("%+v, %v", done, err)
		}
	}
}

func TestScheduleStartsBatches(t *testing.T) {
	t.Parallel()
	moves := func(n int, receivers ...int32) []move {
		return slices.Repeat([]move{{bytes: 10, receivers: receivers}}, n)
	}
	s := schedule{waiting: slices.Concat(moves(50, 4), moves(5, 5), moves(30))}
	for _, step := range []struct {
		name      string
		completed int
		room      map[int32]int64
		want      int
	}{
		{"each broker gets a batch, and moves that copy nothing do not wait", 0, nil, placement.MovesPerBroker + 5 + 30},
		{"nothing has completed", 0, nil, 0},
		{"some have", 3, nil, 3},
		{"the replicas being copied need the room", 10, map[int32]int64{4: 105}, 0},
		{"there is room for two more", 0, map[int32]int64{4: 125}, 2},
	} {
		s.active = s.active[step.completed:]
		if got := len(s.next(step.room)); got != step.want {
			t.Errorf("%s: %d moves start, want %d", step.name, got, step.want)
		}
	}
}

func TestKeepAvailable(t *testing.T) {
	t.Parallel()
	var said string
	p := &plan{
		how:     ReassignOptions{Held: func(why string) { said = why }},
		brokers: []placement.Broker{{ID: 1}, {ID: 2}, {ID: 3, Down: true}},
		parts: []placement.Partition{
			{Topic: "stays", Before: []int32{1, 3}, Replicas: []int32{1, 3}},
			{Topic: "leaves", Before: []int32{1, 3}, Replicas: []int32{1, 2}},
		},
	}
	p.keepAvailable()
	if len(p.parts) != 1 || p.parts[0].Topic != "leaves" || !strings.Contains(said, "stays-0") {
		t.Errorf("kept %+v, and said %q", p.parts, said)
	}
}

func TestOtherFilesOnADisk(t *testing.T) {
	t.Parallel()
	r := brokerReport{diskReport: diskReport{used: 10 << 20, sizes: map[partitionKey]int64{{"t", 0}: 3 << 20}}}
	if got := r.forPlanner(Node{}).Other; got != 6<<20 { // the replica has 1 MiB preallocated
		t.Errorf("other files take %d bytes", got)
	}
}
