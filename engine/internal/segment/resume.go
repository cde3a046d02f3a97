package segment

import (
	"slices"
	"sort"

	"github.com/streambus/streambus/engine/batch"
)

// Resume copies the index of the batches below pos, a batch boundary, from an active segment of the same file into a
// newly opened one. Size is then slightly less than pos, and Scan reads the few remaining headers. Neither segment may
// be appended to meanwhile. Errors: as for Walk.
func (s *Segment) Resume(from *Segment, pos int64) error {
	from.mustBeActive(from.Path, "resume from")
	all := from.prefixes.groups

	// Resume at the last group that begins below pos. Empty groups share the position of the next one, so first is
	// the first group with that position.
	last := sort.Search(len(all), func(i int) bool { return int64(all[i].pos) >= pos }) - 1
	if last < 0 {
		return nil
	}
	at := all[last]
	first := sort.Search(last, func(i int) bool { return all[i].pos >= at.pos })

	// The truncated index lacks the newest timestamp of some ranges, so read their headers again.
	x, ranges := from.heap.Until(int64(at.pos))
	for _, r := range ranges {
		err := s.Walk(r[0], int64(at.pos), func(p int64, h batch.Batch, _ int64) bool {
			if p < r[1] {
				x.ObserveTime(h, p)
			}
			return p < r[1]
		})
		if err != nil {
			return err
		}
	}

	s.heap = x
	s.prefixes = prefixes{groups: slices.Clone(all[:first]), sum: at.before}
	s.size = int64(at.pos)
	s.next = s.Base + batch.Offset(at.base)
	return nil
}
