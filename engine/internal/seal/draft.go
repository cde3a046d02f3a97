package seal

import (
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/index"
)

// Draft is a seal computed from the batches as they are appended, so that Build need not read the .log. It is not safe
// for concurrent use.
type Draft struct {
	h       Header
	tracker index.Tracker
	points  []index.Point
	sums    summer
}

// NewDraft begins the draft of an empty segment. interval is as in Source.
func NewDraft(base batch.Offset, interval int64) *Draft {
	return &Draft{h: Header{Base: base, Next: base}, tracker: index.NewTracker(interval)}
}

// Add takes the next batch of the .log, which the caller has validated.
func (d *Draft) Add(b batch.Batch) {
	if p, due := d.tracker.Observe(b, d.h.Size); due {
		d.points = append(d.points, p)
	}
	d.h.count(b)
	d.h.Size += int64(len(b))
	d.sums.add(b)
}

// Size is the number of bytes added.
func (d *Draft) Size() int64 { return d.h.Size }

// Points is the number of index entries that the draft holds in memory, at 32 bytes each.
func (d *Draft) Points() int { return len(d.points) }

// scan is the counterpart of the function scan, without reading.
func (d *Draft) scan(s Source, w *index.Writer) (scanned, error) {
	for _, p := range d.points {
		if err := w.Add(p); err != nil {
			return scanned{}, err
		}
	}
	h := d.h
	h.End, h.Log = s.End, s.LogID
	return scanned{h, &d.tracker, &d.sums}, nil
}
