package runner

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
)

func TestAMistypedIDDoesNotBlameTheGenerator(t *testing.T) {
	t.Parallel()
	res := outputTest{handle: purchase.bill, checks: `replies("out", match = "value.amount", timeout = "1s")`}.test(t, 1)
	if v := res.Verdict; v.ExitCode != int(plan.ExitInvalid) || strings.Contains(v.Meaning, "bottleneck") {
		t.Errorf("verdict %+v", v)
	}
}

func TestAConsumerWithoutABacklogIsNotCalledIdle(t *testing.T) {
	t.Parallel()
	s, _ := traffic(t, scripted(t, `produce("t"), consume("t", start_after = "100ms"), stages = [hold("1s", 0), hold("1s", 20)]`, plan.Defaults{}))
	if notes := fmt.Sprint(s.Notes); s.Totals.Delivered != 20 || strings.Contains(notes, "nothing to read") {
		t.Errorf("%d records, notes %s", s.Totals.Delivered, notes)
	}
}

func TestRetentionIsNoRiskToAFewRecords(t *testing.T) {
	t.Parallel()
	week := workload.Settings{"retention.ms": fmt.Sprint((7 * 24 * time.Hour).Milliseconds())}
	for load, want := range map[string]bool{`executor = records(5)`: false, `rate = 1, duration = "8d"`: true} {
		sc := workload.NewSchedule(&scripted(t, `produce("t"), `+load, plan.Defaults{}).Scenarios[0], workload.Segment{}).Plan
		if got := mayExpireUnread(sc, &flow.Topic{Plan: sc.Produce[0].Topic, Settings: week}); got != want {
			t.Errorf("%s: warns %t", load, got)
		}
	}
}
