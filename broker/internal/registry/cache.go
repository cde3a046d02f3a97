package registry

import "sync"

// maxCacheBytes limits the cache of a broker with much memory.
const maxCacheBytes = 512 << 20

// cache holds the recently used parsed schemas, by their stored *Schema or their requestKey. It is safe for concurrent use.
type cache struct {
	limit int64 // of the footprints in both generations

	mu                   sync.Mutex
	young, old           map[any]parsed
	youngBytes, oldBytes int64
}

func (c *cache) get(key any) (parsed, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.young[key]
	if !ok {
		if p, ok = c.old[key]; ok {
			delete(c.old, key)
			c.oldBytes -= p.bytes
			c.add(key, p)
		}
	}
	return p, ok
}

// put adds a schema, unless it alone exceeds the limit.
func (c *cache) put(key any, p parsed) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.bytes <= c.limit {
		c.add(key, p)
	}
}

func (c *cache) add(key any, p parsed) {
	if c.young == nil || c.youngBytes+p.bytes > c.limit/2 {
		c.old, c.oldBytes, c.young, c.youngBytes = c.young, c.youngBytes, map[any]parsed{}, 0
	}
	c.youngBytes += p.bytes - c.young[key].bytes
	if c.young[key] = p; c.youngBytes+c.oldBytes > c.limit {
		c.old, c.oldBytes = nil, 0
	}
}
