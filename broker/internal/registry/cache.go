package registry

import "sync"

// maxCacheBytes limits the cache of a broker with much memory.
const maxCacheBytes = 512 << 20

// cache holds the recently used parsed schemas, by their stored *Schema or their requestKey. It is safe for concurrent use.
type cache struct {
	limit int64 // of the bytes in both generations

	mu         sync.Mutex
	young, old generation
}

// generation is a part of the cache that only grows, and is dropped as a whole.
type generation struct {
	entries map[any]parsed
	shared  map[any]bool // see schema.Schema.Shared
	bytes   int64        // the footprints of the entries, with each shared part counted once
}

func (c *cache) get(key any) (parsed, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.young.entries[key]
	if !ok {
		if p, ok = c.old.entries[key]; ok {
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
	if c.young.bytes+c.young.cost(p) > c.limit/2 {
		c.old, c.young = c.young, generation{}
	}
	c.young.add(key, p)
	if c.young.bytes+c.old.bytes > c.limit {
		c.old = generation{}
	}
}

// cost returns the memory that a schema adds to the generation.
func (g *generation) cost(p parsed) int64 {
	bytes := p.bytes
	if p.schema != nil {
		for part, n := range p.schema.Shared() {
			if g.shared[part] {
				bytes -= n
			}
		}
	}
	return bytes
}

func (g *generation) add(key any, p parsed) {
	if g.entries == nil {
		g.entries, g.shared = map[any]parsed{}, map[any]bool{}
	}
	g.entries[key], g.bytes = p, g.bytes+g.cost(p)
	if p.schema != nil {
		for part := range p.schema.Shared() {
			g.shared[part] = true
		}
	}
}
