package tier

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/tier/format"
)

func TestChunksEvictOnlyManifestsBeyondTheirShare(t *testing.T) {
	const share, size = 4, 1 << 10
	c := &cache{budget: 16 * share * (size + entryBytes), entries: map[key]*entry{}}
	for _, name := range []string{"dropped", "current"} { // dropping frees the share
		for n := range 2 * share {
			c.drop(key{"dropped", n})
		}
		for n := range 2 * share {
			c.insert(key{name, n}, new(format.Manifest), size)
		}
	}
	for n := range 100 * share {
		c.insert(key{"chunk", n}, []byte{}, size)
	}
	for n := range 2 * share {
		if _, known := c.peek(key{"current", n}); known != (n < share) {
			t.Errorf("manifest %d is cached: %v", n, known)
		}
	}
	if c.size() != c.budget {
		t.Errorf("the cache has %d bytes of %d", c.size(), c.budget)
	}
}
