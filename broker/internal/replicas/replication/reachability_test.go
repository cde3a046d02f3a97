package replication

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
)

// TestUnreachableLeader checks that a follower that cannot reach a live leader logs the cause once.
func TestUnreachableLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		f := New(Options{
			Disconnected: func(int32, error) {},
			Target:       func(int32) transport.Target { return transport.Target{Address: "kafka-3:9093"} }, BrokerEpoch: func() int64 { return 0 },
			Settings: Settings{Logger: slog.New(slog.NewTextHandler(&log, nil))},
		})
		defer f.Close()
		s := newFetcher(f, 3)
		unresolved := errors.New("no such host")
		for begin := time.Now(); time.Since(begin) < unreachableAfter-time.Second; {
			s.fail(unresolved)
		}
		if log.Len() > 0 {
			t.Errorf("warned before a failover could have happened: %s", log.String())
		}
		for begin := time.Now(); time.Since(begin) < time.Hour; {
			s.fail(unresolved)
		}
		s.reachability.recovered(s)
		s.reachability.recovered(s)
		if got := log.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "no such host") ||
			!strings.Contains(got, "kafka-3:9093") || !strings.Contains(got, "reachable again") {
			t.Error(got)
		}
	})
}
