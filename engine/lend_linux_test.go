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
		if span, err = l.Read(2, 4, 1<<20); err != nil || span.Lend() != lent {
			t.Fatalf("reader %d: lending should be %t: %v", i+1, lent, err)
		}
	}
	r, pipe, err := os.Pipe()
	must(t, err)
	defer r.Close()
	vec := unix.Iovec{Base: &span.Buffers()[0][0]}
	vec.SetLen(span.Size())
	n, err := unix.Vmsplice(int(pipe.Fd()), []unix.Iovec{vec}, unix.SPLICE_F_NONBLOCK)
	span.Release()
	if must(t, pipe.Close()); err != nil {
		t.Skip("the kernel refuses vmsplice:", err)
	}
	appendLarge(t, l, w, 50)
	if got, err := io.ReadAll(r); err != nil || n == 0 || !bytes.Equal(got, want[:n]) {
		t.Errorf("the %d bytes in the pipe have changed: %v", n, err)
	}
}
