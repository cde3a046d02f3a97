package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/streambus/streambus/engine/disk"
)

// All callers that wait while a checkpoint is being written share the next one, so concurrent truncations share theirs.
func TestWaitersShareACheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const waiting = 64
		var hold atomic.Bool
		goOn := make(chan struct{})
		e := mustOpen(t, smallOptions(disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
			if op == "rename" && name == "/d/checkpoint.tmp" && hold.CompareAndSwap(true, false) {
				<-goOn
			}
			return nil
		}), "/d"))
		logs := make([]*Log, waiting)
		for i := range logs {
			w := newWatcher()
			logs[i] = mustLog(t, e, fmt.Sprint("t-", i), LogOptions{Observer: w})
			appendAll(t, logs[i], w, makeBatch("stays", 1, 0), makeBatch("goes", 1, 0))
		}
		for name, wait := range map[string]func(l *Log) error{
			"checkpoints": func(*Log) error { return e.checkpoints.await() },
			"cuts":        func(l *Log) error { return l.Truncate(1) },
		} {
			var all sync.WaitGroup
			hold.Store(true)
			all.Go(func() { _ = e.checkpoints.await() })
			synctest.Wait()
			before := e.Stats().Checkpoints
			for _, l := range logs {
				all.Go(func() {
					if err := wait(l); err != nil {
						t.Errorf("%s: %v", name, err)
					}
				})
			}
			synctest.Wait()
			goOn <- struct{}{}
			all.Wait()
			if n := e.Stats().Checkpoints - before; n > 3 { // with the one that was held
				t.Errorf("%s: %d checkpoints were written for %d waiters", name, n, waiting)
			}
		}
		for _, l := range logs {
			if l.EndOffset() != 1 {
				t.Errorf("%s ends at %d", l.Name(), l.EndOffset())
			}
		}
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
}

// A checkpoint that cannot open a log's directory leaves its sync to the next one, which supersedes the frames.
func TestCheckpointRepeatsTheWorkOfAFailedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var armed atomic.Bool
		mem := disk.NewMem()
		e := mustOpen(t, smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
			if op == "syncdir" && name == "/d/t-0" && armed.Load() {
				return &fs.PathError{Op: "open", Path: name, Err: syscall.EMFILE}
			}
			return nil
		}), "/d"))
		w := newWatcher()
		l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 500})
		armed.Store(true) // for background checkpoints too
		for range 10 {    // into further segments
			appendAll(t, l, w, makeBatch("record", 1, 0))
		}
		if err := e.checkpoints.await(); !errors.Is(err, ErrResourceExhausted) {
			t.Fatalf("the first checkpoint returns %v", err)
		}
		synctest.Wait()
		armed.Store(false)
		must(t, e.checkpoints.await())
		after := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 0), "/d"))
		if got := values(t, mustLog(t, after, "t-0", LogOptions{}), 0, 1000); len(got) != 10 {
			t.Errorf("%d of 10 records survived a power cut", len(got))
		}
		must(t, errors.Join(e.Close(), after.Close()))
	})
}
