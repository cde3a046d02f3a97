package uring

import (
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/disk"
)

// watchedQueue is a ring that reports the thread of each submission, and completes a request only on demand.
type watchedQueue struct {
	*memQueue
	threads chan int
	allowed int   // completions
	first   int32 // the result of the first
}

func newWatchedQueue() *watchedQueue {
	q := &watchedQueue{memQueue: newMemQueue(1, commitEntries), threads: make(chan int, 1)}
	q.withhold = func(request) bool { return q.allowed == 0 }
	q.syncResult = func(request) (res int32) {
		q.allowed--
		res, q.first = q.first, 0
		return res
	}
	return q
}

func (q *watchedQueue) submit() (int, error) {
	q.threads <- syscall.Gettid()
	return q.memQueue.submit()
}

// TestThreadWithRequestsRunsNothingElse checks U10. With one processor, the scheduler would run the test on the thread
// that the submitter has just left, and a system call of the test could then block that thread.
func TestThreadWithRequestsRunsNothingElse(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for name, c := range map[string]struct {
		submissions int
		do          func(*FS, *commitQueue, disk.File)
	}{
		"write of a commit": {1, func(_ *FS, q *commitQueue, f disk.File) {
			q.Write(&disk.WriteOp{File: f, Bufs: [][]byte{{1}}})
			q.Wait()
		}},
		"sync of a commit":     {1, func(_ *FS, q *commitQueue, f disk.File) { _ = q.Sync([]disk.SyncOp{{File: f}}) }},
		"sync of a checkpoint": {1, func(s *FS, _ *commitQueue, f disk.File) { _ = s.SyncBatch([]disk.File{f}) }},
		"interrupted sync, which the reaper repeats": {2, func(s *FS, _ *commitQueue, f disk.File) {
			q := s.q.(*watchedQueue)
			q.set(func() { q.first = -int32(syscall.EINTR) })
			_ = s.SyncBatch([]disk.File{f})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			shared, own := newWatchedQueue(), newWatchedQueue()
			s := newFS(disk.OS{}, shared, 4)
			defer func() { _ = s.Close() }()
			f, err := s.Create(filepath.Join(t.TempDir(), "f"))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = f.Close() }()
			var submitter sync.WaitGroup
			defer submitter.Wait()
			submitter.Go(func() { c.do(s, &commitQueue{q: own}, f) })
			for range c.submissions {
				ring, thread := shared, 0
				select {
				case thread = <-shared.threads:
				case thread = <-own.threads:
					ring = own
				}
				runtime.Gosched()
				if syscall.Gettid() == thread {
					t.Error("another goroutine runs on a thread that has a request in flight")
				}
				ring.set(func() { ring.allowed++ })
			}
		})
	}
}
