package engine

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// hanging is a disk on which one operation hangs.
type hanging struct {
	disk.FS
	left atomic.Int64 // operations until then
	hung atomic.Bool
	goOn chan struct{}
}

func hangingDisk(kind disk.Op) *hanging {
	d := &hanging{goOn: make(chan struct{})}
	d.FS = disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
		if op == kind && d.left.Add(-1) == 0 {
			d.hung.Store(true)
			<-d.goOn
		}
		return nil
	})
	return d
}

// TestFlushingReportsAHungDisk hangs each operation of a kind in turn, while appends need a flush, more space and a new
// segment. Whenever an append waits, Flushing must report for how long.
func TestFlushingReportsAHungDisk(t *testing.T) {
	testenv.Slow(t)
	step := int64(1)
	if testenv.Race {
		step = 7
	}
	for _, kind := range []disk.Op{"write", "sync", "allocate", "create"} {
		waited := 0
		for n, more := int64(1), true; more; n += step {
			synctest.Test(t, func(t *testing.T) {
				var waits bool
				waits, more = hangOnce(t, kind, n)
				if waits {
					waited++
				}
			})
		}
		if waited == 0 && !testenv.Race {
			t.Errorf("no append has waited for %s", kind)
		}
	}
}

// hangOnce hangs the nth operation of a kind for a minute. waits reports whether an append waited for it, and reached
// whether there was such an operation.
func hangOnce(t *testing.T, kind disk.Op, n int64) (waits, reached bool) {
	d := hangingDisk(kind)
	e := mustOpen(t, smallOptions(d, "/d"))
	w := newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 4 * minStep})
	appendAll(t, l, w, makeBatch("a", 1, 0))
	synctest.Wait()
	d.left.Store(n)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 10 {
			appendAll(t, l, w, makeBatch(strings.Repeat("x", minStep/2), 1, 0))
		}
	}()
	time.Sleep(time.Minute)
	d.left.Store(0) // no other one will
	select {
	case <-done:
	default:
		waits = true
		if owed := e.Flushing(); owed < 59*time.Second {
			t.Errorf("%s %d hangs for a minute, and Flushing says %v", kind, n, owed)
		}
	}
	close(d.goOn)
	<-done
	synctest.Wait()
	if owed := e.Flushing(); owed != 0 {
		t.Errorf("nothing hangs, and Flushing says %v", owed)
	}
	if err := e.Close(); err != nil {
		t.Error(err)
	}
	return waits, d.hung.Load()
}

// TestAFencedLeaderWaitsForNoDisk hangs each operation of a kind in turn, while appends fill the queue and need more
// space. All must return once their leader is fenced.
func TestAFencedLeaderWaitsForNoDisk(t *testing.T) {
	step := int64(3)
	if testenv.Race {
		step = 17
	}
	for _, kind := range []disk.Op{"write", "sync", "allocate", "create"} {
		fenced := 0
		for n, more := int64(1), true; more; n += step {
			synctest.Test(t, func(t *testing.T) {
				d := hangingDisk(kind)
				o := smallOptions(d, "/d")
				o.QueueBytes = minStep
				e := mustOpen(t, o)
				l := mustLog(t, e, "t-0", LogOptions{SegmentBytes: 4 * minStep})
				d.left.Store(n)
				var appends sync.WaitGroup
				var refused atomic.Int32
				for range 3 {
					appends.Go(func() {
						for range 10 {
							_, err := l.Append(makeBatch(strings.Repeat("x", minStep/3), 1, 0), 1, nil)
							if errors.Is(err, ErrFencedLeader) {
								refused.Add(1)
							} else if err != nil {
								t.Error(err)
							}
						}
					})
				}
				time.Sleep(time.Minute)
				more = d.hung.Load()
				ReplicaOf(l).Fence(2)
				returned := make(chan struct{})
				go func() {
					defer close(returned)
					appends.Wait()
				}()
				select {
				case <-returned:
				case <-time.After(time.Minute):
					t.Errorf("%s %d hangs, and a fenced leader's appends wait for it", kind, n)
				}
				if more && refused.Load() > 0 {
					fenced++
				}
				d.left.Store(0)
				close(d.goOn)
				<-returned
				if err := e.Close(); err != nil {
					t.Error(err)
				}
			})
		}
		if fenced == 0 && !testenv.Race {
			t.Errorf("no append has waited for %s", kind)
		}
	}
}
