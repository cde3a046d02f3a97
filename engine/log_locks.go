package engine

import (
	"errors"
	"fmt"

	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/pace"
)

// Work that takes too long for the log's mutex holds an operation lock (internal/core), represented by a value of type
// segmentListLock, maintenanceLock, writeBehindLock or exclusiveLock. Waiters block on Log.changed and hold no mutex, so
// tests can simulate a slow disk with testing/synctest.
//
// opLocks has the operations that all these locks share. The maintenance lock follows, and then the exclusive lock, which
// interrupts it. The other two are beside their users, in write_roll.go and write_behind.go.

// opLocks acquires and releases a log's operation locks. Their state is in Log.core.
type opLocks struct {
	l *Log
	// interrupted is closed while the exclusive lock is requested or held, and when the log stops. The log's mutex guards
	// the field, because endExclusive replaces the channel.
	interrupted chan struct{}
}

// lock waits for the given locks and takes them. It returns false if the log is dropped.
func (x *opLocks) lock(locks core.Locks) bool {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	for !l.core.TryLock(locks) {
		if l.core.Dropped() {
			return false
		}
		l.changed.Wait()
	}
	return true
}

// tryLock takes the given locks if they are free. Otherwise the wanted tasks are requested again when a lock is
// released.
func (x *opLocks) tryLock(locks core.Locks, wanted task) bool {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.core.TryLock(locks) {
		return true
	}
	if !l.core.Dropped() {
		l.tasks.missed |= wanted
	}
	return false
}

// unlock releases the given locks, and catches up on the work that they have held off: it removes trimmed segments from
// the list, and requests the tasks that found a lock held.
func (x *opLocks) unlock(locks core.Locks) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	l.core.Unlock(locks)
	if locks&core.SegmentListLock != 0 {
		l.segments.removeTrimmed()
	}
	if locks != core.WriteBehindLock {
		l.tasks.requestLocked(l.tasks.missed)
		l.tasks.missed = 0
	}
	l.changed.Broadcast()
}

// closed reports whether the log is closed. It is the cancel condition of a Volume.Retry on the log's files.
func (x *opLocks) closed() bool {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.core.Closed()
}

// awaitIdle waits until nothing changes the files of a stopped log any more. Work in progress ends soon, but may need a
// checkpoint to do so.
func (x *opLocks) awaitIdle() {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.core.Held(core.MaintenanceLock|core.SegmentListLock) || l.core.ExclusiveRequested() {
		l.changed.Wait()
	}
}

// maintenanceLock is a held core.MaintenanceLock: the right to work on a log's rolled segments. A request for the
// exclusive lock interrupts its holder.
type maintenanceLock struct{ l *Log }

// errInterrupted ends maintenance when the exclusive lock is requested. Maintenance resumes afterwards.
var errInterrupted = errors.New("maintenance interrupted")

// lockMaintenance waits for the maintenance lock. It returns false if the log is dropped.
func (x *opLocks) lockMaintenance() (c maintenanceLock, ok bool) {
	return maintenanceLock{x.l}, x.lock(core.MaintenanceLock)
}

func (c maintenanceLock) unlock() { c.l.locks.unlock(core.MaintenanceLock) }

// limiter paces long work as the given task. It fails when the engine or the log is closed, or the exclusive lock is
// requested, because those wait for the work to end.
func (c maintenanceLock) limiter(t pace.Task) func(n int) error {
	l := c.l
	return func(n int) error {
		l.mu.Lock()
		closed, interrupted := l.core.Closed(), l.locks.interrupted
		l.mu.Unlock()
		if closed {
			return fmt.Errorf("%w: %s", ErrClosed, l.name)
		}
		if l.e.Err() == nil {
			granted := l.e.pacer.Wait(t, int64(n), interrupted)
			if granted {
				return nil
			}
		}

		// The work must end. Tell the caller whether it will resume.
		select {
		case <-interrupted:
			return errInterrupted
		default:
			return fault.ErrStopped
		}
	}
}

// lockSegmentList waits for the segment-list lock, for the last step of the work. Errors: errInterrupted, ErrClosed.
func (c maintenanceLock) lockSegmentList() (segmentListLock, error) {
	l := c.l
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		switch {
		case l.core.Closed():
			return segmentListLock{}, fmt.Errorf("%w: %s", ErrClosed, l.name)
		case l.core.Interrupted():
			return segmentListLock{}, errInterrupted
		case l.core.TryLock(core.SegmentListLock):
			return segmentListLock{l}, nil
		}
		l.changed.Wait()
	}
}

// exclusiveLock is exclusive access to a log: nothing else works on its files, and nothing is appended.
type exclusiveLock struct {
	segmentListLock
}

// lockExclusive interrupts maintenance, blocks appends, and waits until the log has nothing queued in a committer. The
// caller must unlock the result even after an error. Errors: ErrClosed, ErrFailed.
func (x *opLocks) lockExclusive() (exclusiveLock, error) {
	l := x.l
	a := exclusiveLock{segmentListLock{l}}
	l.mu.Lock()
	defer l.mu.Unlock()

	l.core.RequestExclusive()
	x.interrupt()
	for !l.core.TryExclusive() {
		if l.core.Dropped() {
			x.endExclusive()
			return exclusiveLock{}, fmt.Errorf("%w: %s", ErrClosed, l.name)
		}
		l.changed.Wait()
	}

	// Appends are paused now, but earlier batches and trims may still be on their way through a committer.
	for !l.core.Idle() && l.e.Err() == nil {
		l.changed.Wait()
	}
	return a, l.e.Err()
}

// unlock releases the log, and requests maintenance, which could not run meanwhile.
func (a exclusiveLock) unlock() {
	if a.l == nil {
		return
	}
	a.l.mu.Lock()
	a.l.locks.endExclusive()
	a.l.tasks.missed |= taskMaintain
	a.l.mu.Unlock()
	a.l.locks.unlock(core.MaintenanceLock | core.SegmentListLock)
}

// endExclusive undoes core.RequestExclusive. The caller holds mu.
func (x *opLocks) endExclusive() {
	l := x.l
	l.core.EndExclusive()
	if !l.core.ExclusiveRequested() {
		x.interrupted = make(chan struct{})
	}
}

// lockForDrop takes the exclusive lock and the snapshot lock of a stopped log, and never releases them. It thus waits for
// all work in the log's directory, and prevents more. Work by path name could otherwise affect a new log of the same name.
func (x *opLocks) lockForDrop() {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	l.core.RequestExclusive()
	for !l.core.TryExclusive() {
		l.changed.Wait()
	}
	for !l.core.TryLock(core.SnapshotLock) {
		l.changed.Wait()
	}
	l.core.Drop()
	l.changed.Broadcast()
}

// interrupt stops the holder of the maintenance lock. The caller holds mu.
func (x *opLocks) interrupt() {
	if !x.isInterrupted() {
		close(x.interrupted)
		// The holder may be waiting for the segment-list lock, and not on the channel.
		x.l.changed.Broadcast()
	}
}

// isInterrupted reports whether the exclusive lock is requested or held. The caller holds mu.
func (x *opLocks) isInterrupted() bool {
	select {
	case <-x.interrupted:
		return true
	default:
		return false
	}
}

// busy reports whether the exclusive lock is requested or held, which may last long.
func (x *opLocks) busy() bool {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return x.isInterrupted()
}
