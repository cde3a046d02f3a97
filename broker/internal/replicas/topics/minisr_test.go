package topics

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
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
		shown := describeSettings(v, topic, 0, []string{minISRKey})[0]
		if got := MinISR(v, topic); got != c.want || *shown.Value != fmt.Sprint(c.want) || shown.Origin != c.origin {
			t.Errorf("%+v: min ISR is %d, described as %s with origin %d", c, got, *shown.Value, shown.Origin)
		}
	}
}

func TestDefaultMinISRFollowsTheReplicationFactor(t *testing.T) {
	type ids = []int32
	three := meta.Replicas{Brokers: ids{1, 2, 3}}
	for name, c := range map[string]struct {
		at       meta.Replicas
		broker   string
		settings map[string]string
		want     int
		origin   config.Origin
	}{
		"one replica":    {at: meta.Replicas{Brokers: ids{1}}, want: 1},
		"two replicas":   {at: meta.Replicas{Brokers: ids{1, 2}}, want: 1},
		"three replicas": {at: three, want: 2},
		"five replicas":  {at: meta.Replicas{Brokers: ids{1, 2, 3, 4, 5}}, want: 2},
		"growing":        {at: meta.Replicas{Brokers: ids{1, 2, 3}, Adding: ids{3}}, want: 1},
		"shrinking":      {at: meta.Replicas{Brokers: ids{1, 2, 3}, Removing: ids{3}}, want: 1},
		"moving two":     {at: meta.Replicas{Brokers: ids{1, 2, 3}, Adding: ids{3}, Removing: ids{1}}, want: 1},
		"moving three":   {at: meta.Replicas{Brokers: ids{1, 2, 3, 4}, Adding: ids{4}, Removing: ids{1}}, want: 2},
		"restored":       {at: meta.Replicas{Brokers: ids{1}}, settings: map[string]string{decisions.RestoredFactorKey: "3"}, want: 2},

		"the broker's choice": {at: three, broker: "min.insync.replicas=1", want: 1, origin: config.FromStatic},
		"the topic's choice":  {at: three, settings: map[string]string{minISRKey: "1"}, want: 1, origin: config.FromTopic},
	} {
		static, err := config.Load(config.Sources{Set: []string{cmp.Or(c.broker, "node.id=1")}})
		if err != nil {
			t.Fatal(err)
		}
		v, topic := config.NewLive(static).View(), &meta.Topic{Name: "orders", Settings: c.settings, Replicas: immutable.ListOf(c.at)}
		shown := describeSettings(v, topic, factorForMinISR(topic), []string{minISRKey})[0]
		if got := MinISR(v, topic); got != c.want || *shown.Value != fmt.Sprint(c.want) || shown.Origin != cmp.Or(c.origin, config.FromDefault) {
			t.Errorf("%s: min ISR is %d, described as %s with origin %d", name, got, *shown.Value, shown.Origin)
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
