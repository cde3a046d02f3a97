package groups

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// kip848Member returns a KIP-848 member of group g.
func kip848Member(t *testing.T, addr, id string, opts ...kgo.Opt) *kgo.Client {
	return (&harness.Broker{T: t, Endpoint: addr}).GroupMember(id,
		append([]kgo.Opt{kgo.ServerSideBalancer(), kgo.Balancers(kgo.CooperativeStickyBalancer())}, opts...)...)
}

// fillT writes n records round-robin to the four partitions of topic t.
func fillT(t *testing.T, addr string, n int) {
	t.Helper()
	p := harness.Client(t, addr, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i := range n {
		if err := p.ProduceSync(harness.Context(t),
			&kgo.Record{Topic: "t", Partition: int32(i % 4), Value: fmt.Append(nil, i)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// awaitStable waits until group g has n members that all have their target assignments.
func awaitStable(t *testing.T, addr string, n int) (d kadm.DescribedConsumerGroup) {
	t.Helper()
	adm := kadm.NewClient(harness.Client(t, addr))
	testenv.Eventually(t, fmt.Sprintf("stable with %d members", n), func() bool {
		all, err := adm.DescribeConsumerGroups(harness.Context(t), "g")
		if err != nil {
			t.Fatal(err)
		}
		d = all["g"]
		return d.State == "Stable" && len(d.Members) == n
	})
	return d
}

func TestKIP848ConsumerGroup(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), append(harness.FastHeartbeats, harness.AnyHTTP)...)
	ctx := harness.Context(t)
	adm := b.Admin()
	if _, err := adm.CreateTopic(ctx, 4, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	one := kip848Member(t, b.Endpoint, "one", kgo.InstanceID("first"), kgo.Rack("r1"))
	if d := awaitStable(t, b.Endpoint, 1); len(d.Members[0].Assignment["t"]) != 4 || d.AssignorName != "uniform" || d.Epoch != d.AssignmentEpoch {
		t.Errorf("one member: %+v", d)
	}
	two := kip848Member(t, b.Endpoint, "two")
	awaitStable(t, b.Endpoint, 2)
	fillT(t, b.Endpoint, 40)
	harness.ConsumeAndCommit(t, b.Endpoint, 10, one, two)
	d := awaitStable(t, b.Endpoint, 2)
	all := d.AssignedPartitions()
	if len(all["t"]) != 4 || !slices.ContainsFunc(d.Members, func(m kadm.ConsumerGroupMember) bool {
		return m.InstanceID != nil && *m.InstanceID == "first" && m.RackID != nil && *m.RackID == "r1" &&
			m.ClientID == "one" && m.ClientHost == "/127.0.0.1" &&
			m.MemberType == 1 && len(m.Assignment["t"]) == 2 && slices.Equal(m.SubscribedTopics, []string{"t"})
	}) {
		t.Errorf("two members: %+v", d)
	}
	if len(d.AuthorizedOperations) != 5 {
		t.Errorf("may do %v with the group", d.AuthorizedOperations)
	}
	if old, err := adm.DescribeGroups(ctx, "g"); err != nil || !errors.Is(old["g"].Err, kerr.GroupIDNotFound) {
		t.Errorf("DescribeGroups: %+v, %v", old, err)
	}
	listed, err := adm.ListGroupsByType(ctx, []string{"Consumer"}, "stable")
	if err != nil || len(listed) != 1 || listed["g"].State != "Stable" || listed["g"].ProtocolType != "consumer" {
		t.Errorf("listed: %+v, %v", listed, err)
	}
	checkAdminView(t, b.Endpoint)
	_, own := harness.HTTPGet(t, b.HTTPAddr(), "/metrics")
	if states, members := harness.Sample(t, own, `streambus_groups{state="Stable"}`),
		harness.Sample(t, own, `streambus_group_members`); states != "1" || members != "2" {
		t.Errorf("metrics: %s stable groups, %s members", states, members)
	}
	if resp, err := adm.DeleteGroup(ctx, "g"); !errors.Is(err, kerr.NonEmptyGroup) {
		t.Errorf("deleted with its members: %+v, %v", resp, err)
	}
	two.Close()
	awaitStable(t, b.Endpoint, 1)
}

// checkAdminView checks the admin client's description of a two-member group that has consumed all of t.
func checkAdminView(t *testing.T, addr string) {
	t.Helper()
	c := harness.Connect(t, addr)
	lags, err := c.Lags(t.Context(), "g")
	if err != nil || len(lags) != 4 {
		t.Fatalf("%+v, %v", lags, err)
	}
	for i, l := range lags {
		if l.State != "Stable" || l.Topic != "t" || l.Partition != int32(i) || l.Committed != 10 || l.End != 10 ||
			l.Lag != 0 || l.Member == "" || l.Client == "" {
			t.Errorf("%+v", l)
		}
	}
	members, err := c.Members(t.Context(), "g")
	if err != nil || len(members) != 2 || members[0].Partitions != 2 || len(members[1].Assigned) != 1 || members[0].Strategy != "uniform" {
		t.Errorf("%+v, %v", members, err)
	}
	if _, err := c.Lags(t.Context(), "none"); !errors.Is(err, kerr.GroupIDNotFound) {
		t.Errorf("none: %v", err)
	}
}

func TestGroupsByAdmin(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.Start(t, dir, harness.FastHeartbeats...)
	ctx := harness.Context(t)
	adm := b.Admin()
	if _, err := adm.CreateTopics(ctx, 2, 1, nil, "t", "u"); err != nil {
		t.Fatal(err)
	}
	offsets := kadm.Offsets{}
	offsets.AddOffset("t", 0, 3, -1)
	offsets.AddOffset("u", 1, 4, -1)
	m := b.GroupMember("m", kgo.InstanceID("static")) // of g, which reads t
	testenv.Eventually(t, "stable", func() bool {
		all, err := adm.DescribeGroups(ctx, "g")
		return err == nil && all["g"].State == "Stable"
	})
	all, err := adm.DescribeGroups(ctx, "g", "none")
	g := all["g"]
	if err != nil || len(g.Members) != 1 || g.ProtocolType != "consumer" || g.Members[0].ClientID != "m" ||
		g.Members[0].ClientHost != "/127.0.0.1" ||
		*g.Members[0].InstanceID != "static" || len(g.AuthorizedOperations) != 5 {
		t.Errorf("%+v, %v", g, err)
	}
	if a, ok := g.Members[0].Assigned.AsConsumer(); !ok || len(a.Topics) != 1 || len(a.Topics[0].Partitions) != 2 {
		t.Errorf("assigned: %+v", g.Members[0].Assigned)
	}
	if !errors.Is(all["none"].Err, kerr.GroupIDNotFound) {
		t.Errorf("none: %+v", all["none"])
	}
	if err := adm.CommitAllOffsets(ctx, "simple", offsets); err != nil {
		t.Fatal(err)
	}
	if resp, err := adm.DeleteOffsets(ctx, "g", kadm.TopicsSet{"t": {0: {}}, "u": {1: {}}}); err != nil ||
		!errors.Is(resp["t"][0], kerr.GroupSubscribedToTopic) || resp["u"][1] != nil {
		t.Errorf("offsets of subscribed and unsubscribed topics: %+v, %v", resp, err)
	}
	if resp, err := adm.DeleteOffsets(ctx, "simple", kadm.TopicsSet{"t": {0: {}, 9: {}}, "no": {0: {}}}); err != nil ||
		resp["t"][0] != nil || !errors.Is(resp["t"][9], kerr.UnknownTopicOrPartition) ||
		!errors.Is(resp["no"][0], kerr.UnknownTopicOrPartition) {
		t.Errorf("offsets: %+v, %v", resp, err)
	}
	if left, err := adm.FetchOffsets(ctx, "simple"); err != nil || len(left) != 1 || left["u"][1].At != 4 {
		t.Errorf("left: %+v, %v", left, err)
	}
	if _, err := adm.DeleteOffsets(ctx, "none", kadm.TopicsSet{"t": {0: {}}}); !errors.Is(err, kerr.GroupIDNotFound) {
		t.Errorf("offsets of no group: %v", err)
	}
	listed, err := adm.ListGroups(ctx)
	if err != nil || len(listed) != 2 || listed["simple"].State != "Empty" {
		t.Errorf("listed: %+v, %v", listed, err)
	}
	for group, want := range map[string]error{"g": kerr.NonEmptyGroup, "none": kerr.GroupIDNotFound, "simple": nil} {
		if _, err := adm.DeleteGroup(ctx, group); !errors.Is(err, want) {
			t.Errorf("delete %s: %v, want %v", group, err, want)
		}
	}
	leave := kadm.LeaveGroup("g").InstanceIDs("static", "stranger")
	if resp, err := adm.LeaveGroup(ctx, leave); err != nil || resp["static"].Err != nil ||
		!errors.Is(resp["stranger"].Err, kerr.UnknownMemberID) {
		t.Errorf("leave: %+v, %v", resp, err)
	}
	m.Close()
	testenv.Eventually(t, "deleted", func() bool { // the member may have rejoined before it closed
		_, err := adm.DeleteGroup(ctx, "g")
		if errors.Is(err, kerr.NonEmptyGroup) {
			_, err = adm.LeaveGroup(ctx, kadm.LeaveGroup("g").InstanceIDs("static"))
			return err != nil
		}
		return err == nil
	})
	b.Stop()
	b = harness.Start(t, dir, harness.FastHeartbeats...)
	if listed, err := b.Admin().ListGroups(ctx); err != nil || len(listed) != 0 {
		t.Errorf("after a restart: %+v, %v", listed, err)
	}
}

// Deleting a topic deletes its committed offsets permanently: neither a new topic of that name nor a restart brings
// them back.
func TestTopicDeletionDeletesOffsets(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.Start(t, dir)
	ctx := harness.Context(t)
	offsets := kadm.Offsets{}
	offsets.AddOffset("t", 0, 3, -1)
	offsets.AddOffset("kept", 0, 4, -1)
	if _, err := b.Admin().CreateTopics(ctx, 1, 1, nil, "t", "kept"); err != nil {
		t.Fatal(err)
	}
	if err := b.Admin().CommitAllOffsets(ctx, "g", offsets); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Admin().DeleteTopic(ctx, "t"); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Admin().CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	for _, when := range []string{"at once", "after a restart"} {
		testenv.Eventually(t, "gone "+when, func() bool { // when the tombstone is durable
			got, err := b.Admin().FetchOffsets(ctx, "g")
			return err == nil && len(got) == 1 && got["kept"][0].At == 4
		})
		b.Stop()
		b = harness.Start(t, dir)
	}
}

// Offsets with their own retention time expire at the configured check interval.
func TestOffsetsExpireOnTime(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), "offsets.retention.check.interval.ms=10")
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	c.CreateTopic("kept", 1)
	for topic, retention := range map[string]int64{"t": 1, "kept": -1} {
		req := new(wire.OffsetCommitRequest)
		req.Default()
		req.GroupID, req.RetentionTimeMs = "g", retention
		req.Topics = []wire.OffsetCommitRequestTopic{{Name: topic, Partitions: []wire.OffsetCommitRequestPartition{{CommittedOffset: 5}}}}
		var resp wire.OffsetCommitResponse
		c.Call(2, req, &resp)
		if resp.Topics[0].Partitions[0].ErrorCode != 0 {
			t.Fatalf("%+v", resp)
		}
	}
	testenv.Eventually(t, "expired", func() bool {
		got := fetchedOffsets(c, 8, wire.OffsetFetchRequestGroup{GroupID: "g"})
		return len(got.Topics) == 1 && got.Topics[0].Name == "kept"
	})
}

func TestOffsetMetadataLimitIsASetting(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), "offset.metadata.max.bytes=10")
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	for n, want := range map[int]wire.ErrorCode{10: wire.CodeNone, 11: wire.CodeOffsetMetadataTooLarge} {
		text := strings.Repeat("m", n)
		req := new(wire.OffsetCommitRequest)
		req.Default()
		req.GroupID, req.Topics = "g",
			[]wire.OffsetCommitRequestTopic{{Name: "t", Partitions: []wire.OffsetCommitRequestPartition{{CommittedMetadata: &text}}}}
		var resp wire.OffsetCommitResponse
		c.Call(8, req, &resp)
		if resp.Topics[0].Partitions[0].ErrorCode != want {
			t.Errorf("%d bytes: %v", n, resp.Topics[0].Partitions[0].ErrorCode)
		}
	}
}

// A group migrates to the KIP-848 protocol member by member, and back, while it consumes.
func TestBothProtocolsInOneGroup(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), harness.FastHeartbeats...)
	ctx := harness.Context(t)
	adm := b.Admin()
	if _, err := adm.CreateTopic(ctx, 4, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	read := func(want int, members ...*kgo.Client) {
		t.Helper()
		fillT(t, b.Endpoint, 8)
		for len(seen) < want {
			for _, m := range members {
				m.PollFetches(harness.Within(t,
					50*time.Millisecond)).EachRecord(func(r *kgo.Record) { seen[fmt.Sprint(r.Partition, r.Offset)] = true })
			}
			if ctx.Err() != nil {
				t.Fatalf("%d of %d records", len(seen), want)
			}
		}
	}
	old := b.GroupMember("old", kgo.Balancers(kgo.CooperativeStickyBalancer()))
	read(8, old)
	if d, err := adm.DescribeConsumerGroups(ctx, "g"); err != nil || !errors.Is(d["g"].Err, kerr.GroupIDNotFound) {
		t.Errorf("a classic group: %+v, %v", d, err)
	}
	fresh := kip848Member(t, b.Endpoint, "fresh")
	read(16, old, fresh)
	d := awaitStable(t, b.Endpoint, 2)
	types := map[string]int8{}
	for _, m := range d.Members {
		types[m.ClientID] = m.MemberType
		if len(m.Assignment["t"]) != 2 {
			t.Errorf("%s has %v", m.ClientID, m.Assignment)
		}
	}
	if types["old"] != wire.MemberTypeClassic || types["fresh"] != wire.MemberTypeConsumer {
		t.Errorf("%v", types)
	}
	fresh.Close()
	testenv.Eventually(t, "classic again", func() bool {
		all, err := adm.DescribeGroups(ctx, "g")
		return err == nil && all["g"].State == "Stable" && len(all["g"].Members) == 1
	})
	read(24, old)
}

// A regular-expression subscriber gains the partitions of new topics and loses those of deleted ones.
func TestConsumersSeeNewTopics(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), harness.FastHeartbeats...)
	ctx := harness.Context(t)
	adm := b.Admin()
	if _, err := adm.CreateTopics(ctx, 2, 1, nil, "ta", "other"); err != nil {
		t.Fatal(err)
	}
	m := b.Client(kgo.ConsumerGroup("g"), kgo.ConsumeRegex(), kgo.ConsumeTopics("^t.$"), kgo.DisableAutoCommit(), kgo.ServerSideBalancer(),
		kgo.Balancers(kgo.RangeBalancer()), kgo.MetadataMaxAge(50*time.Millisecond))
	defer m.Close()
	assigned := func(want string) {
		t.Helper()
		testenv.Eventually(t, "given "+want, func() bool {
			d := awaitStable(t, b.Endpoint, 1)
			got := []string{}
			for topic, partitions := range d.Members[0].Assignment {
				got = append(got, fmt.Sprint(topic, len(partitions)))
			}
			slices.Sort(got)
			return fmt.Sprint(got) == want
		})
	}
	assigned("[ta2]")
	if _, err := adm.CreateTopics(ctx, 3, 1, nil, "tb", "more"); err != nil {
		t.Fatal(err)
	}
	assigned("[ta2 tb3]")
	if _, err := adm.DeleteTopic(ctx, "ta"); err != nil {
		t.Fatal(err)
	}
	assigned("[tb3]")
}
