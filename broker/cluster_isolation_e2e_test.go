//go:build e2e

package broker_test

import (
	"bytes"
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/internal/launch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// A leader whose peers are frozen cannot tell that from a network partition. It must report that it is isolated, reject
// writes and reset metadata requests, and still serve what it has committed.
func TestIsolatedLeader(t *testing.T) {
	t.Parallel()
	members, httpPorts := launch.NewCluster(freeport.Find(t, 6)), freeport.Find(t, 3)
	var all []*process
	for i, m := range members {
		set := append(m.Settings(members.Peers()...), "http.listeners=http://"+launch.Loopback(httpPorts[i]))
		all = append(all, spawnCommand(t, brokerCommand(t, testenv.MemDir(t), set...)))
	}
	for _, p := range all {
		p.waitReady()
	}
	ctx := within(t, testTimeout)
	client := func(seed int, opts ...kgo.Opt) *kgo.Client {
		cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(members[seed].Client), kgo.DefaultProduceTopic("orders"))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		return cl
	}
	cl := client(0)
	createReplicated(t, kadm.NewClient(cl), 1, "orders")
	if err := cl.ProduceSync(ctx, kgo.StringRecord("committed")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "all brokers are voters", func() bool {
		_, voters, _ := quorumOf(ctx, t, cl)
		return len(voters) == 3
	})
	leader := int(awaitFullISR(t, kadm.NewClient(cl), "orders")[0].Leader) - 1
	for i, p := range all {
		if i != leader {
			p.freeze()
		}
	}

	readiness := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: httpPorts[leader]}
	testenv.Eventually(t, "/readyz says that the broker is isolated", func() bool {
		code, body := get(t, readiness, "/readyz")
		return code == 503 && strings.Contains(body, `"isolated"`)
	})
	direct := client(leader, kgo.MaxVersions(kversion.V3_0_0()), kgo.DisableIdempotentWrite(),
		kgo.RequiredAcks(kgo.LeaderAck())).SeedBrokers()[0]
	testenv.Eventually(t, "a metadata request is reset", func() bool {
		_, err := direct.Request(ctx, kmsg.NewPtrMetadataRequest())
		return errors.Is(err, syscall.ECONNRESET)
	})
	produce := kmsg.NewPtrProduceRequest()
	produce.Topics = []kmsg.ProduceRequestTopic{{Topic: "orders", Partitions: []kmsg.ProduceRequestTopicPartition{{}}}}
	if resp, err := produce.RequestWith(ctx, direct); err != nil ||
		resp.Topics[0].Partitions[0].ErrorCode != kerr.NotLeaderForPartition.Code {
		t.Errorf("produce with acks=1: %+v, %v", resp, err)
	}
	fetch := kmsg.NewPtrFetchRequest()
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes = 1 << 20
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "orders", Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	if resp, err := fetch.RequestWith(ctx, direct); err != nil ||
		!bytes.Contains(resp.Topics[0].Partitions[0].RecordBatches, []byte("committed")) {
		t.Errorf("fetch: %+v, %v", resp, err)
	}

	for _, p := range all {
		p.Signal(syscall.SIGCONT)
	}
	if err := cl.ProduceSync(ctx, kgo.StringRecord("after")).FirstErr(); err != nil {
		t.Errorf("produce after the peers are back: %v", err)
	}
}
