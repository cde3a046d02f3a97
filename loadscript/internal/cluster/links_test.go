//go:build e2e

package cluster

import (
	"errors"
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/tools/testenv"
)

// Three brokers form a cluster and communicate only through the links.
func TestStreamBusCluster(t *testing.T) {
	binary := testenv.Program(t, "streambus")
	c, err := Start(t.Context(), Options{Nodes: 3, Binary: binary, Links: true, Dir: testenv.MemDir(t),
		Log: filepath.Join(t.TempDir(), "broker.log"), Ready: 3 * time.Minute, Stop: 3 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	talksThroughLinks(t, c, 6)
	refusesWhileDown(t, c)
}

// refusesWhileDown checks that the links to a stopped broker refuse connections. Otherwise its peers would wait for a
// session timeout.
func refusesWhileDown(t *testing.T, c *Cluster) {
	t.Helper()
	victim := c.Nodes()[2]
	refused := func(when string, want bool) {
		t.Helper()
		for _, l := range c.Peers().Links() {
			conn, err := net.Dial("tcp", l.Addr())
			if err == nil {
				conn.Close()
			}
			if errors.Is(err, syscall.ECONNREFUSED) != (want && l.To == victim.ID) {
				t.Errorf("%s: the link from node %d to node %d: %v", when, l.From, l.To, err)
			}
		}
	}
	for how, end := range map[string]func(string) error{"killed": c.Kill, "stopped": c.Shutdown} {
		if err := end(victim.Addr); err != nil {
			t.Fatal(err)
		}
		refused(how, true)
		if err := c.Launch(t.Context(), victim.Addr); err != nil {
			t.Fatal(err)
		}
		refused("back", false)
	}
}

func talksThroughLinks(t *testing.T, c *Cluster, count int) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	create := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "orders", 6, 3
	create.Topics, create.TimeoutMillis = append(create.Topics, topic), 20_000
	if r, err := create.RequestWith(t.Context(), client); err != nil || r.Topics[0].ErrorCode != 0 {
		t.Fatalf("%v, %+v", err, r)
	}
	for i := range int32(6) {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: i, Value: []byte("v")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	links := c.Peers().Links()
	if len(links) != count {
		t.Fatalf("%d links, want %d", len(links), count)
	}
	pairs := map[[2]int32]int64{}
	for _, l := range links {
		pairs[[2]int32{l.From, l.To}] += l.Traffic().Bytes
	}
	if len(pairs) != 6 {
		t.Errorf("links of %d pairs, want 6", len(pairs))
	}
	for pair, bytes := range pairs {
		if bytes == 0 {
			t.Errorf("nothing went from node %d to node %d: each fetches from the other, which leads partitions", pair[0], pair[1])
		}
	}
}
