package index

import (
	"slices"
	"sort"
)

// Until returns the index as it was when the segment had pos bytes, except for the largest timestamp, whose history is
// not kept. To restore it, the caller must call ObserveTime for each batch in the returned byte ranges [lo, hi).
func (x *Heap) Until(pos int64) (was Heap, ranges [][2]int64) {
	was = NewHeap(x.base, x.interval)
	was.n = sort.Search(x.n, func(i int) bool { return int64(x.at(i).pos) >= pos })
	was.chunks = slices.Clone(x.chunks[:(was.n+chunkEntries-1)/chunkEntries])
	if last := len(was.chunks) - 1; last >= 0 {
		own := *was.chunks[last] // copied, because it will be modified
		was.chunks[last] = &own
	}
	was.indexed = was.floor(was.n)
	if x.newest.Pos < pos {
		was.newest, was.newestLast = x.newest, x.newestLast
		return was, nil
	}
	// A chunk records the largest timestamp up to its first entry. The newest batch is therefore after the last chunk's
	// first entry, or where that timestamp was first reached.
	lo := int64(0)
	if k := len(was.chunks) - 1; k >= 0 {
		lo = int64(was.chunks[k].entries[0].pos)
		first := sort.Search(k, func(i int) bool { return was.chunks[i].newest >= was.chunks[k].newest })
		from := int64(0)
		if first > 0 {
			from = int64(was.chunks[first-1].entries[0].pos)
		}
		if to := int64(was.chunks[first].entries[0].pos) + 1; to > from { // including the entry's own batch
			ranges = append(ranges, [2]int64{from, to})
		}
	}
	return was, append(ranges, [2]int64{lo, pos})
}
