package broker_test

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/bucket"
	"github.com/streambus/streambus/broker/internal/freeport"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// testCluster is a cluster of three brokers in this process.
type testCluster struct {
	t       *testing.T
	brokers []*inProcess
	dirs    []string
	sets    [][]string
	disks   []disk.FS // nil: the disk that dirs[i] is on

	bucket     bucket.Store          // replaces the configured one; may be nil
	capacities map[int]meta.Capacity // by index; replace the limits of the process
	failpoints []net.Conn            // each is given to the next start of its broker; nil: none
}

// Clusters run with the timeouts that ship. Only a test whose scenario holds a broker up, and needs it to stay
// registered meanwhile, sets noFencing.
var noFencing = fmt.Sprint("broker.session.timeout.ms=", forever.Milliseconds())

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
	c := &testCluster{t: t, brokers: make([]*inProcess, 3), disks: make([]disk.FS, 3), failpoints: make([]net.Conn, 3)}
	var servers []string
	ports := freeport.Find(t, 6)
	for i := range 3 {
		servers = append(servers, fmt.Sprintf("127.0.0.1:%d", ports[3+i]))
	}
	for i := range 3 {
		c.dirs = append(c.dirs, newDir(t))
		c.sets = append(c.sets, append([]string{
			fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,BROKERS://127.0.0.1:%d", ports[i], ports[3+i]), fmt.Sprint("node.id=", i+1),
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,BROKERS:PLAINTEXT", "inter.broker.listener.name=BROKERS",
			"controller.quorum.bootstrap.servers=" + strings.Join(servers, ","),
			"default.replication.factor=3", "min.insync.replicas=2", fmt.Sprint("broker.rack=rack-", i+1),
		}, set...))
	}
	return c
}

// startAll starts the brokers together, as each waits for the others.
func (c *testCluster) startAll() *testCluster {
	t := c.t
	t.Helper()
	t.Cleanup(func() {
		for i, b := range c.brokers {
			if b == nil {
				continue
			}
			if text := b.logs.String(); t.Failed() {
				t.Logf("end of broker %d's log:\n%s", i+1, text[max(0, len(text)-4000):])
			}
		}
	})
	var wg sync.WaitGroup
	for i := range 3 {
		wg.Go(func() { c.start(i) })
	}
	wg.Wait()
	if t.Failed() {
		t.FailNow()
	}
	return c
}

func (c *testCluster) start(i int) {
	o := broker.Options{FS: c.disks[i], Failpoints: c.failpoints[i]}.WithBucket(c.bucket)
	if capacity, ok := c.capacities[i]; ok {
		o = o.WithCapacity(capacity)
	}
	c.brokers[i] = startWith(c.t, o, c.dirs[i], c.sets[i]...)
	c.failpoints[i] = nil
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
	if _, err := adm.CreateTopic(ctx, 1, 3, nil, "orders"); err != nil {
		t.Fatal(err)
	}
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
	if _, err := adm.CreateTopic(ctx, 1, 3, nil, "orders"); err != nil {
		t.Fatal(err)
	}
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
