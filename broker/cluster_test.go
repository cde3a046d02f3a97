package broker_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/server/override"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/tier/bucket"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/launch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// testCluster is a cluster of three brokers in this process.
type testCluster struct {
	t       *testing.T
	members launch.Cluster // those that bootstrap it
	brokers []*inProcess
	dirs    []string
	set     []string // the test's settings for all brokers
	sets    [][]string
	disks   []disk.FS // nil: the disk that dirs[i] is on

	bucket     bucket.Store          // replaces the configured one; may be nil
	capacities map[int]meta.Capacity // by index; replace the limits of the process
	failpoints []net.Conn            // each is given to the next start of its broker; nil: none
}

// Clusters run with the timeouts that ship. Only a test that stalls or kills a broker, and needs it to stay
// registered meanwhile, sets longSession.
const longSession = "broker.session.timeout.ms=30000"

// startCluster starts a cluster on in-memory disks.
func startCluster(t *testing.T, set ...string) *testCluster {
	t.Helper()
	return startClusterOn(t, make([]disk.FS, 3), set...)
}

// startClusterOn starts a cluster on the given disks.
func startClusterOn(t *testing.T, disks []disk.FS, set ...string) *testCluster {
	t.Helper()
	c := newCluster(t, memDir, set...)
	c.disks = disks
	return c.startAll()
}

// newCluster configures a cluster in the data directories that newDir returns, and starts nothing.
func newCluster(t *testing.T, newDir func(*testing.T) string, set ...string) *testCluster {
	t.Helper()
	c := &testCluster{t: t, members: launch.NewCluster(freeport.Find(t, 6)), set: set}
	for _, m := range c.members {
		c.configure(m, newDir(t))
	}
	return c
}

// configure adds a broker in a rack of its own, and does not start it.
func (c *testCluster) configure(m launch.Member, dir string, set ...string) {
	c.sets = append(c.sets, slices.Concat(c.members.Settings(m), []string{fmt.Sprint("broker.rack=rack-", m.ID)}, c.set, set))
	c.brokers, c.dirs = append(c.brokers, nil), append(c.dirs, dir)
	c.disks, c.failpoints = append(c.disks, nil), append(c.failpoints, nil)
}

// newMember returns the addresses of a broker that joins later.
func newMember(t *testing.T, id int) launch.Member {
	m := launch.NewCluster(freeport.Find(t, 2))[0]
	m.ID = id
	return m
}

// startAll starts the three brokers.
func (c *testCluster) startAll() *testCluster {
	c.t.Helper()
	c.t.Cleanup(func() {
		for i, b := range c.brokers {
			if b != nil && c.t.Failed() {
				c.t.Logf("end of broker %d's log:\n%s", i+1, b.logs.Tail(4000))
			}
		}
	})
	c.start(0, 1, 2)
	return c
}

// start starts the brokers with these indexes together.
func (c *testCluster) start(indexes ...int) {
	c.t.Helper()
	err := launch.Together(c.t.Context(), len(indexes), func(ctx context.Context, n int) error {
		i := indexes[n]
		o := broker.Options{FS: c.disks[i], Failpoints: c.failpoints[i]}
		parts := override.Parts{Bucket: c.bucket}
		if capacity, ok := c.capacities[i]; ok {
			parts.Capacity = &capacity
		}
		b, err := tryStart(override.With(ctx, parts), c.t, o, c.dirs[i], c.sets[i]...)
		if err != nil {
			return fmt.Errorf("start broker %d: %w", i+1, err)
		}
		c.brokers[i], c.failpoints[i] = b, nil
		return nil
	})
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *testCluster) client(opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	var seeds []string
	for _, b := range c.brokers {
		seeds = append(seeds, b.addr)
	}
	cl, err := kgo.NewClient(append([]kgo.Opt{
		// with the default, each failover would take 5 s
		kgo.WithContext(c.t.Context()), kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RequestTimeoutOverhead(testTimeout), // the default retries after 10 s, and would find its topic already created
		kgo.UnknownTopicRetries(-1),             // the default's five retries can be used up before the metadata propagates
	}, opts...)...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(cl.Close)
	return cl
}

// Three brokers bootstrap a cluster, replicate every record, and survive the loss of one broker without losing a
// record.
func TestThreeBrokers(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "leader.imbalance.check.interval.seconds=1")
	ctx := within(t, 2*testTimeout)
	cl := c.client(kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	adm := kadm.NewClient(cl)
	createReplicated(t, adm, 3, "orders")
	produce := func(from, to int) {
		t.Helper()
		var wg sync.WaitGroup
		for i := from; i < to; i++ {
			wg.Add(1)
			cl.Produce(ctx, kgo.StringRecord(fmt.Sprint(i)), func(_ *kgo.Record, err error) {
				defer wg.Done()
				if err != nil {
					t.Errorf("record %d: %v", i, err)
				}
			})
		}
		wg.Wait()
	}
	produce(0, 1000)
	testenv.Eventually(t, "each broker leads a partition", func() bool {
		leaders := map[int32]bool{}
		for _, p := range awaitFullISR(t, adm, "orders") {
			leaders[p.Leader] = true
		}
		return len(leaders) == 3
	})
	c.brokers[1].stop()
	produce(1000, 2000)
	seen := map[string]int{}
	consumer := c.client(kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for len(seen) < 2000 && ctx.Err() == nil {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { seen[string(r.Value)]++ })
	}
	for i := range 2000 {
		if n := seen[fmt.Sprint(i)]; n != 1 {
			t.Errorf("record %d was consumed %d times", i, n)
		}
	}
	c.start(1)
	awaitFullISR(t, adm, "orders")
}

// A broker that does not lead a partition returns the leader's endpoint on the client's listener (KIP-951).
func TestNotLeaderResponsesNameLeader(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	ctx := within(t, testTimeout)
	cl := c.client()
	adm := kadm.NewClient(cl)
	createReplicated(t, adm, 1, "orders")
	m, err := adm.Metadata(ctx, "orders")
	if err != nil {
		t.Fatal(err)
	}
	orders := m.Topics["orders"]
	leader, epoch := orders.Partitions[0].Leader, orders.Partitions[0].LeaderEpoch
	at := c.brokers[leader-1].Addr().(*net.TCPAddr).Port
	for id := range int32(3) {
		if id+1 == leader {
			continue
		}
		produce := kmsg.NewPtrProduceRequest()
		produce.Acks, produce.TimeoutMillis = -1, 1000
		produce.Topics = []kmsg.ProduceRequestTopic{{Topic: "orders", TopicID: orders.ID,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: oneRecord()}}}}
		resp, err := produce.RequestWith(ctx, cl.Broker(int(id+1)))
		if err != nil {
			t.Fatal(err)
		}
		p := resp.Topics[0].Partitions[0]
		if p.ErrorCode != kerr.NotLeaderForPartition.Code || p.CurrentLeader.LeaderID != leader || p.CurrentLeader.LeaderEpoch != epoch ||
			len(resp.Brokers) != 1 || resp.Brokers[0].NodeID != leader || int(resp.Brokers[0].Port) != at {
			t.Errorf("broker %d on a batch for broker %d at port %d: %+v, %+v", id+1, leader, at, p, resp.Brokers)
		}
		fetch := kmsg.NewPtrFetchRequest()
		fetch.MaxBytes, fetch.ReplicaID = 1<<20, -1
		asked := kmsg.NewFetchRequestTopicPartition()
		asked.PartitionMaxBytes = 1 << 20
		fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "orders", TopicID: orders.ID, Partitions: []kmsg.FetchRequestTopicPartition{asked}}}
		got, err := fetch.RequestWith(ctx, cl.Broker(int(id+1)))
		if err != nil {
			t.Fatal(err)
		}
		f := got.Topics[0].Partitions[0]
		if f.ErrorCode != kerr.NotLeaderForPartition.Code || f.CurrentLeader.LeaderID != leader ||
			len(got.Brokers) != 1 || int(got.Brokers[0].Port) != at {
			t.Errorf("broker %d on a fetch from broker %d at port %d: %+v, %+v", id+1, leader, at, f, got.Brokers)
		}
	}
}

// oneRecord returns a batch of one record.
func oneRecord() []byte {
	var b batch.Builder
	b.Add(time.Now(), nil, []byte("x"))
	return b.Batch()
}

// DeleteRecords on an idle partition responds only after all replicas have moved their start offsets.
func TestRecordsAreDeletedEverywhere(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	ctx := within(t, testTimeout)
	cl := c.client(kgo.DefaultProduceTopic("orders"))
	adm := kadm.NewClient(cl)
	createReplicated(t, adm, 1, "orders")
	const last = 30
	for end := range int64(last) { // immediately, while the followers' fetches are still pending
		if err := cl.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		var to kadm.Offsets
		to.AddOffset("orders", 0, end+1, -1)
		deleted, err := adm.DeleteRecords(ctx, to)
		if err != nil || deleted.Error() != nil || deleted["orders"][0].LowWatermark != end+1 {
			t.Fatalf("%+v, %v", deleted, err)
		}
	}
	m, err := adm.Metadata(ctx, "orders")
	if err != nil {
		t.Fatal(err)
	}
	c.brokers[m.Topics["orders"].Partitions[0].Leader-1].stop()
	for { // until the client finds the new leader
		starts, err := adm.ListStartOffsets(ctx, "orders")
		if ctx.Err() != nil {
			t.Fatal(err, starts.Error())
		}
		if got, ok := starts.Lookup("orders", 0); ok && err == nil && got.Err == nil {
			if got.Offset != last {
				t.Errorf("the next leader's log begins at %d", got.Offset)
			}
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
}
