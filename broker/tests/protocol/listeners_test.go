package protocol

import (
	"net"
	"strconv"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Every response advertises the address of the listener that the client used, and that address works.
func TestEachListenerHasItsAddress(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), "listeners=INSIDE://127.0.0.1:0,OUTSIDE://127.0.0.1:0",
		"listener.security.protocol.map=INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT",
		"advertised.listeners=OUTSIDE://localhost:0")
	for name, host := range map[string]string{"INSIDE": "127.0.0.1", "OUTSIDE": "localhost"} {
		t.Run(name, func(t *testing.T) {
			at := b.Address(name).String()
			_, port, _ := net.SplitHostPort(at)
			c := harness.Client(t, at)
			ctx := harness.Context(t)
			advertised := map[string]string{}
			add := func(key, host string, n int32) { advertised[key] = kgoAddr(host, n) }

			m, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c)
			if err != nil || len(m.Brokers) != 1 {
				t.Fatalf("Metadata: %+v, %v", m, err)
			}
			add("Metadata", m.Brokers[0].Host, m.Brokers[0].Port)
			cluster, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(ctx, c)
			if err != nil || len(cluster.Brokers) != 1 {
				t.Fatalf("DescribeCluster: %+v, %v", cluster, err)
			}
			add("DescribeCluster", cluster.Brokers[0].Host, cluster.Brokers[0].Port)
			find := kmsg.NewPtrFindCoordinatorRequest()
			find.CoordinatorKeys = []string{"g"}
			coordinator, err := find.RequestWith(ctx, c)
			if err != nil || len(coordinator.Coordinators) != 1 {
				t.Fatalf("FindCoordinator: %+v, %v", coordinator, err)
			}
			add("FindCoordinator", coordinator.Coordinators[0].Host, coordinator.Coordinators[0].Port)
			quorum := kmsg.NewPtrDescribeQuorumRequest()
			topic := kmsg.NewDescribeQuorumRequestTopic()
			topic.Topic, topic.Partitions = "__cluster_metadata", []kmsg.DescribeQuorumRequestTopicPartition{{}}
			quorum.Topics = append(quorum.Topics, topic)
			q, err := quorum.RequestWith(ctx, c)
			if err != nil || len(q.Nodes) != 1 || len(q.Nodes[0].Listeners) != 1 || q.Nodes[0].Listeners[0].Name != name {
				t.Fatalf("DescribeQuorum: %+v, %v", q, err)
			}
			add("DescribeQuorum", q.Nodes[0].Listeners[0].Host, int32(q.Nodes[0].Listeners[0].Port))

			for key, addr := range advertised {
				if addr != net.JoinHostPort(host, port) {
					t.Errorf("%s advertises %s, want %s:%s", key, addr, host, port)
				}
			}
			if _, err := kadm.NewClient(c).CreateTopic(ctx, 1, 1, nil, name); err != nil {
				t.Fatal(err)
			}
			if err := c.ProduceSync(ctx, &kgo.Record{Topic: name, Value: []byte("x")}).FirstErr(); err != nil {
				t.Error(err)
			}
		})
	}
}

func kgoAddr(host string, port int32) string {
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}
