package produce

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/ledger"
)

// txnProducer runs a producer's transactions. A client has one transaction at a time and cannot produce while it ends,
// so records wait in a queue. The wait counts toward their delay and latency.
//
//	shard --queue--> txnProducer: begin, produce, flush, commit or abort --> outcome of every record
//
// A record has the outcome and latency of its transaction, because read_committed consumers see it only after the
// commit.
//
//	committed   the commit was acknowledged                                acked
//	aborted     on purpose, after an error, by the broker (fencing or      aborted: read_committed must not see it
//	            timeout), or the client closed before sending the commit
//	undecided   the commit was sent and its result is unknown              unknown: all records are visible, or none
//
// The records of a transaction that was aborted unintentionally count as errors.
type txnProducer struct {
	shard    *shard
	producer *producer
	reopen   func() (*kgo.Client, error)
	records  int // per transaction
	abort    float64
	rng      *rand.Rand
	queue    chan *record
	finish   chan struct{}
	ctx      context.Context
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	once     sync.Once

	open        []*record      // records of the open transaction
	begun       time.Time      // start of the open transaction
	pending     sync.WaitGroup // records whose promise is pending
	endRequests atomic.Int64   // EndTxn requests written for this transaction
}

const (
	// maxTransactionAge ends a transaction early at a low rate, before the broker's transaction timeout would abort it.
	maxTransactionAge  = 10 * time.Second
	transactionTimeout = time.Minute
	// minQueueSize is the minimum capacity of a producer's queue.
	minQueueSize = 1024
)

// OnBrokerWrite implements kgo.HookBrokerWrite. A commit that was never written cannot have succeeded. One that was
// written twice may have succeeded the first time, whatever the second response says.
func (x *txnProducer) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == flow.EndTxnKey {
		x.endRequests.Add(1)
	}
}

func newTxnProducer(sh *shard, p *producer) *txnProducer {
	t := sh.flow.Transaction
	x := &txnProducer{
		shard: sh, producer: p, records: max(t.Records, 1), abort: t.Abort,
		rng:    rand.New(rand.NewPCG(sh.run.Plan.Seed, 0x94d049bb133111eb^uint64(p.id))),
		finish: make(chan struct{}, 1),
	}
	x.ctx, x.cancel = context.WithCancel(context.Background())
	return x
}

// start starts the goroutine, which owns the producer's client until stop.
func (x *txnProducer) start() {
	w := x.shard.concurrency
	if w > 0 { // a closed model never has more than w records in flight
		x.records = min(x.records, max(w/len(x.shard.clients), 1))
	}
	x.queue = make(chan *record, max(2*x.records, minQueueSize, w))
	x.wg.Go(x.run)
}

// hasSpace reports whether the queue accepts another record. Only the shard's goroutine enqueues.
func (x *txnProducer) hasSpace() bool { return len(x.queue) < cap(x.queue) }

// flush asks the goroutine to end the open transaction once the queue is empty.
func (x *txnProducer) flush() {
	select {
	case x.finish <- struct{}{}:
	default: // already requested
	}
}

// stop ends the goroutine and aborts any open transaction. Queued records fail.
func (x *txnProducer) stop() {
	x.once.Do(func() {
		x.cancel()
		x.wg.Wait()
	})
}

func (x *txnProducer) run() {
	timer := time.NewTimer(maxTransactionAge)
	defer timer.Stop()
	for {
		var late <-chan time.Time
		if len(x.open) > 0 {
			timer.Reset(time.Until(x.begun.Add(cmp.Or(x.shard.flow.Transaction.MaxAge, maxTransactionAge))))
			late = timer.C
		}
		select {
		case <-x.ctx.Done():
			x.end()
			x.failQueued()
			return
		case rec := <-x.queue:
			x.send(rec)
		case <-late:
			x.end()
		case <-x.finish:
			for range len(x.queue) {
				x.send(<-x.queue)
			}
			x.end()
		}
	}
}

// failQueued fails the queued records, which never left this process.
func (x *txnProducer) failQueued() {
	for {
		select {
		case rec := <-x.queue:
			rec.failed(kgo.ErrClientClosed)
		default:
			return
		}
	}
}

// send passes one record to the client and ends the transaction when it is full.
func (x *txnProducer) send(rec *record) {
	if len(x.open) == 0 {
		if err := x.begin(); err != nil {
			rec.failed(err)
			return
		}
	}
	rec.markSent(x.shard.run.Clocks.Load.Now())
	x.pending.Add(1)
	x.open = append(x.open, rec)
	x.producer.client.TryProduce(context.Background(), &rec.kafka, rec.done)
	if len(x.open) >= x.records {
		x.end()
	}
}

func (x *txnProducer) begin() error {
	x.begun = time.Now()
	x.endRequests.Store(0)
	err := x.producer.client.BeginTransaction()
	if err != nil { // the last transaction left the client in a fatal state
		x.replaceClient()
		err = x.producer.client.BeginTransaction()
	}
	if err != nil {
		return fmt.Errorf("beginning a transaction: %w", err)
	}
	return nil
}

// replaceClient replaces the client. The new client's InitProducerId ends any transaction that the old one left open.
func (x *txnProducer) replaceClient() {
	if client, err := x.reopen(); err == nil { // the same options worked before
		x.producer.client.Close()
		x.producer.client = client
	}
}

// end ends the open transaction and gives every record its outcome.
func (x *txnProducer) end() {
	if len(x.open) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(x.ctx, flow.EndTxnTimeout)
	defer cancel()
	stopped := x.ctx.Err() != nil
	if stopped { // the run is over: make one short attempt to abort
		ctx, cancel = context.WithTimeout(context.Background(), time.Second)
		defer cancel()
	}
	client := x.producer.client
	intended := !stopped && x.rng.Float64() < x.abort // an intentional abort
	commit := !stopped && !intended
	err := client.Flush(ctx)
	if err == nil {
		x.pending.Wait()
		for _, rec := range x.open {
			commit = commit && rec.err == nil
		}
		since := x.shard.run.Clocks.Load.Now()
		for _, rec := range x.open {
			rec.await(since)
		}
		err = client.EndTransaction(ctx, kgo.TransactionEndTry(commit))
		x.recordStall(since, err)
	}
	if err != nil {
		x.shard.run.CountError(fmt.Errorf("ending a transaction: %w", err))
		x.replaceClient() // closing the old client calls the remaining promises
		x.pending.Wait()
	}
	x.conclude(commit, intended, err)
	x.open = x.open[:0]
}

// recordStall records that the transaction's partitions waited for EndTxn since the given time. Nothing is produced
// meanwhile, so the loss of a coordinator would otherwise show no stall.
func (x *txnProducer) recordStall(since time.Duration, err error) {
	now, last := x.shard.run.Clocks.Load.Now(), int32(-1)
	for _, rec := range x.open {
		if rec.kafka.Partition == last {
			continue
		}
		last = rec.kafka.Partition
		if q := &x.shard.topic.Stalls[last]; err == nil {
			q.Acked(since, now)
		} else {
			q.Abandoned(since)
		}
	}
}

// conclude gives the open transaction's records their outcome. commit reports whether a commit was attempted, intended
// whether the abort was on purpose, and err is the result of ending the transaction.
func (x *txnProducer) conclude(commit, intended bool, err error) {
	aborted := !commit || err != nil && (x.endRequests.Load() == 0 || x.endRequests.Load() == 1 && flow.AbortedByBroker(err))
	undecided := err != nil && !aborted
	now := x.shard.run.Clocks.Load.Now()
	if undecided {
		x.shard.topic.Ledger.Undecided(sequenceRanges(x.open))
	}
	for _, rec := range x.open {
		switch {
		case undecided:
			rec.unknown(err)
		case !aborted && x.shard.flow.Transaction.UntilResponse:
			rec.acked(rec.offset, rec.responded)
		case !aborted:
			rec.acked(rec.offset, now)
		case rec.err != nil && isRejected(rec.err):
			rec.failed(rec.err)
		default:
			rec.aborted(intended)
		}
	}
}

// sequenceRanges returns the range of sequence numbers that a transaction covers in each stream.
func sequenceRanges(records []*record) (list []ledger.Part) {
	for _, rec := range records {
		known := false
		for i := range list {
			if list[i].Stream == rec.stream {
				list[i].Hi, known = rec.seq+1, true
			}
		}
		if !known {
			list = append(list, ledger.Part{Stream: rec.stream, Lo: rec.seq, Hi: rec.seq + 1})
		}
	}
	return list
}
