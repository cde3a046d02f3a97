package work

import "github.com/streambus/streambus/engine/internal/lock"

// Job is recurring work, such as the pending tasks of a log. Its owner adds it again only after its Run has begun, so a
// Queue holds it at most once.
type Job interface{ Run() }

// Queue holds the work of one goroutine: functions, which run first, and jobs. Each kind runs in the order of arrival.
// A Queue is safe for concurrent use.
type Queue struct {
	wake chan struct{}

	mu     lock.Mutex
	funcs  []func()
	jobs   []Job
	closed bool
}

// NewQueue returns an empty queue.
func NewQueue() *Queue { return &Queue{wake: make(chan struct{}, 1)} }

// Add queues j, even after Close.
func (q *Queue) Add(j Job) {
	q.mu.Lock()
	q.jobs = append(q.jobs, j)
	q.mu.Unlock()
	q.Signal()
}

// Do queues f. It returns false if the queue is closed, and the caller must then release what f would have released.
func (q *Queue) Do(f func()) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return false
	}
	q.funcs = append(q.funcs, f)
	q.Signal()
	return true
}

// Close makes later calls of Do fail. What is queued stays queued.
func (q *Queue) Close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
}

// Signal wakes the queue's goroutine. It never blocks.
func (q *Queue) Signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// Signaled returns the channel that Signal sends on, for a goroutine that calls RunNext in a loop of its own.
func (q *Queue) Signaled() <-chan struct{} { return q.wake }

// Run runs work as it arrives. When stopped is closed, it drains the queue and returns.
func (q *Queue) Run(stopped <-chan struct{}) {
	for {
		q.Drain()
		select {
		case <-q.wake:
		case <-stopped:
			q.Drain()
			return
		}
	}
}

// Drain runs work until the queue is empty.
func (q *Queue) Drain() {
	for q.RunNext() {
	}
}

// RunNext runs the next function or job. It returns false if the queue is empty.
func (q *Queue) RunNext() bool {
	switch f, j := q.take(); {
	case f != nil:
		f()
	case j != nil:
		j.Run()
	default:
		return false
	}
	return true
}

// take removes the next function or job. It clears the slot, so that the array does not keep finished work alive.
func (q *Queue) take() (f func(), j Job) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case len(q.funcs) > 0:
		f, q.funcs[0] = q.funcs[0], nil
		q.funcs = q.funcs[1:]
	case len(q.jobs) > 0:
		j, q.jobs[0] = q.jobs[0], nil
		q.jobs = q.jobs[1:]
	}
	return f, j
}
