package consume

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// member is one consumer of a flow: a client and the goroutine that polls it. As in Kafka's consumer, a rebalance waits
// until the polled records are handled, so a partition is never revoked with records half processed.
//
//	poll --> deliver each record (think time, rate limit) --> mark as committable --> commit when due --> allow rebalance
type member struct {
	flow   *consumeFlow
	number int
	client *kgo.Client
	e2e    *hist.Recorder
	cancel context.CancelFunc
	ended  chan struct{} // closed when the goroutine exits
	base   int64         // offset base of the topic's incarnation: see switchTopic

	processor *processor   // nil if the member only consumes
	share     *shareClient // nil outside a share group

	mu         sync.Mutex
	done       map[int32]kgo.EpochOffset // guarded by mu; consumed but uncommitted offsets by partition
	committing bool
}

// Consumer limits.
const (
	// maxPollRecords is Kafka's max.poll.records. It lets a slow consumer commit in small steps.
	maxPollRecords = 500
	// maxPollWork limits the time spent on one poll's records, because a rebalance waits for it.
	maxPollWork = time.Second
	// autoCommitInterval is Kafka's auto.commit.interval.ms.
	autoCommitInterval = 5 * time.Second
	// commitSendTimeout is how long a commit may wait to be sent. One that times out is retried after commitRetryDelay.
	commitSendTimeout = 5 * time.Millisecond
	commitRetryDelay  = 100 * time.Millisecond
	// leaveTimeout limits the final commit and leaving the group. If it expires, the member's session times out on the
	// broker.
	leaveTimeout = 3 * time.Second
)

// commitInterval returns how often a flow commits its offsets, or 0 if it never does.
func commitInterval(f *plan.Consume) time.Duration {
	switch {
	case f.Group == "" || f.Commit.Kind == "none":
		return 0
	case f.Commit.Kind == "every":
		return f.Commit.Every
	case f.Commit.Kind == "poll":
		return commitRetryDelay // for offsets that a poll could not commit because another commit was in flight
	}
	return autoCommitInterval
}

// AddMembers adds n members to the group while the scenario runs.
func (f *consumeFlow) AddMembers(n int) error {
	if f.plan.Group == "" {
		return fmt.Errorf("cannot add members: the direct reader of %s has no group", f.topic.Plan.Name)
	}
	f.membership.Lock()
	defer f.membership.Unlock()
	for range n {
		if f.work.Err() != nil {
			return fmt.Errorf("cannot add members: %s has stopped", f.name())
		}
		if err := f.join(); err != nil {
			return err
		}
	}
	return nil
}

// RemoveMembers removes the n newest members. Each commits, if the flow commits, and leaves the group. RemoveMembers
// returns once they are closed.
func (f *consumeFlow) RemoveMembers(n int) error {
	f.membership.Lock()
	defer f.membership.Unlock()
	if n > len(f.members) {
		return fmt.Errorf("%s has %d members: cannot remove %d", f.name(), len(f.members), n)
	}
	remove := f.members[len(f.members)-n:]
	f.members = f.members[: len(f.members)-n : len(f.members)-n]
	leaveAll(remove)
	return nil
}

func (f *consumeFlow) resize(join, leave int) error {
	if err := f.RemoveMembers(leave); err != nil {
		return err
	}
	return f.AddMembers(join)
}

// join starts one member. The caller holds membership.
func (f *consumeFlow) join() error {
	m := &member{flow: f, number: f.joined, ended: make(chan struct{}), done: map[int32]kgo.EpochOffset{},
		e2e: f.recorders[f.joined%len(f.recorders)]}
	var err error
	run := m.poll
	switch {
	case f.process != nil:
		err, run = m.openProcessor(), func(ctx context.Context) { m.processor.run(ctx) }
	case f.share != nil:
		err, run = m.openShareClient(), m.pollShare
	default:
		m.client, err = kgo.NewClient(m.clientOpts()...)
	}
	if err != nil {
		return fmt.Errorf("consumer of %s: %w", f.topic.Plan.Name, err)
	}
	f.joined++
	ctx, cancel := context.WithCancel(f.work)
	m.cancel = cancel
	f.members = append(f.members, m)
	go func() {
		defer close(m.ended)
		run(ctx)
		m.client.AllowRebalance() // leaving the group needs a rebalance
	}()
	return nil
}

// leaveAll closes members concurrently. They leave their group, so that it can be deleted.
func leaveAll(members []*member) {
	var wg sync.WaitGroup
	for _, m := range members {
		m.cancel()
		wg.Go(func() {
			<-m.ended
			if m.flow.plan.Group != "" {
				ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
				_ = m.client.LeaveGroupContext(ctx)
				cancel()
			}
			m.client.CloseAllowingRebalance()
		})
	}
	wg.Wait()
}

// pollLimit returns the maximum number of records per poll, or 0 for no limit.
func (m *member) pollLimit() int {
	f := m.flow
	each := f.plan.ThinkTime
	if f.limiter != nil {
		each = max(each, time.Duration(f.limiter.every))
	}
	if each <= 0 {
		return 0
	}
	return int(min(max(maxPollWork/each, 1), maxPollRecords))
}

// poll is the member's main loop.
func (m *member) poll(ctx context.Context) {
	f := m.flow
	limit, every := m.pollLimit(), commitInterval(f.plan)
	var owed time.Duration // accumulated think time, because sleeps under a millisecond are inaccurate
	if !f.awaitStart(ctx) {
		return
	}
	due := time.Now().Add(every)
	for {
		wait, cancel := ctx, context.CancelFunc(nil)
		if every > 0 && m.uncommitted() {
			wait, cancel = context.WithDeadline(ctx, due)
		}
		fetches := m.client.PollRecords(wait, limit)
		late := wait.Err() != nil // the poll ended because a commit is due
		if cancel != nil {
			cancel()
		}
		if ctx.Err() != nil || fetches.IsClientClosed() {
			return
		}
		recreated := !late && f.noteErrors(fetches)
		kclient.BackOff(m.client, fetches)
		ended := false
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if len(p.Records) == 0 || ended || p.Partition >= f.topic.Partitions {
				return
			}
			f.reader.Resumed(m.number, p.Partition, p.Records[0].Offset+m.base)
			now := f.run.Clocks.NowNs()
			for _, r := range p.Records {
				if r.Attrs.IsControl() {
					f.reader.Skip(r.Partition, r.Offset+m.base)
					continue
				}
				if waited, err := m.pause(ctx, r, &owed); err != nil {
					ended = true
					return
				} else if waited {
					now = f.run.Clocks.NowNs()
				}
				f.deliver(r, m.base, now, m.e2e)
			}
			m.markConsumed(p.Records[len(p.Records)-1], every > 0)
		})
		f.checkCaughtUp()
		if ended {
			return
		}
		if recreated {
			m.switchTopic(ctx)
			continue
		}
		if every > 0 && (!time.Now().Before(due) || f.plan.Commit.Kind == "poll") {
			if m.commit() {
				due = time.Now().Add(every)
			} else {
				due = time.Now().Add(min(every, commitRetryDelay))
			}
		}
		m.client.AllowRebalance()
	}
}

// pause applies one record's think time and the flow's rate limit. It reports whether it slept.
func (m *member) pause(ctx context.Context, r *kgo.Record, owed *time.Duration) (waited bool, err error) {
	f := m.flow
	// Think time for the probes would make the member begin the load with a backlog of them. Some arrive after the
	// load has begun, because the run waits for only one in each partition.
	if f.plan.ThinkTime > 0 && f.run.Clocks.ZeroNs.Load() != 0 {
		if stamp, _ := stamps.Decode(r.Key, r.Value, kclient.StampHeader(r)); stamp.RunID != f.run.ProbeID {
			*owed += f.plan.ThinkTime
		}
	}
	wait := *owed
	if f.limiter != nil {
		wait = max(wait, f.limiter.reserve(f.run.Clocks.Epoch.Now()))
	}
	if wait < time.Millisecond {
		return false, nil
	}
	*owed = 0
	return true, pace.Sleep(ctx, wait)
}

// markConsumed records that all offsets up to and including r are ready to commit.
func (m *member) markConsumed(r *kgo.Record, commits bool) {
	if !commits {
		return
	}
	m.mu.Lock()
	m.done[r.Partition] = kgo.EpochOffset{Epoch: r.LeaderEpoch, Offset: r.Offset + 1}
	m.mu.Unlock()
}

func (m *member) uncommitted() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.done) > 0
}

// commit commits the consumed offsets asynchronously, with at most one commit in flight. It returns false if the commit
// could not be sent promptly, as during a rebalance, when waiting would block the member's polling.
func (m *member) commit() bool {
	m.mu.Lock()
	if m.committing || len(m.done) == 0 {
		m.mu.Unlock()
		return true
	}
	m.committing = true
	offsets := maps.Clone(m.done)
	m.mu.Unlock()
	ctx, cancel := context.WithCancel(context.Background())
	timeout := time.AfterFunc(commitSendTimeout, cancel)
	m.client.CommitOffsets(setup.MarkCommits(ctx), m.beginCommit(offsets),
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
			m.handleCommit(offsets, resp, err)
			m.mu.Lock()
			m.committing = false
			m.mu.Unlock()
			cancel()
		})
	return timeout.Stop()
}

// beginCommit tells the ledger which offsets are about to be committed, and returns them in the client's format.
func (m *member) beginCommit(offsets map[int32]kgo.EpochOffset) map[string]map[int32]kgo.EpochOffset {
	for p, o := range offsets {
		m.flow.reader.Committing(p, o.Offset+m.base)
	}
	return map[string]map[int32]kgo.EpochOffset{m.flow.topic.Plan.Name: offsets}
}

// handleCommit records the broker's response to a commit.
func (m *member) handleCommit(offsets map[int32]kgo.EpochOffset, resp *kmsg.OffsetCommitResponse, err error) {
	if err != nil {
		return // the outcome is unknown; the next commit supersedes it
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			at, ours := offsets[p.Partition]
			if p.ErrorCode != 0 || !ours {
				continue
			}
			m.flow.reader.Committed(p.Partition, at.Offset+m.base)
			m.mu.Lock()
			if m.done[p.Partition].Offset == at.Offset {
				delete(m.done, p.Partition)
			}
			m.mu.Unlock()
		}
	}
}

// revoked commits the consumed offsets of revoked partitions, so that the next owner resumes from them.
func (m *member) revoked(gone map[string][]int32) {
	last := map[int32]kgo.EpochOffset{}
	m.mu.Lock()
	for _, p := range gone[m.flow.topic.Plan.Name] {
		if o, ok := m.done[p]; ok {
			last[p] = o
			delete(m.done, p)
		}
	}
	m.mu.Unlock()
	if len(last) > 0 {
		ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
		defer cancel()
		m.client.CommitOffsetsSync(setup.MarkCommits(ctx), m.beginCommit(last),
			func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
				m.handleCommit(last, resp, err)
			})
	}
	m.flow.reassign(m.number, gone, -1)
}

// lost drops partitions that another member already owns. Their offsets can no longer be committed.
func (m *member) lost(gone map[string][]int32) {
	m.mu.Lock()
	for _, p := range gone[m.flow.topic.Plan.Name] {
		delete(m.done, p)
	}
	m.mu.Unlock()
	m.flow.reassign(m.number, gone, -1)
}

// assigned records newly assigned partitions.
func (m *member) assigned(got map[string][]int32) {
	for _, p := range got[m.flow.topic.Plan.Name] {
		m.flow.reader.Assigned(m.number, p)
	}
	m.flow.reassign(m.number, got, 1)
}

// reassign updates the assignment; by is 1 for assigned partitions and -1 for revoked ones. A rebalance lasts from the
// first revocation until every partition has an owner again. A segment sees only its own members, so there it lasts
// until their next assignment. Only the part after the start of the load is recorded.
func (f *consumeFlow) reassign(member int, changed map[string][]int32, by int) {
	f.assignment.mu.Lock()
	defer f.assignment.mu.Unlock()
	n := 0
	for _, p := range changed[f.topic.Plan.Name] {
		n++
		f.assignment.held[member] += by
		if f.assignment.owners[p] += by; f.assignment.owners[p] <= 0 {
			delete(f.assignment.owners, p)
		}
	}
	a := &f.assignment
	if !a.running || n == 0 && by < 0 {
		return
	}
	at, known := f.run.Clocks.Elapsed()
	started := known && at >= 0 // segments know the start in advance
	if by < 0 {
		a.revoked += n
		if !started {
			a.earlyRevoke = true
			return
		}
		f.beginRebalance(at)
		return
	}
	if a.revoked == 0 || len(a.owners) < int(f.topic.Partitions) && !f.run.Opts.Segment.Distributed() {
		return
	}
	if started {
		f.beginRebalance(at)
		last := &a.rebalances[len(a.rebalances)-1]
		last.Took = at - last.At
		a.endRebalance(fmt.Sprintf("%d of %d partitions moved", a.revoked, f.topic.Partitions))
	}
	a.endRebalance, a.revoked, a.earlyRevoke = nil, 0, false
}

// beginRebalance records the start of a rebalance, unless one is recorded as in progress. The caller holds
// assignment.mu.
func (f *consumeFlow) beginRebalance(at time.Duration) {
	a := &f.assignment
	if a.endRebalance != nil {
		return
	}
	if a.earlyRevoke {
		at, a.earlyRevoke = 0, false
	}
	a.endRebalance = f.run.Timeline.Start(report.Event{Kind: "rebalance", Name: f.name(), Target: f.plan.Group})
	a.rebalances = append(a.rebalances, evaluate.Rebalance{At: at, Took: -1})
}

// limiter is a rate limiter with an absolute schedule. It makes up for lost time, but only by limiterBurst, so that a
// starved consumer does not rush.
type limiter struct {
	every float64 // nanoseconds per record
	mu    sync.Mutex
	next  float64 // guarded by mu; nanoseconds on the epoch clock
}

const limiterBurst = 100 * time.Millisecond

// reserve returns how long the caller must wait for its next record. The result is negative if the caller is behind
// schedule.
func (l *limiter) reserve(now time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.next = max(l.next, float64(now-limiterBurst))
	at := l.next
	l.next += l.every
	return time.Duration(at) - now
}

// checkCommits compares the offsets that the broker stores with the commits that it acknowledged. The members must have
// stopped.
func (f *consumeFlow) checkCommits(ctx context.Context) {
	if commitInterval(f.plan) == 0 || f.run.Opts.Segment.Distributed() || flow.Died(f.run.Opts.Dead) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	stored, err := f.run.Admin.FetchOffsets(ctx, f.group)
	if err != nil {
		return // without a response there is nothing to check
	}
	for p := range f.topic.Partitions {
		o, ok := stored.Lookup(f.topic.Plan.Name, p)
		switch {
		case !ok:
			f.reader.Stored(p, -1)
		case o.Err == nil:
			f.reader.Stored(p, flow.LedgerOffset(o.At, f.topic.Base.Load()))
		}
	}
}

// switchTopic moves a member to the re-created topic. The member calls it between polls.
func (m *member) switchTopic(ctx context.Context) {
	f := m.flow
	m.mu.Lock()
	clear(m.done) // these offsets belong to the deleted topic
	m.mu.Unlock()
	m.client.AllowRebalance()
	if pace.Sleep(ctx, flow.RecreateBackoff) != nil {
		return
	}
	m.base += ledger.IncarnationStride
	f.topic.RaiseBase(m.base)
	topic := f.topic.Plan.Name
	m.client.PurgeTopicsFromConsuming(topic)
	if f.plan.Group != "" {
		m.client.AddConsumeTopics(topic)
		return
	}
	partitions := map[int32]kgo.Offset{}
	for p := range f.topic.Partitions {
		partitions[p] = kgo.NewOffset().AtStart() // every record in the new topic is unread
	}
	m.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: partitions})
}
