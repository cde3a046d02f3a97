package distributed

import (
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// A segment's rows end near full seconds, except the last, which must not dilute the second before it.
func TestSecondsOfSegments(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		begin, end time.Duration
		want       int64
	}{
		{0, time.Second, 1}, {0, 1010 * time.Millisecond, 1}, {1010 * time.Millisecond, 2 * time.Second, 2}, {5 * time.Second, 6005 * time.Millisecond, 6},
		{6005 * time.Millisecond, 6200 * time.Millisecond, 7}, {6 * time.Second, 6800 * time.Millisecond, 7}, {0, 300 * time.Millisecond, 1},
	} {
		if n := secondOf(report.Second{TNs: int64(c.end), WidthNs: int64(c.end - c.begin)}); n != c.want {
			t.Errorf("%s to %s is second %d, want %d", c.begin, c.end, n, c.want)
		}
	}
}
