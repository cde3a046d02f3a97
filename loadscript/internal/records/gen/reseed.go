package gen

import "math/rand/v2"

// reseeded makes random generators a function of a number, so that they yield the same value for it in any flow and on
// any worker.
type reseeded struct {
	seed    uint64
	sources []*rand.PCG
}

// to prepares the generators for the value that belongs to n.
func (r *reseeded) to(n uint64) {
	for i, source := range r.sources {
		source.Seed(splitMix(r.seed+uint64(i)), splitMix(n^r.seed))
	}
}

// splitMix is the output function of SplitMix64, a bijection that makes adjacent numbers unrelated.
func splitMix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
