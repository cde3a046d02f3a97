package console

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

var exportedRecord = regexp.MustCompile(`"partition":(\d+),"offset":(\d+)`)

func exported(v *harness.Visitor, topic, query string) (all []string) {
	v.T.Helper()
	for _, m := range exportedRecord.FindAllStringSubmatch(v.Get("/console/topics/"+topic+"/export?format=jsonl&"+query).Want(200).HTML, -1) {
		all = append(all, m[1]+"/"+m[2])
	}
	return all
}

func placeOf(r *kgo.Record) string { return fmt.Sprintf("%d/%d", r.Partition, r.Offset) }

// produceEvents writes to three partitions of the topic t from two producers, of which one sends its events late.
func produceEvents(b *harness.Broker, rng *rand.Rand, rounds int) (all []*kgo.Record) {
	producers, begin := []*kgo.Client{b.Client(harness.ManualPartitions), b.Client(harness.ManualPartitions)}, time.Now().Add(-time.Hour)
	for round := range rounds {
		for late, producer := range producers {
			var records []*kgo.Record
			for i := range int32(9) {
				at := begin.Add(time.Duration(1000*round-3000*late+rng.IntN(2000)) * time.Millisecond).Truncate(time.Millisecond)
				records = append(records, &kgo.Record{Topic: "t", Partition: i % 3, Timestamp: at, Value: []byte("event")})
			}
			harness.ProduceRecords(b.T, producer, records...)
			all = append(all, records...)
		}
	}
	return all
}

// A time selects the same records, by their timestamps, on the page, in an export and in the page's command.
func TestConsoleSearchByTime(t *testing.T) {
	t.Parallel()
	for _, storage := range []string{"local", "tiered"} {
		t.Run(storage, func(t *testing.T) {
			t.Parallel()
			var b *harness.Broker
			if storage == "tiered" {
				b = harness.StartTiered(t, harness.MemDir(t), harness.FaultyDir(t), harness.AnyWeb).Broker
			} else {
				b = harness.Start(t, testenv.MemDir(t), harness.AnyWeb)
			}
			harness.CreateTopic(t, b.Admin(), "t", 3)
			rng := rand.New(rand.NewPCG(testenv.Seed(0), 0))
			events := produceEvents(b, rng, 8)
			for p := int32(0); p < 3 && storage == "tiered"; p++ {
				harness.Dial(t, b.Endpoint).AwaitOffset("t", p, harness.EarliestLocal, int64(len(events)/3))
			}
			for range 5 {
				checkTimeSearch(b, events, events[rng.IntN(len(events))].Timestamp)
			}
		})
	}
}

func checkTimeSearch(b *harness.Broker, events []*kgo.Record, at time.Time) {
	v, root := b.Visitor(), harness.Connect(b.T, b.Endpoint)
	for order, outside := range map[string]func(time.Time) bool{"oldest": at.After, "newest": at.Before} {
		var want []string
		for _, r := range events {
			if !outside(r.Timestamp) {
				want = append(want, placeOf(r))
			}
		}
		query := harness.WebQuery("q", "event", "order", order, "start", at.UTC().Format("2006-01-02 15:04:05.000"))
		listed, last := searchTopic(v, "/console/topics/t?"+query)
		last.Want(200, "Searched the whole range")

		position := func(flag string) *admin.Position {
			p, err := admin.ParsePosition(regexp.MustCompile(flag + ` (\S+)`).FindStringSubmatch(commandOf(last))[1], time.Now())
			if err != nil {
				b.T.Fatal(err)
			}
			return &p
		}
		var printed []string
		_, err := root.Consume(b.T.Context(), admin.ConsumeOptions{Topic: "t", From: *position("--from"), Until: position("--until"), ToEnd: true},
			func(r *admin.Record) error { printed = append(printed, placeOf(r)); return nil })
		if err != nil {
			b.T.Fatal(err)
		}

		slices.Sort(want)
		for where, got := range map[string][]string{"page": listed, "export": exported(v, "t", query), "command": printed} {
			slices.Sort(got)
			if !slices.Equal(got, want) {
				b.T.Errorf("%s, in the %s:\n got %v\nwant %v", query, where, got, want)
			}
		}
	}
}

// A key moves when its topic gains partitions. Its history stays in order, and Follow finds the new partitions.
func TestConsoleTopicGrows(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, testenv.MemDir(t), harness.AnyWeb)
	harness.CreateTopic(t, b.Admin(), "t", 2)
	v, at := b.Visitor(), time.Now().Add(-time.Hour)
	var history []string
	produce := func(partition int32, value string) {
		at = at.Add(time.Second)
		r := &kgo.Record{Topic: "t", Partition: partition, Timestamp: at, Key: []byte("o-1"), Value: []byte(value)}
		harness.ProduceRecords(t, b.Client(harness.ManualPartitions), r)
		history = append(history, placeOf(r))
	}
	produce(1, "created")
	produce(0, "paid")
	follow, followOne := v.Get("/console/topics/t").Link(followLink), v.Get("/console/topics/t?partition=0").Link(followLink)
	if _, err := b.Admin().UpdatePartitions(t.Context(), 7, "t"); err != nil {
		t.Fatal(err)
	}
	for p := int32(6); p > 1; p-- {
		produce(p, "moved")
	}

	wantFound(v, "/console/topics/t?q=key:o-1&order=oldest", history...)
	if got := exported(v, "t", "q=key:o-1&order=oldest"); !slices.Equal(got, history) {
		t.Errorf("exported %v, want %v", got, history)
	}
	slices.Reverse(history)
	wantFound(v, "/console/topics/t?q=key:o-1", history...)
	wantFound(v, follow, history[:5]...)
	wantFound(v, followOne)
}

func TestConsoleSearchWithDeletedSchema(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	b.Registry().Want("POST /subjects/t-value/versions",
		harness.SchemaBody(`{"type":"record","name":"Invoice","fields":[{"name":"cents","type":"long"}]}`), 0, `"id":1`)
	b.SeedTopic("t", "\x00\x00\x00\x00\x01\x02")
	b.SeedTopic("longs", "\x00\x00\x00\x00\x09\x00\x00\x07")
	b.Registry().Want("DELETE /subjects/t-value", "", 0, "1")
	b.Registry().Want("DELETE /subjects/t-value?permanent=true", "", 0, "1")
	v := b.Visitor()
	wantFound(v, "/console/topics/t?q=.cents%3D1").Want(200, "could not be decoded", "schema was deleted")
	v.Get("/console/topics/t/export?format=jsonl&q=.cents%3D1").Want(200, `{"notice":"Some records could not be decoded`)
	testenv.Eventually(t, "a number is not taken for a schema ID", func() bool { // on a busy machine, the registry may time out
		return !strings.Contains(v.Get("/console/topics/longs?q=.cents%3D1").Text(), "could not be decoded")
	})
}
