package volume

import (
	"sync"

	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/lock"
)

// Use is the purpose for which disk space is taken. Each use must leave a part of the reserve to the uses after it,
// so that clients cannot take the space that the engine needs in order to free space:
//
//	Records ▶ reserve ─ Internal ▶ 1/2 ─ Reclaim ▶ 1/4 ─ Settings ▶ 1/8 ─ Metadata ▶ 1/16 ─ Checkpoint ▶ 0
type Use int

// The uses of disk space, in the order in which they are refused.
const (
	Records    Use = iota // ordinary logs, and commit-log files beyond the minimum
	Internal              // logs that clients fill, but that should outlast a full disk, such as committed offsets
	Reclaim               // compaction, and the rolls and seals that it and retention depend on
	Settings              // metadata that clients add, such as ACLs and retention settings
	Metadata              // the log that stores those settings, and records deletions
	Checkpoint            // checkpoints, and the empty segment that replaces all others; never refused
)

// MinAllocation is the smallest preallocation for a log, in bytes.
const MinAllocation = 256 << 10

// floor returns the free bytes that a use must leave.
func (v *Volume) floor(u Use) int64 {
	r := v.o.Reserve
	return [...]int64{Records: r, Internal: r / 2, Reclaim: r / 4, Settings: r / 8, Metadata: r / 16, Checkpoint: 0}[u]
}

// claims counts the bytes of allocations in progress, which the file system's free space does not show yet.
type claims struct {
	mu      lock.Mutex
	changed sync.Cond // signaled when ended grows
	// begun and ended are running totals of the bytes claimed and released.
	begun, ended int64
}

// CheckSpace fails if n more bytes would leave less free space than the use must leave. Concurrent callers do not
// see each other, so it suits small writes. Large ones call Claim. Errors: ErrFull, those of Classify.
func (v *Volume) CheckSpace(n int64, u Use) error {
	release, err := v.Claim(n, u)
	if err == nil {
		release()
	}
	return err
}

// Claim is CheckSpace for an allocation. Other callers count its bytes as taken until the caller has allocated them
// and calls release. They may wait for that call, so the caller must do nothing slow before it.
func (v *Volume) Claim(n int64, u Use) (release func(), err error) {
	release, free, err := v.claim(n, u)
	switch {
	case err != nil:
		return nil, v.Classify(err)
	case release == nil:
		v.shortages.needed.Store(n)
		return nil, v.recordShortage(fault.ErrFull,
			"%s has %d MiB free, of which %d MiB are kept in reserve; free some space or lower the reserve", v.o.Dir,
			free>>20, v.floor(u)>>20)
	}
	return release, nil
}

// TryClaim is Claim for space that the caller can do without, so a refusal is no shortage.
func (v *Volume) TryClaim(n int64, u Use) (release func(), ok bool) {
	release, _, _ = v.claim(n, u)
	return release, release != nil
}

// claim implements Claim and TryClaim. It returns a nil release if the free space does not suffice.
func (v *Volume) claim(n int64, u Use) (release func(), free int64, err error) {
	floor, c := v.floor(u), &v.claims
	if floor == 0 {
		return func() {}, 0, nil
	}
	for {
		// Read the total before the free space. A claim that ends in between then counts twice, which is safe.
		ended := c.endedSoFar()
		free, err = v.o.FS.Free(v.o.Dir)
		if err != nil || free-n < floor {
			return nil, free, err
		}
		if c.begin(n, free-floor, ended) {
			return func() { c.end(n) }, free, nil
		}
	}
}

func (c *claims) endedSoFar() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ended
}

// begin claims n of the available bytes, and reports whether it did. The caller measured available when the total of
// released bytes was ended, so every claim beyond that total may still reduce it. If the rest is too small, begin
// waits until a claim has been released, and the caller must measure again.
func (c *claims) begin(n, available, ended int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.begun-ended+n <= available {
		c.begun += n
		return true
	}
	for c.ended == ended {
		c.changed.Wait()
	}
	return false
}

func (c *claims) end(n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended += n
	c.changed.Broadcast()
}
