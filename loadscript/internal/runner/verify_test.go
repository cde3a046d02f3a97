package runner

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// readTo returns a channel that closes once the given number of partitions have been fetched up to offset.
func readTo(c *kfake.Cluster, partitions int, offset int64) <-chan struct{} {
	done, read := make(chan struct{}), map[int32]bool{}
	c.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) { // kfake calls this serially
		c.KeepControl()
		for _, t := range r.(*kmsg.FetchRequest).Topics {
			for _, p := range t.Partitions {
				if p.FetchOffset < offset || read[p.Partition] {
					continue
				}
				read[p.Partition] = true
				if len(read) == partitions {
					close(done)
				}
			}
		}
		return nil, nil, false
	})
	return done
}

// Records that were delivered and then deleted from the start of the log are lost, even though the end offset is right.
func TestLostAfterTheyWereDelivered(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		client := c.client(t)
		const some = 50 // of each partition
		read := readTo(c.Cluster, 3, some)
		gone := make(chan struct{})
		go func() {
			defer close(gone)
			<-read
			before := kadm.Offsets{}
			for p := range int32(3) {
				before.Add(kadm.Offset{Topic: "orders", Partition: p, At: some, LeaderEpoch: -1})
			}
			if r, err := kadm.NewClient(client).DeleteRecords(t.Context(), before); err != nil || r.Error() != nil {
				t.Error(err, r.Error())
			}
		}()
		res := run(t, c, load(withGroup(1)))
		expect(t, res, plan.ExitInvariant)
		<-gone
		if v := res.Scenarios[0].Ledger[0]; v.Gone == 0 || v.Undelivered != 0 {
			t.Errorf("%d no longer in the log, %d never delivered; want the 150 that were removed, without probes, and 0",
				v.Gone, v.Undelivered)
		}
	})
}

// Retention uses the broker's clock, so records that it deletes under clock skew are not lost.
func TestRetentionUnderClockSkew(t *testing.T) {
	t.Parallel()
	week := workload.Settings{"retention.ms": "604800000", "cleanup.policy": "delete", "retention.bytes": "-1"}
	for skew, want := range map[time.Duration]bool{0: false, time.Hour: false, 8 * 24 * time.Hour: true, -8 * 24 * time.Hour: true} {
		faults := []plan.Fault{{Kind: "kill"}, {Kind: "random", Choices: []plan.Fault{{Kind: "clock_skew", Skew: skew}}}}
		if got := week.Expires(time.Minute + flow.MaxClockSkew(faults)); got != want {
			t.Errorf("a clock that is %s ahead: retention may remove records: %t, want %t", skew, got, want)
		}
	}
}

// Reading back may take any time while it makes progress, even after an interrupt.
func TestVerificationTimesOutOnlyWithoutProgress(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		pause     time.Duration // before each fetch, which returns one batch
		interrupt bool
		want      plan.ExitCode
	}{
		"slow":                    {time.Second, false, plan.ExitPass},
		"slow after an interrupt": {time.Second, true, plan.ExitSignal},
		"stalled":                 {time.Minute, false, plan.ExitUnreachable},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubble(t, func(t *testing.T) {
				b := fake(t)
				b.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
					b.KeepControl()
					r.(*kmsg.FetchRequest).MaxBytes = 1
					b.SleepControl(func() { _ = pace.Sleep(t.Context(), c.pause) })
					return nil, nil, false
				})
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				opts := options(b, Options{Grace: 5 * time.Second, Progress: func(s report.Snapshot) {
					if c.interrupt && s.Phase == "running" {
						cancel()
					}
				}})
				res := Run(ctx, load(func(sc *plan.Scenario) {
					sc.Stages = []plan.Stage{{Kind: "hold", Name: "steady", Duration: 2 * time.Second, From: 30, To: 30}}
					sc.Drain = 5 * time.Second
				}), opts)
				expect(t, res, c.want)
				if c.want != plan.ExitUnreachable && res.ElapsedNs < int64(20*time.Second) {
					t.Errorf("the run took only %v, so verification was not slow", time.Duration(res.ElapsedNs))
				}
			})
		})
	}
}
