//go:build clients

package clients

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// situation is something that happens to a cluster while applications use it.
type situation struct {
	name string
	what string // for the compatibility page
	// roles names the clients that each library runs: a consumer, and plain, idempotent and txn producers.
	roles     string
	exclusive bool     // it affects the whole cluster, so no other situation runs meanwhile
	long      bool     // the short form leaves it out
	settings  []string // it needs a cluster of its own, with these settings
	run       func(*trial)
}

// pipelined is the size of a burst that has several batches for each partition.
const pipelined = 12

var situations = []situation{
	{
		name: "deleted-records", roles: "idempotent txn consumer",
		what: "DeleteRecords empties a topic that has running producers, and one that has committed offsets.",
		run:  func(r *trial) { removeRecords(r, r.deleteRecords) },
	},
	{
		name: "short-retention", roles: "idempotent txn consumer", long: true,
		what: "`retention.ms=100` does the same.",
		run:  func(r *trial) { removeRecords(r, r.expireRecords) },
	},
	{
		name: "recreated-topic", roles: "idempotent txn consumer",
		what: "A topic with running producers or committed offsets is deleted and created again.",
		run: func(r *trial) {
			removeRecords(r, func(topic string) {
				r.deleteTopic(topic)
				r.createTopic(topic, spread)
			})
		},
	},
	{
		name: "short-segments", roles: "consumer",
		what: "A compacted topic with `segment.ms=100` gets updates, a tombstone, and after a pause one more record.",
		run:  compactShortSegments,
	},
	{
		name: "compacted-epochs", roles: "consumer",
		what: "A compacted topic gets updates under four leaders, and the cleaner removes all that the first three wrote.",
		run:  compactSeveralEpochs,
	},
	{
		name: "expired-producer", roles: "idempotent txn", exclusive: true,
		what: "Producers stay idle until their IDs expire (`producer.id.expiration.ms`), and then send again. " +
			"The test repeats this after deleting their records.",
		run: func(r *trial) {
			r.createTopic(r.output, spread)
			r.send(pipelined)
			r.expireProducers(r.output)
			r.send(pipelined)
			r.readOutput()
			r.deleteRecords(r.output)
			r.expireProducers(r.output)
			r.send(pipelined)
		},
	},
	{
		name: "overtaken-batch", exclusive: true,
		what: "A producer's second batch reaches a new leader before its first, and the partition [may have forgotten]" +
			"(guarantees.md#order-of-batches) the producer.",
		run: overtakeFirstBatch,
	},
	{
		name: "below-min-isr", roles: "idempotent txn consumer", exclusive: true,
		what: "A stopped follower leaves partitions below `min.insync.replicas`. An operator requests a preferred leader election. " +
			"New consumers read two topics: one is healthy, and the other's restarted leader cannot advance its high watermark. " +
			"Producers' writes are refused until the test lowers `min.insync.replicas`.",
		run: fallBelowMinISR,
	},
	{
		name: "restart", roles: "idempotent txn consumer", exclusive: true, long: true,
		what: "A leader shuts down and returns, while consumers fetch and producers are idle.",
		run: func(r *trial) {
			interrupt(r, func() {
				r.cluster.stop(r.t, 3, syscall.SIGTERM)
				r.cluster.start(r.t, 3)
			})
		},
	},
	{
		name: "crash", roles: "idempotent txn", exclusive: true, long: true,
		what: "A leader that is also the transaction coordinator is killed and returns, while producers are idle.",
		run: func(r *trial) {
			interrupt(r, func() {
				r.cluster.stop(r.t, 1, syscall.SIGKILL)
				r.awaitISR()
				r.cluster.start(r.t, 1)
			})
		},
	},
	{
		name: "partial-offsets", roles: "consumer", exclusive: true, long: true,
		what: "Running consumers have committed offsets for only one of their two topics. That topic has an unclean election " +
			"that loses nothing.",
		run: electUncleanly,
	},
	{
		name: "disk-stall", roles: "plain idempotent txn", exclusive: true,
		what: "A leader's flushes take 4 s while producers write to a topic with `flush.messages=1`.",
		run: func(r *trial) {
			r.createTopic(r.output, spread, "flush.messages=1")
			r.send(pipelined)
			stalled, end := r.cluster.stall(r.t, r.cluster.nodes[3])
			r.startSending(pipelined)
			testenv.Eventually(r.t, "a flush stalls", stalled)
			time.Sleep(stallTime * 3 / 4) // no flush that waited for the first is delayed again
			end()
			r.awaitSent()
		},
	},
	{
		name: "expired-transactional-id", roles: "txn", long: true,
		what: "Producers stay idle until their transactional IDs expire (`transactional.id.expiration.ms`). " +
			"Each then attempts two transactions. Sarama is excluded, because it hangs on StreamBus and Kafka alike.",
		settings: []string{"transactional.id.expiration.ms=20000", "transaction.remove.expired.transaction.cleanup.interval.ms=500"},
		run: func(r *trial) {
			// Sarama's send does not return within stuckAfter, on either product.
			r.producers = slices.DeleteFunc(r.producers, isSarama)
			r.createTopic(r.output, spread)
			r.send(pipelined)
			testenv.Eventually(r.t, "the transactional IDs have expired", func() bool {
				known, err := r.adm.ListTransactions(r.ctx, nil, nil)
				return err == nil && len(known) == 0
			})
			r.send(1)
			r.send(1)
		},
	},
}

func isSarama(client string) bool { return strings.HasPrefix(client, "sarama") }

// removeRecords empties both topics. The producers keep running, and the consumers start from an offset that was committed before.
func removeRecords(r *trial, remove func(topic string)) {
	r.createTopic(r.input, spread)
	r.write(r.input)
	r.commit(r.offsets(r.adm.ListEndOffsets, r.input))
	r.write(r.input)
	remove(r.input)
	r.write(r.input)
	r.subscribe(r.input)

	r.createTopic(r.output, spread)
	r.send(pipelined)
	r.readOutput()
	remove(r.output)
	// The producers learn a topic's new ID first. On Kafka, a batch with that ID can overtake those that were refused for the old one.
	r.send(len(spread))
	r.send(pipelined - len(spread))
	r.awaitConsumed()
}

func compactShortSegments(r *trial) {
	r.createTopic(r.input, spread, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0.01")
	var records []*kgo.Record
	for n, key := range []string{"updated", "updated", "deleted", "updated", "deleted", "last"} {
		records = append(records, &kgo.Record{Topic: r.input, Key: []byte(key), Value: fmt.Append(nil, n)})
	}
	records[4].Value = nil
	harness.Must(r.t, r.cl.ProduceSync(r.ctx, records[:5]...).FirstErr())
	time.Sleep(300 * time.Millisecond)
	harness.Must(r.t, r.cl.ProduceSync(r.ctx, records[5]).FirstErr())
	consumeCompacted(r, 3, 5)
}

// compactSeveralEpochs leaves no record of three leader epochs. StreamBus keeps the header of each epoch's first batch.
func compactSeveralEpochs(r *trial) {
	r.createTopic(r.input, allOn(1, 2, 3), "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0.01")
	write := func(key string, n int) {
		record := &kgo.Record{Topic: r.input, Key: []byte(key), Value: fmt.Append(nil, n)}
		harness.Must(r.t, r.client(kgo.DisableIdempotentWrite()).ProduceSync(r.ctx, record).FirstErr())
	}
	for n, replicas := range []assignment{allOn(2, 3, 1), allOn(3, 1, 2), allOn(1, 2, 3)} {
		write("updated", n)
		r.moveLeaders(r.input, replicas)
	}
	write("updated", 3)
	time.Sleep(300 * time.Millisecond)
	write("last", 4)
	consumeCompacted(r, 3, 4)
}

// consumeCompacted waits until the cleaner has removed the records before first, and has the consumers read up to last.
// If the cleaner never runs, they report the records that it should have removed.
func consumeCompacted(r *trial, first int64, last int) {
	for deadline := time.Now().Add(stuckAfter); time.Now().Before(deadline); time.Sleep(200 * time.Millisecond) {
		reader := r.client(kgo.ConsumeTopics(r.input))
		left := reader.PollFetches(r.ctx).Records()
		reader.Close()
		if len(left) > 0 && left[0].Offset >= first {
			break
		}
	}
	r.subscribe(r.input)
	r.await(r.consumers, func(name string) bool { return r.reporters.hasConsumed(name, last) })
}

// overtakeFirstBatch sends what a new leader gets from a Java producer whose first batch was in flight to the old leader.
func overtakeFirstBatch(r *trial) {
	// With this expiration, StreamBus treats every ID as that of a long-running producer.
	r.configure("", "producer.id.expiration.ms", "299000")
	defer r.configure("", "producer.id.expiration.ms", "86400000")
	r.createTopic(r.output, allOn(1, 2, 3))
	r.write(r.output, kgo.DisableIdempotentWrite())
	id, _, err := r.client().ProducerID(r.ctx)
	harness.Must(r.t, err)
	r.moveLeaders(r.output, allOn(2, 1, 3))
	leader := harness.Dial(r.t, r.cluster.nodes[2].Client)
	for _, sequence := range []batch.Sequence{1, 0, 2} {
		b := batch.Builder{ProducerID: batch.ProducerID(id), BaseSequence: sequence, Sequenced: true}
		b.Add(time.Now(), nil, nil) // Kafka expires a producer by its records' timestamps.
		request := harness.ProduceRequest(r.output, 0, b.Batch())
		request.TimeoutMs = 60_000
		var response wire.ProduceResponse
		leader.Call(9, request, &response)
		r.operatorFacts = append(r.operatorFacts, fmt.Sprintf("sequence %d %v", sequence, response.Topics[0].Partitions[0].ErrorCode))
	}
}

func fallBelowMinISR(r *trial) {
	degraded, displaced := r.input+"-degraded", r.input+"-displaced"
	r.createTopic(displaced, allOn(2, 1, 3), "min.insync.replicas=3")
	r.createTopic(r.output, allOn(1, 2, 3), "min.insync.replicas=3")
	r.createTopic(degraded, allOn(2, 3))
	r.createTopic(r.input, allOn(2, 1, 3))
	r.write(degraded)
	r.send(pipelined)
	r.awaitMarkers(r.output)
	r.cluster.stop(r.t, 3, syscall.SIGTERM)
	r.awaitISR()

	// Records with acks=1 stay above the high watermark. After a restart, their leader cannot tell whether they are committed.
	r.write(degraded, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	uncommitted := r.written
	r.cluster.stop(r.t, 2, syscall.SIGTERM)
	r.cluster.start(r.t, 2)
	r.awaitISR()
	r.placeCoordinators()
	r.moveLeaders(r.input, allOn(2, 1, 3))
	leaderOnly := r.client(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	harness.Must(r.t, leaderOnly.ProduceSync(r.ctx, &kgo.Record{Topic: displaced}).FirstErr())
	r.electPreferred(displaced)
	r.subscribe(degraded, r.input)
	for range 2 { // the second write finds the consumers at the end of both topics
		r.write(r.input)
		// Sarama needs the end offsets of all its partitions, and reports errors until the ISR has recovered.
		r.await(r.consumers, func(name string) bool {
			return r.reporters.hasFailed(name) || (!isSarama(name) && r.hasReached(name, r.written))
		})
	}

	// One record cannot be reordered. Some clients retry each request on its own timer, and reorder a burst on Kafka too.
	r.startSending(1)
	r.await(r.producers, func(name string) bool {
		return r.reporters.isIdle(name) || slices.Contains(r.cluster.tap.of(name), "Produce NOT_ENOUGH_REPLICAS")
	})
	r.configure(r.output, "min.insync.replicas", "2") // a broker may start more slowly than a transaction times out
	r.awaitSent()
	r.cluster.start(r.t, 3)
	r.awaitISR()
	r.send(pipelined)
	r.await(r.consumers, func(name string) bool { return r.hasReached(name, uncommitted) && r.hasReached(name, r.written) })
}

// electUncleanly notes the consumers that lose their membership. Such a consumer restarts its partitions without an offset at
// auto.offset.reset, so by default it skips records.
func electUncleanly(r *trial) {
	quiet := r.input + "-quiet"
	r.createTopic(r.input, allOn(1, 2))
	r.createTopic(quiet, allOn(3), "min.insync.replicas=1")
	r.commit(r.offsets(r.adm.ListEndOffsets, quiet))
	r.subscribe(r.input, quiet)
	before := r.members()

	// A replica that is added to an offline partition cannot join the ISR, and no other broker has to stop for that.
	r.cluster.stop(r.t, 3, syscall.SIGTERM)
	r.elect(kadm.ElectLiveReplica, quiet, allOn(2, 3))
	r.cluster.start(r.t, 3)
	r.awaitISR()

	r.write(r.input)
	r.awaitConsumed()
	after := r.members()
	r.operatorFacts = []string{"elected"}
	for _, name := range slices.Sorted(slices.Values(r.consumers)) {
		if after[name] != before[name] {
			r.operatorFacts = append(r.operatorFacts, "new member ID of "+libraryOf(name))
		}
	}
}

// interrupt uses both topics before and after an outage. Leaders and coordinators return to their brokers in between.
func interrupt(r *trial, outage func()) {
	r.createTopic(r.output, spread)
	r.createTopic(r.input, spread)
	r.subscribe(r.input)
	use := func() {
		r.write(r.input)
		r.send(len(spread)) // the producers connect
		r.send(pipelined)
		r.awaitConsumed()
	}
	use()
	outage()
	r.awaitISR()
	r.placeCoordinators()
	r.moveLeaders(r.output, spread)
	r.moveLeaders(r.input, spread)
	use()
}
