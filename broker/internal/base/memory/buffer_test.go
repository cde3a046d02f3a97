package memory

import (
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

func fill(b *Buffer) {
	for i := range b.B {
		b.B[i] = 1
	}
}

// isResident reports whether a filled buffer still has its contents. Dropped pages read as zeros.
func isResident(b *Buffer) bool { return b.B[0] == 1 || b.B[len(b.B)-1] == 1 }

func TestBuffersGiveMemoryBack(t *testing.T) {
	var s Buffers
	for _, c := range []struct {
		size  int
		limit int64
		kept  bool
	}{{100_000, 1 << 20, true}, {100_000, 100_000, false}, {1 << 20, 1 << 20, true}, {LargestResident + 1, 1 << 30, false}} {
		b := s.Get(c.size, true)
		if len(b.B) != SizeFor(c.size) || len(b.B) < c.size {
			t.Fatalf("%d bytes for %d", len(b.B), c.size)
		}
		fill(b)
		s.Put(b, c.limit)
		if idle := s.idle.Load(); (idle > 0) != c.kept || idle > c.limit {
			t.Errorf("put %d bytes with a limit of %d: %d stay resident", c.size, c.limit, idle)
		}
		if other := s.Get(c.size, false); isResident(other) {
			t.Errorf("%d bytes: a partial reservation got a resident buffer", c.size)
		}
		if again := s.Get(c.size, true); isResident(again) != c.kept {
			t.Errorf("%d bytes with a limit of %d: resident = %v", c.size, c.limit, !c.kept)
		}
	}
}

func TestShrinkTakesTheLongestIdleFirst(t *testing.T) {
	var s Buffers
	small, large := s.Get(SmallestBuffer, true), s.Get(1<<20, true)
	s.Put(large, 1<<30)
	s.Put(small, 1<<30)
	s.Shrink(1 << 20)
	if s.idle.Load() != SmallestBuffer {
		t.Errorf("%d bytes are kept", s.idle.Load())
	}
	s.Shrink(-1)
	if s.idle.Load() != 0 {
		t.Errorf("%d bytes stay resident with a negative limit", s.idle.Load())
	}
}

// Whatever sizes filled the pool before, the size in use is kept.
func TestEarlierLoadDoesNotStarveASize(t *testing.T) {
	const limit = 4 << 20
	var s Buffers
	for range 4 {
		s.Put(s.Get(1<<20, false), limit)
	}
	b := s.Get(SmallestBuffer, true)
	fill(b)
	s.Put(b, limit)
	if !isResident(s.Get(SmallestBuffer, true)) {
		t.Error("the buffer lost its pages to idle ones of another size")
	}
}

func TestIdleBuffersExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Buffers
		s.Put(s.Get(1<<20, true), 1<<30)
		for range 5 * idleFor / time.Second {
			s.Put(s.Get(SmallestBuffer, true), 1<<30)
			time.Sleep(time.Second)
		}
		if idle := s.idle.Load(); idle != SmallestBuffer {
			t.Errorf("%d bytes are resident, want the one buffer in use", idle)
		}
		time.Sleep(2 * idleFor)
		synctest.Wait()
		if idle := s.idle.Load(); idle != 0 {
			t.Errorf("%d bytes stay resident", idle)
		}
	})
}

// A buffer has one user at a time, and idle resident buffers stay within the limit (M2).
func TestBuffersAddUp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s Buffers
		type lent struct {
			b    *Buffer
			mark byte
		}
		var out []lent
		t.Repeat(map[string]func(*rapid.T){
			"get": func(t *rapid.T) {
				l := lent{s.Get(rapid.IntRange(0, 300_000).Draw(t, "bytes"), rapid.Bool().Draw(t, "whole")), rapid.Byte().Draw(t, "mark")}
				l.b.B[0], l.b.B[len(l.b.B)-1] = l.mark, l.mark
				out = append(out, l)
			},
			"put": func(t *rapid.T) {
				if len(out) == 0 {
					return
				}
				limit := rapid.Int64Range(-1, 1<<20).Draw(t, "limit")
				s.Put(out[0].b, limit)
				s.Shrink(limit)
				out = out[1:]
				if s.idle.Load() > max(limit, 0) {
					t.Fatalf("%d bytes stay resident with a limit of %d", s.idle.Load(), limit)
				}
			},
			"": func(t *rapid.T) {
				for _, l := range out {
					if l.b.B[0] != l.mark || l.b.B[len(l.b.B)-1] != l.mark {
						t.Fatal("a buffer in use was overwritten")
					}
				}
				sum := int64(0)
				for _, list := range s.resident {
					for _, b := range list {
						sum += int64(len(b.B))
					}
				}
				if sum != s.idle.Load() {
					t.Fatalf("%d bytes are kept, %d are counted", sum, s.idle.Load())
				}
			},
		})
	})
}
