package uring

import (
	"fmt"
	"syscall"
)

// task is one sync in flight.
type task struct {
	job   *job
	file  *file  // held (U8)
	err   *error // where the result goes
	tries int    // retries so far
}

// job is one batch: it is done when left is 0.
type job struct {
	left int           // guarded by FS.mu
	done chan struct{} // capacity 1
}

// maxTries is the number of retries without progress before giving up on the ring.
const maxTries = 64

// step is the next action for a task after a completion.
type step int

const (
	stepDone  step = iota // the result is final
	stepAgain             // submit it again
	stepPlain             // repeat it by a system call, whose result is final (U6)
)

// complete records a sync's result, which is -errno on error, and returns the next step. Only a sync that never started or
// was interrupted is retried: the kernel reports an error once, and a second sync would hide it (disk.D3).
func (t *task) complete(res int32) step {
	switch errno := syscall.Errno(-res); {
	case res >= 0:
	case errno == syscall.ECANCELED:
		return stepPlain
	case (errno == syscall.EINTR || errno == syscall.EAGAIN) && t.tries < maxTries:
		t.tries++
		return stepAgain
	default:
		*t.err = t.file.syncError(errno)
	}
	return stepDone
}

// table gives each task in flight a slot. A tag names a slot and its generation:
//
//	 63          32 31           0
//	+--------------+--------------+
//	|  generation  |  slot index  |
//	+--------------+--------------+
type table struct {
	slots []slot
	free  []uint32 // indexes
}

type slot struct {
	task
	generation uint32
	live       bool
}

func newTable(n int) *table {
	t := &table{slots: make([]slot, n), free: make([]uint32, n)}
	for i := range t.free {
		t.free[i] = uint32(n - 1 - i)
	}
	return t
}

// live is how many slots are taken.
func (t *table) live() int { return len(t.slots) - len(t.free) }

func (t *table) full() bool { return len(t.free) == 0 }

// take gives a task a slot. The table must not be full.
func (t *table) take(k task) (tag uint64) {
	i := t.free[len(t.free)-1]
	t.free = t.free[:len(t.free)-1]
	s := &t.slots[i]
	s.task, s.live = k, true
	return t.tag(i)
}

func (t *table) tag(i uint32) uint64 { return uint64(t.slots[i].generation)<<32 | uint64(i) }

// find returns the task of a tag. It fails for a stale or invalid tag (U2).
func (t *table) find(tag uint64) (*task, error) {
	i := uint32(tag)
	if uint64(i) >= uint64(len(t.slots)) {
		return nil, fmt.Errorf("a completion for slot %d of %d", i, len(t.slots))
	}
	s := &t.slots[i]
	if !s.live || s.generation != uint32(tag>>32) {
		return nil, fmt.Errorf("a completion for generation %d of slot %d, which is at %d (in use: %t)", tag>>32, i, s.generation, s.live)
	}
	return &s.task, nil
}

// renew invalidates a live slot's tag and returns its next one.
func (t *table) renew(tag uint64) uint64 {
	i := t.mustLive(tag)
	t.slots[i].generation++
	return t.tag(i)
}

// drop frees a slot and clears its references.
func (t *table) drop(tag uint64) {
	i := t.mustLive(tag)
	s := &t.slots[i]
	s.task, s.live = task{}, false
	s.generation++
	t.free = append(t.free, i)
}

func (t *table) mustLive(tag uint64) uint32 {
	if _, err := t.find(tag); err != nil {
		panic("uring: " + err.Error())
	}
	return uint32(tag)
}
