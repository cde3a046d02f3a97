package runner

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/tools/testenv"
)

// Re-creating a topic during a run loses only its earlier records. Producers and consumers continue with the new topic,
// and the verdict reports no other violation.
func TestTopicRecreatedUnderLoad(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, reader := range map[string]func(*plan.Scenario){
		"group": withGroup(2),
		"direct reader": func(sc *plan.Scenario) {
			sc.Consume = []plan.Consume{{Topic: sc.Produce[0].Topic, Members: 1, Start: "earliest", Isolation: "read_uncommitted"}}
		},
		"reading back": func(*plan.Scenario) {},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, mock.Options{}, func(t *testing.T, c *mock.Broker, opts Options) {
				recreateTopic(t, c.Cluster, opts, load(reader, newProtocol, lasting(4*time.Second)))
			})
		})
	}
	t.Run("group of the old protocol", func(t *testing.T) {
		t.Parallel()
		c := loopback(t)
		recreateTopic(t, c.Cluster, options(c, Options{Note: t.Logf}), load(withGroup(2), lasting(12*time.Second)))
	})
}

// lasting sets the duration of the load.
func lasting(d time.Duration) func(*plan.Scenario) {
	return func(sc *plan.Scenario) {
		sc.Stages = []plan.Stage{{Kind: "hold", Name: "steady", Duration: d, From: 500, To: 500}}
	}
}

func recreateTopic(t *testing.T, c *kfake.Cluster, opts Options, p *plan.Plan) {
	p.Scenarios[0].Drain = 20 * time.Second
	res := runDuring(t, opts, p, 1500*time.Millisecond, func() {
		if err := c.DeleteTopic("orders"); err != nil {
			t.Error(err)
		}
		if err := c.CreateTopic("orders", 3, nil); err != nil {
			t.Error(err)
		}
	})
	sc := res.Scenarios[0]
	v := sc.Ledger[0]
	if sc.Totals.Acked < sc.Totals.Offered-10 {
		t.Errorf("%d of %d records acknowledged (%d failed, %d unknown); want the clients to go on", sc.Totals.Acked,
			sc.Totals.Offered, sc.Totals.Failed, sc.Totals.Unknown)
	}
	if v.Inconsistent+v.Duplicates+v.Reordered+v.Corrupt+v.Phantom+v.Offsets > 0 {
		t.Errorf("%+v: want nothing but losses", v)
	}
	if !sc.Drain.Converged && v.Lost == 0 {
		t.Errorf("drain %+v: want convergence or reported losses", sc.Drain)
	}
	if !strings.Contains(strings.Join(sc.Notes, "\n"), "re-created") {
		t.Errorf("notes %q do not say what happened", sc.Notes)
	}
	if len(sc.Config.Consume) == 0 && res.Verdict.ExitCode != int(plan.ExitInvariant) {
		t.Errorf("exit code %d: the records of the first topic are lost", res.Verdict.ExitCode)
	}
}

// The records of a deleted topic are reported as lost, not as an unreachable cluster.
func TestTopicDeletedUnderTheLoad(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	virtual(t, mock.Options{}, topicDeleted)
}

func topicDeleted(t *testing.T, c *mock.Broker, opts Options) {
	res := runDuring(t, opts, load(withGroup(1), newProtocol, func(sc *plan.Scenario) { sc.Drain = 5 * time.Second }), time.Second, func() {
		if err := c.DeleteTopic("orders"); err != nil {
			t.Error(err)
		}
	})
	expect(t, res, plan.ExitInvariant)
	sc := res.Scenarios[0]
	if v := sc.Ledger[0]; v.Lost != v.Acked || v.Gone != v.Acked || v.Acked == 0 {
		t.Errorf("%d acknowledged, %d lost, %d of them gone; want all", v.Acked, v.Lost, v.Gone)
	}
	if !noted(res, "was deleted during the run") {
		t.Errorf("notes %q do not say what happened", sc.Notes)
	}
}
