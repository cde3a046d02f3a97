package broker_test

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
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/server/override"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/broker/internal/tier/bucket"
	"github.com/streambus/streambus/broker/internal/tier/bucket/buckettest"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/broker/internal/tier/restore"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

var eagerBackups = []string{"remote.backup.interval.ms=50", "http.listeners=http://127.0.0.1:0"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// awaitBackup waits for a backup in which the topics' first partitions end at the given offsets or later.
func awaitBackup(t *testing.T, s bucket.Store, ends map[string]int64) (b *backup.Backup) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprint("a backup reaches ", ends), func() bool {
		listed, _ := backup.List(t.Context(), s)
		id, err := backup.Choose(listed, time.Time{})
		if err == nil {
			b, err = backup.Read(t.Context(), s, id)
		}
		for name, end := range ends {
			if err != nil || b.Image.Topics.Get(name) == nil {
				return false
			} else if at, _ := b.Image.Tiers.Pointer(b.Image.Topics.Get(name).ID, 0); int64(at.End) < end {
				return false
			}
		}
		return err == nil
	})
	return b
}

func restoreOptions(s bucket.Store, dir string) restore.Options {
	return restore.Options{Store: s, Dir: dir, FS: diskOf(dir), Force: true, Now: time.Now, Parallel: 4, Logger: slog.New(slog.DiscardHandler)}
}

// restored starts a broker on a restore of the store, with a wrapper of its own.
func restored(t *testing.T, s bucket.Store, change func(*restore.Options), set ...string) (*tieredBroker, *restore.Result) {
	t.Helper()
	own, dir := buckettest.Wrap(s), memDir(t)
	o := restoreOptions(own, dir)
	change(&o)
	r, err := restore.Run(t.Context(), o)
	must(t, err)
	return startTiered(t, dir, own, slices.Concat(eagerBackups, set)...), r
}

func (b *tieredBroker) end(topic string) int64 { return b.raw.offsetAt(topic, 0, -1) }

func (b *tieredBroker) awaitHTTP(path, text string) {
	b.t.Helper()
	testenv.Eventually(b.t, path+" has "+text, func() bool {
		code, body := get(b.t, b.HTTPAddr(), path)
		return code == http.StatusOK && strings.Contains(body, text)
	})
}

// readCommitted returns a topic's records as key=value, up to and including one with the value last.
func (b *tieredBroker) readCommitted(topic, last string) (all []string) {
	b.t.Helper()
	cl, ctx := b.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted())), within(b.t, testTimeout)
	defer cl.Close()
	for len(all) == 0 || !strings.HasSuffix(all[len(all)-1], "="+last) {
		fetches := cl.PollFetches(ctx)
		must(b.t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { all = append(all, fmt.Sprintf("%s=%s", r.Key, r.Value)) })
	}
	return all
}

func TestBackupRestore(t *testing.T) {
	t.Parallel()
	store, ctx := bucket.Dir(testenv.MemDir(t)), within(t, testTimeout)
	set := []string{"offsets.topic.num.partitions=1", "web.listeners=http://127.0.0.1:0",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true"}
	old := startTiered(t, memDir(t), buckettest.Wrap(store), slices.Concat(eagerBackups, set)...)
	a := connect(t, old.addr)
	rule := admin.ACL{Principal: "User:alice", Host: "*", Permission: "ALLOW", Operation: "READ", Resource: "TOPIC", Name: "secret",
		Pattern: "LITERAL"}
	_, err := a.CreateACLs(ctx, []admin.ACL{rule})
	must(t, err)
	_, err = a.SetPassword(ctx, "alice", "wonderland", true)
	must(t, err)
	_, err = a.AlterSettings(ctx, admin.Resource{Group: "workers"}, map[string]string{"share.auto.offset.reset": "earliest"}, nil, false)
	must(t, err)
	old.registry().want("POST /subjects/s/versions", `{"schema":"\"string\""}`, 0)
	old.remoteTopic("t", 100)
	old.remoteTopic("gone", 10)
	early := awaitBackup(t, store, map[string]int64{"t": 100, "gone": 10})
	_, err = old.adm.DeleteTopic(ctx, "gone")
	must(t, err)

	// The uploads of both topics stop below markers: an open transaction holds back the last stable offset.
	createWith(t, old.adm, "table", 1, "cleanup.policy=compact")
	createWith(t, old.adm, "events", 1)
	var txns []*kgo.Client
	for _, id := range []string{"aborted", "committed", "open"} {
		cl := old.client(kgo.TransactionalID(id))
		must(t, errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, &kgo.Record{Topic: "table", Key: []byte(id), Value: []byte("1")},
			&kgo.Record{Topic: "events", Key: []byte(id), Value: []byte("1")}).FirstErr()))
		txns = append(txns, cl)
	}
	must(t, errors.Join(txns[0].EndTransaction(ctx, kgo.TryAbort), txns[1].EndTransaction(ctx, kgo.TryCommit)))

	// The consumers get ahead of the uploads of t.
	old.store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: "topics/t-", Fail: true})
	produceNumbered(t, old.cl, "t", 0, 100, 150)
	for group, offset := range map[string]int64{"ahead": 150, "behind": 40} {
		var at kadm.Offsets
		at.AddOffset("t", 0, offset, -1)
		must(t, old.adm.CommitAllOffsets(ctx, group, at))
	}
	worker := old.client(kgo.ConsumeTopics("t"), kgo.ShareGroup("workers"))
	for n := 0; n < 150 && ctx.Err() == nil; {
		worker.PollFetches(ctx).EachRecord(func(r *kgo.Record) { n++; r.Ack(kgo.AckAccept) })
	}
	must(t, worker.FlushAcks(ctx))
	worker.Close()
	awaitBackup(t, store, map[string]int64{"table": 2, "events": 2, "_schemas": old.end("_schemas"),
		"__consumer_offsets": old.end("__consumer_offsets")})
	status, err := a.Bucket(ctx)
	if i := slices.IndexFunc(status.Topics, func(t admin.BucketTopic) bool { return t.Topic == "t" }); err != nil || i < 0 ||
		status.Topics[i].LagBytes == 0 || status.Topics[i].RemoteBytes == 0 || status.State != "owner" || status.LastBackup.IsZero() {
		t.Errorf("%+v, %v", status, err)
	}
	if _, page := get(t, old.WebAddr(), "/console/"); !strings.Contains(page, "Backup age") || !strings.Contains(page, "Upload lag") {
		t.Errorf("the console's overview:\n%s", page)
	}

	t.Run("a read-only drill recovers a deleted topic", func(t *testing.T) {
		b, _ := restored(t, store, func(o *restore.Options) { o.At, o.ReadOnly, o.Force = early.ID.At(), true, false })
		produceNumbered(t, b.cl, "gone", 0, 10, 20)
		wantNumbered(t, b.client(kgo.ConsumeTopics("gone")), 0, 20)
		b.awaitHTTP("/readyz", "bucket_detached")
		b.stop()
		if calls := b.store.Calls(buckettest.Put|buckettest.Delete, ""); len(calls) > 0 {
			t.Errorf("it changed the bucket: %v", calls)
		}
	})

	b, r := restored(t, store, func(*restore.Options) {}, set...)
	old.awaitHTTP("/metrics", "streambus_bucket_detached 1")
	old.wantLog("does not own its bucket", "last backup is not its own")
	if r.Lowered != 2 || r.Pinned["log.retention.ms"] != "-1" {
		t.Errorf("lowered %d positions, pinned %v", r.Lowered, r.Pinned)
	}
	produceNumbered(t, b.cl, "t", 0, 100, 160)
	wantNumbered(t, b.client(kgo.ConsumeTopics("t")), 0, 160)
	wantNumbered(t, b.client(kgo.ConsumeTopics("t"), kgo.ShareGroup("workers")), 100, 60)
	for group, want := range map[string]int64{"ahead": 100, "behind": 40} {
		if got, err := b.adm.FetchOffsets(ctx, group); err != nil || got["t"][0].At != want {
			t.Errorf("group %s is at %+v, %v", group, got, err)
		}
	}
	for _, topic := range []string{"table", "events"} {
		cl := b.client(kgo.TransactionalID("open"))
		must(t, errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: []byte("new"), Value: []byte("2")}).FirstErr(),
			cl.EndTransaction(ctx, kgo.TryCommit)))
		if got := b.readCommitted(topic, "2"); !slices.Equal(got, []string{"committed=1", "new=2"}) {
			t.Errorf("%s has %q", topic, got)
		}
	}
	b.registry().want("GET /subjects/s/versions/1", "", 0, "string")
	again := connect(t, b.addr)
	rules, err := again.ACLs(ctx, admin.ACL{})
	if users, _ := again.Users(ctx); err != nil || !slices.Equal(rules, []admin.ACL{rule}) || len(users) != 1 {
		t.Errorf("ACLs %v, users %v, %v", rules, users, err)
	}
	awaitBackup(t, store, map[string]int64{"t": 160, "table": b.end("table")})

	t.Run("the old cluster claims the bucket back", func(t *testing.T) {
		_, err := again.AlterSettings(ctx, admin.Resource{Broker: "1"}, map[string]string{"remote.backup.interval.ms": "3600000"}, nil, false)
		must(t, err)
		b.stop()
		b := startTiered(t, b.dir, b.store, eagerBackups...) // its first backup announces the long interval
		testenv.Eventually(t, "that backup", func() bool { return awaitBackup(t, store, nil).IntervalMs == 3600000 })
		if err := a.ClaimBucket(ctx, false, nil); err == nil || !strings.Contains(err.Error(), "may still be running") {
			t.Errorf("a claim from a running owner: %v", err)
		}
		must(t, a.ClaimBucket(ctx, true, nil))
		old.awaitHTTP("/metrics", "streambus_bucket_detached 0")
		b.stop()
		startTiered(t, b.dir, b.store, eagerBackups...).awaitHTTP("/readyz", "bucket_detached")
	})

	t.Run("a new cluster leaves the bucket alone", func(t *testing.T) {
		b := startTiered(t, memDir(t), buckettest.Wrap(store), eagerBackups...)
		b.awaitHTTP("/readyz", "bucket_detached")
		if err := connect(t, b.addr).ClaimBucket(ctx, true, nil); err == nil || !strings.Contains(err.Error(), "streambus restore") {
			t.Errorf("its claim: %v", err)
		}
	})
}

func TestBackupCollection(t *testing.T) {
	t.Parallel()
	store, ctx := new(buckettest.Memory), within(t, testTimeout)
	b := startTiered(t, memDir(t), buckettest.Wrap(store), "remote.backup.interval.ms=10", "remote.backup.retention.ms=1",
		"http.listeners=http://127.0.0.1:0")
	must(t, store.Put(ctx, "topics/notes.txt", bucket.Bytes([]byte("not the broker's"))))
	for _, kind := range []string{".log", ".manifest", ".meta"} { // each leaves an orphan (KAFKA-17428)
		b.store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: kind, Lie: true, Times: 2})
	}
	b.remoteTopic("t", 10)
	b.remoteTopic("deleted", 10)
	produceNumbered(t, b.cl, "t", 0, 10, 20)
	b.raw.awaitOffset("t", 0, earliestLocal, 20)
	deleteBelow(t, b.adm, "t", 10)
	_, err := b.adm.DeleteTopic(ctx, "deleted")
	must(t, err)
	var left []bucket.Object
	testenv.Eventually(t, "only one object, its manifest and the foreign file remain", func() bool {
		left, _ = bucket.Objects(ctx, store, format.TopicsDir)
		return len(left) == 3 && awaitBackup(t, store, nil).Image.Tiers.Tombstones.Len() == 0
	})
	wantNumbered(t, b.client(kgo.ConsumeTopics("t")), 10, 10)

	recovered := b.store.Inject(buckettest.Fault{Ops: buckettest.Any, Fail: true})
	b.awaitHTTP("/readyz", "backup failed")
	recovered()
	b.wantLog("backup has recovered")

	lost := left[slices.IndexFunc(left, func(o bucket.Object) bool { return strings.HasSuffix(o.Name, ".log") })].Name
	must(t, store.Delete(ctx, lost))
	b.awaitHTTP("/metrics", "streambus_bucket_missing_objects 1")
	resume := b.store.Inject(buckettest.Fault{Ops: buckettest.Any, Hang: true}) // so that the backup does not expire
	testenv.Eventually(t, "a restore names the missing object", func() bool {
		_, err := restore.Run(ctx, restoreOptions(store, memDir(t)))
		return errors.Is(err, backup.ErrRefused) && strings.Contains(err.Error(), lost)
	})
	b.stop() // without waiting for the store
	resume()
}

// TestBackupOfCompactedTopic: a key stays deleted although the bucket was down for longer than its tombstone's lifetime. The
// restore is interrupted by a power cut at each disk operation in turn.
func TestBackupOfCompactedTopic(t *testing.T) {
	t.Parallel()
	store, ctx := new(buckettest.Memory), within(t, testTimeout)
	b := startTiered(t, memDir(t), buckettest.Wrap(store), append(eagerBackups, "log.cleanup.policy=compact")...)
	createWith(t, b.adm, "table", 1, "segment.ms=1", "delete.retention.ms=1", "min.cleanable.dirty.ratio=0")
	put := func(key string, value []byte) {
		must(t, b.cl.ProduceSync(ctx, &kgo.Record{Topic: "table", Key: []byte(key), Value: value}).FirstErr())
	}
	put("deleted", []byte("1"))
	awaitBackup(t, store, map[string]int64{"table": 1})
	recovered := b.store.Inject(buckettest.Fault{Ops: buckettest.Put, Fail: true})
	put("deleted", nil)
	for len(b.store.Calls(buckettest.Put, ".log")) < 4 {
		put("other", []byte("1"))
		time.Sleep(10 * time.Millisecond)
	}
	recovered()
	put("other", []byte("last"))
	awaitBackup(t, store, map[string]int64{"table": b.end("table")})
	b.stop()

	rng, crashes := rand.New(rand.NewPCG(testenv.Seed(0), 0)), 0
	for cut, finished := int64(1), false; !finished; cut += int64(testenv.Size(7, 1)) {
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
			must(t, err)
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
			b := &tieredBroker{inProcess: startOverridden(t, empty, broker.Options{FS: o.FS}, o.Dir, eagerTiering[0])}
			var last string
			for _, record := range b.readCommitted("table", "last") {
				if strings.HasPrefix(record, "deleted=") {
					last = record
				}
			}
			if b.stop(); last == "deleted=1" {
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
	store, ctx := new(buckettest.Memory), within(t, testTimeout)
	old := startTiered(t, memDir(t), buckettest.Wrap(store), eagerBackups...)
	old.remoteTopic("holed", 1)
	old.remoteTopic("headless", 5)
	createWith(t, old.adm, "table", 1, "cleanup.policy=compact")
	for n, key := range []string{"lost", "kept"} {
		produceNumbered(t, old.cl, "holed", 0, n+1, n+2)
		must(t, old.cl.ProduceSync(ctx, &kgo.Record{Topic: "table", Key: []byte(key), Value: []byte(key)}).FirstErr())
		awaitBackup(t, store, map[string]int64{"table": int64(n + 1), "holed": int64(n + 2), "headless": 5})
	}
	old.stop()
	damage := func(topic, suffix string, f func(name string) error) {
		must(t, store.List(ctx, format.TopicsDir+topic, func(o bucket.Object) error {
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
	dir := memDir(t)
	if _, err := restore.Run(ctx, restoreOptions(store, dir)); !errors.Is(err, format.ErrCorrupt) || restore.CheckComplete(diskOf(dir), dir) == nil {
		t.Errorf("a restore with a flipped bit: %v", err)
	}
	damage("holed", ".log", func(name string) error { return store.Delete(ctx, name) })
	damage("headless", ".manifest", func(name string) error { return store.Delete(ctx, name) })

	b, r := restored(t, store, func(o *restore.Options) { o.AllowMissing = true })
	if got := b.readCommitted("table", "kept"); len(r.Missing) != 3 || !slices.Equal(got, []string{"kept=kept"}) {
		t.Errorf("the table has %q, without %v", got, r.Missing)
	}
	wantNumbered(t, b.client(kgo.ConsumeTopics("holed"), kgo.ConsumeResetOffset(kgo.NewOffset().At(1))), 1, 2)
	produceNumbered(t, b.cl, "headless", 0, 5, 10)
	wantNumbered(t, b.client(kgo.ConsumeTopics("headless")), 5, 5)
	deleteBelow(t, b.adm, "holed", 1)
	produceNumbered(t, b.cl, "holed", 0, 3, 4)
	repaired := awaitBackup(t, store, map[string]int64{"table": 2, "headless": 10, "holed": 4})
	report, err := backup.Verifier{Store: store, Deep: func(meta.TierKey) bool { return true }}.Verify(ctx, repaired.Image)
	if err != nil || len(report.Defects) > 0 {
		t.Errorf("the next backup: %+v, %v", report, err)
	}
}
