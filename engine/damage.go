package engine

import (
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/segment"
)

// Damage is a stretch of a log that does not hold what was written, or cannot be read. It is not served, and not repaired: that
// takes a copy.
type Damage struct {
	Log         string
	First, Next batch.Offset // records [First, Next); both NoOffset when only a side file is harmed, which is made anew
	Err         error        // what was found, with file and bytes

	lo int64 // what lies in the segment from here on, up to Next, cannot be believed; records below First may begin before it
}

// Damage lists what is known to be damaged of the log.
func (l *Log) Damage() []Damage {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []Damage
	for _, p := range l.shelf.parts {
		all = append(all, p.damage...)
	}
	return all
}

// found keeps what a segment reports from being served any more, and says whether that is new.
func (p *part) found(err error) (fresh bool) {
	var d *segment.Corruption
	return errors.As(err, &d) && p.quarantine(p.damaged(d))
}

// damaged is what a segment says of its bytes, said of the log.
func (p *part) damaged(d *segment.Corruption) Damage {
	return Damage{p.log.name, d.First, d.Next, fmt.Errorf("%w: %w", ErrCorrupt, d), d.Lo}
}

// quarantine keeps a stretch from being served any more, and says whether that is new. Nothing is cut off or removed (E7).
func (p *part) quarantine(d Damage) (fresh bool) {
	l := p.log
	l.mu.Lock()
	known := !slices.Contains(l.shelf.parts, p) || slices.ContainsFunc(p.damage, func(have Damage) bool { return have.First == d.First && have.Next == d.Next })
	if !known {
		p.damage = append(p.damage, d)
		slices.SortFunc(p.damage, func(a, b Damage) int { return int(a.First - b.First) })
		l.recent.Clear()
	}
	l.mu.Unlock()
	if !known {
		l.e.count.damaged.Add(1)
		l.e.o.Logger.Error("records are damaged and not served any more; restore the file from a copy, or delete the records",
			"log", l.name, "from", int64(d.First), "below", int64(d.Next), "err", d.Err)
	}
	return !known
}

// sound is how far [from, end) can be served, and the bytes below limit be looked at: up to the first damage. The error is that of
// damage at from. Callers hold log.mu.
func (p *part) sound(from, end batch.Offset, limit int64) (batch.Offset, int64, error) {
	for _, d := range p.damage {
		switch {
		case d.Next <= from:
		case d.First <= from:
			return from, 0, d.Err
		default:
			return min(end, d.First), min(limit, d.lo), nil
		}
	}
	return end, limit, nil
}
