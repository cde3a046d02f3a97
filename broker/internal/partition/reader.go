package partition

import (
	"sync"

	"github.com/streambus/streambus/engine/batch"
)

// Reader waits for more to read, in as many partitions as it likes. C gets a token when one of them has more.
type Reader struct {
	C chan struct{}

	mu   sync.Mutex
	more []*Partition // of a follower's
}

// NewReader makes a Reader.
func NewReader() *Reader { return &Reader{C: make(chan struct{}, 1)} }

// Wake gives C a token.
func (r *Reader) Wake() {
	select {
	case r.C <- struct{}{}:
	default:
	}
}

// feed notes a partition that has more, and wakes the Reader.
func (r *Reader) feed(p *Partition) {
	r.mu.Lock()
	r.more = append(r.more, p)
	r.mu.Unlock()
	r.Wake()
}

// More takes up to n of the partitions that have more for a follower, in the order in which they had.
func (r *Reader) More(n int) []*Partition {
	r.mu.Lock()
	defer r.mu.Unlock()
	n = min(n, len(r.more))
	out := r.more[:n:n]
	r.more = r.more[n:]
	return out
}

// readers wait for an end to pass their offsets.
type readers map[*Reader]batch.Offset

// take gives those that can go on, once.
func (rs readers) take(end batch.Offset) []*Reader {
	var out []*Reader
	for r, from := range rs {
		if from < end {
			out = append(out, r)
			delete(rs, r)
		}
	}
	return out
}

// never is an end that all wait for in vain.
const never batch.Offset = 1 << 62

// NoMore is the offset for a Reader that waits for no records, only for a change of the role or the end of the partition.
const NoMore = never - 1
