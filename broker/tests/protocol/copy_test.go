package protocol

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kgo"
)

// recordFields is what a copy of a record must preserve.
type recordFields struct {
	Partition  int32
	Time       int64
	Key, Value []byte // nil is null, which differs from empty
	Headers    []kgo.RecordHeader
}

func equal(t *testing.T, what string, want, got []recordFields) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%s: %d records, want %d", what, len(got), len(want))
	}
	for i := range want {
		if !reflect.DeepEqual(got[i], want[i]) {
			t.Errorf("%s, record %d: %.300q\nwant %.300q", what, i, fmt.Sprintf("%#v", got[i]), fmt.Sprintf("%#v", want[i]))
		}
	}
}

// Records that text formats tend to mangle survive a round trip between topics in the commands' recommended format.
func TestCopy(t *testing.T) {
	t.Parallel()
	addr := harness.Start(t, harness.MemDir(t), harness.LargeBatches).Endpoint
	c := harness.Connect(t, addr)
	odd := [][]byte{nil, {}, []byte("null"), []byte("a\nb\r\n"), []byte(`"\x00`), {0, 0xff, 0xc3},
		[]byte("\u202e\ufffd ä"), []byte(": %k {}"), bytes.Repeat([]byte("long"), 300_000)}
	times := []int64{0, 1, 1_700_000_000_000, time.Now().UnixMilli(), time.Now().UnixMicro(), time.Now().UnixNano(), math.MaxInt64}
	var want []recordFields
	for i := range 4 * len(odd) {
		r := recordFields{Partition: int32(i % 3), Time: times[i%len(times)], Key: odd[i%(len(odd)-1)], Value: odd[(i/2)%len(odd)]}
		for n := range i % 4 { // a repeated key
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: []string{"h", "", "h", "\xff\n"}[n], Value: odd[(i+n)%(len(odd)-1)]})
		}
		want = append(want, r)
	}
	slices.SortStableFunc(want, func(a, b recordFields) int { return int(a.Partition - b.Partition) })

	settings := map[string]string{"message.timestamp.after.max.ms": "9223372036854775807",
		"max.message.bytes": "2000000", "retention.ms": "-1"}
	if _, err := c.CreateTopics(t.Context(), admin.NewTopic{Partitions: 3, Replication: 1, Settings: settings}, "from",
		"to", "back"); err != nil {
		t.Fatal(err)
	}
	show, err := admin.Layout(admin.ExactLayout)
	if err != nil {
		t.Fatal(err)
	}
	var text []byte
	for _, r := range want {
		text = show(text, &kgo.Record{Partition: r.Partition, Timestamp: time.UnixMilli(r.Time), Key: r.Key,
			Value: r.Value, Headers: r.Headers})
	}
	write := func(topic, codec string, in io.Reader) {
		t.Helper()
		rows, err := c.Produce(t.Context(), admin.ProduceOptions{Topic: topic, Partition: -1, Layout: admin.ExactLayout,
			Compression: codec}, in)
		n := int64(0)
		for _, row := range rows {
			n += row.Records
		}
		if err != nil || n != int64(len(want)) {
			t.Fatalf("%s: %d of %d records: %v", topic, n, len(want), err)
		}
	}
	same := func(topic string) {
		t.Helper()
		var got []recordFields
		all := admin.ConsumeOptions{Topic: topic, From: admin.Position{Kind: admin.AtStart}, ToEnd: true}
		if _, err := c.Consume(t.Context(), all, func(r *admin.Record) error {
			got = append(got, recordFields{r.Partition, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers})
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		slices.SortStableFunc(got, func(a, b recordFields) int { return int(a.Partition - b.Partition) })
		equal(t, topic, want, got)
		// An independent client sees the same keys, values and headers.
		other := harness.Client(t, addr, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
			kgo.FetchMaxPartitionBytes(8<<20))
		var seen []recordFields
		for ctx := harness.Context(t); len(seen) < len(want); {
			fetches := other.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			fetches.EachRecord(func(r *kgo.Record) {
				seen = append(seen, recordFields{Partition: r.Partition, Key: r.Key, Value: r.Value, Headers: r.Headers})
			})
		}
		slices.SortStableFunc(seen, func(a, b recordFields) int { return int(a.Partition - b.Partition) })
		for i := range seen {
			seen[i].Time = want[i].Time // franz-go's timestamps end in 2262
		}
		equal(t, topic+" by franz-go", want, seen)
	}
	pipe := func(from, to, codec string) {
		t.Helper()
		r, w := io.Pipe()
		done := make(chan error, 1)
		go func() {
			var buf []byte
			_, err := c.Consume(t.Context(), admin.ConsumeOptions{Topic: from, From: admin.Position{Kind: admin.AtStart},
				ToEnd: true}, func(rec *admin.Record) error {
				buf = show(buf[:0], rec)
				_, err := w.Write(buf)
				return err
			})
			w.CloseWithError(err)
			done <- err
		}()
		write(to, codec, r)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	write("from", "none", strings.NewReader(string(text)))
	same("from")
	pipe("from", "to", "zstd")
	same("to")
	pipe("to", "back", "gzip")
	same("back")
}
