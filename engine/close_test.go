package engine

import (
	"errors"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
)

// If the commit log is full and there is no space for a checkpoint, the engine cannot flush. Close must not wait
// indefinitely, regardless of other waiters, and must lose no acknowledged data.
func TestCloseTimesOutOnAFullDisk(t *testing.T) {
	for name, work := range map[string]func(e *Engine, l *Log, w *watcher) error{
		"an append": func(_ *Engine, l *Log, w *watcher) error {
			at, err := l.Append(makeBatch("late", 1, 0), 1, nil)
			if err != nil {
				return err
			}
			return w.Wait(at.Last + 1)
		},
		"a trim": func(_ *Engine, l *Log, _ *watcher) error { return l.Trim(1) },
		"a cut":  func(_ *Engine, l *Log, _ *watcher) error { return l.Truncate(1) },
		"a drop": func(e *Engine, _ *Log, _ *watcher) error { return e.Drop("t-1") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := disk.NewMem()
				var shortage atomic.Bool
				o := smallOptions(scarceCheckpoints(mem, &shortage), "/d")
				o.retryBackoff, o.closeTimeout = time.Millisecond, 20*time.Millisecond
				e := mustOpen(t, o)
				w := newWatcher()
				l := mustLog(t, e, "t-0", LogOptions{Observer: w})
				mustLog(t, e, "t-1", LogOptions{})
				shortage.Store(true)
				acked, ended := make(chan int, 1000), make(chan error, 2)
				go func() {
					for {
						at, err := l.Append(makeBatch(strings.Repeat("x", 30<<10), 1, 0), 1, nil)
						if err == nil {
							err = w.Wait(at.Last + 1)
						}
						if err != nil {
							ended <- err
							return
						}
						acked <- 1
					}
				}()
				const fit = 3 * 7 // batches in the files of the commit log
				for range fit {
					<-acked
				}
				synctest.Wait() // the next one waits for space, and so does every later call
				go func() { ended <- work(e, l, w) }()
				synctest.Wait()
				if err := e.Close(); err != nil {
					t.Errorf("Close: %v", err)
				}
				for range 2 {
					if err := <-ended; !errors.Is(err, ErrClosed) {
						t.Errorf("the waiting call returned %v", err)
					}
				}
				if len(acked) > 0 {
					t.Fatalf("the commit log has taken %d more batches: it was not full yet", len(acked))
				}
				after := mustOpen(t, smallOptions(mem.Crash(rand.New(rand.NewPCG(1, 1)), 0), "/d"))
				if got := values(t, mustLog(t, after, "t-0", LogOptions{}), 0, 1<<30); len(got) != fit {
					t.Errorf("%d records are there, %d were acknowledged", len(got), fit)
				}
			})
		})
	}
}
