package consume

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
)

// A member of a processing flow consumes records, produces new ones, and commits both in one transaction, like Kafka
// Streams:
//
//	poll --> process and produce --> interval over, or enough records? --> flush, commit offsets, end --> allow rebalance
//	  ^                                                                                            |
//	  +---- aborted: resume from the group's last commit ------------------------------------------+
//
// An output record keeps the stamp of its input. Its consumers therefore measure from the input's intended time, and
// the ledger can check that each record was processed exactly once (ledger.Topic.Follow).

// processor is the transactional state of such a member. Except for its client hook, only the member's goroutine uses
// it.
type processor struct {
	member      *member
	session     *kgo.GroupTransactSession
	endRequests atomic.Int64 // EndTxn requests written for this transaction
	rng         *rand.Rand

	begun      time.Time             // start of the open transaction; zero if there is none
	records    int                   // records in the open transaction
	next       map[int32]int64       // next offset by partition
	broken     bool                  // the transaction failed to begin
	incomplete bool                  // some polled records were skipped, and a commit would include their offsets
	writing    sync.WaitGroup        // records whose promise is pending
	produceErr atomic.Pointer[error] // the first produce error
}

// processTimeout is the transaction timeout, with the default of Kafka Streams. A member that takes over from a dead
// one must wait that long.
const processTimeout = 10 * time.Second

// rebalanceBlockTimeout is how long ending a transaction may block a rebalance.
const rebalanceBlockTimeout = time.Second

// OnBrokerWrite implements kgo.HookBrokerWrite. It counts EndTxn requests, like txnProducer.
func (x *processor) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == flow.EndTxnKey {
		x.endRequests.Add(1)
	}
}

// openProcessor opens the member's transactional session.
func (m *member) openProcessor() error {
	f := m.flow
	seed := f.run.Plan.Seed ^ uint64(m.number+1)<<40
	x := &processor{member: m, next: map[int32]int64{}, rng: rand.New(rand.NewPCG(seed, 0x94d049bb133111eb))}
	m.processor = x
	return x.open()
}

// open opens a new session.
func (x *processor) open() error {
	m, f := x.member, x.member.flow
	batch := min(cmp.Or(f.process.out.Settings.MessageLimit(), plan.DefaultMessageBytes), plan.MaxValueBytes)
	session, err := kgo.NewGroupTransactSession(append(m.clientOpts(), kgo.ProducerBatchMaxBytes(int32(max(batch, plan.BatchOverhead))),
		kgo.TransactionalID(fmt.Sprintf("loadscript-%016x-%s-%d", f.run.RunID, f.plan.Group, m.number)),
		kgo.TransactionTimeout(processTimeout), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.WithHooks(x))...)
	if err != nil {
		return err
	}
	x.session, m.client = session, session.Client()
	return nil
}

// limit returns how many more records the open transaction may take, or 0 for no limit.
func (x *processor) limit() int {
	most := x.member.pollLimit()
	if t := x.member.flow.plan.Process.Transaction; t != nil {
		if rest := max(t.Records-x.records, 1); most == 0 || rest < most {
			return rest
		}
	}
	return most
}

// run is the member's main loop.
func (x *processor) run(ctx context.Context) {
	m, f := x.member, x.member.flow
	// InitProducerId aborts any transaction that a predecessor left open. Until then the group's offsets are unstable
	// and cannot be fetched.
	if _, _, err := m.client.ProducerID(ctx); err != nil {
		f.noteError(-1, err)
	}
	var owed time.Duration
	for ctx.Err() == nil {
		wait, cancel := ctx, context.CancelFunc(func() {})
		if !x.begun.IsZero() {
			wait, cancel = context.WithDeadline(ctx, x.begun.Add(f.plan.Commit.Every))
		}
		fetches := x.session.PollRecords(wait, x.limit())
		late := wait.Err() != nil
		cancel()
		if fetches.IsClientClosed() {
			return
		}
		recreated := !late && f.noteErrors(fetches)
		kclient.BackOff(m.client, fetches)
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if len(p.Records) == 0 || p.Partition >= f.topic.Partitions {
				return
			}
			if ctx.Err() != nil {
				x.incomplete = true
				return
			}
			f.reader.Resumed(m.number, p.Partition, p.Records[0].Offset+m.base)
			for _, r := range p.Records {
				if _, err := m.pause(ctx, r, &owed); err != nil {
					x.incomplete = true
					return
				}
				x.process(r)
			}
		})
		switch t := f.plan.Process.Transaction; {
		case recreated:
			x.reopen(ctx)
			m.base += ledger.IncarnationStride
			f.topic.RaiseBase(m.base)
		case ctx.Err() != nil || !x.begun.IsZero() && (time.Since(x.begun) >= f.plan.Commit.Every || t != nil && x.records >= t.Records):
			x.end(ctx)
		}
		if x.begun.IsZero() {
			x.session.AllowRebalance()
		}
	}
	x.end(ctx)
}

// process processes one record. It skips transaction markers and records from other producers.
func (x *processor) process(r *kgo.Record) {
	m, f := x.member, x.member.flow
	if x.begun.IsZero() {
		x.begin()
	}
	x.next[r.Partition] = r.Offset + 1
	if r.Attrs.IsControl() {
		f.reader.Skip(r.Partition, r.Offset+m.base)
		return
	}
	x.records++
	now := f.run.Clocks.NowNs()
	stamp := f.deliver(r, m.base, now, m.e2e)
	out := f.process.out.Ledger
	switch {
	case stamp.RunID == f.run.ProbeID:
	case stamp.RunID == f.run.RunID && stamp.Partition == r.Partition && out.Processing(stamp.Producer, stamp.Partition, stamp.Sequence):
		f.process.read(pendingRecord{offset: r.Offset + m.base, at: now, stamp: stamp})
	default:
		return
	}
	x.write(r, stamp, r.Partition)
}

func (x *processor) begin() {
	x.begun, x.records = time.Now(), 0
	clear(x.next)
	x.produceErr.Store(nil)
	if err := x.session.Begin(); err != nil {
		x.broken = true
		x.produceErr.Store(&err)
	}
}

// write produces the output record for r.
func (x *processor) write(r *kgo.Record, stamp stamps.Stamp, partition int32) {
	value := x.member.flow.process.value(r.Value)
	header := make([]byte, stamps.Size)
	stamps.Encode(stamp, r.Key, value, header)
	out := &kgo.Record{Topic: x.member.flow.process.out.Plan.Name, Partition: partition, Key: r.Key, Value: value}
	for _, h := range r.Headers {
		if h.Key != stamps.Header {
			out.Headers = append(out.Headers, h)
		}
	}
	out.Headers = append(out.Headers, kgo.RecordHeader{Key: stamps.Header, Value: header})
	x.writing.Add(1)
	x.session.Produce(context.Background(), out, func(_ *kgo.Record, err error) {
		if err != nil {
			x.produceErr.CompareAndSwap(nil, &err)
		}
		x.writing.Done()
	})
}

// end ends the open transaction. After an abort the member resumes from the group's last commit. If the outcome is
// unknown, it fetches the committed offsets from the cluster, with a new session if necessary.
func (x *processor) end(ctx context.Context) {
	if x.begun.IsZero() {
		return
	}
	m, f := x.member, x.member.flow
	x.begun = time.Time{}
	stopped := ctx.Err() != nil
	work, cancel := context.WithTimeout(context.WithoutCancel(ctx), flow.EndTxnTimeout)
	defer cancel()
	// A member that is leaving still commits its work, if it can within leaveTimeout.
	defer context.AfterFunc(ctx, func() {
		if pace.Sleep(work, leaveTimeout) == nil {
			cancel()
		}
	})()
	for p, next := range x.next {
		f.reader.Committing(p, next+m.base)
	}
	t := f.plan.Process.Transaction
	commit := !x.incomplete && (t == nil || stopped || x.rng.Float64() >= t.Abort)
	x.incomplete = false
	x.endRequests.Store(0)
	committed, err := false, m.client.Flush(work)
	if err == nil {
		x.writing.Wait()
		produceErr := x.produceErr.Load()
		if produceErr != nil {
			f.run.CountError(fmt.Errorf("processing %s: %w", f.topic.Plan.Name, *produceErr))
		}
		// End heartbeats to confirm membership. If that fails, the client revokes its partitions first and blocks until
		// rebalancing is allowed.
		defer time.AfterFunc(rebalanceBlockTimeout, x.session.AllowRebalance).Stop()
		committed, err = x.session.End(work, kgo.TransactionEndTry(commit && produceErr == nil))
	}
	switch {
	case committed:
		for p, next := range x.next {
			f.process.markCommitted(p, next+m.base)
		}
	// a commit that was retried as an abort may have succeeded
	case err != nil || x.broken || commit && x.endRequests.Load() > 1:
		if err != nil {
			f.run.CountError(fmt.Errorf("ending a transaction of %s: %w", f.name(), err))
		}
		if x.broken || !x.recover(work) {
			x.reopen(ctx)
		}
	}
}

// recover aborts a transaction that failed to end, if it is still open, and rewinds to the group's committed offsets.
// It returns false if the client is no longer usable.
func (x *processor) recover(ctx context.Context) bool {
	m, f := x.member, x.member.flow
	for {
		err := m.client.EndTransaction(ctx, kgo.TryAbort)
		if err == nil { // the client may report success while the cluster is unreachable; an epoch bump makes the abort certain
			_, _, err = m.client.ProducerID(ctx)
		}
		if err == nil {
			break
		}
		if flow.AbortedByBroker(err) || pace.Sleep(ctx, inDoubtPollInterval) != nil {
			return false
		}
	}
	for {
		committed, known := f.process.fetchCommits(ctx)
		if known {
			back := map[int32]kgo.EpochOffset{}
			for p := range x.next {
				at, ok := committed[p]
				if !ok {
					at = f.from[p]
				}
				back[p] = kgo.EpochOffset{Epoch: -1, Offset: at}
			}
			m.client.SetOffsets(map[string]map[int32]kgo.EpochOffset{f.topic.Plan.Name: back})
			return true
		}
		if pace.Sleep(ctx, inDoubtPollInterval) != nil {
			return false
		}
	}
}

// reopen replaces the session. The new session's InitProducerId ends any transaction that the old one left open.
func (x *processor) reopen(ctx context.Context) {
	m, f := x.member, x.member.flow
	x.begun, x.broken = time.Time{}, false
	brief, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()
	old := m.client
	old.AllowRebalance()
	_ = old.LeaveGroupContext(brief)
	old.CloseAllowingRebalance()
	x.writing.Wait()
	f.process.inDoubt.Store(true)
	if err := x.open(); err == nil { // the same options worked before
		_, _, _ = m.client.ProducerID(brief) // on error, the first record retries it
	}
}
