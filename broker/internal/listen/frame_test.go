//go:build !race

package listen

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"testing"

	"golang.org/x/sys/unix"
)

// TestFramesTakeNoNewMemory: the second and later frames of a size come in the memory of the first, up to the largest that is pooled,
// and no byte of them is copied from one buffer to the next. What lies outside of Go's heap shows in the pages that the kernel had to give.
// Not under the race detector, where sync.Pool forgets at random.
func TestFramesTakeNoNewMemory(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection empties the pools
	for _, size := range []int{100, 70 << 10, 900 << 10, 3 << 20, 10 << 20} {
		one := binary.BigEndian.AppendUint32(nil, uint32(size))
		one = append(one, make([]byte, size)...)
		const frames, rounds = 20, 5
		var all []io.Reader
		for range 2 + rounds*frames {
			all = append(all, bytes.NewReader(one))
		}
		fr := &frameReader{r: io.MultiReader(all...), limit: 100 << 20, room: newRoom(100 << 20), arm: func(int) {}}
		next := func() {
			f, err := fr.next(context.Background())
			if err != nil || len(f.Body) != size {
				t.Fatalf("frame of %d bytes: %v", size, err)
			}
			f.Release()
		}
		next()
		next() // a large one is taken at once from here on
		// The best round counts: a busy machine moves the test to another processor, whose pools are empty.
		took, allocations, pages := uint64(math.MaxUint64), uint64(math.MaxUint64), int64(math.MaxInt64)
		for range rounds {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			faulted := faults(t)
			for range frames {
				next()
			}
			pages = min(pages, faults(t)-faulted)
			runtime.ReadMemStats(&after)
			took, allocations = min(took, after.TotalAlloc-before.TotalAlloc), min(allocations, after.Mallocs-before.Mallocs)
		}
		if took > frames*256 {
			t.Errorf("%d frames of %d bytes took %d bytes of new memory", frames, size, took)
		}
		if allocations > frames+5 { // the Frame; a few are for the test's own
			t.Errorf("%d frames of %d bytes took %d allocations", frames, size, allocations)
		}
		if most := int64(100 + size/os.Getpagesize()); pages > most { // some are for the test's own stacks
			t.Errorf("%d frames of %d bytes took %d pages from the kernel, want at most %d", frames, size, pages, most)
		}
	}
}

// TestSilenceEndsLargeFrames: whatever the size of a frame, its next piece has to come soon.
func TestSilenceEndsLargeFrames(t *testing.T) {
	const size = 50 << 20
	frame := append(binary.BigEndian.AppendUint32(nil, size), make([]byte, size)...)
	for _, usual := range []int{0, size} {
		most, all := 0, 0
		fr := &frameReader{r: bytes.NewReader(frame), limit: size, room: newRoom(4 * size), usual: usual, arm: func(n int) { most, all = max(most, n), all+n }}
		f, err := fr.next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		f.Release()
		if most > mostAwaited || all != size {
			t.Errorf("%d bytes have a deadline together; those of %d have one", most, all)
		}
	}
}

// faults is how many pages the kernel has given to this process without reading them from a disk.
func faults(t *testing.T) int64 {
	t.Helper()
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return u.Minflt
}

// FuzzFrames reads frames off arbitrary bytes that come in arbitrary pieces: those that are whole and within the limit come as they were
// sent, the first that is not ends the connection with an error, and the budget is whole again, however it ends (L2, L5).
func FuzzFrames(f *testing.F) {
	f.Add([]byte{0, 0, 0, 3, 'a', 'b', 'c', 0, 0, 0, 0, 0, 0, 0, 9, 'x'}, uint16(2))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff}, uint16(1))
	f.Add(append([]byte{0, 1, 0x86, 0xa0}, make([]byte, 100_000)...), uint16(4096)) // in more than one step
	f.Add([]byte{0, 0xf0, 0, 0, 1}, uint16(100))                                    // most of it never comes
	f.Fuzz(func(t *testing.T, in []byte, piece uint16) {
		const limit, most = 16 << 20, 64 << 20
		b := newRoom(most)
		fr := &frameReader{r: &pieces{bytes.NewReader(in), int(piece)}, limit: limit, room: b, arm: func(int) {}}
		for rest := in; ; {
			got, err := fr.next(context.Background())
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
				t.Fatalf("a frame of %d bytes is not what was sent", n)
			}
			rest = rest[4+n:]
			got.Release()
		}
		if u := b.usage(); u.Used != 0 || u.Waiting != 0 {
			t.Fatalf("%d of %d bytes of the budget are out at the end", u.Used, most)
		}
	})
}

// pieces gives at most so many bytes at a time.
type pieces struct {
	io.Reader
	most int
}

func (p *pieces) Read(b []byte) (int, error) { return p.Reader.Read(b[:min(len(b), max(p.most, 1))]) }
