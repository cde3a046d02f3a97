package runner

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// expiring makes a scenario send 200 records in 10 s to one partition with retention.
func expiring(sc *plan.Scenario) {
	p := &sc.Produce[0]
	p.Producers, p.Topic.Partitions, p.Topic.Config = 1, 1, []plan.Config{{Name: "retention.bytes", Value: "1000000000"}}
	sc.Stages = []plan.Stage{{Kind: "hold", Name: "steady", Duration: 10 * time.Second, From: 20, To: 20}}
	for i := range sc.Consume {
		sc.Consume[i].Topic = p.Topic
	}
}

// skipOffsets makes the broker omit the offsets [lo, hi) from its fetch responses.
func skipOffsets(lo, hi int64) func(fakeBroker) {
	return func(b fakeBroker) {
		b.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
			b.KeepControl()
			for _, topic := range r.(*kmsg.FetchRequest).Topics {
				for i, p := range topic.Partitions {
					if lo <= p.FetchOffset && p.FetchOffset < hi {
						b.SleepControl(func() { time.Sleep(time.Second) }) // until hi is written
						topic.Partitions[i].FetchOffset = hi
					}
				}
			}
			return nil, nil, false
		})
	}
}

// Retention passes the first half of the log before the load ends. Only records that were read by then are verified.
func TestRetentionHidesNoLoss(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	single := func(sc *plan.Scenario) { sc.Consume[0].Members, sc.Consume[0].Share.MaxRecords = 1, 1 }
	retrying := plan.Share{Acquire: "record_limit", Release: .2}
	for name, c := range map[string]struct {
		plan        *plan.Plan
		distributed bool
		bug         func(fakeBroker)
		reason      string // empty: the run passes
	}{
		"no consumer":               {load(expiring), false, nil, "retention deleted 99 acknowledged records"},
		"no consumer, no invariant": {load(expiring, func(sc *plan.Scenario) { sc.Verify = nil }), false, nil, ""},
		"a group":                   {load(withGroup(1), expiring), false, nil, ""},
		"a share group":             {queue(retrying, expiring, single), false, nil, ""},
		"a share group skips one":   {queue(retrying, expiring, single), false, misread(kgo.AckRelease, kgo.AckAccept), "retention deleted 1 record"},
		"distributed":               {load(withGroup(1), expiring), true, nil, ""},
		"distributed, no consumer":  {load(expiring), true, nil, "retention deleted 99 acknowledged records"},
		"distributed, with a loss":  {load(withGroup(1), expiring), true, skipOffsets(40, 50), "retention deleted 10 acknowledged records"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubble(t, func(t *testing.T) {
				b, notes := fake(t), ""
				var partial bytes.Buffer
				opts := options(b, Options{Note: func(format string, a ...any) { notes += fmt.Sprintf(format, a...) }})
				if c.distributed {
					opts.RunID, opts.Segment = 4713, workload.Segment{Index: 1, Of: 1, Partial: &partial}
				}
				admin := kadm.NewClient(b.client(t))
				sc := runDuring(t, opts, c.plan, time.Second, func() {
					if c.bug != nil {
						c.bug(b)
					}
					time.Sleep(7 * time.Second)
					before := kadm.Offsets{}
					before.Add(kadm.Offset{Topic: "orders", At: 100, LeaderEpoch: -1}) // the first is a probe
					if r, err := admin.DeleteRecords(t.Context(), before); err != nil || r.Error() != nil {
						t.Error(err, r.Error())
					}
				}).Scenarios[0]
				if c.distributed {
					sc = mergeOne(t, partial.Bytes())
				}
				expectReason(t, sc, c.reason)
				if warned := strings.Contains(notes, "no consumer reads topic orders"); warned != (len(sc.Config.Consume) == 0 && c.reason != "") {
					t.Errorf("notes: %q", notes)
				}
			})
		})
	}
}

// expectReason checks that a scenario is not verified for the given reason, or passes if that is empty.
func expectReason(t *testing.T, sc report.Scenario, reason string) {
	t.Helper()
	want := plan.ExitPass
	if reason != "" {
		want = plan.ExitUnreachable
	}
	if sc.ExitCode != int(want) || !strings.Contains(strings.Join(sc.Reasons, "\n"), reason) {
		t.Errorf("exit code %d, %q; want %d, %q", sc.ExitCode, sc.Reasons, want, reason)
	}
}
