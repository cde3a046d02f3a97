package engine

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/fault"
)

// Who works on a log for longer than its lock may be held has a lane (internal/core), and holds a value of its type: turn, care, pen. Lanes
// are waited for by Log.moved, so who waits holds no mutex, and a disk that is slow can be tried in false time (testing/synctest).

// lanes are how they are entered and left. What is known of them is in Log.core.
type lanes struct {
	l     *Log
	asked chan struct{} // closed while somebody wants the log alone, or has it so, and when it is closed; guarded by the log's lock
}

// enter waits until lanes are free, and takes them. It says no when the log is dropped.
func (x *lanes) enter(lanes core.Locks) bool {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	for !l.core.TryLock(lanes) {
		if l.core.Dropped() {
			return false
		}
		l.moved.Wait()
	}
	return true
}

// tryEnter takes lanes if they are free. If not, what was wanted is asked for again when somebody leaves his.
func (x *lanes) tryEnter(lanes core.Locks, wanted wants) bool {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.core.TryLock(lanes) {
		return true
	}
	if !l.core.Dropped() {
		l.todo.missed |= wanted
	}
	return false
}

func (x *lanes) leave(lanes core.Locks) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	l.core.Unlock(lanes)
	if lanes&core.SegmentListLock != 0 {
		l.shelf.tidy()
	}
	if lanes != core.WriteBackLock {
		l.todo.want(l.todo.missed)
		l.todo.missed = 0
	}
	l.moved.Broadcast()
}

// alone is the right to do anything with a log: nobody else works on its files, and nothing is appended.
type alone struct {
	turn
}

// alone calls off whoever seals or cleans the log's segments, keeps appends out, and waits until nothing is on its way through a committer. It
// is to be left also after an error. Errors: ErrClosed, ErrFailed.
func (x *lanes) alone() (alone, error) {
	l := x.l
	a := alone{turn{l}}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.core.RequestExclusive()
	x.callOff()
	for !l.core.TryExclusive() {
		if l.core.Dropped() {
			x.done()
			return alone{}, fmt.Errorf("%w: %s", ErrClosed, l.name)
		}
		l.moved.Wait()
	}
	for !l.core.Idle() && l.e.Err() == nil {
		l.moved.Wait()
	}
	return a, l.e.Err()
}

// leave gives the log back to the others. Who looked for segments to seal or clean meanwhile saw none.
func (a alone) leave() {
	if a.l == nil {
		return
	}
	a.l.mu.Lock()
	a.l.lanes.done()
	a.l.todo.missed |= wantCare
	a.l.mu.Unlock()
	a.l.lanes.leave(core.MaintenanceLock | core.SegmentListLock)
}

// done ends what core.Ask began. Callers hold mu.
func (x *lanes) done() {
	l := x.l
	l.core.EndExclusive()
	if !l.core.ExclusiveRequested() {
		x.asked = make(chan struct{})
	}
}

// callOff ends the work of whoever has Care. Callers hold mu.
func (x *lanes) callOff() {
	if !x.isAsked() {
		close(x.asked)
		x.l.moved.Broadcast() // to him, if he waits for the Turn
	}
}

// isAsked says that somebody wants the log alone, or has it so. Callers hold mu.
func (x *lanes) isAsked() bool {
	select {
	case <-x.asked:
		return true
	default:
		return false
	}
}

// busy says that somebody wants the log alone, or has it so, which may last.
func (x *lanes) busy() bool {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return x.isAsked()
}

// idle waits until nobody changes the files of a log that was stopped, nor will: who is at it ends soon, and may need a checkpoint for that.
func (x *lanes) idle() {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.core.Held(core.MaintenanceLock|core.SegmentListLock) || l.core.ExclusiveRequested() {
		l.moved.Wait()
	}
}

func (x *lanes) closed() bool {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.core.Closed()
}

// care is the right to work on a log's whole segments. It is lost when somebody wants the log alone.
type care struct{ l *Log }

// errCalledOff ends work on a log's segments when somebody needs the log. It is taken up again after that.
var errCalledOff = errors.New("the log is needed")

// noLimit is a rate of atWork.
const noLimit = math.MaxInt64

// atWork is a limiter of long work: so many bytes a second. It ends the work when the engine or the log is closed, which waits for it, and when
// somebody wants the log alone.
func (c care) atWork(bytesPerSecond int64) func(n int) error {
	l := c.l
	timer := time.NewTimer(time.Hour)
	timer.Stop()
	return func(n int) error {
		l.mu.Lock()
		closed, asked := l.core.Closed(), l.lanes.asked
		l.mu.Unlock()
		if closed {
			return fmt.Errorf("%w: %s", ErrClosed, l.name)
		}
		timer.Reset(time.Duration(float64(n) / float64(bytesPerSecond) * float64(time.Second)))
		select {
		case <-timer.C:
			return nil
		case <-asked:
			return errCalledOff
		case <-l.e.vol.Stopped():
			return fault.ErrStopped
		case <-l.e.vol.Failed():
			return fault.ErrStopped
		}
	}
}

// turn waits for the last step of the work. Errors: errCalledOff, ErrClosed.
func (c care) turn() (turn, error) {
	l := c.l
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		switch {
		case l.core.Closed():
			return turn{}, fmt.Errorf("%w: %s", ErrClosed, l.name)
		case l.core.Interrupted():
			return turn{}, errCalledOff
		case l.core.TryLock(core.SegmentListLock):
			return turn{l}, nil
		}
		l.moved.Wait()
	}
}

func (c care) leave() { c.l.lanes.leave(core.MaintenanceLock) }

// has says whether p is still a part of the log, which is open: what is found in one that was cut, compacted or trimmed away meanwhile does not
// count.
func (x *shelf) has(p *part) bool {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.core.Closed() && slices.Contains(x.parts, p)
}
