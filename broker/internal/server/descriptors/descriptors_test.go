package descriptors

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// Of 320 descriptors, 160 are the reserve. The process uses 40 for other things.
func TestDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		segments, other := 100, 40
		d := Budget{capacity: meta.Capacity{Descriptors: 320}, segments: func() int { return segments },
			scarce: func() bool { return segments > 160 }, largest: func() (string, int) { return "hasty", 90 },
			free: func() int { return 320 - segments - other }, logger: slog.New(slog.NewTextHandler(&log, nil))}
		d.warn()
		if d.Overflow(100) != 0 || log.Len() > 0 {
			t.Errorf("with a segment for each replica: overflow %d; %s", d.Overflow(100), &log)
		}
		segments = 191
		if most, _ := d.capacity.Replicas(d.Overflow(50)); most > 50 || d.newLogLimit() > segments {
			t.Errorf("in the reserve: %d replicas are allowed, and new logs up to %d segments", most, d.newLogLimit())
		}
		if got := d.segmentLimit(); got != 320-other-lastDescriptors {
			t.Errorf("existing logs may have %d segments", got)
		}
		other += 30
		time.Sleep(recountInterval)
		if got := d.segmentLimit(); got != 320-other-lastDescriptors {
			t.Errorf("with more connections, existing logs may have %d segments", got)
		}
		d.warn()
		d.warn()
		if strings.Count(log.String(), "level=WARN") != 2 || strings.Count(log.String(), "largest_topic=hasty") != 2 {
			t.Errorf("want one warning of each kind, with the topic: %s", &log)
		}
	})
}
