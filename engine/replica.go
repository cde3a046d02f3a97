package engine

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/producer"
	"github.com/streambus/streambus/engine/internal/segment"
)

// Replica is a log of which others have copies, or that is a copy itself. It is a view of the Log, and may be used beside it.
type Replica struct {
	l     *Log
	epoch batch.Epoch // of the leader that works on it; copyist: it is a copy
}

// copyist is no leader's epoch: who copies a log is not fenced.
const copyist = math.MaxInt32

// ReplicaOf gives the log as a replica.
func ReplicaOf(l *Log) Replica { return Replica{l, copyist} }

// By is the log for the leader of an epoch that takes batches as another log has them. Receive and Restart give ErrFencedLeader when it has been
// replaced, and Restart gives ErrOffsetOutOfRange where there is anything.
func (r Replica) By(epoch batch.Epoch) Replica { return Replica{r.l, epoch} }

// Fence refuses all appends of leaders before an epoch from now on, those under way included that have no offset yet: they return at once, whatever the
// disk does. A lower epoch than before changes nothing.
func (r Replica) Fence(epoch batch.Epoch) {
	l := r.l
	l.mu.Lock()
	higher := int32(epoch) > l.rank.fence.Load()
	if higher {
		l.rank.fence.Store(int32(epoch))
		l.moved.Broadcast()
	}
	l.mu.Unlock()
	if higher {
		l.e.committer.WakeWaiters()
		l.e.unlogged.WakeWaiters()
	}
}

// refuses says whether a leader has been replaced. Who holds the log's lock knows it until he gives that back. Errors: ErrFencedLeader.
func (x *rank) refuses(epoch batch.Epoch) error {
	if fence := batch.Epoch(x.fence.Load()); epoch < fence {
		return fmt.Errorf("%w: epoch %d, by now it is %d", ErrFencedLeader, epoch, fence)
	}
	return nil
}

// rank is what a log is among its replicas.
type rank struct {
	replicated bool         // never changes
	fence      atomic.Int32 // a batch.Epoch: leaders of older ones may not append; stored under the log's lock
	leads      atomic.Bool  // retention counts here
	follows    atomic.Bool  // its last batch came from a leader
	whole      atomic.Bool  // no replica lacks anything that is committed
	high       atomic.Int64 // all below is committed, and will never be cut off
}

// ceiling is up to where something may be done for good: let go, compacted, written down in a recap. Callers hold the log's lock.
func (x *rank) ceiling(ends *core.State) batch.Offset {
	if !x.replicated {
		return ends.Flushed
	}
	return min(batch.Offset(x.high.Load()), ends.Flushed)
}

// Committed says that the replicas have all below an offset, so that it will never be cut off. What lies above is neither deleted by retention nor
// compacted. It only stores a number. Of a log without LogOptions.Replicated nobody need say so.
func (r Replica) Committed(high batch.Offset) { r.l.rank.high.Store(int64(high)) }

// Leads says whether retention may delete here what is old or too much. A log that is a copy lets go what its leader does (Trim), and nothing by its own
// clock; so does any with LogOptions.Replicated until this is called.
func (r Replica) Leads(on bool) { r.l.rank.leads.Store(on) }

// Whole says whether all replicas are in sync. While one is not, compaction leaves tombstones and markers of transactions where they are, however old: that
// one may not have them yet, and would have a deleted key live again, or a transaction that never ends. So it is until this is called. It may be said
// late, as long as that is less than LogOptions.DeleteRetention.
func (r Replica) Whole(on bool) { r.l.rank.whole.Store(on) }

// Cleaned is where the last compaction ended: records may have gone for the sake of any that lie below.
func (r Replica) Cleaned() batch.Offset {
	r.l.mu.Lock()
	defer r.l.mu.Unlock()
	return r.l.account.cleaned
}

// Trim is Log.Trim for who does not wait until it is durable.
func (r Replica) Trim(to batch.Offset) error {
	t := &trimming{log: r.l, to: to, soon: true}
	for {
		sent, written, err := t.send()
		if err != nil || sent || written {
			return err
		}
		if err := r.l.writeOut(); err != nil {
			return err
		}
	}
}

// Receive appends a batch as the leader's log has it: offsets, epoch and times stay, and nothing is asked of its producer. Offsets may be missing
// before it, which the leader has compacted away; the first time it waits for a checkpoint that says so. The caller must have checked its CRC.
// Ownership of b, and when it is durable, are as for Append.
// Errors: ErrOffsetOutOfRange when it begins below the end of what there is, ErrTooLarge, ErrFull, ErrScarce, ErrFailed, ErrClosed.
func (r Replica) Receive(b batch.Batch, own Owner) error {
	if most := commit.MaxBatch(r.l.e.o.CommitFileBytes); int64(len(b)) > most || b.Control() && len(b) > segment.MaxControl {
		return fmt.Errorf("%w: %d bytes, %s takes %d of another log, and control batches of %d", ErrTooLarge, len(b), r.l.name, most, segment.MaxControl)
	}
	for {
		switch _, err := (appending{r.l, r.l.via(), r.epoch, true}).run(b, own); {
		case err == errRerouted:
		case errors.Is(err, errGap):
			if err := r.skip(b.BaseOffset()); err != nil {
				return err
			}
		default:
			return err
		}
	}
}

// errGap says that the log must be prepared for the offsets that are missing before a batch, and nothing was taken.
var errGap = errors.New("offsets are missing")

// follows says whether a received batch may be the next one. Callers hold mu. Errors: ErrOffsetOutOfRange, errGap.
func (a appending) follows(b batch.Batch) error {
	l := a.l
	base, next := b.BaseOffset(), b.NextOffset()
	switch {
	case base < l.core.Next || next <= base:
		return fmt.Errorf("%w: a batch of offsets [%d, %d) is received where %d is next", ErrOffsetOutOfRange, base, next, l.core.Next)
	case base > l.core.Next && (!l.account.gaps || int64(next-1-l.shelf.parts[len(l.shelf.parts)-1].seg.Base) > segment.MaxRelative):
		return errGap
	}
	return nil
}

// skip prepares the log for a batch that begins above its end. The first time it has a checkpoint say that offsets may be missing. Where there is no room
// for one, nothing has changed, and nobody waits. From then on only a batch that the last segment cannot name needs more: the log goes on at its offset, and
// a checkpoint says so, since the next segment may begin there.
func (r Replica) skip(to batch.Offset) error {
	l := r.l
	l.mu.Lock()
	first := !l.account.gaps
	l.account.compacted = true
	l.mu.Unlock()
	if first {
		if err := l.e.checkpoints.say(); err != nil {
			return err
		}
		l.mu.Lock()
		l.account.gaps = true
		l.mu.Unlock()
		return nil
	}
	a, err := l.lanes.alone()
	defer a.leave()
	if err == nil {
		err = l.writeOut()
	}
	if err != nil {
		return err
	}
	l.mu.Lock()
	if !l.core.Closed() && to > l.core.Next {
		l.core.Reset(l.core.Start, to)
	}
	l.mu.Unlock()
	if err := l.e.vol.Retry(l.lanes.closed, l.e.checkpoints.say); err != nil {
		return err
	}
	l.mu.Lock()
	l.core.Checkpointed()
	end := l.core.Notified
	l.mu.Unlock()
	if l.opts().Observer != nil {
		l.opts().Observer.Flushed(end)
	}
	return nil
}

// Restart empties the log, durably, and has it begin at an offset: what a replica must do that is to begin in the middle, or whose leader's log
// begins above its end by now. It waits for the appends under way, as Cut does, and for a checkpoint. After an error the log is as it was, or
// empty. Errors: ErrOffsetOutOfRange below 0, ErrFull, ErrScarce, ErrFailed, ErrClosed.
func (r Replica) Restart(at batch.Offset) error { return r.RestartWith(at, nil) }

// RestartWith is Restart for a log that takes over its leader's producer state: a ProducerSnapshot, or nil if there is
// none. The state is durable together with the restart. A log that is empty at that offset already stays as it is.
// Errors: those of Restart, and ErrCorrupt for a malformed snapshot.
func (r Replica) RestartWith(at batch.Offset, snapshot []byte) error {
	l := r.l
	producers, err := parseProducers(snapshot)
	if err != nil {
		return err
	}
	if at < 0 {
		return fmt.Errorf("%w: %s cannot begin at %d", ErrOffsetOutOfRange, l.name, at)
	}
	a, err := l.lanes.alone()
	defer a.leave()
	if err != nil {
		return err
	}
	switch ends := l.ends(); {
	case ends.Closed():
		return fmt.Errorf("%w: %s", ErrClosed, l.name)
	case ends.Start == at && ends.Next == at:
		return nil
	case r.epoch != copyist && ends.Next > ends.Start:
		return fmt.Errorf("%w: %s has offsets [%d, %d) already", ErrOffsetOutOfRange, l.name, ends.Start, ends.Next)
	}
	if err := l.rank.refuses(r.epoch); err != nil {
		return err
	}
	if err := l.writeOut(); err != nil {
		return err
	}
	first, last, err := l.shelf.ends()
	if err != nil {
		return err
	}
	if at <= last.seg.Base { // a file may have the name that the new one would get
		if err := a.empty(first, &producers); err != nil || at == first.seg.Base {
			return err
		}
		if first, _, err = l.shelf.ends(); err != nil {
			return err
		}
	}
	seg, err := a.create(at, true)
	if err != nil {
		return err
	}
	return a.replaceAll(cut{l: l, part: first, fresh: newPart(l, seg), end: at, all: true}, &producers)
}

// ends are the first and the last segment. Errors: ErrClosed.
func (x *shelf) ends() (first, last *part, err error) {
	x.l.mu.Lock()
	defer x.l.mu.Unlock()
	if len(x.parts) == 0 {
		return nil, nil, fmt.Errorf("%w: %s", ErrClosed, x.l.name)
	}
	return x.parts[0], x.parts[len(x.parts)-1], nil
}

// empty leaves nothing of the log but its first segment, which is empty, and no file that has left it.
func (a alone) empty(first *part, producers *producer.Table) error {
	l := a.l
	c := cut{l: l, part: first, end: first.seg.Base}
	if err := c.reopen(); err != nil {
		return err
	}
	if err := a.replaceAll(c, producers); err != nil {
		return err
	}
	l.mu.Lock()
	gone := append(l.account.condemned, l.account.hidden...) // the checkpoint has spoken, and none that is under way has any of them
	l.account.condemned, l.account.hidden = nil, nil
	l.mu.Unlock()
	defer segment.ReleaseAll(gone)
	return l.e.vol.Retry(l.lanes.closed, func() error {
		for _, seg := range gone {
			if err := l.folder.Remove(seg.Base); err != nil {
				return err
			}
		}
		return l.folder.Sync()
	})
}

// replaceAll has an empty segment take the place of all. The log then knows what producers wrote below it.
func (a alone) replaceAll(c cut, producers *producer.Table) error {
	c.learnt, c.emptied = &logstate.State{Producers: producers.Below(c.end)}, true
	c.switchOver()
	return c.settle()
}
