package protocol

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var durationUnits = map[string]time.Duration{".ms": time.Millisecond, ".seconds": time.Second, ".minutes": time.Minute, ".hours": time.Hour}

// durationDefs are the duration settings of brokers, topics and groups that have an effect.
var durationDefs = func() map[string]config.Def {
	all := map[string]config.Def{}
	for _, d := range slices.Concat(config.Defs, config.TopicDefs, config.GroupDefs) {
		if durationUnits[path.Ext(d.Name)] != 0 && d.NoEffect == "" && d.Name != "clock.confirmed.ms" { // that one is a time
			all[d.Name] = d
		}
	}
	return all
}()

// longest returns the maximum of a duration setting.
func longest(name string) int64 {
	d := durationDefs[name]
	if strings.HasSuffix(name, "heartbeat.interval.ms") { // it must be below the session timeout
		return d.Hi - 1
	}
	return cmp.Or(d.Hi, map[config.Kind]int64{config.Int: math.MaxInt32, config.Long: math.MaxInt64}[d.Kind])
}

func atLongest(names ...string) (set []string) {
	for _, name := range names {
		set = append(set, fmt.Sprint(name, "=", longest(name)))
	}
	return set
}

// durationCases check what the settings do at their maximum. An overflow makes a duration short or negative, so that what
// should never happen happens at once. run gets those of the broker, and applies those of topics and groups itself.
var durationCases = []struct {
	name, settings string
	run            func(t *testing.T, set []string)
}{
	{"logs", `retention.ms log.retention.ms local.retention.ms log.local.retention.ms segment.ms log.roll.ms
		segment.jitter.ms log.roll.jitter.ms min.compaction.lag.ms log.cleaner.min.compaction.lag.ms max.compaction.lag.ms
		log.cleaner.max.compaction.lag.ms delete.retention.ms log.cleaner.delete.retention.ms flush.ms log.flush.interval.ms
		message.timestamp.before.max.ms log.message.timestamp.before.max.ms message.timestamp.after.max.ms
		log.message.timestamp.after.max.ms message.timestamp.difference.max.ms remote.list.offsets.request.timeout.ms`, longestLogDurations},
	{"units", "log.retention.hours log.retention.minutes log.roll.hours log.roll.jitter.hours", longestUnits},
	{"backups", "remote.backup.retention.ms", longestBackupRetention},
	{"intervals", `log.retention.check.interval.ms offsets.retention.check.interval.ms remote.upload.interval.ms
		remote.backup.interval.ms transaction.abort.timed.out.transaction.cleanup.interval.ms
		transaction.remove.expired.transaction.cleanup.interval.ms commit.log.burst.ms`, longestIntervals},
	{"expiry", "offsets.retention.minutes producer.id.expiration.ms transaction.max.timeout.ms transactional.id.expiration.ms",
		longestExpiry},
	{"groups", `group.initial.rebalance.delay.ms group.min.session.timeout.ms group.max.session.timeout.ms
		consumer.heartbeat.interval.ms group.consumer.heartbeat.interval.ms group.consumer.min.heartbeat.interval.ms
		group.consumer.max.heartbeat.interval.ms consumer.session.timeout.ms group.consumer.session.timeout.ms
		group.consumer.min.session.timeout.ms group.consumer.max.session.timeout.ms consumer.assignment.interval.ms
		group.consumer.assignment.interval.ms`, longestGroupDurations},
	{"shares", `share.heartbeat.interval.ms group.share.heartbeat.interval.ms group.share.min.heartbeat.interval.ms
		group.share.max.heartbeat.interval.ms share.session.timeout.ms group.share.session.timeout.ms
		group.share.min.session.timeout.ms group.share.max.session.timeout.ms share.record.lock.duration.ms
		group.share.record.lock.duration.ms group.share.min.record.lock.duration.ms group.share.max.record.lock.duration.ms
		share.delivery.delay.ms share.redelivery.backoff.ms share.redelivery.backoff.max.ms`, longestShareDurations},
	{"connections", `connections.max.idle.ms connections.max.reauth.ms connection.failed.authentication.delay.ms
		sasl.oauthbearer.clock.skew.seconds sasl.oauthbearer.jwks.endpoint.refresh.ms quota.window.size.seconds
		controller.quota.window.size.seconds`, longestConnectionDurations},
	{"cluster", clusterDurations(), longestClusterDurations},
	{"election", electionTimeout, longestElectionTimeout},
}

const electionTimeout = "controller.quorum.election.timeout.ms"

// clusterDurations lists the other settings that only a cluster uses.
func clusterDurations() (names string) {
	for name, d := range durationDefs {
		if d.ClusterOnly && name != electionTimeout {
			names += " " + name
		}
	}
	return names
}

// Every duration setting saturates, leaves room for arithmetic, and has its effect at its maximum.
func TestLongestDurations(t *testing.T) {
	t.Parallel()
	for name := range durationDefs {
		n, unit := longest(name), durationUnits[path.Ext(name)]
		d, now := config.Duration(n, unit), time.Now()
		if float64(d) != min(float64(n)*float64(unit), float64(config.Forever)) && d != time.Duration(n)*unit ||
			d <= 0 || now.Add(2*d).Sub(now) != 2*d || now.Add(d).UnixNano() < now.UnixNano() {
			t.Errorf("%s = %d becomes %v", name, n, d)
		}
	}
	unchecked := maps.Clone(durationDefs)
	for _, c := range durationCases {
		var set []string
		for name := range strings.FieldsSeq(c.settings) {
			if _, ok := unchecked[name]; !ok {
				t.Fatalf("%s is listed twice, or is no duration with an effect", name)
			}
			delete(unchecked, name)
			if slices.ContainsFunc(config.Defs, func(d config.Def) bool { return d.Name == name }) {
				set = append(set, atLongest(name)...)
			}
		}
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(t, set)
		})
	}
	if len(unchecked) > 0 {
		t.Errorf("add these settings to durationCases: %v", slices.Sorted(maps.Keys(unchecked)))
	}
}

// awaitChecks returns when retention and compaction have run a few times.
func awaitChecks(b *harness.Broker) {
	b.T.Helper()
	b.CreateTopic("clock", "retention.ms=1", "local.retention.ms=1")
	raw := harness.Dial(b.T, b.Endpoint)
	for end := range int64(5) {
		produceOnes(raw, "clock", 1)
		raw.AwaitOffset("clock", 0, harness.EarliestOffset, end+1)
	}
}

// Each setting is at its maximum in two topics, once by inheritance, while all others are as short as can be. The topics
// get two versions of a key, a tombstone and then one more record, all decades old.
func longestLogDurations(t *testing.T, set []string) {
	b := harness.StartTiered(t, harness.MemDir(t), harness.FaultyDir(t), set...)
	shortest := map[string]string{"retention.ms": "1", "local.retention.ms": "1", "segment.ms": "1", "segment.jitter.ms": "0",
		"min.compaction.lag.ms": "0", "max.compaction.lag.ms": "1", "delete.retention.ms": "0", "min.cleanable.dirty.ratio": "0"}
	const compact, never = "cleanup.policy=compact", "=9223372036854775807"
	want := map[string]string{} // by topic: the offsets that stay local
	for name, c := range map[string]struct{ others, offsets string }{
		"retention.ms":                    {"remote.storage.enable=false", "0123"},
		"local.retention.ms":              {"retention.ms=-1", "0123"},
		"min.compaction.lag.ms":           {compact + " max.compaction.lag.ms" + never, "0123"},
		"max.compaction.lag.ms":           {compact + " min.cleanable.dirty.ratio=1", "0123"},
		"segment.ms":                      {compact + " max.compaction.lag.ms" + never, "0123"},
		"delete.retention.ms":             {compact, "123"},
		"segment.jitter.ms":               {compact, "13"},
		"flush.ms":                        {compact + " flush.messages" + never, "13"},
		"message.timestamp.before.max.ms": {compact, "13"},
		"message.timestamp.after.max.ms":  {compact, "13"},
	} {
		settings := maps.Clone(shortest)
		for s := range strings.FieldsSeq(c.others) {
			key, value, _ := strings.Cut(s, "=")
			settings[key] = value
		}
		delete(settings, name)
		var list []string
		for key, value := range settings {
			list = append(list, key+"="+value)
		}
		b.CreateTopic("inherited."+name, list...)
		b.CreateTopic("own."+name, append(list, atLongest(name)...)...)
		want["inherited."+name], want["own."+name] = c.offsets, c.offsets
	}
	produce := func(key string, value []byte) {
		var records []*kgo.Record
		for topic := range want {
			r := &kgo.Record{Topic: topic, Key: []byte(key), Value: value, Timestamp: time.Date(1981, 1, 1, 0, 0, 0, 0, time.UTC)}
			if strings.Contains(topic, "after") {
				r.Timestamp = r.Timestamp.AddDate(250, 0, 0)
			}
			records = append(records, r)
		}
		if err := b.Producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	local := func(topic string) (offsets string) {
		for at := b.Raw.OffsetAt(topic, 0, harness.EarliestLocal); at < b.EndOffset(topic); {
			var resp wire.FetchResponse
			b.Raw.Call(12, harness.FetchRequest(topic, 0, at), &resp)
			p, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: at},
				&kmsg.FetchResponseTopicPartition{RecordBatches: resp.Topics[0].Partitions[0].Records}, kgo.DefaultDecompressor(), nil)
			for _, r := range p.Records {
				offsets += fmt.Sprint(r.Offset)
			}
			at = max(next, at+1)
		}
		return offsets
	}
	produce("a", []byte("old"))
	produce("a", []byte("new"))
	produce("b", nil)
	for topic, offsets := range want {
		testenv.Eventually(t, topic+" is compacted and uploaded", func() bool {
			return offsets[0] == '0' || local(topic) == "12" && b.Raw.OffsetAt(topic, 0, harness.LatestTiered) == 2
		})
	}
	awaitChecks(b.Broker)
	produce("c", []byte("last"))
	for topic, offsets := range want {
		testenv.Eventually(t, topic+" has offsets "+offsets, func() bool { return local(topic) == offsets })
	}

	b.CreateTopic("remote", "local.retention.ms=1", "retention.ms=-1")
	harness.ProduceNumbered(t, b.Producer, "remote", 0, 0, 3)
	b.Raw.AwaitOffset("remote", 0, harness.EarliestLocal, 3)
	var found wire.ListOffsetsResponse // version 9 has no timeout of its own
	b.Raw.Call(9, harness.ListOffsetsRequest("remote", 0, harness.FirstTimestamp.UnixMilli()+1),
		&found)
	if found.Topics[0].Partitions[0].Offset != 1 {
		t.Errorf("a lookup in the bucket: %+v", found)
	}
	for topic, offsets := range want {
		if got := local(topic); got != offsets {
			t.Errorf("%s has offsets %s, want %s", topic, got, offsets)
		}
	}
}

func longestUnits(t *testing.T, set []string) {
	for _, s := range set {
		name, _, _ := strings.Cut(s, "=")
		c, err := config.Load(config.Sources{Set: []string{s}})
		if ms := strings.TrimSuffix(name, path.Ext(name)) + ".ms"; err != nil || config.Millis(c.Long(ms)) != config.Forever {
			t.Errorf("%s does not make %s unlimited: %v", s, ms, err)
		}
	}
}

// A backup outlives two of a broker that keeps none but the newest.
func longestBackupRetention(t *testing.T, set []string) {
	const often = "remote.backup.interval.ms=10"
	keeps := harness.StartTiered(t, harness.MemDir(t), harness.FaultyDir(t), append(set, often)...)
	expires := harness.StartTiered(t, harness.MemDir(t), harness.FaultyDir(t), "remote.backup.retention.ms=1", often)
	supersede := func(b *harness.TieredBroker, topic string) (exists func() bool) {
		b.RemoteTopic(topic, 1)
		old := harness.AwaitBackup(t, b.Store, map[string]int64{topic: 1})
		harness.ProduceNumbered(t, b.Producer, topic, 0, 1, 2)
		harness.AwaitBackup(t, b.Store, map[string]int64{topic: 2})
		return func() bool { _, err := backup.Read(t.Context(), b.Store, old.ID); return err == nil }
	}
	kept := supersede(keeps, "t")
	for _, topic := range []string{"first", "second"} {
		exists := supersede(expires, topic)
		testenv.Eventually(t, "a backup has expired", func() bool { return !exists() })
	}
	if !kept() {
		t.Error("the old backup is gone")
	}
}

// Everything expires at once, but nothing checks.
func longestIntervals(t *testing.T, set []string) {
	b := harness.StartTiered(t, harness.MemDir(t), harness.FaultyDir(t), append(set, "transactional.id.expiration.ms=1")...)
	b.CreateTopic("local", "remote.storage.enable=false", "retention.ms=1")
	produceOnes(b.Raw, "local", 1)
	checkNothingExpires(b.Broker, 1, func() { awaitChecks(harness.Start(t, harness.MemDir(t), "log.retention.check.interval.ms=10")) })
	if start, tiered := b.Raw.OffsetAt("local", 0, harness.EarliestOffset),
		b.Raw.OffsetAt("t", 0, harness.LatestTiered); start != 0 || tiered > 0 {
		t.Errorf("one log starts at %d, and offset %d of the other is uploaded", start, tiered)
	}
}

// Everything is checked all the time, but nothing expires.
func longestExpiry(t *testing.T, set []string) {
	b := harness.Start(t, harness.MemDir(t), append(set, "log.retention.check.interval.ms=10", "offsets.retention.check.interval.ms=10",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=10", "transaction.remove.expired.transaction.cleanup.interval.ms=10")...)
	checkNothingExpires(b, longest("transaction.max.timeout.ms"), func() { awaitChecks(b) })
}

// checkNothingExpires requires that a committed offset, an idle producer, an idle transactional ID and an open transaction
// outlast a wait.
func checkNothingExpires(b *harness.Broker, timeoutMs int64, wait func()) {
	t, adm := b.T, b.Admin()
	ctx := harness.Context(t)
	b.CreateTopic("t")
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 1, -1)
	open := b.Client(kgo.TransactionalID("open"), kgo.TransactionTimeout(time.Duration(timeoutMs)*time.Millisecond))
	_, _, err := b.Client(kgo.TransactionalID("idle")).ProducerID(ctx)
	if err := cmp.Or(err, b.Client().ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr(), adm.CommitAllOffsets(ctx, "g", offsets),
		open.BeginTransaction(), open.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr()); err != nil {
		t.Fatal(err)
	}
	wait()
	committed, err1 := adm.FetchOffsets(ctx, "g")
	producers, err2 := adm.DescribeProducers(ctx, kadm.TopicsSet{"t": {0: {}}})
	ids, err3 := adm.ListTransactions(ctx, nil, nil)
	if err := cmp.Or(err1, err2, err3); err != nil || committed["t"][0].At != 1 || len(producers.SortedProducers()) != 2 ||
		len(ids) != 2 || ids["open"].State != "Ongoing" {
		t.Errorf("offsets %v, producers %v, transactions %v: %v", committed, producers, ids, err)
	}
}

func longestGroupDurations(t *testing.T, set []string) {
	b := harness.Start(t, harness.MemDir(t), append(set, "log.retention.check.interval.ms=10")...)
	b.CreateTopic("t")
	harness.ConfigureShareGroup(t, b.Client(), "own", atLongest("consumer.heartbeat.interval.ms", "consumer.session.timeout.ms")...)
	if _, err := b.Admin().FetchOffsets(t.Context(), "own"); err != nil && !errors.Is(err, kerr.GroupIDNotFound) { // loads the coordinators
		t.Fatal(err)
	}
	raw, epochs := harness.Dial(t, b.Endpoint), map[string]int32{}
	heartbeat := func() {
		for _, group := range []string{"own", "inherited"} {
			req, resp := harness.ConsumerJoinRequest(group, "member", "t"), wire.ConsumerGroupHeartbeatResponse{}
			req.MemberEpoch = epochs[group]
			raw.Call(1, req, &resp)
			if resp.ErrorCode != 0 || int64(resp.HeartbeatIntervalMs) != longest("consumer.heartbeat.interval.ms") {
				t.Fatalf("group %s: %+v", group, resp)
			}
			epochs[group] = resp.MemberEpoch
		}
	}
	heartbeat()
	join := &wire.JoinGroupRequest{GroupID: "classic", SessionTimeoutMs: math.MaxInt32 - 1, RebalanceTimeoutMs: math.MaxInt32,
		ProtocolType: "p", Protocols: []wire.JoinGroupRequestProtocol{{Name: "p"}}}
	var joined wire.JoinGroupResponse
	raw.Call(3, join, &joined)
	if joined.ErrorCode != wire.CodeInvalidSessionTimeout {
		t.Errorf("a session below the minimum: %+v", joined)
	}
	join.SessionTimeoutMs++
	harness.Dial(t, b.Endpoint).Send(3, join)
	delayed := func() bool {
		groups, err := b.Admin().DescribeGroups(t.Context(), "classic")
		return err == nil && groups["classic"].State == "PreparingRebalance" && len(groups["classic"].Members) == 1
	}
	testenv.Eventually(t, "the first rebalance is delayed", delayed)
	awaitChecks(b)
	heartbeat()
	if !delayed() {
		t.Error("the delay of the first rebalance has ended")
	}
}

func longestShareDurations(t *testing.T, set []string) {
	b := harness.Start(t, testenv.MemDir(t), append(set, "log.retention.check.interval.ms=10", "offsets.topic.num.partitions=1")...)
	lockMs := longest("group.share.max.record.lock.duration.ms") // it bounds the group's
	harness.ConfigureShareGroup(t, b.Client(), "released", append(atLongest("share.heartbeat.interval.ms", "share.session.timeout.ms",
		"share.redelivery.backoff.ms", "share.redelivery.backoff.max.ms"), fmt.Sprint("share.record.lock.duration.ms=", lockMs))...)
	harness.ConfigureShareGroup(t, b.Client(), "delayed", atLongest("share.delivery.delay.ms")...)
	locked, released, delayed := harness.JoinShareGroup(b, "locked", "x"), harness.JoinShareGroup(b, "released", "x"),
		harness.JoinShareGroup(b, "delayed", "x")
	for _, m := range []*harness.RawShareMember{locked, released} {
		if resp := m.Fetch(1, "- - - [{0 0 1}]"); int64(resp.AcquisitionLockTimeoutMs) != lockMs {
			t.Errorf("group %s has locks of %d ms", m.Group, resp.AcquisitionLockTimeoutMs)
		}
	}
	released.Fetch(0, "- - - []", harness.Acknowledgement(0, wire.AcknowledgeRelease))
	delayed.Fetch(0, "- - - []")
	awaitChecks(b)
	for _, m := range []*harness.RawShareMember{locked, released, delayed} {
		req, resp := m.NextRequest(1), wire.ShareFetchResponse{}
		req.MaxWaitMs = 50
		m.Call(2, req, &resp)
		if resp.ErrorCode != 0 || len(resp.Topics) > 0 && len(resp.Topics[0].Partitions[0].AcquiredRecords) > 0 {
			t.Errorf("group %s: %+v", m.Group, resp)
		}
		beat, err := (&kmsg.ShareGroupHeartbeatRequest{GroupID: m.Group, MemberID: "b", SubscribedTopicNames: []string{m.Group}}).
			RequestWith(t.Context(), b.Client())
		groups, describeErr := b.Admin().DescribeShareGroups(t.Context(), m.Group)
		if err != nil || int64(beat.HeartbeatIntervalMillis) != longest("share.heartbeat.interval.ms") || len(groups[m.Group].Members) != 2 {
			t.Errorf("group %s: %+v, %+v: %v", m.Group, beat, groups, cmp.Or(err, describeErr))
		}
	}
}

// An idle, authenticated connection stays usable, and a client within its quota is not throttled.
func longestConnectionDurations(t *testing.T, set []string) {
	b := harness.StartSASL(t, harness.MemDir(t), append(set, "log.retention.check.interval.ms=10", "quota.window.num=1000")...)
	b.CreateUser("alice", "wonder")
	c := harness.Dial(t, b.SASLEndpoint)
	c.Call(1, &wire.SASLHandshakeRequest{Mechanism: []byte("PLAIN")}, &wire.SASLHandshakeResponse{})
	var session wire.SASLAuthenticateResponse
	c.Call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte("\x00alice\x00wonder")}, &session)
	if session.ErrorCode != 0 || session.SessionLifetimeMs != config.Forever.Milliseconds() {
		t.Errorf("%+v", session)
	}
	quota := kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "client-id"}},
		Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1}, {Key: "controller_mutation_rate", Value: 1}}}
	if done, err := b.Admin().AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{quota}); err != nil || done[0].Err != nil {
		t.Fatal(done, err)
	}
	awaitChecks(b.Broker)
	var produced wire.ProduceResponse
	harness.Dial(t, b.Endpoint).Call(9, harness.ProduceRequest("clock", 0, harness.Batch(-1, 0, 0, "v")),
		&produced)
	if produced.ThrottleTimeMs != 0 {
		t.Errorf("throttled for %d ms", produced.ThrottleTimeMs)
	}
	c.Call(1, &wire.MetadataRequest{}, &wire.MetadataResponse{})
}

// Replication works, and no replica is fenced or leaves the ISR.
func longestClusterDurations(t *testing.T, set []string) {
	c := harness.StartCluster(t, append(set, "controlled.shutdown.enable=false")...)
	cl := c.Client()
	adm := kadm.NewClient(cl)
	harness.CreateReplicated(t, adm, 1, "t")
	for range 3 {
		if err := cl.ProduceSync(harness.Context(t), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	awaitChecks(harness.Start(t, harness.MemDir(t), "log.retention.check.interval.ms=10"))
	if p := harness.AwaitFullISR(t, adm, "t")[0]; p.LeaderEpoch != 0 {
		t.Errorf("the leader has changed: %+v", p)
	}
}

// The first controller stays in office.
func longestElectionTimeout(t *testing.T, set []string) {
	cl := harness.StartCluster(t, set...).Client()
	first := harness.AwaitController(t, cl)
	harness.CreateReplicated(t, kadm.NewClient(cl), 1, "t")
	if now := harness.AwaitController(t, cl); now != first {
		t.Errorf("broker %d has replaced controller %d", now, first)
	}
}
