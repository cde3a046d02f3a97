package partition

import (
	"context"
	"fmt"
)

// Settled reports whether the high watermark covers every record that was ever acknowledged. Just after a leader change
// it may not.
func (l Leader) Settled() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.core.Settled()
}

// Settle waits until Settled is true. Errors: ErrNotLeader, Err, the context's.
func (l Leader) Settle(ctx context.Context) error { return l.waitUntil(ctx, l.Settled, (*Role).Leads) }

// waitUntil evaluates done after each commit until it is true. It fails with ErrNotLeader once valid rejects the role.
// Errors: those of Settle.
func (l Leader) waitUntil(ctx context.Context, done func() bool, valid func(*Role) bool) error {
	r := NewReader()
	defer l.CancelAwait(r)
	for !done() {
		if err := l.Err(); err != nil {
			return err
		}
		if !valid(l.Role()) {
			return ErrNotLeader
		}
		if !l.Partition.Await(r, l.HighWatermark()) {
			continue
		}
		select {
		case <-r.C:
		case <-ctx.Done():
			return fmt.Errorf("wait for replication: %w", context.Cause(ctx))
		}
	}
	return nil
}
