//go:build e2e

package durability

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Two of three brokers lose their disks at once. The third forces a new quorum with all records, and the others rejoin
// with empty disks.
func TestForceNewQuorum(t *testing.T) {
	t.Parallel()
	c := harness.StartClusterOnDisk(t)
	ctx := harness.Within(t, harness.Forever)
	cl := c.Client(kgo.DefaultProduceTopic("orders"))
	adm := kadm.NewClient(cl)
	harness.CreateReplicated(t, adm, 3, "orders")
	if _, err := adm.CreateTopic(ctx, 1, 2, nil, "elsewhere"); err != nil {
		t.Fatal(err)
	}
	var count kadm.AlterPartitionAssignmentsReq
	count.Assign("elsewhere", 0, []int32{2, 3})
	if r, err := adm.AlterPartitionAssignments(ctx, count); err != nil || r.Error() != nil {
		t.Fatal(r, err)
	}
	testenv.Eventually(t, "elsewhere has moved", func() bool {
		r, err := adm.ListPartitionReassignments(ctx, kadm.TopicsSet{"elsewhere": {0: {}}})
		return err == nil && len(r) == 0
	})
	write := func(cl *kgo.Client, from, to int) {
		t.Helper()
		for i := from; i < to; i++ {
			if err := cl.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(i))).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	write(cl, 0, 100)
	testenv.Eventually(t, "all in sync", func() bool { // otherwise the survivor could not know that it has all records
		m, err := adm.Metadata(ctx, "orders")
		return err == nil && !slices.ContainsFunc(m.Topics["orders"].Partitions.Sorted(),
			func(p kadm.PartitionDetail) bool { return len(p.ISR) < 3 })
	})
	cl.Close()
	for _, i := range []int{1, 2, 0} { // the survivor ran last
		c.Brokers[i].Stop()
	}
	stale, err := broker.ForceNewQuorum(ctx, c.Dirs[0])
	if err != nil || len(stale) != 1 || stale[0].Topic != "elsewhere" || stale[0].Here {
		t.Fatalf("%+v, %v", stale, err)
	}
	for i := range 2 {
		if err := os.RemoveAll(c.Dirs[1+i]); err != nil {
			t.Fatal(err)
		}
	}
	var together sync.WaitGroup
	for i := range 3 {
		together.Go(func() { c.Start(i) })
	}
	together.Wait()
	if t.Failed() {
		return
	}
	cl = c.Client(kgo.DefaultProduceTopic("orders"), kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	write(cl, 100, 200)
	seen := map[string]int{}
	for len(seen) < 200 && ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { seen[string(r.Value)]++ })
	}
	for i := range 200 {
		if n := seen[fmt.Sprint(i)]; n != 1 {
			t.Errorf("record %d was consumed %d times", i, n)
		}
	}
	testenv.Eventually(t, "the quorum has three voters", func() bool {
		_, voters, _ := harness.QuorumOf(ctx, t, cl)
		return len(voters) == 3
	})
}

// After a crash, a replica needs a second log before it leads. The survivor of a forced quorum leads without one.
func TestForceNewQuorumAfterACrash(t *testing.T) {
	t.Parallel()
	c := harness.StartClusterOnDisk(t)
	cl := c.Client()
	harness.AwaitController(t, cl)
	harness.CreateReplicated(t, kadm.NewClient(cl), 1, "orders")
	produce(t, cl, "orders", "kept")
	cl.Close()

	// A clean stop removes the log's mark from the checkpoint, so the test puts back what a crash would have left.
	file := filepath.Join(c.Dirs[0], "checkpoint.hwm")
	var running []byte
	testenv.Eventually(t, "the log is marked", func() bool {
		running, _ = os.ReadFile(file)
		return holdingMarks(running) == 1
	})
	for _, i := range []int{1, 2, 0} {
		c.Brokers[i].Stop()
	}
	harness.Must(t, os.WriteFile(file, running, 0o600))

	if stale, err := broker.ForceNewQuorum(t.Context(), c.Dirs[0]); err != nil || len(stale) > 0 {
		t.Fatalf("%+v, %v", stale, err)
	}
	c.Start(0)
	for _, i := range []int{1, 2} {
		harness.Must(t, os.RemoveAll(c.Dirs[i]))
	}
	c.Start(1, 2)
	wantValues(t, c.Client(kgo.ConsumeTopics("orders")), "kept")
}

// One of three brokers forces a new quorum, and the other two return with their disks. If they start first, they form
// their own quorum and it refuses to start. If it runs first, they join it.
func TestLostVotersReturn(t *testing.T) {
	t.Parallel()
	c := harness.StartClusterOnDisk(t)
	ctx := harness.Within(t, harness.Forever)
	cl := c.Client()
	testenv.Eventually(t, "the quorum has three voters", func() bool {
		_, voters, _ := harness.QuorumOf(ctx, t, cl)
		return len(voters) == 3
	})
	cl.Close()
	for _, i := range []int{1, 2, 0} {
		c.Brokers[i].Stop()
	}
	if _, err := broker.ForceNewQuorum(ctx, c.Dirs[0]); err != nil {
		t.Fatal(err)
	}
	c.Start(1, 2)
	settings, err := config.Load(config.Sources{DataDir: c.Dirs[0], Set: slices.Concat(harness.SmallDisk, c.Settings[0])})
	if err != nil {
		t.Fatal(err)
	}
	if b, err := broker.New(ctx, broker.Options{Config: settings, Logger: slog.New(slog.DiscardHandler)}); err == nil ||
		!strings.Contains(err.Error(), "--new-quorum") {
		t.Errorf("it starts although the old quorum is running: %v", err)
		if err == nil {
			_ = b.Close()
		}
	}
	c.Brokers[1].Stop()
	c.Brokers[2].Stop()

	c.Start(0)
	if _, err := kadm.NewClient(c.Brokers[0].Client()).CreateTopic(ctx, 1, 1, nil, "new"); err != nil {
		t.Fatal(err)
	}
	c.Start(1, 2)
	for _, b := range c.Brokers {
		cl := b.Client()
		testenv.Eventually(t, "three voters, all with the new quorum's metadata", func() bool {
			_, voters, _ := harness.QuorumOf(ctx, t, cl)
			all, err := kadm.NewClient(cl).ListTopics(ctx, "new")
			return len(voters) == 3 && err == nil && all["new"].Err == nil
		})
	}
}
