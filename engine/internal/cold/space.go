package cold

import "slices"

// space lists the free ranges of an arena in order. No two of them are adjacent.
type space []region

type region struct{ at, size int }

// take allocates the lowest range that fits, so that a light load touches few pages.
func (s *space) take(size int) (r region, ok bool) {
	i := slices.IndexFunc(*s, func(r region) bool { return r.size >= size })
	if i < 0 {
		return r, false
	}
	free := &(*s)[i]
	r = region{free.at, size}
	*free = region{free.at + size, free.size - size}
	if free.size == 0 {
		*s = slices.Delete(*s, i, i+1)
	}
	return r, true
}

// give frees a range, and merges it with its free neighbours.
func (s *space) give(r region) {
	from, _ := slices.BinarySearchFunc(*s, r.at, func(x region, at int) int { return x.at - at })
	to := from
	if to < len(*s) && (*s)[to].at == r.at+r.size {
		r.size += (*s)[to].size
		to++
	}
	if from > 0 && (*s)[from-1].at+(*s)[from-1].size == r.at {
		from--
		r = region{(*s)[from].at, (*s)[from].size + r.size}
	}
	*s = slices.Replace(*s, from, to, r)
}
