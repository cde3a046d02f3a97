//go:build clients

package clients

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
)

var faultsFor = flag.Duration("faults.for", 0, "how long TestDeliveryReports injects random faults after its fixed ones")

// deliveryRun is a cluster with producers whose delivery reports are compared with the logs.
type deliveryRun struct {
	*testCluster
	ctx       context.Context
	adm       *kadm.Client
	producers *reporters
	// resumed counts the records that resume has sent with each producer.
	resumed int
}

// startDeliveryRun starts the cluster and the libraries' drivers. tap may be nil.
func startDeliveryRun(t *testing.T, tap *tap, limit time.Duration, libraries ...string) *deliveryRun {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	c := startTappedCluster(t, tap, "transaction.state.log.num.partitions=3", "auto.create.topics.enable=false")
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.members.Clients()...), kgo.MetadataMinAge(50*time.Millisecond))
	harness.Must(t, err)
	t.Cleanup(cl.Close)
	d := &deliveryRun{testCluster: c, ctx: ctx, adm: kadm.NewClient(cl), producers: startReporters(t, c.members.Clients(), libraries...)}
	c.awaitFullISR(ctx, d.adm)
	return d
}

// Each burst has at least three records for each partition, so a producer has batches in flight behind its first.
const (
	deliveryPartitions = 12
	burstRecords       = 3 * deliveryPartitions
)

// maxBursts bounds the producers that wait for a fault to end. Their retries would otherwise starve the brokers of CPU time.
const maxBursts = 48

func (d *deliveryRun) createTopic(name, minISR string) {
	_, err := d.adm.CreateTopic(d.ctx, deliveryPartitions, 3, map[string]*string{"min.insync.replicas": &minISR}, name)
	harness.Must(d.t, err)
}

// restart stops some brokers for a while.
func (d *deliveryRun) restart(by syscall.Signal, downtime time.Duration, brokers ...int) {
	for _, i := range brokers {
		d.stop(i, by)
	}
	time.Sleep(downtime)
	for _, i := range brokers {
		d.start(i)
	}
}

func (d *deliveryRun) pause(broker int, length time.Duration) {
	d.procs[broker].Signal(syscall.SIGSTOP)
	time.Sleep(length)
	d.procs[broker].Signal(syscall.SIGCONT)
}

// rotateLeaders moves the leadership of all partitions several times, as fast as the cluster allows.
func (d *deliveryRun) rotateLeaders(topics []string, times int32) {
	for round := range times {
		var order kadm.AlterPartitionAssignmentsReq
		for _, topic := range topics {
			for p := range int32(deliveryPartitions) {
				order.Assign(topic, p, []int32{1 + (p+round)%3, 1 + (p+round+1)%3, 1 + (p+round+2)%3})
			}
		}
		_, err := d.adm.AlterPartitionAssignments(d.ctx, order)
		if err == nil {
			_, err = d.adm.ElectLeaders(d.ctx, kadm.ElectPreferredReplica, nil)
		}
		if err != nil {
			d.t.Logf("cannot move the leaders: %v", err)
		}
	}
}

// readCommitted returns the committed records of some topics, except those that have a key.
func readCommitted(ctx context.Context, t *testing.T, seeds []string, partitions int, topics ...string) (records []*kgo.Record) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.ConsumeTopics(topics...),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchMaxWait(100*time.Millisecond))
	harness.Must(t, err)
	defer cl.Close()
	var ends []*kgo.Record // a consumer gets them only after all earlier transactions have ended
	for _, topic := range topics {
		for p := range int32(partitions) {
			ends = append(ends, &kgo.Record{Topic: topic, Partition: p, Key: fmt.Append(nil, rand.Uint64())})
		}
	}
	harness.Must(t, cl.ProduceSync(ctx, ends...).FirstErr())
	for len(ends) > 0 {
		for _, r := range cl.PollFetches(ctx).Records() {
			if r.Key == nil {
				records = append(records, r)
			} else {
				ends = slices.DeleteFunc(ends, func(end *kgo.Record) bool { return slices.Equal(end.Key, r.Key) })
			}
		}
		harness.Must(t, ctx.Err())
	}
	return records
}

// committed returns the numbers of each producer's committed records, and checks their order in each partition.
func (d *deliveryRun) committed(topics ...string) map[string][]int {
	stored, next := map[string][]int{}, map[string]int{}
	for _, r := range readCommitted(d.ctx, d.t, d.members.Clients(), deliveryPartitions, topics...) {
		name, n := "", 0
		_, err := fmt.Sscan(string(r.Value), &name, &n)
		harness.Must(d.t, err)
		where := fmt.Sprintf("%s in partition %d", name, r.Partition)
		if n < next[where] {
			d.t.Errorf("record %d of %s is duplicated or reordered", n, where)
		}
		stored[name], next[where] = append(stored[name], n), n+1
	}
	return stored
}

// compare waits for the producers, and compares their reports with the logs.
func (d *deliveryRun) compare(topics ...string) {
	d.t.Helper()
	d.producers.await(d.ctx)
	stored, producers, records := d.committed(topics...), map[string]int{}, 0
	for name, acked := range d.producers.acked {
		producers[libraryOf(name)]++
		records += len(acked)
		if lost := slices.DeleteFunc(slices.Clone(acked), func(n int) bool { return slices.Contains(stored[name], n) }); len(lost) > 0 {
			d.t.Errorf("%s reports the records %v as delivered, but the log lacks them", name, lost)
		}
	}
	for name, numbers := range stored {
		if isTransactional(name) && len(numbers)%burstRecords != 0 {
			d.t.Errorf("a transaction of %s is split: %v", name, numbers)
		}
	}
	if len(producers) < len(d.producers.drivers) {
		d.t.Errorf("a library has delivered nothing: %v", d.producers.errs)
	}
	d.t.Logf("%d delivered records; producers: %v; %d got an error: %v", records, producers, len(d.producers.errs), d.producers.errs)
}

// TestDeliveryReports starts new producers of three libraries throughout faults and rapid leader changes. Each record that
// one reports as delivered is in the log, once and in order, and no transaction is split.
func TestDeliveryReports(t *testing.T) {
	testenv.Costly(t)
	t.Parallel()
	d := startDeliveryRun(t, new(tap), *faultsFor+2*rowLimit, "java", "librdkafka", "franz")
	topics := []string{"min-isr-3", "min-isr-2"} // the first refuses writes whenever a broker is down
	d.createTopic(topics[0], "3")
	d.createTopic(topics[1], "2")
	d.producers.send(burst{name: "first-txn", topic: topics[0], partitions: deliveryPartitions, count: burstRecords})
	d.producers.await(d.ctx)

	faulting, stop := context.WithCancel(d.ctx)
	var starting sync.WaitGroup
	defer starting.Wait()
	defer stop()
	starting.Go(func() {
		for n := 0; faulting.Err() == nil; n++ {
			name := fmt.Sprint(n, []string{"", "", "-txn"}[n%3])
			// librdkafka has five requests in flight to a broker, each for one partition, so it pipelines only with few of those.
			partitions := []int{3, 6, 4, deliveryPartitions}[n%4]
			d.producers.send(burst{name: name, topic: topics[n%5/4], partitions: partitions, count: burstRecords})
			time.Sleep(500 * time.Millisecond)
			for d.producers.busy() >= maxBursts && faulting.Err() == nil {
				time.Sleep(100 * time.Millisecond)
			}
		}
	})
	seed := testenv.Seed(0)
	rng := rand.New(rand.NewPCG(seed, 0))
	upTo := func(limit time.Duration) time.Duration { return time.Duration(rng.Int64N(int64(limit))) }
	faults := []func(broker int){
		func(i int) { d.restart(syscall.SIGTERM, 4*time.Second, i); d.pause((i+1)%3, 2*time.Second) },
		func(int) { d.rotateLeaders(topics, 12) },
		func(i int) { d.restart(syscall.SIGKILL, upTo(2*time.Second), i) },
		func(i int) { d.pause(i, upTo(5*time.Second)) },
		func(int) { d.restart(syscall.SIGKILL, 0, 0, 1, 2) },
	}
	injected := 0
	inject := func(fault func(int)) {
		fault(rng.IntN(3))
		injected++
		d.awaitFullISR(d.ctx, d.adm)
	}
	for _, fault := range faults[:3] {
		inject(fault)
	}
	for end := time.Now().Add(*faultsFor); time.Now().Before(end); time.Sleep(upTo(4 * time.Second)) {
		inject(faults[rng.IntN(len(faults))])
	}
	stop()
	starting.Wait()
	t.Logf("%d faults with seed %d", injected, seed)
	d.compare(topics...)
	skipped, unjustified := d.tap.gaps.verdict()
	t.Logf("%d producers have sent a batch ahead of its predecessor", len(skipped))
	for _, refusal := range unjustified {
		t.Errorf("OUT_OF_ORDER_SEQUENCE_NUMBER without a gap (F3 of package inflight): %s", refusal)
	}
	// A series of random faults may outlast a client's timeout, and franz-go gives up if a broker stops before its first response.
	for name, err := range d.producers.errs {
		if *faultsFor == 0 && !strings.HasPrefix(name, "franz") && !(skipped[name] && skippedABatch(name, err)) {
			t.Errorf("%s: %s", name, err)
		}
	}
}

// skippedABatch reports whether a transaction was aborted only by a race in librdkafka 2.16. Its thread for a new leader can
// send later batches before its thread for the old one has queued a refused batch again. Any broker must refuse that gap.
// The client then purges the transaction's other records, or lets them time out.
func skippedABatch(producer string, errs map[string]string) bool {
	others := maps.Clone(errs)
	delete(others, "_PURGE_QUEUE")
	delete(others, "_MSG_TIMED_OUT")
	return libraryOf(producer) == "librdkafka" && isTransactional(producer) && len(others) == 1 &&
		strings.Contains(others["OUT_OF_ORDER_SEQUENCE_NUMBER"], "skipped sequence numbers")
}

// resume sends the next burst of each library's two long-lived producers to topic t. None may get an error.
func (d *deliveryRun) resume(when string) {
	d.t.Helper()
	clear(d.producers.acked)
	for _, name := range []string{"idempotent", "txn"} {
		d.producers.send(burst{name: name, topic: "t", partitions: deliveryPartitions, first: d.resumed, count: burstRecords, keep: true})
	}
	d.resumed += burstRecords
	d.compare("t")
	if len(d.producers.errs) > 0 {
		d.t.Fatalf("%s: %v", when, d.producers.errs)
	}
}

// TestForgottenProducersContinue re-creates a topic, and its producers continue with several batches in flight. None may get an
// error or reorder its records. Kafka does not guarantee that, so the differential test cannot check it.
func TestForgottenProducersContinue(t *testing.T) {
	t.Parallel()
	c := startComparedCluster(t, streamBus, nil)
	r := &trial{operator: newOperator(t, c), output: "t", stored: map[string][]seenRecord{}, stuck: map[string]bool{}}
	// franz-go keeps a topic's old ID, with any broker.
	r.reporters = startReporters(t, c.seeds(), "java", "librdkafka", "kafkajs", "sarama")
	for library := range r.reporters.drivers {
		r.producers = append(r.producers, library+"-idempotent", library+"-txn")
	}
	r.awaitISR()
	r.placeCoordinators()
	r.createTopic(r.output, spread)
	r.send(burstRecords)
	for range 3 {
		r.readOutput()
		r.deleteTopic(r.output)
		r.createTopic(r.output, spread)
		r.send(burstRecords)
	}
	want := []string{fmt.Sprint("stored 0-", r.sent-1), fmt.Sprint("acknowledged 0-", r.sent-1)}
	for name, facts := range r.finish() {
		facts = slices.DeleteFunc(facts, func(fact string) bool { return strings.HasPrefix(fact, "Produce ") }) // The client has retried.
		if !slices.Equal(facts, want) {
			t.Errorf("%s: got %q, want %q", name, facts, want)
		}
	}
}

// TestEvictedProducersContinue has so many other producers in one partition that it evicts the idle ones. That takes five minutes.
func TestEvictedProducersContinue(t *testing.T) {
	t.Parallel()
	d := startDeliveryRun(t, nil, engine.MinProducerExpiration+2*rowLimit, "java", "librdkafka", "franz", "kafkajs", "sarama")
	d.createTopic("t", "2")
	d.resume("at first")

	// A partition admits half of these producers within five minutes, and cannot track all of them.
	const others = 70_000
	d.addProducers(0, others/2)
	time.Sleep(engine.MinProducerExpiration + 10*time.Second)
	d.addProducers(others/2, others)
	known, err := d.adm.DescribeProducers(d.ctx, kadm.TopicsSet{"t": {0: {}}})
	harness.Must(t, err)
	all := known.SortedProducers()
	if len(all) == 0 || slices.ContainsFunc(all, func(p kadm.DescribedProducer) bool { return p.ProducerID >= others }) {
		t.Fatalf("the clients were not evicted; the partition tracks %d producers", len(all))
	}
	d.resume("after their eviction")
}

// addProducers writes one record to partition 0 of topic t with each producer ID in [lo, hi).
func (d *deliveryRun) addProducers(lo, hi batch.ProducerID) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(d.members.Clients()...))
	harness.Must(d.t, err)
	defer cl.Close()
	topics, err := d.adm.ListTopics(d.ctx, "t")
	harness.Must(d.t, err)
	leader := cl.Broker(int(topics["t"].Partitions[0].Leader))
	for id := lo; id < hi; {
		topic := kmsg.ProduceRequestTopic{Topic: "t", TopicID: topics["t"].ID}
		for ; id < hi && len(topic.Partitions) < 1000; id++ {
			b := batch.Builder{Sequenced: true, ProducerID: id}
			b.Add(time.Now(), []byte("other"), nil)
			topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Records: b.Batch()})
		}
		request := kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{topic}}
		response, err := request.RequestWith(d.ctx, leader)
		harness.Must(d.t, err)
		for _, p := range response.Topics[0].Partitions {
			if p.ErrorCode != 0 {
				d.t.Fatalf("a producer below %d got error %d", id, p.ErrorCode)
			}
		}
	}
}
