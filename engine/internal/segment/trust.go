package segment

import "sync/atomic"

// trust is a bitmap of the units that this process has verified or written, which need no verification while they stay
// in the page cache. It is safe for concurrent use. A missing bit costs a redundant check, while a wrong bit serves
// unverified data, so bits are cleared when in doubt.
type trust struct {
	chunks [trustChunks]atomic.Pointer[[chunkWords]atomic.Uint32] // nil: no bit is set
}

const (
	chunkWords  = 64
	chunkBits   = 32 * chunkWords
	trustChunks = (MaxBytes/blockSize + chunkBits) / chunkBits
)

func (t *trust) has(u int) bool {
	c := t.chunks[u/chunkBits].Load()
	return c != nil && c[u/32%chunkWords].Load()&(1<<(u%32)) != 0
}

// all reports whether every unit in [u, end) is trusted.
func (t *trust) all(u, end int) bool {
	for ; u < end; u++ {
		if !t.has(u) {
			return false
		}
	}
	return true
}

func (t *trust) set(u, end int) {
	for ; u < end; u++ {
		at := &t.chunks[u/chunkBits]
		c := at.Load()
		if c == nil {
			at.CompareAndSwap(nil, new([chunkWords]atomic.Uint32))
			c = at.Load()
		}
		c[u/32%chunkWords].Or(1 << (u % 32))
	}
}

func (t *trust) unset(u, end int) {
	for ; u < min(end, trustChunks*chunkBits); u++ {
		if c := t.chunks[u/chunkBits].Load(); c != nil {
			c[u/32%chunkWords].And(^uint32(1 << (u % 32)))
		}
	}
}
