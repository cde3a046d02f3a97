package engine

import "time"

// breakEven estimates the size from which a portion is cheaper to place than to write twice. That is a few KiB on a disk
// with cheap syncs and MiB on one that seeks. It is pure.
//
// It compares whole groups, because a disk with a volatile cache spends most of a write's time in the sync that
// follows. Groups with few syncs give the cost of a byte. What the others take beyond that is the cost of their
// portions.
type breakEven struct {
	perByte  float64   // nanoseconds; moving average
	samples  int       // of perByte, up to averaged
	bytes    float64   // the estimate; moving average
	measured time.Time // when bytes was
}

// observe takes the duration of a heavy group of which some portions were placed.
func (b *breakEven) observe(bytes int64, placed int, took time.Duration, now time.Time) {
	if bytes >= int64(placed)*bytesPerSync {
		b.samples = min(b.samples+1, averaged)
		b.perByte += (float64(max(took, 1))/float64(bytes) - b.perByte) / float64(b.samples)
		return
	}
	if old, ok := b.estimate(now); ok {
		sample := (float64(took)/b.perByte - float64(bytes)) / float64(placed) / secondWrite
		b.bytes, b.measured = max(float64(old)+(min(sample, bytesPerSync)-float64(old))/averaged, 0), now
	}
}

// estimate returns the break-even size; ok is false until the cost of a byte is known.
func (b *breakEven) estimate(now time.Time) (bytes int64, ok bool) {
	return int64(b.bytes) >> min(max(now.Sub(b.measured)/forgetAfter, 0), 63), b.samples > 0
}
