package mirror

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
)

// site is one of the clusters that mirror each other.
type site struct {
	t     *testing.T
	ctx   context.Context
	addrs []string
	*admin.Client
	adm *kadm.Client
}

// standbyOptions are those of the standby guide.
var standbyOptions = admin.MirrorOptions{ACLs: true, Quotas: true}

func newSite(t *testing.T, addrs ...string) *site {
	c, err := admin.Connect(admin.Options{Brokers: addrs, Timeout: harness.Timeout / 4})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	s := &site{t: t, ctx: t.Context(), addrs: addrs, Client: c}
	s.adm = kadm.NewClient(s.client())
	return s
}

func startSite(t *testing.T, set ...string) *site {
	return newSite(t, harness.Start(t, harness.MemDir(t), set...).Endpoint)
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) client(opts ...kgo.Opt) *kgo.Client {
	c := harness.QuickClient(s.ctx, s.t, s.addrs, append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	s.t.Cleanup(c.Close)
	return c
}

func (s *site) create(settings map[string]string, topics ...string) {
	s.t.Helper()
	_, err := s.CreateTopics(s.ctx, admin.NewTopic{Partitions: 1, Replication: -1, Settings: settings}, topics...)
	s.must(err)
}

// send writes each value, which is also its key, in a batch of its own.
func (s *site) send(c *kgo.Client, topic string, values ...string) {
	s.t.Helper()
	for _, v := range values {
		s.must(c.ProduceSync(harness.Context(s.t), &kgo.Record{Topic: topic, Key: []byte(v), Value: []byte(v)}).FirstErr())
	}
}

func (s *site) write(topic string, values ...string) {
	s.t.Helper()
	s.send(s.client(), topic, values...)
}

func (s *site) wantFenced(topic string) {
	s.t.Helper()
	if err := s.client().ProduceSync(s.ctx, &kgo.Record{Topic: topic}).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
		s.t.Errorf("a producer of %s gets %v", topic, err)
	}
}

// begin leaves a transaction open, and returns the function that ends it.
func (s *site) begin(id, topic string, values ...string) (end func(kgo.TransactionEndTry)) {
	s.t.Helper()
	c := s.client(kgo.TransactionalID(id), kgo.TransactionTimeout(harness.Forever))
	s.must(c.BeginTransaction())
	s.send(c, topic, values...)
	return func(try kgo.TransactionEndTry) {
		s.t.Helper()
		s.must(c.EndTransaction(s.ctx, try))
		testenv.Eventually(s.t, "the markers are written", func() bool {
			all, err := s.adm.DescribeTransactions(s.ctx, id)
			return err == nil && strings.HasPrefix(all[id].State, "Complete")
		})
	}
}

// committed returns what a read_committed consumer gets from all partitions of a topic. It fails if one is blocked.
func (s *site) committed(topic string) (all []*kgo.Record) {
	s.t.Helper()
	left := map[int32]int64{}
	testenv.Eventually(s.t, "no transaction is open in "+topic, func() bool {
		starts, err := s.adm.ListStartOffsets(s.ctx, topic)
		ends, endErr := s.adm.ListEndOffsets(s.ctx, topic)
		stable, stableErr := s.adm.ListCommittedOffsets(s.ctx, topic)
		ok := errors.Join(err, endErr, stableErr, starts.Error(), ends.Error(), stable.Error()) == nil && len(ends[topic]) > 0
		for p, end := range ends[topic] {
			if ok = ok && stable[topic][p].Offset == end.Offset; ok && starts[topic][p].Offset < end.Offset {
				left[p] = end.Offset
			}
		}
		return ok
	})
	c := s.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.FetchMaxWait(100*time.Millisecond))
	defer c.Close()
	for ctx := harness.Context(s.t); len(left) > 0; s.must(ctx.Err()) {
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				all = append(all, r)
			}
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
		})
	}
	return all
}

func (s *site) want(topic, values string) {
	s.t.Helper()
	var got []string
	for _, r := range s.committed(topic) {
		got = append(got, string(r.Value))
	}
	if strings.Join(got, " ") != values {
		s.t.Errorf("%s has %q, want %q", topic, got, values)
	}
}

func (s *site) commit(group, topic string, at int64) {
	s.t.Helper()
	var o kadm.Offsets
	o.AddOffset(topic, 0, at, -1)
	s.must(s.adm.CommitAllOffsets(s.ctx, group, o))
}

// offset returns a group's committed offset, or -1.
func (s *site) offset(group, topic string) int64 {
	all, _ := s.adm.FetchOffsets(s.ctx, group)
	if o, ok := all.Lookup(topic, 0); ok {
		return o.At
	}
	return -1
}

// follow mirrors another site until stop is called. status returns the mirror's latest.
func (s *site) follow(source *site) (status func() admin.MirrorStatus, stop func()) {
	return s.followWith(source, standbyOptions)
}

func (s *site) followWith(source *site, o admin.MirrorOptions) (status func() admin.MirrorStatus, stop func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	var latest atomic.Pointer[admin.MirrorStatus]
	latest.Store(&admin.MirrorStatus{})
	o.Observe = func(status admin.MirrorStatus) { latest.Store(&status) }
	o.Show = func(_ []admin.MirrorRow, notes []string) {
		for _, note := range notes {
			s.t.Log("mirror:", note)
		}
	}
	var running sync.WaitGroup
	running.Go(func() {
		if err := s.Mirror(ctx, source.Client, o); err != nil {
			s.t.Error(err)
		}
	})
	stop = func() { cancel(); running.Wait() }
	s.t.Cleanup(stop)
	return func() admin.MirrorStatus { return *latest.Load() }, stop
}

func (s *site) takeOver(source *site) {
	s.t.Helper()
	_, err := s.Cutover(harness.Context(s.t), source.Client, standbyOptions)
	s.must(err)
}

// forceTakeOver cuts over from a source that is down.
func (s *site) forceTakeOver(source *site) {
	s.t.Helper()
	_, err := s.force(source)
	s.must(err)
}

// force returns the topics that a forced cutover from a stopped source opens.
func (s *site) force(source *site) ([]admin.Result, error) {
	s.t.Helper()
	lost, err := admin.Connect(admin.Options{Brokers: source.addrs, Timeout: time.Second})
	s.must(err)
	defer lost.Close()
	o := standbyOptions
	o.Force = true
	return s.Cutover(harness.Context(s.t), lost, o)
}

// forceVerified forces a cutover from a running source, with enough time for a verification.
func (s *site) forceVerified(source *site) error {
	o := standbyOptions
	o.Force = true
	_, err := s.Cutover(harness.Context(s.t), source.Client, o)
	return err
}

// reverse returns a line for each topic: its name, the action, and the unmirrored, aborted and history records.
func (s *site) reverse(source *site, o admin.ReverseOptions) (string, error) {
	rows, err := s.ReverseMirror(harness.Context(s.t), source.Client, standbyOptions, o)
	var lines []string
	for _, r := range rows {
		lines = append(lines, fmt.Sprintf("%s %s %d/%d/%d", r.Topic, r.Action, r.Unmirrored, r.Aborted, r.History))
	}
	return strings.Join(lines, ", "), err
}

func (s *site) wantReverse(source *site, o admin.ReverseOptions, want string) {
	s.t.Helper()
	if got, err := s.reverse(source, o); err != nil || got != want {
		s.t.Fatalf("reverse: %s, %v\nwant     %s", got, err, want)
	}
}

// savedValues returns the values in a topic's files of one kind. They must not contain spaces.
func savedValues(t *testing.T, dir, topic, kind string) (values []string) {
	files, _ := filepath.Glob(filepath.Join(dir, topic, kind+"-*.txt"))
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			values = append(values, strings.Trim(strings.Fields(line)[4], `"`))
		}
	}
	return values
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
}

// A former primary keeps what the new one continues, and saves all that it lacks before it deletes a topic.
func TestStandbyReverse(t *testing.T) {
	t.Parallel()
	a, b, dir := startSite(t), startSite(t), t.TempDir()
	a.create(nil, "empty", "same", "stray", "txn-aborted", "txn-committed")
	for _, topic := range []string{"same", "stray"} {
		a.write(topic, "one", "two")
	}
	abort, commit := a.begin("p", "txn-aborted", "open"), a.begin("q", "txn-committed", "open")
	_, err := a.reverse(b, admin.ReverseOptions{Save: dir})
	wantError(t, err, "no topic has been cut over")
	b.takeOver(a)

	a.write("stray", "lost")
	a.begin("r", "stray", "aborted")(kgo.TryAbort)
	commit(kgo.TryCommit) // b has all its records, and has aborted them
	a.commit("g", "same", 2)
	b.commit("g", "same", 1)
	for _, topic := range []string{"same", "stray", "txn-aborted", "txn-committed"} {
		b.write(topic, "new")
	}
	var trim kadm.Offsets
	trim.AddOffset("stray", 0, 1, -1)
	_, err = b.adm.DeleteRecords(b.ctx, trim)
	b.must(err)

	member := a.client(kgo.ConsumerGroup("active"), kgo.ConsumeTopics("same"), kgo.DisableAutoCommit())
	member.PollRecords(a.ctx, 1)
	_, err = a.reverse(b, admin.ReverseOptions{Save: dir})
	wantError(t, err, "that is to follow: active")
	a.wantFenced("same")
	member.Close()

	// The command waits for the open transaction, and deletes nothing without a directory.
	o := standbyOptions
	o.Show = func(_ []admin.MirrorRow, notes []string) {
		if strings.Contains(strings.Join(notes, ""), "transactions end or time out: p") {
			abort(kgo.TryAbort)
		}
	}
	_, err = a.ReverseMirror(harness.Context(t), b.Client, o, admin.ReverseOptions{})
	wantError(t, err, "topic stray is kept, and is not ready to be mirrored: it has diverged")
	o.Until, o.Topics = true, []string{"stray"}
	wantError(t, a.Mirror(a.ctx, b.Client, o), "is being reversed")
	a.wantFenced("stray")
	notDir := filepath.Join(dir, "file")
	a.must(os.WriteFile(notDir, nil, 0o600))
	_, err = a.reverse(b, admin.ReverseOptions{Save: notDir})
	wantError(t, err, "not a directory")
	a.want("stray", "one two lost")

	const rows = "empty already_reversed 0/0/0, same already_reversed 0/0/0, stray %[1]s 1/1/1, " +
		"txn-aborted already_reversed 0/0/0, txn-committed %[1]s 1/0/0"
	a.wantReverse(b, admin.ReverseOptions{Save: notDir, DryRun: true}, fmt.Sprintf(rows, "would_delete"))
	a.wantReverse(b, admin.ReverseOptions{Save: dir}, fmt.Sprintf(rows, "deleted"))
	got := slices.Concat(savedValues(t, dir, "stray", "unmirrored"), savedValues(t, dir, "stray", "aborted"),
		savedValues(t, dir, "stray", "history"), savedValues(t, dir, "txn-committed", "unmirrored"))
	if strings.Join(got, " ") != "lost aborted one open" {
		t.Errorf("saved %q", got)
	}

	a.takeOver(b)
	for topic, values := range map[string]string{"same": "one two new", "stray": "two new", "txn-aborted": "new", "txn-committed": "new"} {
		a.want(topic, values)
	}
	if at := a.offset("g", "same"); at != 1 {
		t.Errorf("the group is at %d, not where it was on the new primary", at)
	}
	_, err = a.reverse(b, admin.ReverseOptions{Save: dir})
	wantError(t, err, "exchange --from and --bootstrap-server")
	a.write("same", "still-writable")
}

// The former primary has lost mirrored records, as in an unclean election, and reused their offsets. Its log ends where the
// cutover was, so the offset alone does not show the divergence (from the discussion of KIP-1279).
func TestStandbyReverseAfterTruncation(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	data, earlier, dir := t.TempDir(), t.TempDir(), t.TempDir()
	run := func(data string) (*harness.Broker, *site) {
		broker := harness.Start(t, data)
		return broker, newSite(t, broker.Endpoint)
	}
	broker, a := run(data)
	a.create(nil, "t")
	a.write("t", "one")
	broker.Stop()
	a.must(os.CopyFS(earlier, os.DirFS(data)))
	broker, a = run(data)
	a.write("t", "two", "three")
	b := startSite(t)
	b.takeOver(a)
	broker.Stop()

	_, a = run(earlier)
	a.write("t", "other", "another")
	a.wantReverse(b, admin.ReverseOptions{Save: dir}, "t deleted 2/0/0")
	if got := savedValues(t, dir, "t", "unmirrored"); !slices.Equal(got, []string{"other", "another"}) {
		t.Errorf("saved %q", got)
	}
}

// The mirror of the first direction never stops (Strimzi 10942). Both clusters assign the same producer IDs (Redpanda
// 31659). No record, offset, ACL or quota loops or is dropped, and those that were revoked meanwhile stay revoked.
func TestStandbyBesideTheOldMirror(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	secured := []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"}
	a, b := startSite(t, secured...), startSite(t, secured...)
	grant := admin.ACL{Principal: "User:app", Host: "*", Permission: "ALLOW", Operation: "READ", Resource: "GROUP", Name: "g", Pattern: "LITERAL"}
	quotas := func(s *site) string {
		all, err := s.Quotas(s.ctx, nil)
		s.must(err)
		return fmt.Sprint(all)
	}
	a.create(nil, "t")
	a.write("t", "a1")
	a.commit("g", "t", 0) // an offset, unlike none (KAFKA-10048)
	_, err := a.CreateACLs(a.ctx, []admin.ACL{grant})
	a.must(err)
	_, err = a.AlterQuotas(a.ctx, admin.Entity{"user": "app", "client-id": ""}, map[string]float64{"producer_byte_rate": 1e6, "consumer_byte_rate": 2e6}, nil, false)
	a.must(err)
	status, _ := b.follow(a)
	testenv.Eventually(t, "the mirror runs", func() bool { return !status().OffsetsCaughtUp.IsZero() })
	b.takeOver(a)
	if at := b.offset("g", "t"); at != 0 || quotas(a) != quotas(b) {
		t.Errorf("the standby has offset %d and the quotas %s", at, quotas(b))
	}

	b.write("t", "b1")
	b.commit("g", "t", 2)
	_, err = b.DeleteACLs(b.ctx, grant)
	b.must(err)
	_, err = b.AlterQuotas(b.ctx, admin.Entity{"user": "app", "client-id": ""}, map[string]float64{"producer_byte_rate": 3e6}, []string{"consumer_byte_rate"}, false)
	b.must(err)
	a.wantReverse(b, admin.ReverseOptions{}, "t kept 0/0/0")
	a.takeOver(b)

	a.write("t", "a2")
	a.commit("g", "t", 3)
	b.wantReverse(a, admin.ReverseOptions{}, "t kept 0/0/0")
	testenv.Eventually(t, "the old mirror has resumed", func() bool { return b.offset("g", "t") == 3 })
	for _, s := range []*site{a, b} {
		s.want("t", "a1 b1 a2")
		if acls, err := s.ACLs(s.ctx, grant); err != nil || len(acls) > 0 || quotas(s) != "[{client-id=<default>,user=app producer_byte_rate 3e+06}]" {
			t.Errorf("ACLs %v, %v; quotas %s", acls, err, quotas(s))
		}
	}
}

// In a chain, the producer IDs of two origins meet in one partition, the later one with the lower epoch (from the discussion
// of KIP-1279).
func TestStandbyOfAMigratedCluster(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	origin, a, b := startSite(t), startSite(t), startSite(t)
	origin.create(nil, "t")
	origin.begin("p", "t", "origin")(kgo.TryCommit)
	origin.begin("p", "t", "aborted")(kgo.TryAbort)
	origin.begin("p", "t", "open")
	a.takeOver(origin)
	a.begin("p", "t", "aborted")(kgo.TryAbort)
	a.begin("p", "t", "a")(kgo.TryCommit)
	a.begin("p", "t", "open")
	b.takeOver(a)
	b.begin("p", "t", "b")(kgo.TryCommit)
	b.want("t", "origin a b")
}

// While the source is down, the status ages. When it returns, the offsets follow again (Strimzi 5533).
func TestStandbyOutlastsItsSource(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	data, listener := harness.MemDir(t), fmt.Sprint("listeners=PLAINTEXT://127.0.0.1:", freeport.Find(t, 1)[0])
	source := harness.Start(t, data, listener)
	a, b := newSite(t, source.Endpoint), startSite(t)
	a.create(nil, "t")
	a.write("t", "one", "two")
	a.commit("g", "t", 1)
	_, err := a.adm.AlterUserSCRAMs(a.ctx, nil, []kadm.UpsertSCRAM{{User: "app", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "password"}})
	a.must(err)
	status, _ := b.follow(a)
	current := func(since time.Time) bool {
		s := status()
		return len(s.Topics) == 1 && s.Topics[0].Error == "" && s.Topics[0].CaughtUp.After(since) && s.OffsetsCaughtUp.After(since)
	}
	testenv.Eventually(t, "the standby is current, and lacks a user", func() bool { return current(time.Time{}) && status().MissingUsers == 1 })
	source.Stop()
	stopped := time.Now()
	testenv.Eventually(t, "the topic fails", func() bool { return status().Topics[0].Error != "" })
	if s := status(); s.Topics[0].CaughtUp.After(stopped) || s.OffsetsCaughtUp.After(stopped) {
		t.Errorf("without a source the status is %+v", s)
	}
	harness.Start(t, data, listener)
	a.commit("g", "t", 2)
	testenv.Eventually(t, "the offset follows", func() bool { return b.offset("g", "t") == 2 && current(stopped) })
}

// No mirrored offset lies beyond the standby's records (KAFKA-12468), also in an empty partition (KAFKA-12635). After a
// failover, the former primary's schema registry follows the standby's, and its lost schema is named and saved.
func TestStandbyFailsOverWithOffsetsAndSchemas(t *testing.T) {
	t.Parallel()
	data, dir := harness.MemDir(t), t.TempDir()
	primary, standby := harness.Start(t, data, harness.AnyWeb), harness.Start(t, harness.MemDir(t), harness.AnyWeb)
	a, b := newSite(t, primary.Endpoint), newSite(t, standby.Endpoint)
	a.create(nil, "empty", "t")
	a.write("t", "one")
	a.commit("g", "t", 3) // to the standby, it is ahead of the records
	a.commit("g", "empty", 3)
	primary.Registry().Want("POST /subjects/a/versions", harness.AvroBody("A"), 0, `"id":1,`)
	status, stop := b.follow(a)
	testenv.Eventually(t, "the standby is current", func() bool {
		return b.offset("g", "t") == 1 && b.offset("g", "empty") == 0 && len(status().Topics) == 3 &&
			!slices.ContainsFunc(status().Topics, func(r admin.MirrorRow) bool { return r.CaughtUp.IsZero() })
	})
	stop()
	primary.Registry().Want("POST /subjects/lost/versions", harness.AvroBody("Lost"), 0, `"id":2,`)
	primary.Stop()
	b.forceTakeOver(a)
	standby.Registry().Want("POST /subjects/b/versions", harness.AvroBody("B"), 0, `"id":1000002,`)

	primary = harness.Start(t, data, harness.AnyWeb)
	a = newSite(t, primary.Endpoint)
	primary.Registry().Want("GET /schemas/ids/2", "", 0, "Lost")
	o, notes := standbyOptions, ""
	o.Show = func(_ []admin.MirrorRow, more []string) { notes += strings.Join(more, "\n") }
	if _, err := a.ReverseMirror(a.ctx, b.Client, o, admin.ReverseOptions{Save: dir}); err != nil || !strings.Contains(notes, "the IDs [2]") {
		t.Fatalf("%v\n%s", err, notes)
	}
	if saved := savedValues(t, dir, "_schemas", "unmirrored"); !strings.Contains(fmt.Sprint(saved), "Lost") {
		t.Errorf("saved %q", saved)
	}
	primary.Registry().Want("POST /subjects/stray/versions", harness.AvroBody("Stray"), 42205, "mirrors another cluster") // before a mirror has run
	a.follow(b)
	testenv.Eventually(t, "the registry follows", func() bool {
		_, subjects, _ := primary.Registry().Try("GET /subjects", "")
		return strings.Contains(subjects, `["a","b"]`)
	})
}

// The new primary is lost too, after the reversal and before a mirror has run.
func TestStandbyFailsBackBeforeAMirrorHasRun(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, diverged := range map[string]bool{"topics are kept": false, "topics are emptied": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			data := harness.MemDir(t)
			primary, standby := harness.Start(t, data, harness.AnyWeb), harness.Start(t, harness.MemDir(t), harness.AnyWeb)
			a, b := newSite(t, primary.Endpoint), newSite(t, standby.Endpoint)
			a.create(map[string]string{"retention.ms": "-1"}, "t")
			a.write("t", "one")
			primary.Registry().Want("POST /subjects/a/versions", harness.AvroBody("A"), 0, `"id":1,`)
			o := standbyOptions
			o.Until = true
			a.must(b.Mirror(a.ctx, a.Client, o))
			if diverged {
				a.write("t", "lost")
				primary.Registry().Want("POST /subjects/lost/versions", harness.AvroBody("Lost"), 0, `"id":2,`)
			}
			primary.Stop()
			b.forceTakeOver(a)
			standby.Registry().Want("POST /subjects/b/versions", harness.AvroBody("B"), 0, `"id":1000002,`)

			primary = harness.Start(t, data, harness.AnyWeb)
			a = newSite(t, primary.Endpoint)
			_, err := a.reverse(b, admin.ReverseOptions{Save: t.TempDir()})
			a.must(err)
			standby.Stop()
			opened, err := a.force(b)
			if len(opened) != 2 || (err != nil) != diverged {
				t.Fatalf("cut over %v: %v", opened, err)
			} else if diverged {
				wantError(t, err, "t-0 was emptied")
			}
			configs, err := a.adm.DescribeTopicConfigs(a.ctx, "t")
			a.must(err)
			if !slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool {
				return c.Key == "retention.ms" && c.MaybeValue() == "-1"
			}) {
				t.Error("the topic has lost its retention")
			}
			primary.Registry().Want("POST /subjects/c/versions", harness.AvroBody("C"), 0, `"id":200000`)
		})
	}
}

// A stray transactional producer cannot add a mirror topic to its transaction: the marker would take an offset of the source.
func TestMirrorTopicJoinsNoTransaction(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.create(map[string]string{"mirror.enable": "true"}, "t")
	for name, versions := range map[string]*kversion.Versions{"explicit": kversion.V3_7_0(), "implicit": kversion.Tip()} {
		c := s.client(kgo.TransactionalID(name), kgo.MaxVersions(versions))
		s.must(c.BeginTransaction())
		if err := c.ProduceSync(s.ctx, &kgo.Record{Topic: "t"}).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("%s: %v", name, err)
		}
		if all, err := s.adm.DescribeTransactions(s.ctx, name); err != nil || len(all[name].Topics) > 0 {
			t.Errorf("%s: %+v, %v", name, all, err)
		}
	}
}
