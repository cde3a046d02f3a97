//go:build linux

package bare

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"time"
)

// Sequential reads each named file from start to end in its own goroutine, block bytes at a time. For cold reads, Drop
// the files first.
func Sequential(names []string, block int) (Run, error) {
	return Round(0, len(names), func(i int, t *Tally, stop *atomic.Bool) error {
		f, err := os.Open(names[i])
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }() // read-only
		p := make([]byte, block)
		for !stop.Load() {
			begin := time.Now()
			n, err := f.ReadAt(p, t.Bytes)
			if n > 0 {
				t.done(n, begin)
			}
			if errors.Is(err, io.EOF) {
				return nil
			} else if err != nil {
				return err
			}
		}
		return nil
	})
}

// Random runs readers goroutines that each perform reads reads of block bytes at random pages of the named file.
func Random(name string, readers, reads, block int, seed uint64) (Run, error) {
	f, err := os.Open(name)
	if err != nil {
		return Run{}, err
	}
	defer func() { _ = f.Close() }() // read-only
	st, err := f.Stat()
	if err != nil {
		return Run{}, err
	}
	pages := (st.Size() - int64(block)) / pageSize
	return Round(0, readers, func(i int, t *Tally, stop *atomic.Bool) error {
		p, rng := make([]byte, block), rand.New(rand.NewPCG(seed, uint64(i)))
		for range reads {
			begin := time.Now()
			if _, err := f.ReadAt(p, rng.Int64N(pages)*pageSize); err != nil || stop.Load() {
				return err
			}
			t.done(block, begin)
		}
		return nil
	})
}
