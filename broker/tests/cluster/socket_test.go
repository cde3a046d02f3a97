//go:build e2e

package cluster

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Commands that connect through one broker's socket reach partitions and groups on other brokers.
func TestSocketReachesOtherBrokers(t *testing.T) {
	t.Parallel()
	const silent = 300_000 // records with acks=0
	c := harness.StartClusterOnDisk(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users=User:ANONYMOUS")
	ctx := harness.Within(t, harness.Forever) // its output is large
	cl := c.Client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.DefaultProduceTopic("orders"),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	adm := kadm.NewClient(cl)
	harness.CreateReplicated(t, adm, 3, "orders")
	for range 3 {
		if err := cl.ProduceSync(ctx, kgo.StringRecord(strings.Repeat("x", 100_000))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	groups := []string{"a", "b", "c", "d", "e", "f"}
	for _, g := range groups {
		var o kadm.Offsets
		o.AddOffset("orders", 0, 1, -1)
		if err := adm.CommitAllOffsets(ctx, g, o); err != nil {
			t.Fatal(err)
		}
	}
	run := func(by int, args ...string) string {
		t.Helper()
		command := exec.CommandContext(harness.Context(t), testenv.Program(t, "streambus"), append(args, "--data-dir", c.Dirs[by])...)
		command.Stdin = strings.NewReader(strings.Repeat("a record\n", silent))
		out, err := command.CombinedOutput()
		if err != nil {
			t.Errorf("through broker %d: %v: %v, %.500s", by+1, args, err, out)
		}
		return string(out)
	}
	for i := range c.Dirs {
		if all := run(i, "topic", "consume", "orders", "--from", "start", "--exit-at-end"); strings.Count(all, "x") < 300_000 {
			t.Errorf("through broker %d: got %d bytes", i+1, len(all))
		}
		if all := run(i, "group", "list", "--format", "json"); strings.Count(all, `"group"`) != len(groups) {
			t.Errorf("through broker %d: groups are %s", i+1, all)
		}
	}
	for p := range 3 {
		run(0, "topic", "produce", "orders", "--acks", "none", "--partition", strconv.Itoa(p))
	}
	testenv.Eventually(t, "all acks=0 records are written", func() bool {
		ends, err := adm.ListEndOffsets(ctx, "orders")
		total := int64(0)
		ends.Each(func(o kadm.ListedOffset) { total += o.Offset })
		return err == nil && total == 3+3*silent
	})
}
