package fault

import (
	"net"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// A partitioned broker still claims to be the leader. The response with the highest leader epoch wins.
func TestStaleLeadersAreIgnored(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(3), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	addrs := c.ListenAddrs()
	c.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		leader, epoch := int32(2), int32(5)
		if c.CurrentNode() != 1 { // most brokers have stale metadata
			leader, epoch = 0, 4
		}
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		for id, addr := range addrs {
			b := kmsg.NewMetadataResponseBroker()
			b.NodeID, b.Host, b.Port = int32(id), host(t, addr), port(t, addr)
			resp.Brokers = append(resp.Brokers, b)
		}
		topic, p := kmsg.NewMetadataResponseTopic(), kmsg.NewMetadataResponseTopicPartition()
		topic.Topic, p.Leader, p.LeaderEpoch, p.Replicas, p.ISR = kmsg.StringPtr("orders"), leader, epoch, []int32{0, 1, 2}, []int32{leader}
		topic.Partitions = append(topic.Partitions, p)
		resp.Topics = append(resp.Topics, topic)
		return resp, nil, true
	})
	// Install this only now: kfake's own metadata has racks, and the client drops its connections when a broker's
	// description changes.
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.Ping(t.Context()); err != nil {
		t.Fatal(err)
	}
	for range 10 {
		v, err := Inspect(t.Context(), client, &plan.Fault{Targets: []plan.Target{{Kind: "leader", Topic: "orders"}}})
		if err != nil {
			t.Fatal(err)
		}
		if got := v.Partitions[Partition{"orders", 0}].Leader; got != 2 {
			t.Fatalf("broker %d leads, want 2", got)
		}
	}
}

func host(t *testing.T, addr string) string {
	t.Helper()
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	return host
}

func port(t *testing.T, addr string) int32 {
	t.Helper()
	_, text, _ := net.SplitHostPort(addr)
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	return int32(n)
}
