package bare

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// holes holds the files of FillCache. Closing one frees its cached pages.
var holes []*os.File

// EmptyCache undoes FillCache, for benchmarks that write little. Writers then avoid the CPU and latency cost of page
// reclaim, but get untouched memory.
func EmptyCache() {
	for _, f := range holes {
		_ = f.Close() // read-only
	}
	holes = nil
}

// LeaveFree is the number of bytes that FillCache should leave free for a benchmark that writes new files.
const LeaveFree = 512 << 20

// FillCache turns all free memory except leave bytes into page cache, as on a long-running machine, by reading a sparse
// file in dir. It returns the number of bytes filled, which remain reclaimable.
//
// A virtual machine's host often backs free memory only on first touch. Writing new files would then measure the host's
// page faults: 0.4 GB/s where the engine writes 1 GB/s to backed memory.
//
// The file is unlinked, occupies no blocks, and disappears at EmptyCache or process exit. FillCache is not safe for
// concurrent use. It does nothing unless Filling.
func FillCache(dir string, leave int64) (filled int64, err error) {
	size := freeMemory() - leave
	if size <= 0 || !Filling() {
		return 0, nil
	}
	f, err := os.CreateTemp(dir, "hole")
	if err != nil {
		return 0, err
	}
	holes = append(holes, f)
	if err = os.Remove(f.Name()); err == nil {
		err = f.Truncate(size)
	}
	for p, off := make([]byte, 1<<20), int64(0); off < size && err == nil; off += int64(len(p)) {
		if _, err = f.ReadAt(p, off); err == io.EOF {
			err = nil
		}
	}
	if err != nil {
		return 0, fmt.Errorf("fill the page cache: %w", err)
	}
	if lost := freeMemory() - leave; lost > max(size/2, 1<<30) {
		fmt.Fprintf(os.Stderr, "warning: %d MiB of the page cache were reclaimed while it was filled,\nwhich can stall "+
			"the disk; run again with FILL=0\n", lost>>20)
	}
	return size, nil
}

// Filling reports whether benchmarks should fill the page cache. FILL=0 in the environment is for machines that keep
// reclaiming it.
func Filling() bool { return os.Getenv("FILL") != "0" }

func freeMemory() int64 {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // cannot fail with a valid pointer
	return int64(info.Freeram) * int64(info.Unit)
}

// Settle flushes the file system that holds dir, and waits until small syncs there have not stalled for the given time.
// It gives up with a warning after ten times as long.
//
// Linux reports free pages to a virtual machine's host two seconds after they were freed, and the host may serve the
// disk slowly while it unmaps them. Deleting one side's files would otherwise stall the next side, but only if that one
// flushes.
func Settle(ctx context.Context, dir string, quiet time.Duration) error {
	const stall, pause = 40 * time.Millisecond, 10 * time.Millisecond
	if err := Flush(dir); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, "probe")
	if err != nil {
		return err
	}
	defer func() { _, _ = f.Close(), os.Remove(f.Name()) }() // it holds no data
	begin := time.Now()
	for stalled := begin; time.Since(stalled) < quiet && ctx.Err() == nil; time.Sleep(pause) {
		if time.Since(begin) > 10*quiet {
			fmt.Fprintf(os.Stderr, "warning: syncs in %s keep taking more than %v; measuring anyway\n", dir, stall)
			break
		}
		at := time.Now()
		if _, err := f.WriteAt([]byte{0}, 0); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
		if time.Since(at) > stall {
			stalled = time.Now()
		}
	}
	return ctx.Err()
}
