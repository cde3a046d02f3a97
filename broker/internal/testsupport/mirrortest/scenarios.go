package mirrortest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const stateTopic = "__streambus_mirror_state"

var withAuthorizer = []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"}

var scenarios = []struct {
	name   string
	run    func(*env)
	target []string // settings
}{
	{"emptied", emptiedPartitions, nil},
	{"compacted", compactedHead, nil},
	{"tombstones", removedTombstones, nil},
	{"settings", settingsConverge, []string{"min.insync.replicas=2", "log.retention.check.interval.ms=50"}},
	{"declared", topicManager, nil},
	{"replaced", replacedSource, nil},
	{"stateless", resumesWithoutState, []string{"min.insync.replicas=2"}},
	{"groups", movedGroups, nil},
	{"members", groupWithMembers, []string{"group.initial.rebalance.delay.ms=0"}},
	{"acls", revokedACLs, withAuthorizer},
	{"running", badTopicsBesideGoodOnes, nil},
	{"permissions", missingPermissions, nil},
	{"transactions", openTransaction, nil},
	{"verify", verifyFindsDifferences, nil},
	{"race", cutoverBesideNewMirror, nil},
	{"failback", failback, nil},
}

// emptiedPartitions: a partition without records keeps its offsets, whether or not the target holds older records.
func emptiedPartitions(e *env) {
	idle, overtaken, partly := e.source.create("idle"), e.source.create("overtaken"), e.source.create("partly")
	for _, topic := range []string{idle, overtaken, partly} {
		e.source.produce(topic, "old", 100)
	}
	e.source.commit("g", idle, 100)
	e.source.deleteRecords(idle, 100)
	e.must(e.once(e.options()))
	for _, topic := range []string{overtaken, partly} {
		e.source.produce(topic, "missed", 400)
	}
	e.source.deleteRecords(overtaken, 500)
	e.source.deleteRecords(partly, 333)
	e.must(e.cutover(e.options()))
	e.target.wantSpan(idle, 100, 100)
	e.target.wantSpan(overtaken, 500, 500)
	e.target.wantSpan(partly, 333, 500)
	e.wantNote(overtaken + "-0 lacks offsets 100 to 499")

	e.target.produce(idle, "new", 150)
	if got := e.target.read(idle, e.target.committed("g", idle), 150); string(got[0].Value) != "new0" {
		e.Errorf("the group continues with %q", got[0].Value)
	}
}

// compactedHead: an offset whose record was compacted away stays in range, and a compacted topic's start is mirrored.
func compactedHead(e *env) {
	table := e.source.create("table", "cleanup.policy=compact", "segment.bytes=1048576", "min.cleanable.dirty.ratio=0.01")
	e.source.produce(table, "key", 10)
	producer := e.source.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 3 { // each rolls a segment
		e.must(producer.ProduceSync(e.ctx, &kgo.Record{Topic: table, Key: []byte("key"), Value: make([]byte, 600_000)}).FirstErr())
	}
	e.eventually("the first batch is compacted", func() bool { return e.source.read(table, 0, 1)[0].Offset >= 10 })
	e.source.commit("g", table, 3)
	purged := e.source.create("purged")
	e.source.produce(purged, "key", 10)
	e.source.deleteRecords(purged, 10)
	e.source.set(purged, "cleanup.policy", "compact")

	e.must(e.cutover(e.options()))
	e.target.wantSpan(table, 0, e.source.span(table).end)
	e.target.wantSpan(purged, 10, 10)
	e.target.wantCommitted("g", table, 3)
	e.target.read(table, 3, 1)
}

// removedTombstones: while the mirror is stopped, the source removes what the copies of two topics need. Those stop before
// the gap, and are rebuilt. A topic that has lost only overwritten values continues, and so does a quiet one.
func removedTombstones(e *env) {
	create := func(name string) string {
		topic := e.source.create(name, "cleanup.policy=compact", "segment.bytes=1048576", "min.cleanable.dirty.ratio=0.01",
			"delete.retention.ms=1")
		e.source.produce(topic, "kept", 1)
		return topic
	}
	deleted, aborted, updated, quiet := create("deleted"), create("aborted"), create("updated"), create("quiet")
	e.source.produce(deleted, "key", 1)
	e.source.commit("g", deleted, 1)
	e.source.produce(updated, "key", 1)
	txn := e.source.client(kgo.TransactionalID(e.prefix+"p"), kgo.TransactionTimeout(10*time.Minute))
	e.must(txn.BeginTransaction())
	e.must(txn.ProduceSync(e.ctx, records(aborted, "kept", 1)...).FirstErr())
	e.must(e.once(e.options()))

	producer := e.source.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	e.must(producer.ProduceSync(e.ctx, &kgo.Record{Topic: deleted, Key: []byte("key")}).FirstErr())
	e.must(txn.EndTransaction(e.ctx, kgo.TryAbort))
	e.source.produce(updated, "key", 1)
	e.source.produce(updated, "key", 1)
	for _, topic := range []string{deleted, aborted, updated} {
		e.eventually("offset 2 of "+topic+" is removed", func() bool {
			e.must(producer.ProduceSync(e.ctx, &kgo.Record{Topic: topic, Key: []byte("busy"), Value: make([]byte, 600_000)}).FirstErr())
			reader := e.source.client(kgo.KeepControlRecords(), kgo.FetchMaxWait(100*time.Millisecond),
				kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(2)}}))
			defer reader.Close()
			got := reader.PollRecords(e.ctx, 1).Records()
			return len(got) > 0 && got[0].Offset > 2
		})
	}
	e.must(txn.BeginTransaction())
	e.must(txn.ProduceSync(e.ctx, records(aborted, "next", 1)...).FirstErr())
	e.must(txn.EndTransaction(e.ctx, kgo.TryCommit))

	// A group that consumes from the target would lose its offsets, so that topic waits for the operator.
	e.target.commit("local", aborted, 1)
	setDeletion := func(on string) {
		_, err := e.target.AlterSettings(e.ctx, admin.Resource{}, map[string]string{"delete.topic.enable": on}, nil, false)
		e.must(err)
	}
	setDeletion("false") // stops the other rebuild where a kill would do most harm
	stale := []string{"key of the record at offset 1", "transaction at offset 1"}
	e.wantDifference(e.cutover(e.options()), stale...)
	e.wantDifference(e.verify(e.options()), stale...)
	e.wantNote("group " + e.prefix + "local consumes it on the target")
	e.target.wantSpan(deleted, 0, 2)
	e.target.wantSpan(aborted, 0, 2)
	e.must(e.verify(e.options(updated, quiet)))
	if old := e.target.oldCopies(); len(old) != 1 || string(e.target.read(old[0], 1, 1)[0].Key) != "key" {
		e.Fatalf("the old copies are %q", old)
	}

	setDeletion("true")
	forced := e.options()
	forced.Force = true
	err := e.cutover(forced)
	e.wantDifference(err, "copy of "+aborted)
	if strings.Contains(err.Error(), deleted) {
		e.Errorf("the topic that was rebuilt still differs: %v", err)
	}
	e.target.wantSpan(deleted, 0, e.source.span(deleted).end)
	if got := e.target.read(deleted, 0, 2); string(got[0].Key) != "kept" || string(got[1].Key) != "busy" {
		e.Errorf("the new copy begins with the keys %s and %s", got[0].Key, got[1].Key)
	}
	e.target.wantCommitted("g", deleted, 1)
	e.eventually("the old copy is deleted", func() bool { return len(e.target.oldCopies()) == 0 })
	e.wantDifference(e.verify(e.options()), "copy of "+aborted)
}

// oldCopies returns the topics in which rebuilds keep old copies.
func (c *cluster) oldCopies() []string {
	all, err := c.adm.ListTopics(c.e.ctx)
	c.e.must(err)
	return slices.DeleteFunc(all.Names(), func(name string) bool { return !strings.HasPrefix(name, "__streambus_mirror_old.") })
}

// settingsConverge: what decides retention follows the source, inherited or not. Inherited durability does not.
func settingsConverge(e *env) {
	ledger := e.source.create("ledger")
	own := e.source.create("own", "min.insync.replicas=1", "retention.ms=1000000000", "segment.ms=5000000")
	old := records(ledger, "k", 100)
	for _, r := range old {
		r.Timestamp = time.Now().AddDate(0, 0, -30)
	}
	e.must(e.source.client().ProduceSync(e.ctx, old...).FirstErr())
	e.must(e.once(e.options()))
	e.target.wantSetting(ledger, "retention.ms", "-1", false)
	e.target.wantSetting(ledger, "max.message.bytes", "3000000", false)
	e.target.wantSetting(ledger, "min.insync.replicas", "2", false)
	e.target.wantSetting(own, "min.insync.replicas", "1", true)
	e.wantNote("set retention.ms=-1, which the source inherits")
	e.wantNote("min.insync.replicas=1 as on the source, which is less durable")

	e.source.set(own, "min.insync.replicas", "")
	e.source.set(own, "retention.ms", "")
	e.source.set(own, "cleanup.policy", "compact,delete")
	e.target.set(ledger, "min.insync.replicas", "3")
	e.target.set(ledger, "retention.ms", "1") // a mirror topic does not apply it
	control := e.target.create("control", "retention.ms=1")
	for end := range int64(2) { // the second retention check has visited every topic
		e.target.produce(control, "k", 1)
		e.eventually("retention has run", func() bool { return e.target.span(control).start > end })
	}
	e.wantDifference(e.verify(e.options()), own+"/retention.ms", own+"/cleanup.policy", ledger+"/retention.ms")
	e.must(e.cutover(e.options()))
	e.target.wantSetting(own, "min.insync.replicas", "2", false)
	e.target.wantSetting(own, "retention.ms", "-1", false)
	e.target.wantSetting(own, "segment.ms", "5000000", true)
	e.target.wantSetting(ledger, "min.insync.replicas", "3", true)
	e.target.wantSpan(ledger, 0, 100)
}

// topicManager: a tool that deletes the overrides that the source lacks changes nothing, before or after the cutover.
// One topic is as earlier releases began it, with the mirror's state in overrides.
func topicManager(e *env) {
	fresh, begun := e.source.create("fresh", "segment.ms=5000000"), e.source.create("begun", "segment.ms=5000000")
	e.target.create(begun, "mirror.enable=true", "retention.ms=-1")
	reconcile := func(mirrored string) {
		for _, topic := range []string{fresh, begun} {
			replaced, err := e.target.adm.AlterTopicConfigsState(e.ctx, []kadm.AlterConfig{{Name: "segment.ms", Value: new("5000000")}}, topic)
			e.must(errors.Join(err, replaced[0].Err))
			e.target.set(topic, "mirror.enable", "")
			e.target.set(topic, "retention.ms", "")
			e.target.wantSetting(topic, "mirror.enable", mirrored, false)
			e.target.wantSetting(topic, "retention.ms", "-1", false)
		}
	}
	stop := e.background(e.options())
	e.eventually("the settings are mirrored", func() bool {
		_, first := e.target.setting(fresh, "segment.ms")
		_, second := e.target.setting(begun, "segment.ms")
		return first && second
	})
	stop()
	reconcile("true")
	e.must(e.cutover(e.options()))
	described, err := e.target.adm.DescribeTopicConfigs(e.ctx, fresh, begun)
	e.must(err)
	for _, topic := range described {
		for _, c := range topic.Configs {
			if c.Source.String() == "DYNAMIC_TOPIC_CONFIG" && c.Key != "segment.ms" {
				e.Errorf("MirrorMaker would copy %s of %s", c.Key, topic.Name)
			}
		}
	}
	reconcile("false")
	e.must(e.verify(e.options()))
}

// replacedSource: a re-created topic is mirrored again, and its old copy is kept. A wrong --from is refused.
func replacedSource(e *env) {
	orders, good := e.source.create("orders"), e.source.create("good")
	e.source.produce(orders, "old", 100)
	e.must(e.once(e.options()))
	e.source.delete(orders)
	e.source.create(orders)
	e.source.produce(orders, "new", 150)
	e.source.produce(good, "k", 5)
	e.wantDifference(e.verify(e.options()), "re-created on the source")

	other := e.newTarget()
	other.create(good)
	if err := e.target.Mirror(e.ctx, other.Client, admin.MirrorOptions{}); err == nil || !strings.Contains(err.Error(),
		"--from names cluster") {
		e.Errorf("mirroring from another cluster: %v", err)
	}

	e.must(e.cutover(e.options()))
	if old := e.target.oldCopies(); len(old) != 1 || string(e.target.read(old[0], 0, 100)[99].Value) != "old99" {
		e.Errorf("the old copies are %q", old)
	}
	e.target.wantSpan(orders, 0, 150)
}

// resumesWithoutState: mirror topics that an earlier release has left have no state. They resume, and a source log that
// was truncated or rewritten is recognized by its records alone.
func resumesWithoutState(e *env) {
	same, shorter, rewritten := e.source.create("same"), e.source.create("shorter"), e.source.create("rewritten")
	for _, topic := range []string{same, shorter, rewritten} {
		e.source.produce(topic, "old", 100)
	}
	e.source.commit("stale", same, 10)
	e.source.commit("moved", same, 10)
	e.must(e.once(e.options()))
	e.target.delete(stateTopic)
	e.target.set(same, "min.insync.replicas", "1") // the source's inherited value, which that release pinned
	e.target.commit("moved", same, 90)

	e.source.produce(same, "new", 50)
	e.source.commit("stale", same, 120)
	for topic, n := range map[string]int{shorter: 40, rewritten: 100} {
		e.source.delete(topic)
		e.source.create(topic)
		e.source.produce(topic, "new", n)
	}
	e.source.produce(rewritten, "more", 50)
	e.wantDifference(e.once(e.options()), "partition 0 ends at 40 there", "other records at offset 99")
	e.target.wantSpan(same, 0, 150)
	e.target.wantSpan(rewritten, 0, 100)
	e.target.wantCommitted("stale", same, 120)
	e.target.wantCommitted("moved", same, 90)
	e.target.wantSetting(same, "min.insync.replicas", "2", false)
}

// groupWithMembers: a group that has had a member on the target is not rewound by a later process.
func groupWithMembers(e *env) {
	orders := e.source.create("orders")
	e.source.produce(orders, "k", 100)
	e.source.commit("g", orders, 50)
	stop := e.background(e.options())
	e.eventually("the offset is mirrored", func() bool { return e.target.committed("g", orders) == 50 })
	member := e.target.client(kgo.ConsumerGroup(e.prefix+"g"), kgo.ConsumeTopics(orders), kgo.DisableAutoCommit())
	e.eventually("the member is noticed", func() bool { return strings.Contains(e.said(), "has members") })
	stop()
	member.Close()
	e.source.commit("g", orders, 10)
	e.must(e.cutover(e.options()))
	e.target.wantCommitted("g", orders, 50)
}

// movedGroups: each run is a new process to the mirror, and none of these consumers ever shows as a member.
func movedGroups(e *env) {
	orders := e.source.create("orders")
	e.source.produce(orders, "k", 1000)
	for _, group := range []string{"ahead", "replaying", "rewound", "deleted", "split"} {
		e.source.commit(group, orders, 100)
	}
	e.must(e.once(e.options()))
	e.target.commit("ahead", orders, 1000)
	e.target.commit("replaying", orders, 0)
	e.source.commit("rewound", orders, 50)
	_, err := e.source.adm.DeleteGroup(e.ctx, e.prefix+"deleted")
	e.must(err)
	e.target.commit("split", orders, 200)
	e.source.commit("split", orders, 300)

	e.wantDifference(e.cutover(e.options()), "split", "consumed on both clusters")
	force := e.options()
	force.Force = true
	e.must(e.cutover(force))
	for group, want := range map[string]int64{"ahead": 1000, "replaying": 0, "rewound": 50, "deleted": -1, "split": 200} {
		e.target.wantCommitted(group, orders, want)
	}
}

// revokedACLs: an ACL that is revoked on either cluster stays revoked.
func revokedACLs(e *env) {
	salaries := e.source.create("salaries")
	read := func(user string) admin.ACL { return e.allow(user, "READ", "TOPIC", salaries) }
	group := e.allow("alice", "READ", "GROUP", "billing")
	cluster, unrelated := e.allow("alice", "ALTER", "CLUSTER", "kafka-cluster"), e.allow("alice", "READ", "TOPIC", "secrets")
	e.source.grant(read("alice"), read("bob"), read("carol"), group, cluster, unrelated)
	e.target.grant(read("own"))
	o := e.options()
	o.ACLs = true
	e.must(e.once(o))
	e.source.revoke(read("bob"))
	e.target.revoke(read("carol"))
	e.source.grant(read("dave"))
	e.wantDifference(e.verify(o), "bob", "dave")
	e.must(e.cutover(o))
	for a, want := range map[admin.ACL]bool{
		read("alice"): true, read("bob"): false, read("carol"): false, read("dave"): true, read("own"): true,
		group: true, cluster: false, unrelated: false,
	} {
		if e.target.has(a) != want {
			e.Errorf("the target has %+v: %t, want %t", a, !want, want)
		}
	}

	// Cleaning up the source after a cutover does not lock clients out of the target.
	e.source.grant(e.allow("alice", "ALL", "TOPIC", e.source.create("next")))
	e.source.revoke(read("alice"))
	e.must(e.once(o))
	if !e.target.has(read("alice")) {
		e.Error("an ACL of a topic that is cut over was deleted")
	}

	_, err := e.newTarget().VerifyMirror(e.ctx, e.source.Client, o)
	e.wantDifference(err, "the target does not authorize clients")
}

// badTopicsBesideGoodOnes: a running mirror follows new topics and partitions, whatever happens to other topics.
func badTopicsBesideGoodOnes(e *env) {
	live, deleted, moved, taken := e.source.create("live"), e.source.create("deleted"), e.source.create("moved"), e.source.create("taken")
	e.target.create(taken)
	for _, topic := range []string{live, deleted, moved, taken} {
		e.source.produce(topic, "k", 10)
	}
	e.background(e.options())
	e.eventually("it is mirrored", func() bool { return e.target.span(deleted).end == 10 })
	e.source.delete(deleted)
	e.must(e.cutover(e.options(moved)))

	e.source.produce(moved, "forgotten", 1)
	e.source.deleteRecords(moved, 5)
	e.source.produce(live, "k", 10)
	e.source.commit("g", live, 15)
	_, err := e.source.adm.UpdatePartitions(e.ctx, 2, live)
	e.must(err)
	late := e.source.create("late")
	e.source.produce(late, "k", 3)
	e.eventually("the good topics converge", func() bool {
		return e.target.span(late).end == 3 && e.verify(e.options(live)) == nil && e.row(live).Partitions == 2 && e.row(live).Lag == 0
	})
	if r := e.row(taken); !r.LagUnknown || r.Lag == 0 || r.Error == "" {
		e.Errorf("progress of %s: %+v", taken, r)
	}
	e.wantNote(deleted + " was deleted on the source")
	e.target.wantCommitted("g", live, 15)
	e.target.wantSpan(deleted, 0, 10)
	e.target.wantSpan(moved, 0, 10)
	e.target.wantSpan(taken, 0, 0)
	e.wantDifference(e.verify(e.options()), "is not a mirror topic", "wrote there after the cutover")
}

// missingPermissions: each missing permission is named, and the documented ones suffice on both clusters.
func missingPermissions(e *env) {
	open, secret := e.source.create("open"), e.source.create("secret")
	e.source.produce(open, "k", 10)
	e.source.produce(secret, "k", 10)
	e.source.commit("g", open, 5)
	user := admin.Options{Brokers: []string{e.endpoints.SASLAddr}, User: e.prefix + "mirror", Password: "secret"}
	_, err := e.source.adm.AlterUserSCRAMs(e.ctx, nil,
		[]kadm.UpsertSCRAM{{User: user.User, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: user.Password}})
	e.must(err)
	topic := func(operation, name string) admin.ACL { return e.allow("mirror", operation, "TOPIC", name) }
	root := e.source
	root.grant(topic("READ", open), topic("DESCRIBE", secret))
	e.source = e.connect(user)

	e.wantDifference(e.verify(e.options()), "needs DESCRIBE_CONFIGS on topic "+open)
	root.grant(topic("DESCRIBE_CONFIGS", open), topic("DESCRIBE_CONFIGS", secret))
	e.wantDifference(e.cutover(e.options()), "needs READ on topic "+secret, "DESCRIBE on the cluster or on group *")
	e.target.wantSpan(open, 0, 10)

	root.grant(topic("READ", secret), e.allow("mirror", "DESCRIBE", "GROUP", "*"))
	e.target = e.restrictedTarget()
	o := e.options()
	o.Waive = []string{"access"} // only the mirror has permissions there
	e.wantDifference(e.cutover(o), "broker *", "needs DESCRIBE_CONFIGS on the cluster")
	describe := e.allow("", "DESCRIBE_CONFIGS", "CLUSTER", "kafka-cluster")
	describe.Principal = "User:ANONYMOUS"
	e.target.grant(describe)
	e.must(e.cutover(o))
	e.target.wantCommitted("g", open, 5)
}

// restrictedTarget starts a target whose clients have the permissions that docs/reference/mirror.md lists for
// mirroring, and no others.
func (e *env) restrictedTarget() *cluster {
	c := e.newTarget(withAuthorizer[0], "allow.everyone.if.no.acl.found=true")
	var acls []admin.ACL
	allow := func(resource, name string, operations ...string) {
		for _, operation := range operations {
			a := e.allow("", operation, resource, name)
			a.Principal = "User:ANONYMOUS"
			acls = append(acls, a)
		}
	}
	allow("TOPIC", "*", "CREATE", "READ", "WRITE", "DELETE", "ALTER", "ALTER_CONFIGS")
	allow("GROUP", "*", "READ", "DELETE")
	allow("TRANSACTIONAL_ID", "__streambus_mirror", "WRITE")
	allow("CLUSTER", "kafka-cluster", "ALTER")
	c.grant(acls...)
	return c
}

// openTransaction: a transaction that is open at the cutover is aborted, so that read_committed consumers get past it.
func openTransaction(e *env) {
	topic := e.source.create("t")
	producer := e.source.client(kgo.TransactionalID(e.prefix+"p"), kgo.TransactionTimeout(10*time.Minute))
	for _, key := range []string{"committed", "aborted", "open"} {
		e.must(producer.BeginTransaction())
		e.must(producer.ProduceSync(e.ctx, records(topic, key, 1)...).FirstErr())
		if key != "open" {
			e.must(producer.EndTransaction(e.ctx, key == "committed"))
		}
	}
	e.must(e.cutover(e.options()))
	e.wantNote("aborted a transaction")
	e.target.produce(topic, "new", 1)
	if got := e.target.read(topic, 0, 2); string(got[0].Key) != "committed" || string(got[1].Key) != "new" {
		e.Errorf("a consumer reads %s and %s", got[0].Key, got[1].Key)
	}
	end := e.source.span(topic).end
	e.must(producer.EndTransaction(e.ctx, kgo.TryAbort)) // as the source does when the transaction times out
	e.eventually("the source has the marker", func() bool { return e.source.span(topic).end > end })
	e.must(e.verify(e.options()))
	if err := e.cutover(e.options()); err == nil || !strings.Contains(err.Error(), "already been cut over") {
		e.Errorf("a second cutover: %v", err)
	}
}

// verifyFindsDifferences: verification reads both clusters, and changes neither.
func verifyFindsDifferences(e *env) {
	behind, lost, expired := e.source.create("behind"), e.source.create("lost"), e.source.create("expired")
	e.wantDifference(e.verify(e.options()), "the target does not have it")
	if all, err := e.target.adm.ListTopics(e.ctx); err != nil || len(all) > 0 {
		e.Fatalf("verification created %v, %v", all.Names(), err)
	}
	for _, topic := range []string{behind, lost, expired} {
		e.source.produce(topic, "k", 10)
	}
	e.must(e.once(e.options()))
	e.must(e.verify(e.options()))

	e.source.produce(behind, "k", 7)
	e.source.commit("g", expired, 8)
	e.source.deleteRecords(expired, 4)
	e.target.deleteRecords(lost, 6)
	e.wantDifference(e.verify(e.options()), "7 offsets behind", "committed offsets", "records that the source has deleted",
		"the target has deleted offsets 0 to 5")
	e.wantDifference(e.verify(e.options(expired, e.prefix+"typo")), "typo does not exist")
}

// cutoverBesideNewMirror: two processes create the same topics at the same time. The selection also matches the source's
// internal topics, which are skipped.
func cutoverBesideNewMirror(e *env) {
	var topics []string
	for i := range 10 {
		topics = append(topics, e.source.create(fmt.Sprint("t", i)))
		e.source.produce(topics[i], "k", 10)
		e.source.commit("g", topics[i], 5)
	}
	o := e.options(e.prefix+"*", "__*")
	var wg sync.WaitGroup
	var errs [2]error
	for i := range errs {
		wg.Go(func() { errs[i] = e.once(o) })
	}
	wg.Wait()
	e.must(errors.Join(errs[:]...))
	e.background(o)
	e.source.commit("g", topics[0], 9)
	e.must(e.cutover(o))
	e.target.wantCommitted("g", topics[0], 9)
	e.target.wantSpan(topics[9], 0, 10)
}

// failback: new records return at their offsets, a group that has returned is not rewound, and a topic that cannot keep
// its offsets is refused without stopping the others.
func failback(e *env) {
	orders, expired, split := e.source.create("orders"), e.source.create("expired"), e.source.create("split")
	e.source.produce(orders, "old", 10)
	e.source.commit("g", orders, 5)
	e.must(e.cutover(e.options()))
	for _, topic := range []string{orders, expired, split} {
		e.target.produce(topic, "new", 20)
	}
	e.target.commit("g", orders, 15)
	e.target.deleteRecords(expired, 3)
	e.source.produce(split, "other", 2)

	back := func(topics ...string) error { return e.target.MirrorBack(e.ctx, e.source.Client, e.options(topics...)) }
	e.wantDifference(back(), "StreamBus has deleted the records before 3", "other records at offset 1")
	e.source.wantSpan(orders, 0, 30)
	e.source.wantSpan(split, 0, 2)
	e.source.wantCommitted("g", orders, 15)
	e.source.commit("g", orders, 30)
	e.must(back(orders))
	e.source.wantCommitted("g", orders, 30)
	e.must(e.verify(e.options(orders)))
}
