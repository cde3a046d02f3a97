package tier

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func deleteBelow(t *testing.T, adm *kadm.Client, topic string, offset int64) {
	t.Helper()
	var to kadm.Offsets
	to.AddOffset(topic, 0, offset, -1)
	resp, err := adm.DeleteRecords(harness.Context(t), to)
	if got := resp[topic][0]; err != nil || got.Err != nil || got.LowWatermark != offset {
		t.Fatalf("DeleteRecords: %+v, %v", got, err)
	}
}

// readsRecords reports whether a GET reads records, and does not just confirm their object.
func readsRecords(c buckettest.Call) bool { return strings.HasSuffix(c.Name, ".log") && c.Length > 2 }

func TestTieredReads(t *testing.T) {
	t.Parallel()
	b := harness.StartTiered(t, harness.MemDir(t), harness.FaultyDir(t))
	b.RemoteTopic("t", 100)
	harness.ProduceNumbered(t, b.Producer, "t", 0, 100, 200)
	b.Raw.AwaitOffset("t", 0, harness.EarliestLocal, 200)
	if err := harness.AlterTopic(t, b.Adm, "t", "remote.log.copy.disable=true"); err != nil {
		t.Fatal(err)
	}
	b.Stop() // a new leader epoch, and an empty cache
	b = harness.StartTiered(t, b.Dir, b.Store, "http.listeners=http://127.0.0.1:0", "web.listeners=")
	harness.ProduceNumbered(t, b.Producer, "t", 0, 200, 250)
	harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("t")), 0, 250)
	ms := harness.FirstTimestamp.UnixMilli()
	for timestamp, want := range map[int64]int64{harness.EarliestOffset: 0, harness.EarliestLocal: 200, harness.LatestTiered: 199,
		harness.EarliestUpload: 200,
		harness.MaxTimeOffset:  249, 0: 0, ms + 57: 57, ms + 199: 199, ms + 200: 200, ms + 250: -1} {
		if got := b.Raw.OffsetAt("t", 0, timestamp); got != want {
			t.Errorf("ListOffsets(%d) is %d, want %d", timestamp, got, want)
		}
	}
	for timestamp, want := range map[int64]int32{harness.EarliestOffset: -1, harness.EarliestLocal: 1} { // only the bucket has the first epoch
		var resp wire.ListOffsetsResponse
		b.Raw.Call(11, harness.ListOffsetsRequest("t", 0, timestamp), &resp)
		if resp.Topics[0].Partitions[0].LeaderEpoch != want {
			t.Errorf("ListOffsets(%d): %+v", timestamp, resp.Topics[0].Partitions[0])
		}
	}
	var epochs wire.OffsetForLeaderEpochResponse
	b.Raw.Call(4, &wire.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []wire.OffsetForLeaderEpochRequestTopic{{Name: "t",
		Partitions: []wire.OffsetForLeaderEpochRequestPartition{{CurrentLeaderEpoch: -1}}}}}, &epochs)
	if got := epochs.Topics[0].Partitions[0]; got.LeaderEpoch != 0 || got.EndOffset != 200 {
		t.Errorf("epoch 0 ends at %+v", got)
	}

	t.Run("share group", func(t *testing.T) {
		earliest := "earliest"
		var resp wire.IncrementalAlterConfigsResponse
		b.Raw.Call(1, &wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResource{{ResourceType: 32,
			ResourceName: "workers", Configs: []wire.IncrementalAlterConfigsRequestConfig{{Name: "share.auto.offset.reset", Value: &earliest}}}}}, &resp)
		harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("t"), kgo.ShareGroup("workers")), 0, 250)
	})

	t.Run("aborted across objects and the local start (KAFKA-16780)", func(t *testing.T) {
		harness.CreateTopic(t, b.Adm, "txn", 1)
		ctx := harness.Context(t)
		cl := b.Client(kgo.TransactionalID("id"), kgo.DefaultProduceTopic("txn"))
		for n, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
			err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(commit, n))).FirstErr())
			if pending := b.Raw.OffsetAt("txn", 0, harness.EarliestUpload); err != nil || pending > int64(2*n) {
				t.Fatalf("uploaded to %d in an open transaction, %v", pending, err)
			}
			if err := cl.EndTransaction(ctx, commit); err != nil {
				t.Fatal(err)
			}
			b.Raw.AwaitOffset("txn", 0, harness.EarliestLocal, int64(2*n+2))
		}
		var got []string
		for consumer := b.Client(kgo.ConsumeTopics("txn"), kgo.FetchIsolationLevel(kgo.ReadCommitted())); len(got) < 2 && ctx.Err() == nil; {
			consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
		}
		if !slices.Equal(got, []string{"true 1", "true 3"}) {
			t.Errorf("read_committed got %q", got)
		}
	})

	t.Run("a topic is deleted during an upload (Redpanda 29068)", func(t *testing.T) {
		b.RemoteTopic("again", 10)
		harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("again")), 0, 10)
		resume := b.Store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: "again-", Hang: true})
		harness.ProduceNumbered(t, b.Producer, "again", 0, 10, 20)
		if _, err := b.Adm.DeleteTopic(harness.Context(t), "again"); err != nil {
			t.Fatal(err)
		}
		b.Producer.PurgeTopicsFromClient("again")
		resume()
		b.RemoteTopic("again", 3)
		if got := b.Raw.OffsetAt("again", 0, harness.LatestTiered); got != 2 {
			t.Errorf("the new topic is tiered up to %d", got)
		}
		harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("again")), 0, 3)
	})

	t.Run("settings (KIP-950)", func(t *testing.T) {
		for _, refused := range []string{"remote.storage.enable=false", "cleanup.policy=compact"} {
			if err := harness.AlterTopic(t, b.Adm, "t", refused); !errors.Is(err, kerr.InvalidConfig) {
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
			r, err := b.Adm.AlterBrokerConfigs(t.Context(), change, step.brokers...)
			if err != nil || !errors.Is(r[0].Err, step.want) || step.want != nil && !strings.Contains(r[0].ErrMessage, "inherits") {
				t.Fatalf("log.cleanup.policy, step %d: %+v, %v", n, r, err)
			}
		}
		if err := harness.AlterTopic(t, b.Adm, "t", "remote.storage.enable=false", "remote.log.delete.on.disable=true"); err != nil {
			t.Fatal(err)
		}
		b.Raw.AwaitOffset("t", 0, harness.EarliestOffset, 200)
		if err := harness.AlterTopic(t, b.Adm, "t", "remote.storage.enable=true", "remote.log.copy.disable=false"); err != nil {
			t.Fatal(err)
		}
		b.Raw.AwaitOffset("t", 0, harness.EarliestLocal, 250)
		harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("t")), 200, 50)
	})

	t.Run("merges and rewrites", func(t *testing.T) {
		uploads := func(topic string) int { // of the first record
			return len(slices.DeleteFunc(b.Store.Calls(buckettest.Put, topic+"-"), func(c buckettest.Call) bool {
				return !strings.Contains(c.Name, "/0/00000000000000000000.") || !strings.HasSuffix(c.Name, ".log")
			}))
		}
		harness.CreateTopic(t, b.Adm, "small", 1, "local.retention.ms=-1")
		for n := range 17 {
			harness.ProduceNumbered(t, b.Producer, "small", 0, n, n+1)
			b.Raw.AwaitOffset("small", 0, harness.LatestTiered, int64(n))
		}
		if err := harness.AlterTopic(t, b.Adm, "small", "local.retention.ms=1"); err != nil || uploads("small") != 2 {
			t.Fatalf("%d uploads of the first record, %v", uploads("small"), err)
		}
		b.Raw.AwaitOffset("small", 0, harness.EarliestLocal, 17)
		harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("small")), 0, 17)

		harness.CreateTopic(t, b.Adm, "compacted", 1, "cleanup.policy=compact", "segment.bytes=1048576")
		for n := range int64(12) {
			record := &kgo.Record{Topic: "compacted", Key: []byte("k"), Value: make([]byte, 600<<10)}
			if err := b.Producer.ProduceSync(harness.Context(t), record).FirstErr(); err != nil {
				t.Fatal(err)
			}
			b.Raw.AwaitOffset("compacted", 0, harness.EarliestUpload, n+1) // else compaction may leave nothing obsolete to upload
		}
		testenv.Eventually(t, "the compacted log is uploaded again", func() bool { return uploads("compacted") > 1 })
	})

	t.Run("metrics", func(t *testing.T) {
		defer b.Store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: "small-", Fail: true})()
		harness.ProduceNumbered(t, b.Producer, "small", 0, 17, 18)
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
		b.RemoteTopic("old", 10)
		if err := harness.AlterTopic(t, b.Adm, "old", "retention.ms=60000"); err != nil {
			t.Fatal(err)
		}
		b.Raw.AwaitOffset("old", 0, harness.EarliestOffset, 10)
		if code := b.Raw.FetchCode("old", 0); code != wire.CodeOffsetOutOfRange {
			t.Errorf("a fetch of an expired record: %v", code)
		}
	})

	b.Stop()
	c, err := config.Load(config.Sources{DataDir: b.Dir, Set: append([]string{"listeners=PLAINTEXT://127.0.0.1:0"}, harness.SmallDisk...)})
	if err == nil {
		_, err = broker.New(t.Context(), broker.Options{Config: c, FS: harness.DiskOf(b.Dir), Logger: slog.New(slog.DiscardHandler)})
	}
	if err == nil || !strings.Contains(err.Error(), "remote.storage.url") {
		t.Errorf("a start without the bucket: %v", err)
	}
}

func TestTieredStoreFailures(t *testing.T) {
	t.Parallel()
	b := harness.StartTiered(t, harness.MemDir(t), harness.FaultyDir(t))
	for _, topic := range []string{"t", "corrupt", "slow"} {
		b.RemoteTopic(topic, 10)
	}
	const wide = 50
	harness.CreateTopic(t, b.Adm, "remote", wide)
	harness.CreateTopic(t, b.Adm, "local", wide, "remote.storage.enable=false")
	var producers sync.WaitGroup
	for n := range int32(2 * wide) {
		producers.Go(func() { harness.ProduceNumbered(t, b.Producer, []string{"remote", "local"}[n/wide], n%wide, 0, 5) })
	}
	producers.Wait()
	for n := range int32(wide) {
		b.Raw.AwaitOffset("remote", n, harness.EarliestLocal, 5)
	}

	// Start, produce, local reads and shutdown do not wait for a hung store, and nothing is deleted (Redpanda 29674).
	recovered := b.Store.Inject(buckettest.Fault{Ops: buckettest.Any, Hang: true})
	harness.ProduceNumbered(t, b.Producer, "t", 0, 10, 20)
	b.Stop()
	b = harness.StartTiered(t, b.Dir, b.Store)
	harness.ProduceNumbered(t, b.Producer, "t", 0, 20, 30)
	harness.WantNumbered(t, b.Client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(10)}})), 10, 20)
	harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("local")), 0, 5*wide)

	// Timestamp lookups time out, and delay no other connection (KIP-1075).
	lookups, request := harness.Dial(t, b.Endpoint), harness.ListOffsetsRequest("remote", 0, 0)
	for request.TimeoutMs = 20; len(request.Topics[0].Partitions) < wide; {
		request.Topics[0].Partitions = append(request.Topics[0].Partitions,
			wire.ListOffsetsRequestPartition{PartitionIndex: int32(len(request.Topics[0].Partitions)), CurrentLeaderEpoch: -1})
	}
	for range 500 / wide {
		var resp wire.ListOffsetsResponse
		lookups.Call(11, request, &resp)
		for _, p := range resp.Topics[0].Partitions {
			if p.ErrorCode != wire.CodeRequestTimedOut {
				t.Fatalf("a lookup in a hung store: %+v", p)
			}
		}
	}
	request.TimeoutMs = int32(harness.Forever.Milliseconds())
	waiting := lookups.Send(11, request)
	if got := b.Raw.OffsetAt("t", 0, harness.EarliestLocal); got != 10 {
		t.Errorf("the local log starts at %d during the outage", got)
	}
	deleteBelow(t, b.Adm, "t", 4) // needs no bucket (KAFKA-15351)

	// The backlog drains although nothing more is produced (Redpanda 8959), and uploads succeed while they report a failure.
	b.Store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: "topics/", Times: 4, Lie: true})
	recovered()
	lookups.Recv(11, waiting, new(wire.ListOffsetsResponse))
	b.Raw.AwaitOffset("t", 0, harness.EarliestLocal, 30)
	harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("t")), 4, 26)
	harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("remote", "local")), 0, 2*5*wide) // KAFKA-14915

	// A download outlives the fetch that started it (KIP-1018).
	finish := b.Store.Inject(buckettest.Fault{Ops: buckettest.Get, Contains: ".log", Hang: true})
	for range 5 {
		request, resp := harness.FetchRequest("slow", 0, 0), new(wire.FetchResponse)
		request.MaxWaitMs = 1
		b.Raw.Call(12, request, resp)
		if resp.Topics[0].Partitions[0].ErrorCode != wire.CodeNone {
			t.Fatalf("a fetch during a slow download: %+v", resp.Topics[0].Partitions[0])
		}
	}
	finish()
	harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("slow")), 0, 10)
	gets := b.Store.Calls(buckettest.Get, "slow-")
	if gets = slices.DeleteFunc(gets, func(c buckettest.Call) bool { return !readsRecords(c) }); len(gets) == 0 ||
		slices.Contains(gets[1:], gets[0]) {
		t.Errorf("downloads: %v", gets)
	}

	repair := b.Store.Inject(buckettest.Fault{Ops: buckettest.Get, Contains: "corrupt-", Corrupt: true})
	if code := b.Raw.FetchCode("corrupt", 0); code != wire.CodeKafkaStorageError {
		t.Errorf("a fetch of a corrupt object: %v", code)
	}
	b.WantLog("cannot read from tiered storage", "corrupt object")
	repair()
	testenv.Eventually(t, "the object is readable again", func() bool { return b.Raw.FetchCode("corrupt", 0) == wire.CodeNone })
}

// A lookup by time needs the bucket only if its answer may be there, also after a restart.
func TestTieredLookupsInAnOutage(t *testing.T) {
	t.Parallel()
	b := harness.StartTiered(t, harness.MemDir(t), harness.FaultyDir(t))
	b.RemoteTopic("t", 10)
	harness.Must(t, harness.AlterTopic(t, b.Adm, "t", "local.retention.ms=-1"))
	harness.ProduceNumbered(t, b.Producer, "t", 0, 10, 20)
	b.Raw.AwaitOffset("t", 0, harness.EarliestUpload, 20)
	b.Store.Inject(buckettest.Fault{Ops: buckettest.Any, Fail: true})
	for range 2 {
		b.Stop()
		b = harness.StartTiered(t, b.Dir, b.Store)
		first := harness.FirstTimestamp.UnixMilli()
		for timestamp, want := range map[int64]int64{first + 9: -1, first + 10: 10, first + 15: 15, harness.MaxTimeOffset: 19} {
			if got := b.Raw.OffsetAt("t", 0, timestamp); got != want {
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
	b := harness.StartTiered(t, harness.MemDir(t), buckettest.Wrap(bucket.Dir(root)), "remote.backup.interval.ms=3600000")
	b.RemoteTopic("t", 10)
	before := len(b.Store.Calls(buckettest.Put, ".log"))
	resume := b.Store.Inject(buckettest.Fault{Ops: buckettest.Put, Contains: ".log", Hang: true})
	harness.ProduceNumbered(t, b.Producer, "t", 0, 10, 20)
	testenv.Eventually(t, "an upload begins", func() bool { return len(b.Store.Calls(buckettest.Put, ".log")) > before })
	if err := os.Rename(root, unmounted); err != nil {
		t.Fatal(err)
	}
	resume()
	b.WantLog("cannot upload to tiered storage", "directory is mounted")
	if got := b.Raw.OffsetAt("t", 0, harness.EarliestUpload); got != 10 {
		t.Errorf("uploads are committed up to offset %d", got)
	}
	if err := errors.Join(os.RemoveAll(root), os.Rename(unmounted, root)); err != nil {
		t.Fatal(err)
	}
	b.Raw.AwaitOffset("t", 0, harness.EarliestLocal, 20)
	harness.WantNumbered(t, b.Client(kgo.ConsumeTopics("t")), 0, 20)
}

// An unclean election loses only what was not uploaded, and a replica that returns copies only the local tail.
func TestTieredCluster(t *testing.T) {
	t.Parallel()
	store := harness.FaultyDir(t)
	c := harness.NewCluster(t, harness.MemDir, append(slices.Clone(harness.EagerTiering), "min.insync.replicas=1",
		"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")...)
	c.Bucket = store
	c.StartAll()
	ctx, cl := harness.Context(t), c.Client(harness.ManualPartitions, kgo.DisableIdempotentWrite())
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
	harness.AwaitController(t, cl)
	at := bothInSync()
	first := int(at.Leader - 1)
	second := int(at.Replicas[0] + at.Replicas[1] - at.Leader - 1)
	harness.ProduceNumbered(t, cl, "t", 0, 0, 60)
	harness.Dial(t, c.Brokers[first].Endpoint).AwaitOffset("t", 0, harness.EarliestLocal, 60)
	follower, fromRack := harness.Dial(t, c.Brokers[second].Endpoint), harness.FetchRequest("t", 0, 0)
	fromRack.RackID = fmt.Append(nil, "rack-", second+1)
	testenv.Eventually(t, "the follower redirects a remote read to the leader", func() bool {
		var resp wire.FetchResponse
		follower.Call(12, fromRack, &resp)
		return resp.Topics[0].Partitions[0].PreferredReadReplica == at.Leader
	})
	c.Brokers[second].Stop()
	harness.ProduceNumbered(t, cl, "t", 0, 60, 100)
	harness.Dial(t, c.Brokers[first].Endpoint).AwaitOffset("t", 0, harness.EarliestLocal, 100)

	recovered := store.Inject(buckettest.Fault{Ops: buckettest.Any, Fail: true})
	deleteBelow(t, adm, "t", 7)
	harness.ProduceNumbered(t, cl, "t", 0, 100, 110)
	c.Brokers[first].Stop()
	c.Start(second)
	leader := harness.Dial(t, c.Brokers[second].Endpoint)
	leader.AwaitOffset("t", 0, -1, 100)
	if got := leader.OffsetAt("t", 0, harness.EarliestOffset); got != 7 {
		t.Errorf("the log starts at %d after the failover (KAFKA-15352)", got)
	}
	harness.ProduceNumbered(t, cl, "t", 0, 100, 130)
	recovered()
	leader.AwaitOffset("t", 0, harness.EarliestLocal, 130)

	c.Start(first)
	c.Brokers[first].WantLog("reset log", "start_offset=130")
	bothInSync()
	c.Brokers[second].Stop()
	harness.ProduceNumbered(t, cl, "t", 0, 130, 140)
	harness.WantNumbered(t, c.Client(kgo.ConsumeTopics("t")), 7, 133)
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
	store := harness.FaultyDir(t)
	c := harness.NewCluster(t, harness.MemDir, append(slices.Clone(harness.EagerTiering), "min.insync.replicas=1",
		"transaction.state.log.min.isr=1",
		"transaction.state.log.num.partitions=1")...)
	c.Bucket = store
	c.StartAll()
	ctx, cl := harness.Context(t), c.Client()
	adm := kadm.NewClient(cl)
	first, second := createUnclean(t, adm)
	var responses produceResponses
	quick := kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond })
	producer, other := c.Client(kgo.TransactionalID("p"), kgo.WithHooks(&responses), quick), c.Client(kgo.TransactionalID("q"), quick)
	begin := func(cl *kgo.Client, value string) error {
		return errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr())
	}
	_, _, err := producer.ProducerID(ctx) // creates the coordinator's topic while all brokers are up
	harness.Must(t, err)
	harness.AwaitController(t, cl)
	c.Brokers[second].Stop()
	harness.Must(t, errors.Join(begin(producer, "aborted"), begin(other, "open"), producer.EndTransaction(ctx, kgo.TryAbort)))
	harness.Dial(t, c.Brokers[first].Endpoint).AwaitOffset("t", 0, harness.EarliestUpload, 1)

	recovered := store.Inject(buckettest.Fault{Ops: buckettest.Get, Contains: ".manifest", Hang: true})
	c.Brokers[first].Stop()
	c.Start(second)
	harness.Dial(t, c.Brokers[second].Endpoint).AwaitOffset("t", 0, -1, 1)
	responses.Store(0)
	committed := make(chan error, 1)
	go func() {
		committed <- errors.Join(begin(producer, "committed"), producer.EndTransaction(ctx, kgo.TryCommit))
	}()
	testenv.Eventually(t, "the producer has tried", func() bool { return responses.Load() > 0 })
	recovered()
	harness.Must(t, <-committed)
	fetches := c.Client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted())).PollFetches(ctx)
	if got := fetches.Records(); len(got) != 1 || string(got[0].Value) != "committed" || got[0].Offset != 2 {
		t.Errorf("consumed %v: %v", got, fetches.Err())
	}
}
