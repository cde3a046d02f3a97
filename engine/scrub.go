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
	"github.com/streambus/streambus/engine/internal/pace"
)

// logdir.ScrubFile stores the scrubber's position, so that a pass continues across restarts. It is one line of text,
// replaced atomically:
//
//	ENDED LOG SEGMENT
//
// ENDED is when the last complete pass ended, in Unix milliseconds. The current pass resumes at the first segment at or
// after base offset SEGMENT, in the first log at or after ID LOG. If the file is missing or malformed, the scrubber
// starts over after one interval.
const scrubBytes = 64 // more than three numbers need

// scrubPosition is the content of the scrub file.
type scrubPosition struct {
	ended   time.Time
	log     uint64
	segment batch.Offset
}

func (r *scrubPosition) line() []byte {
	return fmt.Appendf(nil, "%d %d %d\n", r.ended.UnixMilli(), r.log, r.segment)
}

func parseScrubPosition(b []byte) (r scrubPosition, ok bool) {
	var ended int64
	if n, err := fmt.Sscanf(string(b), "%d %d %d\n", &ended, &r.log, &r.segment); err != nil || n != 3 {
		return scrubPosition{}, false
	}
	r.ended = time.UnixMilli(ended)
	return r, string(r.line()) == string(b)
}

// The scrubber waits scrubStartDelay after a start, and saves its position every scrubSaveInterval. A restart rereads
// the data since the last save.
const (
	scrubStartDelay   = 5 * time.Minute
	scrubSaveInterval = time.Minute
)

// scrubber verifies data on disk before a reader needs it.
type scrubber struct{ e *Engine }

// run verifies all logs repeatedly, at a limited rate.
func (x *scrubber) run() {
	e := x.e
	if e.o.ScrubInterval < 0 || !e.vol.Pause(min(e.o.ScrubInterval, scrubStartDelay)) {
		return
	}
	r, wait := e.scrubber.load()
	for e.vol.Pause(wait) {
		if err := e.scrubber.scrub(&r); errors.Is(err, fault.ErrStopped) {
			return
		} else if err != nil {
			e.o.Logger.Warn("scrub incomplete; retrying later", "err", err)
		} else {
			e.count.scrubs.Add(1)
		}
		wait = e.o.ScrubInterval
	}
}

// load returns the position that the previous run saved, and the time until the next pass is due.
func (x *scrubber) load() (r scrubPosition, wait time.Duration) {
	e := x.e
	now := e.vol.SteadyTime()
	b, err := disk.ReadFile(e.o.FS, path.Join(e.o.Dir, logdir.ScrubFile), scrubBytes)
	r, ok := parseScrubPosition(b)
	if err != nil || !ok {
		r = scrubPosition{ended: now}
		e.scrubber.save(&r)
	}
	ago, ok := since(r.ended, now)
	if !ok { // the clock was or is wrong
		return r, 0
	}
	return r, max(e.o.ScrubInterval-ago, 0)
}

// save writes the position. If a resource is exhausted, the next run merely rereads more.
func (x *scrubber) save(r *scrubPosition) {
	e := x.e
	if e.Err() == nil {
		// any other error fails the volume
		_ = e.vol.Classify(disk.ReplaceFile(e.o.FS, path.Join(e.o.Dir, logdir.ScrubFile), r.line()))
	}
}

// scrub runs or resumes one pass. A read error in one log does not stop it.
func (x *scrubber) scrub(r *scrubPosition) error {
	e := x.e
	limit := func(n int) error {
		e.count.scrubbed.Add(int64(n))
		if !e.pacer.Wait(pace.Scrub, int64(n), e.vol.Failed()) {
			return fault.ErrStopped
		}
		return nil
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
			if now := e.vol.Elapsed(); now-noted > scrubSaveInterval {
				e.scrubber.save(r)
				noted = now
			}
		})
		if errors.Is(err, fault.ErrStopped) {
			e.scrubber.save(r)
			return err
		}
		all = errors.Join(all, err)
	}
	*r = scrubPosition{ended: e.vol.SteadyTime()}
	e.scrubber.save(r)
	return all
}
