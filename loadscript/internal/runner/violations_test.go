package runner

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// slowLoad is 20 s at 20 records a second into one partition, which one consumer reads. Duplicates are not verified.
func slowLoad(config ...plan.Config) *plan.Plan {
	return load(func(sc *plan.Scenario) {
		sc.Produce[0].Topic.Partitions, sc.Produce[0].Topic.Config = 1, config
		sc.Produce[0].Producers, sc.Produce[0].Idempotent = 1, false
		sc.Stages = []plan.Stage{{Kind: "hold", Name: "steady", Duration: 20 * time.Second, From: 20, To: 20}}
		sc.Thresholds = []plan.Threshold{{Expr: "p99", Metric: "produce.latency", Stat: "p99", Op: "<", Value: 1e9}}
	}, withGroup(1))
}

// A violation reaches the terminal, the events, the samples and the checkpoints long before the load ends (D11, D12).
func TestViolationsAreAnnounced(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for bug, invariant := range map[mock.Bug]string{mock.NoBug: "", mock.Rollback: "no_loss", mock.Repeat: "no_duplicates", mock.Corrupt: "no_corruption"} {
		t.Run(string(bug), func(t *testing.T) {
			t.Parallel()
			virtual(t, mock.Options{Bug: bug}, func(t *testing.T, _ *mock.Broker, opts Options) {
				var notes []string
				var saved []*report.Results
				var shown int64
				opts.Note = func(format string, a ...any) { notes = append(notes, fmt.Sprintf(format, a...)) }
				opts.Checkpoint = func(r *report.Results) { saved = append(saved, r) }
				opts.Progress = func(s report.Snapshot) {
					if s.Elapsed < 10*time.Second {
						shown = max(shown, s.Violations)
					}
				}
				Run(t.Context(), slowLoad(), opts)
				// the checkpoint that a kill halfway through the load would leave
				half := saved[slices.IndexFunc(saved, func(r *report.Results) bool { return r.ElapsedNs > int64(12*time.Second) })-1]
				sc, want := half.Scenarios[0], plan.ExitInvariant
				if bug == mock.NoBug {
					want = plan.ExitKilled
				}
				if !half.Partial || half.Verdict.Pass || half.Verdict.ExitCode != int(want) || sc.Totals.Acked < 100 || sc.Thresholds[0].Pass {
					t.Errorf("checkpoint: %+v, totals %+v, thresholds %+v", half.Verdict, sc.Totals, sc.Thresholds)
				}
				for what, announced := range map[string]bool{
					"a note":     strings.Contains(strings.Join(notes, "\n"), "invariant violated: "+invariant),
					"an event":   slices.ContainsFunc(sc.Events, func(e report.Event) bool { return e.Kind == "violation" }),
					"a sample":   sc.Series[len(sc.Series)-1].Violations > 0,
					"a snapshot": shown > 0,
				} {
					if announced != (bug != mock.NoBug) {
						t.Errorf("announced in %s: %t", what, announced)
					}
				}
			})
		})
	}
}

// A loss stays in the verdict after retention has passed it, and records that expire unread are not lost but
// unverified.
func TestLossAndRetention(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, expired := range map[string]bool{"skipped above the log start": false, "expired before the consumer came": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubble(t, func(t *testing.T) {
				c := fake(t)
				admin := kadm.NewClient(c.client(t))
				trim := func(at int64) {
					before := kadm.Offsets{}
					before.Add(kadm.Offset{Topic: "orders", At: at, LeaderEpoch: -1})
					if r, err := admin.DeleteRecords(t.Context(), before); err != nil || r.Error() != nil {
						t.Error(err, r.Error())
					}
				}
				var withhold atomic.Bool
				var skipTo atomic.Int64
				c.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
					c.KeepControl()
					if withhold.Load() {
						c.SleepControl(func() { time.Sleep(100 * time.Millisecond) })
						return r.ResponseKind(), nil, true
					}
					for _, topic := range r.(*kmsg.FetchRequest).Topics {
						for i := range topic.Partitions {
							topic.Partitions[i].FetchOffset = max(topic.Partitions[i].FetchOffset, skipTo.Load())
						}
					}
					return nil, nil, false
				})
				opts := options(c, Options{Note: t.Logf})
				res := runDuring(t, opts, slowLoad(plan.Config{Name: "retention.bytes", Value: "1000000000"}), time.Second, func() {
					withhold.Store(true)
					time.Sleep(4 * time.Second)
					skipTo.Store(80)
					if expired {
						trim(80)
					}
					withhold.Store(false)
					time.Sleep(10 * time.Second)
					trim(200)
				})
				sc := res.Scenarios[0]
				announced := slices.ContainsFunc(sc.Events, func(e report.Event) bool { return e.Kind == "violation" })
				if v := sc.Ledger[0]; v.Lost+v.Expired == 0 || (v.Lost == 0) != expired || announced == expired ||
					res.Verdict.Pass || (sc.ExitCode == int(plan.ExitUnreachable)) != expired {
					t.Errorf("%d lost, %d expired, announced %t, verdict %+v", v.Lost, v.Expired, announced, res.Verdict)
				}
			})
		})
	}
}
