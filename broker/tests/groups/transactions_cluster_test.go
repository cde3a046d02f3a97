//go:build e2e

package groups

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A group consumes, transforms and produces in transactions while each broker in turn is killed and restarted. Each
// record is processed once.
func TestTransactionsSurviveCoordinatorFailover(t *testing.T) {
	t.Parallel()
	c := harness.SpawnCluster(t)
	ctx := harness.Within(t, harness.Forever)
	producer := c.Client(kgo.DefaultProduceTopic("in"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	adm := kadm.NewClient(producer)
	harness.CreateReplicated(t, adm, 3, "in", "out")
	w := &worker{c: c}
	w.open(ctx)
	defer func() { w.session.Close() }()
	const each = 60
	for round := range 4 {
		for i := range each {
			if err := producer.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(round*each+i))).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		if round > 0 {
			c.Start(round - 1)
			c.Procs[round-1].WaitReady()
			for _, topic := range []string{"in", "out", "__consumer_offsets", "__transaction_state"} {
				c.AwaitFullISR(adm, topic)
			}
		}
		if round < 3 {
			c.Procs[round].Kill()
		}
		for w.done < (round+1)*each && ctx.Err() == nil {
			w.work(ctx)
		}
	}
	seen := map[string]int{}
	consumer := c.Client(kgo.ConsumeTopics("out"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for n := 0; n < 4*each && ctx.Err() == nil; {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { seen[string(r.Value)]++; n++ })
	}
	for i := range 4 * each {
		if n := seen[fmt.Sprint(i)]; n != 1 {
			t.Errorf("record %d came %d times", i, n)
		}
	}
}

const workers = "workers" // per group

// worker reads "in" and writes what it read to "out", in transactions.
type worker struct {
	c       *harness.ProcessCluster
	session *kgo.GroupTransactSession
	done    int // records whose transactions were committed
}

// open starts a new session. It ends the previous session's open transaction, and the group's offsets then show how far
// that got.
func (w *worker) open(ctx context.Context) {
	t := w.c.T
	t.Helper()
	var err error
	w.session, err = kgo.NewGroupTransactSession(
		kgo.SeedBrokers(w.c.Seeds()...), kgo.TransactionalID("worker"), kgo.DefaultProduceTopic("out"),
		kgo.ConsumeTopics("in"), kgo.ConsumerGroup(workers), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
	)
	if err != nil {
		t.Fatal(err)
	}
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		if _, _, err := w.session.Client().ProducerID(ctx); err != nil {
			t.Logf("no producer id yet: %v", err)
			continue
		}
		cl := w.c.Client() // a client with a cached coordinator would keep asking the killed one
		offsets, err := kadm.NewClient(cl).FetchOffsets(ctx, workers)
		cl.Close()
		if err == nil {
			err = offsets.Error()
		}
		if err != nil {
			t.Logf("no offsets yet: %v", err)
			continue
		}
		w.done = 0
		offsets.Each(func(o kadm.OffsetResponse) { w.done += int(max(o.At, 0)) })
		return
	}
}

// work processes the records of one poll.
func (w *worker) work(ctx context.Context) {
	t := w.c.T
	t.Helper()
	fetches := w.session.PollRecords(ctx, 20)
	if err := fetches.Err(); err != nil { // not fatal; the poll may also have records
		t.Log(err)
	}
	if err := w.session.Begin(); err != nil {
		t.Fatal(err)
	}
	n := 0
	fetches.EachRecord(func(r *kgo.Record) {
		n++
		w.session.Produce(ctx, kgo.StringRecord(string(r.Value)), func(_ *kgo.Record, err error) {
			if err != nil {
				t.Logf("a record was not written: %v", err)
			}
		})
	})
	switch committed, err := w.session.End(ctx, kgo.TryCommit); {
	case err != nil:
		// franz-go gives up if it asks the killed broker twice for the coordinator. The transaction's outcome is then
		// unknown, and franz-go's documentation requires a new session.
		t.Logf("a transaction of %d records ended with: %v", n, err)
		w.session.Close()
		w.open(ctx)
	case committed:
		w.done += n
	default:
		t.Logf("a transaction of %d records was aborted", n)
	}
}
