package runner

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/flow/watch"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// The lag of a watched group is measured from its commits, without changing the group.
func TestWatchedGroup(t *testing.T) {
	t.Parallel()
	virtual(t, mock.Options{}, watchIdleGroup)
}

func watchIdleGroup(t *testing.T, c *mock.Broker, opts Options) {
	for _, topic := range []string{"orders", "other"} {
		if err := c.CreateTopic(topic, 2, nil); err != nil {
			t.Fatal(err)
		}
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.Dialer(opts.Dial), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for i := range 100 {
		for p := range int32(2) {
			client.Produce(t.Context(), &kgo.Record{Topic: "other", Partition: p, Value: fmt.Appendf(nil, "%d", i)}, nil)
		}
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	admin := kadm.NewClient(client)
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: "other", Partition: 0, At: 70, LeaderEpoch: -1}) // of partition 1 it has read nothing
	offsets.Add(kadm.Offset{Topic: "orders", Partition: 0, At: 0, LeaderEpoch: -1})
	if err := admin.CommitAllOffsets(t.Context(), "billing", offsets); err != nil {
		t.Fatal(err)
	}
	watch := func(group, topic string, limit float64) *plan.Plan {
		return load(func(sc *plan.Scenario) {
			sc.Drain = time.Second
			sc.Watch = []plan.Watch{{Group: group, Topic: topic}}
			sc.Thresholds = []plan.Threshold{{Expr: "lag", Metric: "consume.lag", Stat: "max", Op: "<", Value: limit, Group: group}}
		})
	}
	if problems := watch("billing", "", 1).Check(); len(problems) > 0 {
		t.Errorf("it is refused: %v", problems)
	}
	res := Run(t.Context(), watch("billing", "other", 131), opts)
	expect(t, res, plan.ExitPass)
	if !noted(res, "watched group billing was at most 130 records behind, and 130 at the end") {
		t.Errorf("notes %q", res.Scenarios[0].Notes)
	}
	res = Run(t.Context(), watch("billing", "", 131), opts)
	expect(t, res, plan.ExitThreshold)
	if res.Scenarios[0].Thresholds[0].Pass {
		t.Error("the run's own records do not count as lag")
	}

	res = Run(t.Context(), watch("nobody", "", 1e9), opts)
	expect(t, res, plan.ExitInvalid)
	if reasons := strings.Join(res.Verdict.Reasons, "\n"); !strings.Contains(reasons,
		"group nobody is watched: required committed offsets for topic orders, measured none") {
		t.Errorf("reasons:\n%s", reasons)
	}
	after, err := admin.FetchOffsets(t.Context(), "billing")
	if o, ok := after.Lookup("other", 0); err != nil || !ok || o.At != 70 {
		t.Errorf("the group's offset is now %+v (%v)", o, err)
	}
}

// A share group has start offsets in place of commits, and a run must not take its name for a consumer group.
func TestShareGroupOfAnApplication(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t, kfake.SeedTopics(3, "orders"))
		client := c.client(t)
		defer client.Close()
		admin := kadm.NewClient(client)
		var starts kadm.Offsets
		starts.AddOffset("orders", 1, 7, -1)
		if _, err := admin.AlterShareGroupOffsets(t.Context(), "billing", starts); err != nil {
			t.Fatal(err)
		}
		sc := load(func(sc *plan.Scenario) { sc.Watch = []plan.Watch{{Group: "billing"}} }).Scenarios[0]
		watch, err := watch.New(t.Context(), &flow.Env{Plan: &sc, Admin: admin, Conn: client})
		if err != nil {
			t.Fatal(err)
		}
		watch.(flow.Observer).Reset(t.Context())
		var got evaluate.Outcome
		watch.Collect(&got, flow.Running)
		if topics := got.Watched["billing"].Topics; !slices.Equal(topics, []string{"orders"}) {
			t.Errorf("the group has offsets in %q, want orders", topics)
		}
		notes, err := Survey(t.Context(), load(withGroup(1)), options(c, Options{}))
		if !strings.Contains(fmt.Sprint(notes), "group billing is a share group") {
			t.Errorf("%q, %v", notes, err)
		}
	})
}
