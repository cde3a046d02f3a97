package ledger

import (
	"cmp"
	"slices"
	"sort"
)

// span is a run of consecutive sequences [lo, hi) with the offsets of its first and last. Its offsets either ascend
// within one incarnation of the topic or are all unknown.
type span struct {
	lo, hi       int64
	offLo, offHi int64
}

// spans is a set of sequences, stored as sorted, disjoint runs. The offsets at the ends of each run show whether
// offsets ascend with sequences, in any order of insertion. Most insertions extend the last run.
type spans struct {
	runs  []span
	dense bool // each run must also have contiguous offsets
}

// follows reports whether consecutive sequences at offsets a and b belong in one run.
func (s *spans) follows(a, b int64) bool {
	if a < 0 || b < 0 {
		return a < 0 && b < 0
	}
	return a < b && a/IncarnationStride == b/IncarnationStride && (!s.dense || a+1 == b)
}

// insert adds sequence seq at offset off. added is false if it was already present, and ordered is false if off is not
// between the offsets of its neighbors.
func (s *spans) insert(seq, off int64) (added, ordered bool) {
	n := len(s.runs)
	if n > 0 && s.runs[n-1].hi == seq && s.follows(s.runs[n-1].offHi, off) { // the common case
		last := &s.runs[n-1]
		last.hi, last.offHi = seq+1, off
		return true, true
	}
	i := sort.Search(n, func(i int) bool { return s.runs[i].hi > seq }) // first run that ends after seq
	if i < n && s.runs[i].lo <= seq {
		return false, true
	}
	ordered = (i == 0 || s.runs[i-1].offHi < off) && (i == n || off < s.runs[i].offLo)
	below := i > 0 && s.runs[i-1].hi == seq && s.follows(s.runs[i-1].offHi, off)
	above := i < n && s.runs[i].lo == seq+1 && s.follows(off, s.runs[i].offLo)
	switch {
	case below && above:
		s.runs[i-1].hi, s.runs[i-1].offHi = s.runs[i].hi, s.runs[i].offHi
		s.runs = append(s.runs[:i], s.runs[i+1:]...)
	case below:
		s.runs[i-1].hi, s.runs[i-1].offHi = seq+1, off
	case above:
		s.runs[i].lo, s.runs[i].offLo = seq, off
	default:
		s.runs = append(s.runs, span{})
		copy(s.runs[i+1:], s.runs[i:])
		s.runs[i] = span{seq, seq + 1, off, off}
	}
	return true, ordered
}

// find returns the run that holds seq.
func (s *spans) find(seq int64) (span, bool) {
	i := sort.Search(len(s.runs), func(i int) bool { return s.runs[i].hi > seq })
	if i == len(s.runs) || s.runs[i].lo > seq {
		return span{}, false
	}
	return s.runs[i], true
}

// has reports whether seq is in the set.
func (s *spans) has(seq int64) bool {
	_, ok := s.find(seq)
	return ok
}

// end returns the sequence after the highest one, or 0.
func (s *spans) end() int64 {
	if n := len(s.runs); n > 0 {
		return s.runs[n-1].hi
	}
	return 0
}

// around returns the runs next to seq, which is not in the set; a missing one has lo == hi.
func (s *spans) around(seq int64) (below, above span) {
	i := sort.Search(len(s.runs), func(i int) bool { return s.runs[i].hi > seq })
	if i > 0 {
		below = s.runs[i-1]
	}
	if i < len(s.runs) {
		above = s.runs[i]
	}
	return below, above
}

// count is the number of sequences in the set.
func (s *spans) count() int64 {
	var n int64
	for _, r := range s.runs {
		n += r.hi - r.lo
	}
	return n
}

// offsetOf returns the offset of a sequence in the run, if it is at either end or the offsets are contiguous.
func (r span) offsetOf(seq int64) (off int64, known bool) {
	switch {
	case seq == r.lo:
		return r.offLo, true
	case seq == r.hi-1:
		return r.offHi, true
	case r.offHi-r.offLo == r.hi-1-r.lo:
		return r.offLo + seq - r.lo, true
	}
	return 0, false
}

// minus calls fn for every maximal run [lo, hi) that is in s and not in t.
func (s *spans) minus(t *spans, fn func(lo, hi int64)) {
	j := 0
	for _, r := range s.runs {
		lo := r.lo
		for j < len(t.runs) && t.runs[j].hi <= lo {
			j++
		}
		for k := j; k < len(t.runs) && t.runs[k].lo < r.hi; k++ {
			if t.runs[k].lo > lo {
				fn(lo, t.runs[k].lo)
			}
			lo = max(lo, t.runs[k].hi)
		}
		if lo < r.hi {
			fn(lo, r.hi)
		}
	}
}

// both calls fn for every maximal run [lo, hi) that is in s and in t.
func (s *spans) both(t *spans, fn func(lo, hi int64)) {
	i, j := 0, 0
	for i < len(s.runs) && j < len(t.runs) {
		lo, hi := max(s.runs[i].lo, t.runs[j].lo), min(s.runs[i].hi, t.runs[j].hi)
		if lo < hi {
			fn(lo, hi)
		}
		if s.runs[i].hi < t.runs[j].hi {
			i++
		} else {
			j++
		}
	}
}

// unionOf returns the union of the runs. Its offsets are meaningless.
func unionOf(runs []span) *spans {
	slices.SortFunc(runs, func(a, b span) int { return cmp.Compare(a.lo, b.lo) })
	var u spans
	for _, run := range runs {
		if n := len(u.runs); n > 0 && run.lo <= u.runs[n-1].hi {
			u.runs[n-1].hi = max(u.runs[n-1].hi, run.hi)
			continue
		}
		u.runs = append(u.runs, run)
	}
	return &u
}
