package audit

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRepeatedCommitsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		l := New(slog.New(slog.NewTextHandler(&out, nil)), false)
		defer l.Close()
		// window commits n times, lets the window end, and returns what was logged.
		window := func(client string, n int) string {
			for range n {
				l.OffsetsAltered(Actor{Principal: "User:alice", Client: client}, "g", func() string { return "t-0=1" })
			}
			time.Sleep(commitWindow)
			synctest.Wait()
			l.commits.mu.Lock() // the timer writes to out
			defer l.commits.mu.Unlock()
			defer out.Reset()
			return out.String()
		}
		for _, step := range []struct {
			client              string
			commits, individual int
			summary             string
		}{
			{"consumer", 120, commitBurst, "audit.count=115"},
			{"consumer", 120, 0, "audit.count=120"},
			{"reset-tool", 1, 1, ""},
			{"consumer", 1, 1, ""}, // it paused for a window
		} {
			got := window(step.client, step.commits)
			if strings.Count(got, "t-0=1") != step.individual || !strings.Contains(got, step.summary) {
				t.Errorf("%+v:\n%s", step, got)
			}
		}
		for i := range maxCommitSources + 3 {
			l.admitCommit(commitSource{group: strconv.Itoa(i)})
		}
		if got := window("", 0); !strings.Contains(got, "audit.count=3") || len(l.commits.sources) > 0 || l.commits.timer != nil {
			t.Errorf("after an overflow, %d sources are kept:\n%s", len(l.commits.sources), got)
		}
	})
}
