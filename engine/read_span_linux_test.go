package engine

import (
	"bytes"
	"io"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/engine/disk"
)

// A pipe refers to lent pages, as a socket does, while the cache reuses their chunk many times (E10).
func TestLentBytesSurviveTheCache(t *testing.T) {
	o := smallOptions(disk.NewMem(), "/d")
	o.WriteOnceBytes, o.LargeCacheBytes = 40_000, 1<<20
	w := newWatcher()
	l := mustLog(t, mustOpen(t, o), "t-0", LogOptions{Observer: w})
	appendLarge(t, l, w, 1) // it announces the others
	want := appendLarge(t, l, w, 1)
	var span Span
	for i, lent := range []bool{false, true} {
		span.Release()
		var err error
		span, err = l.Read(2, 4, 1<<20)
		must(t, err)
		endLoan := span.Loan()
		if (endLoan != nil) != lent {
			t.Fatalf("reader %d: lending should be %t", i+1, lent)
		}
		if lent {
			endLoan()
		}
	}
	r, pipe, err := os.Pipe()
	must(t, err)
	defer r.Close()
	vec := unix.Iovec{Base: &span.Buffers()[0][0]}
	vec.SetLen(span.Size())
	n, err := unix.Vmsplice(int(pipe.Fd()), []unix.Iovec{vec}, unix.SPLICE_F_NONBLOCK)
	span.Release()
	must(t, pipe.Close())
	if err != nil {
		t.Skip("the kernel refuses vmsplice:", err)
	}
	appendLarge(t, l, w, 50)
	if got, err := io.ReadAll(r); err != nil || n == 0 || !bytes.Equal(got, want[:n]) {
		t.Errorf("the %d bytes in the pipe have changed: %v", n, err)
	}
}

// Sockets that are never read keep half of the cache and no other memory, and appends go on.
func TestLoansAreBounded(t *testing.T) {
	o := smallOptions(disk.NewMem(), "/d")
	o.WriteOnceBytes, o.LargeCacheBytes = 40_000, 1<<20
	w := newWatcher()
	l := mustLog(t, mustOpen(t, o), "t-0", LogOptions{Observer: w})
	appendLarge(t, l, w, 1)
	lend := func() (end func(), at *byte) {
		from := l.EndOffset()
		appendLarge(t, l, w, 1)
		for range 4 { // only what several readers want is lent
			span, err := l.Read(from, l.EndOffset(), 1<<20)
			must(t, err)
			end, at = span.Loan(), &span.Buffers()[0][0]
			span.Release()
			if end != nil {
				break
			}
		}
		return end, at
	}
	var ends []func()
	lent := map[*byte]bool{}
	for range 50 {
		if end, at := lend(); end != nil {
			ends = append(ends, end)
			if lent[at] {
				t.Fatal("memory on loan has been reused")
			}
			lent[at] = true
		}
	}
	if bytes := int64(len(ends)) * o.WriteOnceBytes; bytes == 0 || bytes > o.LargeCacheBytes/2 {
		t.Errorf("at least %d bytes are on loan", bytes)
	}
	for _, end := range ends {
		end()
	}
	end, _ := lend()
	if end == nil {
		t.Fatal("nothing is lent after the loans have ended")
	}
	end()
}
