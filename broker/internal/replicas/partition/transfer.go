package partition

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// ErrTransferring reports that a leadership transfer is in progress. Shortly, either the new leader or this one accepts
// appends again.
var ErrTransferring = fmt.Errorf("%w: leadership transfer in progress", ErrNotLeader)

// appendGate pauses appends during a leadership transfer. They wait briefly and then go to the next leader.
type appendGate struct {
	mu      sync.Mutex    // never held across an append, which may wait for the disk
	paused  chan struct{} // closed when the pause ends; nil if not paused
	active  int           // appends in progress
	drained chan struct{} // closed when active drops to 0; nil if no goroutine waits for that
}

// enter starts an append, which must end with exit. It returns false while the gate is paused.
func (g *appendGate) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.paused != nil {
		return false
	}
	g.active++
	return true
}

func (g *appendGate) exit() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.active--
	if g.active == 0 && g.drained != nil {
		close(g.drained)
		g.drained = nil
	}
}

// maxPause limits a pause that neither a new role nor AbortTransfer ends.
const maxPause = time.Second

// drain pauses the gate and waits for the appends in progress. onTimeout is called after maxPause. Errors: the
// context's.
func (g *appendGate) drain(ctx context.Context, onTimeout func(pause chan struct{})) error {
	drained := g.pause(onTimeout)
	if drained == nil {
		return nil
	}
	select {
	case <-drained:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for appends in progress: %w", context.Cause(ctx))
	}
}

// pause blocks new appends. It returns a channel that is closed when none is in progress, or nil if none is.
func (g *appendGate) pause(onTimeout func(pause chan struct{})) (drained chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.paused == nil {
		pause := make(chan struct{})
		g.paused = pause
		time.AfterFunc(maxPause, func() { onTimeout(pause) })
	}
	if g.active > 0 && g.drained == nil {
		g.drained = make(chan struct{})
	}
	return g.drained
}

// current identifies the current pause for resume. It returns nil if the gate is not paused.
func (g *appendGate) current() chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.paused
}

// resume ends the given pause, if it is still the current one.
func (g *appendGate) resume(pause chan struct{}) (resumed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	resumed = pause != nil && pause == g.paused
	if resumed {
		close(g.paused)
		g.paused = nil
	}
	return resumed
}

// PrepareTransfer pauses appends in a leader epoch and returns when the whole ISR has the whole log, so that any member
// can become leader. The pause ends with a new leader, with AbortTransfer, or after maxPause. The controller may
// transfer leadership while the partition epoch is below until. For a demoted leader it is enough if the ISR has the
// acknowledged records when ctx ends; producers retry the others. Errors: ErrNotLeader, the context's; appends resume
// then.
func (l Leader) PrepareTransfer(ctx context.Context, epoch batch.Epoch, until int32) (err error) {
	r := l.Role()
	if !r.Leads() || r.Epoch != epoch || len(r.ISR) < 2 {
		return fmt.Errorf("%w, or no other replica is in sync", ErrNotLeader)
	}

	// If the ISR does not catch up in time, abort the transfer, unless a demoted leader may go ahead regardless.
	defer func() {
		if err != nil && l.canAbandonAppends(epoch) {
			err = nil
		} else if err != nil {
			l.AbortTransfer()
		}
	}()

	l.step(TransferStarted{max(until, r.PartitionEpoch+1)}, nil)
	if err := l.gate.drain(ctx, l.abortTransfer); err != nil {
		return err
	}

	// No append is in progress now, so this offset covers every record that was acknowledged with acks=1.
	end := l.log.EndOffset()
	return l.waitUntil(ctx, func() bool { return l.HighWatermark() >= end }, func(r *Role) bool { return r.Leads() && r.Epoch == epoch })
}

func (l Leader) canAbandonAppends(epoch batch.Epoch) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err == nil && l.core.role.Epoch == epoch && l.core.CanAbandonAppends()
}

// AbortTransfer resumes appends after PrepareTransfer.
func (l Leader) AbortTransfer() { l.abortTransfer(l.gate.current()) }

func (l Leader) abortTransfer(pause chan struct{}) {
	if l.gate.resume(pause) {
		l.step(TransferAborted{}, nil)
	}
}

// AwaitTransfer waits until a leadership transfer in progress has completed or been aborted.
func (l Leader) AwaitTransfer(ctx context.Context) {
	pause := l.gate.current()
	if pause == nil {
		return
	}
	select {
	case <-pause:
	case <-ctx.Done():
	}
}

// Depose makes this broker resign without knowing its successor. It fails all waiters and blocked appends, and rejects
// appends until a newer leader epoch arrives.
func (l Leader) Depose() {
	if r := l.Role(); r.Leads() {
		l.step(Deposed{r.Epoch}, nil)
		l.log.Fence(r.Epoch + 1)
	}
}
