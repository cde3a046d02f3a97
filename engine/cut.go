package engine

import (
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/segment"
)

// Cut removes every batch that ends above an offset, durably, so that the log ends at or below it: what a replica must do whose
// copy went another way than the new leader's. It waits for the appends under way, and new ones wait for it; the caller must see to it that
// they are meant for the log as it is then. It goes on until a checkpoint says where the log ends, however long the disk lacks room for one.
// What it reads of the log is little if the batches that go are neither transactional nor all that is known of their producers.
// Errors: ErrOffsetOutOfRange when to is below the start, ErrFailed, ErrClosed, ErrCorrupt.
func (l *Log) Cut(to batch.Offset) error {
	a, err := l.lanes.alone()
	defer a.leave()
	if err != nil {
		return err
	}
	switch ends := l.ends(); {
	case ends.Closed():
		return fmt.Errorf("%w: %s", ErrClosed, l.name)
	case to < ends.Start:
		return fmt.Errorf("%w: %s begins at %d, it cannot end at %d", ErrOffsetOutOfRange, l.name, ends.Start, to)
	case to >= ends.Next:
		return nil
	}
	if err := l.writeOut(); err != nil {
		return err
	}
	c := cut{l: l}
	if err := c.find(to); err != nil {
		return err
	}
	defer func() { _ = c.part.seg.Release() }() // only read
	if err := c.reopen(); err != nil {
		return err
	}
	if err := c.remember(); err != nil {
		return err
	}
	c.switchOver()
	return c.settle()
}

// cut is the end of a log on its way back. Its caller has the log alone.
type cut struct {
	l    *Log
	part *part // in which the log is to end; its segment is acquired
	pos  int64 // it ends there, before the batch that begins at end
	end  batch.Offset
	last bool          // no part behind it holds anything
	tail []batch.Batch // then the headers of what goes
	all  bool          // nothing remains, and the log goes on at end (Restart)

	emptied bool // no batch remains, so the checkpoint of the cut must save the producer state in recap.first

	fresh  *part              // the same file, cut off at pos
	learnt *logstate.State    // what remains says so of producers and transactions; nil: what the log knows was put right
	gone   []*segment.Segment // not part of the log any more; the first is the file that was cut, unless all goes
}

// find finds where the first batch lies that ends above to.
func (c *cut) find(to batch.Offset) (err error) {
	l := c.l
	l.mu.Lock()
	i := max(sort.Search(len(l.shelf.parts), func(i int) bool { return l.shelf.parts[i].seg.Base > to })-1, 0)
	c.part, c.pos, c.end = l.shelf.parts[i], l.shelf.parts[i].seg.Size(), l.core.Next
	if i+1 < len(l.shelf.parts) {
		c.end = l.shelf.parts[i+1].seg.Base
	}
	c.last = !slices.ContainsFunc(l.shelf.parts[i+1:], func(p *part) bool { return p.seg.Size() > 0 })
	seg := c.part.seg
	seg.Acquire()
	floor, size, sums := seg.FloorOffset(to), seg.Size(), seg.Sums()
	l.mu.Unlock()
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("%w: %w", ErrCorrupt, err), seg.Release())
		}
	}()
	if err := sums.CheckCold(floor, min(floor+1, size)); err != nil {
		return err
	}
	found := false
	err = seg.Walk(floor, size, func(pos int64, h batch.Batch, _ int64) bool {
		if h.NextOffset() <= to {
			return true
		}
		if !found {
			found, c.pos, c.end = true, pos, h.BaseOffset()
		}
		if c.last {
			c.tail = append(c.tail, slices.Clone(h))
		}
		return c.last
	})
	if err != nil {
		return err
	}
	c.end = min(c.end, to)
	from := int64(0) // what is read anew of what remains is believed as it is from then on
	if c.resumes() {
		from = max(c.pos-1, 0)
	}
	return sums.CheckCold(from, c.pos)
}

// resumes says that most of what is known of the segment stays known.
func (c *cut) resumes() bool { return !c.part.seg.Sealed() }

// reopen opens the file that is cut as the one that is appended to, as if it ended at pos.
func (c *cut) reopen() error {
	l, old, resumes := c.l, c.part.seg, c.resumes()
	if err := c.unseal(); err != nil {
		return l.e.vol.Classify(err)
	}
	seg, err := l.folder.Open(old.Base, l.opts().IndexIntervalBytes)
	if err != nil {
		return l.e.vol.Classify(err)
	}
	c.fresh = newPart(l, seg)
	if resumes {
		err = seg.Resume(old, c.pos)
	}
	if err == nil {
		_, err = seg.Scan(c.pos, c.fresh.note)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("%w: %w", ErrCorrupt, err), seg.Release())
	}
	seg.SetAllocated(c.pos)
	for _, a := range old.Aborted().Entries() {
		if a.Last < c.end {
			seg.Aborted().Carry(a)
		}
	}
	for _, d := range c.part.damage {
		if d.First < c.end {
			c.fresh.damage = append(c.fresh.damage, d)
		}
	}
	l.mu.Lock()
	c.fresh.dirty, c.fresh.clean = c.part.dirty, min(c.part.clean, c.pos)
	l.mu.Unlock()
	if c.pos > 0 {
		c.fresh.opened()
	}
	return nil
}

// unseal sees to it that no seal speaks for the file. Most often there is none, and a sync of the folder takes as long as half of a checkpoint.
func (c *cut) unseal() error {
	l := c.l
	sealed, err := l.folder.HasSeal(c.part.seg.Base)
	if sealed && err == nil {
		err = l.folder.Unseal(c.part.seg.Base)
	}
	if err != nil { // the names may have gone, but not durably
		l.mu.Lock()
		l.account.newNames = true
		l.mu.Unlock()
	}
	return err
}

// remember sees to it that the log remembers what the batches said that remain, and no others.
func (c *cut) remember() error {
	c.l.mu.Lock()
	known := c.last && c.l.memory.Rollback(c.tail)
	c.l.mu.Unlock()
	if known {
		return nil
	}
	learnt, err := c.learn()
	if err != nil {
		return errors.Join(logstate.AsCorrupt(err), c.fresh.seg.Release())
	}
	c.l.mu.Lock()
	learnt.Epochs = c.l.memory.Epochs
	c.l.mu.Unlock()
	c.learnt = learnt
	return nil
}

// learn learns from the batches that remain, from the recap on if it speaks of no others.
func (c *cut) learn() (*logstate.State, error) {
	l := c.l
	var learner logstate.Rebuilder
	r, err := l.account.readRecap(logstate.SnapshotFile, l.account.cuts, c.end)
	if err != nil {
		return nil, err
	}
	parts := l.shelf.hold()
	defer release(parts)
	if len(parts) > 0 {
		l.mu.Lock()
		learner.Producers = l.memory.Producers.Below(parts[0].seg.Base) // of which no batch tells any more
		l.mu.Unlock()
	}
	for _, p := range parts {
		if r == nil || p.seg.Base != r.Segment {
			continue
		}
		if same, err := r.Matches(p.seg); err != nil {
			return nil, err
		} else if same {
			learner = logstate.Rebuilder{State: r.State, From: r.Next}
		}
	}
	note := func(h batch.Batch) error { return learner.Replay(h, nil) }
	for _, p := range parts {
		if p == c.part {
			break
		}
		if p.seg.Next() > learner.From {
			if err := logstate.Walk(p.seg, p.seg.Size(), p.seg.Next(), note); err != nil {
				return nil, err
			}
		}
	}
	return &learner.State, logstate.Walk(c.fresh.seg, c.pos, c.end, note)
}

// switchOver makes the cut in memory.
func (c *cut) switchOver() {
	l := c.l
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.shelf.parts, c.part) // there: who closes the log waits for this
	for _, p := range l.shelf.parts[i:] {
		c.gone = append(c.gone, p.seg)
	}
	l.shelf.parts = append(l.shelf.parts[:i:i], c.fresh)
	start := min(l.core.Start, c.end) // which may lie within a batch that goes as a whole
	if c.all {
		start = c.end
	}
	l.core.Reset(start, c.end)
	l.shelf.tail = c.pos
	if c.learnt != nil {
		l.memory = *c.learnt
		l.memory.Producers.SetTime(l.e.vol.WallTime(l.e.vol.Elapsed()))
	}
	l.memory.Epochs.Truncate(c.end)
	l.recent.Clear()
	a := &l.account
	l.rank.high.Store(min(l.rank.high.Load(), int64(c.end)))
	a.cleaned, a.begins, a.draft, a.held = min(a.cleaned, c.end), 0, draft{}, held{}
	a.cuts++
	a.lsn = max(a.lsn, a.trimmed) + 1 // frames of what was cut off are not to be replayed
	a.cutting = true
	a.newNames, a.beheaded = a.newNames || c.all, a.beheaded || c.emptied
}

// settle makes the cut durable. The first checkpoint is what makes it so; only then may bytes go, or recovery would miss
// them. The second says that they are gone: until then recovery must not take whole batches beyond the end of an unlogged log
// for the newest ones. In memory the cut is made already, so it waits for what is lacking.
func (c *cut) settle() error {
	l := c.l
	defer segment.ReleaseAll(c.gone) // only read
	if err := l.e.vol.Retry(l.lanes.closed, l.e.checkpoints.say); err != nil {
		return err
	}
	l.mu.Lock()
	l.core.Checkpointed()
	l.mu.Unlock()
	if err := l.e.vol.Retry(l.lanes.closed, c.remove); err != nil {
		return err
	}
	l.mu.Lock()
	l.account.cutting = false
	l.account.sinceRecap = max(l.account.sinceRecap, recapBytes) // the one that there is speaks of what was cut off
	l.mu.Unlock()
	l.e.checkpoints.due.Store(true)
	if l.opts().Durability != Fsync {
		return l.e.vol.Retry(l.lanes.closed, l.e.checkpoints.say)
	}
	return nil
}

// remove removes the bytes and files that were cut off. After an error it can be called again.
func (c *cut) remove() error {
	if err := c.fresh.seg.Truncate(c.pos); err != nil {
		return err
	}
	files := c.gone
	if !c.all {
		files = files[1:]
	}
	if err := c.fresh.seg.Sync(); err != nil || len(files) == 0 {
		return err
	}
	for _, seg := range files {
		if err := c.l.folder.Remove(seg.Base); err != nil {
			return err
		}
	}
	return c.l.folder.Sync()
}
