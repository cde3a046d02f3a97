package cold

import "slices"

// space is the free ranges of an arena, in order, with a gap between any two.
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
	if *free = (region{free.at + size, free.size - size}); free.size == 0 {
		*s = slices.Delete(*s, i, i+1)
	}
	return r, true
}

// give frees a range.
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
