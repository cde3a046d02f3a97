package engine

import (
	"errors"
	"io/fs"
	"path"
	"sync/atomic"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logstate"
	"github.com/streambus/streambus/engine/internal/segment"
)

// account is what a checkpoint says of a log beside its ends, and what is owed to the log then. Guarded by the log's lock.
type account struct {
	l         *Log
	lsn       commit.LSN   // of the last frame that is in the segments
	cuts      uint32       // how often Cut was called
	trimmed   commit.LSN   // of the last trim in this life of the program
	begins    batch.Offset // where the last one that was sent has it begin
	compacted bool         // offsets may be missing
	gaps      bool         // and a checkpoint has said so
	cleaned   batch.Offset // where the last compaction ended
	half      uint32       // commit.LogState.Half
	unlogging bool         // batches may go past the commit log after the next checkpoint
	placing   atomic.Bool  // the commit log has announced that batches may be placed (place.go)
	cutting   bool         // Cut has not yet removed the bytes beyond the end

	newNames   bool               // the folder holds names that were not synced
	beheaded   bool               // what lies below the first segment is not what the last checkpoint has summed up
	condemned  []*segment.Segment // not part of the log any more; their files go after the next checkpoint
	hidden     []*segment.Segment // theirs may go now
	sinceRecap int64              // bytes since the last recap
	draft      draft              // of the next one
	held       held               // the last one that became whole, to be written when all that it speaks of is committed
}

// due is what a checkpoint must do about one log before and after it is written.
type due struct {
	log       *Log
	dirty     []dirty            // to sync before; acquired
	newNames  bool               // sync the folder before
	condemned []*segment.Segment // files to remove after
	first     []byte             // a recap of what lies below the first segment, to write before; nil: the one that there is holds
	recap     []byte             // to write after, if there is any
	since     int64              // bytes since the one before
}

// dirty is a segment and the stretch of it that was written to.
type dirty struct {
	part   *part
	lo, hi int64
}

// speak is how far the log is readable, for a checkpoint, and what must be done for that to hold after it.
func (x *account) speak(clean bool) (s commit.LogState, d due) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	s = commit.LogState{
		ID: l.id, Name: l.name, Start: l.core.Start, End: l.core.Written, LSN: x.lsn, Truncations: x.cuts, Unlogged: l.opts().Durability != Fsync || x.unlogging, Truncating: x.cutting,
		Compacted: x.compacted, Cleaned: x.cleaned, InitialSync: x.half, Placing: x.placing.Load(),
	}
	least := int64(recapBytes)
	if clean {
		least = 0
	}
	d = due{log: l, newNames: x.newNames, condemned: x.condemned, since: x.sinceRecap}
	d.recap = x.recap(least)
	if x.beheaded {
		d.first, d.newNames = x.firstRecap(), true
	}
	x.newNames, x.beheaded, x.condemned = false, false, nil
	var last *part
	for i, p := range l.shelf.parts {
		if i == 0 || p.seg.Size() > 0 {
			if last != nil && !last.seg.Sealed() {
				s.Rolled = append(s.Rolled, commit.Chain{Base: s.Segment, Prefix: s.Prefix})
			}
			last = p
			s.Segment, s.Position, s.Prefix = p.seg.Base, p.seg.Size(), p.seg.PrefixSum()
		}
		if p.dirty {
			p.seg.Acquire()
			d.dirty = append(d.dirty, dirty{p, p.clean, p.seg.Size()})
			p.dirty, p.clean = false, p.seg.Size()
		}
	}
	return s, d
}

// failed has the next checkpoint do what one that failed had taken upon itself.
func (d *due) failed() {
	l := d.log
	l.account.condemn(d.condemned)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.account.newNames, l.account.beheaded = l.account.newNames || d.newNames, l.account.beheaded || d.first != nil
	if d.recap != nil {
		l.account.sinceRecap += d.since
	}
	for _, x := range d.dirty {
		x.part.dirty, x.part.clean = true, min(x.part.clean, x.lo)
	}
}

// said does what a durable checkpoint allows.
func (d *due) said() error {
	l := d.log
	if len(d.condemned) > 0 {
		l.mu.Lock()
		there := len(l.shelf.parts) > 0
		if there {
			l.account.hidden = append(l.account.hidden, d.condemned...)
			l.todo.want(wantHide)
		}
		l.mu.Unlock()
		if !there { // dropped meanwhile; they go with the folder
			segment.ReleaseAll(d.condemned)
		}
	}
	return l.account.writeRecap(d.recap)
}

// firstRecap is a recap of the log up to its first segment: what producers wrote to those that have left it. They may send that again, and no
// batch tells of it any more. Callers hold mu.
func (x *account) firstRecap() []byte {
	l := x.l
	if len(l.shelf.parts) == 0 {
		return nil
	}
	base := l.shelf.parts[0].seg.Base
	was := logstate.State{Producers: l.memory.Producers.Below(base)}
	at := logstate.Point{Log: l.id, Truncations: x.cuts, Segment: base, Next: base, LastPos: -1}
	return l.memory.Encode(at, was.EncodeProducers(), []*segment.Segment{segment.Blank(base, l.opts().IndexIntervalBytes)})
}

// writeFirst writes it, durably when the folder is synced. Where there is no room for it, segments go without, which makes some, and the next
// checkpoint tries again.
func (d *due) writeFirst() error {
	if d.first == nil {
		return nil
	}
	l := d.log
	err := disk.ReplaceFile(l.folder.FS, path.Join(l.folder.Path, logstate.StartSnapshotFile), d.first)
	if errors.Is(err, fs.ErrNotExist) { // dropped meanwhile
		return nil
	}
	if err = l.e.vol.Classify(err); !fault.Transient(err) {
		return err
	}
	l.mu.Lock()
	l.account.beheaded = true
	l.mu.Unlock()
	return nil
}

// writeRecap writes a recap beside what a checkpoint made durable. There may be no room for it, or no folder any more: then there
// is none.
func (x *account) writeRecap(b []byte) error {
	l := x.l
	if b == nil || !l.lanes.enter(core.SnapshotLock) {
		return nil
	}
	defer l.lanes.leave(core.SnapshotLock)
	if err := l.e.vol.Classify(logstate.Write(l.folder.FS, path.Join(l.folder.Path, logstate.SnapshotFile), b)); err != nil && !fault.Transient(err) {
		return err
	}
	return nil
}

// writeDraft writes the recap that became whole last.
func (x *account) writeDraft() {
	l := x.l
	l.mu.Lock()
	b := x.ripe()
	l.mu.Unlock()
	_ = x.writeRecap(b) // the disk's end, which everybody knows of by now
}

// recapBytes is how much a log must have grown since its last recap to be worth another one at a checkpoint.
const recapBytes = 1 << 20

// draft is a recap to be, of a log that is appended to all the time: what was known of producers and transactions when all below at was
// given out. The rest is added when that much is written, and no more.
type draft struct {
	at   batch.Offset
	told []byte
}

// held is a recap of all below an offset. One of more than is committed would speak of what a Cut may take away, which then had to read the
// headers of the whole log: there is always one below any cut.
type held struct {
	at    batch.Offset
	recap []byte
}

// ripe takes the recap that is to be written, if that may be. Callers hold mu.
func (x *account) ripe() (b []byte) {
	if b = x.held.recap; b == nil || x.held.at > x.l.rank.ceiling(&x.l.core) {
		return nil
	}
	x.held = held{}
	return b
}

// recap encodes what the log keeps in memory; nil when little has changed, or when producers and transactions know more than is
// written, which a crash could undo: then it is drafted. Callers hold mu.
func (x *account) recap(least int64) []byte {
	l := x.l
	switch {
	case x.held.recap != nil:
		return x.ripe()
	case x.sinceRecap < least || x.sinceRecap == 0:
		return nil
	case l.core.Written == l.core.Next:
		x.held = held{l.core.Next, l.shelf.parts[len(l.shelf.parts)-1].recap(l.memory.EncodeProducers())}
		return x.ripe()
	case x.draft.at <= l.core.Written:
		x.draft = draft{l.core.Next, l.memory.EncodeProducers()}
	}
	return nil
}

// recap is that of a log which is written up to the end of p, with what was told by then. Callers hold the log's lock.
func (p *part) recap(told []byte) []byte {
	l := p.log
	l.account.sinceRecap, l.account.draft = 0, draft{}
	var unsealed []*segment.Segment
	for _, q := range l.shelf.parts {
		if !q.seg.Sealed() {
			unsealed = append(unsealed, q.seg)
		}
		if q == p {
			break
		}
	}
	at := logstate.Point{
		Log: l.id, Truncations: l.account.cuts, Segment: p.seg.Base, Position: p.seg.Size(), Next: p.seg.Next(), LastPos: p.lastPos, LastCRC: p.lastCRC,
	}
	return l.memory.Encode(at, told, unsealed)
}
