package runner

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// transactional produces in transactions of 50 records, and adds a group for each isolation level.
func transactional(abort float64) func(*plan.Scenario) {
	return func(sc *plan.Scenario) {
		sc.Produce[0].Transaction = &plan.Txn{Records: 50, Abort: abort}
		for _, isolation := range []string{"read_committed", "read_uncommitted"} {
			sc.Consume = append(sc.Consume, plan.Consume{Topic: sc.Produce[0].Topic, Group: isolation, Members: 1,
				Isolation: isolation, Start: "earliest"})
		}
	}
}

// counted fails unless every record has exactly one outcome.
func counted(t *testing.T, sc report.Scenario, records int64) {
	t.Helper()
	n := sc.Totals
	if n.Acked+n.Aborted+n.Failed+n.Unknown != n.Handed || n.Handed != records {
		t.Errorf("%d acked, %d aborted, %d failed, %d unknown of %d handed over, want %d", n.Acked, n.Aborted, n.Failed,
			n.Unknown, n.Handed, records)
	}
}

func TestTransactionsAreCommitted(t *testing.T) {
	t.Parallel()
	res := runVirtual(t, load(transactional(0)))
	expect(t, res, plan.ExitPass)
	sc := res.Scenarios[0]
	counted(t, sc, 1500)
	if sc.Totals.Acked != 1500 || sc.Metrics[0].Whole.Count != 1500 {
		t.Errorf("totals %+v, %d latencies; want 1,500 committed", sc.Totals, sc.Metrics[0].Whole.Count)
	}
}

// The seed decides which transactions abort, so a repeated run aborts the same number.
func TestTransactionsAreAborted(t *testing.T) {
	t.Parallel()
	var aborted [2]int64
	for i := range aborted {
		res := runVirtual(t, load(transactional(0.3)))
		expect(t, res, plan.ExitPass)
		sc := res.Scenarios[0]
		counted(t, sc, 1500)
		aborted[i] = sc.Totals.Aborted
		if n := sc.Totals.Aborted; n == 0 || n%50 != 0 || n+sc.Totals.Acked != 1500 {
			t.Errorf("%d records aborted, %d committed; want 1,500 in transactions of 50", n, sc.Totals.Acked)
		}
		for _, v := range sc.Ledger[0].Views {
			if want := sc.Totals.Acked; v.Name == "group read_committed" && v.Seen != want {
				t.Errorf("%s saw %d records, want the %d committed", v.Name, v.Seen, want)
			}
		}
	}
	if aborted[0] != aborted[1] {
		t.Errorf("%d records aborted, then %d", aborted[0], aborted[1])
	}
}

// If a commit fails because the producer is fenced, the transaction is aborted and the producer continues with a new
// client. If the response is lost, the outcome is unknown.
func TestCommitsThatFail(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	refused := func(n report.Totals) bool { return n.Failed == 50 && n.Aborted+n.Unknown == 0 }
	unknown := func(n report.Totals) bool { return n.Aborted == 0 && n.Unknown == 50 }
	committed := func(n report.Totals) bool { return n.Acked == 1500 }
	for name, fault := range map[string]struct {
		responses []*kerr.Error // responses to EndTxn for the first transaction; nil closes the connection
		want      func(report.Totals) bool
	}{
		"fenced":                {[]*kerr.Error{kerr.ProducerFenced}, refused},
		"timed out":             {[]*kerr.Error{kerr.InvalidProducerEpoch}, refused},
		"no response, fenced":   {[]*kerr.Error{nil, kerr.ProducerFenced}, unknown},
		"unknown server error":  {[]*kerr.Error{kerr.UnknownServerError}, unknown},
		"no response, repeated": {[]*kerr.Error{nil}, committed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubble(t, func(t *testing.T) {
				c := fake(t)
				var seen atomic.Int32
				c.ControlKey(int16(kmsg.EndTxn), func(req kmsg.Request) (kmsg.Response, error, bool) {
					c.KeepControl()
					n := int(seen.Add(1)) - 2 // the first ends the probes
					if n < 0 || n >= len(fault.responses) {
						return nil, nil, false
					}
					if fault.responses[n] == nil {
						return nil, errors.New("hang up"), true
					}
					resp := req.ResponseKind().(*kmsg.EndTxnResponse)
					resp.ErrorCode = fault.responses[n].Code
					return resp, nil, true
				})
				res := Run(t.Context(), load(transactional(0), func(sc *plan.Scenario) { sc.Produce[0].Producers = 1 }),
					options(c, Options{Note: t.Logf}))
				sc := res.Scenarios[0]
				if sc.Totals.Unknown+sc.Totals.Failed > 0 { // rejected and unknown records fail the run
					expect(t, res, plan.ExitThreshold)
				} else {
					expect(t, res, plan.ExitPass)
				}
				if n := sc.Metrics[0].Whole.Count; n != sc.Totals.Acked+sc.Totals.Unknown+sc.Totals.Failed {
					t.Errorf("%d latencies, want those of the records that waited for nothing, too: %+v", n, sc.Totals)
				}
				counted(t, sc, 1500)
				if v := sc.Ledger[0]; v.Aborted != sc.Totals.Failed || v.Unknown != sc.Totals.Unknown {
					t.Errorf("the ledger has %d aborted and %d unknown, the totals are %+v", v.Aborted, v.Unknown, sc.Totals)
				}
				if !fault.want(sc.Totals) {
					t.Errorf("totals %+v", sc.Totals)
				}
			})
		})
	}
}

// Waiting for EndTxn counts as a stall of the transaction's partitions.
func TestSlowCommitIsAStall(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		const slow = time.Second
		c := fake(t)
		var seen atomic.Int32
		c.ControlKey(int16(kmsg.EndTxn), func(kmsg.Request) (kmsg.Response, error, bool) {
			if seen.Add(1) == 2 { // the first ends the probes
				c.SleepControl(func() { time.Sleep(slow) })
			}
			return nil, nil, false
		})
		sc := run(t, c, load(transactional(0), func(sc *plan.Scenario) { sc.Produce[0].Producers = 1 })).Scenarios[0]
		if longest := time.Duration(sc.Peaks["unavailable_ns"]); longest < slow {
			t.Errorf("the longest stall is %v, and a commit took at least %v", longest, slow)
		}
	})
}

// A transaction that never fills still ends, at the latest with the run.
func TestUnfilledTransactionsEnd(t *testing.T) {
	t.Parallel()
	res := runVirtual(t, load(transactional(0), func(sc *plan.Scenario) {
		sc.Produce[0].Transaction.Records = 100_000
		sc.Stages = []plan.Stage{{Kind: "hold", Name: "few", Duration: 300 * time.Millisecond, From: 100, To: 100}}
	}))
	expect(t, res, plan.ExitPass)
	counted(t, res.Scenarios[0], 30)
	if n := res.Scenarios[0].Totals.Acked; n != 30 {
		t.Errorf("%d committed, want 30", n)
	}
}
