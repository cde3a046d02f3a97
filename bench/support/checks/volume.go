package checks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// The limits of a volume show only with many writes in flight, and after the burst that it allows at first.
const (
	volumeWarmUp = probeTime / 4
	volumeTime   = probeTime * 3 / 4

	throughputWriters = 8
	iopsWriters       = 64
)

// volume measures the values of the broker's two settings for its disk. It overwrites a file of the given size, whose
// blocks are allocated, so that the file system's journal takes no part.
func volume(ctx context.Context, name string, size int64) []Result {
	throughput, iops := newCheck("volume throughput", "any"), newCheck("volume IOPS", "any")
	if blocks, err := writeRate(ctx, name, size, probeBlock, throughputWriters); err != nil {
		throughput.Current = fmt.Sprintf("%s (%v)", unknown, err)
	} else {
		bytes := threeDigits(blocks * probeBlock)
		throughput.Current = fmt.Sprintf("%g MB/s: disk.throughput.bytes.per.second=%d", float64(bytes)/1e6, bytes)
	}
	if pages, err := writeRate(ctx, name, size, probePage, iopsWriters); err != nil {
		iops.Current = fmt.Sprintf("%s (%v)", unknown, err)
	} else {
		iops.Current = fmt.Sprintf("%d writes/s: disk.iops=%[1]d", threeDigits(pages))
	}
	return []Result{throughput, iops}
}

// threeDigits rounds a positive rate down to three significant digits.
func threeDigits(rate float64) int64 {
	unit := math.Pow10(max(int(math.Log10(rate))-2, 0))
	return max(int64(rate/unit)*int64(unit), 1)
}

// writeRate returns the durable direct writes of n bytes per second that concurrent writers achieve. The offsets are
// random, so that the kernel cannot merge the writes.
func writeRate(ctx context.Context, name string, size int64, n, writers int) (float64, error) {
	if size < int64(n) {
		return 0, unix.ENOSPC
	}
	f, err := openDirect(name)
	if err != nil {
		return 0, errors.New("no direct I/O")
	}
	// A mapping is aligned, as direct I/O requires.
	block, err := unix.Mmap(-1, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return 0, errors.Join(err, f.Close())
	}
	fillBlock(block)
	var done atomic.Int64
	var wg sync.WaitGroup
	failures := make([]error, writers)
	begin := time.Now().Add(volumeWarmUp)
	end := begin.Add(volumeTime)
	for i := range writers {
		wg.Go(func() {
			for failures[i] == nil && ctx.Err() == nil && time.Now().Before(end) {
				_, failures[i] = f.WriteAt(block, rand.Int64N(size/int64(n))*int64(n))
				if now := time.Now(); now.After(begin) && now.Before(end) {
					done.Add(1)
				}
			}
		})
	}
	wg.Wait()
	err = cmp.Or(append(failures, f.Close(), unix.Munmap(block), ctx.Err())...)
	if err != nil {
		return 0, err
	}
	if done.Load() == 0 {
		return 0, errors.New("the disk stalled")
	}
	return float64(done.Load()) / volumeTime.Seconds(), nil
}
