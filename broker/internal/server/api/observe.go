package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/console/observe"
	"github.com/streambus/streambus/broker/internal/console/search"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/lag"
	"github.com/streambus/streambus/wire"
)

// This file serves the console's queries (package observe). The broker that holds the data authorizes them, as it does
// Kafka requests:
//
//	rates and lag            Describe on the topic, and on the group; others are omitted
//	search                   Read on the topic
//	clients, latency, disk   Describe on the cluster

// consoleClientID is the client ID under which the console's queries are audited and charged to quotas.
const consoleClientID = "streambus-console"

// Observer returns the cluster as a user of the console sees it.
func (s *Server) Observer(id *Identity) observe.Client {
	return observe.Client{Cluster: observer{s, id}}
}

// observer implements observe.Cluster.
type observer struct {
	s  *Server
	id *Identity
}

// callerFor returns a caller without a connection. enforceACLs is as in session.
func (s *Server) callerFor(id *Identity, enforceACLs bool) *caller {
	c := &session{s: s, enforceACLs: enforceACLs}
	c.setIdentity(id)
	c.caller.client = consoleClientID
	return &c.caller
}

// Brokers implements observe.Cluster.
func (o observer) Brokers() []int32 {
	ids := slices.AppendSeq([]int32{o.s.NodeID}, maps.Keys(o.s.Store.Image().Registered))
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Leaders implements observe.Cluster.
func (o observer) Leaders(topic string) ([]int32, error) {
	if denied := o.s.callerFor(o.id, false).missingPermission(wire.KeyMetadata, acl.Describe, acl.Topic, topic); denied != "" {
		return nil, fmt.Errorf("%w: this needs %s", observe.ErrDenied, denied)
	}
	t := o.s.metadata.latestTopic(topic)
	if t == nil {
		return nil, observe.ErrNoTopic
	}
	leaders := make([]int32, t.Partitions)
	for i := range leaders {
		leaders[i] = o.s.metadata.leaderOf(t, int32(i))
	}
	return leaders, nil
}

// Ask implements observe.Cluster.
func (o observer) Ask(ctx context.Context, broker int32, q *observe.Query) (*observe.Report, error) {
	c := o.s.callerFor(o.id, false)
	if broker == o.s.NodeID {
		return c.report(ctx, q)
	}

	b := o.s.Store.Image().Registered[broker]
	if b == nil || b.Fenced {
		return nil, errors.New("it is offline")
	}

	query, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	body, err := o.s.Cluster.Peers.Observe(ctx, b, c.asForwarded(), query)
	var remote *transport.RemoteError
	switch {
	case errors.As(err, &remote):
		return nil, errors.New(remote.Text)
	case err != nil:
		// The original error contains addresses, which not every user may know.
		return nil, errors.New("it is unreachable")
	}
	report := new(observe.Report)
	return report, json.Unmarshal(body, report)
}

// Observed handles rpc.CallObserve.
func (s *Server) Observed(ctx context.Context, body []byte) ([]byte, error) {
	client, query, err := rpc.DecodeForward(body)
	if err != nil {
		return nil, err
	}
	var q observe.Query
	if err := json.Unmarshal(query, &q); err != nil {
		return nil, err
	}
	report, err := s.callerFor(forwardedIdentity(client), client.Bound).report(ctx, &q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(report)
}

// missingPermission authorizes an operation as the named request would. If it is denied, it returns the missing
// permission.
func (c *caller) missingPermission(as wire.Key, o acl.Op, t acl.Type, name string) (missing string) {
	c.key = as
	if c.authorize(o, t, name) == nil {
		return ""
	}
	if t == acl.Cluster {
		return fmt.Sprintf("%v on the cluster", o)
	}
	return fmt.Sprintf("%v on %v %s", o, t, observe.Clip(name))
}

// missingForQuery returns the permission that the caller lacks for a query, or "". Listings are filtered instead.
func (c *caller) missingForQuery(q *observe.Query) (missing string) {
	if q.Clients {
		missing = c.missingPermission(wire.KeyDescribeCluster, acl.Describe, acl.Cluster, acl.ClusterName)
	}
	if q.Search != nil && missing == "" {
		missing = c.missingPermission(wire.KeyFetch, acl.Read, acl.Topic, q.Search.Topic)
	}
	for i := 0; q.Groups != nil && i < len(q.Groups.IDs) && missing == ""; i++ {
		missing = c.missingPermission(wire.KeyDescribeGroups, acl.Describe, acl.Group, q.Groups.IDs[i])
	}
	return missing
}

// report responds to a query with this broker's data.
func (c *caller) report(ctx context.Context, q *observe.Query) (out *observe.Report, err error) {
	s := c.session.s
	// A query runs outside any connection, so nothing else would recover a panic.
	defer s.recoverPanic(&err)
	if s.Console == nil {
		return nil, errors.New("it has console.enable=false")
	}
	out = &observe.Report{Denied: c.missingForQuery(q)}
	if out.Denied != "" {
		return out, nil
	}

	if q.Traffic != nil {
		out.Traffic = c.traffic(*q.Traffic)
	}
	if q.Groups != nil {
		out.Groups, out.Loading, out.GroupsCut = c.groupReports(ctx, *q.Groups)
	}
	if q.Positions != nil {
		out.Positions = c.positions(ctx, q.Positions.Offsets)
		out.Throttled = s.Console.Connections.Throttled(q.Positions.Consumers, time.Now())
	}
	if q.Clients {
		out.Connections, out.Omitted = s.Console.Connections.List(time.Now())
		out.Refusals = s.Console.Refusals.List()
		out.Load = s.Console.Connections.Load(time.Now())
	}
	if q.Redeem != nil {
		out.Redemption = s.Console.Nonces.Redeem(*q.Redeem)
	}
	if q.Search != nil {
		out.Search, err = c.search(ctx, *q.Search)
	}
	return out, err
}

func (c *caller) mayDescribe(topic string) bool { return c.allowed(acl.Describe, acl.Topic, topic) }

func (c *caller) traffic(q observe.TrafficQuery) *observe.TrafficReport {
	console, visible := c.session.s.Console, c.mayDescribe
	if c.unrestricted() {
		visible = nil
	}
	out := console.History.Traffic(q, visible)
	if c.allowed(acl.Describe, acl.Cluster, acl.ClusterName) {
		out.Resources = console.History.Resources(q.Window)
		out.Resources.Connections = console.Connections.Len()
	}
	return out
}

// listedRowBytes estimates the memory of a group, a member or an offset on its way to a page of the console.
const listedRowBytes = 640

// groupReports returns the selected groups that this broker coordinates and the caller may describe. truncated says
// that there are more than the memory allows.
func (c *caller) groupReports(ctx context.Context, q observe.GroupsQuery) (reports []observe.GroupReport, loading, truncated bool) {
	// The broker that asked holds the reports of all brokers, so each may use only its share of the memory.
	rows := c.session.s.State.Spare() / listedRowBytes / int64(max(len(c.session.s.Store.Image().Registered), 1))

	all, err := c.session.s.Groups.All(ctx)
	for _, coordinator := range all {
		ids := q.IDs
		if len(ids) == 0 {
			listed, _ := coordinator.Admin.List(nil, nil) // A closed coordinator has no groups.
			for _, g := range listed {
				if c.allowed(acl.Describe, acl.Group, g.Group) {
					ids = append(ids, g.Group)
				}
			}
		}

		for _, id := range ids {
			g, ok := coordinator.Admin.Inspect(id)
			if !ok {
				continue
			}
			if r := c.groupReport(id, g, q); q.Topic == "" || len(r.Commits) > 0 {
				if rows < 0 {
					return reports, err != nil, true
				}
				rows -= int64(1 + len(r.Members) + len(r.Commits))
				reports = append(reports, r)
			}
		}
	}
	return reports, err != nil, false
}

// groupReport converts one group for the console. It omits the topics that the caller may not describe.
func (c *caller) groupReport(id string, g group.Inspection, q observe.GroupsQuery) observe.GroupReport {
	s := c.session.s
	out := observe.GroupReport{ID: id, State: g.State, Share: g.Share}
	now := s.Clock.Stamp()

	commits := map[group.TopicPartition]observe.Commit{}
	wanted := func(tp group.TopicPartition) bool {
		return c.mayDescribe(tp.Topic) && (q.Topic == "" || tp.Topic == q.Topic) && s.metadata.exists(tp.Topic, tp.Partition) == nil
	}
	for _, o := range g.Offsets {
		if wanted(o.TopicPartition) {
			commit := observe.Commit{Topic: o.Topic, Partition: o.Partition, Offset: max(int64(o.Offset), -1), Finished: o.Finished,
				Retrying: o.Retrying, Dead: o.Dead, Lost: o.Lost, Retention: o.Status.Retention, Blocker: o.Status.Blocker,
				Blocked: o.Status.Blocked, Owner: -1, Subscribed: g.Subscribed(o.Topic),
				DeadLetters: o.Failures.DeadLetters, Dropped: o.Failures.Dropped, LastDropped: o.Failures.LastDropped}
			if !g.Share {
				commit.Age, commit.Unchanged = max(now.Sub(o.At), 0), max(now.Sub(o.Changed), 0)
			}
			commits[o.TopicPartition] = commit
		}
	}

	// An assigned partition is listed with its owner, even if the group has not committed an offset for it.
	for i, m := range g.Members {
		out.Members = append(out.Members, observe.Member{ID: observe.Clip(m.ID), Instance: observe.Clip(m.Instance),
			Consumer: observe.Consumer{ClientID: observe.Clip(m.ClientID), Host: strings.TrimPrefix(m.ClientHost, "/")}})
		for _, tp := range m.Assigned {
			commit, ok := commits[tp]
			if !ok {
				commit = observe.Commit{Topic: tp.Topic, Partition: tp.Partition, Offset: -1}
			}
			commit.Owner = i
			commit.Subscribed = true
			if ok || wanted(tp) {
				commits[tp] = commit
				out.Members[i].Partitions++
			}
		}
	}
	out.Commits = slices.SortedFunc(maps.Values(commits), func(a, b observe.Commit) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})

	for i, r := range g.Rebalances {
		if q.Window == (observe.Window{}) && i < len(g.Rebalances)-1 {
			// Without a history window only the last reason is sent, which is all that the diagnosis needs.
			r.Reason = ""
		} else if !c.unrestricted() {
			r.Reason = r.BrokerReason()
		}
		out.Rebalances = append(out.Rebalances, observe.Rebalance{Age: max(now.Sub(r.At), 0), Reason: r.Reason})
	}
	if n := len(g.Rebalances); n > 0 && len(g.Members) == 0 {
		out.Lingering = s.Console.Connections.Lingering(id, g.Rebalances[n-1].At)
	}
	s.Console.History.FillGroup(&out, q.Window)
	return out
}

// positionsTime is how long a broker reads batch headers for one query. Later offsets have an unknown age.
const positionsTime = time.Second

// positions locates offsets in the partitions that this broker leads and the caller may describe.
func (c *caller) positions(ctx context.Context, offsets []observe.Offset) []observe.Position {
	s := c.session.s
	// The timeout also ends a wait for tiered storage.
	ctx, cancel := context.WithTimeout(ctx, positionsTime)
	defer cancel()

	out := make([]observe.Position, len(offsets))
	var buffer []byte
	for i, o := range offsets {
		if !c.mayDescribe(o.Topic) {
			continue
		}
		log, err := s.leaderLog(ctx, o.Topic, o.Partition)
		if err != nil {
			continue
		}

		start, stable, high := log.Bounds()
		p := &out[i]
		*p = observe.Position{Known: true, Start: int64(start), Stable: int64(stable), End: int64(high), Next: int64(high)}

		// An offset below -1 is a negated timestamp, and stands for the first record at or after that time.
		if o.Offset < -1 && ctx.Err() == nil {
			if first, err := log.OffsetForTime(-o.Offset); err == nil {
				o.Offset = int64(first)
			}
		}
		if o.Offset < 0 || o.Offset >= p.End {
			continue
		}

		// The age stays unknown unless there is time left to read the header of the next record's batch.
		p.Next, p.Behind = max(o.Offset, p.Start), observe.Unknown
		if ctx.Err() != nil {
			continue
		}
		next, ms, err := search.FirstRecord(log, batch.Offset(p.Next), high, &buffer)
		if err == nil && next == high {
			p.Next, p.Behind = p.End, 0
			continue
		}
		p.Next = int64(next)
		if err == nil && ms > 0 {
			p.Behind = max(s.Clock.Stamp().Sub(time.UnixMilli(ms)), 0)
		}
	}
	return out
}

// maxSampledOffsets bounds the work of a sample, because any client that may commit can create more offsets.
const maxSampledOffsets = 50_000

// sampleGroups returns the lag of the groups that this broker coordinates. It reads the commits first, so that a high
// watermark can only be too new.
func (s *Server) sampleGroups(ctx context.Context) (samples []observe.GroupSample) {
	var groups []string
	var commits [][]group.TimedOffset
	var partitions []observe.Offset
	for _, coordinator := range s.Groups.Loaded() {
		for id, all := range coordinator.Admin.Positions {
			// A group is sampled whole or not at all. The search for groups that still fit ends within 1% of the limit.
			if len(partitions) > maxSampledOffsets-maxSampledOffsets/100 {
				break
			}
			if len(partitions)+len(all) <= maxSampledOffsets {
				groups = append(groups, id)
				commits = append(commits, all)
				for _, c := range all {
					partitions = append(partitions, observe.Offset{Topic: c.Topic, Partition: c.Partition, Offset: -1})
				}
			}
		}
	}

	// Each run of commits for one topic is summed into one sample.
	positions := s.Observer(&Identity{Principal: "Broker:console", Super: true}).Positions(ctx, partitions)
	for i, id := range groups {
		for j, c := range commits[i] {
			if j == 0 || c.Topic != commits[i][j-1].Topic {
				samples = append(samples, observe.GroupSample{Group: id, Topic: c.Topic, Known: true})
			}
			if c.Offset < 0 {
				continue
			}
			sum := &samples[len(samples)-1]
			at := positions[observe.Offset{Topic: c.Topic, Partition: c.Partition, Offset: -1}]
			sum.Partitions++
			sum.Known = sum.Known && at.Known
			sum.Committed += min(int64(c.Offset)+c.Finished, at.End)
			sum.End += at.End
			sum.Lag += lag.Position{Committed: int64(c.Offset), Finished: c.Finished, End: at.End}.Offsets()
		}
	}
	return samples
}

// search runs one step of an authorized search, in one of the broker's slots and within the caller's fetch and
// request quotas.
func (c *caller) search(ctx context.Context, req search.Request) (*search.Result, error) {
	s := c.session.s
	topic := s.Topics.Topic(req.Topic)
	if topic == nil {
		return nil, noTopic(req.Topic)
	}
	id := topic.ID.String()
	if req.TopicID != "" && req.TopicID != id {
		return nil, errors.New("the topic was deleted and created again since the search began")
	}

	// A throttled caller gets its delay without taking a slot.
	queued, stop := context.WithTimeoutCause(ctx, observe.SearchWait,
		fmt.Errorf("it is busy with other searches, of which it runs %d at a time", s.Console.searches.Limit()))
	defer stop()
	debt := c.searchDebt()
	if debt == 0 {
		if err := s.Console.searches.Acquire(queued, c.holder); err != nil {
			return nil, err
		}
		defer s.Console.searches.Release(c.holder)
		// The caller's steps that were ahead in the queue may have used up its quota.
		debt = c.searchDebt()
	}
	if debt > 0 {
		return &search.Result{TopicID: id, ThrottleMs: int64(throttleMs(debt))}, nil
	}

	// The timeout bounds the waits for tiered storage.
	reads, cancel := context.WithTimeout(ctx, search.StepTime+time.Second)
	defer cancel()
	scanner := search.Scanner{
		Open:      func(index int32) (search.Log, error) { return s.leaderLog(reads, req.Topic, index) },
		ReadBytes: int64(s.Quotas.MaxFetchBytes(c.id.User(), c.client)),
		Yield:     search.NewPacer(func() uint64 { return s.Requests.Of(wire.KeyProduce).Total }, runtime.GOMAXPROCS(0)).Yield,
	}
	decoder := s.Console.Decoder(ctx, c.actor(), c.id, c.acls())
	scanner.Decoder = decoder.Decode
	if s.Memory != nil {
		// The account needs no stall handler, because a step ends before it would count as stalled.
		lease := s.Memory.Account(func(int64) {}).Lease(memory.Normal)
		held := 0
		defer lease.Release()
		scanner.Reserve = func(n int) bool {
			if n > held && lease.TryResize(int64(n)) {
				held = n
			}
			return n <= held
		}
	}

	// The time counts against the request quota even if the scan fails.
	begin := time.Now()
	result, err := scanner.Scan(ctx, req)
	took := min(time.Since(begin), search.StepTime)
	s.Quotas.RecordTime(time.Now(), c.id.User(), c.client, took)
	s.Console.addLoad(c, observe.Load{Requests: 1, Work: took})
	if err != nil {
		return nil, err
	}
	s.Quotas.Record(time.Now(), quota.Fetch, c.id.User(), c.client, float64(result.ReadBytes))
	result.TopicID = id
	result.ThrottleMs = int64(throttleMs(c.searchDebt()))
	result.Undecoded = decoder.Incomplete()
	return result, nil
}

// searchDebt returns how long the caller's quotas delay its next search step.
func (c *caller) searchDebt() time.Duration {
	q, now := c.session.s.Quotas, time.Now()
	return max(q.Debt(now, quota.Fetch, c.id.User(), c.client), q.Debt(now, quota.Request, c.id.User(), c.client))
}

// acls returns the ACLs that apply to the caller, or nil if none do.
func (c *caller) acls() *acl.Set {
	if c.unrestricted() {
		return nil
	}
	return c.authorizer().Set()
}

// leaderLog returns a partition that this broker leads. A new leader refuses until its high watermark has caught up,
// since a search would take the lower one for the end of the log.
func (s *Server) leaderLog(ctx context.Context, topic string, index int32) (search.Log, error) {
	t, p, err := s.metadata.leaderPartition([]byte(topic), wire.UUID{}, false, index, batch.NoEpoch)
	if err != nil {
		return nil, err
	}
	if !(partition.Leader{Partition: p}).Settled() {
		return nil, errUnsettled
	}
	return &partitionLog{ctx: ctx, p: p, log: s.Tier.Log(t.Name, t.ID, index, p)}, p.Err()
}

// partitionLog implements search.Log.
type partitionLog struct {
	ctx context.Context
	p   *partition.Partition
	log tier.Log
}

func (l *partitionLog) Bounds() (start, stable, high batch.Offset) {
	high, stable = l.p.Ends()
	return min(l.p.LogStart(), stable), stable, high
}

func (l *partitionLog) OffsetForTime(ms int64) (batch.Offset, error) {
	found, ok, err := l.log.OffsetForTime(l.ctx, ms)
	if !ok {
		return batch.NoOffset, err
	}
	return found.Offset, err
}

func (l *partitionLog) Read(from, end batch.Offset, maxBytes int) (search.Span, error) {
	got, err := l.log.Read(l.ctx, from, end, maxBytes)
	return &recordSpan{got}, err
}

// recordSpan implements search.Span.
type recordSpan struct{ tier.Records }

func (s *recordSpan) Aborted() []engine.AbortedTxn { return s.Records.Aborted }
