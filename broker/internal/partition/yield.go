package partition

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// ErrTransferring reports that a leadership transfer is in progress. Shortly, either the new leader or this one accepts
// appends again.
var ErrHeld = fmt.Errorf("%w: leadership transfer in progress", ErrNotLeader)

// appendGate pauses appends during a leadership transfer. They wait briefly and then go to the next leader.
type gate struct {
	mu    sync.Mutex    // never held across an append, which may wait for the disk
	held  chan struct{} // closed when the pause ends; nil if not paused
	under int           // appends in progress
	over  chan struct{} // closed when active drops to 0; nil if no goroutine waits for that
}

// enter starts an append, which must end with exit. It returns false while the gate is paused.
func (g *gate) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.held != nil {
		return false
	}
	g.under++
	return true
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.under--; g.under == 0 && g.over != nil {
		close(g.over)
		g.over = nil
	}
}

// maxPause limits a pause that neither a new role nor AbortTransfer ends.
const heldAtMost = time.Second

// drain pauses the gate and waits for the appends in progress. onTimeout is called after maxPause. Errors: the
// context's.
func (g *gate) shut(ctx context.Context, late func(held chan struct{})) error {
	over := g.hold(late)
	if over == nil {
		return nil
	}
	select {
	case <-over:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for appends in progress: %w", context.Cause(ctx))
	}
}

// pause blocks new appends. It returns a channel that is closed when none is in progress, or nil if none is.
func (g *gate) hold(late func(held chan struct{})) (over chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.held == nil {
		held := make(chan struct{})
		g.held = held
		time.AfterFunc(heldAtMost, func() { late(held) })
	}
	if g.under > 0 && g.over == nil {
		g.over = make(chan struct{})
	}
	return g.over
}

// current identifies the current pause for resume. It returns nil if the gate is not paused.
func (g *gate) now() chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.held
}

// resume ends the given pause, if it is still the current one.
func (g *gate) open(as chan struct{}) (opened bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if opened = as != nil && as == g.held; opened {
		close(g.held)
		g.held = nil
	}
	return opened
}

// PrepareTransfer pauses appends in a leader epoch and returns when the whole ISR has the whole log, so that any member
// can become leader. The pause ends with a new leader, with AbortTransfer, or after maxPause. The controller may
// transfer leadership while the partition epoch is below until. Errors: ErrNotLeader, the context's; appends resume
// then.
func (l Lead) Yield(ctx context.Context, epoch batch.Epoch, until int32) (err error) {
	r := l.Role()
	if !r.Leads() || r.Epoch != epoch || len(r.ISR) < 2 {
		return fmt.Errorf("%w, or no other replica is in sync", ErrNotLeader)
	}
	defer func() {
		if err != nil {
			l.Resume()
		}
	}()
	l.step(Yielded{max(until, r.Version+1)}, nil)
	if err := l.gate.shut(ctx, l.resume); err != nil {
		return err
	}
	end := l.log.EndOffset() // covers every record acknowledged with acks=1
	return l.until(ctx, func() bool { return l.HighWatermark() >= end }, func(r *Role) bool { return r.Leads() && r.Epoch == epoch })
}

// AbortTransfer resumes appends after PrepareTransfer.
func (l Lead) Resume() { l.resume(l.gate.now()) }

func (l Lead) resume(held chan struct{}) {
	if l.gate.open(held) {
		l.step(Kept{}, nil)
	}
}

// AwaitTransfer waits until a leadership transfer in progress has completed or been aborted.
func (l Lead) Resumed(ctx context.Context) {
	held := l.gate.now()
	if held == nil {
		return
	}
	select {
	case <-held:
	case <-ctx.Done():
	}
}

// Depose makes this broker resign without knowing its successor. It fails all waiters and blocked appends, and rejects
// appends until a newer leader epoch arrives.
func (l Lead) Depose() {
	if r := l.Role(); r.Leads() {
		l.step(Deposed{r.Epoch}, nil)
		engine.ReplicaOf(l.log).Fence(r.Epoch + 1)
	}
}
