package cold

import "time"

// depth limits the bytes in flight. A flush waits behind all of them, and those beyond what keeps the disk busy only
// add to that wait. So while clients append, the limit falls when a read takes much longer than the fastest one did.
type depth struct {
	bytes   int64
	fastest time.Duration // 0 before the first read
	// competing is the number of bytes that clients appended during the last read. A heavy write load delays every
	// read, whatever the limit, so readers may have that much in flight. Otherwise a follower could never catch up.
	competing int64

	// appended is the total of all appends when limit was last called, and changed is when limit last saw it grow.
	appended int64
	changed  time.Time
}

const (
	minDepth     = pieceBytes
	initialDepth = 4 * pieceBytes
	maxDepth     = 16 * pieceBytes
	depthStep    = pieceBytes / 8

	// A read has waited in a queue if it takes more than queuedFactor times as long as the fastest.
	queuedFactor = 2.5
	// After idleAfter without appends, no producer would gain from a limit.
	idleAfter = time.Second
)

func newDepth() depth { return depth{bytes: initialDepth} }

// observe adjusts the limit to the duration of a direct read of about pieceBytes. limited says that other reads are
// queued, so a higher limit would be used.
func (d *depth) observe(took time.Duration, limited bool) {
	if d.fastest == 0 || took < d.fastest {
		d.fastest = took
	}
	if float64(took) > queuedFactor*float64(d.fastest) {
		d.bytes = max(d.bytes-max(d.bytes/16, depthStep), minDepth)
	} else if limited {
		d.bytes = min(d.bytes+depthStep, maxDepth)
	}
}

// limit returns the bytes that may be in flight. appended is the total of all appends so far.
func (d *depth) limit(appended int64, now time.Time) int64 {
	if appended != d.appended {
		d.appended, d.changed = appended, now
	}
	if now.Sub(d.changed) >= idleAfter {
		return maxDepth
	}
	return min(max(d.bytes, d.competing), maxDepth)
}
