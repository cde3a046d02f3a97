package tier

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const keepLocal = "log.local.retention.ms=-1"

// objectsOfTopic returns the names of topic t's objects that end in a suffix.
func objectsOfTopic(t *testing.T, s bucket.Store, suffix string) (names []string) {
	harness.Must(t, s.List(t.Context(), "topics/", func(o bucket.Object) error {
		if strings.HasPrefix(o.Name, "topics/t") && strings.HasSuffix(o.Name, suffix) {
			names = append(names, o.Name)
		}
		return nil
	}))
	return names
}

// wantAllRecords waits until a broker has deleted its old copy of topic t, and then reads what produceKeyed has written.
func wantAllRecords(t *testing.T, b *harness.Broker, n int) {
	t.Helper()
	b.WantLog("deleting the old copy of a log")
	cl := b.Client(kgo.ConsumeTopics("t"))
	for next := 0; next < n; {
		fetches := cl.PollFetches(harness.Context(t))
		harness.Must(t, fetches.Err())
		for _, r := range fetches.Records() {
			if r.Offset != int64(next) || string(r.Value) != fmt.Sprint(next) {
				t.Fatalf("record %d is %q at offset %d", next, r.Value, r.Offset)
			}
			next++
		}
	}
}

// A power cut leaves a relaxed log behind the bucket, which may have lost what the log still has.
func TestLeaderBehindTheBucketKeepsItsRecords(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		policy string
		lost   string
	}{
		"the bucket is intact": {"delete", "nothing"},
		"an object is lost":    {"delete", ".log"},
		"an object is short":   {"delete", "bytes"},
		"the manifest is lost": {"delete", ".manifest"},
		"the log is compacted": {"compact", "nothing"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, store := harness.MemDir(t), harness.FaultyDir(t)
			b := harness.StartTiered(t, dir, store, keepLocal)
			b.CreateTopic("t", "flush.messages=1000", "cleanup.policy="+x.policy)
			produceKeyed(t, b.Producer, "t", 0, 1)
			b.Raw.AwaitOffset("t", 0, harness.EarliestUpload, 1)
			first := objectsOfTopic(t, store, ".log")[0]
			b.Stop()
			b = harness.StartTiered(t, dir, store, keepLocal)
			produceKeyed(t, b.Producer, "t", 1, 2)
			b.Raw.AwaitOffset("t", 0, harness.EarliestUpload, 2)
			after := harness.DiskOf(dir).(*disk.Mem).Crash(rand.New(rand.NewPCG(1, 1)), 0)
			b.Stop()
			harness.MemDisks.Store(dir, after)
			switch x.lost {
			case ".log":
				deleteObjects(t, store, first)
			case "bytes":
				deleteObjects(t, store, first)
				harness.Must(t, store.Put(t.Context(), first, bucket.Bytes([]byte("short"))))
			case ".manifest":
				deleteObjects(t, store, ".manifest")
			}

			// The copy must outlast an outage of the bucket and a restart.
			recovered := store.Inject(buckettest.Fault{Ops: buckettest.Any, Hang: true})
			harness.StartTiered(t, dir, store, keepLocal).Stop()
			recovered()
			b = harness.StartTiered(t, dir, store, keepLocal)
			if x.lost == "nothing" || x.lost == ".log" {
				wantAllRecords(t, b.Broker, 2)
				return
			}
			b.WantLog("the bucket has lost records that an old copy on this broker has")
			b.Stop()
			if kept := harness.LogFiles(t, dir, "set-aside", ""); len(kept) != 1 {
				t.Errorf("set-aside/ has %v", kept)
			}
		})
	}
}

// After an unclean election, the new leader's log is the only running copy of a lost object.
func TestUncleanLeaderRestoresAnObject(t *testing.T) {
	t.Parallel()
	store := harness.FaultyDir(t)
	c := harness.NewCluster(t, harness.MemDir, append(slices.Clone(harness.EagerTiering), keepLocal, "min.insync.replicas=1")...)
	c.Bucket = store
	c.StartAll()
	cl := c.Client()
	first, second := createUnclean(t, kadm.NewClient(cl))
	leader := harness.Dial(t, c.Brokers[first].Endpoint)
	produceKeyed(t, cl, "t", 0, 1)
	leader.AwaitOffset("t", 0, harness.EarliestUpload, 1)
	lost := objectsOfTopic(t, store, ".log")[0]
	harness.AwaitController(t, cl)
	c.Brokers[second].Stop()
	produceKeyed(t, cl, "t", 1, 2)
	leader.AwaitOffset("t", 0, harness.EarliestUpload, 2)
	c.Brokers[first].Stop()
	deleteObjects(t, store, lost)
	c.Start(second)
	produceKeyed(t, cl, "t", 2, 3)
	wantAllRecords(t, c.Brokers[second], 3)
}

// createUnclean creates topic t with two replicas and unclean elections, and returns the indexes of their brokers.
func createUnclean(t *testing.T, adm *kadm.Client) (leader, follower int) {
	ctx := harness.Context(t)
	_, err := adm.CreateTopic(ctx, 1, 2, map[string]*string{"unclean.leader.election.enable": new("true")}, "t")
	harness.Must(t, err)
	var at kadm.PartitionDetail
	testenv.Eventually(t, "both replicas are in sync", func() bool {
		m, _ := adm.Metadata(ctx, "t")
		at = m.Topics["t"].Partitions[0]
		return len(at.ISR) == 2
	})
	return int(at.Leader - 1), int(at.Replicas[0] + at.Replicas[1] - at.Leader - 1)
}
