package listen

import "sync/atomic"

// scratch bounds the buffers that only make sending faster: copies of small spans, large pieces for TLS, and the spare
// capacity of pooled buffers. A client that does not read keeps them, so they are counted. Without them a response
// takes more system calls, and never waits.
type scratch struct {
	size int64
	used atomic.Int64
}

// freeScratch is the size up to which a buffer is not counted.
const freeScratch = 16 << 10

// borrow takes n bytes until the end of this send, if they are free.
func (s *sender) borrow(n int) bool {
	if n <= freeScratch || s.scratch == nil {
		return true
	}
	used := s.scratch.used.Add(int64(n))
	if used > s.scratch.size {
		s.scratch.used.Add(-int64(n))
		return false
	}
	s.borrowed += int64(n)
	return true
}

// repay returns all borrowed bytes.
func (s *sender) repay() {
	if s.borrowed > 0 {
		s.scratch.used.Add(-s.borrowed)
		s.borrowed = 0
	}
}
