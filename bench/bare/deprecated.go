package bare

import (
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// The benchmarks do not use the names in this file. They stay because they were released.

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
// The file is unlinked, occupies no blocks, and disappears at EmptyCache or process exit. FillCache is not safe for
// concurrent use. It does nothing unless Filling.
//
// Deprecated: Use KeepBacked, which survives the reclaim of an idle page cache.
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

func freeMemory() int64 {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // cannot fail with a valid pointer
	return int64(info.Freeram) * int64(info.Unit)
}

// Ticker wakes one goroutine on an absolute schedule, using a timerfd in the runtime's poller. Go's own timers can fire
// a millisecond late in an idle process, which would dominate a latency benchmark.
type Ticker struct {
	f     *os.File
	begin time.Time
}

// NewTicker starts a schedule with one tick per period. The first is due one period from now.
//
// Deprecated: Use NewSchedule.
func NewTicker(period time.Duration) (*Ticker, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("timerfd_create: %w", err)
	}
	t := &Ticker{f: os.NewFile(uintptr(fd), "timerfd")}
	spec := unix.ItimerSpec{Interval: unix.NsecToTimespec(int64(period)), Value: unix.NsecToTimespec(int64(period))}
	t.begin = time.Now()
	if err := unix.TimerfdSettime(fd, 0, &spec, nil); err != nil {
		_ = t.f.Close() // report the first error
		return nil, fmt.Errorf("timerfd_settime: %w", err)
	}
	return t, nil
}

// Begin returns the start of the schedule. Tick n, counted from 1, is due n periods later.
func (t *Ticker) Begin() time.Time { return t.begin }

// Wait blocks until the next tick and returns the number of ticks since the last call: more than one if the caller is
// late.
func (t *Ticker) Wait() (due int, err error) {
	var b [8]byte
	if _, err := t.f.Read(b[:]); err != nil {
		return 0, err
	}
	return int(binary.NativeEndian.Uint64(b[:])), nil
}

// Close stops the ticker.
func (t *Ticker) Close() error { return t.f.Close() }
