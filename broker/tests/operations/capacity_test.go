package operations

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/server/override"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// tiny allows 19 replicas.
var tiny = meta.Capacity{Descriptors: 40}

func startTiny(t *testing.T) *harness.Broker {
	return harness.StartOverridden(t, override.Parts{Capacity: &tiny}, broker.Options{}, harness.MemDir(t))
}

// wantTinyCapacity checks that topics and partitions beyond 19 replicas for each broker are refused, with the limit. It
// leaves 17.
func wantTinyCapacity(t *testing.T, adm *kadm.Client, factor int16) {
	t.Helper()
	ctx := harness.Context(t)
	refused := func(what string, err error, message string) {
		t.Helper()
		if !errors.Is(err, kerr.PolicyViolation) || !strings.Contains(message, "open-file limit of 40") {
			t.Errorf("%s: %v: %s", what, err, message)
		}
	}
	created, err := adm.CreateTopic(ctx, 20, factor, nil, "big")
	refused("a topic", err, created.ErrMessage)
	validated, err := adm.ValidateCreateTopics(ctx, 20, factor, nil, "big")
	refused("a validated topic", errors.Join(err, validated["big"].Err), validated["big"].ErrMessage)
	if _, err := adm.CreateTopic(ctx, 17, factor, nil, "big"); err != nil {
		t.Fatal(err)
	}
	grown, err := adm.CreatePartitions(ctx, 3, "big")
	refused("partitions", errors.Join(err, grown["big"].Err), grown["big"].ErrMessage)
	grown, err = adm.ValidateCreatePartitions(ctx, 3, "big")
	refused("validated partitions", errors.Join(err, grown["big"].Err), grown["big"].ErrMessage)
}

func TestStandaloneAdmitsByCapacity(t *testing.T) {
	t.Parallel()
	adm := startTiny(t).Admin()
	wantTinyCapacity(t, adm, 1)
	var offsets kadm.Offsets
	offsets.AddOffset("big", 0, 1, -1)
	if err := adm.CommitAllOffsets(harness.Context(t), "g", offsets); err != nil { // creates 8 more partitions
		t.Errorf("an internal topic: %v", err)
	}
}

// A topic rolls its segments into the reserve, four in each partition. That stops new topics, and not its own writes.
func TestSegmentsInTheReserve(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) *harness.Broker{
		"standalone": startTiny,
		"cluster": func(t *testing.T) *harness.Broker {
			testenv.SkipSlowRace(t)
			c := harness.NewCluster(t, harness.MemDir)
			c.Capacities = map[int]meta.Capacity{0: tiny, 1: tiny, 2: tiny}
			return c.StartAll().Brokers[0]
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, ctx := start(t), harness.Context(t)
			cl := b.Client(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
			adm := kadm.NewClient(cl)
			if _, err := adm.CreateTopic(ctx, 12, -1, map[string]*string{"segment.bytes": new("100000")}, "rolls"); err != nil {
				t.Fatal(err)
			}
			for i := range int32(48) {
				if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "rolls", Partition: i % 12, Value: make([]byte, 60_000)}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			testenv.Eventually(t, "a new topic is refused", func() bool {
				validated, _ := adm.ValidateCreateTopics(ctx, 1, -1, nil, "new")
				return strings.Contains(validated["new"].ErrMessage, "beside its other segments")
			})
		})
	}
}

// Only broker 3 is small. The controller refuses what it cannot hold, and places the rest elsewhere.
func TestClusterAdmitsByCapacity(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, harness.MemDir)
	c.Capacities = map[int]meta.Capacity{2: tiny}
	adm, ctx := kadm.NewClient(c.StartAll().Client()), harness.Context(t)
	wantTinyCapacity(t, adm, 3)
	if _, err := adm.CreateTopic(ctx, 9, 2, nil, "pairs"); err != nil {
		t.Fatalf("a topic that fits on the others: %v", err)
	}
	if _, err := adm.DeleteTopic(ctx, "pairs"); err != nil {
		t.Fatal(err)
	}
	var away, back kadm.AlterPartitionAssignmentsReq
	for p := range int32(3) {
		away.Assign("moved", p, []int32{1})
		back.Assign("moved", p, []int32{1, 3})
	}
	if _, err := adm.CreateTopic(ctx, 3, 1, nil, "moved"); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "only broker 1 has the topic", func() bool {
		_, err := adm.AlterPartitionAssignments(ctx, away)
		m, listErr := adm.ListTopics(ctx, "moved")
		return err == nil && listErr == nil && len(m["moved"].Partitions) == 3 &&
			!slices.ContainsFunc(m["moved"].Partitions.Sorted(), func(p kadm.PartitionDetail) bool { return !slices.Equal(p.Replicas, []int32{1}) })
	})
	moves, err := adm.AlterPartitionAssignments(ctx, back)
	refused := 0
	moves.Each(func(r kadm.AlterPartitionAssignmentsResponse) {
		if errors.Is(r.Err, kerr.PolicyViolation) {
			refused++
		}
	})
	if err != nil || refused != 1 {
		t.Errorf("three moves to a broker with room for two: %v, %+v", err, moves)
	}
	_, err = harness.Connect(t, c.Brokers[0].Endpoint).SetReplicationFactor(ctx, 3, admin.ReassignOptions{}, "moved")
	if want := "broker 3 would have 20 replicas, but its open-file and memory limits allow 19\nnothing was moved"; err == nil ||
		!strings.Contains(err.Error(), want) {
		t.Errorf("a command's plan: %v", err)
	}
}

// New producers are refused before another producer's retry could be appended twice.
func TestProducerCapacity(t *testing.T) {
	b := harness.StartOverridden(t, override.Parts{Capacity: &meta.Capacity{MemoryBytes: 256 << 10}}, broker.Options{},
		harness.MemDir(t), "http.listeners=http://127.0.0.1:0")
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	produce := func(id batch.ProducerID, sequence batch.Sequence) wire.ProduceResponsePartition {
		var resp wire.ProduceResponse
		c.Call(9, harness.ProduceRequest("t", 0, harness.Batch(id, 0, sequence, "v")), &resp)
		return resp.Topics[0].Partitions[0]
	}
	var admitted batch.ProducerID
	for admitted < 1000 && produce(admitted, 0).ErrorCode == wire.CodeNone {
		admitted++
	}
	if admitted < 500 {
		t.Fatalf("only %d producers are admitted", admitted)
	}
	b.AwaitReason(200, "capacity_exhausted", true)
	for sequence, want := range []string{"reuse producers", "previous batch"} { // the second batch must not overtake the first
		if got := produce(admitted, batch.Sequence(sequence)); got.ErrorCode != wire.CodeNotEnoughReplicas || !strings.Contains(*got.ErrorMessage, want) {
			t.Errorf("batch %d of one more producer: %v", sequence, got.ErrorCode)
		}
	}
	if got := produce(0, 0); got.ErrorCode != wire.CodeNone || got.BaseOffset != 0 {
		t.Errorf("a retry: %+v", got)
	}
	b.WantLog("refusing new producers", "largest_holder=127.0.0.1")
	if _, text := harness.HTTPGet(t, b.HTTPAddr(), "/metrics"); harness.Sample(t, text, `streambus_capacity_used{resource="producers"}`) != fmt.Sprint(admitted) {
		t.Errorf("the metric does not count %d producers", admitted)
	}
}

// The controller tells users apart, whichever broker they ask and however they create a topic.
func TestFloodOfTopicsSparesOtherUsers(t *testing.T) {
	t.Parallel()
	testenv.SkipSlowRace(t)
	c := harness.NewCluster(t, harness.MemDir, "auto.create.topics.enable=true", "num.partitions=1", "default.replication.factor=3")
	c.Capacities = map[int]meta.Capacity{0: {Descriptors: 500}} // 323 replicas, of which 20 are the reserve
	adm, ctx := kadm.NewClient(c.StartAll().Client()), harness.Context(t)
	_, err := adm.CreateTopic(ctx, 308, 3, nil, "flood")
	harness.Must(t, err)
	autoCreate := func(conn *harness.RawConn, name string) wire.ErrorCode {
		var resp wire.MetadataResponse
		conn.Call(9, &wire.MetadataRequest{AllowAutoTopicCreation: true, Topics: []wire.MetadataRequestTopic{{Name: &name}}}, &resp)
		return resp.Topics[0].ErrorCode
	}
	for i, b := range c.Brokers {
		if code := autoCreate(harness.Dial(t, b.Endpoint), "more"); code != wire.CodePolicyViolation {
			t.Errorf("the same user on broker %d: %v", i+1, code)
		}
		if code := autoCreate(dialAsAnotherUser(t, b.Endpoint), fmt.Sprint("shop-", i)); code != wire.CodeNone {
			t.Errorf("another user on broker %d: %v", i+1, code)
		}
	}
	if grown, _ := adm.CreatePartitions(ctx, 1, "flood"); !strings.Contains(grown["flood"].ErrMessage, "reserved for other users") {
		t.Errorf("another partition: %+v", grown)
	}
	if _, err := adm.CreateTopic(ctx, 9, 2, nil, "pairs"); err != nil {
		t.Errorf("a topic that fits on the other brokers: %v", err)
	}
}

// dialAsAnotherUser connects from another address, by which anonymous clients count.
func dialAsAnotherUser(t *testing.T, endpoint string) *harness.RawConn {
	conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}).Dial("tcp", endpoint)
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		t.Skip("this system has only one loopback address")
	}
	harness.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return &harness.RawConn{Conn: conn, T: t}
}
