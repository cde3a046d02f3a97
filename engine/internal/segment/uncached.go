package segment

import (
	"slices"

	"github.com/streambus/streambus/engine/disk"
)

// AppendUncached appends the verified bytes from lo to the end of the unit that reaches hi, which may exceed the size. lo
// must be below the size. It reads them once, and does not add them to the page cache (disk.ReadUncached). Errors: as for
// Check, with dst unchanged.
func (x Sums) AppendUncached(dst []byte, lo, hi int64) ([]byte, error) {
	if err := x.load(); err != nil {
		return dst, err
	}
	u, end := x.units(lo, min(hi, x.size))
	start, stop, before := x.at(u), x.at(end), len(dst)
	dst = slices.Grow(dst, int(stop-start))
	p := dst[before : before+int(stop-start)]
	x.trust.unset(u, end+readAhead)
	err := disk.ReadUncached(x.seg.file, p, start)
	if err == nil {
		err = x.verify(p, u, end)
	}
	if err != nil {
		return dst, x.Explain(err, start, stop)
	}
	return dst[:before+copy(p, p[lo-start:])], nil
}

// verify checks the bytes of units [u, end).
func (x *Sums) verify(p []byte, u, end int) error {
	c := checker{x: *x}
	if x.table != nil {
		return c.blocks(p, x.at(u))
	}
	c.walk.begin(x, u)
	if err := c.walk.feed(p); err != nil {
		return err
	}
	return c.walk.finish(end)
}
