package groups

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/brokertest"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/proof/victim"
	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareLag returns a group's lag in partition 0 of its only topic, or -1.
func shareLag(ctx context.Context, c *kgo.Client, group string) int64 {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	resp, err := req.RequestWith(ctx, c)
	if err != nil || len(resp.Groups) == 0 || len(resp.Groups[0].Topics) == 0 {
		return -1
	}
	return resp.Groups[0].Topics[0].Partitions[0].Lag
}

// workQueue runs franz-go's share consumer on the topic "jobs", whose values are numbers. Its workers reject every
// seventh job, release every fifth once, and accept the rest.
type workQueue struct {
	t     *testing.T
	group string

	mu        sync.Mutex
	produced  int
	clock     int         // orders polls and confirmations
	confirmed map[int]int // the clock when the broker confirmed a job's accept or reject
	seen      map[int]bool
}

func newWorkQueue(t *testing.T, c *kgo.Client, group string) *workQueue {
	t.Helper()
	adm := kadm.NewClient(c)
	for topic, settings := range map[string]map[string]*string{"jobs": nil, "dlq.jobs": {"errors.deadletterqueue.group.enable": new("true")}} {
		if _, err := adm.CreateTopic(t.Context(), 1, -1, settings, topic); err != nil {
			t.Fatal(err)
		}
	}
	q := &workQueue{t: t, group: group, confirmed: map[int]int{}, seen: map[int]bool{}}
	q.configure(c)
	return q
}

func (q *workQueue) configure(c *kgo.Client) {
	harness.ConfigureShareGroup(q.t, c, q.group, "share.auto.offset.reset=earliest", "share.delivery.count.limit=10",
		"errors.deadletterqueue.topic.name=dlq.jobs", "errors.deadletterqueue.copy.record.enable=true")
}

func (q *workQueue) produce(c *kgo.Client, n int) {
	q.t.Helper()
	var all []*kgo.Record
	for i := range n {
		all = append(all, &kgo.Record{Topic: "jobs", Value: []byte(strconv.Itoa(q.produced + i))})
	}
	if err := c.ProduceSync(harness.Context(q.t), all...).FirstErr(); err != nil {
		q.t.Fatal(err)
	}
	q.produced += n
}

func (q *workQueue) tick() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.clock++
	return q.clock
}

func (q *workQueue) finished() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.confirmed)
}

// start starts workers, and returns the function that stops them.
func (q *workQueue) start(ctx context.Context, workers int, addrs ...string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for range workers {
		var failed atomic.Bool
		c := harness.QuickClient(ctx, q.t, addrs, kgo.ShareGroup(q.group), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(100*time.Millisecond),
			kgo.ShareMaxRecords(5), kgo.ShareMaxRecordsStrict(), // so that it fetches only during a poll
			kgo.ShareAckCallback(func(_ *kgo.Client, r kgo.ShareAckResults) { failed.CompareAndSwap(false, !r.Ok()) }))
		running.Go(func() {
			defer c.Close()
			for ctx.Err() == nil {
				q.work(ctx, c, &failed)
			}
		})
	}
	stop = func() { cancel(); running.Wait() }
	q.t.Cleanup(stop)
	return stop
}

// work handles one poll, and checks S3.
func (q *workQueue) work(ctx context.Context, c *kgo.Client, failed *atomic.Bool) {
	began := q.tick()
	var records []*kgo.Record
	for len(records) == 0 && ctx.Err() == nil { // a poll that returns only errors may leave its fetch in flight
		records = c.PollFetches(ctx).Records()
	}
	var verdicts []int
	for _, r := range records {
		job, _ := strconv.Atoi(string(r.Value))
		q.mu.Lock()
		if at, ok := q.confirmed[job]; ok && at < began {
			q.t.Errorf("job %d is delivered again after its acknowledgement was confirmed", job)
		}
		q.seen[job] = true
		q.mu.Unlock()
		switch {
		case job%7 == 0:
			r.Ack(kgo.AckReject)
		case job%5 == 0 && r.DeliveryCount() == 1:
			r.Ack(kgo.AckRelease)
			continue
		default:
			r.Ack(kgo.AckAccept)
		}
		verdicts = append(verdicts, job)
	}
	if err := c.FlushAcks(ctx); failed.Swap(false) || err != nil || ctx.Err() != nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.clock++
	for _, job := range verdicts {
		q.confirmed[job] = q.clock
	}
}

// check waits until the group has no lag. Every job must then have been delivered (S4), and every seventh must have a
// dead letter (S10).
func (q *workQueue) check(addrs ...string) {
	q.t.Helper()
	ctx := harness.Context(q.t)
	c := harness.QuickClient(ctx, q.t, addrs, kgo.ConsumeTopics("dlq.jobs"))
	defer c.Close()
	testenv.Eventually(q.t, "the group has no lag", func() bool { return shareLag(ctx, c, q.group) == 0 })
	letters := map[string]bool{}
	for job := range q.produced {
		q.mu.Lock()
		seen := q.seen[job]
		q.mu.Unlock()
		if !seen {
			q.t.Fatalf("job %d was never delivered", job)
		}
		for job%7 == 0 && !letters[strconv.Itoa(job)] {
			if ctx.Err() != nil {
				q.t.Fatalf("job %d has no dead letter", job)
			}
			c.PollFetches(ctx).EachRecord(func(r *kgo.Record) { letters[string(r.Value)] = true })
		}
	}
}

var spreadCoordinators = brokertest.Set("offsets.topic.num.partitions=3")

// groupCoordinatedApart returns a group and its partition of __consumer_offsets. Its coordinator is not the leader of
// jobs-0, unless that broker has taken over all groups.
func groupCoordinatedApart(t testing.TB, c *brokertest.Cluster, adm *kadm.Client) (group string, index int) {
	t.Helper()
	for i := 0; ; i++ {
		group = fmt.Sprint("workers-", i)
		at := adm.FindGroupCoordinators(t.Context(), group)[group]
		if at.Err != nil {
			t.Fatal(at.Err)
		}
		if int(at.NodeID) != c.Leader("jobs", 0).ID() || i == 9 {
			m, err := adm.Metadata(t.Context(), "__consumer_offsets")
			if err != nil {
				t.Fatal(err)
			}
			return group, partition.ForKey(group, len(m.Topics["__consumer_offsets"].Partitions))
		}
	}
}

// A queue loses no job, and repeats no confirmed one, while its leader and its coordinator are killed and all brokers
// lose power.
func TestShareFailover(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	c := brokertest.Start(t, brokertest.Brokers(3), spreadCoordinators)
	cl := harness.QuickClient(t.Context(), t, c.Addrs())
	defer cl.Close()
	q := newWorkQueue(t, cl, "unused")
	var index int
	q.group, index = groupCoordinatedApart(t, c, kadm.NewClient(cl))
	q.configure(cl)
	wantShareLeaderHint(t, c, cl)
	stop := q.start(t.Context(), 3, c.Addrs()...)
	defer stop()
	for _, fault := range []func(){
		func() { c.KillLeader("__consumer_offsets", index) },
		func() { c.KillLeader("jobs", 0) },
		func() { c.PowerOff(); c.Restart() },
	} {
		before := q.finished()
		q.produce(cl, 200)
		testenv.Eventually(t, "the workers are busy", func() bool { return q.finished() > before })
		fault()
		q.produce(cl, 50)
		q.check(c.Addrs()...)
		c.Restart()
		harness.AwaitFullISR(t, kadm.NewClient(cl), "jobs")
		harness.AwaitFullISR(t, kadm.NewClient(cl), "dlq.jobs")
		harness.AwaitFullISR(t, kadm.NewClient(cl), "__consumer_offsets")
	}
	launch.CheckLog(t, c.Logs())
}

// Dead letters that were pending when their leader failed are written although no consumer returns.
func TestShareDeadLettersResume(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	c := brokertest.Start(t, brokertest.Brokers(3), spreadCoordinators)
	cl := harness.QuickClient(t.Context(), t, c.Addrs())
	defer cl.Close()
	q := newWorkQueue(t, cl, "workers")
	harness.ConfigureShareGroup(t, cl, q.group, "errors.deadletterqueue.topic.name=dlq.missing")
	q.produce(cl, 8)
	stop := q.start(t.Context(), 1, c.Addrs()...)
	testenv.Eventually(t, "only the dead letters are left", func() bool { return shareLag(t.Context(), cl, q.group) == 2 })
	stop()
	c.KillLeader("jobs", 0)
	q.configure(cl)
	q.check(c.Addrs()...)
}

// wantShareLeaderHint checks that a follower sends a share consumer to the leader.
func wantShareLeaderHint(t *testing.T, c *brokertest.Cluster, cl *kgo.Client) {
	topics, err := kadm.NewClient(cl).ListTopics(t.Context(), "jobs")
	if err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "a follower names the leader", func() bool { // a busy machine may move the leader
		leader := c.Leader("jobs", 0).ID()
		m := harness.RawShareMember{RawConn: harness.Dial(t, c.Broker(leader%3+1).Addr()), Group: "g", ID: "a",
			Topic: wire.UUID(topics["jobs"].ID)}
		defer m.Close()
		var resp wire.ShareFetchResponse
		m.Call(2, m.NextRequest(0), &resp)
		p := resp.Topics[0].Partitions[0]
		return p.ErrorCode == wire.CodeNotLeaderOrFollower && int(p.CurrentLeader.LeaderID) == leader && len(resp.NodeEndpoints) == 1
	})
}

// TestSharePowerCut cuts a broker's power at disk operations all over the life of a queue.
func TestSharePowerCut(t *testing.T) {
	t.Parallel()
	seed, cuts := testenv.Seed(*harness.CutSeed), testenv.Size(6, 60)
	if testing.Short() {
		cuts = 2
	}
	steps := cutQueue(t, seed, 0)
	if steps < 20 {
		t.Fatalf("only %d operations: the test covers too little", steps)
	}
	stride := max(steps/cuts, 1)
	for at := 1 + int(seed%uint64(stride)); at <= steps; at += stride {
		t.Run(fmt.Sprintf("seed=%d,step=%d", seed, at), func(t *testing.T) { cutQueue(t, seed+uint64(at), at) })
	}
}

// cutQueue cuts the power at operation at, or for 0 when the queue is empty. It returns the number of operations.
func cutQueue(t *testing.T, seed uint64, at int) (steps int) {
	const jobs = 60
	ctx, off := context.WithCancel(t.Context())
	defer off()
	d := &harness.CutDisk{Inner: disk.NewMem(), Off: off, Rng: rand.New(rand.NewPCG(seed, 1))}
	b := harness.StartWith(t, broker.Options{FS: victim.Around(d.Inner, d.Around)}, "/data", "offsets.topic.num.partitions=1")
	q := newWorkQueue(t, b.Client(), "workers")
	q.produce(b.Client(), jobs)
	d.CutAt(at) // exclude the setup
	stop := q.start(ctx, 1, b.Endpoint)
	testenv.Eventually(t, "the power is cut, or the jobs are done", func() bool { return ctx.Err() != nil || q.finished() == jobs })
	d.Cut()
	stop()
	steps = d.Steps()
	b.Stop()

	b = harness.StartWith(t, broker.Options{FS: d.Survivor()}, "/data")
	defer q.start(t.Context(), 1, b.Endpoint)()
	q.check(b.Endpoint)
	return steps
}

// The state of a share group is always flushed. If its topic is not, a power cut may take records that the group has
// finished, and the records that then get their offsets must be delivered.
func TestShareLogLosesItsTail(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Set("log.flush.interval.messages=1000000"))
	cl := harness.QuickClient(t.Context(), t, c.Addrs(), kgo.DisableIdempotentWrite())
	defer cl.Close()
	q := newWorkQueue(t, cl, "workers")
	q.produced = 1 // so that no job is rejected
	q.produce(cl, 3)
	stop := q.start(t.Context(), 1, c.Addr())
	testenv.Eventually(t, "the jobs are done", func() bool { return q.finished() == 3 })
	stop()
	c.PowerOff()
	c.Restart()
	if ends, err := kadm.NewClient(cl).ListEndOffsets(t.Context(), "jobs"); err != nil || ends["jobs"][0].Offset != 0 {
		t.Fatalf("the power cut took no records: %+v, %v", ends, err)
	}
	q.produce(cl, 3)
	defer q.start(t.Context(), 1, c.Addr())()
	testenv.Eventually(t, "the new jobs are done", func() bool { return q.finished() == 6 })
}
