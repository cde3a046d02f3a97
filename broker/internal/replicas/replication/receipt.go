package replication

import (
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// A receipt tells the leader how far a follower holds the log in memory, so that the leader can commit without that follower's
// flush. It is a field of a fetch (wire.FetchRequestPartition.HeldOffset). A prompt flush makes it needless, so a follower sends
// receipts only while its flushes lag. The delay affects only latency: without a receipt, the leader waits for the flush.

// receiptDelay is how long a response may wait for its flush before the flushes count as lagging. A steady cloud volume takes
// about a millisecond, and a response may have to wait for the flush in progress too.
const receiptDelay = 3 * time.Millisecond

// unflushedResponse is a response that is appended but not acknowledged yet.
type unflushedResponse struct {
	end      batch.Offset // the log's end after it
	appended time.Time
}

// receipts decides when a Core sends receipts.
type receipts struct {
	lagging bool      // the last flush took longer than receiptDelay, or the current one does
	owed    bool      // a replica has appended records that no receipt covers
	oldest  time.Time // when the oldest unflushed response was appended; zero if there is none
}

// noteFlush records how long a response has waited for its flush.
func (x *receipts) noteFlush(r unflushedResponse, now time.Time) {
	x.lagging = now.Sub(r.appended) > receiptDelay
}

// noteUnflushed records a replica's oldest unflushed response.
func (x *receipts) noteUnflushed(r unflushedResponse) {
	if x.oldest.IsZero() || r.appended.Before(x.oldest) {
		x.oldest = r.appended
	}
}

// scheduleReceipts adds the replicas that owe a receipt to the next fetch, if the flushes lag. Otherwise it returns how long it
// takes until they do.
func (c *Core) scheduleReceipts(now time.Time) (wait time.Duration) {
	x := &c.receipts
	if !x.owed || x.oldest.IsZero() {
		return time.Hour
	}
	if left := receiptDelay - now.Sub(x.oldest); left > 0 && !x.lagging {
		return left
	}

	x.lagging, x.owed = true, false
	for _, r := range c.flushing {
		if r.owesReceipt && c.window(r) > 0 {
			c.pending = append(c.pending, r)
		}
	}
	return time.Hour
}

// receiptOf returns the receipt for a fetch from the flushed end, or 0 for none. Only a pipelined replica sends one, because the
// leader has compared its whole log in this epoch (F5, F9).
func (c *Core) receiptOf(r *replica, flushed batch.Offset) batch.Offset {
	if !c.receipts.lagging || c.window(r) == 0 || !r.MayHold() {
		return 0
	}
	r.owesReceipt = false
	if held := r.Receipt(); held > flushed {
		return held
	}
	return 0
}
