package engine

import (
	"fmt"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/cold"
	"github.com/streambus/streambus/engine/internal/tail"
)

// This file manages the memory that reads are served from: the caches of small and of large batches, which appends fill,
// and the memory of cold reads.

// openCaches maps that memory outside the Go heap. A page takes memory only when it is first used.
func (e *Engine) openCaches() (err error) {
	e.cache, err = newCache(e.o.CacheBytes, min(e.o.CacheBytes/16, maxSmallChunk), false)
	if err != nil {
		return err
	}
	e.cache.SetMinimum(minSmallCache)
	e.cache.IgnoreLag() // The page cache has what a lagging reader needs.

	// Only direct writes need the cache of large batches, so the engine works without it.
	e.large, err = newCache(e.o.LargeCacheBytes, min(e.o.LargeCacheBytes/8, maxLargeChunk)&^(disk.PageSize-1), true)
	if err != nil {
		e.io.noDirect.set(err)
	}
	e.large.SetMinimum(minLargeCache)

	e.reader = cold.New(cold.Options{FS: e.o.FS, Bytes: int(max(e.o.ColdReadBytes, 0)), Direct: e.o.IO != "buffered",
		Busy: e.noteCachesUsed})
	return nil
}

// trimCaches returns the memory that the caches do not need to the kernel, once a second while they hold any.
func (e *Engine) trimCaches() {
	for {
		select {
		case <-e.cachesUsed:
		case <-e.vol.Stopped():
			return
		}
		for period, inUse := 1, true; inUse; period++ {
			if !e.vol.Pause(time.Second) {
				return
			}
			small, large := e.cache.Trim(disk.ReleasePages), e.large.Trim(disk.ReleasePages)
			inUse = e.reader.Trim() || small || large
			if !inUse || period%prunePeriods == 0 {
				e.pruneExtents()
			}
		}
	}
}

// prunePeriods is how many seconds pass between two calls of pruneExtents while the caches are in use.
const prunePeriods = 30

// pruneExtents frees the references of idle logs to evicted batches.
func (e *Engine) pruneExtents() {
	for _, l := range e.catalog.open() {
		l.mu.Lock()
		l.recent.Direct.Prune()
		l.mu.Unlock()
	}
}

// noteCachesUsed wakes trimCaches.
func (e *Engine) noteCachesUsed() {
	select {
	case e.cachesUsed <- struct{}{}:
	default:
	}
}

func (e *Engine) closeCaches() {
	e.cache.Close()
	e.large.Close()
	e.reader.Close()
}

// newCache maps a cache, or returns a nil one, which holds nothing. A large cache lends its pages to sockets if the
// kernel can replace them afterwards (E10).
func newCache(bytes, chunkBytes int64, large bool) (*tail.Cache, error) {
	if bytes <= 0 {
		return nil, nil
	}
	arena, err := disk.NewArena(int(bytes))
	if err != nil {
		return nil, fmt.Errorf("allocate %d MiB for the tail cache: %w", bytes>>20, err)
	}
	c := tail.New(arena.Bytes(), int(chunkBytes), func() { _ = arena.Free() })
	if large {
		arena.UseHugePages()
		if disk.ReplacePages(arena.Bytes()[:chunkBytes]) == nil {
			c.AllowLending(disk.ReplacePages)
		}
	}
	return c, nil
}
