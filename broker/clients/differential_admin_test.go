//go:build clients

package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
)

// operator changes a cluster through the Kafka protocol. Each method returns once all running brokers know of the change, so that
// what clients see next does not depend on how fast metadata spreads.
type operator struct {
	t       *testing.T
	ctx     context.Context
	cluster *comparedCluster
	cl      *kgo.Client
	adm     *kadm.Client
}

// assignment has the replicas of each partition. The first of each is its leader.
type assignment [][]int32

// spread gives each broker one leader. All topics of the situations have this number of partitions.
var spread = assignment{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}

// allOn gives all partitions the same replicas.
func allOn(replicas ...int32) assignment { return slices.Repeat(assignment{replicas}, len(spread)) }

func newOperator(t *testing.T, c *comparedCluster) *operator {
	ctx, cancel := context.WithTimeout(t.Context(), 2*rowLimit)
	t.Cleanup(cancel)
	o := &operator{t: t, ctx: ctx, cluster: c}
	o.cl = o.client()
	o.adm = kadm.NewClient(o.cl)
	o.adm.SetTimeoutMillis(60_000)
	return o
}

func (o *operator) client(options ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(o.cluster.seeds()...), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RequestTimeoutOverhead(time.Minute))...)
	harness.Must(o.t, err)
	o.t.Cleanup(cl.Close)
	return cl
}

// awaitBrokers waits until a condition is true on each running broker.
func (o *operator) awaitBrokers(what string, cond func(id int, b *kgo.Broker) bool) {
	o.t.Helper()
	for id, n := range o.cluster.nodes {
		testenv.Eventually(o.t, fmt.Sprintf("%s on broker %d", what, id), func() bool {
			return !n.process.Running() || cond(id, o.cl.Broker(id))
		})
	}
}

// awaitISR waits until the running brokers, and only those, are registered and in the ISRs of their partitions.
func (o *operator) awaitISR() {
	o.t.Helper()
	running := func(ids ...int32) int {
		return len(slices.DeleteFunc(ids, func(id int32) bool { return !o.cluster.nodes[int(id)].process.Running() }))
	}
	lags := func(p kmsg.MetadataResponseTopicPartition) bool {
		return len(p.ISR) != running(p.Replicas...) || p.Leader < 0
	}
	o.awaitBrokers("the running replicas are in sync", func(_ int, b *kgo.Broker) bool {
		m, err := kmsg.NewPtrMetadataRequest().RequestWith(o.ctx, b)
		return err == nil && len(m.Brokers) == running(1, 2, 3) &&
			!slices.ContainsFunc(m.Topics, func(t kmsg.MetadataResponseTopic) bool { return slices.ContainsFunc(t.Partitions, lags) })
	})
}

// hasLeaders reports whether a broker's metadata has the leaders of an assignment. An empty one matches a topic that does not exist.
func (o *operator) hasLeaders(b *kgo.Broker, topic string, want assignment) bool {
	request := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	m, err := request.RequestWith(o.ctx, b)
	return err == nil && len(m.Topics[0].Partitions) == len(want) &&
		!slices.ContainsFunc(m.Topics[0].Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader != want[p.Partition][0] })
}

// createTopic takes its settings as key=value.
func (o *operator) createTopic(name string, replicas assignment, settings ...string) {
	o.t.Helper()
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for p, ids := range replicas {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: ids})
	}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	request := kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}
	response, err := request.RequestWith(o.ctx, o.cl)
	harness.Must(o.t, err)
	harness.Must(o.t, kerr.ErrorForCode(response.Topics[0].ErrorCode))
	o.awaitBrokers(name+" exists", func(_ int, b *kgo.Broker) bool { return o.hasLeaders(b, name, replicas) })
	o.offsets(o.adm.ListEndOffsets, name)
}

func (o *operator) deleteTopic(name string) {
	o.t.Helper()
	_, err := o.adm.DeleteTopic(o.ctx, name)
	harness.Must(o.t, err)
	o.awaitBrokers(name+" is deleted", func(_ int, b *kgo.Broker) bool { return o.hasLeaders(b, name, nil) })
}

func (o *operator) moveLeaders(topic string, to assignment) {
	o.t.Helper()
	o.elect(kadm.ElectPreferredReplica, topic, to)
}

// elect reassigns a topic's replicas, and repeats an election until the first of each partition leads it.
func (o *operator) elect(how kadm.ElectLeadersHow, topic string, to assignment) {
	o.t.Helper()
	var order kadm.AlterPartitionAssignmentsReq
	var partitions kadm.TopicsSet
	for p, ids := range to {
		order.Assign(topic, int32(p), ids)
		partitions.Add(topic, int32(p))
	}
	o.awaitBrokers(topic+" has its new leaders", func(_ int, b *kgo.Broker) bool {
		if o.hasLeaders(b, topic, to) {
			return true
		}
		// Both fail while the controller changes, and are then repeated.
		_, _ = o.adm.AlterPartitionAssignments(o.ctx, order)
		_, _ = o.adm.ElectLeaders(o.ctx, how, partitions)
		return false
	})
	o.offsets(o.adm.ListStartOffsets, topic)
}

// placeCoordinators makes broker 1 the coordinator of all groups and transactions, and waits until it has loaded them.
func (o *operator) placeCoordinators() {
	o.t.Helper()
	o.awaitCoordinators() // that creates their topics
	o.moveLeaders("__consumer_offsets", spread[:1])
	o.moveLeaders("__transaction_state", spread[:1])
	o.awaitCoordinators()
}

func (o *operator) awaitCoordinators() {
	o.t.Helper()
	o.fence("operator")
	testenv.Eventually(o.t, "the group coordinator responds", func() bool {
		_, err := o.adm.FetchOffsets(o.ctx, "operator")
		return err == nil || errors.Is(err, kerr.GroupIDNotFound)
	})
	o.awaitBrokers("producer IDs are available", func(_ int, b *kgo.Broker) bool {
		response, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(o.ctx, b)
		return err == nil && response.ErrorCode == 0
	})
}

// fence starts a new epoch of a transactional ID, which aborts its open transaction.
func (o *operator) fence(id string) {
	o.t.Helper()
	request := kmsg.NewPtrInitProducerIDRequest()
	request.TransactionalID, request.TransactionTimeoutMillis = &id, 60_000
	testenv.Eventually(o.t, id+" is fenced", func() bool {
		response, err := request.RequestWith(o.ctx, o.cl)
		return err == nil && response.ErrorCode == 0
	})
}

// configure changes a setting of a topic, or of all brokers if the topic is empty.
func (o *operator) configure(topic, key, value string) {
	o.t.Helper()
	kind := kmsg.ConfigResourceTypeTopic
	if topic == "" {
		kind = kmsg.ConfigResourceTypeBroker
	}
	alter := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kind, ResourceName: topic, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}},
	}}
	altered, err := alter.RequestWith(o.ctx, o.cl)
	harness.Must(o.t, err)
	harness.Must(o.t, kerr.ErrorForCode(altered.Resources[0].ErrorCode))
	o.awaitBrokers(key+" is "+value, func(id int, b *kgo.Broker) bool {
		describe := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kind, ResourceName: cmp.Or(topic, fmt.Sprint(id)), ConfigNames: []string{key}},
		}}
		d, err := describe.RequestWith(o.ctx, b)
		return err == nil && len(d.Resources[0].Configs) == 1 && *d.Resources[0].Configs[0].Value == value
	})
}

// listOffsets is one of the methods of kadm.Client that list offsets.
type listOffsets func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error)

// offsets repeats a listing until all leaders of a topic answer it.
func (o *operator) offsets(list listOffsets, topic string) (all kadm.Offsets) {
	o.t.Helper()
	testenv.Eventually(o.t, "the leaders of "+topic+" list their offsets", func() bool {
		listed, err := list(o.ctx, topic)
		all = listed.Offsets()
		return err == nil && listed.Error() == nil
	})
	return all
}

// deleteRecords deletes all records of a topic.
func (o *operator) deleteRecords(topic string) {
	o.t.Helper()
	deleted, err := o.adm.DeleteRecords(o.ctx, o.offsets(o.adm.ListEndOffsets, topic))
	harness.Must(o.t, err)
	harness.Must(o.t, deleted.Error())
}

// expireRecords sets a short retention until a topic is empty.
func (o *operator) expireRecords(topic string) {
	o.t.Helper()
	o.configure(topic, "retention.ms", "100")
	o.awaitEnd("retention has deleted all records", o.adm.ListStartOffsets, topic)
	o.configure(topic, "retention.ms", "-1")
}

// expireProducers sets a short expiration, for all topics, until one has forgotten its producers.
func (o *operator) expireProducers(topic string) {
	o.t.Helper()
	o.configure("", "producer.id.expiration.ms", "500")
	testenv.Eventually(o.t, "the producers have expired", func() bool {
		known, err := o.adm.DescribeProducers(o.ctx, kadm.TopicsSet{topic: nil})
		return err == nil && len(known.SortedPartitions()) == len(spread) && len(known.SortedProducers()) == 0
	})
	o.configure("", "producer.id.expiration.ms", "86400000")
}

// awaitMarkers waits until a topic has no open transaction. A commit may return before its markers are written.
func (o *operator) awaitMarkers(topic string) {
	o.t.Helper()
	o.awaitEnd("the transactions have ended", o.adm.ListCommittedOffsets, topic)
}

// awaitEnd waits until the listed offsets equal the high watermarks.
func (o *operator) awaitEnd(what string, list listOffsets, topic string) {
	o.t.Helper()
	testenv.Eventually(o.t, what+" in "+topic, func() bool {
		return slices.EqualFunc(o.offsets(list, topic).Sorted(), o.offsets(o.adm.ListEndOffsets, topic).Sorted(),
			func(listed, end kadm.Offset) bool { return listed.At == end.At })
	})
}
