package statelog

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestBurstIsSummarized(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		l := New(slog.New(slog.NewTextHandler(&out, nil)))
		for i := range 5000 {
			l.Change("ISR shrank", fmt.Sprint("t-", i), "broker 2 is fenced", "epoch", 3)
		}
		l.Change("ISR shrank", "other-0", "broker 3 lags")
		time.Sleep(window)
		synctest.Wait()
		l.Change("ISR shrank", "late-0", "broker 2 is fenced")
		l.Flush()
		for text, want := range map[string]int{
			"partition=t-": Burst,
			`msg="ISR shrank" partition=t-0 epoch=3 reason="broker 2 is fenced"`:          1,
			`(summary)" partitions=5000 logged_at_debug=4900 reason="broker 2 is fenced"`: 1,
			"summary":           1,
			"partition=other-0": 1,
			"partition=late-0":  1,
		} {
			if got := strings.Count(out.String(), text); got != want {
				t.Errorf("%d lines contain %q, want %d", got, text, want)
			}
		}
	})
}
