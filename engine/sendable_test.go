package engine

import (
	"bytes"
	"errors"
	"math"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// leaderWatcher is a watcher that also receives the sendable end.
type leaderWatcher struct {
	*watcher
	sendable chan batch.Offset
}

func (w leaderWatcher) Sendable(end batch.Offset) { w.sendable <- end }

// TestFollowersReadDuringTheFlush stops the flush of a batch, and checks who sees it meanwhile and after either outcome
// (E3).
func TestFollowersReadDuringTheFlush(t *testing.T) {
	for name, c := range map[string]struct {
		size    int
		outcome error
	}{"small": {100, nil}, "large": {100 << 10, nil}, "small, failed": {100, syscall.EIO}, "large, failed": {100 << 10, syscall.EIO}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var armed atomic.Bool
			resume := make(chan struct{})
			e := mustOpen(t, smallOptions(disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
				if op == "sync" && strings.HasPrefix(name, "/d/commit/") && armed.Load() {
					<-resume
					return c.outcome
				}
				return nil
			}), "/d"))
			w := leaderWatcher{newWatcher(), make(chan batch.Offset, 2)}
			l := mustLog(t, e, "t-0", LogOptions{Observer: w, Replicated: true})
			r := ReplicaOf(l)
			appendAll(t, l, w.watcher, makeBatch(strings.Repeat("a", c.size), 1, 0))
			<-w.sendable

			armed.Store(true)
			b := makeBatch(strings.Repeat("b", c.size), 1, 0)
			sent := batch.Batch(bytes.Clone(b))
			sent.Stamp(1, 7)
			if _, err := l.Append(b, 7, nil); err != nil {
				t.Fatal(err)
			}
			if end := <-w.sendable; end != 2 || r.SendableEnd() != 2 || l.FlushedEnd() != 1 {
				t.Errorf("notified %d, sendable %d, flushed %d; want 2, 2, 1", end, r.SendableEnd(), l.FlushedEnd())
			}
			if s, err := l.Read(1, math.MaxInt64, 1<<20); err != nil || s.Size() != 0 {
				t.Errorf("a consumer reads %d unflushed bytes, %v", s.Size(), err)
			}
			if epoch, end, _ := l.EpochEnd(7); epoch != 3 || end != 1 {
				t.Errorf("the flushed log ends in epoch %d at %d", epoch, end)
			}
			if epoch, end, _ := r.EpochEnd(7); epoch != 7 || end != 2 {
				t.Errorf("the sendable log ends in epoch %d at %d", epoch, end)
			}
			s, err := r.Read(1, 1)
			defer s.Release()

			close(resume)
			if err := w.Wait(2); !errors.Is(err, c.outcome) {
				t.Errorf("flush: %v, want %v", err, c.outcome)
			}
			_ = e.Close()
			if got, _ := s.AppendTo(nil); err != nil || !bytes.Equal(got, sent) || s.Next() != 2 {
				t.Errorf("the follower read %d bytes up to offset %d, %v; want the batch", len(got), s.Next(), err)
			}
			if r.SendableEnd() != l.FlushedEnd() {
				t.Errorf("sendable %d, flushed %d after the flush", r.SendableEnd(), l.FlushedEnd())
			}
		})
	}
}
