package cluster

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// scraped holds the running brokers' samples, summed by name and labels, and the number of brokers that report each.
type scraped struct {
	sum   map[string]float64
	times map[string]int
}

var sample = regexp.MustCompile(`(?m)^([a-z_]+(?:\{.*\})?) (\S+)$`)

func scrape(c *harness.Cluster, running ...int) scraped {
	c.T.Helper()
	s := scraped{map[string]float64{}, map[string]int{}}
	for _, i := range running {
		for _, path := range []string{"/metrics", "/metrics/kafka"} {
			_, text := harness.HTTPGet(c.T, c.Brokers[i].HTTPAddr(), path)
			for _, m := range sample.FindAllStringSubmatch(text, -1) {
				v, err := strconv.ParseFloat(m[2], 64)
				if err != nil {
					c.T.Fatal(m[0], err)
				}
				s.sum[m[1]] += v
				s.times[m[1]]++
			}
		}
	}
	return s
}

// wrong lists the samples that differ from those wanted.
func (s scraped) wrong(want map[string]float64) (all []string) {
	for name, v := range want {
		if got, count := s.sum[name]; got != v || !count {
			all = append(all, fmt.Sprintf("%s is %v (from %d brokers), want %v", name, got, s.times[name], v))
		}
	}
	return all
}

// awaitMetrics scrapes until the sums are right, because changes propagate asynchronously.
func awaitMetrics(c *harness.Cluster, when string, want map[string]float64, running ...int) scraped {
	c.T.Helper()
	ctx := harness.Context(c.T)
	for {
		s := scrape(c, running...)
		wrong := s.wrong(want)
		if len(wrong) == 0 {
			return s
		}
		if ctx.Err() != nil {
			c.T.Fatalf("%s:\n%s", when, strings.Join(wrong, "\n"))
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// TestClusterMetrics checks the summed metrics of three brokers, and of two after the third has stopped.
func TestClusterMetrics(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, harness.AnyHTTP)
	ctx := harness.Context(t)
	cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	adm := kadm.NewClient(cl)
	for topic, factor := range map[string]int16{"single": 1, "orders": 3} {
		if _, err := adm.CreateTopic(ctx, 3, factor, nil, topic); err != nil {
			t.Fatal(err)
		}
		var committed kadm.Offsets
		for p := range int32(3) {
			for range p + 2 {
				if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: p, Value: []byte("x")}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			committed.AddOffset(topic, p, 1, -1)
		}
		if err := adm.CommitAllOffsets(ctx, "g", committed); err != nil {
			t.Fatal(err)
		}
	}
	whole := scrape(c, 0, 1, 2).sum["kafka_controller_kafkacontroller_globalpartitioncount"]
	all := awaitMetrics(c, "with three brokers", map[string]float64{
		`kafka_brokers`:        9,
		`streambus_controller`: 1, `streambus_controller_known`: 3, `streambus_fenced`: 0,
		`streambus_brokers{state="active"}`: 3, `streambus_brokers{state="fenced"}`: 0,
		`streambus_partitions_offline`: 0, `streambus_partitions_leaderless`: 0, `streambus_partitions_catching_up`: 0,
		`streambus_partitions_led`:              whole,
		`streambus_partitions_under_replicated`: 0, `streambus_partitions_under_min_isr`: 0,
		`kafka_controller_kafkacontroller_activecontrollercount`: 1, `kafka_controller_kafkacontroller_activebrokercount`: 3,
		`kafka_controller_kafkacontroller_offlinepartitionscount`:                        0,
		`kafka_topic_partition_replicas{partition="0",topic="orders"}`:                   3,
		`kafka_topic_partition_in_sync_replica{partition="0",topic="orders"}`:            3,
		`kafka_topic_partition_replicas{partition="0",topic="single"}`:                   1,
		`streambus_produced_records_total{topic="orders"}`:                               9,
		`kafka_server_brokertopicmetrics_messagesin_total{topic="orders"}`:               9,
		`streambus_fetched_bytes_total{topic="orders"}`:                                  0,
		`kafka_consumergroup_lag{consumergroup="g",partition="0",topic="orders"}`:        1,
		`kafka_consumergroup_lag{consumergroup="g",partition="1",topic="orders"}`:        2,
		`kafka_consumergroup_lag{consumergroup="g",partition="2",topic="orders"}`:        3,
		`kafka_consumergroup_lag{consumergroup="g",partition="0",topic="single"}`:        1,
		`kafka_consumergroup_lag{consumergroup="g",partition="1",topic="single"}`:        2,
		`kafka_consumergroup_lag{consumergroup="g",partition="2",topic="single"}`:        3,
		`kafka_consumergroup_lag_sum{consumergroup="g",topic="single"}`:                  6,
		`kafka_topic_partition_under_replicated_partition{partition="0",topic="orders"}`: 0,
		`kafka_topic_partition_current_offset{partition="2",topic="orders"}`:             4,
		`kafka_controller_kafkacontroller_globaltopiccount`:                              3, // with __consumer_offsets
		`kafka_server_replicamanager_underreplicatedpartitions`:                          0,
		`kafka_server_replicamanager_offlinereplicacount`:                                0,
	}, 0, 1, 2)
	if in, out := all.sum["streambus_replication_received_bytes_total"],
		all.sum["streambus_replication_sent_bytes_total"]; in == 0 || out == 0 {
		t.Errorf("the brokers have sent %v bytes to each other, and received %v", out, in)
	}
	const times = `kafka_network_requestmetrics_totaltimems{quantile="0.5",request="Fetch%s"}`
	if all.times[fmt.Sprintf(times, "Follower")] == 0 || all.times[fmt.Sprintf(times, "Consumer")] != 0 {
		t.Error("follower fetches are counted as consumer fetches")
	}
	var move kadm.AlterPartitionAssignmentsReq // move each partition of the single-replica topic to the next broker
	moved := map[string]float64{`streambus_produced_records_total{topic="single"}`: 9, `streambus_partitions_led`: whole}
	for p := range int32(3) {
		leader := fmt.Sprintf(`kafka_topic_partition_leader{partition="%d",topic="single"}`, p)
		next := int32(all.sum[leader])%3 + 1
		move.Assign("single", p, []int32{next})
		moved[leader] = float64(next)
	}
	if r, err := adm.AlterPartitionAssignments(ctx, move); err != nil || r.Error() != nil {
		t.Fatal(r, err)
	}
	awaitMetrics(c, "after partitions have moved", moved, 0, 1, 2)
	c.Brokers[2].Stop()
	lost := awaitMetrics(c, "without the third broker", map[string]float64{
		`kafka_brokers`: 4, `streambus_controller`: 1, `streambus_fenced`: 0,
		`streambus_brokers{state="active"}`: 2, `streambus_brokers{state="fenced"}`: 1,
		// of the single-replica topic
		`streambus_partitions_leaderless`: 1, `kafka_controller_kafkacontroller_offlinepartitionscount`: 1,
		`streambus_partitions_offline`: 0, `streambus_partitions_under_min_isr`: 0,
		`streambus_partitions_led`: whole - 1, `streambus_partitions_under_replicated`: whole - 3, // all but that topic's
		`kafka_topic_partition_in_sync_replica{partition="0",topic="orders"}`:            2,
		`kafka_topic_partition_under_replicated_partition{partition="0",topic="orders"}`: 1,
		`kafka_consumergroup_lag_sum{consumergroup="g",topic="orders"}`:                  6,
	}, 0, 1)
	if n := lost.times[`kafka_consumergroup_lag_sum{consumergroup="g",topic="single"}`]; n != 0 {
		t.Error("lag is summed for a topic with an unknown high watermark")
	}
	if lost.sum["streambus_isr_shrinks_total"] == 0 {
		t.Error("no ISR has shrunk")
	}
	c.Start(2)
	back := awaitMetrics(c, "with the third broker again", map[string]float64{
		`kafka_brokers`: 9, `streambus_brokers{state="fenced"}`: 0, `streambus_partitions_leaderless`: 0,
		`streambus_partitions_under_replicated`: 0, `streambus_partitions_catching_up`: 0,
		`kafka_consumergroup_lag_sum{consumergroup="g",topic="single"}`: 6,
	}, 0, 1, 2)
	if back.sum["streambus_isr_expands_total"] == 0 {
		t.Error("no ISR has expanded")
	}
}
