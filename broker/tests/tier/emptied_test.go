package tier

import (
	"fmt"
	"slices"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kgo"
)

// fetchedBatches fetches partition 0 of topic t up to end, as a consumer that advances only by the batches that it gets. It
// returns each batch as "OFFSET:RECORDS".
func fetchedBatches(t *testing.T, c *harness.RawConn, end int64, maxBytes int32, isolation int8) (all []string) {
	t.Helper()
	for offset := int64(0); offset < end; {
		request := harness.FetchRequest("t", 0, offset)
		request.IsolationLevel, request.Topics[0].Partitions[0].PartitionMaxBytes = isolation, maxBytes
		var response wire.FetchResponse
		c.Call(12, request, &response)
		got := response.Topics[0].Partitions[0]
		if len(got.Records) == 0 {
			t.Fatalf("the response at offset %d of %d has no batch; its error is %v", offset, end, got.ErrorCode)
		}

		for rest := got.Records; len(rest) > 0; {
			b, err := batch.First(rest)
			harness.Must(t, err)
			all = append(all, fmt.Sprint(b.BaseOffset(), ":", b.Count()))
			rest, offset = rest[len(b):], int64(b.NextOffset())
		}
	}
	return all
}

// The log keeps the header of each leader epoch's first batch. Here such headers begin the log, and lie between its records.
func TestConsumersGetNoEmptiedBatches(t *testing.T) {
	t.Parallel()
	dir, store := harness.MemDir(t), harness.FaultyDir(t)
	b := harness.StartTiered(t, dir, store, keepLocal)
	b.CreateTopic("t", "cleanup.policy=compact", "segment.ms=1", "min.cleanable.dirty.ratio=0.01", "remote.storage.enable=false")
	write := func(key string) {
		harness.ProduceRecords(t, b.Client(kgo.DisableIdempotentWrite()), &kgo.Record{Topic: "t", Key: []byte(key), Value: []byte("v")})
	}
	for _, key := range []string{"updated", "updated", "kept", "updated", "updated", "updated", "last"} {
		b.Stop()
		b = harness.StartTiered(t, dir, store, keepLocal)
		write(key)
	}
	want := []string{"2:1", "5:1", "6:1"}
	check := func(where string) {
		t.Helper()
		for _, maxBytes := range []int32{1, 150, 1 << 20} {
			for isolation := range int8(2) {
				if got := fetchedBatches(t, b.Raw, 7, maxBytes, isolation); !slices.Equal(got, want) {
					t.Errorf("%s, with %d bytes and isolation level %d: got %v, want %v", where, maxBytes, isolation, got, want)
				}
			}
		}
	}

	testenv.Eventually(t, "the cleaner removes the old values", func() bool {
		return !slices.Contains(fetchedBatches(t, b.Raw, 7, 1<<20, 0), "4:1")
	})
	check("compacted")

	harness.Must(t, b.AlterTopic("t", "cleanup.policy=delete"))
	b.Stop()
	b = harness.StartTiered(t, dir, store, keepLocal)
	check("no longer compacted")

	harness.Must(t, harness.AlterTopic(t, b.Adm, "t", "remote.storage.enable=true", "local.retention.ms=1"))
	b.Raw.AwaitOffset("t", 0, harness.EarliestLocal, 7)
	check("in the bucket")
}
