package runner

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/rundiscovery"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// shop is an application with the same group ("billing") and topic ("orders") as the test scripts.
type shop struct {
	client *kgo.Client
	admin  *kadm.Client
	wg     sync.WaitGroup
	mu     sync.Mutex
	billed map[string]int // guarded by mu: by order
}

func openShop(t *testing.T, c fakeBroker) *shop {
	t.Helper()
	client := c.client(t, kgo.ClientID("billing-app"), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.Balancers(kgo.CooperativeStickyBalancer()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	s := &shop{client: client, admin: kadm.NewClient(client), billed: map[string]int{}}
	s.wg.Go(func() {
		for {
			fetches := client.PollFetches(context.Background())
			if fetches.IsClientClosed() {
				return
			}
			s.mu.Lock()
			fetches.EachRecord(func(r *kgo.Record) {
				if strings.HasPrefix(string(r.Value), "order ") {
					s.billed[string(r.Value)]++
				}
			})
			s.mu.Unlock()
		}
	})
	t.Cleanup(s.close)
	return s
}

func (s *shop) close() {
	s.client.Close()
	s.wg.Wait()
}

func (s *shop) order(t *testing.T, n int) {
	t.Helper()
	if err := s.client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: fmt.Appendf(nil, "order %d", n)}).FirstErr(); err != nil {
		t.Error(err)
	}
}

// await waits until the shop has billed the given number of orders.
func (s *shop) await(t *testing.T, orders int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for {
		s.mu.Lock()
		n := len(s.billed)
		s.mu.Unlock()
		if n >= orders {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("%d of %d orders were billed", n, orders)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func noted(res *report.Results, words ...string) bool {
	for _, note := range res.Scenarios[0].Notes {
		all := true
		for _, w := range words {
			all = all && strings.Contains(note, w)
		}
		if all {
			return true
		}
	}
	return false
}

// An application with the script's topic and group names misses no records, and the report keeps the script's names.
func TestAnApplicationMissesNothing(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t, kfake.SeedTopics(3, "orders"))
		s := openShop(t, c)
		s.order(t, 0)
		s.await(t, 1) // it has joined
		const orders = 60
		opts := options(c, Options{Note: t.Logf})
		next := 1
		opts.Progress = func(snap report.Snapshot) { // called serially
			for ; next < orders*2/3 && snap.Phase == "running"; next++ {
				s.order(t, next)
			}
		}
		p := load(withGroup(2), func(sc *plan.Scenario) {
			sc.Thresholds = []plan.Threshold{{Expr: "consume.lag.max{group=billing} < 100000", Metric: "consume.lag",
				Stat: "max", Op: "<", Value: 1e5, Group: "billing"}}
		})
		res := Run(t.Context(), p, opts)
		expect(t, res, plan.ExitPass)
		for ; next < orders; next++ {
			s.order(t, next)
		}
		s.await(t, orders)
		if !noted(res, "group billing is in use by 1 member", "reads as group billing-loadscript-") ||
			!noted(res, "topic orders holds records that no run wrote") {
			t.Errorf("the report does not say what is in use: %q", res.Scenarios[0].Notes)
		}
		if th := res.Scenarios[0].Thresholds; len(th) == 0 || th[0].Shown == "not measured" {
			t.Errorf("thresholds %+v: the script's name of the group is not known", th)
		}
		groups, err := s.admin.ListGroups(t.Context())
		if err != nil || len(groups) != 1 {
			t.Errorf("groups %v, %v: want the shop's alone", groups.Groups(), err)
		}
	})
}

// The run leaves an idle application's offsets unchanged, and resumes from those of an earlier run.
func TestCommittedOffsetsOfOthersStay(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		for metadata, foreign := range map[string]bool{"": true, "loadscript": false} {
			c := fake(t, kfake.SeedTopics(3, "orders"))
			client := c.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
			admin := kadm.NewClient(client)
			for range 10 {
				if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("an order")}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			at := kadm.Offsets{}
			at.Add(kadm.Offset{Topic: "orders", At: 4, LeaderEpoch: -1, Metadata: metadata})
			if err := admin.CommitAllOffsets(t.Context(), "billing", at); err != nil {
				t.Fatal(err)
			}
			res := run(t, c, load(withGroup(1)))
			expect(t, res, plan.ExitPass)
			if v := res.Scenarios[0].Ledger[0].Views[0]; v.Foreign != 6 {
				t.Errorf("the run read %d of the records that were there, want the 6 behind the commit", v.Foreign)
			}
			after, err := admin.FetchOffsets(t.Context(), "billing")
			o, _ := after.Lookup("orders", 0)
			if err != nil || (o.At == 4) != foreign || noted(res, "group billing has committed offsets") != foreign {
				t.Errorf("metadata %q: the commit is at %d, %v; notes %q", metadata, o.At, err, res.Scenarios[0].Notes)
			}
		}
	})
}

func TestOnlyNewTopics(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t, kfake.SeedTopics(3, "orders"))
		opts := options(c, Options{Note: t.Logf, OnlyNewTopics: true})
		res := Run(t.Context(), load(), opts)
		expect(t, res, plan.ExitConfig)
		if info := c.TopicInfo("orders"); info == nil || len(res.Scenarios) > 0 {
			t.Errorf("topic %+v, scenarios %+v: nothing was to happen", info, res.Scenarios)
		}
		p := load(func(sc *plan.Scenario) { sc.Produce[0].Topic.Name, sc.Produce[0].Topic.Keep = "mine", true })
		for range 2 { // the second finds what the first has left
			expect(t, Run(t.Context(), p, opts), plan.ExitPass)
		}
	})
}

// Of two runs that share a topic, the last one deletes it, regardless of which created it.
func TestTheLastRunDeletesTheTopic(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		longer := load(withGroup(1))
		longer.Scenarios[0].Stages[0].Duration *= 3
		opts := options(c, Options{Note: t.Logf})
		started := make(chan struct{})
		var once sync.Once
		opts.Progress = func(s report.Snapshot) {
			if s.Phase != "preparing" { // a busy machine may not come to show a short load as running
				once.Do(func() { close(started) })
			}
		}
		var first, second *report.Results
		var wg sync.WaitGroup
		wg.Go(func() {
			defer once.Do(func() { close(started) }) // also if preparation failed
			first = Run(t.Context(), load(withGroup(1)), opts)
		})
		<-started
		second = run(t, c, longer)
		wg.Wait()
		expect(t, first, plan.ExitPass)
		expect(t, second, plan.ExitPass)
		if c.TopicInfo("orders") != nil {
			t.Error("the topic is still there after the last run")
		}
	})
}

// A topic left by a killed run is recognized, reused at once, and deleted at the end.
func TestAfterAKilledRun(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			value string
			stays bool
		}{"": {}, "used by others since": {"an order", true}} {
			b := fake(t)
			client := b.client(t)
			if err := b.CreateTopic("orders", 3, nil); err != nil {
				t.Fatal(err)
			}
			dead := rundiscovery.New(kadm.NewClient(client), 7)
			dead.Process += "1" // a local process that does not exist
			if err := dead.Update(t.Context(), func(mine map[string]rundiscovery.Entry) {
				mine["orders"] = rundiscovery.Entry{Created: true, Groups: []string{"billing"}}
			}); err != nil {
				t.Fatal(err)
			}
			if c.value != "" {
				if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(c.value)}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			expect(t, run(t, b, load(withGroup(1))), plan.ExitPass)
			if ok := b.TopicInfo("orders") != nil; ok != c.stays {
				t.Errorf("%q: the topic is there: %v", name, ok)
			}
		}
	})
}

func TestSurvey(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t, kfake.SeedTopics(3, "orders"))
		p := load(withGroup(1))
		if notes, err := Survey(t.Context(), p, options(c, Options{})); err != nil || len(notes) != 0 {
			t.Errorf("%q, %v: want no notes for an unused cluster", notes, err)
		}
		s := openShop(t, c)
		s.order(t, 0)
		s.await(t, 1)
		notes, err := Survey(t.Context(), p, options(c, Options{}))
		if err != nil || len(notes) != 2 || !strings.Contains(notes[0], "billing-loadscript-RUN") ||
			!strings.Contains(notes[1], "topic orders holds") {
			t.Errorf("%q, %v", notes, err)
		}
	})
}
