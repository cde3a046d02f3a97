package tail

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/streambus/streambus/engine/batch"
)

// TestExtentsRead compares reads with a plain list of the batches.
func TestExtentsRead(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := New(make([]byte, 1<<17), 1<<16, nil)
		var xs Extents
		var all []batch.Batch
		var next batch.Offset
		for range rapid.IntRange(1, 5).Draw(t, "extents") {
			base, run := next, []byte(nil)
			for range rapid.IntRange(1, 4).Draw(t, "batches") {
				var build batch.Builder
				for range rapid.IntRange(1, 3).Draw(t, "records") {
					build.Add(time.UnixMilli(0), nil, []byte("value"))
				}
				b := build.Batch()
				b.Stamp(next, 0)
				all, run, next = append(all, b), append(run, b...), b.NextOffset()
			}
			held, chunk, _ := c.Hold(run)
			xs.Add(chunk.Extent(held, base, next))
			chunk.Release()
		}
		from := batch.Offset(rapid.Int64Range(0, int64(next)).Draw(t, "from"))
		end := batch.Offset(rapid.Int64Range(0, int64(next)+1).Draw(t, "end"))
		maxBytes := rapid.IntRange(0, 1000).Draw(t, "maxBytes")
		want, wantNext := []byte(nil), from
		for _, b := range all {
			if b.NextOffset() <= from {
				continue
			}
			if b.NextOffset() > end || len(want) > 0 && len(want)+len(b) > maxBytes {
				break
			}
			want, wantNext = append(want, b...), b.NextOffset()
		}
		var p Pinned
		if got := xs.Read(&p, from, end, maxBytes); got != wantNext || p.Size != len(want) || !bytes.Equal(slices.Concat(p.Bufs...), want) {
			t.Fatalf("%d bytes up to offset %d, want %d up to %d", p.Size, got, len(want), wantNext)
		}
		p.Release()
		for range 3 { // nothing is pinned any more, so this evicts everything
			held, chunk := c.Reserve(c.ChunkBytes(), 1)
			xs.Add(chunk.Extent(held, next+1, next+2))
			chunk.Release()
		}
		xs.Read(&p, 0, next, 1<<20)
		if p.Size != 0 || len(xs) != 2 {
			t.Fatalf("after eviction %d bytes are read, and %d extents are left", p.Size, len(xs))
		}
	})
}

// The cache of small batches never evicts here, so only the large one can bound the list.
func TestBufferedExtentsGoWithTheirDirectOne(t *testing.T) {
	const chunks, kept = 4, 8
	small := New(make([]byte, 1<<17), 1<<16, nil)
	large := New(make([]byte, chunks*kept*directBytesPerEntry), kept*directBytesPerEntry, nil)
	var r Recent
	var next batch.Offset
	for range 100 {
		for range 2 * kept {
			held, chunk := small.Reserve(10, 1)
			r.Add(Entry{Base: next, Next: next + 1, Ref: chunk.Ref(held)})
			chunk.Release()
			next++
		}
		held, chunk := large.Reserve(large.ChunkBytes(), 1)
		r.AddDirect([]Extent{chunk.Extent(held, next, next+1)})
		chunk.Release()
		next++
	}
	if want := chunks * (kept + 1); len(r.Direct) != want || r.Direct.FirstHeld(next-1-2*kept, next) != next-1-kept {
		t.Errorf("%d extents are left, want the newest %d", len(r.Direct), want)
	}
}
