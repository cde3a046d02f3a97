package tail

import (
	"bytes"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/hang"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/tools/testenv"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(hang.Guard(m)) }

// put caches b without keeping it pinned.
func put(c *Cache, b []byte) (Ref, bool) {
	held, by, ok := c.Hold(b)
	if !ok {
		return Ref{}, false
	}
	defer by.Release()
	return by.Ref(held), true
}

func TestCacheEvictsTheOldest(t *testing.T) {
	c := New(make([]byte, 4*100), 100, nil)
	var refs []Ref
	for i := range 40 { // 10 per chunk, so the first chunk is the next to be evicted
		r, ok := put(c, bytes.Repeat([]byte{byte(i)}, 10))
		if !ok {
			t.Fatal("no space for", i)
		}
		refs = append(refs, r)
	}
	for i, r := range refs {
		b, ok := r.Pin()
		if !ok || !bytes.Equal(b, bytes.Repeat([]byte{byte(i)}, 10)) {
			t.Errorf("%d: %v, %t", i, b, ok)
			continue
		}
		r.Unpin()
	}
	if _, ok := put(c, make([]byte, 1)); !ok {
		t.Fatal("full")
	}
	for i, r := range refs {
		_, ok := r.Pin()
		if ok != (i >= 10) {
			t.Errorf("T2: entry %d is cached: %t", i, ok)
		}
		if ok {
			r.Unpin()
		}
	}
}

func TestPinnedChunksAreSkipped(t *testing.T) {
	c := New(make([]byte, 2*10), 10, nil)
	first, _ := put(c, []byte("aaaaaaaaaa"))
	a, _ := first.Pin()
	second, _ := put(c, []byte("bbbbbbbbbb"))
	if _, ok := put(c, []byte("cccccccccc")); !ok {
		t.Error("the unpinned chunk was not reused")
	}
	if _, ok := second.Pin(); ok {
		t.Error("T2: pinned overwritten bytes")
	}
	third, ok := put(c, []byte("dddddddddd"))
	if !ok || string(a) != "aaaaaaaaaa" {
		t.Errorf("T1: %q, %t", a, ok)
	}
	d, _ := third.Pin()
	if _, ok := put(c, []byte("e")); ok {
		t.Error("put succeeded while all chunks were pinned")
	}
	first.Unpin()
	third.Unpin()
	if r, ok := put(c, []byte("f")); !ok || string(d) != "dddddddddd" {
		t.Errorf("%v %t %q", r, ok, d)
	}
}

func TestHeldBytesAreNotEvicted(t *testing.T) {
	c := New(make([]byte, 3*10), 10, nil)
	held, by, _ := c.Hold([]byte("aaaaaaaaaa"))
	ref := by.Ref(held)
	for i := range 20 {
		if _, ok := put(c, bytes.Repeat([]byte{byte(i)}, 6)); !ok {
			t.Fatal("no space although only one chunk is held")
		}
	}
	if b, ok := ref.Pin(); !ok || string(b) != "aaaaaaaaaa" || string(held) != "aaaaaaaaaa" {
		t.Errorf("T1: %q, %q, %t", held, b, ok)
	}
	by.Release()
	ref.Unpin()
	for range 3 {
		put(c, make([]byte, 10))
	}
	if _, ok := ref.Pin(); ok {
		t.Error("T2: released bytes were never evicted")
	}
}

func TestTooLargeOrTooSmall(t *testing.T) {
	for name, c := range map[string]*Cache{"nil": nil, "no memory": New(nil, 10, nil),
		"one chunk": New(make([]byte, 19), 10, nil), "two": New(make([]byte, 20), 10, nil)} {
		if _, ok := put(c, make([]byte, 11)); ok {
			t.Errorf("%s: took a batch larger than a chunk", name)
		}
		if _, ok := put(c, make([]byte, 10)); ok != (name == "two") {
			t.Errorf("%s: took one as large as a chunk: %t", name, ok)
		}
		if _, ok := (Ref{}).Pin(); ok {
			t.Errorf("%s: pinned the zero Ref", name)
		}
	}
}

func TestLastReaderFreesTheMemory(t *testing.T) {
	freed := 0
	c := New(make([]byte, 4*10), 10, func() { freed++ })
	r, _ := put(c, []byte("abc"))
	b, _ := r.Pin()
	c.Close()
	if _, ok := r.Pin(); ok || freed != 0 || string(b) != "abc" {
		t.Errorf("T3: pinned after Close: %t; freed %d times under a reader", ok, freed)
	}
	if _, ok := put(c, []byte("d")); ok {
		t.Error("put after Close")
	}
	r.Unpin()
	c.Close()
	if freed != 1 {
		t.Errorf("T3: freed %d times", freed)
	}
}

func TestReadersAgainstTheWriter(t *testing.T) {
	c := New(make([]byte, 8*1024), 1024, nil)
	refs := make(chan Ref, 16)
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for r := range refs {
				b, ok := r.Pin()
				if !ok {
					continue
				}
				if want := bytes.Repeat(b[:1], len(b)); !bytes.Equal(b, want) {
					t.Errorf("T1: mixed bytes %v", b)
				}
				r.Unpin()
			}
		})
	}
	rng := rand.New(rand.NewPCG(1, 1))
	for i := range 50_000 {
		if r, ok := put(c, bytes.Repeat([]byte{byte(i)}, 1+rng.IntN(300))); ok {
			refs <- r
		}
	}
	close(refs)
	wg.Wait()
}

func TestPutAllocatesNothing(t *testing.T) {
	c := New(make([]byte, 4*100), 100, nil)
	b := make([]byte, 30)
	var log Recent
	at := batch.Offset(0)
	for range Length + 1 {
		log.Add(Entry{Base: at, Next: at + 1})
		at++
	}
	if n := testing.AllocsPerRun(100, func() {
		r, _ := put(c, b)
		log.Add(Entry{Base: at, Next: at + 1, Ref: r})
		at++
		if _, ok := r.Pin(); ok {
			r.Unpin()
		}
	}); n > 0 && !lock.Counted {
		t.Errorf("%.0f allocations", n)
	}
}

func TestRecentAgainstASlice(t *testing.T) {
	seed := testenv.Seed(0)
	rng := rand.New(rand.NewPCG(seed, 0))
	var r Recent
	var want []Entry
	next := batch.Offset(0)
	for i := range 2000 {
		switch rng.IntN(50) {
		case 0:
			r.Clear()
			want = nil
		case 1:
			next += 5 // a gap
			want = nil
		}
		e := Entry{Base: next, Next: next + batch.Offset(1+rng.IntN(4)), Position: int64(i)}
		next = e.Next
		r.Add(e)
		if want = append(want, e); len(want) > Length {
			want = want[1:]
		}
		if r.Len() != len(want) {
			t.Fatalf("seed %d, step %d: %d entries, want %d", seed, i, r.Len(), len(want))
		}
		for o := max(want[0].Base-2, 0); o < next+2; o += 3 {
			n, ok := r.Find(o)
			in := o >= want[0].Base && o < next
			if ok != in || ok && (r.Get(n) != want[n] || o < want[n].Base || o >= want[n].Next) {
				t.Fatalf("seed %d, step %d: offset %d: entry %d, %t", seed, i, o, n, ok)
			}
		}
	}
}

func TestMemoryFollowsTheReaders(t *testing.T) {
	const least, most = 4, 100
	c := New(make([]byte, most*10), 10, nil)
	c.SetMinimum(least * 10)
	var refs []Ref
	write := func() {
		r, _ := put(c, make([]byte, 10))
		refs = append(refs, r)
	}
	released := 0
	trim := func(periods int) (inUse bool) {
		for range periods {
			inUse = c.Trim(func([]byte) { released++ })
		}
		return inUse
	}
	for range 2 * most {
		write()
	}
	if len(c.ring) != least {
		t.Fatalf("%d chunks are used without a reader", len(c.ring))
	}
	for next := len(refs) - 1; len(refs)-next < most-2; next++ { // a reader at half the speed of the writer
		if _, ok := refs[next].Pin(); !ok {
			t.Fatalf("the reader misses at a lag of %d chunks, with %d in the ring", len(refs)-next, len(c.ring))
		}
		refs[next].Unpin()
		write()
		write()
	}
	trim(lagPeriods)
	if released > 0 {
		t.Errorf("%d chunks were released while the reader's lag counts", released)
	}
	trim(1)
	if len(c.ring) != least || released != most-least {
		t.Errorf("%d chunks remain after the reader has gone, and %d were released", len(c.ring), released)
	}
	held, by, _ := c.Hold([]byte("pinned"))
	if !trim(idlePeriods+1) || len(c.ring) != 1 || string(held) != "pinned" {
		t.Errorf("T1: an idle cache keeps %d chunks, want the pinned one", len(c.ring))
	}
	by.Release()
	if trim(1) {
		t.Error("an idle cache still holds memory")
	}
	write()
	if _, ok := refs[len(refs)-1].Pin(); !ok {
		t.Error("an emptied cache holds nothing new")
	}
}
