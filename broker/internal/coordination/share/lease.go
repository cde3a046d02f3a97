package share

import (
	"context"
	"time"
)

// Lease is how long a leader may deliver after it sent an Open or a Save that succeeded. A paused or cut-off leader does
// not know that it has a successor, but its Saves fail from the successor's Open on, and the successor waits for one
// lease after that, unless it learns sooner that the old leader has stepped down or exited. So their deliveries never
// overlap (S3).
//
// Acknowledgements renew the lease, so a busy queue never waits for it. On a quiet one, a fetch waits for one Save. A
// longer lease would make that rarer, and the failover from a silent leader slower.
const Lease = 250 * time.Millisecond

// renewLease returns nil while p has a lease, and otherwise a Save that is yet to be sent. The caller holds mu.
func (p *sharePartition) renewLease() *Commit {
	if lease := p.m.o.Lease; lease == 0 || time.Since(p.confirmed) < lease {
		return nil
	}
	return p.forceCommit()
}

// awaitLease reports whether the fetch may acquire after renewLease. The Save proves that this broker still was the
// leader after the fetch had found its records, even if it takes longer than a lease. The wait ignores the fetch's
// deadline, or a client that never waits would get nothing from a quiet queue.
func (f *fetch) awaitLease(ctx context.Context, renewal *Commit) bool {
	if renewal == nil {
		return true
	}
	if f.acquired { // the records of another partition should not wait
		return false
	}
	if f.renewBy.IsZero() {
		f.renewBy = time.Now().Add(SaveTimeout)
	}
	return renewal.Wait(ctx, f.renewBy) == nil
}

// outlastLease waits until no earlier leader delivers: none is left, or its lease has ended, even if its clock is a
// tenth slower. It reports whether p still exists.
func (p *sharePartition) outlastLease() bool {
	lease := p.m.o.Lease
	return lease == 0 || p.sleep(lease+lease/10, p.m.o.Succeeded())
}
