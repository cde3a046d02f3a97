package harness

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Batch returns a record batch with these values. A negative producer ID makes it one without sequence numbers.
func Batch(id batch.ProducerID, epoch batch.ProducerEpoch, seq batch.Sequence, values ...string) batch.Batch {
	b := batch.Builder{ProducerID: id, ProducerEpoch: epoch, BaseSequence: seq, Sequenced: id >= 0}
	for _, v := range values {
		b.Add(time.UnixMilli(1000), nil, []byte(v))
	}
	return b.Batch()
}

// ManualPartitions makes a producer send each record to the partition that the record names.
var ManualPartitions = kgo.RecordPartitioner(kgo.ManualPartitioner())

// ProduceRecords produces records, and waits until all are acknowledged.
func ProduceRecords(t testing.TB, c *kgo.Client, records ...*kgo.Record) {
	t.Helper()
	if err := c.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// ReadValues reads n records.
func ReadValues(t *testing.T, c *kgo.Client, n int) (out []string) {
	t.Helper()
	ctx := Context(t)
	for len(out) < n {
		f := c.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatalf("after %d of %d records: %v", len(out), n, err)
		}
		f.EachRecord(func(r *kgo.Record) { out = append(out, string(r.Value)) })
	}
	return out
}

// ReadAll reads each partition to the end that is visible at the given isolation level.
func ReadAll(t *testing.T, b *Broker, topic string, level kgo.IsolationLevel) (out []string) {
	t.Helper()
	ctx := Context(t)
	adm := b.Admin()
	ends, err := adm.ListEndOffsets(ctx, topic)
	for err == nil && level == kgo.ReadCommitted() { // markers are written after the response
		var stable kadm.ListedOffsets
		if stable, err = adm.ListCommittedOffsets(ctx, topic); err != nil || reflect.DeepEqual(stable, ends) {
			break
		}
		time.Sleep(time.Millisecond)
		ends, err = adm.ListEndOffsets(ctx, topic)
	}
	if err != nil {
		t.Fatal(err)
	}
	// The position passes markers and aborted records without returning one, so reading ends at the next visible
	// record.
	c := b.Client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(level), kgo.KeepControlRecords())
	at := map[int32]int64{}
	done := func() bool {
		ok := true
		ends.Each(func(o kadm.ListedOffset) { ok = ok && at[o.Partition] >= o.Offset })
		return ok
	}
	for !done() {
		f := c.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatalf("at %v of %v: %v", at, ends, err)
		}
		f.EachRecord(func(r *kgo.Record) {
			at[r.Partition] = r.Offset + 1
			if !r.Attrs.IsControl() {
				out = append(out, string(r.Value))
			}
		})
	}
	slices.Sort(out)
	return out
}

// FirstTimestamp is the timestamp of the record at offset 0 of ProduceNumbered.
var FirstTimestamp = time.Now().Add(-time.Hour).Truncate(time.Second)

// ProduceNumbered produces the records [from, to) to a partition. Each has its number as value and as timestamp delta.
func ProduceNumbered(t *testing.T, cl *kgo.Client, topic string, partition int32, from, to int) {
	t.Helper()
	var records []*kgo.Record
	for n := from; n < to; n++ {
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(strconv.Itoa(n)),
			Timestamp: FirstTimestamp.Add(time.Duration(n) * time.Millisecond)})
	}
	if err := cl.ProduceSync(Context(t), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// WantNumbered consumes n records, and checks that each partition has the values from first on at their own offsets.
func WantNumbered(t *testing.T, cl *kgo.Client, first, n int) {
	t.Helper()
	defer cl.Close()
	ctx, seen := Context(t), map[string]int{}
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
