//go:build e2e

package operations

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

// stateKind creates one kind of state.
type stateKind struct {
	version int16
	request func(name string) wire.Message
	code    func(wire.Message) wire.ErrorCode
}

var (
	// groupState is a group with 12 offsets of the topic "t".
	groupState = stateKind{8, func(name string) wire.Message {
		partitions := make([]wire.OffsetCommitRequestPartition, 12)
		for i := range partitions {
			partitions[i].PartitionIndex = int32(i)
		}
		return &wire.OffsetCommitRequest{GroupID: name, GenerationID: -1, RetentionTimeMs: -1,
			Topics: []wire.OffsetCommitRequestTopic{{Name: "t", Partitions: partitions}}}
	}, func(m wire.Message) wire.ErrorCode {
		return m.(*wire.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	}}

	idState = stateKind{4, func(name string) wire.Message {
		return &wire.InitProducerIDRequest{TransactionalID: &name, TransactionTimeoutMs: 60_000, ProducerID: -1, ProducerEpoch: -1}
	}, func(m wire.Message) wire.ErrorCode { return m.(*wire.InitProducerIDResponse).ErrorCode }}

	// memberState is a member of the group that the first three letters name.
	memberState = stateKind{1, func(name string) wire.Message { return harness.ConsumerJoinRequest(name[:3], name, "t") },
		func(m wire.Message) wire.ErrorCode { return m.(*wire.ConsumerGroupHeartbeatResponse).ErrorCode }}

	topicState = stateKind{4, func(name string) wire.Message {
		return &wire.CreateTopicsRequest{TimeoutMs: 60_000, Topics: []wire.CreateTopicsRequestTopic{{Name: name, NumPartitions: 1, ReplicationFactor: 1}}}
	}, func(m wire.Message) wire.ErrorCode { return m.(*wire.CreateTopicsResponse).Topics[0].ErrorCode }}
)

// fill creates state until the broker refuses or there is that much, and returns how much it has created. format makes a
// name of a number.
func (k stateKind) fill(c *harness.RawConn, format string, most int) (created int) {
	key := k.request("any").Key()
	for sent := 0; created == sent && sent < most; {
		var pending []int32
		for ; len(pending) < 20 && sent < most; sent++ {
			pending = append(pending, c.Send(k.version, k.request(fmt.Sprintf(format, sent))))
		}
		for _, correlation := range pending {
			resp := wire.NewResponse(key)
			c.Recv(k.version, correlation, resp)
			if k.code(resp) == wire.CodeNone {
				created++
			}
		}
	}
	return created
}

// flood is fill on many connections, which share their flushes.
func (k stateKind) flood(t *testing.T, p *harness.Process, format string, most int) int {
	const conns = 25
	var created atomic.Int64
	var wg sync.WaitGroup
	for i := range rune(conns) {
		c := harness.Dial(t, p.Endpoint)
		wg.Go(func() { created.Add(int64(k.fill(c, format+string('a'+i), most/conns))) })
	}
	wg.Wait()
	return int(created.Load())
}

// startCoordinators creates the topic "t", and waits until the coordinators serve.
func startCoordinators(t *testing.T, p *harness.Process) *harness.RawConn {
	c := harness.Dial(t, p.Endpoint)
	c.CreateTopic("t", 12)
	testenv.Eventually(t, "the coordinators serve", func() bool { return groupState.fill(c, "first-%d", 50)+idState.fill(c, "first-%d", 50) == 100 })
	return c
}

// The figures are what Apache Kafka 4.4 holds in the same memory (docs/reference/limits.md).
func TestStateCapacity(t *testing.T) {
	if !testenv.Nightly() {
		t.Skip("set TEST_NIGHTLY=1")
	}
	for name, x := range map[string]struct {
		stateKind
		format string
		kafka  int
	}{"groups": {groupState, "test-%036d", 40_000}, "IDs": {idState, "orders-sink-%07d", 294_000}, "topics": {topicState, "ci-%d", 4600}} {
		t.Run(name, func(t *testing.T) {
			g, dir := newCgroup(t), t.TempDir()
			p := g.spawn(t, dir)
			startCoordinators(t, p)
			n := x.flood(t, p, x.format, 10*x.kafka)
			t.Logf("%d in %d MiB", n, g.anonymous(t)>>20)
			if n < x.kafka {
				t.Errorf("Kafka holds %d", x.kafka)
			}
			p.Kill()
			g.spawn(t, dir) // It can load them too.
		})
	}
}

// One user floods every kind of state, with long names to be quick. Another user still gets each, and the broker survives.
func TestFloodOfState(t *testing.T) {
	g := newCgroup(t)
	p := g.spawn(t, t.TempDir())
	careless := startCoordinators(t, p)
	const endless = 100_000
	memberState.fill(careless, "%03d", 1) // Its group exists before the budget is full.
	ids := idState.flood(t, p, "%030000d", endless)
	// Each join sorts the members. IDs that differ only at their ends would make that take minutes on an emulated CPU.
	groups, members := groupState.fill(careless, "%02000d", endless), memberState.fill(careless, "000%-29997d", endless)
	t.Logf("%d IDs, %d groups and %d members take %d MiB", ids, groups, members, g.anonymous(t)>>20)
	if ids*30_000 < cgroupLimit/3 || max(ids, groups, members) == endless {
		t.Error("a lone user must get a third of the memory, and then be refused")
	}
	careful := dialAsAnotherUser(t, p.Endpoint)
	for i, k := range []stateKind{groupState, idState, memberState, topicState} {
		if n := k.fill(careful, "shop-%d", 20); n != 20 {
			t.Errorf("kind %d: another user gets only %d", i, n)
		}
	}
	for id := range batch.ProducerID(50) {
		var resp wire.ProduceResponse
		careful.Call(9, harness.ProduceRequest("t", 0, harness.Batch(id, 0, 0, strings.Repeat("v", 900_000))), &resp)
		if code := resp.Topics[0].Partitions[0].ErrorCode; code != wire.CodeNone {
			t.Fatalf("another user's producer: %v", code)
		}
	}
	out, err := exec.Command(testenv.Program(t, "streambus"), "cluster", "--bootstrap-server", p.Endpoint).CombinedOutput()
	if !strings.Contains(string(out), "or reuse transactional IDs") {
		t.Errorf("the cluster command names no remedy: %v\n%s", err, out)
	}
}

// Transactional IDs keep a large topic out only until they may expire early.
func TestExpirableIDsDoNotDisplaceTopics(t *testing.T) {
	t.Parallel()
	clock, theirs := harness.NewFailpoints(t, harness.NoFault)
	defer theirs.Close()
	file, err := theirs.(*net.UnixConn).File()
	harness.Must(t, err)
	defer file.Close()
	cmd := harness.BrokerCommand(t, testenv.MemDir(t), "listeners=PLAINTEXT://127.0.0.1:0")
	cmd.Env, cmd.ExtraFiles = append(cmd.Environ(), "GOMEMLIMIT=64MiB", "STREAMBUS_FAILPOINTS=3"), []*os.File{file}
	p := harness.SpawnCommand(t, cmd)
	p.WaitReady()
	clock.Recv()
	c := startCoordinators(t, p)
	create := func() wire.ErrorCode {
		var resp wire.CreateTopicsResponse
		c.Call(4, &wire.CreateTopicsRequest{ValidateOnly: true,
			Topics: []wire.CreateTopicsRequestTopic{{Name: "large", NumPartitions: 1300, ReplicationFactor: 1}}}, &resp)
		return topicState.code(&resp)
	}
	idState.fill(c, "%030000d", 10_000)
	testenv.Eventually(t, "recent IDs keep the topic out", func() bool { return create() == wire.CodePolicyViolation })
	clock.Send("delay=0s full=false skew=3h")
	clock.Recv()
	confirm := fmt.Sprint("clock.confirmed.ms=", time.Now().Add(3*time.Hour).UnixMilli())
	harness.Must(t, exec.Command(cmd.Path, "config", "set", "--all-brokers", confirm, "--brokers", p.Endpoint).Run())
	testenv.Eventually(t, "old IDs do not", func() bool { return create() == wire.CodeNone })
}

// kafka-topics.sh --describe asks for the settings of all topics at once.
func TestDescribeAsManyTopicsAsFit(t *testing.T) {
	cmd := harness.BrokerCommand(t, testenv.MemDir(t), "listeners=PLAINTEXT://127.0.0.1:0")
	cmd.Env = append(cmd.Environ(), "GOMEMLIMIT=64MiB")
	p := harness.SpawnCommand(t, cmd)
	p.WaitReady()
	c, format := harness.Dial(t, p.Endpoint), "integration-test-%020d"
	var req wire.DescribeConfigsRequest
	for n := range topicState.fill(c, format, 10_000) {
		req.Resources = append(req.Resources, wire.DescribeConfigsRequestResource{ResourceType: 2, ResourceName: fmt.Sprintf(format, n)})
	}
	var resp wire.DescribeConfigsResponse
	c.Call(4, &req, &resp)
	if n := len(resp.Results); n < 1900 || n != len(req.Resources) || len(resp.Results[n-1].Configs) < 30 {
		t.Errorf("%d of %d topics are described", n, len(req.Resources))
	}
}

// A listing that exceeds the memory of one request gets an error code, and its connection stays open.
func TestOversizedListings(t *testing.T) {
	t.Parallel()
	cmd := harness.BrokerCommand(t, testenv.MemDir(t), "listeners=PLAINTEXT://127.0.0.1:0")
	cmd.Env = append(cmd.Environ(), "GOMEMLIMIT=64MiB")
	p := harness.SpawnCommand(t, cmd)
	p.WaitReady()
	c := startCoordinators(t, p)
	refused := func(what string, code wire.ErrorCode) {
		t.Helper()
		if code != wire.CodePolicyViolation {
			t.Errorf("%s: %v", what, code)
		}
	}

	// The lists grow across the limit in small steps, so that no size falls between an answer and a refusal.
	var ids wire.ListTransactionsResponse
	var groups wire.ListGroupsResponse
	for step, n := 0, 130; step < 15; step, n = step+1, 1 {
		format := fmt.Sprint(step, "-%030000d")
		idState.fill(c, format, n)
		groupState.fill(c, format, n)
		c.Call(0, new(wire.ListTransactionsRequest), &ids)
		c.Call(4, new(wire.ListGroupsRequest), &groups)
		if step == 0 && (len(ids.TransactionStates) != 180 || len(groups.Groups) != 180) {
			t.Errorf("%d IDs and %d groups are listed", len(ids.TransactionStates), len(groups.Groups))
		}
	}
	refused("all IDs", ids.ErrorCode)
	refused("all groups", groups.ErrorCode)
	c.Call(2, &wire.ListTransactionsRequest{DurationFilterMs: -1, TransactionalIDPattern: new("first-.*")}, &ids)
	if ids.ErrorCode != wire.CodeNone || len(ids.TransactionStates) != 50 {
		t.Errorf("with a filter: %v, %d IDs", ids.ErrorCode, len(ids.TransactionStates))
	}
	for command, want := range map[string]string{"group list": "raise that limit", "cluster": "request less at once"} {
		out, _ := exec.Command(cmd.Path, append(strings.Fields(command), "--brokers", p.Endpoint)...).CombinedOutput()
		if !strings.Contains(string(out), want) {
			t.Errorf("%s names no remedy: %.500s", command, out)
		}
	}

	var fetch wire.OffsetFetchRequest
	for n := range 100 {
		commit := groupState.request(fmt.Sprint("verbose-", n)).(*wire.OffsetCommitRequest)
		for i := range commit.Topics[0].Partitions {
			commit.Topics[0].Partitions[i].CommittedMetadata = new(strings.Repeat("m", 4000))
		}
		c.Call(8, commit, new(wire.OffsetCommitResponse))
		fetch.Groups = append(fetch.Groups, wire.OffsetFetchRequestGroup{GroupID: commit.GroupID, MemberEpoch: -1})
	}
	var offsets wire.OffsetFetchResponse
	c.Call(8, &fetch, &offsets)
	refused("the last group's offsets", offsets.Groups[99].ErrorCode)
	if len(offsets.Groups[75].Topics) != 1 {
		t.Errorf("offsets that fit: %v", offsets.Groups[75].ErrorCode)
	}

	memberState.fill(c, "%030000d", 145)
	var described wire.ConsumerGroupDescribeResponse
	c.Call(0, &wire.ConsumerGroupDescribeRequest{GroupIDs: []string{"000"}}, &described)
	refused("a group's members", described.Groups[0].ErrorCode)
}
