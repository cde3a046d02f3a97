package cluster

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// maxLatency tracks the longest wait of any producer.
type maxLatency struct{ ns atomic.Int64 }

func (w *maxLatency) note(d time.Duration) {
	for old := w.ns.Load(); int64(d) > old && !w.ns.CompareAndSwap(old, int64(d)); old = w.ns.Load() {
	}
}

func (w *maxLatency) take() time.Duration { return time.Duration(w.ns.Swap(0)) }

// Planned leader changes lose no acknowledged record, even with acks=1. The test logs the producers' longest wait.
func TestPlannedLeaderChanges(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, "auto.leader.rebalance.enable=false", "num.partitions=6")
	adm := kadm.NewClient(c.Client())
	harness.CreateReplicated(t, adm, 6, "orders")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var producers sync.WaitGroup
	sent, longest := make([]atomic.Int64, 6), maxLatency{}
	for p := range 6 {
		producers.Go(func() {
			cl := c.Client(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(),
				kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
				kgo.RetryBackoffFn(func(int) time.Duration { return 5 * time.Millisecond }), kgo.MetadataMinAge(10*time.Millisecond))
			for ctx.Err() == nil {
				begin := time.Now()
				if err := cl.ProduceSync(t.Context(),
					&kgo.Record{Topic: "orders", Partition: int32(p), Value: []byte(fmt.Sprint(sent[p].Load()))}).FirstErr(); err != nil {
					t.Errorf("partition %d, record %d: %v", p, sent[p].Load(), err)
					return
				}
				longest.note(time.Since(begin))
				sent[p].Add(1)
				if testenv.Race { // six producers at full speed would starve the brokers
					time.Sleep(20 * time.Millisecond)
				}
			}
		})
	}
	progress := func() {
		t.Helper()
		for p := range sent {
			before := sent[p].Load()
			testenv.Eventually(t, "each producer has written more", func() bool { return sent[p].Load() >= before+20 || t.Failed() })
		}
	}
	progress()
	for round := range 4 {
		var to kadm.AlterPartitionAssignmentsReq // the same replicas, with another preferred leader
		for p := range int32(6) {
			first := (p + int32(round)) % 3
			to.Assign("orders", p, []int32{first + 1, (first+1)%3 + 1, (first+2)%3 + 1})
		}
		if r, err := adm.AlterPartitionAssignments(harness.Context(t), to); err != nil || r.Error() != nil {
			t.Fatal(r, err)
		}
		testenv.Eventually(t, "led by the preferred brokers", func() bool {
			r, err := adm.ElectLeaders(harness.Context(t), kadm.ElectPreferredReplica, nil)
			if err != nil {
				return false
			}
			for _, ps := range r {
				for _, p := range ps {
					if p.Err != nil {
						return false
					}
				}
			}
			return true
		})
	}
	t.Logf("elections: producers waited at most %v", longest.take())
	// the leaders' replicas are removed and added back
	for n, to := range [][3][]int32{{{2, 3}, {3, 1}, {1, 2}}, {{1, 2, 3}, {2, 3, 1}, {3, 1, 2}},
		{{2, 3}, {3, 1}, {1, 2}}, {{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}} {
		var all kadm.AlterPartitionAssignmentsReq
		for p := range int32(6) {
			all.Assign("orders", p, to[p%3])
		}
		if r, err := adm.AlterPartitionAssignments(harness.Context(t), all); err != nil || r.Error() != nil {
			t.Fatal(r, err)
		}
		if n == 2 { // the next reassignment may overlap
			continue
		}
		testenv.Eventually(t, "the partitions have moved", func() bool {
			r, err := adm.ListPartitionReassignments(harness.Context(t),
				kadm.TopicsSet{"orders": {0: {}, 1: {}, 2: {}, 3: {}, 4: {}, 5: {}}})
			return err == nil && len(r) == 0
		})
	}
	t.Logf("reassignments away from the leaders: %v", longest.take())
	c.Brokers[1].Stop()
	progress()
	stop()
	producers.Wait()
	t.Logf("a broker stops: %v", longest.take())
	seen := make([]map[string]bool, 6)
	left := 0
	for p := range seen {
		seen[p] = map[string]bool{}
		left += int(sent[p].Load())
	}
	consumer := c.Client(kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for ctx := harness.Context(t); left > 0 && ctx.Err() == nil; {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if v := string(r.Value); !seen[r.Partition][v] {
				seen[r.Partition][v] = true
				left--
			}
		})
	}
	if left > 0 {
		t.Errorf("%d records that were acknowledged are lost", left)
		for p := range sent {
			n := sent[p].Load()
			for i := range n {
				if !seen[p][fmt.Sprint(i)] {
					t.Logf("partition %d: %d of %d", p, i, n)
				}
			}
		}
	}
}
