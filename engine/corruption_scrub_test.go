package engine

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// A process that restarts every night still scrubs everything once a day, and a pass that outlasts a run continues in
// the next.
func TestScrubberResumesAfterARestart(t *testing.T) {
	testenv.Slow(t)
	skipDaysUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		o := smallOptions(disk.NewMem(), "/d")
		o.TidyInterval, o.ScrubInterval = time.Hour, day
		w := newWatcher()
		logs := map[string]LogOptions{}
		for _, name := range []string{"a", "b", "c", "d"} {
			logs[name] = LogOptions{Observer: w, SegmentBytes: 10_000}
		}
		rounds, bytes, size := int64(0), int64(0), int64(0)
		run := func(n int, each time.Duration) {
			t.Helper()
			restartRepeatedly(t, n, 0, o, logs, func(run int, logs map[string]*Log) {
				if size == 0 {
					for _, l := range logs {
						w.Reset(0)
						for range 20 {
							appendAll(t, l, w, makeBatch(strings.Repeat("x", 4000), 1, time.Now().UnixMilli()))
						}
						size += l.SizeBytes()
					}
				}
				time.Sleep(each)
				s := logs["a"].e.Stats()
				rounds, bytes = rounds+s.Scrubs, bytes+s.ScrubbedBytes
			})
		}
		run(20, day/2)
		if rounds < 8 || rounds > 10 {
			t.Errorf("%d passes in ten days", rounds)
		}
		o.ScrubBytesPerSecond = 2 // a pass takes two days
		rounds, bytes = 0, 0
		run(40, day/2)
		if rounds < 5 || bytes > (rounds+2)*size {
			t.Errorf("%d passes of about two days in twenty days, reading everything %d times", rounds, bytes/size)
		}
	})
}

func FuzzScrubPosition(f *testing.F) {
	f.Add([]byte("1797615967378 12 4711\n"))
	f.Add([]byte("-1 18446744073709551615 0\n"))
	f.Add([]byte("1 2"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, ok := parseScrubPosition(b); ok && string(r.line()) != string(b) {
			t.Errorf("%q says %+v", b, r)
		}
	})
}
