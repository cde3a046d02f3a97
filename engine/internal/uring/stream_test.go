//go:build iouring && linux && !portable

package uring

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/disk"
)

// breaking is a ring whose submissions fail from some call on.
type breaking struct {
	queue
	left int
}

func (b *breaking) submit() (int, error) {
	if b.left--; b.left < 0 {
		return 0, syscall.ENXIO
	}
	return b.queue.submit()
}

// More reads than the ring holds, each of which starts another from its callback, get what ReadAt would return. So do
// those that meet a failure of the ring, or come after Close.
func TestStartRead(t *testing.T) {
	content := make([]byte, 100_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	name := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(name, content, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, submissions := range []int{0, 1, 2, 3, 1 << 30} {
		s := newFS(disk.OS{}, openers["kernel"](t, 0, 4), 4)
		f, err := s.Open(name)
		if err == nil && submissions < 1<<30 {
			s.stream, err = newStream(&breaking{openers["kernel"](t, 0, streamEntries), submissions}, s.failStream)
		}
		if err != nil {
			t.Fatal(err)
		}
		var reads sync.WaitGroup
		var start func(off, more int)
		start = func(off, more int) {
			op := &disk.ReadOp{File: f, Off: int64(off), P: make([]byte, 3000)}
			reads.Add(1)
			s.StartRead(op, func() {
				defer reads.Done()
				want := content[min(off, len(content)):min(off+3000, len(content))]
				if !bytes.Equal(op.P[:op.N], want) || (op.Err == io.EOF) != (len(want) < 3000) {
					t.Errorf("%d bytes at %d: %v", op.N, off, op.Err)
				}
				if more > 0 {
					start(off+1000, more-1)
				}
			})
		}
		for i := range 3 * streamEntries {
			start(i*550, 4)
		}
		reads.Wait()
		start(0, 10)
		if err := s.Close(); errors.Is(err, syscall.ENXIO) != (submissions < 1<<30) || s.stream == nil {
			t.Errorf("after %d submissions: %v", submissions, err)
		}
		start(0, 1)
		reads.Wait()
		if err := f.Close(); err != nil { // waits for ever if a read still holds the file
			t.Error(err)
		}
	}
}
