package commit

import (
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/disk"
)

// A recycled file keeps its old frames until new ones overwrite them, and with them the records that retention,
// compaction or a dropped log have erased from the segments. Under a light load that can take for ever, so frames expire.
//
// Time is divided into periods of wipePeriod since the start. A frame expires when the period after its own ends. The
// frames from before the start have expired already, because their age is unknown. The fill (fill.go) wipes the expired
// part of the prepared file. While another file has expired frames, the committer rotates early, so that each file
// becomes the prepared one in turn. A load that overwrites the files within a period causes neither.
//
// The wipe begins wipeGrace into a period, or at once after a start if the load is light. From then on it does not wait
// for a light load, because even a heavy one can leave frames: it may be placed, or never reach the end of a file.

// oldFrames says which bytes of a file hold frames, and how old those are. Each use overwrites a file from its start,
// so the frames get older towards the end. The zero value describes a file without frames.
//
//	header | written in period | written in the period before | expired | zeros
//	       PageSize            aged                           expired   end
type oldFrames struct {
	period             int
	aged, expired, end int64
}

// unknownFrames describes a file of that size from before the start.
func unknownFrames(size int64) oldFrames {
	return oldFrames{aged: disk.PageSize, expired: disk.PageSize, end: size}
}

// in returns the description in a later period.
func (o oldFrames) in(period int) oldFrames {
	for range min(period-o.period, 2) {
		o.expired, o.aged = o.aged, disk.PageSize
	}
	o.period = period
	return o
}

// overwritten returns the description after frames have replaced everything below a position.
func (o oldFrames) overwritten(pos int64) oldFrames {
	return oldFrames{o.period, max(o.aged, pos), max(o.expired, pos), max(o.end, pos)}
}

// period returns the number of the current period.
func (s *supply) period() int { return int(time.Since(s.started) / wipePeriod) }

// expiredRange returns the bytes of a file that must be wiped now. The caller holds mu.
func (s *supply) expiredRange(o oldFrames) (from, to int64) {
	if !s.wiping {
		return 0, 0
	}
	o = o.in(s.period())
	return min(o.expired, o.end), o.end
}

// hasExpired reports whether a file must be wiped now. The caller holds mu.
func (s *supply) hasExpired(f spareFile) bool {
	from, to := s.expiredRange(f.old)
	return from < to
}

// overdue reports whether the load has had its time to overwrite the frames that expired when this period began.
func (s *supply) overdue() bool { return time.Since(s.started)%wipePeriod >= wipeGrace }

// wipeNeeds reports what brings a file with expired frames closer to being the prepared one. A rotation waits for the
// checkpoint after the previous one, so that the wipe never uses up the log's space.
func (s *supply) wipeNeeds() (checkpoint, rotation bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	inUse := s.used
	if s.ready != nil {
		inUse = inUse[:len(inUse)-1]
	}
	expired := slices.ContainsFunc(s.spare, s.hasExpired) ||
		slices.ContainsFunc(inUse, func(f *usedFile) bool { return s.hasExpired(f.spareFile) })
	readyIsWiped := s.ready != nil && !s.hasExpired(s.ready.asSpare())
	return expired && len(inUse) > 1, expired && len(inUse) == 1 && readyIsWiped
}

// runWipe lets the fill wipe, and asks for the rotations and checkpoints that the load does not cause, until stop.
func (c *Committer) runWipe() {
	s := c.files
	for file := c.File(); s.sleep(wipeStep); file = c.File() {
		wiping := s.overdue() || (s.period() == 0 && !s.busy())
		s.mu.Lock()
		s.wiping = wiping
		s.mu.Unlock()
		s.cond.Broadcast()

		switch checkpoint, rotation := s.wipeNeeds(); {
		case file != c.File():
			// The log has just rotated, and may go on doing so by itself.
		case checkpoint:
			c.o.Target.Full()
		case rotation:
			c.mu.Lock()
			c.rotationDue = true
			c.mu.Unlock()
			c.work.Signal()
		}
	}
}

// emptyGroup is a group that changes nothing, in any release: it drops a log that never exists.
var emptyGroup = []Entry{{Kind: Drop, Log: math.MaxUint64}}

// rotateEarly leaves the current file for the sake of the wipe. It commits a frame to the next one, because a checkpoint
// covers a file only when the durable LSN has passed its end.
func (c *Committer) rotateEarly() error {
	if _, rotation := c.files.wipeNeeds(); !rotation {
		return nil
	}
	size := frameSize(emptyGroup)
	if err := c.rotate(size); err != nil {
		return err
	}
	if err := c.flush(emptyGroup, nil); err != nil {
		return err
	}

	c.advance(size)
	c.durable.Store(uint64(c.at))
	c.o.Target.Full()
	return nil
}
