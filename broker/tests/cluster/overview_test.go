package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The only replica of a partition loses its directory. Every broker's metadata and the cluster overview report the
// partition as offline.
func TestOverviewWithLostDirectory(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	cl := c.Client(kgo.DefaultProduceTopic("lone"))
	adm := kadm.NewClient(cl)
	if _, err := adm.CreateTopic(harness.Context(t), 1, 1,
		map[string]*string{"min.insync.replicas": kadm.StringPtr("1")}, "lone"); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(harness.Context(t), kgo.StringRecord("x")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	m, err := adm.Metadata(harness.Context(t), "lone")
	if err != nil {
		t.Fatal(err)
	}
	id := m.Topics["lone"].Partitions[0].Leader
	i := int(id) - 1
	c.Brokers[i].Stop()
	harness.RemoveLog(t, c.Dirs[i], "lone-0")
	c.Start(i)
	other := harness.Connect(t, c.Brokers[(i+1)%3].Endpoint)
	testenv.Eventually(t, "another broker reports the offline partition", func() bool {
		o, err := other.Overview(harness.Context(t))
		return err == nil && strings.Contains(strings.Join(o.Remarks, "\n"),
			fmt.Sprintf("Partition lone-0 (broker %d) cannot be read or written", id))
	})
	testenv.Eventually(t, "another broker reports no leader", func() bool {
		m, err := kadm.NewClient(harness.Client(t, c.Brokers[(i+1)%3].Endpoint)).Metadata(harness.Context(t), "lone")
		return err == nil && m.Topics["lone"].Partitions[0].Leader == -1
	})
	testenv.Eventually(t, "its own broker reports it", func() bool {
		m, err := kadm.NewClient(harness.Client(t, c.Brokers[i].Endpoint)).Metadata(harness.Context(t), "lone")
		p := m.Topics["lone"].Partitions[0]
		return err == nil && p.Leader == -1 && p.Err != nil && slices.Equal(p.OfflineReplicas, []int32{id})
	})
}
