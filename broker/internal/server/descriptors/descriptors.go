// Package descriptors divides the open-file limit between segments and client connections.
package descriptors

import (
	"errors"
	"log/slog"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine"
	"golang.org/x/sys/unix"
)

const (
	// The reserve of descriptors covers this many client connections, and this many segments: those of the metadata log,
	// and those that are being deleted.
	reservedConns, reservedSegments = 32, 16
	// lastDescriptors stay free even of existing logs, for checkpoints, peers, health checks and administration.
	lastDescriptors = 24
	// recountInterval is how long a count of the process's descriptors is used. It takes time in proportion to them.
	recountInterval = time.Second
)

// Budget divides the open-file limit. Segments and client connections share what is outside the reserve (see
// meta.Capacity.Segments, and Connections). Once they reach into it, new replicas are refused, while existing ones keep
// opening and rolling. It is safe for concurrent use.
type Budget struct {
	capacity         meta.Capacity
	segments         func() int                          // counts the open segments
	scarce           func() bool                         // see engine.Engine.SegmentsScarce
	largest          func() (topic string, segments int) // finds the topic with the most
	free             func() int                          // counts the descriptors that the process could still open
	logger           *slog.Logger
	server           atomic.Pointer[listen.Server] // nil until clients are served
	warned, rationed atomic.Bool

	mu       sync.Mutex
	counted  time.Time
	possible int // the open segments and the free descriptors at that time
}

// New returns the Budget of an engine. largest finds the topic with the most segments, once clients are served.
func New(capacity meta.Capacity, e *engine.Engine, largest func() (topic string, segments int), logger *slog.Logger) *Budget {
	return &Budget{capacity: capacity, segments: e.OpenSegments, scarce: e.SegmentsScarce, largest: largest, free: freeDescriptors,
		logger: logger}
}

// LimitSegments makes the engine keep to the division.
func (d *Budget) LimitSegments(e *engine.Engine) {
	e.SetNewLogLimit(d.newLogLimit)
	e.SetSegmentLimit(d.segmentLimit)
}

// newLogLimit returns how many segments may be open when a log is created. Admission usually refuses the replica before
// that, but not under a controller of an older release.
func (d *Budget) newLogLimit() int {
	limit := d.capacity.Segments() + reservedSegments
	if s := d.server.Load(); s != nil {
		limit -= max(s.Conns()-reservedConns, 0)
	}
	return limit
}

// segmentLimit returns how many segments may be open when an existing log opens or rolls.
func (d *Budget) segmentLimit() int {
	if limit := d.newLogLimit(); d.segments() < limit {
		return limit
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.counted) >= recountInterval {
		d.counted, d.possible = time.Now(), d.segments()+d.free()
	}
	return d.possible - lastDescriptors
}

// Overflow returns this broker's meta.Overflow, given the number of replicas that are assigned to it.
func (d *Budget) Overflow(replicas int) int {
	further := d.segments() - replicas + d.capacity.Segments() - d.newLogLimit()
	return max(further-d.capacity.Margin(), 0)
}

// warn logs when small segments are enlarged, when the segments reach into the reserve, and when each has ended.
func (d *Budget) warn() {
	open, limit := d.segments(), d.newLogLimit()
	warn := func(message string) {
		topic, segments := d.largest()
		d.logger.Warn(message, "open_files", d.capacity.Descriptors, "segments", open, "largest_topic", topic, "its_segments", segments)
	}
	switch scarce := d.scarce(); {
	case scarce && !d.rationed.Swap(true):
		warn("file descriptors are scarce: partitions with four segments or more roll only at 128 MiB or after an hour; " +
			"raise segment.bytes and segment.ms of the largest topic, lower its retention, or raise the open-file limit")
	case !scarce && open < limit/5*4 && d.rationed.Swap(false):
		d.logger.Info("segment.bytes and segment.ms apply in full again", "segments", open)
	}
	switch {
	case open >= limit && !d.warned.Swap(true):
		warn("file descriptors are running out: new partitions are refused, and writes fail once none is left; " +
			"raise the open-file limit (ulimit -n, LimitNOFILE=), or delete topics")
	case open < limit-d.capacity.Margin() && d.warned.Swap(false):
		d.logger.Info("there are enough file descriptors again", "segments", open)
	}
}

// countDescriptors returns the open-file limit, and how many descriptors are open. ok is false if that is unknown.
func countDescriptors() (limit, open int, ok bool) {
	var r unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &r) != nil {
		return 0, 0, false
	}
	limit = int(min(r.Cur, 1<<30))
	list, err := os.ReadDir("/proc/self/fd")
	if errors.Is(err, unix.EMFILE) {
		return limit, limit, true
	}
	return limit, len(list) - 1, err == nil // ReadDir used one
}

// freeDescriptors returns how many descriptors the process could still open. If that is unknown, the kernel decides.
func freeDescriptors() int {
	if limit, open, ok := countDescriptors(); ok {
		return limit - open
	}
	return math.MaxInt32
}
