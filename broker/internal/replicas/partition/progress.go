package partition

import (
	"slices"

	"github.com/streambus/streambus/engine/batch"
)

// Progress is a leader's send position for one follower, on one connection and in one leader epoch (Raft: next index
// and inflights). It only decides what to send. What the follower has acknowledged is in Core.
type Progress struct {
	next     batch.Offset
	window   int // bytes
	inflight []inflight
	bytes    int // the sum of the sizes in inflight
}

// inflight is an unacknowledged response.
type inflight struct {
	from  batch.Offset
	bytes int
}

// Ack takes a follower's window, and its fetch offset or receipt. With a window, the send position stays ahead of the fetch offset.
// Without one it returns to the fetch offset, and one response follows: that is how a follower starts, how it recovers
// from an error.
func (p *Progress) Ack(offset batch.Offset, window int) {
	p.window = window
	if window <= 0 {
		p.next = offset
		p.inflight, p.bytes = p.inflight[:0], 0
		return
	}

	// A response counts as acknowledged once the follower is past its start. Its end may lie in a compacted range,
	// which no fetch offset reaches.
	n := 0
	for ; n < len(p.inflight) && p.inflight[n].from < offset; n++ {
		p.bytes -= p.inflight[n].bytes
	}
	p.next = max(p.next, offset)
	p.inflight = slices.Delete(p.inflight, 0, n)
}

// Next is the offset at which the next response starts.
func (p *Progress) Next() batch.Offset { return p.next }

// Paused reports that the window is full. One response is always allowed, whatever its size.
func (p *Progress) Paused() bool { return len(p.inflight) > 0 && p.bytes >= p.window }

// Sent records a response with the records from Next up to next.
func (p *Progress) Sent(next batch.Offset, bytes int) {
	p.inflight = append(p.inflight, inflight{p.next, bytes})
	p.next = next
	p.bytes += bytes
}

// Continuity is the follower's side of Progress. It detects a response that does not continue the follower's log,
// because an earlier one was dropped. Offsets alone cannot show that, since compaction leaves gaps between batches.
type Continuity struct {
	covered batch.Offset // the log holds every record that the leader has below this offset
}

// Continues reports whether a response that starts at from may be appended to a log that ends at end.
func (c *Continuity) Continues(from, end batch.Offset) bool { return from <= max(end, c.covered) }

// Appended records that the log took a whole response that covers the leader's log up to next.
func (c *Continuity) Appended(next batch.Offset) { c.covered = max(c.covered, next) }
