package broker_test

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
	"github.com/streambus/streambus/broker/internal/cluster/control"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/server/override"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/broker/internal/tier/bucket"
	"github.com/streambus/streambus/broker/internal/tier/bucket/buckettest"
	"github.com/streambus/streambus/broker/internal/tier/restore"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// deleteObjects deletes the objects whose names contain a string, and returns how many there were.
func deleteObjects(t *testing.T, s bucket.Store, contains string) (n int) {
	t.Helper()
	must(t, s.List(t.Context(), "", func(o bucket.Object) error {
		if !strings.Contains(o.Name, contains) {
			return nil
		}
		n++
		return s.Delete(t.Context(), o.Name)
	}))
	return n
}

// awaitIntactBackup is awaitBackup for one without defects.
func awaitIntactBackup(t *testing.T, s bucket.Store, ends map[string]int64) {
	t.Helper()
	testenv.Eventually(t, "a backup is intact", func() bool {
		r, err := backup.Verifier{Store: s, Deep: func(meta.TierKey) bool { return true }}.Verify(t.Context(), awaitBackup(t, s, ends).Image)
		return err == nil && len(r.Defects) == 0
	})
}

func produceKeyed(t *testing.T, cl *kgo.Client, topic string, from, to int) {
	t.Helper()
	for n := from; n < to; n++ {
		must(t, cl.ProduceSync(within(t, testTimeout), &kgo.Record{Topic: topic, Key: fmt.Append(nil, n), Value: fmt.Append(nil, n)}).FirstErr())
	}
}

func TestBackupOfAnEmptiedBucket(t *testing.T) {
	t.Parallel()
	store := new(buckettest.Memory)
	b := startTiered(t, memDir(t), buckettest.Wrap(store), append(eagerBackups, "log.local.retention.ms=-1")...)
	createWith(t, b.adm, "t", 1)
	createWith(t, b.adm, "table", 1, "cleanup.policy=compact")
	produceNumbered(t, b.cl, "t", 0, 0, 10)
	produceKeyed(t, b.cl, "table", 0, 3)
	ends := map[string]int64{"t": 10, "table": 3}
	awaitBackup(t, store, ends)

	works := b.store.Inject(buckettest.Fault{Ops: buckettest.List, Contains: "backups/", Drop: true})
	b.wantLog("backup failed", "listing lacks")
	works()
	b.wantLog("backup has recovered")

	b.stop()
	deleteObjects(t, store, "")
	b = startTiered(t, b.dir, b.store, append(eagerBackups, "log.local.retention.ms=-1")...)
	b.awaitHTTP("/readyz", "bucket_detached")
	must(t, alterWith(t, b.adm, "t", "local.retention.ms=1"))
	must(t, connect(t, b.addr).ClaimBucket(within(t, testTimeout), true, nil))
	awaitIntactBackup(t, store, ends)
	b.raw.awaitOffset("t", 0, earliestLocal, 10)
	b.stop()
	again, _ := restored(t, store, func(*restore.Options) {})
	wantNumbered(t, again.client(kgo.ConsumeTopics("t")), 0, 10)
	wantNumbered(t, again.client(kgo.ConsumeTopics("table")), 0, 3)
}

// A partition that has lost all its records before its first upload still continues at its end.
func TestBackupOfAnEmptyPartition(t *testing.T) {
	t.Parallel()
	store := new(buckettest.Memory)
	b := startTiered(t, memDir(t), buckettest.Wrap(store), eagerBackups...)
	for topic, setting := range map[string]string{"local": "remote.storage.enable=false", "tiered": "remote.log.copy.disable=true"} {
		createWith(t, b.adm, topic, 1, setting, "local.retention.ms=-2")
		produceNumbered(t, b.cl, topic, 0, 0, 2)
		deleteBelow(t, b.adm, topic, 2)
	}
	must(t, alterWith(t, b.adm, "local", "remote.storage.enable=true"))
	awaitBackup(t, store, map[string]int64{"local": 2, "tiered": 2})
	b.stop()
	b, _ = restored(t, store, func(*restore.Options) {})
	for _, topic := range []string{"local", "tiered"} {
		if start := b.raw.offsetAt(topic, 0, earliestOffset); start != 2 || b.end(topic) != 2 {
			t.Errorf("%s has the offsets [%d, %d)", topic, start, b.end(topic))
		}
	}
}

// While _schemas is late, other topics commit nothing, but their retention continues. The operator can end the wait.
func TestBackupWithLateSchemas(t *testing.T) {
	t.Parallel()
	b := startTiered(t, memDir(t), buckettest.Wrap(new(buckettest.Memory)), "web.listeners=http://127.0.0.1:0")
	createWith(t, b.adm, "t", 1, "local.retention.ms=-1")
	produceNumbered(t, b.cl, "t", 0, 0, 10)
	b.raw.awaitOffset("t", 0, earliestUpload, 10)
	b.store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: "topics/_schemas-", Hang: true})
	b.registry().want("POST /subjects/a/versions", `{"schema":"\"string\""}`, 0, `"id":1`)
	must(t, b.cl.ProduceSync(within(t, testTimeout), &kgo.Record{Topic: "t"}).FirstErr()) // an hour newer than the others
	b.wantLog("_schemas is late", "remote.log.copy.disable=true")
	objects := func() int {
		return len(slices.DeleteFunc(b.store.Calls(buckettest.Put, "topics/t-"), func(c buckettest.Call) bool { return path.Ext(c.Name) != ".log" }))
	}
	stored := objects()

	must(t, alterWith(t, b.adm, "t", "local.retention.ms=-2", "retention.ms=1800000"))
	b.raw.awaitOffset("t", 0, earliestOffset, 10) // only a round can tell, because the segment has a newer record
	if end := b.raw.offsetAt("t", 0, earliestUpload); end > 10 || objects() != stored {
		t.Errorf("the upload ends at %d, after %d further objects", end, objects()-stored)
	}
	must(t, alterWith(t, b.adm, "_schemas", "remote.log.copy.disable=true"))
	b.raw.awaitOffset("t", 0, earliestUpload, 11)
}

func TestRestoreIsANewGeneration(t *testing.T) {
	t.Parallel()
	store, ctx := new(buckettest.Memory), within(t, testTimeout)
	const web = "web.listeners=http://127.0.0.1:0"
	old := startTiered(t, memDir(t), buckettest.Wrap(store), append(eagerBackups, web, "remote.backup.retention.ms=2592000000",
		"offsets.retention.minutes=99999", "transactional.id.expiration.ms=88888", "offsets.topic.num.partitions=1")...)
	old.registry().want("POST /subjects/a/versions", `{"schema":"\"string\""}`, 0, `"id":1`)
	old.remoteTopic("t", 10)
	early := awaitBackup(t, store, map[string]int64{"t": 10})

	// Records wait for the schemas that they may use.
	resume := old.store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: "topics/_schemas-", Hang: true})
	old.registry().want("POST /subjects/b/versions", `{"schema":"\"long\""}`, 0, `"id":2`)
	manifests := len(old.store.Calls(buckettest.Get, ".manifest"))
	produceNumbered(t, old.cl, "t", 0, 10, 20)
	testenv.Eventually(t, "their manifest is stored", func() bool { return len(old.store.Calls(buckettest.Get, ".manifest")) > manifests })
	for first := awaitBackup(t, store, nil).ID.Number; awaitBackup(t, store, nil).ID.Number < first+2; {
		time.Sleep(10 * time.Millisecond)
	}
	if got := old.raw.offsetAt("t", 0, earliestUpload); got != 10 {
		t.Errorf("records are uploaded to offset %d before their schema", got)
	}
	resume()
	awaitBackup(t, store, map[string]int64{"t": 20})
	old.stop()

	before, err := backup.List(ctx, store)
	must(t, err)
	b, r := restored(t, store, func(o *restore.Options) { o.At = early.ID.At() }, web)
	if r.Pinned["remote.backup.retention.ms"] != "2592000000" || r.Pinned["offsets.retention.minutes"] != "99999" ||
		!slices.Equal(r.Static, []string{"transactional.id.expiration.ms=88888"}) {
		t.Errorf("pinned %v, and to be set: %v", r.Pinned, r.Static)
	}
	b.registry().want("POST /subjects/c/versions", `{"schema":"\"int\""}`, 0, `"id":10002`)
	b.registry().want("POST /subjects/d/versions", `{"schema":"\"bytes\""}`, 0, `"id":10003`)
	b.registry().want("POST /subjects/:.other:e/versions", `{"schema":"\"int\""}`, 0, `"id":10001`)

	// Even a retention of 1 ms deletes no backup yet.
	_, err = connect(t, b.addr).AlterSettings(ctx, admin.Resource{Broker: "1"},
		map[string]string{"remote.backup.retention.ms": "1", "remote.backup.interval.ms": "10"}, nil, false)
	must(t, err)
	audits := func() int {
		return len(slices.DeleteFunc(b.store.Calls(buckettest.List, ""), func(c buckettest.Call) bool { return c.Name != "" }))
	}
	for seen := audits(); audits() < seen+2 && ctx.Err() == nil; {
		time.Sleep(10 * time.Millisecond)
	}
	if calls := b.store.Calls(buckettest.Delete, ".meta"); len(calls) > 0 {
		t.Errorf("the new owner deleted %v", calls)
	}
	b.stop()

	// The next restore has lost _schemas of this generation too, and points to the data that the first one left out.
	b, r = restored(t, store, func(o *restore.Options) { o.At = time.UnixMilli(r.Image.Tiers.Backup.Time) }, web)
	if e := r.Earlier; e == nil || !r.AsOf().Equal(e.Data) || e.Data.After(early.ID.At()) || len(e.Skipped) == 0 ||
		e.Skipped[len(e.Skipped)-1] != before[len(before)-1] {
		t.Errorf("the second restore is as of %v, after %+v", r.AsOf(), e)
	}
	b.registry().want("POST /subjects/f/versions", `{"schema":"\"float\""}`, 0, `"id":20002`)
}

// A restored registry skips IDs only at its next registration, so even a verified copy does not show them.
func TestCutoverFromRestoredClusterSkipsIDs(t *testing.T) {
	t.Parallel()
	store := new(buckettest.Memory)
	old := startTiered(t, memDir(t), buckettest.Wrap(store), append(eagerBackups, withRegistry, "offsets.topic.num.partitions=1")...)
	old.registry().want("POST /subjects/a/versions", avroBody("A"), 0, `"id":1,`)
	old.remoteTopic("t", 10)
	awaitBackup(t, store, map[string]int64{"t": 10})
	old.stop()
	primary, _ := restored(t, store, func(*restore.Options) {}, withRegistry)
	standby := start(t, memDir(t), withRegistry)
	b := newSite(t, standby.addr)
	_, err := b.Cutover(b.ctx, newSite(t, primary.addr).Client, admin.MirrorOptions{Topics: []string{"_schemas"}})
	must(t, err)
	must(t, alterWith(t, b.adm, "_schemas", "schema.registry.managed=true"))
	standby.registry().want("POST /subjects/b/versions", avroBody("B"), 0, `"id":1000002,`)
}

func TestLagCountsWhatNoBackupHas(t *testing.T) {
	t.Parallel()
	store, ctx := new(buckettest.Memory), within(t, testTimeout)
	b := startTiered(t, memDir(t), buckettest.Wrap(store), append(eagerBackups, "transaction.state.log.num.partitions=1")...)
	createWith(t, b.adm, "t", 1)
	createWith(t, b.adm, "scratch", 1, "remote.storage.enable=false")
	createWith(t, b.adm, "paused", 1, "remote.log.copy.disable=true", "cleanup.policy=compact", "segment.ms=1", "min.cleanable.dirty.ratio=0")
	var txns []*kgo.Client
	for _, id := range []string{"committed", "open"} {
		cl := b.client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
		must(t, errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte(id)}).FirstErr()))
		txns = append(txns, cl)
	}
	must(t, txns[0].EndTransaction(ctx, kgo.TryCommit))
	produceNumbered(t, b.cl, "scratch", 0, 0, 1)

	// Compaction does not wait for an upload either.
	testenv.Eventually(t, "the paused topic is compacted", func() bool {
		must(t, b.cl.ProduceSync(ctx, &kgo.Record{Topic: "paused", Key: []byte("k"), Value: []byte("v")}).FirstErr())
		cl := b.client(kgo.ConsumeTopics("paused"))
		defer cl.Close()
		got := cl.PollRecords(ctx, 1).Records()
		return len(got) == 1 && got[0].Offset > 0
	})

	a := connect(t, b.addr)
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
		if polls++; polls == 8 { // it would have returned by now
			stop()
		}
	}, "paused"); err == nil {
		t.Error("the wait ignores the open transaction")
	}
	stop()

	// The upload ends before the first transaction's marker, which a restore supplies.
	awaitBackup(t, store, map[string]int64{"t": 1})
	drill, _ := restored(t, store, func(o *restore.Options) { o.ReadOnly, o.Force = true, false })
	cl := drill.client(kgo.ConsumeTopics("t"), kgo.KeepControlRecords(), kgo.ConsumeResetOffset(kgo.NewOffset().At(1)))
	if got := cl.PollRecords(ctx, 1).Records(); len(got) != 1 || !got[0].Attrs.IsControl() || got[0].Key[3] != 1 {
		t.Errorf("instead of a commit marker, the restored log has %+v", got)
	}
	must(t, txns[1].EndTransaction(ctx, kgo.TryAbort))
	must(t, a.AwaitBackupExcept(ctx, nil, "paused"))

	for _, refused := range [][]string{{"retention.ms=1000", "local.retention.ms=2000"}, {"remote.log.copy.disable=true", "local.retention.bytes=1"}} {
		if err := alterWith(t, b.adm, "t", refused...); !errors.Is(err, kerr.InvalidConfig) {
			t.Errorf("%s: %v", refused, err)
		}
	}
}

// TestBackupOfACluster loses objects, then one disk, then all disks. In the end a broker of the old cluster comes back.
func TestBackupOfACluster(t *testing.T) {
	t.Parallel()
	store, ctx := new(buckettest.Memory), within(t, 2*testTimeout)
	c := newCluster(t, memDir, append(slices.Clone(eagerTiering), "remote.storage.url=/bucket", "remote.backup.interval.ms=20",
		"log.local.retention.ms=-1")...)
	c.bucket = store
	c.startAll()
	cl := c.client(manualPartitions)
	adm := kadm.NewClient(cl)
	createWith(t, adm, "t", 3)
	_, err := adm.CreateTopic(ctx, 3, 1,
		map[string]*string{"unclean.leader.election.enable": new("true"), "min.insync.replicas": new("1")}, "table")
	must(t, err)
	for n := range int32(3) {
		produceNumbered(t, cl, "t", n, 0, 10)
		must(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "table", Partition: n, Key: []byte("k"), Value: []byte("0")}).FirstErr())
	}
	a := connect(t, c.brokers[0].addr)
	must(t, a.AwaitBackup(ctx, nil))
	must(t, alterWith(t, adm, "table", "cleanup.policy=compact")) // no broker has all partitions

	if deleteObjects(t, store, ".log") < 6 {
		t.Fatal("not all partitions were uploaded")
	}
	awaitIntactBackup(t, store, nil)

	lost := (int(awaitController(t, cl)) + 1) % 3
	c.brokers[lost].stop()
	c.dirs[lost] = memDir(t)
	c.start(lost)
	c.brokers[lost].wantLog("downloaded the compacted log")
	wantNumbered(t, c.client(kgo.ConsumeTopics("table")), 0, 3)

	for _, b := range c.brokers {
		b.stop()
	}
	survivor := c.dirs[2]
	c.dirs = []string{memDir(t), memDir(t), memDir(t)}
	_, err = restore.Run(ctx, restoreOptions(store, c.dirs[0]))
	must(t, err)
	c.start(0)
	old, err := config.Load(config.Sources{DataDir: survivor, Set: slices.Concat(small, c.sets[2])})
	must(t, err)
	o := broker.Options{Config: old, FS: diskOf(survivor), Logger: slog.New(slog.DiscardHandler)}
	if _, err := broker.New(override.With(ctx, override.Parts{Bucket: store}), o); !errors.Is(err, peers.ErrSuperseded) {
		t.Fatalf("a broker of the old cluster: %v", err)
	}
	wantNumbered(t, c.client(kgo.ConsumeTopics("t")), 0, 30) // from the one replica
	c.start(1)
	c.start(2)
	testenv.Eventually(t, "the cluster has its shape back", func() bool {
		i := awaitBackup(t, store, nil).Image
		return control.RestoredBrokers(i) == 0 && i.Generation() > 1 && control.RestoredFactor(i.Topics.Get("t")) == 0 &&
			!slices.ContainsFunc(i.Topics.Get("t").Replicas, func(at meta.Replicas) bool { return len(at.ISR) != 3 }) &&
			i.ReplicaCounts[1].Replicas == 4 && i.ReplicaCounts[2].Replicas == 4 && i.ReplicaCounts[3].Replicas == 4
	})
	wantNumbered(t, c.client(kgo.ConsumeTopics("t")), 0, 30)
	wantNumbered(t, c.client(kgo.ConsumeTopics("table")), 0, 3)
}
