package tier

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/recovery/restore"
	"github.com/streambus/streambus/broker/internal/server/override"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

var eagerBackups = []string{"remote.backup.interval.ms=50", "http.listeners=http://127.0.0.1:0"}

func restoreOptions(s bucket.Store, dir string) restore.Options {
	return restore.Options{Store: s, Dir: dir, FS: harness.DiskOf(dir), Force: true, Now: time.Now, Parallel: 4,
		Logger: slog.New(slog.DiscardHandler)}
}

// restored starts a broker on a restore of the store, with a wrapper of its own.
func restored(t *testing.T, s bucket.Store, change func(*restore.Options), set ...string) (*harness.TieredBroker, *restore.Result) {
	t.Helper()
	own, dir := buckettest.Wrap(s), harness.MemDir(t)
	o := restoreOptions(own, dir)
	change(&o)
	r, err := restore.Run(t.Context(), o)
	harness.Must(t, err)
	return harness.StartTiered(t, dir, own, slices.Concat(eagerBackups, set)...), r
}

func awaitHTTP(b *harness.TieredBroker, path, text string) {
	b.T.Helper()
	testenv.Eventually(b.T, path+" has "+text, func() bool {
		code, body := harness.HTTPGet(b.T, b.HTTPAddr(), path)
		return code == http.StatusOK && strings.Contains(body, text)
	})
}

// readCommitted returns a topic's records as key=value, up to and including one with the value last.
func readCommitted(b *harness.TieredBroker, topic, last string) (all []string) {
	b.T.Helper()
	cl, ctx := b.Client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted())), harness.Context(b.T)
	defer cl.Close()
	for len(all) == 0 || !strings.HasSuffix(all[len(all)-1], "="+last) {
		fetches := cl.PollFetches(ctx)
		harness.Must(b.T, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { all = append(all, fmt.Sprintf("%s=%s", r.Key, r.Value)) })
	}
	return all
}

func TestBackupRestore(t *testing.T) {
	t.Parallel()
	store, ctx := bucket.Dir(testenv.MemDir(t)), harness.Context(t)
	set := []string{"offsets.topic.num.partitions=1", "web.listeners=http://127.0.0.1:0",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true"}
	old := harness.StartTiered(t, harness.MemDir(t), buckettest.Wrap(store), slices.Concat(eagerBackups, set)...)
	a := harness.Connect(t, old.Endpoint)
	rule := admin.ACL{Principal: "User:alice", Host: "*", Permission: "ALLOW", Operation: "READ", Resource: "TOPIC", Name: "secret",
		Pattern: "LITERAL"}
	_, err := a.CreateACLs(ctx, []admin.ACL{rule})
	harness.Must(t, err)
	_, err = a.SetPassword(ctx, "alice", "wonderland", true)
	harness.Must(t, err)
	_, err = a.AlterSettings(ctx, admin.Resource{Group: "workers"}, map[string]string{"share.auto.offset.reset": "earliest"}, nil, false)
	harness.Must(t, err)
	old.Registry().Want("POST /subjects/s/versions", `{"schema":"\"string\""}`, 0)
	old.RemoteTopic("t", 100)
	old.RemoteTopic("gone", 10)
	early := harness.AwaitBackup(t, store, map[string]int64{"t": 100, "gone": 10})
	_, err = old.Adm.DeleteTopic(ctx, "gone")
	harness.Must(t, err)

	// The uploads of both topics stop below markers: an open transaction holds back the last stable offset.
	harness.CreateTopic(t, old.Adm, "table", 1, "cleanup.policy=compact")
	harness.CreateTopic(t, old.Adm, "events", 1)
	var txns []*kgo.Client
	for _, id := range []string{"aborted", "committed", "open"} {
		cl := old.Client(kgo.TransactionalID(id))
		harness.Must(t, errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, &kgo.Record{Topic: "table", Key: []byte(id), Value: []byte("1")},
			&kgo.Record{Topic: "events", Key: []byte(id), Value: []byte("1")}).FirstErr()))
		txns = append(txns, cl)
	}
	harness.Must(t, errors.Join(txns[0].EndTransaction(ctx, kgo.TryAbort), txns[1].EndTransaction(ctx, kgo.TryCommit)))

	// The consumers get ahead of the uploads of t.
	old.Store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: "topics/t-", Fail: true})
	harness.ProduceNumbered(t, old.Producer, "t", 0, 100, 150)
	for group, offset := range map[string]int64{"ahead": 150, "behind": 40} {
		var at kadm.Offsets
		at.AddOffset("t", 0, offset, -1)
		harness.Must(t, old.Adm.CommitAllOffsets(ctx, group, at))
	}
	worker := old.Client(kgo.ConsumeTopics("t"), kgo.ShareGroup("workers"))
	for n := 0; n < 150 && ctx.Err() == nil; {
		worker.PollFetches(ctx).EachRecord(func(r *kgo.Record) { n++; r.Ack(kgo.AckAccept) })
	}
	harness.Must(t, worker.FlushAcks(ctx))
	worker.Close()
	harness.AwaitBackup(t, store, map[string]int64{"table": 2, "events": 2, "_schemas": old.EndOffset("_schemas"),
		"__consumer_offsets": old.EndOffset("__consumer_offsets")})
	status, err := a.Bucket(ctx)
	if i := slices.IndexFunc(status.Topics, func(t admin.BucketTopic) bool { return t.Topic == "t" }); err != nil || i < 0 ||
		status.Topics[i].LagBytes == 0 || status.Topics[i].RemoteBytes == 0 || status.State != "owner" || status.LastBackup.IsZero() {
		t.Errorf("%+v, %v", status, err)
	}
	if _, page := harness.HTTPGet(t, old.WebAddr(), "/console/"); !strings.Contains(page, "Backup age") ||
		!strings.Contains(page, "Upload lag") {
		t.Errorf("the console's overview:\n%s", page)
	}

	t.Run("a read-only drill recovers a deleted topic", func(t *testing.T) {
		b, _ := restored(t, store, func(o *restore.Options) { o.At, o.ReadOnly, o.Force = early.ID.At(), true, false })
		harness.ProduceNumbered(t, b.Producer, "gone", 0, 10, 20)
		harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("gone")), 0, 20)
		awaitHTTP(b, "/readyz", "bucket_detached")
		b.Stop()
		if calls := b.Store.Calls(buckettest.Put|buckettest.Delete, ""); len(calls) > 0 {
			t.Errorf("it changed the bucket: %v", calls)
		}
	})

	b, r := restored(t, store, func(*restore.Options) {}, set...)
	awaitHTTP(old, "/metrics", "streambus_bucket_detached 1")
	old.WantLog("does not own its bucket", "last backup is not its own")
	if r.Lowered != 2 || r.Pinned["log.retention.ms"] != "-1" {
		t.Errorf("lowered %d positions, pinned %v", r.Lowered, r.Pinned)
	}
	harness.ProduceNumbered(t, b.Producer, "t", 0, 100, 160)
	harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("t")), 0, 160)
	harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("t"), kgo.ShareGroup("workers")), 100, 60)
	for group, want := range map[string]int64{"ahead": 100, "behind": 40} {
		if got, err := b.Adm.FetchOffsets(ctx, group); err != nil || got["t"][0].At != want {
			t.Errorf("group %s is at %+v, %v", group, got, err)
		}
	}
	for _, topic := range []string{"table", "events"} {
		cl := b.Client(kgo.TransactionalID("open"))
		harness.Must(t, errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx,
			&kgo.Record{Topic: topic, Key: []byte("new"), Value: []byte("2")}).FirstErr(),
			cl.EndTransaction(ctx, kgo.TryCommit)))
		if got := readCommitted(b, topic, "2"); !slices.Equal(got, []string{"committed=1", "new=2"}) {
			t.Errorf("%s has %q", topic, got)
		}
	}
	b.Registry().Want("GET /subjects/s/versions/1", "", 0, "string")
	again := harness.Connect(t, b.Endpoint)
	rules, err := again.ACLs(ctx, admin.ACL{})
	if users, _ := again.Users(ctx); err != nil || !slices.Equal(rules, []admin.ACL{rule}) || len(users) != 1 {
		t.Errorf("ACLs %v, users %v, %v", rules, users, err)
	}
	harness.AwaitBackup(t, store, map[string]int64{"t": 160, "table": b.EndOffset("table")})

	t.Run("the old cluster claims the bucket back", func(t *testing.T) {
		_, err := again.AlterSettings(ctx, admin.Resource{Broker: "1"}, map[string]string{"remote.backup.interval.ms": "3600000"}, nil, false)
		harness.Must(t, err)
		b.Stop()
		b := harness.StartTiered(t, b.Dir, b.Store, eagerBackups...) // its first backup announces the long interval
		testenv.Eventually(t, "that backup", func() bool { return harness.AwaitBackup(t, store, nil).IntervalMs == 3600000 })
		if err := a.ClaimBucket(ctx, false, nil); err == nil || !strings.Contains(err.Error(), "may still be running") {
			t.Errorf("a claim from a running owner: %v", err)
		}
		harness.Must(t, a.ClaimBucket(ctx, true, nil))
		awaitHTTP(old, "/metrics", "streambus_bucket_detached 0")
		b.Stop()
		awaitHTTP(harness.StartTiered(t, b.Dir, b.Store, eagerBackups...), "/readyz", "bucket_detached")
	})

	t.Run("a new cluster leaves the bucket alone", func(t *testing.T) {
		b := harness.StartTiered(t, harness.MemDir(t), buckettest.Wrap(store), eagerBackups...)
		awaitHTTP(b, "/readyz", "bucket_detached")
		if err := harness.Connect(t, b.Endpoint).ClaimBucket(ctx, true, nil); err == nil || !strings.Contains(err.Error(), "streambus restore") {
			t.Errorf("its claim: %v", err)
		}
	})
}

func TestBackupCollection(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	store, ctx := new(buckettest.Memory), harness.Context(t)
	b := harness.StartTiered(t, harness.MemDir(t), buckettest.Wrap(store), "remote.backup.interval.ms=10", "remote.backup.retention.ms=1",
		"http.listeners=http://127.0.0.1:0")
	harness.Must(t, store.Put(ctx, "topics/notes.txt", bucket.Bytes([]byte("not the broker's"))))
	for _, kind := range []string{".log", ".manifest", ".meta"} { // each leaves an orphan (KAFKA-17428)
		b.Store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: kind, Lie: true, Times: 2})
	}
	b.RemoteTopic("t", 10)
	b.RemoteTopic("deleted", 10)
	harness.ProduceNumbered(t, b.Producer, "t", 0, 10, 20)
	b.Raw.AwaitOffset("t", 0, harness.EarliestLocal, 20)
	deleteBelow(t, b.Adm, "t", 10)
	_, err := b.Adm.DeleteTopic(ctx, "deleted")
	harness.Must(t, err)
	var left []bucket.Object
	testenv.Eventually(t, "only one object, its manifest and the foreign file remain", func() bool {
		left, _ = bucket.Objects(ctx, store, format.TopicsDir)
		return len(left) == 3 && harness.AwaitBackup(t, store, nil).Image.Tiers.Tombstones.Len() == 0
	})
	harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("t")), 10, 10)

	recovered := b.Store.Inject(buckettest.Fault{Ops: buckettest.Any, Fail: true})
	awaitHTTP(b, "/readyz", "backup failed")
	recovered()
	b.WantLog("backup has recovered")

	lost := left[slices.IndexFunc(left, func(o bucket.Object) bool { return strings.HasSuffix(o.Name, ".log") })].Name
	harness.Must(t, store.Delete(ctx, lost))
	awaitHTTP(b, "/metrics", "streambus_bucket_missing_objects 1")
	resume := b.Store.Inject(buckettest.Fault{Ops: buckettest.Any, Hang: true}) // so that the backup does not expire
	testenv.Eventually(t, "a restore names the missing object", func() bool {
		_, err := restore.Run(ctx, restoreOptions(store, harness.MemDir(t)))
		return errors.Is(err, backup.ErrRefused) && strings.Contains(err.Error(), lost)
	})
	b.Stop() // without waiting for the store
	resume()
}

// TestBackupOfCompactedTopic: a key stays deleted although the bucket was down for longer than its tombstone's lifetime. The
// restore is interrupted by a power cut at each disk operation in turn.
func TestBackupOfCompactedTopic(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	store, ctx := new(buckettest.Memory), harness.Context(t)
	b := harness.StartTiered(t, harness.MemDir(t), buckettest.Wrap(store), append(eagerBackups, "log.cleanup.policy=compact")...)
	harness.CreateTopic(t, b.Adm, "table", 1, "segment.ms=1", "delete.retention.ms=1", "min.cleanable.dirty.ratio=0")
	put := func(key string, value []byte) {
		harness.Must(t, b.Producer.ProduceSync(ctx, &kgo.Record{Topic: "table", Key: []byte(key), Value: value}).FirstErr())
	}
	put("deleted", []byte("1"))
	harness.AwaitBackup(t, store, map[string]int64{"table": 1})
	recovered := b.Store.Inject(buckettest.Fault{Ops: buckettest.Put, Fail: true})
	put("deleted", nil)
	for len(b.Store.Calls(buckettest.Put, ".log")) < 4 {
		put("other", []byte("1"))
		time.Sleep(10 * time.Millisecond)
	}
	recovered()
	put("other", []byte("last"))
	harness.AwaitBackup(t, store, map[string]int64{"table": b.EndOffset("table")})
	b.Stop()

	rng, crashes := rand.New(rand.NewPCG(testenv.Seed(0), 0)), 0
	for cut, finished := int64(1), false; !finished; cut += int64(testenv.Size(7, 1)) {
		ctx := harness.Context(t) // of its own, because a nightly run has hundreds of cuts
		mem, errCut := disk.NewMem(), errors.New("power cut")
		var after atomic.Pointer[disk.Mem]
		var ops atomic.Int64
		o := restoreOptions(store, "/mnt/data")
		o.FS = disk.Inject(mem, func(disk.Op, string) error {
			if n := ops.Add(1); n == cut {
				after.Store(mem.Crash(rng, 0.5))
			} else if n < cut {
				return nil
			}
			return errCut
		})
		_, err := restore.Run(ctx, o)
		if finished = after.Load() == nil; finished {
			harness.Must(t, err)
			after.Store(mem.Crash(rng, 0))
		}
		o.FS = after.Load()
		entries, _ := o.FS.ReadDir(o.Dir)
		if incomplete := restore.CheckComplete(o.FS, o.Dir) != nil; incomplete && crashes == 0 {
			c, _ := config.Load(config.Sources{DataDir: o.Dir, Set: []string{"http.listeners=", "web.listeners="}})
			if _, err := broker.New(ctx, broker.Options{Config: c, FS: o.FS, Logger: o.Logger}); err == nil ||
				!strings.Contains(err.Error(), "incomplete") {
				t.Fatalf("a broker on an incomplete directory: %v", err)
			}
			crashes++
		} else if !incomplete && len(entries) > 0 {
			// The new broker lacks log.cleanup.policy, which the restore must supply.
			empty := override.Parts{Bucket: new(buckettest.Memory)}
			b := &harness.TieredBroker{Broker: harness.StartOverridden(t, empty, broker.Options{FS: o.FS}, o.Dir, harness.EagerTiering[0])}
			var last string
			for _, record := range readCommitted(b, "table", "last") {
				if strings.HasPrefix(record, "deleted=") {
					last = record
				}
			}
			b.Stop()
			if last == "deleted=1" {
				t.Fatalf("cut at %d: the deleted key is back", cut)
			}
			continue
		}
		if _, err := restore.Run(ctx, o); err != nil {
			t.Fatalf("cut at %d: the second attempt: %v", cut, err)
		}
	}
	if crashes == 0 {
		t.Error("no power cut left an incomplete directory")
	}
}

func TestBackupWithMissingObjects(t *testing.T) {
	t.Parallel()
	store, ctx := new(buckettest.Memory), harness.Context(t)
	old := harness.StartTiered(t, harness.MemDir(t), buckettest.Wrap(store), eagerBackups...)
	old.RemoteTopic("holed", 1)
	old.RemoteTopic("headless", 5)
	harness.CreateTopic(t, old.Adm, "table", 1, "cleanup.policy=compact")
	for n, key := range []string{"lost", "kept"} {
		harness.ProduceNumbered(t, old.Producer, "holed", 0, n+1, n+2)
		harness.Must(t, old.Producer.ProduceSync(ctx, &kgo.Record{Topic: "table", Key: []byte(key), Value: []byte(key)}).FirstErr())
		harness.AwaitBackup(t, store, map[string]int64{"table": int64(n + 1), "holed": int64(n + 2), "headless": 5})
	}
	old.Stop()
	damage := func(topic, suffix string, f func(name string) error) {
		harness.Must(t, store.List(ctx, format.TopicsDir+topic, func(o bucket.Object) error {
			if n, _ := format.ParseName(o.Name); n.Base > 0 || !strings.HasSuffix(o.Name, suffix) {
				return nil
			}
			return f(o.Name)
		}))
	}
	damage("table", ".log", func(name string) error {
		b, _ := bucket.ReadAll(ctx, store, name, 1<<20)
		b[len(b)-2] ^= 1
		return store.Put(ctx, name, bucket.Bytes(b))
	})
	dir := harness.MemDir(t)
	if _, err := restore.Run(ctx, restoreOptions(store, dir)); !errors.Is(err, format.ErrCorrupt) ||
		restore.CheckComplete(harness.DiskOf(dir), dir) == nil {
		t.Errorf("a restore with a flipped bit: %v", err)
	}
	damage("holed", ".log", func(name string) error { return store.Delete(ctx, name) })
	damage("headless", ".manifest", func(name string) error { return store.Delete(ctx, name) })

	b, r := restored(t, store, func(o *restore.Options) { o.AllowMissing = true })
	if got := readCommitted(b, "table", "kept"); len(r.Missing) != 3 || !slices.Equal(got, []string{"kept=kept"}) {
		t.Errorf("the table has %q, without %v", got, r.Missing)
	}
	harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("holed"), kgo.ConsumeResetOffset(kgo.NewOffset().At(1))), 1, 2)
	harness.ProduceNumbered(t, b.Producer, "headless", 0, 5, 10)
	harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("headless")), 5, 5)
	deleteBelow(t, b.Adm, "holed", 1)
	harness.ProduceNumbered(t, b.Producer, "holed", 0, 3, 4)
	repaired := harness.AwaitBackup(t, store, map[string]int64{"table": 2, "headless": 10, "holed": 4})
	report, err := backup.Verifier{Store: store, Deep: func(meta.TierKey) bool { return true }}.Verify(ctx, repaired.Image)
	if err != nil || len(report.Defects) > 0 {
		t.Errorf("the next backup: %+v, %v", report, err)
	}
}
