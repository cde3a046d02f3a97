package topics

import (
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
)

func TestThrottleRate(t *testing.T) {
	view := func(set ...string) *config.View {
		c, err := config.Load(config.Sources{DataDir: t.TempDir(), Set: set})
		if err != nil {
			t.Fatal(err)
		}
		return config.NewLive(c).View()
	}
	slow := view("follower.replication.throttled.rate=1000")
	topic := func(list string) *meta.Topic {
		return &meta.Topic{Settings: map[string]string{"follower.replication.throttled.replicas": list}}
	}
	for _, x := range []struct {
		view *config.View
		of   *meta.Topic
		want int64
	}{
		{slow, topic("1:2,3:1, 7:1"), 1000}, {slow, topic("*"), 1000},
		{slow, topic("7:11,17:1,1:7"), -1}, {slow, topic(""), -1}, {slow, new(meta.Topic), -1}, {slow, nil, -1}, {view(), topic("*"), -1},
	} {
		if got := ThrottleRate(x.view, x.of, 1, 7); got != x.want {
			t.Errorf("%+v: partition 7 replicates to broker 1 at %d, want %d", x.of, got, x.want)
		}
	}
	var list strings.Builder
	for p := range 8000 {
		fmt.Fprintf(&list, "%d:1,", p)
	}
	many := topic(list.String())
	// it is called for thousands of partitions every second
	if n := testing.AllocsPerRun(10, func() { ThrottleRate(slow, many, 1, 7999) }); n > 5 {
		t.Errorf("a list of thousands is read for each partition, with %v allocations", n)
	}
}

// A broker verifies a move at the throttle that was set on the receiver alone, and otherwise at autopilot.rate.
func TestCopyRate(t *testing.T) {
	c, err := config.Load(config.Sources{DataDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	changes := meta.NewTopic(meta.UUID{1}, "t", map[string]string{"follower.replication.throttled.replicas": "0:2"}, meta.Placement{
		Replicas: meta.Replicas{Brokers: []int32{2, 3, 1}, ISR: []int32{1, 2, 3}, Adding: []int32{2, 3}, Removing: []int32{1}, Leader: 1}})
	i, err := new(meta.Image).With(1, append(changes, meta.SetLevel(meta.AutopilotVersion, 1),
		meta.SetBrokerSettings(2, map[string]string{throttledRateKey: "1000"}))...)
	if err != nil {
		t.Fatal(err)
	}
	for node, want := range map[int32]int64{2: 1000, 3: c.Long("autopilot.rate")} {
		if got := CopyRate(config.NewLive(c))(i, node, decisions.Partition{Topic: meta.UUID{1}}); got != want {
			t.Errorf("broker %d copies at %d, want %d", node, got, want)
		}
	}
}
