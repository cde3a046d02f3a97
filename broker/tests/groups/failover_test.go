//go:build e2e

package groups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// member is a consumer that commits what it has read, and counts duplicates and rebalances.
type member struct {
	*kgo.Client
	group string
	mu    sync.Mutex
	got   map[string]int
	moved int // assignments and revocations
}

func startMember(ctx context.Context, c *harness.ProcessCluster, group string, opts ...kgo.Opt) *member {
	m := &member{group: group, got: map[string]int{}}
	count := func(_ context.Context, _ *kgo.Client, which map[string][]int32) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.moved += len(which)
	}
	m.Client = c.Client(append([]kgo.Opt{
		kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit(),
		kgo.FetchMaxWait(time.Second),
		kgo.OnPartitionsAssigned(count), kgo.OnPartitionsRevoked(count), kgo.OnPartitionsLost(count),
	}, opts...)...)
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	c.T.Cleanup(func() { cancel(); wg.Wait() })
	wg.Go(func() {
		for ctx.Err() == nil {
			fetches := m.PollFetches(ctx)
			if fetches.IsClientClosed() { // its context may end before this one
				return
			}
			if err := fetches.Err(); err != nil && ctx.Err() == nil {
				reportTrouble(c, group, err)
			}
			m.mu.Lock()
			fetches.EachRecord(func(r *kgo.Record) { m.got[string(r.Value)]++ })
			m.mu.Unlock()
			for err := m.CommitUncommittedOffsets(ctx); err != nil && ctx.Err() == nil; err = m.CommitUncommittedOffsets(ctx) {
				reportTrouble(c, group, fmt.Errorf("commit: %w", err))
				time.Sleep(50 * time.Millisecond)
			}
		}
	})
	return m
}

// reportTrouble checks an error that a client returned to the application. It must not be a broker's error code or report
// data loss. Timeouts are tolerated: franz-go retries for 30 s, which three requests to a paused broker can use up.
func reportTrouble(c *harness.ProcessCluster, who string, err error) {
	c.T.Helper()
	resp, loss := (*kerr.Error)(nil), (*kgo.ErrDataLoss)(nil)
	if errors.As(err, &resp) || errors.As(err, &loss) {
		c.T.Errorf("%s: %v", who, err)
		return
	}
	c.T.Logf("%s: %v", who, err)
}

func (m *member) state() (records, twice, moved int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range m.got {
		if n > 1 {
			twice++
		}
	}
	return len(m.got), twice, m.moved
}

// Each broker in turn goes down with the coordinators of some groups. No member's assignment changes, and no record is
// consumed twice.
func TestGroupsSurviveCoordinatorFailover(t *testing.T) {
	t.Parallel()
	c := harness.SpawnCluster(t)
	ctx := harness.Within(t, harness.Forever)
	producer := c.Client(kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	adm := kadm.NewClient(producer)
	harness.CreateReplicated(t, adm, 6, "orders")
	//lint:ignore SA1029 it is franz-go's own key
	kip848 := context.WithValue(ctx, "opt_in_kafka_next_gen_balancer_beta", true)
	var all []*member
	for i := range 3 { // most likely on different coordinators
		all = append(all, startMember(ctx, c, fmt.Sprint("classic-", i)), startMember(ctx, c, fmt.Sprint("static-", i), kgo.InstanceID("one")),
			startMember(ctx, c, fmt.Sprint("modern-", i), kgo.WithContext(kip848)))
	}
	sent := 0
	produce := func(n int) {
		t.Helper()
		began := time.Now()
		for range n {
			if err := producer.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(sent))).FirstErr(); err != nil {
				t.Fatal(err)
			}
			sent++
		}
		t.Logf("%d records are there after %v", sent, time.Since(began).Round(time.Millisecond))
		for _, m := range all {
			for got, _, _ := m.state(); got < sent; got, _, _ = m.state() {
				if ctx.Err() != nil {
					t.Fatalf("%s has read %d of %d records", m.group, got, sent)
				}
				time.Sleep(10 * time.Millisecond)
			}
		}
		t.Logf("and all groups have read them after %v", time.Since(began).Round(time.Millisecond))
	}
	produce(50)
	before := make([]int, len(all))
	for i, m := range all {
		_, _, before[i] = m.state()
	}
	for i, failure := range []string{"killed", "shut down", "paused"} {
		t.Logf("broker %d is %s", i+1, failure)
		switch p := c.Procs[i]; failure {
		case "killed":
			p.Kill()
		case "shut down": // it transfers its coordinators
			p.Signal(syscall.SIGTERM)
			p.WaitExit()
		case "paused": // it briefly believes that it is still their coordinator
			p.Freeze()
		}
		produce(50)
		if failure == "paused" {
			c.Procs[i].Signal(syscall.SIGCONT)
		} else {
			c.Start(i)
			c.Procs[i].WaitReady()
		}
		c.AwaitFullISR(adm, "orders")
		c.AwaitFullISR(adm, "__consumer_offsets")
	}
	produce(50)
	adm = kadm.NewClient(c.Client()) // a client with a cached coordinator would keep asking the killed one
	for i, m := range all {
		if _, twice, moved := m.state(); twice > 0 || moved != before[i] {
			t.Errorf("%s: %d records came twice; partitions moved %d times", m.group, twice, moved-before[i])
		}
		testenv.Eventually(t, m.group+" has committed all records", func() bool { // the last commit follows the records
			offsets, err := adm.FetchOffsets(ctx, m.group)
			committed := int64(0)
			offsets.Each(func(o kadm.OffsetResponse) { committed += o.At })
			if err != nil && !kerr.IsRetriable(err) || committed > int64(sent) {
				t.Fatalf("%s has committed %d of %d: %v", m.group, committed, sent, err)
			}
			return committed == int64(sent)
		})
	}
}

// An isolated coordinator does not return committed offsets. Another broker may have newer ones, and a consumer would
// resume from a stale position.
func TestIsolatedCoordinator(t *testing.T) {
	t.Parallel()
	c := harness.SpawnCluster(t)
	ctx := harness.Within(t, 2*harness.Timeout)
	adm := kadm.NewClient(c.Client())
	harness.CreateReplicated(t, adm, 1, "orders")
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 7, -1)
	testenv.Eventually(t, "the offset is committed", func() bool { return adm.CommitAllOffsets(ctx, "g", offsets) == nil })
	var here kadm.FindCoordinatorResponse
	var conn *harness.RawConn
	committed := func() (int64, wire.ErrorCode) {
		var resp wire.OffsetFetchResponse
		conn.Call(8, &wire.OffsetFetchRequest{Groups: []wire.OffsetFetchRequestGroup{{GroupID: "g",
			Topics: []wire.OffsetFetchRequestTopic{{Name: "orders", PartitionIndexes: []int32{0}}}}}}, &resp)
		if g := resp.Groups[0]; g.ErrorCode != wire.CodeNone {
			return -1, g.ErrorCode
		}
		return resp.Groups[0].Topics[0].Partitions[0].CommittedOffset, wire.CodeNone
	}
	testenv.Eventually(t, "offsets are returned while all brokers are up", func() bool { // slow peers look like failed ones
		c.AwaitFullISR(adm, "__consumer_offsets")
		if here = adm.FindGroupCoordinators(ctx, "g")["g"]; here.Err != nil {
			return false
		}
		conn = harness.Dial(t, fmt.Sprintf("%s:%d", here.Host, here.Port))
		at, code := committed()
		if code == wire.CodeNone && at != 7 {
			t.Errorf("offset %d", at)
		}
		return code == wire.CodeNone
	})
	for i, p := range c.Procs {
		if int32(i+1) != here.NodeID {
			p.Freeze()
		}
	}
	// a stopped process may respond for a moment on a busy machine
	testenv.Eventually(t, "the isolated coordinator stops returning offsets", func() bool {
		_, code := committed()
		return code == wire.CodeNotCoordinator
	})
	for _, p := range c.Procs {
		p.Signal(syscall.SIGCONT)
	}
	testenv.Eventually(t, "offsets are returned after the peers are back", func() bool {
		offsets, err := adm.FetchOffsets(ctx, "g")
		o, ok := offsets.Lookup("orders", 0)
		return err == nil && ok && o.At == 7
	})
}

// Members can reach their coordinator but its peers cannot, so another broker may have taken over. The members are
// redirected, including those waiting for a rebalance, and keep their membership.
func TestIsolatedCoordinatorRedirectsMembers(t *testing.T) {
	t.Parallel()
	c := harness.SpawnCluster(t)
	ctx := harness.Within(t, 2*harness.Timeout)
	adm := kadm.NewClient(c.Client())
	harness.CreateReplicated(t, adm, 1, "orders")
	var (
		here        kadm.FindCoordinatorResponse
		stableGroup string // a stable group
		conn, waits *harness.RawConn
		stable      wire.JoinGroupResponse
		corr        int32
		attempt     int
	)
	join := func(group string) *wire.JoinGroupRequest {
		return &wire.JoinGroupRequest{GroupID: group, SessionTimeoutMs: 300_000, RebalanceTimeoutMs: 300_000, ProtocolType: "any",
			Protocols: []wire.JoinGroupRequestProtocol{{Name: "any"}}}
	}
	beat := func(conn *harness.RawConn) wire.ErrorCode {
		var resp wire.HeartbeatResponse
		conn.Call(3, &wire.HeartbeatRequest{GroupID: stableGroup, GenerationID: stable.GenerationID, MemberID: stable.MemberID}, &resp)
		return resp.ErrorCode
	}
	// ok is false if the coordinator has moved: the setup then starts over with new groups.
	ok := func(code wire.ErrorCode) bool {
		t.Helper()
		moved := []wire.ErrorCode{wire.CodeNotCoordinator, wire.CodeCoordinatorLoadInProgress, wire.CodeCoordinatorNotAvailable}
		if code != wire.CodeNone && !slices.Contains(moved, code) {
			t.Fatal(code)
		}
		return code == wire.CodeNone
	}
	form := func(group string, joined *wire.JoinGroupResponse) bool {
		conn.Call(3, join(group), joined)
		if !ok(joined.ErrorCode) {
			return false
		}
		var synced wire.SyncGroupResponse
		conn.Call(3, &wire.SyncGroupRequest{GroupID: group, GenerationID: joined.GenerationID, MemberID: joined.MemberID}, &synced)
		return ok(synced.ErrorCode)
	}
	testenv.Eventually(t, "one coordinator has a stable group and a rebalancing one", func() bool {
		attempt++
		var names []string
		for i := range 20 {
			names = append(names, fmt.Sprint("group", i, "-", attempt))
		}
		adm.FindGroupCoordinators(ctx, names...) // creates __consumer_offsets
		c.AwaitFullISR(adm, "__consumer_offsets")
		found := adm.FindGroupCoordinators(ctx, names...)
		stableGroup, here = names[0], found[names[0]]
		at := slices.IndexFunc(names[1:], func(name string) bool { return found[name].NodeID == here.NodeID })
		if here.Err != nil || at < 0 {
			return false
		}
		busy, address := names[1+at], fmt.Sprintf("%s:%d", here.Host, here.Port)
		conn, waits = harness.Dial(t, address), harness.Dial(t, address)
		if !form(stableGroup, &stable) || !form(busy, new(wire.JoinGroupResponse)) {
			return false
		}
		corr = waits.Send(3, join(busy))
		return ok(beat(conn))
	})
	for i, p := range c.Procs {
		if int32(i+1) != here.NodeID {
			p.Freeze()
		}
	}
	conn.WantClosed() // an isolated broker disconnects its clients once
	if code := beat(harness.Dial(t, fmt.Sprintf("%s:%d", here.Host, here.Port))); code != wire.CodeNotCoordinator {
		t.Errorf("the member's heartbeat got %v", code)
	}
	// The waiting member is rejected, unless the disconnect comes first.
	if frame, err := wire.ReadFrame(waits, 1<<20, nil); err == nil {
		var resp wire.JoinGroupResponse
		id, body, err := wire.DecodeResponseHeader(frame, wire.KeyJoinGroup, 3)
		if err != nil || id != corr || wire.Decode(&resp, 3, body) != nil || resp.ErrorCode != wire.CodeNotCoordinator {
			t.Errorf("the member waiting for a rebalance got %v, %v", resp.ErrorCode, err)
		}
	} else if !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the member waiting for a rebalance: %v", err)
	}
	for _, p := range c.Procs {
		p.Signal(syscall.SIGCONT)
	}
	testenv.Eventually(t, "still a member at the current coordinator", func() bool {
		at := adm.FindGroupCoordinators(ctx, stableGroup)[stableGroup]
		return at.Err == nil && beat(harness.Dial(t, fmt.Sprintf("%s:%d", at.Host, at.Port))) == wire.CodeNone
	})
}
