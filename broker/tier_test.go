package broker_test

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/server/override"
	"github.com/streambus/streambus/broker/internal/tier/bucket"
	"github.com/streambus/streambus/broker/internal/tier/bucket/buckettest"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// eagerTiering uploads at once, and deletes locally whatever is uploaded.
var eagerTiering = []string{"remote.log.storage.system.enable=true", "remote.upload.interval.ms=20",
	"log.retention.check.interval.ms=20", "log.local.retention.ms=1", "log.retention.ms=-1"}

// The special timestamps of ListOffsets.
const (
	earliestOffset = -2
	maxTimeOffset  = -3
	earliestLocal  = -4
	latestTiered   = -5
	earliestUpload = -6
)

// tierEpoch is the timestamp of the record at offset 0 of produceNumbered.
var tierEpoch = time.Now().Add(-time.Hour).Truncate(time.Second)

// produceNumbered produces the records [from, to) to a partition. Each has its number as value and as timestamp delta.
func produceNumbered(t *testing.T, cl *kgo.Client, topic string, partition int32, from, to int) {
	t.Helper()
	var records []*kgo.Record
	for n := from; n < to; n++ {
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(strconv.Itoa(n)),
			Timestamp: tierEpoch.Add(time.Duration(n) * time.Millisecond)})
	}
	if err := cl.ProduceSync(within(t, testTimeout), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// wantNumbered consumes n records, and checks that each partition has the values from first on at their own offsets.
func wantNumbered(t *testing.T, cl *kgo.Client, first, n int) {
	t.Helper()
	defer cl.Close()
	ctx, seen := within(t, testTimeout), map[string]int{}
	for n > 0 {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%d records are missing: %v", n, err)
		}
		for r := range fetches.RecordsAll() {
			at := fmt.Sprint(r.Topic, r.Partition)
			if want := first + seen[at]; string(r.Value) != strconv.Itoa(want) || r.Offset != int64(want) {
				t.Fatalf("%s-%d has %q at offset %d, want %d", r.Topic, r.Partition, r.Value, r.Offset, want)
			}
			seen[at], n = seen[at]+1, n-1
		}
	}
}

func listRequest(topic string, partition int32, timestamp int64) *wire.ListOffsetsRequest {
	return &wire.ListOffsetsRequest{ReplicaID: -1, Topics: []wire.ListOffsetsRequestTopic{{Name: topic,
		Partitions: []wire.ListOffsetsRequestPartition{{PartitionIndex: partition, CurrentLeaderEpoch: -1, Timestamp: timestamp}}}}}
}

// offsetAt returns the result of ListOffsets, which is -1 after an error.
func (c *rawConn) offsetAt(topic string, partition int32, timestamp int64) int64 {
	c.t.Helper()
	var resp wire.ListOffsetsResponse
	c.call(11, listRequest(topic, partition, timestamp), &resp)
	return resp.Topics[0].Partitions[0].Offset
}

func (c *rawConn) awaitOffset(topic string, partition int32, timestamp, want int64) {
	c.t.Helper()
	testenv.Eventually(c.t, fmt.Sprintf("ListOffsets(%d) of %s-%d is %d", timestamp, topic, partition, want), func() bool {
		return c.offsetAt(topic, partition, timestamp) == want
	})
}

func (c *rawConn) fetchCode(topic string, offset int64) wire.ErrorCode {
	c.t.Helper()
	var resp wire.FetchResponse
	c.call(12, fetchRequest(topic, 0, offset), &resp)
	return resp.Topics[0].Partitions[0].ErrorCode
}

func createWith(t testing.TB, adm *kadm.Client, topic string, partitions int32, settings ...string) {
	t.Helper()
	set := map[string]*string{}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		set[name] = &value
	}
	if _, err := adm.CreateTopic(t.Context(), partitions, -1, set, topic); err != nil {
		t.Fatal(err)
	}
}

func alterWith(t testing.TB, adm *kadm.Client, topic string, settings ...string) error {
	t.Helper()
	var changes []kadm.AlterConfig
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
	}
	resp, err := adm.AlterTopicConfigs(t.Context(), changes, topic)
	if err != nil {
		t.Fatal(err)
	}
	return resp[0].Err
}

func deleteBelow(t *testing.T, adm *kadm.Client, topic string, offset int64) {
	t.Helper()
	var to kadm.Offsets
	to.AddOffset(topic, 0, offset, -1)
	resp, err := adm.DeleteRecords(within(t, testTimeout), to)
	if got := resp[topic][0]; err != nil || got.Err != nil || got.LowWatermark != offset {
		t.Fatalf("DeleteRecords: %+v, %v", got, err)
	}
}

var manualPartitions = kgo.RecordPartitioner(kgo.ManualPartitioner())

// tieredBroker is a standalone broker with a directory store that can fail.
type tieredBroker struct {
	*inProcess
	store *buckettest.Faulty
	raw   *rawConn
	adm   *kadm.Client
	cl    *kgo.Client
}

func startTiered(t *testing.T, dir string, store *buckettest.Faulty, set ...string) *tieredBroker {
	b := startOverridden(t, override.Parts{Bucket: store}, broker.Options{}, dir, append(slices.Clone(eagerTiering), set...)...)
	return &tieredBroker{b, store, dial(t, b.addr), b.admin(), b.client(manualPartitions)}
}

// readsRecords reports whether a GET reads records, and does not just confirm their object.
func readsRecords(c buckettest.Call) bool { return strings.HasSuffix(c.Name, ".log") && c.Length > 2 }

func faultyDir(t *testing.T) *buckettest.Faulty {
	return buckettest.Wrap(bucket.Dir(testenv.MemDir(t)))
}

// remoteTopic creates a topic whose records [0, n) are only in the bucket.
func (b *tieredBroker) remoteTopic(topic string, n int) {
	b.t.Helper()
	createWith(b.t, b.adm, topic, 1)
	produceNumbered(b.t, b.cl, topic, 0, 0, n)
	b.raw.awaitOffset(topic, 0, earliestLocal, int64(n))
}

func TestTieredReads(t *testing.T) {
	t.Parallel()
	b := startTiered(t, memDir(t), faultyDir(t))
	b.remoteTopic("t", 100)
	produceNumbered(t, b.cl, "t", 0, 100, 200)
	b.raw.awaitOffset("t", 0, earliestLocal, 200)
	if err := alterWith(t, b.adm, "t", "remote.log.copy.disable=true"); err != nil {
		t.Fatal(err)
	}
	b.stop() // a new leader epoch, and an empty cache
	b = startTiered(t, b.dir, b.store, "http.listeners=http://127.0.0.1:0", "web.listeners=")
	produceNumbered(t, b.cl, "t", 0, 200, 250)
	wantNumbered(t, b.client(kgo.ConsumeTopics("t")), 0, 250)
	ms := tierEpoch.UnixMilli()
	for timestamp, want := range map[int64]int64{earliestOffset: 0, earliestLocal: 200, latestTiered: 199, earliestUpload: 200,
		maxTimeOffset: 249, 0: 0, ms + 57: 57, ms + 199: 199, ms + 200: 200, ms + 250: -1} {
		if got := b.raw.offsetAt("t", 0, timestamp); got != want {
			t.Errorf("ListOffsets(%d) is %d, want %d", timestamp, got, want)
		}
	}
	for timestamp, want := range map[int64]int32{earliestOffset: -1, earliestLocal: 1} { // only the bucket has the first epoch
		var resp wire.ListOffsetsResponse
		if b.raw.call(11, listRequest("t", 0, timestamp), &resp); resp.Topics[0].Partitions[0].LeaderEpoch != want {
			t.Errorf("ListOffsets(%d): %+v", timestamp, resp.Topics[0].Partitions[0])
		}
	}
	var epochs wire.OffsetForLeaderEpochResponse
	b.raw.call(4, &wire.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []wire.OffsetForLeaderEpochRequestTopic{{Name: "t",
		Partitions: []wire.OffsetForLeaderEpochRequestPartition{{CurrentLeaderEpoch: -1}}}}}, &epochs)
	if got := epochs.Topics[0].Partitions[0]; got.LeaderEpoch != 0 || got.EndOffset != 200 {
		t.Errorf("epoch 0 ends at %+v", got)
	}

	t.Run("share group", func(t *testing.T) {
		earliest := "earliest"
		var resp wire.IncrementalAlterConfigsResponse
		b.raw.call(1, &wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResource{{ResourceType: 32,
			ResourceName: "workers", Configs: []wire.IncrementalAlterConfigsRequestConfig{{Name: "share.auto.offset.reset", Value: &earliest}}}}}, &resp)
		wantNumbered(t, b.client(kgo.ConsumeTopics("t"), kgo.ShareGroup("workers")), 0, 250)
	})

	t.Run("aborted across objects and the local start (KAFKA-16780)", func(t *testing.T) {
		createWith(t, b.adm, "txn", 1)
		ctx := within(t, testTimeout)
		cl := b.client(kgo.TransactionalID("id"), kgo.DefaultProduceTopic("txn"))
		for n, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
			err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(commit, n))).FirstErr())
			if pending := b.raw.offsetAt("txn", 0, earliestUpload); err != nil || pending > int64(2*n) {
				t.Fatalf("uploaded to %d in an open transaction, %v", pending, err)
			}
			if err := cl.EndTransaction(ctx, commit); err != nil {
				t.Fatal(err)
			}
			b.raw.awaitOffset("txn", 0, earliestLocal, int64(2*n+2))
		}
		var got []string
		for consumer := b.client(kgo.ConsumeTopics("txn"), kgo.FetchIsolationLevel(kgo.ReadCommitted())); len(got) < 2 && ctx.Err() == nil; {
			consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
		}
		if !slices.Equal(got, []string{"true 1", "true 3"}) {
			t.Errorf("read_committed got %q", got)
		}
	})

	t.Run("a topic is deleted during an upload (Redpanda 29068)", func(t *testing.T) {
		b.remoteTopic("again", 10)
		wantNumbered(t, b.client(kgo.ConsumeTopics("again")), 0, 10)
		resume := b.store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: "again-", Hang: true})
		produceNumbered(t, b.cl, "again", 0, 10, 20)
		if _, err := b.adm.DeleteTopic(within(t, testTimeout), "again"); err != nil {
			t.Fatal(err)
		}
		b.cl.PurgeTopicsFromClient("again")
		resume()
		b.remoteTopic("again", 3)
		if got := b.raw.offsetAt("again", 0, latestTiered); got != 2 {
			t.Errorf("the new topic is tiered up to %d", got)
		}
		wantNumbered(t, b.client(kgo.ConsumeTopics("again")), 0, 3)
	})

	t.Run("settings (KIP-950)", func(t *testing.T) {
		for _, refused := range []string{"remote.storage.enable=false", "cleanup.policy=compact"} {
			if err := alterWith(t, b.adm, "t", refused); !errors.Is(err, kerr.InvalidConfig) {
				t.Errorf("%s: %v", refused, err)
			}
		}
		for n, step := range []struct {
			op      kadm.IncrementalOp
			policy  string
			brokers []int32 // none: the cluster-wide default
			want    error
		}{
			{kadm.SetConfig, "compact", nil, kerr.InvalidRequest},
			{kadm.SetConfig, "compact", []int32{1}, kerr.InvalidRequest},
			{kadm.SetConfig, "delete", []int32{1}, nil},
			{kadm.SetConfig, "compact", nil, nil}, // the broker's own value overrides it
			{kadm.DeleteConfig, "", []int32{1}, kerr.InvalidRequest},
			{kadm.DeleteConfig, "", nil, nil},
			{kadm.DeleteConfig, "", []int32{1}, nil},
		} {
			change := []kadm.AlterConfig{{Op: step.op, Name: "log.cleanup.policy", Value: &step.policy}}
			r, err := b.adm.AlterBrokerConfigs(t.Context(), change, step.brokers...)
			if err != nil || !errors.Is(r[0].Err, step.want) || step.want != nil && !strings.Contains(r[0].ErrMessage, "inherits") {
				t.Fatalf("log.cleanup.policy, step %d: %+v, %v", n, r, err)
			}
		}
		if err := alterWith(t, b.adm, "t", "remote.storage.enable=false", "remote.log.delete.on.disable=true"); err != nil {
			t.Fatal(err)
		}
		b.raw.awaitOffset("t", 0, earliestOffset, 200)
		if err := alterWith(t, b.adm, "t", "remote.storage.enable=true", "remote.log.copy.disable=false"); err != nil {
			t.Fatal(err)
		}
		b.raw.awaitOffset("t", 0, earliestLocal, 250)
		wantNumbered(t, b.client(kgo.ConsumeTopics("t")), 200, 50)
	})

	t.Run("merges and rewrites", func(t *testing.T) {
		uploads := func(topic string) int { // of the first record
			return len(slices.DeleteFunc(b.store.Calls(buckettest.Put, topic+"-"), func(c buckettest.Call) bool {
				return !strings.Contains(c.Name, "/0/00000000000000000000.") || !strings.HasSuffix(c.Name, ".log")
			}))
		}
		createWith(t, b.adm, "small", 1, "local.retention.ms=-1")
		for n := range 17 {
			produceNumbered(t, b.cl, "small", 0, n, n+1)
			b.raw.awaitOffset("small", 0, latestTiered, int64(n))
		}
		if err := alterWith(t, b.adm, "small", "local.retention.ms=1"); err != nil || uploads("small") != 2 {
			t.Fatalf("%d uploads of the first record, %v", uploads("small"), err)
		}
		b.raw.awaitOffset("small", 0, earliestLocal, 17)
		wantNumbered(t, b.client(kgo.ConsumeTopics("small")), 0, 17)

		createWith(t, b.adm, "compacted", 1, "cleanup.policy=compact", "segment.bytes=1048576")
		for n := range int64(12) {
			record := &kgo.Record{Topic: "compacted", Key: []byte("k"), Value: make([]byte, 600<<10)}
			if err := b.cl.ProduceSync(within(t, testTimeout), record).FirstErr(); err != nil {
				t.Fatal(err)
			}
			b.raw.awaitOffset("compacted", 0, earliestUpload, n+1) // else compaction may leave nothing obsolete to upload
		}
		testenv.Eventually(t, "the compacted log is uploaded again", func() bool { return uploads("compacted") > 1 })
	})

	t.Run("metrics", func(t *testing.T) {
		defer b.store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: "small-", Fail: true})()
		produceNumbered(t, b.cl, "small", 0, 17, 18)
		for path, names := range map[string][]string{
			"/metrics": {`streambus_remote_upload_lag_seconds{topic="small"}`, "streambus_remote_upload_overdue_seconds",
				`streambus_remote_errors_total{direction="upload",topic="small"}`, "streambus_remote_cache_bytes"},
			"/metrics/kafka": {`kafka_server_brokertopicmetrics_remotecopylagbytes{topic="small"}`,
				`kafka_server_brokertopicmetrics_remotefetchbytes_total{topic="small"}`},
		} {
			testenv.Eventually(t, fmt.Sprint(names, " are positive"), func() bool {
				resp, err := http.Get("http://" + b.HTTPAddr().String() + path)
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				page, _ := io.ReadAll(resp.Body)
				return !slices.ContainsFunc(names, func(name string) bool {
					return !strings.Contains(string(page), "\n"+name+" ") || strings.Contains(string(page), "\n"+name+" 0\n")
				})
			})
		}
		http.DefaultClient.CloseIdleConnections()
	})

	t.Run("total retention", func(t *testing.T) {
		b.remoteTopic("old", 10)
		if err := alterWith(t, b.adm, "old", "retention.ms=60000"); err != nil {
			t.Fatal(err)
		}
		b.raw.awaitOffset("old", 0, earliestOffset, 10)
		if code := b.raw.fetchCode("old", 0); code != wire.CodeOffsetOutOfRange {
			t.Errorf("a fetch of an expired record: %v", code)
		}
	})

	b.stop()
	c, err := config.Load(config.Sources{DataDir: b.dir, Set: append([]string{"listeners=PLAINTEXT://127.0.0.1:0"}, small...)})
	if err == nil {
		_, err = broker.New(t.Context(), broker.Options{Config: c, FS: diskOf(b.dir), Logger: slog.New(slog.DiscardHandler)})
	}
	if err == nil || !strings.Contains(err.Error(), "remote.storage.url") {
		t.Errorf("a start without the bucket: %v", err)
	}
}

func TestTieredStoreFailures(t *testing.T) {
	t.Parallel()
	b := startTiered(t, memDir(t), faultyDir(t))
	for _, topic := range []string{"t", "corrupt", "slow"} {
		b.remoteTopic(topic, 10)
	}
	const wide = 50
	createWith(t, b.adm, "remote", wide)
	createWith(t, b.adm, "local", wide, "remote.storage.enable=false")
	var producers sync.WaitGroup
	for n := range int32(2 * wide) {
		producers.Go(func() { produceNumbered(t, b.cl, []string{"remote", "local"}[n/wide], n%wide, 0, 5) })
	}
	producers.Wait()
	for n := range int32(wide) {
		b.raw.awaitOffset("remote", n, earliestLocal, 5)
	}

	// Start, produce, local reads and shutdown do not wait for a hung store, and nothing is deleted (Redpanda 29674).
	recovered := b.store.Inject(buckettest.Fault{Ops: buckettest.Any, Hang: true})
	produceNumbered(t, b.cl, "t", 0, 10, 20)
	b.stop()
	b = startTiered(t, b.dir, b.store)
	produceNumbered(t, b.cl, "t", 0, 20, 30)
	wantNumbered(t, b.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(10)}})), 10, 20)
	wantNumbered(t, b.client(kgo.ConsumeTopics("local")), 0, 5*wide)

	// Timestamp lookups time out, and delay no other connection (KIP-1075).
	lookups, request := dial(t, b.addr), listRequest("remote", 0, 0)
	for request.TimeoutMs = 20; len(request.Topics[0].Partitions) < wide; {
		request.Topics[0].Partitions = append(request.Topics[0].Partitions,
			wire.ListOffsetsRequestPartition{PartitionIndex: int32(len(request.Topics[0].Partitions)), CurrentLeaderEpoch: -1})
	}
	for range 500 / wide {
		var resp wire.ListOffsetsResponse
		lookups.call(11, request, &resp)
		for _, p := range resp.Topics[0].Partitions {
			if p.ErrorCode != wire.CodeRequestTimedOut {
				t.Fatalf("a lookup in a hung store: %+v", p)
			}
		}
	}
	request.TimeoutMs = int32(forever.Milliseconds())
	waiting := lookups.send(11, request)
	if got := b.raw.offsetAt("t", 0, earliestLocal); got != 10 {
		t.Errorf("the local log starts at %d during the outage", got)
	}
	deleteBelow(t, b.adm, "t", 4) // needs no bucket (KAFKA-15351)

	// The backlog drains although nothing more is produced (Redpanda 8959), and uploads succeed while they report a failure.
	b.store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: "topics/", Times: 4, Lie: true})
	recovered()
	lookups.recv(11, waiting, new(wire.ListOffsetsResponse))
	b.raw.awaitOffset("t", 0, earliestLocal, 30)
	wantNumbered(t, b.client(kgo.ConsumeTopics("t")), 4, 26)
	wantNumbered(t, b.client(kgo.ConsumeTopics("remote", "local")), 0, 2*5*wide) // KAFKA-14915

	// A download outlives the fetch that started it (KIP-1018).
	finish := b.store.Inject(buckettest.Fault{Ops: buckettest.Get, Contains: ".log", Hang: true})
	for range 5 {
		request, resp := fetchRequest("slow", 0, 0), new(wire.FetchResponse)
		request.MaxWaitMs = 1
		if b.raw.call(12, request, resp); resp.Topics[0].Partitions[0].ErrorCode != wire.CodeNone {
			t.Fatalf("a fetch during a slow download: %+v", resp.Topics[0].Partitions[0])
		}
	}
	finish()
	wantNumbered(t, b.client(kgo.ConsumeTopics("slow")), 0, 10)
	gets := b.store.Calls(buckettest.Get, "slow-")
	if gets = slices.DeleteFunc(gets, func(c buckettest.Call) bool { return !readsRecords(c) }); len(gets) == 0 ||
		slices.Contains(gets[1:], gets[0]) {
		t.Errorf("downloads: %v", gets)
	}

	repair := b.store.Inject(buckettest.Fault{Ops: buckettest.Get, Contains: "corrupt-", Corrupt: true})
	if code := b.raw.fetchCode("corrupt", 0); code != wire.CodeKafkaStorageError {
		t.Errorf("a fetch of a corrupt object: %v", code)
	}
	b.wantLog("cannot read from tiered storage", "corrupt object")
	repair()
	testenv.Eventually(t, "the object is readable again", func() bool { return b.raw.fetchCode("corrupt", 0) == wire.CodeNone })
}

// A lookup by time needs the bucket only if its answer may be there, also after a restart.
func TestTieredLookupsInAnOutage(t *testing.T) {
	t.Parallel()
	b := startTiered(t, memDir(t), faultyDir(t))
	b.remoteTopic("t", 10)
	must(t, alterWith(t, b.adm, "t", "local.retention.ms=-1"))
	produceNumbered(t, b.cl, "t", 0, 10, 20)
	b.raw.awaitOffset("t", 0, earliestUpload, 20)
	b.store.Inject(buckettest.Fault{Ops: buckettest.Any, Fail: true})
	for range 2 {
		b.stop()
		b = startTiered(t, b.dir, b.store)
		first := tierEpoch.UnixMilli()
		for timestamp, want := range map[int64]int64{first + 9: -1, first + 10: 10, first + 15: 15, maxTimeOffset: 19} {
			if got := b.raw.offsetAt("t", 0, timestamp); got != want {
				t.Errorf("ListOffsets(%d) is %d, want %d", timestamp, got, want)
			}
		}
	}
}

// Uploads to a directory that is unmounted meanwhile are not committed, and none begin until it is back.
func TestTieredDirectoryIsUnmounted(t *testing.T) {
	t.Parallel()
	parent := testenv.MemDir(t)
	root, unmounted := filepath.Join(parent, "bucket"), filepath.Join(parent, "unmounted")
	b := startTiered(t, memDir(t), buckettest.Wrap(bucket.Dir(root)), "remote.backup.interval.ms=3600000")
	b.remoteTopic("t", 10)
	before := len(b.store.Calls(buckettest.Put, ".log"))
	resume := b.store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: ".log", Hang: true})
	produceNumbered(t, b.cl, "t", 0, 10, 20)
	testenv.Eventually(t, "an upload begins", func() bool { return len(b.store.Calls(buckettest.Put, ".log")) > before })
	if err := os.Rename(root, unmounted); err != nil {
		t.Fatal(err)
	}
	resume()
	b.wantLog("cannot upload to tiered storage", "directory is mounted")
	if got := b.raw.offsetAt("t", 0, earliestUpload); got != 10 {
		t.Errorf("uploads are committed up to offset %d", got)
	}
	if err := errors.Join(os.RemoveAll(root), os.Rename(unmounted, root)); err != nil {
		t.Fatal(err)
	}
	b.raw.awaitOffset("t", 0, earliestLocal, 20)
	wantNumbered(t, b.client(kgo.ConsumeTopics("t")), 0, 20)
}

// An unclean election loses only what was not uploaded, and a replica that returns copies only the local tail.
func TestTieredCluster(t *testing.T) {
	t.Parallel()
	store := faultyDir(t)
	c := newCluster(t, memDir, append(slices.Clone(eagerTiering), "min.insync.replicas=1",
		"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")...)
	c.bucket = store
	c.startAll()
	ctx, cl := within(t, testTimeout), c.client(manualPartitions, kgo.DisableIdempotentWrite())
	adm := kadm.NewClient(cl)
	if _, err := adm.CreateTopic(ctx, 1, 2, map[string]*string{"unclean.leader.election.enable": new("true")}, "t"); err != nil {
		t.Fatal(err)
	}
	bothInSync := func() (at kadm.PartitionDetail) {
		testenv.Eventually(t, "both replicas are in sync", func() bool {
			m, _ := adm.Metadata(ctx, "t")
			at = m.Topics["t"].Partitions[0]
			return len(at.ISR) == 2
		})
		return at
	}
	awaitController(t, cl)
	at := bothInSync()
	first := int(at.Leader - 1)
	second := int(at.Replicas[0] + at.Replicas[1] - at.Leader - 1)
	produceNumbered(t, cl, "t", 0, 0, 60)
	dial(t, c.brokers[first].addr).awaitOffset("t", 0, earliestLocal, 60)
	follower, fromRack := dial(t, c.brokers[second].addr), fetchRequest("t", 0, 0)
	fromRack.RackID = fmt.Append(nil, "rack-", second+1)
	testenv.Eventually(t, "the follower redirects a remote read to the leader", func() bool {
		var resp wire.FetchResponse
		follower.call(12, fromRack, &resp)
		return resp.Topics[0].Partitions[0].PreferredReadReplica == at.Leader
	})
	c.brokers[second].stop()
	produceNumbered(t, cl, "t", 0, 60, 100)
	dial(t, c.brokers[first].addr).awaitOffset("t", 0, earliestLocal, 100)

	recovered := store.Inject(buckettest.Fault{Ops: buckettest.Any, Fail: true})
	deleteBelow(t, adm, "t", 7)
	produceNumbered(t, cl, "t", 0, 100, 110)
	c.brokers[first].stop()
	c.start(second)
	leader := dial(t, c.brokers[second].addr)
	leader.awaitOffset("t", 0, -1, 100)
	if got := leader.offsetAt("t", 0, earliestOffset); got != 7 {
		t.Errorf("the log starts at %d after the failover (KAFKA-15352)", got)
	}
	produceNumbered(t, cl, "t", 0, 100, 130)
	recovered()
	leader.awaitOffset("t", 0, earliestLocal, 130)

	c.start(first)
	c.brokers[first].wantLog("reset log", "start_offset=130")
	bothInSync()
	c.brokers[second].stop()
	produceNumbered(t, cl, "t", 0, 130, 140)
	wantNumbered(t, c.client(kgo.ConsumeTopics("t")), 7, 133)
}

// produceResponses counts a client's responses to Produce.
type produceResponses struct{ atomic.Int32 }

func (n *produceResponses) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if key == int16(wire.KeyProduce) && err == nil {
		n.Add(1)
	}
}

// An unclean election loses the marker of an aborted transaction whose records are uploaded. The new leader appends it
// before the producer's next transaction, which consumers would otherwise skip too.
func TestTieredMarkerPrecedesTheNextTransaction(t *testing.T) {
	t.Parallel()
	store := faultyDir(t)
	c := newCluster(t, memDir, append(slices.Clone(eagerTiering), "min.insync.replicas=1", "transaction.state.log.min.isr=1",
		"transaction.state.log.num.partitions=1")...)
	c.bucket = store
	c.startAll()
	ctx, cl := within(t, testTimeout), c.client()
	adm := kadm.NewClient(cl)
	_, err := adm.CreateTopic(ctx, 1, 2, map[string]*string{"unclean.leader.election.enable": new("true")}, "t")
	must(t, err)
	var at kadm.PartitionDetail
	testenv.Eventually(t, "both replicas are in sync", func() bool {
		m, _ := adm.Metadata(ctx, "t")
		at = m.Topics["t"].Partitions[0]
		return len(at.ISR) == 2
	})
	first, second := int(at.Leader-1), int(at.Replicas[0]+at.Replicas[1]-at.Leader-1)
	var responses produceResponses
	quick := kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond })
	producer, other := c.client(kgo.TransactionalID("p"), kgo.WithHooks(&responses), quick), c.client(kgo.TransactionalID("q"), quick)
	begin := func(cl *kgo.Client, value string) error {
		return errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr())
	}
	_, _, err = producer.ProducerID(ctx) // creates the coordinator's topic while all brokers are up
	must(t, err)
	awaitController(t, cl)
	c.brokers[second].stop()
	must(t, errors.Join(begin(producer, "aborted"), begin(other, "open"), producer.EndTransaction(ctx, kgo.TryAbort)))
	dial(t, c.brokers[first].addr).awaitOffset("t", 0, earliestUpload, 1)

	recovered := store.Inject(buckettest.Fault{Ops: buckettest.Get, Contains: ".manifest", Hang: true})
	c.brokers[first].stop()
	c.start(second)
	dial(t, c.brokers[second].addr).awaitOffset("t", 0, -1, 1)
	responses.Store(0)
	committed := make(chan error, 1)
	go func() {
		committed <- errors.Join(begin(producer, "committed"), producer.EndTransaction(ctx, kgo.TryCommit))
	}()
	testenv.Eventually(t, "the producer has tried", func() bool { return responses.Load() > 0 })
	recovered()
	must(t, <-committed)
	fetches := c.client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted())).PollFetches(ctx)
	if got := fetches.Records(); len(got) != 1 || string(got[0].Value) != "committed" || got[0].Offset != 2 {
		t.Errorf("consumed %v: %v", got, fetches.Err())
	}
}
