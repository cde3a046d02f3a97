package engine

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
)

// At the limit no log opens and no segment rolls, except for reserved logs, until another log is dropped.
func TestSegmentLimit(t *testing.T) {
	e := mustOpen(t, smallOptions(disk.NewMem(), "/d"))
	defer func() { must(t, e.Close()) }()
	e.SetSegmentLimit(func() int { return 2 })
	w := newWatcher()
	l := mustLog(t, e, "a-0", LogOptions{SegmentBytes: 1, Observer: w})
	mustLog(t, e, "b-0", LogOptions{})
	if _, err := e.OpenLog("c-0", LogOptions{}); !errors.Is(err, ErrResourceExhausted) || len(e.Names()) != 2 {
		t.Errorf("a third log: %v; logs %v", err, e.Names())
	}
	appendAll(t, l, w, makeBatch("x", 1, 1))
	if _, err := l.Append(makeBatch("y", 1, 1), 0, nil); !errors.Is(err, ErrResourceExhausted) {
		t.Errorf("a roll: %v", err)
	}
	mustLog(t, e, "reserved-0", LogOptions{Reserve: true})
	must(t, errors.Join(e.Drop("b-0"), e.Drop("reserved-0")))
	appendAll(t, l, w, makeBatch("y", 1, 1))
	if n := e.OpenSegments(); n != 2 {
		t.Errorf("%d open segments, want 2", n)
	}
}

// Beyond the limit for new logs, an existing log still rolls and opens.
func TestNewLogLimit(t *testing.T) {
	o := smallOptions(disk.NewMem(), "/d")
	e := mustOpen(t, o)
	mustLog(t, e, "a-0", LogOptions{})
	must(t, e.Close())
	e = mustOpen(t, o)
	defer func() { must(t, e.Close()) }()
	e.SetNewLogLimit(func() int { return 0 })
	w := newWatcher()
	l := mustLog(t, e, "a-0", LogOptions{SegmentBytes: 1, Observer: w})
	appendAll(t, l, w, makeBatch("x", 1, 1))
	appendAll(t, l, w, makeBatch("y", 1, 1))
	if _, err := e.OpenLog("b-0", LogOptions{}); !errors.Is(err, ErrResourceExhausted) || e.OpenSegments() != 2 {
		t.Errorf("a new log: %v; %d open segments", err, e.OpenSegments())
	}
}

// A log with tiny or short-lived segments stops at nine tenths of the limit, keeps its records, and rolls as its options
// say once there are descriptors again.
func TestOneLogCannotTakeAllDescriptors(t *testing.T) {
	for name, lo := range map[string]LogOptions{"bytes": {SegmentBytes: 1}, "age": {SegmentAge: time.Millisecond}} {
		synctest.Test(t, func(t *testing.T) {
			o := smallOptions(disk.NewMem(), "/d")
			o.TidyInterval = time.Second
			e := mustOpen(t, o)
			defer func() { must(t, e.Close()) }()
			limit := func(n int) {
				e.SetNewLogLimit(func() int { return n })
				e.SetSegmentLimit(func() int { return n })
			}
			write := func(name string, lo LogOptions) (*Log, func(n int)) {
				w := newWatcher()
				lo.Observer = w
				l := mustLog(t, e, name, lo)
				return l, func(n int) {
					for range n {
						appendAll(t, l, w, makeBatch("x", 1, time.Now().UnixMilli()))
						time.Sleep(3 * time.Second)
					}
				}
			}
			limit(40)
			hasty, hurry := write("hasty-0", lo)
			if hurry(100); hasty.Control().Segments() != 36 || hasty.EndOffset() != 100 {
				t.Errorf("%s: %d segments with %d records", name, hasty.Control().Segments(), hasty.EndOffset())
			}
			shop, sell := write("shop-0", LogOptions{SegmentBytes: 1})
			if sell(3); shop.Control().Segments() != 3 {
				t.Errorf("%s: another log has %d segments", name, shop.Control().Segments())
			}
			limit(1000)
			if hurry(10); hasty.Control().Segments() < 46 {
				t.Errorf("%s: %d segments with enough descriptors", name, hasty.Control().Segments())
			}
		})
	}
}
