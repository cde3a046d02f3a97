package segment

import (
	"sync"
	"time"
)

// trustFor is how long a unit needs no verification after this process has written or verified it, if it is in the page
// cache. That spares the readers at the end of a log, and consecutive reads that share a unit. Being cached is no proof
// for longer: the page may have been evicted, and reloaded from the disk by any program.
const trustFor = 100 * time.Millisecond

// trust remembers the units that were written or verified last. It is safe for concurrent use. A forgotten unit costs a
// redundant check, while a wrong one serves unverified data, so it forgets when in doubt.
type trust struct {
	mu     sync.Mutex
	runs   trustedRuns
	newest int   // index into runs
	direct int64 // where the last batch that bypassed the page cache ends
}

// trustedRuns are ranges of units, each with the time when its first unit expires.
type trustedRuns [8]struct {
	u, end int32
	until  time.Duration // after trustEpoch
}

var trustEpoch = time.Now()

// current returns the runs that have not expired.
func (t *trust) current() trustedRuns {
	now := time.Since(trustEpoch)
	t.mu.Lock()
	runs := t.runs
	t.mu.Unlock()
	for i := range runs {
		if left := runs[i].until - now; left <= 0 || left > trustFor {
			runs[i].end = runs[i].u
		}
	}
	return runs
}

func (runs *trustedRuns) has(u int) bool {
	for i := range runs {
		if int(runs[i].u) <= u && u < int(runs[i].end) {
			return true
		}
	}
	return false
}

// set trusts units [u, end). It extends a run that they continue, if that expires only a little earlier.
func (t *trust) set(u, end int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.setLocked(u, end)
}

// setLast is like set, for units that ended the segment when it had the given size. If a direct write has extended
// the last unit since, that unit has unverified bytes, and setLast leaves it out.
func (t *trust) setLast(u, end int, size int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.direct > size {
		end--
	}
	t.setLocked(u, end)
}

func (t *trust) setLocked(u, end int) {
	until := time.Since(trustEpoch) + trustFor
	r := &t.runs[t.newest]
	if lost := until - r.until; int(r.end) != u || r.u == r.end || lost < 0 || lost >= trustFor/4 {
		t.newest = (t.newest + 1) % len(t.runs)
		r = &t.runs[t.newest]
		r.u, r.until = int32(u), until
	}
	r.end = int32(end)
}

// extendedDirectly forgets unit u, which a direct write has extended to size.
func (t *trust) extendedDirectly(u int, size int64) {
	t.mu.Lock()
	t.direct = size
	t.mu.Unlock()
	t.unset(u, u+1)
}

// unset forgets at least units [u, end).
func (t *trust) unset(u, end int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.runs {
		if r := &t.runs[i]; int(r.u) < u {
			r.end = min(r.end, int32(u))
		} else {
			r.u = min(max(r.u, int32(end)), r.end)
		}
	}
}
