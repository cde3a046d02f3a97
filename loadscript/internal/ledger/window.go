package ledger

import "sync"

// pageLen is the number of offsets in a page of fingerprints (16 KiB).
const pageLen = 4096

// window holds a fingerprint of the record at each of a partition's newest offsets (L6).
type window struct {
	mu        sync.Mutex
	pages     map[int64]*[pageLen]uint32 // by offset / pageLen; mu guards this and the fields below
	limit     int                        // pages kept
	lowest    int64                      // pages below this one are evicted
	highest   int64
	unchecked int64 // offsets that were too old to check
}

// fingerprint never returns 0, which marks an empty entry.
func fingerprint(producer uint32, seq int64) uint32 {
	x := uint64(seq)*0x9e3779b97f4a7c15 ^ (uint64(producer)+1)*0xd6e8feb86659fd93
	x ^= x >> 32
	x *= 0xd6e8feb86659fd93
	return uint32(x>>32) | 1
}

// check records the fingerprint at the offset. It returns false if the offset holds a different one.
func (w *window) check(offset int64, fp uint32) bool {
	page := offset / pageLen
	w.mu.Lock()
	defer w.mu.Unlock()
	if page < w.lowest {
		w.unchecked++
		return true
	}
	p := w.pages[page]
	if p == nil {
		p = new([pageLen]uint32)
		w.pages[page] = p
		w.highest = max(w.highest, page)
		for len(w.pages) > w.limit {
			w.evict()
		}
		if page < w.lowest {
			return true
		}
	}
	at := offset % pageLen
	if p[at] == 0 {
		p[at] = fp
		return true
	}
	return p[at] == fp
}

// last counts how many of a producer's sequences hi-1, hi-2 and so on, up to n, are at descending offsets in [from,
// end).
func (w *window) last(producer uint32, hi, n, from, end int64) (found int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var page *[pageLen]uint32
	fp := fingerprint(producer, hi-1)
	for off := end - 1; off >= from && found < n; off-- {
		if off == end-1 || off%pageLen == pageLen-1 {
			page = w.pages[off/pageLen]
		}
		if page == nil {
			off -= off % pageLen
		} else if page[off%pageLen] == fp {
			found++
			fp = fingerprint(producer, hi-1-found)
		}
	}
	return found
}

// since returns the lowest offset that has not been evicted.
func (w *window) since() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lowest * pageLen
}

// evict drops the lowest page. Caller holds mu.
func (w *window) evict() {
	low := w.highest
	for page := range w.pages {
		low = min(low, page)
	}
	delete(w.pages, low)
	w.lowest = low + 1
}

// find searches for a fingerprint. It is slow and serves only a verdict's examples.
func (w *window) find(fp uint32) (offset int64, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for page, p := range w.pages {
		for i, have := range p {
			if have == fp {
				return page*pageLen + int64(i), true
			}
		}
	}
	return 0, false
}
