package partition

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// TestTransferWithBlockedAppend checks that an append on a hung disk blocks neither PrepareTransfer beyond its context,
// nor a role change, nor later appends.
func TestTransferWithBlockedAppend(t *testing.T) {
	p := openAs(t, leaderOfThree(1, 0, 1, 2))
	if !p.gate.enter() {
		t.Fatal("the gate is paused")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := (Leader{p}).PrepareTransfer(ctx, 1, 0); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("PrepareTransfer: %v", err)
	}
	p.SetRole(leaderOfThree(2, 1, 1, 2))
	if _, err := p.AppendLocal(records(1), nil, nil); err != nil {
		t.Errorf("the next append: %v", err)
	}
	p.gate.exit()
}

// TestAbortedTransfer checks that after an aborted transfer the leader acknowledges only replicated records until the
// metadata confirms its leadership, because the controller may still transfer it.
func TestAbortedTransfer(t *testing.T) {
	p := openAs(t, leaderOfThree(1, 0, 1, 2))
	l := Leader{p}
	follow := func() {
		t.Helper()
		if _, err := l.RecordFetch(Position{Broker: 2, Epoch: 1, LastEpoch: 1, End: p.log.EndOffset()}, eligible); err != nil {
			t.Fatal(err)
		}
	}
	write(t, p, func(w Waiter) error { _, err := p.AppendLocal(records(1), nil, w); return err })
	follow()
	if err := l.PrepareTransfer(t.Context(), 1, 1); err != nil {
		t.Fatal(err)
	}
	if _, err := p.AppendLocal(records(1), nil, nil); !errors.Is(err, ErrTransferring) {
		t.Errorf("append during the transfer: %v", err)
	}
	l.AbortTransfer()
	add := func(end batch.Offset) *Future {
		t.Helper()
		w := NewFuture()
		if _, err := p.AppendLocal(records(1), nil, w); err != nil {
			t.Fatal(err)
		}
		for flushed := false; !flushed; time.Sleep(time.Millisecond) {
			p.mu.Lock()
			if flushed = p.core.flushed == end; flushed && len(p.waiters.local) == 0 {
				t.Error("the leader acknowledged an unreplicated record")
			}
			p.mu.Unlock()
		}
		return w
	}
	w := add(2)
	follow()
	if err := w.Wait(t.Context()); err != nil {
		t.Error(err)
	}
	w = add(3)
	p.SetRole(leaderOfThree(1, 1, 1, 2))
	if err := w.Wait(t.Context()); err != nil {
		t.Error(err)
	}
}
