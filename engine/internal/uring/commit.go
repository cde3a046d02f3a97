package uring

import (
	"cmp"
	"fmt"
	"io/fs"
	"runtime"
	"syscall"
	"time"

	"github.com/streambus/streambus/engine/disk"
)

// commitEntries is how many operations a commitQueue has in flight at most.
const commitEntries = 128

// commitWorkers is how many syncs, and writes that extend a file, should run at once. Each takes a kernel worker, and by
// default there are four for each CPU. More syncs than workers run in waves, each with its own flush of the device.
const commitWorkers = 32

// maxVec is the kernel's limit of buffers in one write (IOV_MAX).
const maxVec = 1024

// NewQueue implements disk.Queuer with a dedicated ring. If the kernel refuses another ring or the fence (U9), it
// calls the OnFailure callback and falls back to system calls.
func (s *FS) NewQueue() disk.Queue {
	s.mu.Lock()
	onFailure, fence := s.onFailure, s.fence
	s.mu.Unlock()
	if onFailure == nil {
		onFailure = func(error) {}
	}
	q, err := openFenced(fence)
	if err != nil {
		onFailure(err)
		return disk.NewQueue(s.FS)
	}
	q.allowWorkers(commitWorkers)
	_, err = q.submitRaw() // With nothing to submit, this only probes the kernel.
	return &commitQueue{q: q, onFailure: onFailure, hasRaw: err == nil}
}

// openFenced opens a ring that holds the fence, unless that is nil.
func openFenced(fence disk.Fenced) (queue, error) {
	q, err := openQueue(commitEntries)
	if err != nil || fence == nil {
		return q, err
	}
	fd, err := fence.Fence()
	if err == nil {
		err = q.hold(fd)
	}
	if err != nil {
		q.stop()
		q.exit()
		return nil, fmt.Errorf("its writes could outlive the data directory's lock: %w", err)
	}
	return q, nil
}

// commitQueue is a disk.Queue on a ring. Its owner submits and reaps, so there is no lock and no hand-off to another
// goroutine. The owner keeps the files open (U8). It is locked to its thread from the first request until drain returns
// (U10), so the goroutine that calls Write must also call Wait.
//
// The ring only does the common case. An operation that did not run, and a write that was short, are repeated whole by
// a system call. An error is never retried (U6).
type commitQueue struct {
	q         queue
	onFailure func(error)
	off       bool // the ring has failed (U7)
	locked    bool // the owner is locked to its thread
	hasRaw    bool // the kernel supports submitRaw
	load      load

	ops      []operation // since the last drain; the index is the tag
	unsent   int         // pushed, and not taken by the kernel yet
	inFlight int         // taken, and not completed yet
	vecs     []syscall.Iovec
	done     [64]completion
}

// operation is a write or, if write is nil, a sync. It keeps the buffers referenced (U1).
type operation struct {
	write *disk.WriteOp
	sync  disk.File
	vec   []syscall.Iovec
	res   int32 // the completion's result, or -errno

	// unlinked means that the sync may have overtaken its write, because a link holds only within one submission.
	unlinked bool
}

// notRun is the result of an operation that the ring has not done.
const notRun = -int32(syscall.ECANCELED)

// mustRepeat reports whether the operation did not run, or was interrupted.
func (op *operation) mustRepeat() bool {
	return op.res == notRun || op.res == -int32(syscall.EINTR) || op.res == -int32(syscall.EAGAIN)
}

// failed reports whether the operation has returned an error.
func (op *operation) failed() bool { return op.res < 0 && !op.mustRepeat() }

// finishSync returns the result of a sync, after doing it by a system call if the ring has not.
func (op *operation) finishSync() error {
	switch {
	case op.failed():
		return op.sync.(*file).syncError(syscall.Errno(-op.res))
	case op.mustRepeat(), op.unlinked:
		return op.sync.Sync()
	}
	return nil
}

// Write implements disk.Queue.
func (c *commitQueue) Write(op *disk.WriteOp) {
	f, ok := op.File.(*file)
	if !ok || len(op.Bufs) > maxVec || op.Len() == 0 {
		disk.Syscalls{}.Write(op)
		return
	}

	at := len(c.vecs)
	for _, b := range op.Bufs {
		if len(b) > 0 {
			v := syscall.Iovec{Base: &b[0]}
			v.SetLen(len(b))
			c.vecs = append(c.vecs, v)
		}
	}

	write, r := operation{write: op, vec: c.vecs[at:]}, request{fd: f.fd, vec: c.vecs[at:], off: op.Off}
	if op.Durable && op.Extends {
		c.writeAndSync(write, r)
		return
	}
	r.durable = op.Durable
	if r.durable && c.inFlight == 0 && !c.off {
		c.writeAlone(write, r)
		return
	}
	c.push(write, r)
	c.submit()
}

// writeAndSync submits a write with a sync that the kernel starts when the write has completed. RWF_DSYNC is no
// substitute: on ext4, some kernels do not sync the size of a file that a direct write has extended.
func (c *commitQueue) writeAndSync(write operation, r request) {
	// Both requests must fit into the ring together, or push would submit the write alone.
	if c.inFlight+2 > commitEntries {
		c.drain()
	}

	r.linked = true
	c.push(write, r)
	c.push(operation{sync: write.write.File}, request{fd: r.fd, off: r.off, length: write.write.Len()})

	// Submit the pair in one call. If the kernel takes only the write, the link is broken, and finishSync repeats
	// the sync. The error is ignored here, because the submit below gets it too if it lasts.
	if c.unsent == 2 {
		n, _ := c.q.submit()
		n = min(max(n, 0), 2)
		c.unsent = 2 - n
		c.inFlight += n
	}
	c.ops[len(c.ops)-1].unlinked = c.unsent > 0
	c.submit()
}

// Wait implements disk.Queue.
func (c *commitQueue) Wait() {
	c.drain()
	for i, op := range c.ops {
		switch w := op.write; {
		case w == nil:
			// This is the sync of the previous write. A failed sync is final, so its error replaces any other result.
			w = c.ops[i-1].write
			if w.Err == nil || op.failed() {
				w.Err = op.finishSync()
			}
		case int64(op.res) == w.Len():
			w.Err = nil
		case op.failed():
			w.Err = &fs.PathError{Op: "writev", Path: w.File.(*file).name, Err: syscall.Errno(-op.res)}
		default:
			// The write was short or did not run.
			disk.Syscalls{}.Write(w)
		}
	}
	c.reset()
}

// Sync implements disk.Queue.
func (c *commitQueue) Sync(ops []disk.SyncOp) (err error) {
	for _, op := range ops {
		if f, ok := op.File.(*file); ok {
			c.push(operation{sync: f}, request{fd: f.fd, off: op.Off, length: op.Len})
		} else {
			c.ops = append(c.ops, operation{sync: op.File, res: notRun})
		}
	}
	c.drain()
	for _, op := range c.ops {
		err = cmp.Or(err, op.finishSync())
	}
	c.reset()
	return err
}

// Close implements disk.Queue.
func (c *commitQueue) Close() {
	c.q.stop()
	c.q.exit()
}

func (c *commitQueue) reset() {
	clear(c.ops)
	clear(c.vecs)
	c.ops, c.vecs = c.ops[:0], c.vecs[:0]
}

// push prepares a request. If the ring is full, it waits for the others first (U3).
func (c *commitQueue) push(op operation, r request) {
	if c.unsent+c.inFlight == commitEntries {
		c.drain()
	}
	if !c.locked {
		c.locked = true
		runtime.LockOSThread()
	}
	op.res = notRun
	r.tag = uint64(len(c.ops))
	c.ops = append(c.ops, op)
	switch {
	case c.off:
	case c.q.push(r):
		c.unsent++
	default:
		c.fail(fmt.Errorf("the submission queue is full with %d requests", c.unsent+c.inFlight))
	}
}

func (c *commitQueue) submit() {
	n, err := submitAll(c.q, c.unsent)
	c.unsent -= n
	c.inFlight += n
	if err != nil {
		c.fail(err)
	}
}

// drain returns when the ring holds nothing.
func (c *commitQueue) drain() {
	c.submit()
	for c.inFlight > 0 {
		n := c.q.reap(c.done[:])
		for _, done := range c.done[:n] {
			c.ops[done.tag].res = done.res
		}
		c.inFlight -= n
		if n > 0 {
			continue
		}

		// After a failed wait the kernel may still use the buffers, so poll until every request has completed.
		if err := c.q.waitFor(c.inFlight); err != nil {
			c.fail(fmt.Errorf("wait: %w", err))
			time.Sleep(time.Millisecond)
		}
	}

	if c.locked {
		c.locked = false
		runtime.UnlockOSThread()
	}
}

// fail stops using the ring. Nothing is submitted again, so requests that the kernel has not taken never run.
func (c *commitQueue) fail(err error) {
	if !c.off {
		c.onFailure(fmt.Errorf("io_uring: %w", err))
	}
	c.off = true
	c.unsent = 0
}
