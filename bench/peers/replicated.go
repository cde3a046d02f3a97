//go:build linux

package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/bench/internal/harness"
)

// replicatedLoad stands for replicatedLoads in -loads.
const replicatedLoad = "replicated"

const (
	replicas             = 3
	replicatedPartitions = 12
	replicatedWindow     = 32 << 20 / recordBytes // unacknowledged records: buffer.memory of the Java producer

	// replicatedRate is low enough for three Kafka nodes on two cores: without linger, each record causes a Produce
	// request and about five Fetch requests. A higher rate would measure the wait for a core.
	replicatedRate = 500 // records/s
)

// replicatedWarmUps is each side's number of unmeasured rounds. Three JVMs have to compile their code on the same cores,
// whereas StreamBus only has to create its commit log.
var replicatedWarmUps = map[string]int{streambus: 1, "kafka": 4, kafkaFlush: 1}

// replicatedWarmUp is printed above the results.
const replicatedWarmUp = "1 round for StreamBus and 5 for Kafka, the last of them flushing, " +
	"with replicated-rate at four times the rate for twice as long"

// replicatedSettings is printed above the results.
const replicatedSettings = "three brokers, replication factor 3, min.insync.replicas=2, 12 partitions; kgo: idempotent, " +
	"acks=all, no compression, records of 1 KiB; replicated-rate: 500 records/s, linger 0, one consumer; " +
	"replicated-bulk and -sustained: full speed, linger 5 ms, 32 MiB unacknowledged"

var replicatedLoads = []load{
	{name: "replicated-rate", rate: replicatedRate, bytes: recordBytes, rounds: 10},
	{name: "replicated-bulk"},
	{name: "replicated-sustained", sustained: true},
}

// clusters returns the sides of the replicated loads and the scenarios.
func (p *paths) clusters() []side {
	const minISR = "min.insync.replicas=2"
	// This restores the default, which harness.Kafka lowers for a single node.
	const offsets = "offsets.topic.replication.factor=3"
	ours, theirs := append(p.certs.Settings(true), minISR), append(p.kafkaTLS(true), minISR, offsets)
	return []side{
		{name: streambus, settings: "defaults, " + minISR, open: openCluster, sustained: true,
			commands: func() ([]harness.Command, error) {
				return harness.StreamBusCluster(p.streambus, replicas, ours...)
			}},
		{name: "kafka", open: openCluster, sustained: true,
			settings: "defaults, three nodes (KRaft, combined mode) with an inter-broker listener, " + minISR + " " + kafkaSettings,
			commands: func() ([]harness.Command, error) {
				return harness.KafkaCluster(p.jars, replicas, theirs...)
			}},
	}
}

// replicated warms up the clusters, and runs the replicated loads on them.
func (s *suite) replicated(ctx context.Context) error {
	for _, b := range withFlushing(s.brokers) {
		for _, l := range slices.Repeat(replicatedLoads[:2], replicatedWarmUps[b.name]) {
			l.rate, l.rounds = 4*l.rate, 2*l.rounds
			got, err := s.measure(ctx, b, l, s.bytes)
			if err != nil {
				return err
			}
			s.progress("warm-up of %s, %s: %s", b.name, l.name, got.headline())
		}
	}
	return s.rounds(ctx, replicatedLoads)
}

// onCluster runs a replicated load on a new topic. It also reports the smallest ISR at the end, because a cluster that has
// dropped a follower does less work.
func (s *suite) onCluster(ctx context.Context, b *broker, l load) (got figures, err error) {
	d := b.d.(*clusterDriver)
	if l.rate > 0 {
		got, err = b.fixedRate(ctx, replicatedPartitions, l.rate, l.bytes, l.rounds*s.round)
	} else {
		got, err = s.fullSpeed(ctx, b, d, l)
	}
	if err == nil {
		got["ISR"], err = d.smallestISR(ctx, b.topics[0])
	}
	return got, err
}

// fullSpeed produces -mib, after -burst if the load is sustained, and then syncs the file system. Each byte counts
// once, although three brokers store it.
func (s *suite) fullSpeed(ctx context.Context, b *broker, d *clusterDriver, l load) (figures, error) {
	topic, err := b.topic(ctx, replicatedPartitions)
	if err != nil {
		return nil, err
	}
	measure, burst := s.throughputOf(b, l, s.bytes)
	values, cost := harness.Values(recordBytes), s.startWriting()
	records := stretch{unmeasured: burst / recordBytes, total: (burst + s.bytes) / recordBytes}
	_, cpu, err := harness.Timed(b.nodes, func() error {
		_, err := d.produceWhile(ctx, topic, values, replicatedWindow, func(int) bool { return records.next() })
		return err
	})
	if err != nil {
		return nil, err
	}
	got, mb := figures{measure: float64(s.bytes) / 1e6 / time.Since(records.began).Seconds()}, float64(burst+s.bytes)/1e6
	return got, cost.finish(got, mb, cpu)
}

// clusterDriver is the driver for topics with three replicas.
type clusterDriver struct{ kafkaDriver }

func openCluster(addr string) driver { return &clusterDriver{kafkaDriver{addr: addr, firstOffset: 1}} }

// create returns when each partition has replicated one record, which consumers skip. Kafka's followers can take a
// second to start fetching, and no measurement may include that.
func (d *clusterDriver) create(ctx context.Context, topic string, partitions int, settings ...string) error {
	t := harness.Topic{Name: topic, Partitions: partitions, ReplicationFactor: replicas, Settings: settings}
	if err := harness.CreateTopic(d.addr, t); err != nil {
		return err
	}
	client, err := harness.NewClient(d.addr, topic, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	if err != nil {
		return err
	}
	defer client.Close()
	records := make([]*kgo.Record, partitions)
	for p := range records {
		records[p] = &kgo.Record{Topic: topic, Partition: int32(p)}
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

// smallestISR returns the size of the smallest ISR among a topic's partitions.
func (d *clusterDriver) smallestISR(ctx context.Context, topic string) (float64, error) {
	client, err := harness.NewClient(d.addr, topic)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return 0, err
	}
	var sizes []int
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			sizes = append(sizes, len(p.ISR))
		}
	}
	if len(sizes) == 0 {
		return 0, fmt.Errorf("the metadata has no partitions of topic %s", topic)
	}
	return float64(slices.Min(sizes)), nil
}
