package follow

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/peer"
)

// TestALeaderThatIsNotReached: a leader may be there for all but one broker, whose copies are behind for as long as that lasts. That one says why, once.
func TestALeaderThatIsNotReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		f := New(Options{
			Lost: func(int32, error) {}, Target: func(int32) peer.Target { return peer.Target{Address: "kafka-3:9093"} }, Epoch: func() int64 { return 0 },
			Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		defer f.Close()
		s := newSource(f, 3)
		unresolved := errors.New("no such host")
		for begin := time.Now(); time.Since(begin) < unreached-time.Second; {
			s.broke(unresolved)
		}
		if log.Len() > 0 {
			t.Errorf("it may have gone, and others will lead: %s", log.String())
		}
		for begin := time.Now(); time.Since(begin) < time.Hour; {
			s.broke(unresolved)
		}
		s.lack.over(s)
		s.lack.over(s)
		if got := log.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "no such host") || !strings.Contains(got, "kafka-3:9093") || !strings.Contains(got, "copies from the leader again") {
			t.Error(got)
		}
	})
}
