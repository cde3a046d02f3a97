package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// consumeFlow is one consume flow: the members of a group, or one direct reader.
type consumeFlow struct {
	run       *flow.Env
	plan      *plan.Consume
	group     string // the group's name on the cluster, which may differ from the script's
	topic     *flow.Topic
	reader    *ledger.Reader
	recorders []*hist.Recorder // shared by the members
	from      []int64          // start offset of each partition
	unprobed  bool             // no probe record confirms that the members have their positions
	limiter   *limiter         // nil if the flow has no rate limit
	work      context.Context  // parent context of the members
	cancel    context.CancelFunc
	delivered atomic.Int64
	bytes     atomic.Int64 // value bytes delivered
	started   atomic.Bool  // preparation has finished
	catchUp   catchUp
	inspector *inspector                            // nil unless the flow checks content or measures by timestamp
	process   *pipeline                             // nil if the flow only consumes
	share     *ledger.ShareGroup                    // nil unless the flow is a share group
	leaders   atomic.Pointer[kadm.PartitionDetails] // a share group's partitions, as last polled

	membership sync.Mutex
	members    []*member // guarded by membership
	joined     int       // guarded by membership; members started so far

	assignment assignment
}

// assignment tracks which partitions a flow's members own, which of them have delivered records, and the rebalances.
type assignment struct {
	mu           sync.Mutex
	owners       map[int32]int // partition -> number of owners; mu guards this and all fields below
	held         map[int]int   // member -> number of partitions
	probed       map[int32]bool
	seen         map[int32]bool // partitions that have delivered any record
	running      bool
	stable       bool // in a distributed run, the group has reached its final assignment
	earlyRevoke  bool // a rebalance that began before the load is in progress
	rebalances   []evaluate.Rebalance
	endRebalance func(detail string) // ends the event of the rebalance in progress; nil if there is none
	revoked      int                 // partitions revoked in that rebalance
	lastErr      error
}

func (f *consumeFlow) name() string { return workload.ConsumerName(f.plan) }

// openConsumers starts the members of all consume flows. They begin to fetch at once.
func (s *consumeFlows) openConsumers(ctx *setup.IdleContext) error {
	s.Fixtures.Groups.DescribeAll(ctx, s.Plan)
	for i := range s.Plan.Consume {
		spec := &s.Plan.Consume[i]
		state := s.Topics[spec.Topic.Name]
		f := &consumeFlow{
			run: s.Env, plan: spec, topic: state, unprobed: spec.Late || !state.Probed,
			assignment: assignment{owners: map[int32]int{}, held: map[int]int{}, probed: map[int32]bool{}, seen: map[int32]bool{}},
		}
		if spec.Isolation == "read_committed" {
			f.reader = state.Ledger.CommittedReader(f.name())
		} else {
			f.reader = state.Ledger.Reader(f.name())
		}
		if spec.Rate > 0 {
			f.limiter = &limiter{every: float64(time.Second) / spec.Rate}
		}
		s.consumers = append(s.consumers, f)

		members := 1
		if !s.Opts.Segment.Owns(i) {
			members = 0 // a direct reader runs in one segment only
		}
		if spec.Share != nil {
			members = spec.Members
			if err := s.openShareGroup(ctx, f); err != nil {
				return err
			}
		} else if spec.Group != "" {
			members = s.Opts.Segment.Count(max(spec.Members, 1))
			f.group = s.Fixtures.Groups.Prepare(ctx, spec.Group, spec.Topic.Name, state.Partitions, state.Created)
		}
		s.register(f)

		var err error
		fresh := spec.Group == "" || s.Fixtures.Groups.IsNew(f.group)
		if f.from, err = f.startOffsets(ctx, fresh); err != nil {
			return fmt.Errorf("%w: looking up the start offsets of %s in %s: %w", kclient.ErrUnreachable, f.name(), spec.Topic.Name, err)
		}
		f.measureBacklog()
		if f.inspector, err = newInspector(f); err != nil {
			return err
		}
		if spec.Process != nil {
			var err error
			if f.process, err = newPipeline(f, s.Topics[spec.Process.To.Name]); err != nil {
				return err
			}
			s.Generators = append(s.Generators, flow.Generators{Topic: spec.Process.To.Name, Values: f.process.values})
		}

		// The members outlive the preparation.
		f.work, f.cancel = context.WithCancel(context.WithoutCancel(ctx))
		topic, group := s.Metrics.Submetric(spec.Topic.Name, ""), s.Metrics.Submetric("", spec.Group)
		for range 2 * runtime.GOMAXPROCS(0) {
			f.recorders = append(f.recorders, s.Metrics.Recorder(s.Metrics.E2E, topic.E2E, group.E2E))
		}
		f.membership.Lock()
		for range members {
			if err := f.join(); err != nil {
				f.membership.Unlock()
				return err
			}
		}
		f.membership.Unlock()
		ctx.Progress(i+1, len(s.Plan.Consume), "consume flows are open")
	}
	return nil
}

// register makes a flow known to the verifier and to faults.
func (s *consumeFlows) register(f *consumeFlow) {
	reader := flow.Reader{Ledger: f.reader, ReadCommitted: f.plan.Isolation == "read_committed"}
	if f.share != nil {
		reader.Ledger = nil
	}
	f.topic.Readers = append(f.topic.Readers, reader)

	// A fault changes the first flow of a group that has several.
	if _, known := s.Groups[f.plan.Group]; !known && f.plan.Group != "" {
		s.Groups[f.plan.Group] = flow.Group{Name: f.group, Resize: f.resize}
	}
}

func (m *member) clientOpts() []kgo.Opt {
	f := m.flow
	start := kgo.NewOffset().AtStart()
	if f.plan.Start == "latest" {
		start = kgo.NewOffset().AtEnd()
	}
	isolation := kgo.ReadUncommitted()
	if f.plan.Isolation == "read_committed" {
		isolation = kgo.ReadCommitted()
	}
	opts := append(f.run.Links.ClientOpts(fmt.Sprintf("consume-%d", m.number), "consume", f.plan.Topic.Name, f.plan.Group),
		kgo.WithHooks(flow.ThrottleHook{To: &f.run.Metrics.ConsumeThrottle}, fetchBytesHook{&f.run.Metrics.Wire}),
		kgo.KeepRetryableFetchErrors(), // some need handling: see noteError
		kgo.FetchIsolationLevel(isolation),
		kgo.KeepControlRecords(), // markers occupy offsets, so every transaction would otherwise leave a gap
	)
	opts = append(append(opts, fetchOpts(f.plan.Fetch)...), flow.ClientID(f.plan.ClientID)...)
	if f.plan.Group == "" {
		partitions := map[int32]kgo.Offset{}
		for p := range f.topic.Partitions {
			partitions[p] = f.startOffset(p, start)
			f.assignment.owners[p] = 1
		}
		return append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{f.topic.Plan.Name: partitions}))
	}
	opts = append(opts,
		kgo.ConsumerGroup(f.group),
		kgo.ConsumeTopics(f.topic.Plan.Name),
		kgo.ConsumeResetOffset(start),
		kgo.DisableAutoCommit(), // members commit consumed offsets on the plan's schedule
		kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, got map[string][]int32) { m.assigned(f.known(got)) }),
		kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, gone map[string][]int32) { m.revoked(f.known(gone)) }),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, gone map[string][]int32) { m.lost(f.known(gone)) }),
	)
	if f.startsAtFrom() {
		opts = append(opts, kgo.AdjustFetchOffsetsFn(f.adjustOffsets))
	}
	if f.plan.Protocol == "consumer" {
		opts = append(opts, kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
	}
	return opts
}

// startsAtFrom reports whether "latest" must mean the log end during preparation. Without a probe, a member may look
// the end up only after the load has begun, and would skip records.
func (f *consumeFlow) startsAtFrom() bool { return f.unprobed && f.plan.Start == "latest" }

// startOffset returns where a member starts in a partition without a committed offset.
func (f *consumeFlow) startOffset(partition int32, reset kgo.Offset) kgo.Offset {
	if f.startsAtFrom() && partition < f.topic.Partitions && f.topic.Base.Load() == 0 {
		return kgo.NewOffset().At(f.from[partition])
	}
	return reset
}

func (f *consumeFlow) adjustOffsets(_ context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	own := offsets[f.topic.Plan.Name]
	for p, o := range own {
		if o.EpochOffset().Offset < 0 {
			own[p] = f.startOffset(p, o)
		}
	}
	return offsets, nil
}

// known filters out partitions that were added during the run. The group assigns them, but the run writes nothing to
// them.
func (f *consumeFlow) known(assigned map[string][]int32) map[string][]int32 {
	var list []int32
	for _, p := range assigned[f.topic.Plan.Name] {
		if p < f.topic.Partitions {
			list = append(list, p)
		} else {
			f.topic.Grown.Store(true)
		}
	}
	return map[string][]int32{f.topic.Plan.Name: list}
}

// ready reports three conditions. assigned: every partition has exactly one owner and every member that can own one
// does, so no late join causes a rebalance under load. probed: every partition has delivered a probe. alive: every
// partition has delivered some record.
func (f *consumeFlow) ready() (assigned, probed, alive bool) {
	f.assignment.mu.Lock()
	defer f.assignment.mu.Unlock()
	partitions := int(f.topic.Partitions)
	holders, parts := 0, 0
	for _, n := range f.assignment.held {
		if n > 0 {
			holders, parts = holders+1, parts+n
		}
	}
	if f.run.Opts.Segment.Distributed() { // other segments own the remaining partitions
		probed, alive = true, true
		for p := range f.assignment.owners {
			probed, alive = probed && f.assignment.probed[p], alive && f.assignment.seen[p]
		}
		return f.assignment.stable, probed, alive
	}
	all := len(f.assignment.owners) >= partitions
	if f.plan.Group != "" {
		all = all && parts == partitions && holders >= min(max(f.plan.Members, 1), partitions)
	}
	return all, len(f.assignment.probed) >= partitions, len(f.assignment.seen) >= partitions
}

// deliver accounts for a record delivered at nowNs. base is the offset base of the topic's incarnation.
func (f *consumeFlow) deliver(r *kgo.Record, base, nowNs int64, e2e *hist.Recorder) stamps.Stamp {
	stamp, first := flow.Read(f.reader, r, base)
	if !f.started.Load() {
		f.assignment.mu.Lock()
		f.assignment.seen[r.Partition] = true
		f.assignment.mu.Unlock()
	}
	if stamp.RunID == f.run.ProbeID {
		f.assignment.mu.Lock()
		f.assignment.probed[r.Partition] = true
		f.assignment.mu.Unlock()
		return stamp
	}
	if zero := f.run.Clocks.ZeroNs.Load(); zero != 0 {
		f.run.Sampler.Advance(time.Duration(nowNs - zero))
	}
	if first || !f.repeats(r, stamp) {
		f.delivered.Add(1)
		f.bytes.Add(int64(len(r.Value)))
	}
	if f.inspector != nil {
		f.inspector.inspect(r, r.Offset+base, stamp, nowNs, e2e)
	}
	if first && f.limiter == nil && !f.catchingUp() { // otherwise the latency says nothing about the cluster
		latency := time.Duration(nowNs - stamp.IntendedNs)
		e2e.Record(f.run.Schedule.Slot(time.Duration(stamp.IntendedNs-f.run.Clocks.ZeroNs.Load())), latency)
		f.topic.Counters[r.Partition].Delivered(latency)
	}
	return stamp
}

// repeats reports whether a record that was not new to the ledger is a further copy of one of the run's records. Those
// count in neither the rate nor the total, or an outage would raise the rate. In a share group they are part of the work.
func (f *consumeFlow) repeats(r *kgo.Record, stamp stamps.Stamp) bool {
	if f.share != nil || stamp.RunID != f.run.RunID {
		return false
	}
	_, condition := stamps.Decode(r.Key, r.Value, kclient.StampHeader(r))
	return condition == stamps.Intact
}

// noteErrors records the errors of a poll and reports whether the topic was re-created.
func (f *consumeFlow) noteErrors(fetches kgo.Fetches) (recreated bool) {
	fetches.EachError(func(_ string, p int32, err error) {
		recreated = recreated || flow.IsRecreated(err)
		f.noteError(p, err)
	})
	return recreated
}

// noteError records a fetch error. A CRC mismatch is corruption. Most retriable errors are ignored, because the client
// retries.
func (f *consumeFlow) noteError(partition int32, err error) {
	if errors.Is(err, context.Canceled) || errors.Is(err, kgo.ErrClientClosed) ||
		kerr.IsRetriable(err) && !flow.IsRecreated(err) && !flow.IsStorageError(err) {
		return
	}
	if flow.IsCorruptBatch(err) && partition >= 0 && partition < f.topic.Partitions {
		f.reader.Unreadable(partition, err.Error())
	}
	f.assignment.mu.Lock()
	f.assignment.lastErr = err
	f.assignment.mu.Unlock()
	f.run.CountError(err)
}

// stop closes the members. It is idempotent.
func (f *consumeFlow) stop() {
	if f.cancel == nil {
		return
	}
	f.assignment.mu.Lock()
	ran := f.assignment.running
	f.assignment.running = false
	f.assignment.mu.Unlock()
	f.cancel() // prevents further joins
	f.membership.Lock()
	defer f.membership.Unlock()
	leaveAll(f.members)
	f.members = nil
	if ran && f.share == nil {
		f.checkCommits(context.Background())
	}
}

// behind returns the number of acknowledged records that the flow must still consume before the run can end. The run
// does not wait for a rate-limited flow.
func (f *consumeFlow) behind() int64 {
	if f.limiter != nil {
		return 0
	}
	if f.share != nil {
		return f.share.Behind()
	}
	if f.run.Schedule.ConsumeOnly() {
		return f.backlog()
	}
	if f.run.Opts.Segment.Distributed() {
		return f.segmentBacklog()
	}
	if f.process != nil {
		return f.reader.Behind() + f.process.uncommitted()
	}
	return f.reader.Behind()
}

// segmentBacklog returns how many offsets this segment's members have yet to read. It marks fully read partitions as
// complete.
func (f *consumeFlow) segmentBacklog() (n int64) {
	before := f.committedOffsets()
	f.assignment.mu.Lock()
	defer f.assignment.mu.Unlock()
	for p := range f.assignment.owners {
		rest := max(f.topic.Ends.High[p].Load()-max(f.reader.Position(p), f.from[p], before[p]), 0)
		n += rest
		if rest == 0 {
			f.reader.Complete(p)
		}
	}
	return n
}

// committedOffsets returns the offsets from which the members resumed. Members in other segments consumed the records
// before them.
func (f *consumeFlow) committedOffsets() map[int32]int64 {
	f.membership.Lock()
	defer f.membership.Unlock()
	at := map[int32]int64{}
	for _, m := range f.members {
		if f.plan.Group == "" {
			break
		}
		for p, o := range m.client.CommittedOffsets()[f.topic.Plan.Name] {
			at[p] = max(at[p], o.Offset+f.topic.Base.Load())
		}
	}
	return at
}

// checkStable asks the coordinator whether the members of all segments have joined and own their final partitions,
// which a segment cannot tell from its own members. It returns the group's member count and state, for messages.
func (f *consumeFlow) checkStable(ctx context.Context) (members int, state string) {
	stable := f.group == ""
	if !stable {
		group, err := kclient.DescribeGroup(ctx, f.run.Conn, f.group, f.topic.Plan.Name)
		if err != nil {
			if kclient.IsDenied(err) {
				f.noteError(-1, err)
			}
			return 0, ""
		}
		members, state = len(group.Assignment), group.State
		stable = state == "Stable" && members >= f.groupSize() &&
			group.Balanced(f.topic.Partitions, max(f.plan.Members, 1)) && f.hasAssignment(group)
	}
	f.assignment.mu.Lock()
	f.assignment.stable = stable
	f.assignment.mu.Unlock()
	return members, state
}

// groupSize returns the initial member count of the flow's group, over all its flows and all segments.
func (f *consumeFlow) groupSize() (n int) {
	for i := range f.run.Plan.Consume {
		if other := &f.run.Plan.Consume[i]; other.Group == f.plan.Group {
			n += max(other.Members, 1)
		}
	}
	return n
}

// hasAssignment reports whether this segment's members have received exactly what the coordinator assigned to them.
func (f *consumeFlow) hasAssignment(group kclient.Group) bool {
	var want []int32
	f.membership.Lock()
	for _, m := range f.members {
		id, _ := m.client.GroupMetadata()
		assigned, joined := group.Assignment[id]
		if !joined {
			f.membership.Unlock()
			return false
		}
		want = append(want, assigned...)
	}
	f.membership.Unlock()
	want = slices.DeleteFunc(want, func(p int32) bool { return p >= f.topic.Partitions })
	f.assignment.mu.Lock()
	defer f.assignment.mu.Unlock()
	return len(want) == len(f.assignment.owners) && !slices.ContainsFunc(want, func(p int32) bool { return f.assignment.owners[p] != 1 })
}

// checkProtocol verifies that the group uses the protocol that the script asks for, because the client falls back
// silently.
func (f *consumeFlow) checkProtocol(ctx context.Context) error {
	if f.plan.Group == "" || f.plan.Protocol != "consumer" {
		return nil
	}
	described, err := f.run.Admin.DescribeConsumerGroups(ctx, f.group)
	if err == nil {
		err = described[f.group].Err
	}
	if err != nil {
		return fmt.Errorf(`%w: the cluster runs %s with the classic protocol, not KIP-848 (%w): use a cluster that supports KIP-848, or set protocol = "classic"`,
			kclient.ErrUnreachable, f.name(), err)
	}
	return nil
}

// fetchOpts returns the options for a consumer's fetch settings.
func fetchOpts(f plan.Fetch) []kgo.Opt {
	most := cmp.Or(f.MaxBytes, plan.DefaultFetchBytes)
	opts := []kgo.Opt{
		kgo.FetchMaxWait(cmp.Or(f.MaxWait, plan.DefaultFetchWait)),
		kgo.FetchMinBytes(int32(max(f.MinBytes, 1))),
		kgo.FetchMaxBytes(int32(most)),
		kgo.BrokerMaxReadBytes(int32(2 * max(most, plan.DefaultFetchBytes))), // a response may exceed its limit by a batch
	}
	if f.Rack != "" {
		opts = append(opts, kgo.Rack(f.Rack))
	}
	if f.PartitionBytes > 0 {
		opts = append(opts, kgo.FetchMaxPartitionBytes(int32(f.PartitionBytes)))
	}
	return opts
}

// fetchBytesHook counts the bytes of a client's fetch responses.
type fetchBytesHook struct{ to *measure.Wire }

// OnBrokerRead implements kgo.HookBrokerRead.
func (h fetchBytesHook) OnBrokerRead(_ kgo.BrokerMetadata, key int16, read int, _, _ time.Duration, _ error) {
	if kmsg.Key(key) == kmsg.Fetch || kmsg.Key(key) == kmsg.ShareFetch {
		h.to.Add(report.Wire{FetchBytes: int64(read)})
	}
}

// outcome returns what the flow has achieved so far.
func (f *consumeFlow) outcome() evaluate.Consumer {
	c := evaluate.Consumer{
		Plan: f.plan, Delivered: f.delivered.Load(), Bytes: f.bytes.Load(), Verified: f.reader.Count(),
		Backlog: f.catchUp.size.Load(), BacklogLeft: f.backlog(), CatchUp: time.Duration(f.catchUp.took.Load()),
	}
	if f.inspector != nil {
		c.Inspection = f.inspector.result()
	}
	if f.process != nil {
		c.Processed, c.Unprocessed = f.process.total(), f.behind()
	}
	f.assignment.mu.Lock()
	defer f.assignment.mu.Unlock()
	c.Rebalances = slices.Clone(f.assignment.rebalances)
	if f.assignment.earlyRevoke { // it lasted the whole run
		c.Rebalances = append(c.Rebalances, evaluate.Rebalance{Took: -1})
	}
	return c
}
