package work

import (
	"sync"

	"github.com/streambus/streambus/engine/internal/lock"
)

// diskSlots bounds the logs whose files are created, read or removed concurrently. Each blocks a thread, and the disk
// merges concurrent syncs: a thousand logs take ten times as long one at a time, and a higher limit gains nothing.
const diskSlots = 32

// NameLocks has one lock for each name, so that operations on different names proceed concurrently. A holder holds no
// mutex, and so may do I/O.
type NameLocks struct {
	slots chan struct{} // the semaphore of WithDiskSlot

	mu       lock.Mutex
	unlocked sync.Cond       // signaled when a name is unlocked
	busy     map[string]bool // locked names
	all      bool            // LockAll holds or awaits all names
}

// NewNameLocks returns locks of which none is held.
func NewNameLocks() *NameLocks {
	n := &NameLocks{slots: make(chan struct{}, diskSlots), busy: map[string]bool{}}
	n.unlocked.L = &n.mu
	return n
}

// Lock waits for a name and locks it.
func (n *NameLocks) Lock(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for n.all || n.busy[name] {
		n.unlocked.Wait()
	}
	n.busy[name] = true
}

// Unlock unlocks a name.
func (n *NameLocks) Unlock(name string) {
	n.mu.Lock()
	delete(n.busy, name)
	n.mu.Unlock()
	n.unlocked.Broadcast()
}

// LockAll waits until no name is locked. Lock blocks from the start of that wait until UnlockAll.
func (n *NameLocks) LockAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for n.all {
		n.unlocked.Wait()
	}
	n.all = true
	for len(n.busy) > 0 {
		n.unlocked.Wait()
	}
}

// LockAllWaits reports whether LockAll is waiting for a locked name.
func (n *NameLocks) LockAllWaits() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.all && len(n.busy) > 0
}

// UnlockAll ends LockAll.
func (n *NameLocks) UnlockAll() {
	n.mu.Lock()
	n.all = false
	n.mu.Unlock()
	n.unlocked.Broadcast()
}

// WithDiskSlot runs f when fewer than diskSlots others are running. f must wait only for the disk.
func (n *NameLocks) WithDiskSlot(f func() error) error {
	n.slots <- struct{}{}
	defer func() { <-n.slots }()
	return f()
}
