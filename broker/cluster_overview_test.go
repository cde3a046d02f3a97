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

// TestOverviewOfALostFolder takes away the only copy of a partition. Clients, whichever broker they ask, and whoever asks how the cluster does, are told
// that it is offline.
func TestOverviewOfALostFolder(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	cl := c.client(kgo.DefaultProduceTopic("lone"))
	adm := kadm.NewClient(cl)
	if _, err := adm.CreateTopic(within(t, testTimeout), 1, 1, map[string]*string{"min.insync.replicas": kadm.StringPtr("1")}, "lone"); err != nil {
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
	testenv.Eventually(t, "told of the partition by another broker", func() bool {
		o, err := other.Overview(within(t, testTimeout))
		return err == nil && strings.Contains(strings.Join(o.Remarks, "\n"), fmt.Sprintf("Partition lone-0 (broker %d) cannot be read or written", id))
	})
	testenv.Eventually(t, "sent nowhere by another broker", func() bool {
		m, err := kadm.NewClient(client(t, c.brokers[(i+1)%3].addr)).Metadata(within(t, testTimeout), "lone")
		return err == nil && m.Topics["lone"].Partitions[0].Leader == -1
	})
	testenv.Eventually(t, "told by its broker", func() bool {
		m, err := kadm.NewClient(client(t, c.brokers[i].addr)).Metadata(within(t, testTimeout), "lone")
		p := m.Topics["lone"].Partitions[0]
		return err == nil && p.Leader == -1 && p.Err != nil && slices.Equal(p.OfflineReplicas, []int32{id})
	})
}
