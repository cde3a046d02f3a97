package work

import "github.com/streambus/streambus/engine/internal/lock"

// Coalescer runs an operation once for all waiting callers. A caller that arrives during a run waits for the next one,
// because the current run may have missed the caller's change.
type Coalescer struct {
	token chan struct{} // holds one token, except during a run

	mu   lock.Mutex
	next *run // the run that has not started, or nil
}

type run struct {
	done chan struct{}
	err  error // valid once done is closed
}

// NewCoalescer returns an idle Coalescer.
func NewCoalescer() *Coalescer {
	c := &Coalescer{token: make(chan struct{}, 1)}
	c.token <- struct{}{}
	return c
}

// Do returns after a run of f that started after the call. Concurrent callers must pass the same f, and share its
// error.
func (c *Coalescer) Do(f func() error) error {
	// The first caller of the next run performs it, and the others wait for its result.
	c.mu.Lock()
	r, first := c.next, c.next == nil
	if first {
		r = &run{done: make(chan struct{})}
		c.next = r
	}
	c.mu.Unlock()
	if !first {
		<-r.done
		return r.err
	}

	// Callers join this run until the previous one has ended. Those that come later must start another.
	<-c.token
	defer func() { c.token <- struct{}{} }()
	c.mu.Lock()
	c.next = nil
	c.mu.Unlock()

	r.err = f()
	close(r.done)
	return r.err
}

// Exclusive runs f while no other run is in progress.
func (c *Coalescer) Exclusive(f func() error) error {
	<-c.token
	defer func() { c.token <- struct{}{} }()
	return f()
}
