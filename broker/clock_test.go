package broker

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
	if got := append(retentionProblems(0, full), retentionProblems(48*time.Hour, files)...); len(got) > 0 {
		t.Errorf("without a jump, or without a full disk: %v", got)
	}
}
