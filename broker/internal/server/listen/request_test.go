//go:build !race

package listen

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// Later requests of a size reuse the first one's memory, up to the largest pooled size, and are never copied between
// buffers. Page faults measure off-heap memory. The race detector makes sync.Pool drop items at random, hence the build
// tag.
func TestRequestsReuseMemory(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection empties the pools
	for _, size := range []int{100, 70 << 10, 900 << 10, 3 << 20, 10 << 20} {
		one := binary.BigEndian.AppendUint32(nil, uint32(size))
		one = append(one, make([]byte, size)...)
		const requests, rounds = 20, 5
		var all []io.Reader
		for range 2 + rounds*requests {
			all = append(all, bytes.NewReader(one))
		}
		rr := &requestReader{r: io.MultiReader(all...), limit: 100 << 20, budget: newRequestBudget(100 << 20), timer: noTimer{}}
		next := func() {
			f, err := rr.next(context.Background())
			if err != nil || len(f.Body) != size {
				t.Fatalf("request of %d bytes: %v", size, err)
			}
			f.Release()
		}
		next()
		next() // from now on a large request is reserved at once
		// The best round counts: a busy machine moves the test to another processor, whose pools are empty.
		took, allocations, pages := uint64(math.MaxUint64), uint64(math.MaxUint64), int64(math.MaxInt64)
		for range rounds {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			faulted := faults(t)
			for range requests {
				next()
			}
			pages = min(pages, faults(t)-faulted)
			runtime.ReadMemStats(&after)
			took, allocations = min(took, after.TotalAlloc-before.TotalAlloc), min(allocations, after.Mallocs-before.Mallocs)
		}
		if took > requests*256 {
			t.Errorf("%d requests of %d bytes took %d bytes of new memory", requests, size, took)
		}
		if allocations > requests+5 { // one RequestBuffer each, and a few for the test
			t.Errorf("%d requests of %d bytes took %d allocations", requests, size, allocations)
		}
		if most := int64(100 + size/os.Getpagesize()); pages > most { // some for the test's stacks
			t.Errorf("%d requests of %d bytes caused %d page faults, want at most %d", requests, size, pages, most)
		}
	}
}

// pacedReader delivers a kilobyte at a time at a fixed rate, on a simulated clock.
type pacedReader struct {
	r             io.Reader
	rate          int // bytes per second
	now, deadline time.Duration
	read          int
	onBody        func() // called once, when the request holds its whole reservation; may be nil
}

func (p *pacedReader) Read(b []byte) (int, error) {
	b = b[:min(len(b), 1000)]
	arrival := p.now + time.Duration(len(b))*time.Second/time.Duration(p.rate)
	if arrival > p.deadline {
		p.now = p.deadline
		return 0, os.ErrDeadlineExceeded
	}
	n, err := p.r.Read(b)
	p.now, p.read = arrival, p.read+n
	if p.onBody != nil && p.read > 1<<20 {
		p.onBody()
		p.onBody = nil
	}
	return n, err
}

func (p *pacedReader) armBody()        { p.deadline = p.now + 30*time.Second }
func (*pacedReader) mayStall(int) bool { return true }

// A slow link may take any time for a request, but a trickle must not hold memory that another request waits for.
func TestRequestDeadlineFollowsProgress(t *testing.T) {
	const size = 4 << 20
	request := append(binary.BigEndian.AppendUint32(nil, size), make([]byte, size)...)
	for _, c := range []struct {
		rate      int
		contended bool
		want      error
	}{{20_000, true, nil}, {2500, true, nil}, {2000, true, os.ErrDeadlineExceeded}, {2000, false, nil}, {100, false, nil}} {
		for _, largest := range []int{0, size} {
			synctest.Test(t, func(t *testing.T) {
				link, budget := &pacedReader{r: bytes.NewReader(request), rate: c.rate}, newRequestBudget(4*size)
				link.armBody()
				if c.contended {
					link.onBody = func() {
						go budget.whole.Acquire(t.Context(), budget.whole.Size())
						synctest.Wait()
					}
				}
				rr := &requestReader{r: link, limit: size, budget: budget, largest: largest, timer: link}
				f, err := rr.next(t.Context())
				if err == nil {
					f.Release()
				}
				if !errors.Is(err, c.want) {
					t.Errorf("%+v after a request of %d bytes: got %v", c, largest, err)
				}
			})
		}
	}
}

// In a disk stall, complete requests hold the memory. A network outage at that time must not cost a client its connection.
func TestStalledRequestYieldsOnlyMemoryThatBlocksOthers(t *testing.T) {
	const mib = 1 << 20
	request := append(binary.BigEndian.AppendUint32(nil, 4*mib), make([]byte, 4*mib)...)
	for name, c := range map[string]struct {
		otherStalls, wanted int64 // of 28 MiB; complete requests hold the rest
		want                error
	}{
		"complete requests hold the memory":    {0, mib, nil},
		"stalled requests hold half":           {10 * mib, mib, nil},
		"stalled requests hold over half":      {11 * mib, mib, os.ErrDeadlineExceeded},
		"the next request just fits beside it": {0, 24 * mib, nil},
		"the next request cannot fit":          {0, 25 * mib, os.ErrDeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			link, budget := &pacedReader{r: bytes.NewReader(request), rate: 100}, newRequestBudget(32*mib)
			link.armBody()
			link.onBody = func() {
				budget.whole.TryAcquire(budget.whole.Free())
				budget.whole.stalled.Add(c.otherStalls)
				go budget.whole.Acquire(t.Context(), c.wanted)
				synctest.Wait()
			}
			rr := &requestReader{r: link, limit: len(request), budget: budget, largest: len(request), timer: link}
			f, err := rr.next(t.Context())
			if err == nil {
				f.Release()
			}
			if stalled := budget.whole.stalled.Load(); !errors.Is(err, c.want) || stalled != c.otherStalls {
				t.Errorf("%s: got %v, and %d bytes still count as stalled", name, err, stalled)
			}
		})
	}
}

// Clients that send only a size prefix cannot keep the memory for first parts from the others.
func TestStalledFirstPartYields(t *testing.T) {
	request := append(binary.BigEndian.AppendUint32(nil, 1<<20), make([]byte, 1<<20)...)
	synctest.Test(t, func(t *testing.T) {
		budget := newRequestBudget(8 * firstBytes)
		link := &pacedReader{r: bytes.NewReader(request), rate: 100}
		link.armBody()
		rr := &requestReader{r: io.MultiReader(io.LimitReader(link, 5), readerFunc(func(b []byte) (int, error) {
			go budget.parts.Acquire(t.Context(), firstBytes)
			synctest.Wait()
			return 0, os.ErrDeadlineExceeded
		})), limit: len(request), budget: budget, timer: link}
		if _, err := rr.next(t.Context()); !errors.Is(err, os.ErrDeadlineExceeded) || budget.parts.stalled.Load() != 0 {
			t.Errorf("got %v, and %d bytes still count as stalled", err, budget.parts.stalled.Load())
		}
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// faults returns the process's minor page faults.
func faults(t *testing.T) int64 {
	t.Helper()
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return u.Minflt
}

// FuzzRequests reads arbitrary bytes in arbitrary chunks. Complete requests within the limit arrive intact, the first other
// request is an error, and the budget is fully released in every case (L2, L5).
func FuzzRequests(f *testing.F) {
	f.Add([]byte{0, 0, 0, 3, 'a', 'b', 'c', 0, 0, 0, 0, 0, 0, 0, 9, 'x'}, uint16(2))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff}, uint16(1))
	f.Add(append([]byte{0, 1, 0x86, 0xa0}, make([]byte, 100_000)...), uint16(4096)) // in more than one step
	f.Add([]byte{0, 0xf0, 0, 0, 1}, uint16(100))                                    // truncated
	f.Fuzz(func(t *testing.T, in []byte, chunk uint16) {
		const limit, most = 16 << 20, 64 << 20
		b := newRequestBudget(most)
		rr := &requestReader{r: &chunkedReader{bytes.NewReader(in), int(chunk)}, limit: limit, budget: b, timer: noTimer{}}
		for rest := in; ; {
			got, err := rr.next(context.Background())
			n := int64(-1)
			if len(rest) >= 4 {
				n = int64(int32(binary.BigEndian.Uint32(rest)))
			}
			if whole := n >= 0 && n <= limit && n <= int64(len(rest)-4); whole != (err == nil) {
				t.Fatalf("%d bytes left, %d announced: %v", len(rest), n, err)
			}
			if err != nil {
				if (len(rest) == 0) != (err == io.EOF) {
					t.Fatalf("%d bytes left: %v", len(rest), err)
				}
				break
			}
			if !bytes.Equal(got.Body, rest[4:4+n]) || cap(got.Body) != int(n) {
				t.Fatalf("a request of %d bytes differs", n)
			}
			rest = rest[4+n:]
			got.Release()
		}
		if u := b.usage(); u.Used != 0 || u.Waiting != 0 {
			t.Fatalf("%d of %d bytes of the budget leaked", u.Used, most)
		}
	})
}

// chunkedReader limits the size of each read.
type chunkedReader struct {
	io.Reader
	most int
}

func (p *chunkedReader) Read(b []byte) (int, error) {
	return p.Reader.Read(b[:min(len(b), max(p.most, 1))])
}
