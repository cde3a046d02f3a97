package runner

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// processed adds a group that turns orders into invoices, and two groups that read the invoices.
func processed(abort float64) func(*plan.Scenario) {
	return func(sc *plan.Scenario) {
		to := sc.Produce[0].Topic
		to.Name, to.Partitions = "invoices", 0
		sc.Consume = append(sc.Consume, plan.Consume{Topic: sc.Produce[0].Topic, Group: "billing", Members: 2,
			Isolation: "read_committed", Start: "earliest",
			Commit:  plan.Commit{Kind: "every", Every: 50 * time.Millisecond},
			Process: &plan.Process{To: to, Transaction: &plan.Txn{Records: 40, Abort: abort}}})
		for _, isolation := range []string{"read_committed", "read_uncommitted"} {
			sc.Consume = append(sc.Consume, plan.Consume{Topic: to, Group: isolation, Members: 1, Isolation: isolation, Start: "earliest"})
		}
		sc.Verify = append(sc.Verify, plan.ExactlyOnce, plan.CommittedOffsets)
	}
}

// once returns the exactly_once invariant.
func once(t *testing.T, sc *report.Scenario) report.Invariant {
	t.Helper()
	for _, v := range sc.Invariants {
		if v.Name == string(plan.ExactlyOnce) {
			return v
		}
	}
	t.Fatalf("exactly_once was not evaluated: %v", sc.Invariants)
	return report.Invariant{}
}

func TestProcessing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		more   int // extra partitions of the output topic
		abort  float64
		faults []plan.Fault
		ends   []*kerr.Error // responses to the group's first EndTxn requests; nil closes the connection
	}{
		"committed": {},
		"aborted":   {abort: 0.4},
		"wider":     {more: 4},
		"members come and go": {abort: 0.1, faults: []plan.Fault{
			{Kind: "rebalance", Group: "billing", Join: 1, At: 300 * time.Millisecond},
			{Kind: "rebalance", Group: "billing", Leave: 1, At: 900 * time.Millisecond},
		}},
		"fenced":                    {ends: []*kerr.Error{kerr.ProducerFenced}},
		"no response to the commit": {ends: []*kerr.Error{nil}},
		"unknown server error":      {ends: []*kerr.Error{kerr.UnknownServerError}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broker := loopback(t)
			var seen atomic.Int32
			broker.ControlKey(int16(kmsg.EndTxn), func(req kmsg.Request) (kmsg.Response, error, bool) {
				broker.KeepControl()
				n := int(seen.Add(1)) - 5 // after the probes
				if n < 0 || n >= len(c.ends) {
					return nil, nil, false
				}
				if c.ends[n] == nil {
					return nil, errors.New("hang up"), true
				}
				resp := req.ResponseKind().(*kmsg.EndTxnResponse)
				resp.ErrorCode = c.ends[n].Code
				return resp, nil, true
			})
			res := run(t, broker, load(processed(c.abort), func(sc *plan.Scenario) {
				sc.Faults = c.faults
				if c.more > 0 {
					sc.Consume[0].Process.To.Partitions = sc.Produce[0].Topic.Partitions + c.more
				}
			}))
			expect(t, res, plan.ExitPass)
			sc := res.Scenarios[0]
			if v := once(t, &sc); !v.Judged || !v.Pass {
				t.Errorf("%+v", v)
			}
			if sc.Totals.Processed != 1500 || metric(t, &sc, "process.latency").Count != 1500 {
				t.Errorf("%d records processed, %d latencies; want 1,500", sc.Totals.Processed, metric(t, &sc, "process.latency").Count)
			}
			for _, l := range sc.Ledger {
				if l.Topic == "invoices" && l.Acked != 1500 {
					t.Errorf("%d invoices, want 1,500", l.Acked)
				}
			}
		})
	}
}

// A cluster that exposes aborted records or undoes a commit violates only exactly_once.
func TestProcessingViolationsAreDetected(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, bug := range []mock.Bug{mock.ShowAborted, mock.UndoCommit} {
		t.Run(string(bug), func(t *testing.T) {
			t.Parallel()
			res := runMocked(t, mock.Options{Bug: bug}, load(processed(0.3), func(sc *plan.Scenario) { sc.Drain = 3 * time.Second }))
			sc := res.Scenarios[0]
			if v := once(t, &sc); v.Pass || v.Count == 0 || len(v.Examples) == 0 {
				t.Errorf("%+v", v)
			}
			for _, v := range sc.Invariants {
				if v.Name != string(plan.ExactlyOnce) && v.Judged && !v.Pass {
					t.Errorf("%s: %s", v.Name, v.Detail)
				}
			}
		})
	}
}

func metric(t *testing.T, sc *report.Scenario, name string) report.Latency {
	t.Helper()
	for _, m := range sc.Metrics {
		if m.Name == name {
			return m.Whole
		}
	}
	t.Fatalf("%s was not measured", name)
	return report.Latency{}
}
