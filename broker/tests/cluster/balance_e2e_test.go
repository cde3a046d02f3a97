//go:build e2e

package cluster

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A broker with a small disk joins. Balancing gives it what fits, and a drain that needs more changes nothing.
func TestMovesRespectFreeSpace(t *testing.T) {
	testenv.SkipSlowRace(t)
	t.Parallel()
	small := filepath.Join(harness.MountTmpfs(t, 24<<20), "data")
	c := harness.StartCluster(t)
	ctx, a := harness.Within(t, 2*harness.Timeout), harness.Connect(t, c.Brokers[0].Endpoint)
	if _, err := a.CreateTopics(ctx, admin.NewTopic{Partitions: 8, Replication: 3}, "orders"); err != nil {
		t.Fatal(err)
	}
	cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for n := range int32(32) {
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "orders", Partition: n % 8, Value: make([]byte, 900_000)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	c.Add(small, "log.reserve.bytes=4194304", "commit.log.file.bytes=2097152", "commit.log.initial.file.bytes=2097152")
	replicasOn(t, a, 4)
	if _, err := a.Drain(ctx, 1, admin.ReassignOptions{}); err == nil || !strings.Contains(err.Error(), "broker 4 lacks") {
		t.Errorf("a drain of 27 MiB onto it: %v", err)
	}
	var said []string
	if _, err := a.Balance(ctx, admin.ReassignOptions{Held: func(why string) { said = append(said, why) }}); err != nil {
		t.Fatal(err)
	}
	o, err := a.Overview(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if b := o.Brokers[3]; b.Copies < 1 || b.Copies >= 6 || b.Behind > 0 || b.Disk < 1 || b.Disk > 85 || o.Brokers[0].Cordoned {
		t.Errorf("%+v", o)
	}
	if !strings.Contains(strings.Join(said, "\n"), "Broker 4 gets less than its share") {
		t.Errorf("the command said %q", said)
	}
}
