package pace

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestTimerHeapPopsTheEarliest(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var heap timerHeap
	var times []time.Duration
	for i := 0; i < 2000 || len(times) > 0; i++ {
		if len(times) == 0 || (i < 2000 && rng.IntN(3) > 0) {
			due := time.Duration(rng.IntN(500))
			heap.push(timer{due, &Entity{planned: due}})
			times = append(times, due)
			continue
		}
		slices.Sort(times)
		if got := heap.pop().planned; got != times[0] {
			t.Fatalf("popped %d, want %d", got, times[0])
		}
		times = times[1:]
	}
}
