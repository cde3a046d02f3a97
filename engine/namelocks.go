package engine

import (
	"sync"

	"github.com/streambus/streambus/engine/internal/lock"
)

// maxConcurrentDirs bounds the logs whose files are created, read or removed concurrently. Each blocks a thread, and
// the disk merges concurrent syncs: a thousand logs take ten times as long one at a time, and a higher limit gains
// nothing.
const maxConcurrentDirs = 32

// nameLocks serializes OpenLog and Drop for each log name, and lets different names proceed concurrently. Holders hold
// no mutex.
type nameLocks struct {
	slots chan struct{} // the semaphore of withDiskSlot

	mu       lock.Mutex
	unlocked sync.Cond       // signaled when a name is unlocked
	busy     map[string]bool // locked names
	all      bool            // lockAll holds or awaits all names
}

func newNameLocks() *nameLocks {
	t := &nameLocks{slots: make(chan struct{}, maxConcurrentDirs), busy: map[string]bool{}}
	t.unlocked.L = &t.mu
	return t
}

// lock waits for a name and locks it.
func (t *nameLocks) lock(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.all || t.busy[name] {
		t.unlocked.Wait()
	}
	t.busy[name] = true
}

func (t *nameLocks) unlock(name string) {
	t.mu.Lock()
	delete(t.busy, name)
	t.mu.Unlock()
	t.unlocked.Broadcast()
}

// lockAll waits until no name is locked, and blocks lock until unlockAll.
func (t *nameLocks) lockAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.all {
		t.unlocked.Wait()
	}
	t.all = true
	for len(t.busy) > 0 {
		t.unlocked.Wait()
	}
}

func (t *nameLocks) unlockAll() {
	t.mu.Lock()
	t.all = false
	t.mu.Unlock()
	t.unlocked.Broadcast()
}

// withDiskSlot runs f under the limit of maxConcurrentDirs. f must wait only for the disk.
func (t *nameLocks) withDiskSlot(f func() error) error {
	t.slots <- struct{}{}
	defer func() { <-t.slots }()
	return f()
}

// coalescer runs an operation once for all waiting callers. A caller that arrives during a run waits for the next one,
// which serves everyone who arrived before it starts.
type coalescer struct {
	token chan struct{} // holds one token, except during a run

	mu   lock.Mutex
	next *round // the run that has not started, or nil
}

type round struct {
	done chan struct{}
	err  error // valid once done is closed
}

func newCoalescer() *coalescer {
	t := &coalescer{token: make(chan struct{}, 1)}
	t.token <- struct{}{}
	return t
}

// do returns after a run of f that started after the call. Concurrent callers must pass the same f, and share its
// error.
func (t *coalescer) do(f func() error) error {
	t.mu.Lock()
	r, first := t.next, t.next == nil
	if first {
		r = &round{done: make(chan struct{})}
		t.next = r
	}
	t.mu.Unlock()
	if !first {
		<-r.done
		return r.err
	}
	<-t.token
	defer func() { t.token <- struct{}{} }()
	t.mu.Lock()
	t.next = nil // later callers join the next run
	t.mu.Unlock()
	r.err = f()
	close(r.done)
	return r.err
}

// exclusive runs f while no other run is in progress.
func (t *coalescer) exclusive(f func() error) error {
	<-t.token
	defer func() { t.token <- struct{}{} }()
	return f()
}
