package protocol

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
)

// Consumers that join and leave a group share its records, and each record is printed once.
func TestConsumeInGroup(t *testing.T) {
	t.Parallel()
	addr := harness.Start(t, harness.MemDir(t), "group.initial.rebalance.delay.ms=0").Endpoint
	c, err := admin.Connect(admin.Options{Brokers: []string{addr}, Timeout: harness.Timeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if _, err := c.CreateTopics(t.Context(), admin.NewTopic{Partitions: 4, Replication: 1}, "t"); err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	shown := map[string]int{}
	by := [2]int{}
	count := func() (total int, each [2]int) {
		mu.Lock()
		defer mu.Unlock()
		return len(shown), by
	}
	var all sync.WaitGroup
	t.Cleanup(all.Wait)
	join := func(who int) context.CancelFunc {
		ctx, stop := context.WithCancel(t.Context())
		t.Cleanup(stop)
		all.Go(func() {
			if _, err := c.Consume(ctx,
				admin.ConsumeOptions{Topic: "t", Group: "g", From: admin.Position{Kind: admin.AtStart}}, func(r *admin.Record) error {
					mu.Lock()
					defer mu.Unlock()
					shown[string(r.Key)+string(r.Value)]++
					by[who]++
					return nil
				}); err != nil {
				t.Error(err)
			}
		})
		return stop
	}
	sent := 0
	more := func() {
		t.Helper()
		for range 4 {
			p := admin.ProduceOptions{Topic: "t", Partition: int32(sent % 4), Layout: "%v\n"}
			if _, err := c.Produce(t.Context(), p, strings.NewReader(strconv.Itoa(sent))); err != nil {
				t.Fatal(err)
			}
			sent++
		}
	}
	first := join(0)
	more()
	testenv.Eventually(t, "the first consumer prints all records", func() bool { n, _ := count(); return n == sent })
	join(1)
	testenv.Eventually(t, "the second consumer has partitions", func() bool { more(); _, each := count(); return each[1] > 0 })
	first()
	more()
	testenv.Eventually(t, "all records are printed", func() bool { n, _ := count(); return n == sent })
	mu.Lock()
	defer mu.Unlock()
	for v, n := range shown {
		if n != 1 {
			t.Errorf("%s was printed %d times", v, n)
		}
	}
}
