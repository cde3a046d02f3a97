package engine

import (
	"errors"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/volume"
)

// turn is the right to change a log's shape: its files, and the list of its segments.
type turn struct{ l *Log }

func (t turn) leave() { t.l.lanes.leave(core.SegmentListLock) }

// turn waits for the Turn. It says no when the log is dropped.
func (x *lanes) turn() (t turn, ok bool) { return turn{x.l}, x.enter(core.SegmentListLock) }

// need is what a batch needs of a segment.
type need struct{ bytes, offsets int64 }

func needOf(b batch.Batch) need { return need{int64(len(b)), int64(b.LastOffsetDelta())} }

// hasRoom says whether the last segment can take a batch now. Callers hold mu.
func (x *shelf) hasRoom(n need) bool {
	return !x.mustRoll(n) && x.tail+n.bytes <= x.parts[len(x.parts)-1].seg.Allocated()
}

// mustRoll says whether a batch belongs into a new segment. An empty segment takes one of any size. Callers hold mu.
func (x *shelf) mustRoll(n need) bool {
	l := x.l
	seg := x.parts[len(x.parts)-1].seg
	return x.tail > 0 && (x.tail+n.bytes > l.opts().SegmentBytes || seg.Aborted().Full()) ||
		int64(l.core.Next-seg.Base)+n.offsets > segment.MaxRelative
}

// growth is room on its way. Guarded by the log's lock.
type growth struct {
	over bool
	err  error
}

// awaitRoom waits until there may be room for a batch. The disk may not answer, so a goroutine of its own makes it, for all who wait: they go when their
// leader is replaced. Callers hold mu, and look again afterwards. Errors: ErrFencedLeader, those of makeRoom.
func (a appending) awaitRoom(n need) error {
	l := a.l
	g, mine := l.shelf.growth, false
	if g == nil {
		g, mine = new(growth), true
		l.shelf.growth = g
		l.e.wg.Go(func() { // before the log is closed, so nobody has waited for all of them yet
			err := l.shelf.makeRoom(n)
			l.mu.Lock()
			defer l.mu.Unlock()
			g.over, g.err, l.shelf.growth = true, err, nil
			l.moved.Broadcast()
		})
	}
	for !g.over {
		if err := l.rank.refuses(a.epoch); err != nil {
			return err
		}
		l.moved.Wait()
	}
	if !mine { // it was made for another batch
		return nil
	}
	return g.err
}

// makeRoom makes room for a batch: a new segment, or more of the last one (E5).
func (x *shelf) makeRoom(n need) error {
	l := x.l
	t, ok := l.lanes.turn()
	if !ok {
		return nil // Append looks again
	}
	defer t.leave()
	l.mu.Lock()
	if l.core.Closed() || x.hasRoom(n) { // somebody else was faster
		l.mu.Unlock()
		return nil
	}
	if x.mustRoll(n) {
		return t.roll()
	}
	seg, end := x.parts[len(x.parts)-1].seg, x.tail+n.bytes
	l.mu.Unlock()
	return t.reserve(seg, end)
}

// roll begins a segment. While it does, no batch is taken, so it begins at the next offset. The caller holds mu, and does no more after it.
func (t turn) roll() error {
	l := t.l
	l.core.Pause()
	base, empty := l.core.Next, l.core.Start == l.core.Next
	l.mu.Unlock()
	seg, err := t.create(base, empty)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		return err
	}
	l.shelf.parts[len(l.shelf.parts)-1].final = l.shelf.tail
	l.shelf.parts = append(l.shelf.parts, newPart(l, seg))
	l.shelf.tail = 0
	l.account.newNames = true
	if l.core.Written == base {
		l.todo.want(wantCare) // else when the last of it is written
	}
	return nil
}

// create makes an empty segment. One that replaces all others may use the reserve, since it lets their space be freed.
func (t turn) create(base batch.Offset, replaces bool) (*segment.Segment, error) {
	l := t.l
	defer l.e.debts.Begin()()
	if err := l.e.vol.CheckSpace(minStep, l.opts().Reserve || replaces); err != nil {
		return nil, err
	}
	seg, err := l.folder.Create(base, l.opts().IndexIntervalBytes)
	if err != nil {
		return nil, l.e.vol.Classify(err)
	}
	return seg, nil
}

// rollEmpty begins a new segment at to when the log holds nothing else, so that the last segment can go too.
func (x *shelf) rollEmpty(to batch.Offset) error {
	l := x.l
	t, ok := l.lanes.turn()
	if !ok {
		return nil
	}
	defer t.leave()
	l.mu.Lock()
	if l.core.Closed() || l.core.Next != to || x.tail == 0 {
		l.mu.Unlock()
		return nil
	}
	return t.roll()
}

// runsShort says that room should be made before it runs out, so that Append need not wait for it. Callers hold mu.
func (x *shelf) runsShort() bool {
	l := x.l
	had := x.parts[len(x.parts)-1].seg.Allocated()
	return had < l.opts().SegmentBytes && had-x.tail <= growStep(had)/2
}

// growAhead makes room beside appends. If somebody is making some, or cuts, which may take long, the next batch asks again.
func (x *todo) growAhead() {
	l := x.l
	if !l.lanes.tryEnter(core.SegmentListLock, 0) {
		return
	}
	t := turn{l}
	defer t.leave()
	l.mu.Lock()
	if l.core.Closed() || !l.shelf.runsShort() {
		l.mu.Unlock()
		return
	}
	seg := l.shelf.parts[len(l.shelf.parts)-1].seg
	l.mu.Unlock()
	_ = t.reserve(seg, seg.Allocated()+1) // whoever finds no room is told why
}

func growStep(had int64) int64 { return min(max(had/4, minStep), maxStep) }

// Room is reserved in steps that grow with the segment: a thousand small logs should not hold gigabytes, and a busy one
// should not ask for room at every batch. At most a third of what a large segment holds is reserved and not used.
const (
	minStep = volume.MinAllocation
	maxStep = 16 << 20
)

// reserve makes sure that the file system has room for the segment up to need bytes at least.
func (t turn) reserve(seg *segment.Segment, need int64) error {
	l := t.l
	had := seg.Allocated() // only the Turn changes it
	target := max(need, min(had+growStep(had), l.opts().SegmentBytes))
	if l.opts().Preallocate {
		target = max(need, l.opts().SegmentBytes)
	}
	defer l.e.debts.Begin()()
	if err := l.e.vol.CheckSpace(target-had, l.opts().Reserve); err != nil {
		return err
	}
	if err := seg.Allocate(target); err != nil {
		return l.e.vol.Classify(err)
	}
	l.mu.Lock()
	seg.SetAllocated(target)
	l.mu.Unlock()
	return nil
}

// shelve takes those segments off the list that lie below the start as a whole. While somebody has the Turn they stay. Callers hold mu.
func (x *shelf) tidy() {
	l := x.l
	if l.core.Held(core.SegmentListLock) || x.stays {
		return
	}
	n := 0
	for n+1 < len(x.parts) && x.parts[n+1].seg.Base <= l.core.Start {
		l.account.condemned = append(l.account.condemned, x.parts[n].seg)
		n++
	}
	x.parts = x.parts[n:]
	if n > 0 {
		l.account.beheaded = l.account.beheaded || l.memory.Producers.Len() > 0
		l.e.checkpoints.due.Store(true)
		if l.e.vol.Full() { // the files are deleted only after a checkpoint
			l.e.checkpoints.soon()
		}
	}
}

// hide takes segments that left the log off the disk: their names at once, their bytes when nobody reads them any more. Of a log that was
// dropped they go with the folder.
func (x *todo) hide() {
	l := x.l
	if !l.lanes.tryEnter(core.SegmentListLock, wantHide) {
		return
	}
	defer turn{l}.leave()
	l.mu.Lock()
	segs := l.account.hidden
	l.account.hidden = nil
	l.mu.Unlock()
	for _, seg := range segs {
		if err := l.e.vol.ClassifyOpen(l.folder.Hide(seg.Base)); err != nil {
			l.e.o.Logger.Warn("cannot remove a deleted segment; it is tried again after the next checkpoint", "log", l.name, "segment", int64(seg.Base), "err", err)
			l.account.condemn([]*segment.Segment{seg})
			continue
		}
		l.account.retire(seg)
	}
}

// condemn has the files of segments removed after the next checkpoint.
func (x *account) condemn(segs []*segment.Segment) {
	l := x.l
	l.mu.Lock()
	there := !l.core.Dropped() && len(l.shelf.parts) > 0
	if there {
		x.condemned = append(x.condemned, segs...)
	}
	l.mu.Unlock()
	if !there { // they go with the folder, or when the log is opened again
		segment.ReleaseAll(segs)
	}
}

// retire lets a segment go that has no name any more. The last one who reads from it hands its bytes over; the next Open removes what nobody
// could.
func (x *account) retire(seg *segment.Segment) {
	l := x.l
	tell := func(err error) {
		if err != nil {
			l.e.o.Logger.Warn("the bytes of a deleted segment stay until the log is opened again", "log", l.name, "segment", int64(seg.Base), "err", err)
		}
	}
	tell(seg.Retire(func(f disk.File) {
		if !l.e.errands.do(func() { tell(l.folder.Sweep(seg.Base, f)) }) {
			tell(errors.Join(errOver, f.Close()))
		}
	}))
}
