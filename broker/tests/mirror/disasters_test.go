package mirror

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
)

// catchUp mirrors another site until the standby is current, and stops.
func (s *site) catchUp(source *site) {
	s.t.Helper()
	status, stop := s.follow(source)
	testenv.Eventually(s.t, "the standby is current", func() bool {
		now := status()
		return !now.OffsetsCaughtUp.IsZero() && !slices.ContainsFunc(now.Topics, func(r admin.MirrorRow) bool { return r.CaughtUp.IsZero() })
	})
	stop()
}

func (s *site) delete(topic string) {
	s.t.Helper()
	_, err := s.adm.DeleteTopic(s.ctx, topic)
	s.must(err)
}

func (s *site) has(topic string) bool {
	s.t.Helper()
	all, err := kadm.NewClient(s.client()).ListTopics(s.ctx)
	s.must(err)
	return all.Has(topic)
}

// lost is a site whose brokers are gone.
func lost(t *testing.T) *site {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return &site{addrs: []string{listener.Addr().String()}} // it accepts connections, and never answers
}

// One forced cutover opens the topics and the registry, however the primary has failed.
func TestForcedCutoverNeedsNothingFromTheSource(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, fail := range map[string]func(*testing.T, *harness.Broker) admin.Options{
		"silent": func(t *testing.T, _ *harness.Broker) admin.Options { return admin.Options{Brokers: lost(t).addrs} },
		"emptied": func(t *testing.T, _ *harness.Broker) admin.Options {
			return admin.Options{Brokers: startSite(t).addrs}
		},
		"emptied, and used again": func(t *testing.T, _ *harness.Broker) admin.Options {
			s := startSite(t)
			s.create(nil, "t", "other")
			return admin.Options{Brokers: s.addrs}
		},
		"refusing the credentials": func(_ *testing.T, b *harness.Broker) admin.Options {
			return admin.Options{Brokers: []string{b.Endpoint}, User: "mirror", Password: "expired"}
		},
		"answering only for metadata": func(_ *testing.T, b *harness.Broker) admin.Options {
			return admin.Options{Brokers: []string{b.Endpoint}, Dial: func(ctx context.Context) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, "tcp", b.Endpoint)
				return onlyMetadata{conn}, err
			}}
		},
		"healthy": func(_ *testing.T, b *harness.Broker) admin.Options {
			return admin.Options{Brokers: []string{b.Endpoint}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			primary, standby := harness.Start(t, harness.MemDir(t), harness.AnyWeb), harness.Start(t, harness.MemDir(t), harness.AnyWeb)
			a, b := newSite(t, primary.Endpoint), newSite(t, standby.Endpoint)
			a.create(nil, "t")
			a.write("t", "one")
			primary.Registry().Want("POST /subjects/a/versions", harness.AvroBody("A"), 0, `"id":1,`)
			b.catchUp(a)

			source := fail(t, primary)
			source.Timeout = time.Second
			failed, err := admin.Connect(source)
			b.must(err)
			defer failed.Close()
			var table string
			o := standbyOptions
			o.Force, o.Report = true, func(c []admin.MirrorCheck) { table = fmt.Sprint(c) }
			if opened, err := b.Cutover(harness.Context(t), failed, o); err != nil || len(opened) != 2 || !strings.Contains(table, "current as of") {
				t.Fatalf("cut over %v: %v\n%s", opened, err, table)
			}
			b.write("t", "two")
			b.want("t", "one two")
			standby.Registry().Want("POST /subjects/b/versions", harness.AvroBody("B"), 0, `"id":1000002,`)
		})
	}
}

// onlyMetadata is a connection that drops all requests but ApiVersions and Metadata.
type onlyMetadata struct{ net.Conn }

func (c onlyMetadata) Write(request []byte) (int, error) {
	if key := wire.Key(binary.BigEndian.Uint16(request[4:])); key != wire.KeyAPIVersions && key != wire.KeyMetadata {
		return len(request), nil
	}
	return c.Conn.Write(request)
}

// No command copies the standby's topics back to the primary, or reports success for the wrong direction.
func TestWrongDirection(t *testing.T) {
	t.Parallel()
	a, b := startSite(t), startSite(t)
	a.create(nil, "t", "deleted")
	a.write("deleted", "erased")
	b.catchUp(a)
	a.delete("deleted")
	const advice = "exchange --from and --bootstrap-server"
	wantError(t, a.Mirror(a.ctx, b.Client, standbyOptions), advice)
	for _, force := range []bool{false, true} {
		_, err := a.Cutover(a.ctx, b.Client, admin.MirrorOptions{Force: force})
		wantError(t, err, advice)
	}
	_, err := a.reverse(b, admin.ReverseOptions{Save: t.TempDir()})
	wantError(t, err, "no topic has been cut over")
	_, err = b.reverse(a, admin.ReverseOptions{Save: t.TempDir()})
	wantError(t, err, "no topic has been cut over")
	a.write("t", "writable")
	if a.has("deleted") {
		t.Error("the deleted topic is back")
	}
}

// The primary's host name may already point to the standby, or to an emptied primary. No command mirrors a topic into itself,
// or advises deleting what may be the only copy.
func TestSourceIsNotThePrimary(t *testing.T) {
	t.Parallel()
	a, b, emptied := startSite(t), startSite(t), startSite(t)
	a.create(nil, "t")
	a.write("t", "one")
	b.catchUp(a)
	emptied.create(nil, "t")
	o := standbyOptions
	wantRefusal := func(err error, advice string) {
		t.Helper()
		wantError(t, err, advice)
		if strings.Contains(err.Error(), "delete") {
			t.Errorf("it advises a deletion: %v", err)
		}
	}
	wantRefusal(b.Mirror(b.ctx, emptied.Client, o), "the only copy")
	wantRefusal(b.Mirror(b.ctx, b.Client, o), "is its own source")
	_, err := b.Cutover(b.ctx, b.Client, admin.MirrorOptions{Force: true})
	b.must(err)
	b.write("t", "two")
	wantRefusal(b.Mirror(b.ctx, b.Client, o), "is its own source")
	wantRefusal(b.MirrorBack(b.ctx, b.Client, o), "is its own source")
	b.want("t", "one two")
}

// Topics are created, re-created and deleted around a failover. The cutover names what the mirror had seen, and the reversal
// saves the records of each.
func TestReverseAccountsForEveryTopic(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a, b, dir := startSite(t), startSite(t), t.TempDir()
	a.create(nil, "deleted-there", "recreated-here", "recreated-there", "same", "_own")
	for _, topic := range []string{"deleted-there", "recreated-here", "recreated-there"} {
		a.write(topic, "mirrored")
	}
	b.catchUp(a)
	// The group keeps the mirror from setting the old copy aside.
	b.commit("local", "recreated-here", 1)
	a.delete("recreated-here")
	a.create(nil, "recreated-here")
	status, stop := b.follow(a)
	testenv.Eventually(t, "the mirror has stopped following", func() bool { return len(status().Differences) > 0 })
	stop()
	a.create(nil, "newest", "newest-on-both")
	changed := []string{"deleted-there", "newest", "newest-on-both", "recreated-here", "recreated-there"}
	for _, topic := range changed {
		a.write(topic, "unmirrored")
	}
	opened, err := b.force(lost(t))
	wantError(t, err, "recreated-here was deleted and re-created")
	if len(opened) != 4 {
		t.Fatalf("cut over %v", opened)
	}
	b.delete("deleted-there")
	b.delete("recreated-there")
	b.create(nil, "newest-on-both", "recreated-there")
	b.write("newest-on-both", "later")

	_, err = a.reverse(b, admin.ReverseOptions{})
	for _, topic := range changed {
		wantError(t, err, "topic "+topic+" is kept")
		a.wantFenced(topic)
	}
	a.wantReverse(b, admin.ReverseOptions{Save: dir}, "deleted-there deleted 1/0/1, newest deleted 1/0/0, newest-on-both deleted 1/0/0, "+
		"recreated-here deleted 1/0/0, recreated-there deleted 1/0/1, same already_reversed 0/0/0")
	for _, topic := range changed {
		if got := savedValues(t, dir, topic, "unmirrored"); !slices.Equal(got, []string{"unmirrored"}) {
			t.Errorf("%s: saved %q", topic, got)
		}
	}
	a.write("_own", "writable")
	a.takeOver(b)
	a.want("newest-on-both", "later")
	if a.has("deleted-there") {
		t.Error("the deleted topic is back")
	}
}

// A mirror topic gets the source's replication factor. A topic that a reversal replaces keeps its own, and its settings.
func TestRoundTripKeepsTheTopic(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	cluster := func() *site {
		return newSite(t, harness.StartCluster(t, "default.replication.factor=1", "min.insync.replicas=1").Brokers[0].Endpoint)
	}
	a, single, other := cluster(), startSite(t), cluster()
	_, err := a.CreateTopics(a.ctx, admin.NewTopic{Partitions: 1, Replication: 3, Settings: map[string]string{"local.retention.ms": "5000"}}, "t")
	a.must(err)
	a.write("t", "one")
	wantReplicas := func(s *site, topic string) {
		t.Helper()
		all, err := kadm.NewClient(s.client()).ListTopics(s.ctx, topic)
		s.must(err)
		if len(all[topic].Partitions[0].Replicas) != 3 {
			t.Errorf("%s has the replicas %v", topic, all[topic].Partitions[0].Replicas)
		}
	}
	other.catchUp(a)
	wantReplicas(other, "t")
	wantReplicas(other, "__streambus_mirror_state")

	single.takeOver(a)
	a.write("t", "unmirrored")
	a.wantReverse(single, admin.ReverseOptions{Save: t.TempDir()}, "t deleted 1/0/0")
	a.takeOver(single)
	wantReplicas(a, "t")
	if got, err := a.Settings(a.ctx, admin.Resource{Topic: "t"}, true, "local.retention.ms"); err != nil || got[0].Value != "5000" {
		t.Errorf("the topic has %+v, %v", got, err)
	}

	other.delete("t")
	testenv.Eventually(t, "the topic is deleted", func() bool { return !other.has("t") })
	other.must(other.Mirror(other.ctx, a.Client, admin.MirrorOptions{Until: true, Replicas: 1}))
	_, err = other.VerifyMirror(other.ctx, a.Client, admin.MirrorOptions{})
	wantError(t, err, "t/replication.factor")
}

// Each lasting difference is in the mirror's status until it is removed, and a forced cutover names it.
func TestLastingDifferences(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	allow := func(principal, operation, resource, name string) admin.ACL {
		return admin.ACL{Principal: principal, Host: "*", Permission: "ALLOW", Operation: operation, Resource: resource, Name: name, Pattern: "LITERAL"}
	}
	grant := func(s *site, acls ...admin.ACL) {
		_, err := s.CreateACLs(s.ctx, acls)
		s.must(err)
	}
	deny := func(operation, resource, name string) func(_, b *site) {
		return func(_, b *site) {
			denied := allow("User:ANONYMOUS", operation, resource, name)
			denied.Permission = "DENY"
			grant(b, allow("User:*", "ALL", resource, name), denied)
		}
	}
	for name, c := range map[string]struct {
		cause  func(a, b *site)
		want   string
		remedy func(b *site)
	}{
		"a rehearsal has committed": {
			func(a, b *site) { b.commit("g", "t", 2); a.commit("g", "t", 3) }, "group delete g",
			func(b *site) { _, err := b.adm.DeleteGroup(b.ctx, "g"); b.must(err) }},
		"a rehearsal has read ahead": {func(a, b *site) { b.commit("g", "t", 3); a.commit("g", "t", 2) }, "group delete g", nil},
		"records are deleted": {func(_, b *site) {
			var before kadm.Offsets
			before.AddOffset("t", 0, 2, -1)
			_, err := b.adm.DeleteRecords(b.ctx, before)
			b.must(err)
		}, "the target has deleted offsets 0 to 1", nil},
		"ACLs cannot be created": {func(a, b *site) {
			deny("ALTER", "CLUSTER", "kafka-cluster")(a, b)
			grant(a, allow("User:app", "READ", "GROUP", "other"))
		}, "needs ALTER on the cluster", nil},
		"offsets cannot be committed": {func(a, b *site) { deny("READ", "GROUP", "g")(a, b); a.commit("g", "t", 2) }, "needs READ on group g", nil},
		"topics cannot be opened":     {deny("ALTER_CONFIGS", "TOPIC", "t"), "needs ALTER_CONFIGS on these topics", nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			open := []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true"}
			a, b := startSite(t, open...), startSite(t, open...)
			a.create(nil, "t")
			a.write("t", "one", "two", "three")
			a.commit("g", "t", 1)
			b.catchUp(a)
			c.cause(a, b)
			status, stop := b.follow(a)
			testenv.Eventually(t, "the status says "+c.want, func() bool { return strings.Contains(fmt.Sprint(status().Differences), c.want) })
			if c.remedy != nil {
				c.remedy(b)
				testenv.Eventually(t, "the group follows", func() bool { return len(status().Differences) == 0 && b.offset("g", "t") == 3 })
			}
			stop()
			_, err := b.force(lost(t))
			if c.remedy != nil {
				b.must(err)
			} else {
				wantError(t, err, c.want)
				if !errors.Is(err, admin.ErrMirrorDiffers) {
					t.Errorf("%v is no difference", err)
				}
			}
		})
	}
}

// Verification counts the finished jobs that the target would deliver again.
func TestFinishedJobsAboveTheStartOffset(t *testing.T) {
	t.Parallel()
	primary := harness.Start(t, harness.MemDir(t))
	m := harness.JoinShareGroup(primary, "jobs", "slow", "b", "c", "d")
	m.Fetch(4, "- - - [{0 3 1}]")
	m.Fetch(0, "- - - []", harness.Acknowledgement(1, wire.AcknowledgeAccept), harness.Acknowledgement(2, wire.AcknowledgeAccept))
	a, b := newSite(t, primary.Endpoint), startSite(t)
	b.catchUp(a)
	if checks, err := b.VerifyMirror(b.ctx, a.Client, standbyOptions); err != nil || !strings.Contains(fmt.Sprint(checks), "deliver 2 finished") {
		t.Errorf("%v: %v", err, checks)
	}
}
