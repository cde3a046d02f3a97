//go:build e2e

package operations

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/broker/internal/testsupport/overdue"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/sync/errgroup"
)

const (
	eventsTopic = "events"
	// ledgerTopic has no retention, so it must have every committed transaction at the end.
	ledgerTopic = "ledger"

	sinks            = 8
	offsetsPerGroup  = 12
	serviceInstances = 300
)

// The nightly sizes are those of sinks that checkpoint every three minutes, and of a new producer every minute.
var (
	checkpointsPerDay = testenv.Size(40, 480)
	testsPerDay       = testenv.Size(200, 1000)
	producersPerDay   = testenv.Size(100, 1440)
	topicsPerDay      = testenv.Size(2, 60)
	eventsPartitions  = testenv.Size[int32](12, 500)
)

// applications are the clients of TestOrdinaryMonth. They share one user, who is no super user.
type applications struct {
	*installation
	pool      []*kgo.Client
	admin     *kadm.Client
	eventsID  kadm.TopicID
	workdays  int
	committed []string
}

func startApplications(in *installation) *applications {
	a := &applications{installation: in}
	for range testenv.Size(8, 64) {
		a.pool = append(a.pool, a.connect())
	}
	a.admin = kadm.NewClient(a.pool[0])
	events, err := a.admin.CreateTopic(harness.Context(a.t), eventsPartitions, -1, nil, eventsTopic)
	harness.Must(a.t, err)
	a.eventsID = events.ID
	_, err = a.admin.CreateTopic(harness.Context(a.t), 1, -1, map[string]*string{"retention.ms": new("-1")}, ledgerTopic)
	harness.Must(a.t, err)
	a.awaitClocks()
	return a
}

func (a *applications) connect(opts ...kgo.Opt) *kgo.Client {
	login := scram.Auth{User: "apps", Pass: password}.AsSha256Mechanism()
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(a.founders.Clients()...), kgo.SASL(login),
		kgo.MetadataMinAge(20*time.Millisecond), kgo.RequestRetries(1000),
		kgo.RetryBackoffFn(func(int) time.Duration { return 30 * time.Millisecond }))...)
	harness.Must(a.t, err)
	a.t.Cleanup(cl.Close)
	return cl
}

// each spreads n jobs over the pool, and fails the test at the first error. It repeats a job that went to a broker that is down.
func (a *applications) each(what string, n int, job func(cl *kgo.Client, i int) error) {
	a.t.Helper()
	var workers errgroup.Group
	for first, cl := range a.pool {
		workers.Go(func() (err error) {
			for i := first; i < n && err == nil; i += len(a.pool) {
				err = job(cl, i)
				for began := time.Now(); errors.Is(err, syscall.ECONNREFUSED) && time.Since(began) < harness.Timeout; {
					err = job(cl, i)
				}
			}
			return err
		})
	}
	if err := workers.Wait(); err != nil {
		a.t.Fatalf("%s: %v", what, err)
	}
}

// work runs one day's traffic.
func (a *applications) work() {
	overdue.Watch(a.t)
	a.workdays++
	a.runSinks()
	a.runTests()
	a.runProducers("a short-lived producer", producersPerDay, 1)
}

// redeploy starts all instances of a service, each of which writes to every partition.
func (a *applications) redeploy() {
	a.awaitClocks()
	a.runProducers("a redeployed producer", serviceInstances, eventsPartitions)
}

// runSinks takes a new transactional ID for each checkpoint, as Flink does. Each sink has a record for its day's first checkpoint.
func (a *applications) runSinks() {
	idOf := func(i int) string {
		return fmt.Sprintf("orders-sink-%d-%d", i%sinks, a.workdays*checkpointsPerDay+i/sinks)
	}
	a.each("a sink's checkpoint", sinks*checkpointsPerDay, func(cl *kgo.Client, i int) error {
		if i >= sinks {
			_, err := a.initProducer(cl, new(idOf(i)))
			return err
		}
		sink := a.connect(kgo.TransactionalID(idOf(i)))
		defer sink.Close()
		return a.commit(sink, idOf(i))
	})
	for i := range sinks {
		a.committed = append(a.committed, idOf(i))
	}
}

// runLargeSink adds a quarter of three brokers' state budgets. That takes two million ordinary IDs, so each of these is as large
// as a hundred.
func (a *applications) runLargeSink() {
	padding := strings.Repeat("x", 16_000)
	a.each("a large sink's checkpoint", 18_000, func(cl *kgo.Client, i int) error {
		_, err := a.initProducer(cl, new(fmt.Sprintf("clicks-sink-%d-%d-%s", a.workdays, i, padding)))
		return err
	})
}

// commit writes one transaction to the ledger.
func (a *applications) commit(cl *kgo.Client, value string) error {
	ctx, record := a.t.Context(), &kgo.Record{Topic: ledgerTopic, Value: []byte(value), Timestamp: a.now()}
	return errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, record).FirstErr(), cl.EndTransaction(ctx, kgo.TryCommit))
}

// bill uses a producer with a fixed transactional ID, which is idle in between.
func (a *applications) bill(cl *kgo.Client) {
	value := fmt.Sprint("invoice-", a.workdays)
	harness.Must(a.t, a.commit(cl, value))
	a.committed = append(a.committed, value)
}

func (a *applications) initProducer(cl *kgo.Client, transactionalID *string) (batch.ProducerID, error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = transactionalID, 60_000
	resp, err := req.RequestWith(a.t.Context(), cl)
	if err != nil {
		return 0, err
	}
	return batch.ProducerID(resp.ProducerID), kerr.ErrorForCode(resp.ErrorCode)
}

func testGroup(workday, test int) string { return fmt.Sprintf("test-%02d-%033d", workday, test) }

// runTests is a CI system, which deletes neither its groups nor its topics.
func (a *applications) runTests() {
	var offsets kadm.Offsets
	for p := range int32(offsetsPerGroup) {
		offsets.AddOffset(eventsTopic, p, 1, -1)
	}
	a.each("a test's group", testsPerDay, func(cl *kgo.Client, i int) error {
		return kadm.NewClient(cl).CommitAllOffsets(a.t.Context(), testGroup(a.workdays, i), offsets)
	})
	a.each("a test's topic", topicsPerDay, func(cl *kgo.Client, i int) error {
		_, err := kadm.NewClient(cl).CreateTopic(a.t.Context(), 1, -1, nil, fmt.Sprintf("test-%d-%d", a.workdays, i))
		return err
	})
}

// runProducers has new idempotent producers write one batch to each of some partitions. They retry after a change of
// leadership or a lost connection. NOT_ENOUGH_REPLICAS is how a broker refuses a producer, so they do not retry that.
func (a *applications) runProducers(what string, producers int, partitions int32) {
	known := a.leaders()
	a.each(what, producers, func(cl *kgo.Client, i int) error {
		id, err := a.initProducer(cl, nil)
		if err != nil {
			return err
		}
		records, first := a.batchOf(id), int32(i)%(eventsPartitions-partitions+1)
		err = a.produce(cl, first, known[first:][:partitions], records)
		for began := time.Now(); err != nil && !errors.Is(err, kerr.NotEnoughReplicas) && time.Since(began) < harness.Timeout; {
			err = a.produce(cl, first, a.leaders()[first:][:partitions], records)
		}
		return err
	})
}

// batchOf returns a producer's first batch, dated by the installation's clocks. The ID -1 is a producer without idempotence.
func (a *applications) batchOf(id batch.ProducerID) batch.Batch {
	const baseTimestampAt = 27
	b, now := harness.Batch(id, batch.ProducerEpoch(min(id, 0)), batch.Sequence(min(id, 0)), "event"), a.now().UnixMilli()
	binary.BigEndian.PutUint64(b[baseTimestampAt:], uint64(now))
	b.SetMaxTimestamp(now)
	return b
}

// leaders returns the leader of each partition of eventsTopic, or -1.
func (a *applications) leaders() []int32 {
	leaders := slices.Repeat([]int32{-1}, int(eventsPartitions))
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(eventsTopic)}}
	if resp, err := req.RequestWith(a.t.Context(), a.pool[0]); err == nil {
		for _, p := range resp.Topics[0].Partitions {
			leaders[p.Partition] = p.Leader
		}
	}
	return leaders
}

// produce sends a batch to consecutive partitions of eventsTopic, whose leaders it is given, with the client's acks and no retry.
func (a *applications) produce(cl *kgo.Client, first int32, leaders []int32, records batch.Batch) error {
	byLeader := map[int32][]kmsg.ProduceRequestTopicPartition{}
	for p, leader := range leaders {
		byLeader[leader] = append(byLeader[leader], kmsg.ProduceRequestTopicPartition{Partition: first + int32(p), Records: records})
	}
	for leader, partitions := range byLeader {
		req := kmsg.NewPtrProduceRequest()
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: eventsTopic, TopicID: a.eventsID, Partitions: partitions}}
		resp, err := req.RequestWith(a.t.Context(), cl.Broker(int(leader)))
		if err != nil {
			return err
		}
		for _, p := range resp.Topics[0].Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return fmt.Errorf("partition %d on broker %d: %w", p.Partition, leader, err)
			}
		}
	}
	return nil
}

// awaitClocks waits until every partition commits a record of the current date. After a step of the clocks, a broker keeps the
// majority's old time until its next probe.
func (a *applications) awaitClocks() {
	a.t.Helper()
	a.await("all partitions accept records", func() error { return a.produce(a.pool[0], 0, a.leaders(), a.batchOf(-1)) })
}

// unreplicatedSender connects to the leader of partition 0. send writes more batches with acks=1 than the followers have fetches
// in flight.
func (a *applications) unreplicatedSender(leader int32) (send func() (accepted bool)) {
	cl := a.connect(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	write := func() bool { return a.produce(cl, 0, []int32{leader}, a.batchOf(-1)) == nil }
	write()
	return func() (accepted bool) {
		defer cl.Close()
		for range 16 {
			if !write() {
				break
			}
			accepted = true
		}
		return accepted
	}
}

// describeTopics asks for the settings of all topics in one request, as kafka-topics.sh --describe does. The nightly form also runs
// that tool.
func (a *applications) describeTopics() {
	ctx, want := harness.Context(a.t), 2+a.workdays*topicsPerDay
	topics, err := a.admin.ListTopics(ctx)
	harness.Must(a.t, err)
	configs, err := a.admin.DescribeTopicConfigs(ctx, topics.Names()...)
	configs = slices.DeleteFunc(configs, func(c kadm.ResourceConfig) bool { return c.Err != nil })
	if err != nil || len(configs) != want {
		a.t.Errorf("described %d of %d topics: %v", len(configs), want, err)
	}
	if !testenv.Nightly() {
		return
	}
	a.t.Run("kafka-topics.sh", func(t *testing.T) {
		jars, properties := filepath.Join(testenv.Root(), "bin", "clients", "kafka-4"), filepath.Join(a.dir, "apps.properties")
		if _, err := os.Stat(jars); err != nil {
			t.Skip("Kafka's jars are missing; run .ci/install clients")
		}
		harness.Must(t, os.WriteFile(properties, []byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n"+
			`sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="apps" password="`+password+`";`), 0o600))
		out, err := exec.CommandContext(ctx, "java", child.Java(jars, child.QuickJVM, "org.apache.kafka.tools.TopicCommand", "--describe",
			"--exclude-internal", "--bootstrap-server", a.machines[0].Client, "--command-config", properties)...).CombinedOutput()
		if got := strings.Count(string(out), "PartitionCount"); err != nil || got != want {
			t.Errorf("described %d of %d topics: %v\n%.2000s", got, want, err, out)
		}
	})
}

// verify checks that nothing is lost, and that the brokers have really seen a month pass.
func (a *applications) verify() {
	got := harness.ReadValues(a.t, a.connect(kgo.ConsumeTopics(ledgerTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted())), len(a.committed))
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(a.committed))) {
		a.t.Errorf("the ledger has %q, want %q", got, a.committed)
	}
	for workday, want := range map[int]int{1: 0, a.workdays - 1: offsetsPerGroup} {
		a.await("only old offsets have expired", func() error {
			offsets, err := a.admin.FetchOffsets(a.t.Context(), testGroup(workday, 0))
			if len(offsets[eventsTopic]) != want {
				return fmt.Errorf("a group of workday %d has %d offsets, want %d", workday, len(offsets[eventsTopic]), want)
			}
			return err
		})
	}
}
