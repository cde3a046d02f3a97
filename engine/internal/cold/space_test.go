package cold

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSpaceNeverOverlapsAndCoalesces(t *testing.T) {
	const size = 200
	rng, free := rand.New(rand.NewPCG(1, 1)), space{{0, size}}
	var held []region
	for range 5000 {
		if i := rng.IntN(len(held) + 8); i < len(held) {
			free.give(held[i])
			held = slices.Delete(held, i, i+1)
		} else if r, ok := free.take(1 + rng.IntN(40)); ok {
			if r.at+r.size > size || slices.ContainsFunc(held, func(x region) bool { return x.at < r.at+r.size && r.at < x.at+x.size }) {
				t.Fatalf("%v is outside the arena, or overlaps one of %v", r, held)
			}
			held = append(held, r)
		}
	}
	for _, r := range held {
		free.give(r)
	}
	if !slices.Equal(free, space{{0, size}}) {
		t.Errorf("free at the end: %v", free)
	}
}
