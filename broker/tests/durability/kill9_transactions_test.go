//go:build e2e

package durability

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestKill9Transactions repeatedly kills the broker while transactions run. A read_committed consumer sees each
// committed transaction completely and once, no aborted one, and one with an unknown outcome completely or not at all.
func TestKill9Transactions(t *testing.T) {
	t.Parallel()
	kills := testenv.Size(5, 25)
	r := harness.NewKillRun(t)
	r.Spawn()
	r.Proc.WaitReady()
	addr := r.Proc.Endpoint
	if _, err := kadm.NewClient(harness.Client(t, addr)).CreateTopic(t.Context(), killPartitions, 1, nil, killTopic); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	producers := make([]*txnProducer, 4)
	var ends outcomeCounts
	for i := range producers {
		producers[i] = &txnProducer{t: t, addr: addr, id: i, ends: &ends}
		running.Go(func() { producers[i].run(ctx) })
	}
	recovering := r.Kill(kills, func() {
		before := ends.committed.Load()
		testenv.Eventually(t, "one more transaction is committed", func() bool { return ends.committed.Load() > before })
	})
	testenv.Eventually(t, "enough is committed, and something aborted",
		func() bool { return int(ends.committed.Load()) >= kills && ends.aborted.Load() > 0 })
	stop()
	running.Wait()
	for _, w := range producers { // each producer initializes again, which aborts its open transaction
		w.takeOver()
	}
	seen := map[txnID]int{}
	for _, v := range harness.ReadAll(t, &harness.Broker{T: t, Endpoint: addr}, killTopic, kgo.ReadCommitted()) {
		var a txnID
		var j int
		if _, err := fmt.Sscanf(v, "%d %d %d", &a.producer, &a.n, &j); err != nil {
			t.Fatalf("unexpected record %.40q", v)
		}
		if j != seen[a] { // they are sorted
			t.Fatalf("transaction %d of %d: record %d where %d was due", a.n, a.producer, j, seen[a])
		}
		seen[a]++
	}
	count := map[outcome]int{}
	for _, w := range producers {
		for n, was := range w.outcomes {
			got := seen[txnID{w.id, n}]
			count[was]++
			if was == committed && got != perTransaction || was == aborted && got != 0 ||
				was == unknown && got != 0 && got != perTransaction {
				t.Errorf("transaction %d of %d was %s, and %d of its %d records are seen", n, w.id, was, got, perTransaction)
			}
			delete(seen, txnID{w.id, n})
		}
	}
	if len(seen) > 0 {
		t.Errorf("%d unexpected transactions are visible", len(seen))
	}
	if count[committed] < kills || count[aborted] == 0 {
		t.Errorf("%v: too few transactions ran", count)
	}
	t.Logf("%d kills, %d of them during recovery; transactions: %v", kills, recovering, count)
	r.Proc.Signal(os.Interrupt)
	if code := r.Proc.WaitExit(); code != 0 {
		t.Errorf("exit code %d after SIGINT:\n%s", code, r.Proc.Log)
	}
}

const perTransaction = 7

// txnID identifies a transaction.
type txnID struct{ producer, n int }

// outcomeCounts counts the transactions with a known outcome.
type outcomeCounts struct{ committed, aborted atomic.Int64 }

// txnProducer runs consecutive transactions under one transactional ID.
type txnProducer struct {
	ends     *outcomeCounts
	t        *testing.T
	addr     string
	id       int
	c        *kgo.Client
	outcomes []outcome // of each transaction
}

func (w *txnProducer) run(ctx context.Context) {
	for ctx.Err() == nil {
		if w.c == nil {
			w.c = harness.Client(w.t, w.addr, kgo.TransactionalID(fmt.Sprint("teller-", w.id)),
				kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.AlwaysRetryEOF(), kgo.UnknownTopicRetries(-1))
		}
		was := w.one(ctx, len(w.outcomes))
		w.outcomes = append(w.outcomes, was)
		switch was {
		case committed:
			w.ends.committed.Add(1)
		case aborted:
			w.ends.aborted.Add(1)
		case unknown: // after an unknown outcome, start a new producer
			w.c.Close()
			w.c = nil
		}
	}
}

func (w *txnProducer) one(ctx context.Context, n int) outcome {
	if err := w.c.BeginTransaction(); err != nil {
		return unknown
	}
	var batch []*kgo.Record
	for j := range perTransaction {
		batch = append(batch, &kgo.Record{Topic: killTopic, Partition: int32((n + j) % killPartitions),
			Value: fmt.Appendf(nil, "%d %06d %d", w.id, n, j)})
	}
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	if err := w.c.ProduceSync(bounded, batch...).FirstErr(); err != nil {
		return unknown
	}
	end := kgo.TransactionEndTry(n%5 != 3)
	if err := w.c.EndTransaction(bounded, end); err != nil {
		return unknown
	}
	if end {
		return committed
	}
	return aborted
}

// takeOver takes over the transactional ID, which aborts any open transaction.
func (w *txnProducer) takeOver() {
	c := harness.Client(w.t, w.addr, kgo.TransactionalID(fmt.Sprint("teller-", w.id)))
	if err := c.BeginTransaction(); err != nil {
		w.t.Fatal(err)
	}
	if _, _, err := c.ProducerID(harness.Context(w.t)); err != nil {
		w.t.Fatal(err)
	}
}
