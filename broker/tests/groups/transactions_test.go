package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// transact runs one transaction of n records and ends it.
func transact(t *testing.T, c *kgo.Client, topic, value string, n int, end kgo.TransactionEndTry) {
	t.Helper()
	if err := c.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	for i := range n {
		c.Produce(t.Context(), &kgo.Record{Topic: topic, Partition: int32(i % 3),
			Value: fmt.Appendf(nil, "%s %d", value, i)}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Errorf("%s: %v", value, err)
			}
		})
	}
	if err := c.Flush(harness.Context(t)); err != nil {
		t.Fatal(err)
	}
	if err := c.EndTransaction(harness.Context(t), end); err != nil {
		t.Fatal(value, err)
	}
}

// A read_committed consumer sees committed transactions completely and aborted ones never, also after a restart.
func TestTransactions(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.Start(t, dir)
	if _, err := b.Admin().CreateTopic(harness.Context(t), 3, 1, nil, "ledger"); err != nil {
		t.Fatal(err)
	}
	c := b.Client(kgo.TransactionalID("teller"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	var want, all []string
	for i := range 12 {
		end, value := kgo.TryCommit, fmt.Sprintf("kept %02d", i)
		if i%3 == 1 {
			end, value = kgo.TryAbort, fmt.Sprintf("gone %02d", i)
		}
		transact(t, c, "ledger", value, 5, end)
		for j := range 5 {
			v := fmt.Sprintf("%s %d", value, j)
			all = append(all, v)
			if end {
				want = append(want, v)
			}
		}
	}
	slices.Sort(want)
	slices.Sort(all)
	check := func(when string) {
		t.Helper()
		if got := harness.ReadAll(t, b, "ledger", kgo.ReadCommitted()); !slices.Equal(got, want) {
			t.Errorf("%s: a read_committed consumer sees %d of %d: %v", when, len(got), len(want), got)
		}
		if got := harness.ReadAll(t, b, "ledger", kgo.ReadUncommitted()); !slices.Equal(got, all) {
			t.Errorf("%s: a read_uncommitted consumer sees %d of %d", when, len(got), len(all))
		}
	}
	check("at once")

	// A second producer with the id fences the first, and its open transaction is aborted.
	if err := c.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "ledger", Value: []byte("gone 98")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	adm := b.Admin()
	described, err := adm.DescribeTransactions(harness.Context(t), "teller")
	if err != nil || described["teller"].State != "Ongoing" || len(described["teller"].Topics["ledger"]) != 1 {
		t.Errorf("described as %+v, %v", described, err)
	}
	listed, err := adm.ListTransactions(harness.Context(t), nil, []string{"Ongoing"})
	if err != nil || len(listed) != 1 || listed["teller"].ProducerID != described["teller"].ProducerID {
		t.Errorf("listed as %+v, %v", listed, err)
	}
	writers, err := adm.DescribeProducers(harness.Context(t), kadm.TopicsSet{"ledger": {0: {}}})
	if err != nil || len(writers.SortedProducers()) != 1 {
		t.Fatalf("producers are %+v, %v", writers, err)
	}
	if p := writers.SortedProducers()[0]; p.ProducerID != described["teller"].ProducerID ||
		p.CurrentTxnStartOffset < 0 || p.LastTimestamp < time.Now().Add(-time.Minute).UnixMilli() {
		t.Errorf("the producer is %+v", p)
	}
	successor := b.Client(kgo.TransactionalID("teller"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	transact(t, successor, "ledger", "kept 99", 1, kgo.TryCommit)
	err = c.ProduceSync(t.Context(), &kgo.Record{Topic: "ledger", Value: []byte("never")}).FirstErr()
	if err == nil {
		err = c.EndTransaction(harness.Context(t), kgo.TryCommit)
	}
	if !errors.Is(err, kerr.ProducerFenced) && !errors.Is(err, kerr.InvalidProducerEpoch) {
		t.Errorf("the first producer is not fenced: %v", err)
	}
	want, all = append(want, "kept 99 0"), append(all, "gone 98", "kept 99 0")
	slices.Sort(want)
	slices.Sort(all)
	check("after a fence")
	b.Stop()
	b = harness.Start(t, dir)
	check("after a restart")
}

// A group's offsets and its output commit atomically while members join and leave.
func TestExactlyOnce(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	ctx := harness.Context(t)
	if _, err := b.Admin().CreateTopics(ctx, 3, 1, nil, "in", "out"); err != nil {
		t.Fatal(err)
	}
	const n = 600
	feeder := b.Client(kgo.DefaultProduceTopic("in"))
	for i := range n {
		feeder.Produce(ctx, kgo.StringRecord(fmt.Sprintf("%04d", i)), nil)
	}
	if err := feeder.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	var copied atomic.Int64 // by transactions that are known to have committed
	work := func(id string, least int) {
		s, err := kgo.NewGroupTransactSession(
			kgo.SeedBrokers(b.Endpoint), kgo.TransactionalID(id), kgo.ConsumerGroup("copiers"), kgo.ConsumeTopics("in"),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()),
			kgo.DefaultProduceTopic("out"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.ProducerLinger(0),
		)
		if err != nil {
			t.Error(err)
			return
		}
		defer s.Close()
		for round := 0; copied.Load() < int64(least) && ctx.Err() == nil; round++ {
			poll, cancel := context.WithTimeout(ctx, time.Second) // the work may already be finished
			f := s.PollRecords(poll, 40)
			cancel()
			if err := s.Begin(); err != nil {
				t.Error(id, err)
				return
			}
			f.EachRecord(func(r *kgo.Record) { s.Produce(ctx, &kgo.Record{Value: r.Value}, nil) })
			committed, err := s.End(ctx, kgo.TransactionEndTry(round%4 != 2))
			if err != nil && ctx.Err() == nil {
				t.Error(id, err)
				return
			}
			if committed {
				copied.Add(int64(f.NumRecords()))
			}
		}
	}
	work("a", n/3) // runs alone, then leaves
	both := make(chan bool)
	for _, id := range []string{"b", "c"} {
		go func() { work(id, n); both <- true }()
	}
	<-both
	<-both
	got := harness.ReadAll(t, b, "out", kgo.ReadCommitted())
	for i := range n {
		if i >= len(got) || got[i] != fmt.Sprintf("%04d", i) {
			t.Fatalf("%d records, want each of %d once; the first that is wrong is %d", len(got), n, i)
		}
	}
	if len(got) != n {
		t.Errorf("%d records, want %d", len(got), n)
	}
}
