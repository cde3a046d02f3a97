package engine

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
)

// logdir.ScrubFile holds how far the scrubber is, so that its rounds go on over restarts: as text, in a line that is replaced as a whole,
//
//	ENDED LOG SEGMENT
//
// when the last whole round ended (ms since 1970), and where the one under way goes on: at the segment of that base offset, or the next one, of the
// log of that id, or the next one. One that is missing or says something else has the scrubber begin anew, an interval later.
const scrubBytes = 64 // more than three numbers take

// rounds is what the file says.
type rounds struct {
	ended   time.Time
	log     uint64
	segment batch.Offset
}

func (r *rounds) line() []byte {
	return fmt.Appendf(nil, "%d %d %d\n", r.ended.UnixMilli(), r.log, r.segment)
}

func parseRounds(b []byte) (r rounds, ok bool) {
	var ended int64
	if n, err := fmt.Sscanf(string(b), "%d %d %d\n", &ended, &r.log, &r.segment); err != nil || n != 3 {
		return rounds{}, false
	}
	r.ended = time.UnixMilli(ended)
	return r, string(r.line()) == string(b)
}

// The scrubber lets a start come to an end before it reads, and writes down where it is so often: what lies between is read again.
const (
	scrubRest = 5 * time.Minute
	scrubNote = time.Minute
)

// scrubber reads what lies on the disk before somebody needs it.
type scrubber struct{ e *Engine }

// run verifies everything again and again, slowly, beside everything else.
func (x *scrubber) run() {
	e := x.e
	if e.o.ScrubInterval < 0 || !e.vol.Pause(min(e.o.ScrubInterval, scrubRest)) {
		return
	}
	r, wait := e.scrubber.lastRound()
	for e.vol.Pause(wait) {
		if err := e.scrubber.scrub(&r); errors.Is(err, fault.ErrStopped) {
			return
		} else if err != nil {
			e.o.Logger.Warn("the scrubber could not read everything; it tries again later", "err", err)
		} else {
			e.count.scrubs.Add(1)
		}
		wait = e.o.ScrubInterval
	}
}

// lastRound is what an earlier life of the program has left to do, and how long that has time.
func (x *scrubber) lastRound() (r rounds, wait time.Duration) {
	e := x.e
	now := e.vol.SteadyTime()
	b, err := disk.ReadFile(e.o.FS, path.Join(e.o.Dir, logdir.ScrubFile), scrubBytes)
	r, ok := parseRounds(b)
	if err != nil || !ok {
		r = rounds{ended: now}
		e.scrubber.noteRound(&r)
	}
	ago, ok := since(r.ended, now)
	if !ok { // a clock was wrong
		return r, 0
	}
	return r, max(e.o.ScrubInterval-ago, 0)
}

// noteRound writes down where the scrubber is. After a lack that keeps it from that, the next life of the program only reads more again.
func (x *scrubber) noteRound(r *rounds) {
	e := x.e
	if e.Err() == nil {
		_ = e.vol.Classify(disk.ReplaceFile(e.o.FS, path.Join(e.o.Dir, logdir.ScrubFile), r.line())) // the engine knows of what is not a lack
	}
}

// scrub is a round, or the rest of one. What cannot be read does not keep it from the other logs.
func (x *scrubber) scrub(r *rounds) error {
	e := x.e
	slowly := e.vol.Pace(e.o.ScrubBytesPerSecond)
	limit := func(n int) error {
		e.count.scrubbed.Add(int64(n))
		return slowly(n)
	}
	logs := e.catalog.open()
	slices.SortFunc(logs, func(a, b *Log) int { return cmp.Compare(a.id, b.id) })
	noted := e.vol.Elapsed()
	var all error
	for _, l := range logs {
		if l.id < r.log {
			continue
		}
		if l.id > r.log {
			r.log, r.segment = l.id, 0
		}
		err := (verifier{l, limit}).segments(r.segment, func(next batch.Offset) {
			r.segment = next
			if now := e.vol.Elapsed(); now-noted > scrubNote {
				e.scrubber.noteRound(r)
				noted = now
			}
		})
		if errors.Is(err, fault.ErrStopped) {
			e.scrubber.noteRound(r)
			return err
		}
		all = errors.Join(all, err)
	}
	*r = rounds{ended: e.vol.SteadyTime()}
	e.scrubber.noteRound(r)
	return all
}
