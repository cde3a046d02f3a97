package mirror

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// fakeSource starts a cluster with one record in the topic t, which group g has consumed. limits are its highest API
// versions; -1 hides an API.
func fakeSource(t *testing.T, limits map[kmsg.Key]int16, opts ...kfake.Opt) (*kfake.Cluster, *admin.Client) {
	t.Helper()
	versions := kversion.Tip()
	for key, highest := range limits {
		versions.SetMaxKeyVersion(int16(key), highest)
	}
	source, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1), kfake.SeedTopics(1, "t"), kfake.MaxVersions(versions)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(source.Close)
	c := harness.Client(t, source.ListenAddrs()[0])
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 1, -1)
	if err := errors.Join(c.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("old")}).FirstErr(),
		kadm.NewClient(c).CommitAllOffsets(t.Context(), "g", offsets)); err != nil {
		t.Fatal(err)
	}
	return source, harness.Connect(t, source.ListenAddrs()[0])
}

// The source offers the requests that identify topics by ID, but its metadata has no IDs.
func TestMirrorWithoutTopicIDs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	source, from := fakeSource(t, map[kmsg.Key]int16{kmsg.Metadata: 9})
	ctx, b := harness.Context(t), harness.Start(t, harness.MemDir(t))
	to := harness.Connect(t, b.Endpoint)
	if _, err := to.Cutover(ctx, from, admin.MirrorOptions{}); err != nil {
		t.Fatal(err)
	}
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 2, -1)
	if err := errors.Join(b.Client().ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("new")}).FirstErr(),
		b.Admin().CommitAllOffsets(ctx, "g", offsets), to.MirrorBack(ctx, from, admin.MirrorOptions{Until: true})); err != nil {
		t.Fatal(err)
	}
	if got := harness.ReadValues(t, harness.Client(t, source.ListenAddrs()[0], kgo.ConsumeTopics("t")), 2); fmt.Sprint(got) != "[old new]" {
		t.Errorf("the original cluster has %q", got)
	}
}

// Without the source's settings, records are mirrored, but the cutover needs a waiver.
func TestMirrorWithoutDescribeConfigs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	_, from := fakeSource(t, map[kmsg.Key]int16{kmsg.DescribeConfigs: -1, kmsg.DescribeACLs: -1})
	ctx, b := harness.Context(t), harness.Start(t, harness.MemDir(t))
	to := harness.Connect(t, b.Endpoint)
	if done, err := to.Cutover(ctx, from, admin.MirrorOptions{ACLs: true, Waive: []string{"access"}}); len(done) > 0 ||
		!strings.Contains(fmt.Sprint(err), "setting t/*: the source does not describe") {
		t.Fatalf("%v, %v", done, err)
	}
	if _, err := to.Cutover(ctx, from, admin.MirrorOptions{ACLs: true, Waive: []string{"setting:t/*"}}); err != nil {
		t.Fatal(err)
	}
	if end, _ := harness.Dial(t, b.Endpoint).Latest("t"); end != 1 {
		t.Errorf("the log ends at %d", end)
	}
}

// A DENY hides a topic from the mirror, although it may describe all others.
func TestMirrorNamesHiddenTopics(t *testing.T) {
	t.Parallel()
	source := harness.Start(t, harness.MemDir(t), harness.EnforceACLs, "allow.everyone.if.no.acl.found=true")
	a, b := newSite(t, source.Endpoint), startSite(t)
	a.create(nil, "t", "salaries")
	source.CreateACL(false, kmsg.ACLOperationAll, "salaries")
	checks, _ := b.VerifyMirror(b.ctx, a.Client, admin.MirrorOptions{})
	if !strings.Contains(fmt.Sprint(checks), "lacks DESCRIBE on topic salaries") {
		t.Errorf("the hidden topic is not named: %v", checks)
	}
}

// A source that lets everyone in has no ACLs to mirror, and the target must not lock its applications out.
func TestMirrorProvesAccess(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	source, target := harness.StartSASL(t, harness.MemDir(t), "allow.everyone.if.no.acl.found=true"), harness.StartSASL(t, harness.MemDir(t))
	source.CreatePartitionedTopic("t", 1)
	source.CreateUser("app", "secret", kadm.ScramSha512)
	ctx, from, to, o := harness.Context(t), harness.Connect(t, source.Endpoint), harness.Connect(t, target.Endpoint),
		admin.MirrorOptions{ACLs: true}
	if done, err := to.Cutover(ctx, from, o); len(done) > 0 || !strings.Contains(fmt.Sprint(err), "access topic/t: no ACL") {
		t.Fatalf("%v, %v", done, err)
	}
	if _, err := to.CreateACLs(ctx, []admin.ACL{{Principal: "User:app", Host: "*", Permission: "ALLOW", Operation: "ALL",
		Resource: "TOPIC", Name: "t", Pattern: "LITERAL"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := to.VerifyMirror(ctx, from, o); !strings.Contains(fmt.Sprint(err), "access user/app") {
		t.Fatalf("without the user: %v", err)
	}
	target.CreateUser("app", "secret", kadm.ScramSha512)
	if _, err := to.VerifyMirror(ctx, from, o); err != nil {
		t.Fatal(err)
	}
}

// A principal that may not read the target's ACLs and broker settings can mirror, but its cutover proves nothing.
func TestMirrorCutoverNeedsEvidence(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	source := startSite(t)
	target := startSite(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
	source.create(nil, "t")
	_, err := target.CreateACLs(target.ctx, []admin.ACL{{Principal: "User:other", Host: "*", Permission: "ALLOW", Operation: "ALL",
		Resource: "CLUSTER", Name: "kafka-cluster", Pattern: "LITERAL"}})
	target.must(err)
	done, err := target.Cutover(target.ctx, source.Client, admin.MirrorOptions{})
	if text := fmt.Sprint(err); len(done) > 0 || !strings.Contains(text, "--waive access") || !strings.Contains(text, "--waive broker") {
		t.Fatalf("%v, %v", done, err)
	}
	_, err = target.VerifyMirror(target.ctx, source.Client, admin.MirrorOptions{})
	wantError(t, err, "--waive access")
	target.must(target.Mirror(target.ctx, source.Client, admin.MirrorOptions{Until: true}))
}

func TestUnsupportedApplicationsAreNamed(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	// The source does not report log end offsets either, which needs no waiver without followers.
	source, from := fakeSource(t, map[kmsg.Key]int16{kmsg.OffsetForLeaderEpoch: -1})
	source.ControlKey(int16(kmsg.ListGroups), func(req kmsg.Request) (kmsg.Response, error, bool) {
		source.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
		resp.Groups = []kmsg.ListGroupsResponseGroup{{Group: "g", GroupType: "streams"}, {Group: "elsewhere", GroupType: "Streams"},
			{Group: "range", GroupType: "consumer"}, {Group: "custom", GroupType: "consumer"}}
		return resp, nil, true
	})
	source.ControlKey(int16(kmsg.ConsumerGroupDescribe), func(req kmsg.Request) (kmsg.Response, error, bool) {
		source.KeepControl()
		resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
		for _, name := range req.(*kmsg.ConsumerGroupDescribeRequest).Groups {
			resp.Groups = append(resp.Groups, kmsg.ConsumerGroupDescribeResponseGroup{Group: name, AssignorName: name})
		}
		return resp, nil, true
	})
	b := startSite(t)
	_, err := b.Cutover(b.ctx, from, admin.MirrorOptions{Rehearse: true})
	for _, text := range []string{"group.protocol=classic", "--waive 'group:g/group.protocol'", "elsewhere/", "custom/group.remote.assignor"} {
		wantError(t, err, text)
	}
	if strings.Contains(err.Error(), "range/") {
		t.Errorf("a supported assignor is named: %v", err)
	}
	_, err = b.Cutover(b.ctx, from, admin.MirrorOptions{Topics: []string{"t"}, Waive: []string{"group:g/group.protocol"}})
	if err != nil || b.offset("g", "t") != 1 {
		t.Errorf("the group is at %d: %v", b.offset("g", "t"), err)
	}
}

func TestReplicatedSourceWithoutLogEndOffsets(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	_, from := fakeSource(t, map[kmsg.Key]int16{kmsg.OffsetForLeaderEpoch: -1}, kfake.NumBrokers(3))
	// The target has fewer replicas.
	b, waive := startSite(t), []string{"setting"}
	b.must(b.Mirror(b.ctx, from, admin.MirrorOptions{Until: true, Waive: waive}))
	for _, rehearse := range []bool{true, false} {
		_, err := b.Cutover(b.ctx, from, admin.MirrorOptions{Rehearse: rehearse, Waive: waive})
		wantError(t, err, "--waive 'partition:*/log-end'")
	}
	b.wantFenced("t")
	_, err := b.Cutover(b.ctx, from, admin.MirrorOptions{Waive: append(waive, "partition:*/log-end")})
	b.must(err)
}

// Kafka before 2.1 reports no leader epochs.
func TestReplicatedSourceWithoutLeaderEpochs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	source, from := fakeSource(t, map[kmsg.Key]int16{kmsg.Metadata: 6}, kfake.NumBrokers(3))
	var logEnd atomic.Int64
	source.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		source.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: logEnd.Load()}}}}
		return resp, nil, req.(*kmsg.ListOffsetsRequest).ReplicaID == -2
	})
	// The target has fewer replicas.
	b, o := startSite(t), admin.MirrorOptions{Rehearse: true, Waive: []string{"setting"}}
	logEnd.Store(1)
	_, err := b.Cutover(b.ctx, from, o)
	b.must(err)

	logEnd.Store(2)
	impatient, err := admin.Connect(admin.Options{Brokers: source.ListenAddrs(), Timeout: 2 * time.Second})
	b.must(err)
	defer impatient.Close()
	testenv.Eventually(t, "verification names the record", func() bool {
		_, err := b.VerifyMirror(b.ctx, impatient, admin.MirrorOptions{})
		return strings.Contains(fmt.Sprint(err), "t-0/uncommitted: offsets 1 to 1")
	})
}

func TestSourceWithoutTransactionStates(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	source, from := fakeSource(t, map[kmsg.Key]int16{kmsg.ListTransactions: -1, kmsg.DescribeTransactions: -1})
	a, b := newSite(t, source.ListenAddrs()...), startSite(t)
	producer := a.client(kgo.TransactionalID("billing"), kgo.TransactionTimeout(harness.Forever), kgo.MaxVersions(kversion.V2_8_0()))
	a.must(producer.BeginTransaction())
	a.send(producer, "t", "paid")
	_, err := b.Cutover(b.ctx, from, admin.MirrorOptions{Rehearse: true})
	b.must(err)
	_, err = b.Cutover(b.ctx, from, admin.MirrorOptions{})
	wantError(t, err, "t-0/markers: the source does not report")
	_, err = b.VerifyMirror(b.ctx, from, admin.MirrorOptions{Waive: []string{"partition:t-0/markers"}})
	b.must(err)
	a.must(producer.EndTransaction(a.ctx, kgo.TryCommit))
	b.takeOver(a)
	b.want("t", "old paid")
}

// The transaction has no records, so only the coordinators show that the group's offsets may be outdated.
func TestOffsetsWithoutTheirMarker(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct {
		limits  map[kmsg.Key]int16
		pending bool
		state   string // of a transaction whose partitions are hidden
		listing int16  // the error code of ListTransactions
		want    string // the row's result
	}{
		"committed":               {pending: true, state: "PrepareCommit", want: "differs"},
		"open":                    {pending: true, state: "Ongoing"},
		"unrelated":               {state: "PrepareCommit"},
		"failed coordinator":      {pending: true, listing: kerr.UnknownServerError.Code, want: "differs"},
		"Kafka 2.5":               {limits: map[kmsg.Key]int16{kmsg.ListTransactions: -1, kmsg.OffsetFetch: 7}, pending: true, want: "differs"},
		"Kafka 2.5, none pending": {limits: map[kmsg.Key]int16{kmsg.ListTransactions: -1, kmsg.OffsetFetch: 7}},
		"Kafka 2.4":               {limits: map[kmsg.Key]int16{kmsg.ListTransactions: -1, kmsg.OffsetFetch: 6}, pending: true, want: "note"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, from := fakeSource(t, c.limits)
			b := startSite(t)
			b.must(b.Mirror(b.ctx, from, admin.MirrorOptions{Until: true}))
			if c.pending {
				newSite(t, source.ListenAddrs()...).beginCommit("g", "t")
			}
			source.ControlKey(int16(kmsg.ListTransactions), func(req kmsg.Request) (kmsg.Response, error, bool) {
				source.KeepControl()
				resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
				resp.ErrorCode, resp.TransactionStates = c.listing, []kmsg.ListTransactionsResponseTransactionState{{TransactionalID: "billing"}}
				return resp, nil, len(req.(*kmsg.ListTransactionsRequest).StateFilters) > 0
			})
			source.ControlKey(int16(kmsg.DescribeTransactions), func(req kmsg.Request) (kmsg.Response, error, bool) {
				source.KeepControl()
				resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
				resp.TransactionStates = []kmsg.DescribeTransactionsResponseTransactionState{{TransactionalID: "billing", State: c.state}}
				return resp, nil, req.(*kmsg.DescribeTransactionsRequest).TransactionalIDs[0] == "billing"
			})
			if c.want == "differs" { // the check waits for the whole timeout
				impatient, err := admin.Connect(admin.Options{Brokers: source.ListenAddrs(), Timeout: 2 * time.Second})
				b.must(err)
				defer impatient.Close()
				testenv.Eventually(t, "verification names the group", func() bool {
					_, err := b.VerifyMirror(b.ctx, impatient, admin.MirrorOptions{})
					return strings.Contains(fmt.Sprint(err), "g/markers: its offsets wait for a marker")
				})
				return
			}
			checks, err := b.VerifyMirror(b.ctx, from, admin.MirrorOptions{})
			if err != nil || strings.Contains(fmt.Sprint(checks), "note not verified") != (c.want == "note") {
				t.Errorf("%v, %v", checks, err)
			}
		})
	}
}

// beginCommit commits a group's offset in a transaction, and leaves that open.
func (s *site) beginCommit(group, topic string) {
	c := s.client(kgo.TransactionalID("billing"), kgo.TransactionTimeout(harness.Forever), kgo.MaxVersions(kversion.V2_8_0()))
	id, epoch, err := c.ProducerID(s.ctx)
	s.must(err)
	added, err := (&kmsg.AddOffsetsToTxnRequest{TransactionalID: "billing", ProducerID: id, ProducerEpoch: epoch, Group: group}).RequestWith(s.ctx, c)
	s.must(err)
	s.must(kerr.ErrorForCode(added.ErrorCode))
	req := kmsg.TxnOffsetCommitRequest{TransactionalID: "billing", ProducerID: id, ProducerEpoch: epoch, Group: group, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}}}}
	resp, err := req.RequestWith(s.ctx, c)
	s.must(err)
	s.must(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}
