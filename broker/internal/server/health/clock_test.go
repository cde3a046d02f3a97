package health

import (
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine"
)

func TestFullDiskNamesConfirmTime(t *testing.T) {
	full, files := []engine.Shortage{{Err: engine.ErrFull}}, []engine.Shortage{{Err: engine.ErrResourceExhausted}}
	if got := retentionProblems(48*time.Hour, full); len(got) != 1 || !strings.Contains(got[0].Message, "streambus cluster confirm-time") {
		t.Errorf("on a full disk: %v", got)
	}
	if got := append(retentionProblems(0, full), retentionProblems(14*time.Hour, files)...); len(got) > 0 {
		t.Errorf("without a jump, or after a night without a full disk: %v", got)
	}
}

func TestSkewedClockIsNamed(t *testing.T) {
	now := time.Now()
	if got := skewProblems(now.Add(-time.Hour), now); len(got) != 1 || !strings.Contains(got[0].Message, "1h0m0s behind") {
		t.Errorf("an hour behind: %v", got)
	}
	if got := append(skewProblems(now.Add(time.Second), now), skewProblems(now, time.Time{})...); len(got) > 0 {
		t.Errorf("a second ahead, or without a majority: %v", got)
	}
}

func TestWaitAfterAWeekendIsNamed(t *testing.T) {
	if got := retentionProblems(62*time.Hour, nil); len(got) != 1 || got[0].Unready() || !strings.Contains(got[0].Message, "62 hours") {
		t.Errorf("after a weekend: %v", got)
	}
	if !retentionProblems(62*time.Hour, nil)[0].Notice || retentionProblems(longWeekend+time.Hour, nil)[0].Notice {
		t.Error("a weekend must pass the health check, and a longer gap must not")
	}
}
