package engine

import (
	"errors"
	"testing"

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
