package engine

import (
	"cmp"
	"fmt"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/tail"
)

// A chunk is the most that a cache evicts at once, and the largest batch that it holds.
const (
	maxSmallChunk = 1 << 20
	maxLargeChunk = 8 << 20
)

// openCaches maps the tail caches outside the Go heap. A page takes memory only when it is first used.
func (e *Engine) openCaches() (err error) {
	if e.cache, err = newCache(e.o.CacheBytes, min(e.o.CacheBytes/16, maxSmallChunk), false); err != nil {
		return err
	}
	if e.large, err = newCache(e.o.LargeCacheBytes, min(e.o.LargeCacheBytes/8, maxLargeChunk)&^(disk.PageSize-1), true); err != nil {
		e.io.noDirect = cmp.Or(e.io.noDirect, err) // the engine works without this one
	}
	return nil
}

func (e *Engine) closeCaches() {
	e.cache.Close()
	e.large.Close()
}

func newCache(bytes, chunkBytes int64, hugePages bool) (*tail.Cache, error) {
	if bytes <= 0 {
		return nil, nil
	}
	arena, err := disk.NewArena(int(bytes))
	if err != nil {
		return nil, fmt.Errorf("allocate %d MiB for the tail cache: %w", bytes>>20, err)
	}
	if hugePages {
		arena.UseHugePages()
	}
	return tail.New(arena.Bytes(), int(chunkBytes), func() { _ = arena.Free() }), nil
}
