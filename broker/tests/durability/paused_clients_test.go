package durability

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// These tests check which requests need a paused disk, and that the others get the right answers without it.

// produce writes values to partition 0 of a topic.
func produce(t *testing.T, cl *kgo.Client, topic string, values ...string) {
	t.Helper()
	for _, v := range values {
		harness.Must(t, cl.ProduceSync(harness.Context(t), &kgo.Record{Topic: topic, Value: []byte(v)}).FirstErr())
	}
}

func wantValues(t *testing.T, cl *kgo.Client, want ...string) {
	t.Helper()
	if got := harness.ReadValues(t, cl, len(want)); !slices.Equal(got, want) {
		t.Fatalf("consumed %q, want %q", got, want)
	}
}

// wantWaiting starts requests, and checks that they succeed, but only once a paused disk resumes.
func (c *pausableCluster) wantWaiting(paused int, requests map[string]func() error) {
	results := map[string]chan error{}
	for name, request := range requests {
		result := make(chan error, 1)
		results[name] = result
		go func() { result <- request() }()
	}
	letRun()
	for name, result := range results {
		if len(result) > 0 {
			c.T.Errorf("%s does not wait for the disk", name)
		}
	}

	c.disks[paused].resume()
	for name, result := range results {
		if err := <-result; err != nil {
			c.T.Errorf("%s: %v", name, err)
		}
	}
}

// producing returns a request that writes one record.
func producing(t *testing.T, cl *kgo.Client, topic string) func() error {
	return func() error { return cl.ProduceSync(harness.Context(t), &kgo.Record{Topic: topic}).FirstErr() }
}

// Transactions, offset commits and share groups continue while the disk of their coordinator and leader is paused.
func TestCoordinatorsDuringADiskPause(t *testing.T) {
	t.Parallel()
	c := newPausableCluster(t, "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1").start()
	ctx := harness.Context(t)
	c.create("orders", 1)
	c.create("jobs", 1)
	harness.ConfigureShareGroup(t, c.Client(), "workers", "share.auto.offset.reset=earliest")
	producer, transactional := c.Client(), c.Client(kgo.TransactionalID("id"))
	consumer := c.Client(kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	worker := c.Client(kgo.ConsumeTopics("jobs"), kgo.ShareGroup("workers"))

	round := func(n int64) {
		for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			harness.Must(t, transactional.BeginTransaction())
			produce(t, transactional, "orders", fmt.Sprint(commit, n))
			harness.Must(t, transactional.EndTransaction(ctx, commit))
		}
		wantValues(t, consumer, fmt.Sprint(true, n))

		var offsets kadm.Offsets
		offsets.AddOffset("orders", 0, n, -1)
		harness.Must(t, c.admin.CommitAllOffsets(ctx, "readers", offsets))
		committed, err := c.admin.FetchOffsets(ctx, "readers")
		if got := committed["orders"][0]; err != nil || got.At != n {
			t.Fatalf("the committed offset is %+v, want %d: %v", got, n, err)
		}

		produce(t, producer, "jobs", fmt.Sprint("job ", n))
		wantValues(t, worker, fmt.Sprint("job ", n))
		worker.MarkAcks(kgo.AckAccept)
		harness.Must(t, worker.FlushAcks(ctx))
	}

	// The first round creates the internal topics, which needs the disks. Then all partitions move to broker 1.
	round(0)
	for _, topic := range []string{"__consumer_offsets", "__transaction_state"} {
		harness.AwaitFullISR(t, c.admin, topic)
		harness.Reassign(t, c.admin, topic, 1, 2, 3)
		testenv.Eventually(t, "broker 1 leads "+topic, func() bool {
			_, err := c.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}}})
			return err == nil && harness.AwaitFullISR(t, c.admin, topic)[0].Leader == 1
		})
	}
	round(1)
	c.awaitMarks(4)

	c.disks[0].pause()
	round(2)
	round(3)
	if got := harness.AwaitFullISR(t, c.admin, "orders")[0].Leader; got != 1 {
		t.Errorf("the leadership has moved to broker %d", got)
	}
	c.disks[0].resume()
}

// Some requests need the records on the leader's disk, or on all disks.
func TestRequestsThatWaitForAPausedLeader(t *testing.T) {
	t.Parallel()
	c := newPausableCluster(t).start()
	ctx := harness.Context(t)
	for _, topic := range []string{"searched", "trimmed", "local", "strict"} {
		c.create(topic, 1)
	}
	harness.Must(t, harness.AlterTopic(t, c.admin, "strict", "min.insync.replicas=3"))
	c.awaitMarks(3)
	cl, strict := c.Client(harness.ManualPartitions), c.Client()
	local := c.Client(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	harness.ProduceNumbered(t, cl, "searched", 0, 0, 5)
	harness.ProduceNumbered(t, cl, "trimmed", 0, 0, 5)
	produce(t, strict, "strict", "flushed")
	produce(t, local, "local", "flushed")

	c.disks[0].pause()
	harness.ProduceNumbered(t, cl, "searched", 0, 5, 10)
	harness.ProduceNumbered(t, cl, "trimmed", 0, 5, 10)
	if end, _ := harness.Dial(t, c.Brokers[0].Endpoint).Latest("searched"); end != 10 {
		t.Errorf("the latest offset is %d, want 10", end)
	}

	listing := func(timestamp, want int64) func() error {
		admin := kadm.NewClient(c.Client())
		return func() error {
			list := func() (kadm.ListedOffsets, error) { return admin.ListOffsetsAfterMilli(ctx, timestamp, "searched") }
			if timestamp == harness.MaxTimeOffset {
				list = func() (kadm.ListedOffsets, error) { return admin.ListMaxTimestampOffsets(ctx, "searched") }
			}
			listed, err := list()
			if got := listed["searched"][0]; err == nil && (got.Err != nil || got.Offset != want) {
				return fmt.Errorf("got %+v, want offset %d", got, want)
			}
			return err
		}
	}
	c.wantWaiting(0, map[string]func() error{
		"a search for an unflushed record": listing(harness.FirstTimestamp.UnixMilli()+7, 7),
		"a search for the newest record":   listing(harness.MaxTimeOffset, 9),
		"DeleteRecords":                    c.deleting("trimmed", 8),
		"acks=1":                           producing(t, local, "local"),
		"min.insync.replicas=3":            producing(t, strict, "strict"),
	})
}

// deleting returns a request that deletes the records below an offset.
func (c *pausableCluster) deleting(topic string, offset int64) func() error {
	admin := kadm.NewClient(c.Client())
	return func() error {
		var below kadm.Offsets
		below.AddOffset(topic, 0, offset, -1)
		deleted, err := admin.DeleteRecords(harness.Context(c.T), below)
		if got := deleted[topic][0]; err == nil && (got.Err != nil || got.LowWatermark != offset) {
			return fmt.Errorf("got %+v, want the low watermark %d", got, offset)
		}
		return err
	}
}

// The leader may delete records that a follower has not flushed yet. DeleteRecords waits for that follower, but producers do not.
func TestDeleteRecordsDuringAFollowersPause(t *testing.T) {
	t.Parallel()
	c := newPausableCluster(t).start()
	c.create("t", 1)
	c.awaitMarks(1)
	cl := c.Client()
	produce(t, cl, "t", "0")

	c.disks[1].pause()
	produce(t, cl, "t", "1", "2", "3")
	request, deleted := c.deleting("t", 4), make(chan error, 1)
	go func() { deleted <- request() }()
	harness.Dial(t, c.Brokers[0].Endpoint).AwaitOffset("t", 0, harness.EarliestOffset, 4)
	produce(t, cl, "t", "4", "5")
	wantValues(t, c.Client(kgo.ConsumeTopics("t")), "4", "5")
	c.wantWaiting(1, map[string]func() error{"DeleteRecords": func() error { return <-deleted }})
}

// The bucket gets no record that the leader has not flushed.
func TestUploadsStopAtTheFlushedEnd(t *testing.T) {
	t.Parallel()
	c := newPausableCluster(t, "remote.log.storage.system.enable=true", "remote.upload.interval.ms=20")
	store := harness.FaultyDir(t)
	c.Bucket = store
	c.start().create("t", 1)
	c.awaitMarks(1)
	cl, conn := c.Client(), harness.Dial(t, c.Brokers[0].Endpoint)
	produce(t, cl, "t", "0")
	conn.AwaitOffset("t", 0, harness.LatestTiered, 0)
	objects := func() (n int) {
		for _, call := range store.Calls(buckettest.Put, "t-") {
			if strings.HasSuffix(call.Name, ".log") {
				n++
			}
		}
		return n
	}
	before := objects()

	c.disks[0].pause()
	produce(t, cl, "t", "1", "2")
	letRun()
	if got := objects(); before == 0 || got != before {
		t.Errorf("the bucket had %d objects with records before the pause, and has %d during it", before, got)
	}
	c.disks[0].resume()
	conn.AwaitOffset("t", 0, harness.LatestTiered, 2)
}

// At replication.version=0 a commit waits for every disk.
func TestFeatureLevelOfTheCommitRule(t *testing.T) {
	t.Parallel()
	c := newPausableCluster(t).start()
	c.create("t", 1)
	c.awaitMarks(1)
	cl, admin := c.Client(), harness.Connect(t, c.Brokers[0].Endpoint)
	produce(t, cl, "t", "first")
	setLevel := func(level int16) {
		_, err := admin.SetFeatures(harness.Context(t), map[string]int16{"replication.version": level}, level == 0, false)
		harness.Must(t, err)
		c.awaitMarks(int(level))
	}

	setLevel(0)
	for paused := range 2 {
		c.disks[paused].pause()
		c.wantWaiting(paused, map[string]func() error{"acks=all": producing(t, cl, "t")})
	}

	setLevel(1)
	produce(t, cl, "t", "raised")
	c.disks[0].pause()
	produce(t, cl, "t", "paused")
}
