//go:build linux

package bench

import (
	"context"
	"flag"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/internal/stats"
)

var (
	kafkaJars   = flag.String("kafka", "", "directory of Apache Kafka's jars, for BenchmarkShare_Kafka")
	shareRounds = flag.Int("share.rounds", 5, "measured rounds of BenchmarkShare_Kafka")
)

// The load of BenchmarkShare_Kafka.
const (
	sharePartitions = 4
	shareMembers    = 4
	shareBacklog    = 100_000 // records of 1 KiB at the start of a round
	shareRoundLimit = 3 * time.Second
	shareWarmups    = 3 // rounds for the JIT compiler
)

// BenchmarkShare_Kafka compares the throughput of a share group on one StreamBus broker and one Apache Kafka broker
// from -kafka, both with default durability: only StreamBus flushes acknowledgements. In alternating rounds, the
// members drain a backlog and wait for the acknowledgement of each poll. The results are medians.
func BenchmarkShare_Kafka(b *testing.B) {
	if *kafkaJars == "" {
		b.Skip("needs -kafka: run make benchmark-share")
	}
	sides := []*shareSide{startShareSide(b, harness.StreamBus(program(b))), startShareSide(b, harness.Kafka(*kafkaJars))}
	for _, s := range sides {
		s.join(b)
	}
	rates := make([][]float64, len(sides))
	for round := range shareWarmups + *shareRounds {
		for n := range sides {
			i := (round + n) % len(sides)
			if rate := sides[i].round(b); round >= shareWarmups {
				rates[i] = append(rates[i], rate)
			}
		}
	}
	b.Logf("records/s by round: StreamBus %.0f, Kafka %.0f", rates[0], rates[1])
	if stats.Median(rates[0]) == 0 || stats.Median(rates[1]) == 0 {
		b.Fatal("a broker delivered nothing")
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(stats.Median(rates[0]), "records/s")
	b.ReportMetric(stats.Median(rates[1]), "kafka-records/s")
	b.ReportMetric(stats.Median(rates[0])/stats.Median(rates[1]), "x-kafka")
}

// shareSide is a broker with a queue and its clients.
type shareSide struct {
	producer *kgo.Client
	members  []*kgo.Client
	backlog  atomic.Int64
	refused  sync.Map // members whose last acknowledgement failed
}

func startShareSide(b *testing.B, command harness.Command) *shareSide {
	broker, jobs := startDedicated(b, command), harness.Topic{Name: "jobs", Partitions: sharePartitions}
	check(b, broker.Await(b.Context(), func() error { return harness.CreateTopic(broker.Addr, jobs) }))
	s := &shareSide{}
	s.producer = newClient(b, broker.Addr, kgo.DefaultProduceTopic("jobs"), kgo.ProducerBatchMaxBytes(16<<10), // as in the Java producer
		kgo.ProducerLinger(10*time.Millisecond), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.UnknownTopicRetries(-1))
	for range shareMembers {
		s.members = append(s.members, newClient(b, broker.Addr, kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(10*time.Millisecond),
			kgo.ShareAckCallback(func(member *kgo.Client, results kgo.ShareAckResults) {
				if !results.Ok() {
					s.refused.Store(member, true)
				}
			})))
	}
	return s
}

// join produces records until every member and every partition has delivered one, because a new group starts at the
// log end.
func (s *shareSide) join(b *testing.B) {
	members, partitions := map[*kgo.Client]bool{}, map[int32]bool{}
	for deadline := time.Now().Add(time.Minute); len(members) < shareMembers || len(partitions) < sharePartitions; {
		if time.Now().After(deadline) {
			b.Fatalf("only %d members and %d partitions have delivered records", len(members), len(partitions))
		}
		s.produce(b, sharePartitions)
		for _, m := range s.members {
			ctx, cancel := context.WithTimeout(b.Context(), 20*time.Millisecond)
			m.PollFetches(ctx).EachRecord(func(r *kgo.Record) { members[m], partitions[r.Partition] = true, true })
			cancel()
			m.MarkAcks(kgo.AckAccept)
		}
	}
}

func (s *shareSide) produce(b *testing.B, n int64) {
	records, value := make([]*kgo.Record, n), make([]byte, 1<<10)
	for i := range records {
		records[i] = &kgo.Record{Value: value}
	}
	check(b, s.producer.ProduceSync(b.Context(), records...).FirstErr())
}

// round refills the backlog, and returns the rate at which the members accept it.
func (s *shareSide) round(b *testing.B) float64 {
	s.produce(b, shareBacklog-s.backlog.Swap(shareBacklog))
	ctx, done := context.WithTimeout(b.Context(), shareRoundLimit)
	defer done()
	var wg sync.WaitGroup
	began := time.Now()
	for _, m := range s.members {
		wg.Go(func() {
			for ctx.Err() == nil {
				n := m.PollFetches(ctx).NumRecords()
				m.MarkAcks(kgo.AckAccept)
				err := m.FlushAcks(b.Context())
				// A prefetched record's lock may have expired since the last round. It is then delivered again.
				if _, refused := s.refused.LoadAndDelete(m); err == nil && !refused && s.backlog.Add(-int64(n)) <= 0 {
					done()
				}
			}
		})
	}
	wg.Wait()
	return float64(shareBacklog-s.backlog.Load()) / time.Since(began).Seconds()
}
