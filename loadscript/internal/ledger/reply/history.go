package reply

// An application that restarts or falls behind replies long after the timeout, so the matcher keeps a history.
const (
	// MaxHistory is how many requests stay known after their timeout.
	MaxHistory = 500_000
	// maxContent limits the bytes that requests which no longer await a reply keep for the checks of further ones.
	maxContent = 64 << 20
)

// fifo is a queue of requests, oldest first.
type fifo []*Tracked

func (q *fifo) pop() *Tracked {
	r := (*q)[0]
	(*q)[0], *q = nil, (*q)[1:]
	return r
}

// history decides which requests and contents to evict. They have separate limits, so that large requests do not
// shorten the time for which a duplicate is recognized.
type history struct {
	maxRequests, maxBytes int

	requests, contents fifo
	bytes              int
}

// add keeps a request whose timeout has passed. It returns the request that this evicts, or nil.
func (h *history) add(r *Tracked) *Tracked {
	h.requests = append(h.requests, r)
	if len(h.requests) <= h.maxRequests {
		return nil
	}
	return h.requests.pop()
}

// keepContent takes over the saved parts of a request, and evicts the oldest ones beyond the limit.
func (h *history) keepContent(r *Tracked) {
	// The overhead bounds the length of the queue.
	const overhead = 64
	if r.saved == "" {
		return
	}
	h.contents = append(h.contents, r)
	h.bytes += len(r.saved) + overhead
	for h.bytes > h.maxBytes {
		oldest := h.contents.pop()
		h.bytes -= len(oldest.saved) + overhead
		oldest.saved, oldest.contentEvicted = "", true
	}
}
