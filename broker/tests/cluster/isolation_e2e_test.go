//go:build e2e

package cluster

import (
	"bytes"
	"errors"
	"math"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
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
	members, httpPorts := child.NewCluster(freeport.Find(t, 6)), freeport.Find(t, 3)
	var all []*harness.Process
	for i, m := range members {
		set := append(m.Settings(members.Peers()...), "http.listeners=http://"+child.Loopback(httpPorts[i]))
		all = append(all, harness.SpawnCommand(t, harness.BrokerCommand(t, testenv.MemDir(t), set...)))
	}
	for _, p := range all {
		p.WaitReady()
	}
	ctx := harness.Context(t)
	client := func(seed int, opts ...kgo.Opt) *kgo.Client {
		cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(members[seed].Client), kgo.DefaultProduceTopic("orders"))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		return cl
	}
	cl := client(0)
	harness.CreateReplicated(t, kadm.NewClient(cl), 1, "orders")
	if err := cl.ProduceSync(ctx, kgo.StringRecord("committed")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "all brokers are voters", func() bool {
		_, voters, _ := harness.QuorumOf(ctx, t, cl)
		return len(voters) == 3
	})
	leader := int(harness.AwaitFullISR(t, kadm.NewClient(cl), "orders")[0].Leader) - 1
	// Only a leader that is certainly current may tell a consumer that its position does not exist.
	raw := harness.Dial(t, members[leader].Client)
	beyondTheLog := func() [3]wire.ErrorCode {
		var epochs wire.OffsetForLeaderEpochResponse
		raw.Call(4, &wire.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []wire.OffsetForLeaderEpochRequestTopic{{Name: "orders",
			Partitions: []wire.OffsetForLeaderEpochRequestPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: 1000}}}}}, &epochs)
		var deleted wire.DeleteRecordsResponse
		raw.Call(2, &wire.DeleteRecordsRequest{TimeoutMs: 10_000, Topics: []wire.DeleteRecordsRequestTopic{{Name: "orders",
			Partitions: []wire.DeleteRecordsRequestPartition{{Offset: 10}}}}}, &deleted)
		return [...]wire.ErrorCode{raw.FetchCode("orders", 10), deleted.Topics[0].Partitions[0].ErrorCode, epochs.Topics[0].Partitions[0].ErrorCode}
	}
	testenv.Eventually(t, "the current leader says that offset 10 is out of range", func() bool {
		return beyondTheLog() == [...]wire.ErrorCode{wire.CodeOffsetOutOfRange, wire.CodeOffsetOutOfRange, wire.CodeNone}
	})
	for i, p := range all {
		if i != leader {
			p.Freeze()
		}
	}
	const deposed = wire.CodeNotLeaderOrFollower
	if got := beyondTheLog(); got != [...]wire.ErrorCode{deposed, deposed, deposed} {
		t.Errorf("before it notices its isolation, the leader answers %v", got)
	}

	readiness := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: httpPorts[leader]}
	testenv.Eventually(t, "/readyz says that the broker is isolated", func() bool {
		code, body := harness.HTTPGet(t, readiness, "/readyz")
		return code == 503 && strings.Contains(body, `"isolated"`)
	})
	direct := client(leader, kgo.MaxVersions(kversion.V3_0_0()), kgo.DisableIdempotentWrite(),
		kgo.RequiredAcks(kgo.LeaderAck())).SeedBrokers()[0]
	testenv.Eventually(t, "a metadata request is reset", func() bool {
		_, err := direct.Request(ctx, kmsg.NewPtrMetadataRequest())
		return errors.Is(err, syscall.ECONNRESET)
	})
	raw = harness.Dial(t, members[leader].Client) // the broker has closed its connections
	if got := beyondTheLog(); got != [...]wire.ErrorCode{deposed, deposed, deposed} {
		t.Errorf("the isolated leader answers %v", got)
	}
	for timestamp, want := range map[int64]wire.ErrorCode{-1: deposed, harness.MaxTimeOffset: deposed, math.MaxInt64: deposed,
		harness.EarliestOffset: 0, 1: 0} {
		var resp wire.ListOffsetsResponse
		raw.Call(11, harness.ListOffsetsRequest("orders", 0, timestamp), &resp)
		if resp.Topics[0].Partitions[0].ErrorCode != want {
			t.Errorf("ListOffsets(%d): %+v, want %v", timestamp, resp, want)
		}
	}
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
