//go:build linux

package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/bench/support/checks"
	"github.com/streambus/streambus/internal/humanize"
)

const (
	// cloud is the default volume of the large clouds.
	cloud = "125MB/s,3000,1ms"
	// burst is how much unused capacity a volume saves up.
	burst = 20 * time.Millisecond
	// opBytes is the most that counts as one operation.
	opBytes = 256 << 10

	minSize = 512 << 20 // XFS needs 300 MiB
)

// limits delays each request by a fixed latency, after two token buckets, and until the end of a pause. It is pure.
type limits struct {
	throughput, iops int64
	latency          time.Duration
	// The volume completes nothing for pause in every period of the wall clock, from offset on.
	pause, period, offset time.Duration

	bytesAt, opsAt time.Time // when each bucket is empty again
}

func parseLimits(text string) (l limits, err error) {
	f := strings.Split(text, ",")
	if f[0] == "cloud" {
		f = append(strings.Split(cloud, ","), f[1:]...)
	}
	if len(f) == 3 || len(f) == 4 {
		l.throughput, _ = checks.ParseBytes(f[0]) // an error leaves 0
		l.iops, _ = strconv.ParseInt(f[1], 10, 64)
		l.latency, err = time.ParseDuration(f[2])
	}
	if err != nil || l.throughput < 1e6 || l.iops <= 0 || l.latency < 0 {
		return l, fmt.Errorf("-limits %s: want cloud, or a throughput of at least 1MB/s, IOPS and a latency, such as %s", text, cloud)
	}

	if len(f) == 4 {
		pause, period, _ := strings.Cut(f[3], "/")
		l.pause, _ = time.ParseDuration(pause) // an error leaves 0
		l.period, _ = time.ParseDuration(period)
		if l.pause <= 0 || l.period <= l.pause {
			return l, fmt.Errorf("-limits %s: want a pause and a longer period at the end, such as cloud,100ms/6s", text)
		}
	}
	return l, nil
}

func parseSize(text string) (int64, error) {
	size, err := checks.ParseBytes(text)
	if err != nil || size < minSize {
		return 0, fmt.Errorf("-size %s: want at least %s, such as 8GiB", text, humanize.Bytes(minSize))
	}
	return size &^ (1<<20 - 1), nil
}

func (l *limits) String() string {
	s := fmt.Sprintf("model with %g MB/s, %d IOPS and %v of latency", float64(l.throughput)/1e6, l.iops, l.latency)
	if l.pause > 0 {
		s += fmt.Sprintf(", which pauses for %v in every %v", l.pause, l.period)
	}
	return s
}

// due returns when a request completes. Requests complete in order.
func (l *limits) due(now time.Time, size int) time.Time {
	start := now
	take := func(at *time.Time, n, perSecond int64) {
		if full := now.Add(-burst); at.Before(full) {
			*at = full
		}
		*at = at.Add(time.Duration(n) * time.Second / time.Duration(perSecond))
		if at.After(start) {
			start = *at
		}
	}
	take(&l.bytesAt, int64(size), l.throughput)
	take(&l.opsAt, int64(size+opBytes-1)/opBytes, l.iops)

	due := start.Add(l.latency)
	if l.pause > 0 {
		sincePause := (time.Duration(due.UnixNano()) - l.offset) % l.period
		due = due.Add(max(l.pause-sincePause, 0))
	}
	return due
}
