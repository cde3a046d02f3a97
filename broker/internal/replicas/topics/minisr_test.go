package topics

import (
	"fmt"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/disk"
)

func TestMinISROfInternalTopics(t *testing.T) {
	for _, c := range []struct {
		topic, broker, own string
		want               int
		origin             config.Origin
	}{
		{"orders", "node.id=1", "", 1, config.FromDefault},
		{OffsetsTopic, "node.id=1", "", 2, config.FromDefault},
		{OffsetsTopic, "min.insync.replicas=1", "", 1, config.FromStatic},
		{OffsetsTopic, "min.insync.replicas=3", "", 3, config.FromStatic},
		{OffsetsTopic, "min.insync.replicas=3", "1", 1, config.FromTopic},
		{TransactionsTopic, "min.insync.replicas=1", "", 2, config.FromDefault},
		{TransactionsTopic, "transaction.state.log.min.isr=1", "", 1, config.FromDefault},
		{TransactionsTopic, "transaction.state.log.min.isr=3", "1", 1, config.FromTopic},
	} {
		static, err := config.Load(config.Sources{Set: []string{c.broker}})
		if err != nil {
			t.Fatal(err)
		}
		v, topic := config.NewLive(static).View(), &meta.Topic{Name: c.topic, Settings: map[string]string{}}
		if c.own != "" {
			topic.Settings[minISRKey] = c.own
		}
		shown := describeSettings(v, topic, []string{minISRKey})[0]
		if got := MinISR(v, topic); got != c.want || *shown.Value != fmt.Sprint(c.want) || shown.Origin != c.origin {
			t.Errorf("%+v: min ISR is %d, described as %s with origin %d", c, got, *shown.Value, shown.Origin)
		}
	}
}

// TestBrokerMinISRReachesOpenPartitions changes the cluster-wide default while nothing else about the topic changes.
func TestBrokerMinISRReachesOpenPartitions(t *testing.T) {
	r := startClustered(t, disk.NewMem(), Cluster{StopFetching: func(*partition.Partition, func()) bool { return true }},
		func(*meta.Image) []meta.Change {
			return meta.NewTopic(meta.UUID{1}, "a", nil,
				meta.Placement{Replicas: meta.Replicas{Brokers: []int32{1, 2}, ISR: []int32{1}, Leader: 1}})
		})
	p, err := r.Topic("a").Partition(0)
	if err != nil {
		t.Fatal(err)
	}
	for _, minISR := range []int{2, 1} {
		r.mustSet(Resource{Kind: BrokerResource}, fmt.Sprint(minISRKey, "=", minISR))
		if got := p.Role().MinISR; got != minISR {
			t.Errorf("the partition has min ISR %d, want %d", got, minISR)
		}
	}
}
