package durability

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Clients continue while one disk is paused, and then all brokers lose power. Any two of them serve every record that was
// acknowledged or consumed, at its offset. Each broker leads one partition, so the paused disk is a leader's and a follower's.
func TestPowerCutDuringADiskPause(t *testing.T) {
	t.Parallel()
	for paused := range 3 {
		t.Run(fmt.Sprint("broker ", paused+1), func(t *testing.T) {
			t.Parallel()
			c := newPausableCluster(t).start()
			c.create("t", 1, 2, 3)
			c.awaitMarks(3)
			promised := loadDuringPause(c, paused)
			for absent := range 3 {
				wantFromPair(c, promised, (absent+1)%3, (absent+2)%3)
			}
		})
	}
}

// placedRecord is a record as a client has seen it.
type placedRecord struct {
	partition int32
	offset    int64
	value     string
}

func placed(r *kgo.Record) placedRecord { return placedRecord{r.Partition, r.Offset, string(r.Value)} }

// recordSet is a set that several goroutines add to.
type recordSet struct {
	mu  sync.Mutex
	all map[placedRecord]bool
}

func (s *recordSet) add(r *kgo.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all[placed(r)] = true
}

func (s *recordSet) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.all)
}

// loadDuringPause produces and consumes while a disk is paused, and cuts the power. It returns the records that were
// acknowledged or consumed.
func loadDuringPause(c *pausableCluster, paused int) map[placedRecord]bool {
	t := c.T
	acked, consumed := recordSet{all: map[placedRecord]bool{}}, recordSet{all: map[placedRecord]bool{}}
	producer := c.Client(kgo.DefaultProduceTopic("t"), harness.ManualPartitions, kgo.ProducerLinger(0))
	consumer := c.Client(kgo.ConsumeTopics("t"))
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var polling sync.WaitGroup
	polling.Go(func() {
		for ctx.Err() == nil {
			consumer.PollFetches(ctx).EachRecord(consumed.add)
		}
	})

	sent := 0
	send := func() {
		for partition := range int32(3) {
			producer.Produce(ctx, &kgo.Record{Partition: partition, Value: fmt.Append(nil, sent)}, func(r *kgo.Record, err error) {
				if err == nil {
					acked.add(r)
				}
			})
			sent++
		}
	}
	roundTrip := func() {
		send()
		testenv.Eventually(t, "the records are acknowledged and consumed", func() bool {
			return acked.len() == sent && consumed.len() == sent
		})
	}

	roundTrip()
	c.disks[paused].pause()
	for range 10 {
		roundTrip()
	}

	// With a second disk paused, the next records reach only one disk. A broker that commits them loses them with that disk.
	c.disks[(paused+1)%3].pause()
	send()
	letRun()
	c.cutPower()

	stop()
	polling.Wait()
	producer.Close()
	consumer.Close()
	acked.mu.Lock()
	defer acked.mu.Unlock()
	for r := range acked.all {
		consumed.all[r] = true
	}
	return consumed.all
}

// wantFromPair starts two brokers on what their disks had flushed, and checks that they accept records and have the promised ones.
func wantFromPair(c *pausableCluster, promised map[placedRecord]bool, pair ...int) {
	t := c.T
	for _, i := range pair {
		c.Disks[i] = c.disks[i].flushed()
	}
	c.Start(pair...)
	cl := c.Client(kgo.DefaultProduceTopic("t"), harness.ManualPartitions, kgo.ConsumeTopics("t"))
	ctx := harness.Context(t)
	defer context.AfterFunc(ctx, cl.Close)() // otherwise an idempotent client never abandons a record in flight

	// A last record in each partition tells the consumer where to stop.
	for partition := range int32(3) {
		harness.Must(t, cl.ProduceSync(ctx, &kgo.Record{Partition: partition, Value: []byte("last")}).FirstErr())
	}
	found := map[placedRecord]bool{}
	for ended := 0; ended < 3; {
		fetches := cl.PollFetches(ctx)
		harness.Must(t, ctx.Err())
		for r := range fetches.RecordsAll() {
			found[placed(r)] = true
			if string(r.Value) == "last" {
				ended++
			}
		}
	}
	for r := range promised {
		if !found[r] {
			t.Errorf("brokers %d and %d have lost %+v", pair[0]+1, pair[1]+1, r)
		}
	}

	cl.Close()
	for _, i := range pair {
		c.Brokers[i].Stop()
	}
}
