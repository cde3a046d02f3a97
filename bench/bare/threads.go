package bare

import (
	"bytes"
	"os"
	"path/filepath"
	"time"
)

// BusyThreads counts this process's threads, including io_uring workers, that are running or blocked on disk I/O
// (states R and D in /proc/self/task/*/stat).
func BusyThreads() (n int) {
	tasks, err := filepath.Glob("/proc/self/task/*/stat")
	if err != nil {
		panic(err) // the pattern is valid
	}
	for _, name := range tasks {
		b, err := os.ReadFile(name)
		if err != nil {
			continue // the thread has exited
		}
		if at := bytes.LastIndexByte(b, ')'); at >= 0 && at+2 < len(b) && (b[at+2] == 'R' || b[at+2] == 'D') {
			n++
		}
	}
	return n
}

// threadsTick is the sampling interval of WatchThreads. Sampling allocates per thread, which shows in a round's
// results.
const threadsTick = 20 * time.Millisecond

// WatchThreads samples BusyThreads until the returned function is called, which returns the maximum.
func WatchThreads() (peak func() int) {
	stop, done := make(chan struct{}), make(chan int)
	go func() {
		tick := time.NewTicker(threadsTick)
		defer tick.Stop()
		n := 0
		for {
			select {
			case <-stop:
				done <- n
				return
			case <-tick.C:
				n = max(n, BusyThreads())
			}
		}
	}()
	return func() int { close(stop); return <-done }
}
