package tier

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/recovery/restore"
	"github.com/streambus/streambus/broker/internal/server/override"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// deleteObjects deletes the objects whose names contain a string, and returns how many there were.
func deleteObjects(t *testing.T, s bucket.Store, contains string) (n int) {
	t.Helper()
	harness.Must(t, s.List(t.Context(), "", func(o bucket.Object) error {
		if !strings.Contains(o.Name, contains) {
			return nil
		}
		n++
		return s.Delete(t.Context(), o.Name)
	}))
	return n
}

// awaitIntactBackup is harness.AwaitBackup for one without defects.
func awaitIntactBackup(t *testing.T, s bucket.Store, ends map[string]int64) {
	t.Helper()
	testenv.Eventually(t, "a backup is intact", func() bool {
		r, err := backup.Verifier{Store: s, Deep: func(meta.TierKey) bool { return true }}.Verify(t.Context(), harness.AwaitBackup(t, s, ends).Image)
		return err == nil && len(r.Defects) == 0
	})
}

func produceKeyed(t *testing.T, cl *kgo.Client, topic string, from, to int) {
	t.Helper()
	for n := from; n < to; n++ {
		harness.Must(t, cl.ProduceSync(harness.Context(t), &kgo.Record{Topic: topic, Key: fmt.Append(nil, n),
			Value: fmt.Append(nil, n)}).FirstErr())
	}
}

func TestBackupOfAnEmptiedBucket(t *testing.T) {
	t.Parallel()
	store := new(buckettest.Memory)
	b := harness.StartTiered(t, harness.MemDir(t), buckettest.Wrap(store), append(eagerBackups, "log.local.retention.ms=-1")...)
	harness.CreateTopic(t, b.Adm, "t", 1)
	harness.CreateTopic(t, b.Adm, "table", 1, "cleanup.policy=compact")
	harness.ProduceNumbered(t, b.Producer, "t", 0, 0, 10)
	produceKeyed(t, b.Producer, "table", 0, 3)
	ends := map[string]int64{"t": 10, "table": 3}
	harness.AwaitBackup(t, store, ends)

	works := b.Store.Inject(buckettest.Fault{Ops: buckettest.List, Contains: "backups/", Drop: true})
	b.WantLog("backup failed", "listing lacks")
	works()
	b.WantLog("backup has recovered")

	b.Stop()
	deleteObjects(t, store, "")
	b = harness.StartTiered(t, b.Dir, b.Store, append(eagerBackups, "log.local.retention.ms=-1")...)
	awaitHTTP(b, "/readyz", "bucket_detached")
	harness.Must(t, harness.AlterTopic(t, b.Adm, "t", "local.retention.ms=1"))
	harness.Must(t, harness.Connect(t, b.Endpoint).ClaimBucket(harness.Context(t), true, nil))
	awaitIntactBackup(t, store, ends)
	b.Raw.AwaitOffset("t", 0, harness.EarliestLocal, 10)
	b.Stop()
	again, _ := restored(t, store, func(*restore.Options) {})
	harness.WantNumbered(t, again.Client(kgo.ConsumeTopics("t")), 0, 10)
	harness.WantNumbered(t, again.Client(kgo.ConsumeTopics("table")), 0, 3)
}

// A partition that has lost all its records before its first upload still continues at its end.
func TestBackupOfAnEmptyPartition(t *testing.T) {
	t.Parallel()
	store := new(buckettest.Memory)
	b := harness.StartTiered(t, harness.MemDir(t), buckettest.Wrap(store), eagerBackups...)
	for topic, setting := range map[string]string{"local": "remote.storage.enable=false", "tiered": "remote.log.copy.disable=true"} {
		harness.CreateTopic(t, b.Adm, topic, 1, setting, "local.retention.ms=-2")
		harness.ProduceNumbered(t, b.Producer, topic, 0, 0, 2)
		deleteBelow(t, b.Adm, topic, 2)
	}
	harness.Must(t, harness.AlterTopic(t, b.Adm, "local", "remote.storage.enable=true"))
	harness.AwaitBackup(t, store, map[string]int64{"local": 2, "tiered": 2})
	b.Stop()
	b, _ = restored(t, store, func(*restore.Options) {})
	for _, topic := range []string{"local", "tiered"} {
		if start := b.Raw.OffsetAt(topic, 0, harness.EarliestOffset); start != 2 || b.EndOffset(topic) != 2 {
			t.Errorf("%s has the offsets [%d, %d)", topic, start, b.EndOffset(topic))
		}
	}
}

// While _schemas is late, other topics commit nothing, but their retention continues. The operator can end the wait.
func TestBackupWithLateSchemas(t *testing.T) {
	t.Parallel()
	b := harness.StartTiered(t, harness.MemDir(t), buckettest.Wrap(new(buckettest.Memory)), "web.listeners=http://127.0.0.1:0")
	harness.CreateTopic(t, b.Adm, "t", 1, "local.retention.ms=-1")
	harness.ProduceNumbered(t, b.Producer, "t", 0, 0, 10)
	b.Raw.AwaitOffset("t", 0, harness.EarliestUpload, 10)
	b.Store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: "topics/_schemas-", Hang: true})
	b.Registry().Want("POST /subjects/a/versions", `{"schema":"\"string\""}`, 0, `"id":1`)
	harness.Must(t, b.Producer.ProduceSync(harness.Context(t), &kgo.Record{Topic: "t"}).FirstErr()) // an hour newer than the others
	b.WantLog("_schemas is late", "remote.log.copy.disable=true")
	objects := func() int {
		return len(slices.DeleteFunc(b.Store.Calls(buckettest.Put, "topics/t-"), func(c buckettest.Call) bool { return path.Ext(c.Name) != ".log" }))
	}
	stored := objects()

	harness.Must(t, harness.AlterTopic(t, b.Adm, "t", "local.retention.ms=-2", "retention.ms=1800000"))
	b.Raw.AwaitOffset("t", 0, harness.EarliestOffset, 10) // only a round can tell, because the segment has a newer record
	if end := b.Raw.OffsetAt("t", 0, harness.EarliestUpload); end > 10 || objects() != stored {
		t.Errorf("the upload ends at %d, after %d further objects", end, objects()-stored)
	}
	harness.Must(t, harness.AlterTopic(t, b.Adm, "_schemas", "remote.log.copy.disable=true"))
	b.Raw.AwaitOffset("t", 0, harness.EarliestUpload, 11)
}

func TestRestoreIsANewGeneration(t *testing.T) {
	t.Parallel()
	store, ctx := new(buckettest.Memory), harness.Context(t)
	const web = "web.listeners=http://127.0.0.1:0"
	old := harness.StartTiered(t, harness.MemDir(t), buckettest.Wrap(store), append(eagerBackups, web, "remote.backup.retention.ms=2592000000",
		"offsets.retention.minutes=99999", "transactional.id.expiration.ms=88888", "offsets.topic.num.partitions=1")...)
	old.Registry().Want("POST /subjects/a/versions", `{"schema":"\"string\""}`, 0, `"id":1`)
	old.RemoteTopic("t", 10)
	early := harness.AwaitBackup(t, store, map[string]int64{"t": 10})

	// Records wait for the schemas that they may use.
	resume := old.Store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: "topics/_schemas-", Hang: true})
	old.Registry().Want("POST /subjects/b/versions", `{"schema":"\"long\""}`, 0, `"id":2`)
	manifests := len(old.Store.Calls(buckettest.Get, ".manifest"))
	harness.ProduceNumbered(t, old.Producer, "t", 0, 10, 20)
	testenv.Eventually(t, "their manifest is stored", func() bool { return len(old.Store.Calls(buckettest.Get, ".manifest")) > manifests })
	for first := harness.AwaitBackup(t, store, nil).ID.Number; harness.AwaitBackup(t, store, nil).ID.Number < first+2; {
		time.Sleep(10 * time.Millisecond)
	}
	if got := old.Raw.OffsetAt("t", 0, harness.EarliestUpload); got != 10 {
		t.Errorf("records are uploaded to offset %d before their schema", got)
	}
	resume()
	harness.AwaitBackup(t, store, map[string]int64{"t": 20})
	old.Stop()

	before, err := backup.List(ctx, store)
	harness.Must(t, err)
	b, r := restored(t, store, func(o *restore.Options) { o.At = early.ID.At() }, web)
	if r.Pinned["remote.backup.retention.ms"] != "2592000000" || r.Pinned["offsets.retention.minutes"] != "99999" ||
		!slices.Equal(r.Static, []string{"transactional.id.expiration.ms=88888"}) {
		t.Errorf("pinned %v, and to be set: %v", r.Pinned, r.Static)
	}
	b.Registry().Want("POST /subjects/c/versions", `{"schema":"\"int\""}`, 0, `"id":10002`)
	b.Registry().Want("POST /subjects/d/versions", `{"schema":"\"bytes\""}`, 0, `"id":10003`)
	b.Registry().Want("POST /subjects/:.other:e/versions", `{"schema":"\"int\""}`, 0, `"id":10001`)

	// Even a retention of 1 ms deletes no backup yet.
	_, err = harness.Connect(t, b.Endpoint).AlterSettings(ctx, admin.Resource{Broker: "1"},
		map[string]string{"remote.backup.retention.ms": "1", "remote.backup.interval.ms": "10"}, nil, false)
	harness.Must(t, err)
	audits := func() int {
		return len(slices.DeleteFunc(b.Store.Calls(buckettest.List, ""), func(c buckettest.Call) bool { return c.Name != "" }))
	}
	for seen := audits(); audits() < seen+2 && ctx.Err() == nil; {
		time.Sleep(10 * time.Millisecond)
	}
	if calls := b.Store.Calls(buckettest.Delete, ".meta"); len(calls) > 0 {
		t.Errorf("the new owner deleted %v", calls)
	}
	b.Stop()

	// The next restore has lost _schemas of this generation too, and points to the data that the first one left out.
	b, r = restored(t, store, func(o *restore.Options) { o.At = time.UnixMilli(r.Image.Tiers.Backup.Time) }, web)
	if e := r.Earlier; e == nil || !r.AsOf().Equal(e.Data) || e.Data.After(early.ID.At()) || len(e.Skipped) == 0 ||
		e.Skipped[len(e.Skipped)-1] != before[len(before)-1] {
		t.Errorf("the second restore is as of %v, after %+v", r.AsOf(), e)
	}
	b.Registry().Want("POST /subjects/f/versions", `{"schema":"\"float\""}`, 0, `"id":20002`)
}

// A restored registry skips IDs only at its next registration, so even a verified copy does not show them.
func TestCutoverFromRestoredClusterSkipsIDs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	store := new(buckettest.Memory)
	old := harness.StartTiered(t, harness.MemDir(t), buckettest.Wrap(store),
		append(eagerBackups, harness.AnyWeb, "offsets.topic.num.partitions=1")...)
	old.Registry().Want("POST /subjects/a/versions", harness.AvroBody("A"), 0, `"id":1,`)
	old.RemoteTopic("t", 10)
	harness.AwaitBackup(t, store, map[string]int64{"t": 10})
	old.Stop()
	primary, _ := restored(t, store, func(*restore.Options) {}, harness.AnyWeb)
	standby := harness.Start(t, harness.MemDir(t), harness.AnyWeb)
	_, err := harness.Connect(t, standby.Endpoint).Cutover(harness.Context(t), harness.Connect(t, primary.Endpoint),
		admin.MirrorOptions{Topics: []string{"_schemas"}})
	harness.Must(t, err)
	harness.Must(t, harness.AlterTopic(t, standby.Admin(), "_schemas", "schema.registry.managed=true"))
	standby.Registry().Want("POST /subjects/b/versions", harness.AvroBody("B"), 0, `"id":1000002,`)
}

func TestLagCountsWhatNoBackupHas(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	store, ctx := new(buckettest.Memory), harness.Context(t)
	b := harness.StartTiered(t, harness.MemDir(t), buckettest.Wrap(store), append(eagerBackups, "transaction.state.log.num.partitions=1")...)
	harness.CreateTopic(t, b.Adm, "t", 1)
	harness.CreateTopic(t, b.Adm, "scratch", 1, "remote.storage.enable=false")
	harness.CreateTopic(t, b.Adm, "paused", 1, "remote.log.copy.disable=true", "cleanup.policy=compact", "segment.ms=1",
		"min.cleanable.dirty.ratio=0")
	var txns []*kgo.Client
	for _, id := range []string{"committed", "open"} {
		cl := b.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
		harness.Must(t, errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte(id)}).FirstErr()))
		txns = append(txns, cl)
	}
	harness.Must(t, txns[0].EndTransaction(ctx, kgo.TryCommit))
	harness.ProduceNumbered(t, b.Producer, "scratch", 0, 0, 1)

	// Compaction does not wait for an upload either.
	testenv.Eventually(t, "the paused topic is compacted", func() bool {
		harness.Must(t, b.Producer.ProduceSync(ctx, &kgo.Record{Topic: "paused", Key: []byte("k"), Value: []byte("v")}).FirstErr())
		cl := b.Client(kgo.ConsumeTopics("paused"))
		defer cl.Close()
		got := cl.PollRecords(ctx, 1).Records()
		return len(got) == 1 && got[0].Offset > 0
	})

	a := harness.Connect(t, b.Endpoint)
	testenv.Eventually(t, "the status names the transaction and the settings", func() bool {
		s, err := a.Bucket(ctx)
		return err == nil && len(s.Exclusions) == 2 && strings.Contains(strings.Join(s.Warnings, ""), "an open transaction at offset 1") &&
			!slices.ContainsFunc(s.Topics, func(t admin.BucketTopic) bool { return t.LagBytes == 0 })
	})
	if err := a.AwaitBackup(ctx, nil); err == nil || !strings.Contains(err.Error(), "paused (remote.log.copy.disable=true)") {
		t.Errorf("waiting with an excluded topic: %v", err)
	}
	waiting, stop := context.WithCancel(ctx)
	polls := 0
	if err := a.AwaitBackupExcept(waiting, func(admin.Bucket) {
		polls++
		if polls == 8 { // it would have returned by now
			stop()
		}
	}, "paused"); err == nil {
		t.Error("the wait ignores the open transaction")
	}
	stop()

	// The upload ends before the first transaction's marker, which a restore supplies.
	harness.AwaitBackup(t, store, map[string]int64{"t": 1})
	drill, _ := restored(t, store, func(o *restore.Options) { o.ReadOnly, o.Force = true, false })
	cl := drill.Client(kgo.ConsumeTopics("t"), kgo.KeepControlRecords(), kgo.ConsumeResetOffset(kgo.NewOffset().At(1)))
	if got := cl.PollRecords(ctx, 1).Records(); len(got) != 1 || !got[0].Attrs.IsControl() || got[0].Key[3] != 1 {
		t.Errorf("instead of a commit marker, the restored log has %+v", got)
	}
	harness.Must(t, txns[1].EndTransaction(ctx, kgo.TryAbort))
	harness.Must(t, a.AwaitBackupExcept(ctx, nil, "paused"))

	for _, refused := range [][]string{{"retention.ms=1000", "local.retention.ms=2000"}, {"remote.log.copy.disable=true", "local.retention.bytes=1"}} {
		if err := harness.AlterTopic(t, b.Adm, "t", refused...); !errors.Is(err, kerr.InvalidConfig) {
			t.Errorf("%s: %v", refused, err)
		}
	}
}

// TestBackupOfACluster loses objects, then one disk, then all disks. In the end a broker of the old cluster comes back.
func TestBackupOfACluster(t *testing.T) {
	t.Parallel()
	store, ctx := new(buckettest.Memory), harness.Within(t, 2*harness.Timeout)
	c := harness.NewCluster(t, harness.MemDir, append(slices.Clone(harness.EagerTiering), "remote.storage.url=/bucket",
		"remote.backup.interval.ms=20",
		"log.local.retention.ms=-1")...)
	c.Bucket = store
	c.StartAll()
	cl := c.Client(harness.ManualPartitions)
	adm := kadm.NewClient(cl)
	harness.CreateTopic(t, adm, "t", 3)
	_, err := adm.CreateTopic(ctx, 3, 1,
		map[string]*string{"unclean.leader.election.enable": new("true"), "min.insync.replicas": new("1")}, "table")
	harness.Must(t, err)
	for n := range int32(3) {
		harness.ProduceNumbered(t, cl, "t", n, 0, 10)
		harness.Must(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "table", Partition: n, Key: []byte("k"), Value: []byte("0")}).FirstErr())
	}
	a := harness.Connect(t, c.Brokers[0].Endpoint)
	harness.Must(t, a.AwaitBackup(ctx, nil))
	harness.Must(t, harness.AlterTopic(t, adm, "table", "cleanup.policy=compact")) // no broker has all partitions

	if deleteObjects(t, store, ".log") < 6 {
		t.Fatal("not all partitions were uploaded")
	}
	awaitIntactBackup(t, store, nil)

	lost := (int(harness.AwaitController(t, cl)) + 1) % 3
	c.Brokers[lost].Stop()
	c.Dirs[lost] = harness.MemDir(t)
	c.Start(lost)
	c.Brokers[lost].WantLog("downloaded the compacted log")
	harness.WantNumbered(t, c.Client(kgo.ConsumeTopics("table")), 0, 3)

	for _, b := range c.Brokers {
		b.Stop()
	}
	survivor := c.Dirs[2]
	c.Dirs = []string{harness.MemDir(t), harness.MemDir(t), harness.MemDir(t)}
	_, err = restore.Run(ctx, restoreOptions(store, c.Dirs[0]))
	harness.Must(t, err)
	c.Start(0)
	old, err := config.Load(config.Sources{DataDir: survivor, Set: slices.Concat(harness.SmallDisk, c.Settings[2])})
	harness.Must(t, err)
	o := broker.Options{Config: old, FS: harness.DiskOf(survivor), Logger: slog.New(slog.DiscardHandler)}
	if _, err := broker.New(override.With(ctx, override.Parts{Bucket: store}), o); !errors.Is(err, peers.ErrSuperseded) {
		t.Fatalf("a broker of the old cluster: %v", err)
	}
	harness.WantNumbered(t, c.Client(kgo.ConsumeTopics("t")), 0, 30) // from the one replica
	c.Start(1)
	c.Start(2)
	testenv.Eventually(t, "the cluster has its shape back", func() bool {
		i := harness.AwaitBackup(t, store, nil).Image
		return decisions.RestoredBrokers(i) == 0 && i.Generation() > 1 && decisions.RestoredFactor(i.Topics.Get("t")) == 0 &&
			!i.Topics.Get("t").Replicas.ContainsFunc(func(at meta.Replicas) bool { return len(at.ISR) != 3 }) &&
			i.ReplicaCounts[1].Replicas == 4 && i.ReplicaCounts[2].Replicas == 4 && i.ReplicaCounts[3].Replicas == 4
	})
	harness.WantNumbered(t, c.Client(kgo.ConsumeTopics("t")), 0, 30)
	harness.WantNumbered(t, c.Client(kgo.ConsumeTopics("table")), 0, 3)
}
