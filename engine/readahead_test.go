package engine

import (
	"errors"
	"path"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/segment"
)

func TestReadAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reading atomic.Int64
		var hold atomic.Pointer[chan struct{}]
		mem := disk.NewMem()
		o := smallOptions(disk.Inject(mem, func(op disk.Op, name string) error {
			if c := hold.Load(); c != nil && op == "read" && path.Ext(name) == segment.Suffix {
				reading.Add(1)
				<-*c
			}
			return nil
		}), "/d")
		e, w := mustOpen(t, o), newWatcher()
		all := appendLarge(t, mustLog(t, e, "t-0", LogOptions{Observer: w}), w, 20)
		must(t, e.Close())
		e = mustOpen(t, o)
		w = newWatcher()
		l, other := mustLog(t, e, "t-0", LogOptions{}), mustLog(t, e, "t-1", LogOptions{Observer: w})
		f, err := mem.Open(firstSegment)
		must(t, err)
		must(t, f.WriteVec([][]byte{{0}}, int64(len(all)*4/20+1000))) // in the fifth batch

		first, err := l.Read(0, l.FlushedEnd(), 210_000)
		must(t, err)
		defer first.Release()
		synctest.Wait()
		if first.Next() != 8 || len(l.Corruptions()) > 0 {
			t.Fatalf("the first read ends at %d, or the corruption is reported before it is read", first.Next())
		}

		release := make(chan struct{})
		hold.Store(&release)
		e.readAhead.yields = true
		appendLarge(t, other, w, 1)
		e.readAhead.expect(l, &first, 210_000)
		if synctest.Wait(); reading.Load() != 0 {
			t.Error("the engine reads ahead beside a producer, with few cores")
		}
		time.Sleep(yieldTime)
		e.readAhead.expect(l, &first, 210_000)
		synctest.Wait()
		second := make(chan error)
		go func() {
			_, err := l.Read(first.Next(), l.FlushedEnd(), 210_000)
			second <- err
		}()
		if synctest.Wait(); reading.Load() != 1 {
			t.Errorf("%d goroutines read the range, want only the one that reads ahead", reading.Load())
		}
		close(release)
		if err := <-second; !errors.Is(err, ErrCorrupt) {
			t.Errorf("a read of the corrupt batch: %v", err)
		}
		must(t, e.Close())
	})
}
