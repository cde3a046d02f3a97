package uring

import (
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// memQueue is a simulated ring. It consumes requests partially, completes them in any order, interrupts them, and
// injects bogus completions.
type memQueue struct {
	mu      sync.Mutex
	change  sync.Cond
	rng     *rand.Rand
	size    int
	pushed  []request
	held    []request
	overdue bool // the deadline is over
	stopped bool
	exited  bool
	peak    int // peak number of requests in flight

	odd        int                         // one result in this many is unusual; 0 for none
	submitErr  error                       // returned by submit if not nil
	withhold   func(request) bool          // selects requests that do not complete
	stray      []completion                // completions without a request
	syncResult func(r request) (res int32) // nil: 0
}

func newMemQueue(seed uint64, size int) *memQueue {
	q := &memQueue{rng: rand.New(rand.NewPCG(seed, 1)), size: size}
	q.change.L = &q.mu
	return q
}

func (q *memQueue) push(r request) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.pushed) == q.size {
		return false
	}
	q.pushed = append(q.pushed, r)
	return true
}

func (q *memQueue) submit() (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.submitErr != nil:
		return 0, q.submitErr
	case q.oddly():
		return 0, []error{nil, syscall.EINTR, syscall.EAGAIN, syscall.EBUSY}[q.rng.IntN(4)]
	}
	n := len(q.pushed)
	if q.odd > 0 {
		n = 1 + q.rng.IntN(n)
	}
	q.held = append(q.held, q.pushed[:n]...)
	q.pushed = slices.Delete(q.pushed, 0, n)
	q.peak = max(q.peak, len(q.held))
	q.change.Broadcast()
	return n, nil
}

func (q *memQueue) oddly() bool { return q.odd > 0 && q.rng.IntN(q.odd) == 0 }

// ready returns the index of a request that may complete, or -1.
func (q *memQueue) ready() int {
	var at []int
	for i, r := range q.held {
		if q.withhold == nil || !q.withhold(r) {
			at = append(at, i)
		}
	}
	if len(at) == 0 {
		return -1
	}
	return at[q.rng.IntN(len(at))]
}

func (q *memQueue) wait() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for {
		switch {
		case q.stopped:
			return errStopped
		case q.overdue && q.ready() < 0 && len(q.stray) == 0:
			return os.ErrDeadlineExceeded
		case q.ready() >= 0, len(q.stray) > 0, q.oddly():
			return nil
		}
		q.change.Wait()
	}
}

func (q *memQueue) waitFor(int) error { return q.wait() }

func (q *memQueue) idle() error { return q.wait() }

func (q *memQueue) submitRaw() (int, error) { return q.submit() }

func (q *memQueue) processTime() time.Duration { return 0 }

func (q *memQueue) allowWorkers(int) {}

func (q *memQueue) hold(int) error { return nil }

func (q *memQueue) reap(c []completion) (n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for ; n < len(c) && len(q.stray) > 0; n++ {
		c[n], q.stray = q.stray[0], q.stray[1:]
	}
	for n < len(c) && !(n > 0 && q.oddly()) {
		i := q.ready()
		if i < 0 {
			break
		}
		r := q.held[i]
		q.held = slices.Delete(q.held, i, i+1)
		c[n] = completion{tag: r.tag, res: q.result(r)}
		n++
	}
	return n
}

func (q *memQueue) result(r request) int32 {
	switch {
	case q.syncResult != nil:
		return q.syncResult(r)
	case q.oddly():
		return -int32([]syscall.Errno{syscall.EINTR, syscall.EAGAIN, syscall.ECANCELED}[q.rng.IntN(3)])
	}
	return 0
}

// inject adds a completion without a request.
func (q *memQueue) inject(c completion) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.stray = append(q.stray, c)
	q.change.Broadcast()
}

// set changes what the queue does.
func (q *memQueue) set(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	f()
	q.change.Broadcast()
}

func (q *memQueue) deadline(time.Time) { q.set(func() { q.overdue = true }) }
func (q *memQueue) stop()              { q.set(func() { q.stopped = true }) }

func (q *memQueue) exit() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.held) > 0 || q.exited {
		panic("exit with requests in flight, or twice")
	}
	q.exited = true
}
