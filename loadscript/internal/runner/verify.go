package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
)

// verifier completes the ledger of each topic after the load. At least one reader must have read the whole topic.
type verifier struct {
	*flow.Env
	// disrupted is set if brokers may have lost records that consumers had already received.
	disrupted bool
	reading   kclient.Config // of the clients that read back

	idle          *setup.IdleContext
	done, offsets atomic.Int64 // read back, and to read back, in the topics begun so far
}

func newVerifier(s *scenario, idle *setup.IdleContext) *verifier {
	return &verifier{Env: s.Env, idle: idle, disrupted: s.incidents.seen.Load() > 0 || s.Opts.Drill}
}

// advance counts offsets that were read back, and restarts the timeout.
func (a *verifier) advance(offsets int64) {
	a.idle.Progress(int(a.done.Add(offsets)), int(a.offsets.Load()), "offsets are read back")
}

// addBrokers lets the clients that read back bootstrap from any broker, because the given ones may be down by now.
func (a *verifier) addBrokers(ctx context.Context) {
	a.reading = a.Links.Client
	if flow.Died(a.Opts.Dead) || !a.disrupted && len(a.Plan.Faults) == 0 {
		return
	}
	meta, _ := a.Admin.BrokerMetadata(ctx) // the next request reports an unreachable cluster
	a.reading.Brokers = slices.Clone(a.reading.Brokers)
	for _, b := range meta.Brokers {
		a.reading.Brokers = append(a.reading.Brokers, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
	}
}

// run verifies all topics and stores their verdicts in the outcome.
func (a *verifier) run(work context.Context) error {
	a.addBrokers(work)
	settings := setup.TopicSettings(work, a.Admin, slices.Collect(maps.Keys(a.Topics))...)
	list := a.Plan.Topics()
	a.Outcome.Verdicts = make([]ledger.Verdict, len(list))
	errs := make([]error, len(list))
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxConcurrentVerify)
	for i, t := range list {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			f := a.Topics[t.Name]
			if actual := settings[t.Name]; actual != nil { // the settings may have changed during the run
				f.Settings = actual
			}
			if a.Outcome.Verdicts[i], errs[i] = a.topic(work, f); errs[i] != nil {
				errs[i] = fmt.Errorf("cannot verify topic %s: %w", t.Name, errs[i])
			} else {
				a.advance(0)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// maxConcurrentVerify limits how many topics are read back concurrently.
const maxConcurrentVerify = 8

func (a *verifier) topic(ctx context.Context, f *flow.Topic) (ledger.Verdict, error) {
	if a.Plan.IsDeadLetterTopic(f.Plan.Name) {
		return f.Ledger.Verify(nil), a.readDeadLetters(ctx, f)
	}
	elapsed := a.Clocks.Load.Now()
	expires := f.Expires(a.Plan, elapsed)
	someYoung := f.MarkYoung(a.Plan, elapsed)
	err := a.ensureRead(ctx, f, expires && !someYoung)
	var starts []int64
	if expires {
		// on error, no record counts as expired, which is the strict choice
		starts, _ = kclient.StartOffsets(ctx, a.Admin, f.Plan.Name, f.Partitions)
		for p := range starts {
			starts[p] += f.Base.Load()
		}
	}
	f.LogStart = starts
	v := f.Ledger.Verify(starts)
	if expires {
		v.KeepLosses(&f.Skipped)
	}
	return v, err
}

// ensureRead finds a consumer that read the whole topic, or else reads the topic back. expires reports whether
// retention may have deleted the records of every flow.
func (a *verifier) ensureRead(ctx context.Context, f *flow.Topic, expires bool) error {
	if flow.Died(a.Opts.Dead) {
		return fmt.Errorf("%w: the broker has exited", kclient.ErrUnreachable)
	}
	ends, err := kclient.EndOffsets(ctx, a.Admin, f.Plan.Name, f.Partitions)
	if err != nil && !a.Opts.Segment.Distributed() && a.deleted(ctx, f) {
		f.Deleted = true
		reader := f.Ledger.LogReader("reading back", a.transactional(f)) // a deleted topic has nothing left to read
		for p := range f.Partitions {
			reader.Complete(p)
		}
		return nil
	}
	if err != nil {
		return a.Links.Client.Explain(a.Plan.Drain, err)
	}
	if a.Opts.Segment.Distributed() {
		if len(a.Plan.Verify) == 0 {
			return nil
		}
		return a.readBack(ctx, f, ends) // each segment reads some partitions; the merge sees them all
	}
	complete := false
	// After damage to the brokers' files, what consumers received says nothing about what the cluster still has.
	mustReadBack := f.Ledger.Diverged() || a.Plan.Injects(plan.OnData) || (a.disrupted && written(a.Plan, f.Plan.Name))
	for p, end := range ends {
		// If a log ends before its last acknowledged record, earlier deliveries do not prove what it holds now.
		mustReadBack = mustReadBack || f.Base.Load()+end < f.Ledger.End(int32(p))
	}
	for _, r := range f.Readers {
		if mustReadBack || r.Ledger == nil {
			continue
		}
		all := r.Ledger.Behind() == 0
		for p, end := range ends {
			// A consumer that read nothing because nothing was written to an existing topic is also at the end.
			if base := f.Base.Load(); r.Ledger.Position(int32(p)) >= base+end || base == 0 && end == f.Begin[p] {
				r.Ledger.Complete(int32(p))
			} else {
				all = false
			}
		}
		// Only a read_committed consumer can tell the outcome of transactions.
		complete = complete || all && (r.ReadCommitted || !a.transactional(f))
	}
	if len(a.Plan.Verify) == 0 {
		return nil // the script verifies no invariant, so skip the cost of reading back
	}
	if !expires && f.Base.Load() == 0 { // a record that was delivered and then deleted still counts as lost
		starts, err := kclient.StartOffsets(ctx, a.Admin, f.Plan.Name, f.Partitions)
		if err != nil {
			return a.Links.Client.Explain(a.Plan.Drain, err)
		}
		for p, start := range starts {
			mustReadBack = mustReadBack || start > f.Begin[p]
		}
	}
	if !mustReadBack && (complete || !written(a.Plan, f.Plan.Name) && len(f.Readers) > 0) {
		return nil
	}
	return a.readBack(ctx, f, ends)
}

// deleted reports whether the topic no longer exists. A broker that has just restarted may have stale metadata, so
// several consecutive responses must agree.
func (a *verifier) deleted(ctx context.Context, f *flow.Topic) bool {
	for range deletedChecks {
		details, err := a.Admin.ListTopics(ctx, f.Plan.Name)
		if d, ok := details[f.Plan.Name]; err != nil || ok && !errors.Is(d.Err, kerr.UnknownTopicOrPartition) {
			return false
		}
		if pace.Sleep(ctx, kclient.MaxBackoff/2) != nil {
			return false
		}
	}
	return true
}

// deletedChecks is the number of metadata responses that must report a topic as unknown.
const deletedChecks = 6

// written reports whether the scenario writes to the topic.
func written(sc *plan.Scenario, topic string) bool {
	return sc.Processed(topic) || slices.ContainsFunc(sc.Produce, func(p plan.Produce) bool { return p.Topic.Name == topic })
}

// mayExpireUnread reports whether retention may delete records of a topic that only the final read-back would verify.
// Reading them during the run instead would add a consumer's load to the measurement.
func mayExpireUnread(sc *plan.Scenario, f *flow.Topic) bool {
	length := sc.Duration()
	if length >= workload.OpenEnded {
		length = 0 // The length is unknown, so only a limit on the size is a reason to warn.
	}
	return len(sc.Verify) > 0 && written(sc, f.Plan.Name) && f.Expires(sc, length) &&
		!slices.ContainsFunc(sc.Consume, func(c plan.Consume) bool { return c.Topic.Name == f.Plan.Name })
}

// transactional reports whether the scenario writes to the topic in transactions.
func (a *verifier) transactional(f *flow.Topic) bool {
	for _, p := range a.Plan.Produce {
		if p.Transaction != nil && p.Topic.Name == f.Plan.Name {
			return true
		}
	}
	return a.Plan.Processed(f.Plan.Name)
}

// readBack reads a topic with a new client, from where the scenario began to the current end offsets.
func (a *verifier) readBack(ctx context.Context, f *flow.Topic, ends []int64) error {
	var reader *ledger.Reader
	isolation := kgo.ReadUncommitted()
	if a.transactional(f) {
		isolation = kgo.ReadCommitted()
	}
	reader = f.Ledger.LogReader("reading back", a.transactional(f))
	starts, err := kclient.StartOffsets(ctx, a.Admin, f.Plan.Name, f.Partitions)
	if err != nil {
		return fmt.Errorf("%w: %w", kclient.ErrUnreachable, err)
	}
	base := f.Base.Load()
	next, position := unread(f, reader, starts, ends, a.Opts.Segment)
	left := len(next)
	if left == 0 {
		return nil
	}
	for p := range next {
		a.offsets.Add(ends[p] - position[p])
	}
	client, err := kgo.NewClient(append(a.reading.Opts("verify"),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{f.Plan.Name: next}),
		kgo.FetchMaxWait(100*time.Millisecond),
		kgo.FetchMaxBytes(8<<20), // the default of 50 MiB per broker would dominate the run's memory
		kgo.KeepRetryableFetchErrors(),
		kgo.FetchIsolationLevel(isolation),
		kgo.KeepControlRecords(),
	)...)
	if err != nil {
		return err
	}
	defer client.Close()
	var last error
	failingSince := map[int32]time.Time{} // when each partition first returned a storage error
	for left > 0 {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return fmt.Errorf("reading back: timed out before the end of %s (%w)", text.Plural(left, "partition"), cmp.Or(last, ctx.Err()))
		}
		kclient.BackOff(client, fetches)
		stuck := false
		fetches.EachError(func(_ string, p int32, err error) {
			last = err
			if p < 0 || p >= f.Partitions {
				return
			}
			if flow.IsStorageError(err) && failingSince[p].IsZero() {
				failingSince[p] = time.Now()
			}
			if flow.IsCorruptBatch(err) || flow.IsStorageError(err) && time.Since(failingSince[p]) > storageErrorTimeout {
				reader.Unreadable(p, err.Error())
				stuck = true
			}
		})
		advanced := int64(0)
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset >= ends[r.Partition] {
				return // written after the end offsets were listed
			}
			if r.Attrs.IsControl() {
				reader.Skip(r.Partition, r.Offset+base)
			} else {
				flow.Read(reader, r, base)
			}
			if p := r.Partition; position[p] < ends[p] && r.Offset+1 >= ends[p] {
				reader.Complete(p)
				left--
			}
			advanced += max(r.Offset+1-position[r.Partition], 0)
			position[r.Partition] = max(position[r.Partition], r.Offset+1)
		})
		if advanced > 0 {
			a.advance(advanced)
		}
		if stuck {
			// records after a corrupt batch are unreadable: the verdict reports the corruption and counts them as
			// unseen
			return nil
		}
	}
	return nil
}

// storageErrorTimeout is how long readBack waits for another replica to take over after a storage error.
const storageErrorTimeout = 3 * time.Second

// unread returns the offsets at which to start reading the partitions that hold unread records, and the position of
// every partition. It marks the segment's other partitions as complete.
func unread(f *flow.Topic, reader *ledger.Reader, starts, ends []int64,
	segment workload.Segment) (next map[int32]kgo.Offset, position []int64) {
	next, position = map[int32]kgo.Offset{}, make([]int64, f.Partitions)
	for p := range f.Partitions {
		position[p] = starts[p]
		if !segment.Owns(int(p)) {
			continue
		}
		if f.Base.Load() == 0 {
			position[p] = max(starts[p], f.Begin[p])
		}
		if position[p] >= ends[p] {
			reader.Complete(p)
			continue
		}
		next[p] = kgo.NewOffset().At(position[p])
	}
	return next, position
}

// readDeadLetters passes the dead letters that the run added to a topic to their share groups.
func (a *verifier) readDeadLetters(ctx context.Context, t *flow.Topic) error {
	ends, err := kclient.EndOffsets(ctx, a.Admin, t.Plan.Name, t.Partitions)
	if err != nil {
		return a.Links.Client.Explain(a.Plan.Drain, err)
	}
	unread := map[int32]kgo.Offset{}
	for p, end := range ends {
		if end > t.Begin[p] {
			unread[int32(p)] = kgo.NewOffset().At(t.Begin[p])
			a.offsets.Add(end - t.Begin[p])
		}
	}
	left := len(unread)
	if left == 0 {
		return nil
	}
	client, err := kgo.NewClient(append(a.reading.Opts("verify"), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{t.Plan.Name: unread}), kgo.FetchMaxWait(100*time.Millisecond))...)
	if err != nil {
		return err
	}
	defer client.Close()
	for last := error(nil); left > 0; {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return fmt.Errorf("reading dead letters: %w", cmp.Or(last, ctx.Err()))
		}
		last = cmp.Or(fetches.Err(), last)
		kclient.BackOff(client, fetches)
		fetches.EachRecord(func(r *kgo.Record) {
			for _, receive := range t.OnDeadLetter {
				receive(r)
			}
			if r.Offset+1 == ends[r.Partition] {
				left--
			}
		})
		if n := fetches.NumRecords(); n > 0 {
			a.advance(int64(n))
		}
	}
	return nil
}
