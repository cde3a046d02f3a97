package search

import (
	"cmp"
	"slices"
)

// merge interleaves the parts' records by timestamp, keeping each part's order, and returns the first n. It removes the
// other records from their parts and rewinds those parts, so that the next step finds them again (S1). If ordered is
// set, it also stops at a record whose timestamp another part has yet to reach (S5).
func merge(parts []*Part, n int, backward, ordered bool) (merged []Record) {
	parts = slices.DeleteFunc(slices.Clone(parts), func(p *Part) bool { return len(p.Records) == 0 && !ordered })
	taken := make([]int, len(parts))
merging:
	for len(merged) < n {
		best := -1
		for i, p := range parts {
			if taken[i] < len(p.Records) &&
				(best < 0 || precedes(p.Records[taken[i]].Time, parts[best].Records[taken[best]].Time, backward)) {
				best = i
			}
		}
		if best < 0 {
			break
		}
		next := parts[best].Records[taken[best]]
		for i, p := range parts {
			open := ordered && taken[i] == len(p.Records) && p.Err == "" && !p.Rest.Done()
			if open && next.Time > 0 && compareReached(p.Time, next.Time, backward) < 0 {
				break merging
			}
		}
		merged = append(merged, next)
		taken[best]++
	}
	for i, p := range parts {
		if taken[i] < len(p.Records) {
			p.rewind(taken[i], backward)
		}
	}
	return merged
}

// precedes reports whether a scan reaches timestamp a before b.
func precedes(a, b int64, backward bool) bool { return backward && a > b || !backward && a < b }

// compareReached orders the timestamps that scans have reached. A scan that has reached none is furthest behind.
func compareReached(a, b int64, backward bool) int {
	if backward && a > 0 && b > 0 {
		a, b = b, a
	}
	return cmp.Compare(a, b)
}

// rewind keeps the first n records, and returns the offsets from the next one on to the remaining range.
func (p *Part) rewind(n int, backward bool) {
	next := p.Records[n]
	p.Records, p.Time, p.rewound = slices.Delete(p.Records, n, len(p.Records)), next.Time, true
	if backward {
		p.Rest.To = next.Offset + 1
	} else {
		p.Rest.From = next.Offset
	}
	p.Skipped = slices.DeleteFunc(p.Skipped, func(r Range) bool { return r.From >= p.Rest.From && r.To <= p.Rest.To })
}
