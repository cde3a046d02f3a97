package broker_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The only replica of a partition loses its directory. Every broker's metadata and the cluster overview report the
// partition as offline.
func TestOverviewWithLostDirectory(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	cl := c.client(kgo.DefaultProduceTopic("lone"))
	adm := kadm.NewClient(cl)
	if _, err := adm.CreateTopic(within(t, testTimeout), 1, 1,
		map[string]*string{"min.insync.replicas": kadm.StringPtr("1")}, "lone"); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(within(t, testTimeout), kgo.StringRecord("x")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	m, err := adm.Metadata(within(t, testTimeout), "lone")
	if err != nil {
		t.Fatal(err)
	}
	id := m.Topics["lone"].Partitions[0].Leader
	i := int(id) - 1
	c.brokers[i].stop()
	removeLog(t, c.dirs[i], "lone-0")
	c.start(i)
	other := connect(t, c.brokers[(i+1)%3].addr)
	testenv.Eventually(t, "another broker reports the offline partition", func() bool {
		o, err := other.Overview(within(t, testTimeout))
		return err == nil && strings.Contains(strings.Join(o.Remarks, "\n"),
			fmt.Sprintf("Partition lone-0 (broker %d) cannot be read or written", id))
	})
	testenv.Eventually(t, "another broker reports no leader", func() bool {
		m, err := kadm.NewClient(client(t, c.brokers[(i+1)%3].addr)).Metadata(within(t, testTimeout), "lone")
		return err == nil && m.Topics["lone"].Partitions[0].Leader == -1
	})
	testenv.Eventually(t, "its own broker reports it", func() bool {
		m, err := kadm.NewClient(client(t, c.brokers[i].addr)).Metadata(within(t, testTimeout), "lone")
		p := m.Topics["lone"].Partitions[0]
		return err == nil && p.Leader == -1 && p.Err != nil && slices.Equal(p.OfflineReplicas, []int32{id})
	})
}
