package diskmodel

import "time"

// syncCost measures what a placed portion costs the disk, in bytes that it could write twice instead. That is a few KiB
// on a disk with cheap syncs, and MiB on one that seeks.
//
// It compares whole heavy groups, because a disk with a volatile cache spends most of a write's time in the sync that
// follows. Groups with few syncs give the cost of a byte. What the others take beyond that is the cost of their portions.
type syncCost struct {
	perByte  float64   // nanoseconds; moving average
	samples  int       // samples in perByte, at most averaged
	average  float64   // the result; moving average
	measured time.Time // when average was last updated
}

func (c *syncCost) observe(g Group) {
	took, bytes := float64(max(g.Ended.Sub(g.Began), 1)), float64(g.Bytes)
	if g.Bytes >= int64(g.Portions)*bytesPerSync {
		c.samples = min(c.samples+1, averaged)
		c.perByte += (took/bytes - c.perByte) / float64(c.samples)
		return
	}
	if old, ok := c.bytes(g.Ended); ok {
		sample := (took/c.perByte - bytes) / float64(g.Portions) / secondWrite
		c.average, c.measured = max(float64(old)+(min(sample, bytesPerSync)-float64(old))/averaged, 0), g.Ended
	}
}

// bytes returns the cost; ok is false until the cost of a byte is known.
func (c *syncCost) bytes(now time.Time) (bytes int64, ok bool) {
	return int64(c.average) >> min(max(now.Sub(c.measured)/forgetAfter, 0), 63), c.samples > 0
}
