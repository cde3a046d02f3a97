package console

import (
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/server/override"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
)

// populated starts a broker with n topics, and a group that reads each.
func populated(t testing.TB, n int) (*harness.Visitor, *admin.Client) {
	t.Helper()
	c, err := config.Load(config.Sources{DataDir: "/data", Set: slices.Concat(harness.SmallDisk,
		[]string{"listeners=PLAINTEXT://127.0.0.1:0", harness.AnyWeb})})
	if err != nil {
		t.Fatal(err)
	}
	b, err := broker.New(t.Context(), broker.Options{Config: c, FS: disk.NewMem(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	root, err := admin.Connect(admin.Options{Brokers: []string{b.Addr().String()}, Timeout: harness.Timeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(root.Close)
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("checkout.order-events.%04d", i)
	}
	for some := range slices.Chunk(names, 1000) {
		if _, err := root.CreateTopics(t.Context(), admin.NewTopic{Partitions: 1, Replication: 1}, some...); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range names {
		if err := root.ResetOffsets(t.Context(), "reader-of-"+name, []admin.OffsetReset{{Topic: name}}); err != nil {
			t.Fatal(err)
		}
	}
	return harness.Visit(t, b.WebAddr().String(), nil), root
}

// W12: a table has at most 100 rows, so a first load transfers under 150 KB whatever the size of the cluster.
func TestConsoleFirstLoad(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := testenv.Size(105, 1000)
	v, _ := populated(t, n)
	// Sparklines grow with the broker's uptime, so each row of the topic list counts with the largest.
	sparklines := regexp.MustCompile(`<svg class="sparkline".*?</svg>`)
	const maxSparkline = 110 + 30*len("L100 19")
	for _, path := range []string{"/console/?range=1h", "/console/topics", "/console/groups", "/console/brokers/1"} {
		p := v.Get(path).Want(http.StatusOK)
		size := len(sparklines.ReplaceAllString(p.HTML, "")) + strings.Count(p.HTML, `<span class="rate">`)*maxSparkline
		for _, link := range slices.Compact(slices.Sorted(slices.Values(p.Links()))) {
			if strings.Contains(link, "/assets/") {
				size += len(v.With("Accept-Encoding", "gzip").Get(link).Want(http.StatusOK).HTML)
			}
		}
		if rows := strings.Count(p.HTML, "<tr>"); size > 150_000 || rows > 101 {
			t.Errorf("%s needs %d bytes and has %d rows", path, size, rows)
		}
		t.Logf("%s: %d bytes", path, size)
	}
	v.Get("/console/topics?page=2").Want(http.StatusOK, "events.0100", "101 to ", "Previous")
	v.Get("/console/groups?sort=-name").Want(http.StatusOK, fmt.Sprintf("Behind reader-of-checkout.order-events.%04d", n-1))
	v.Get("/console/topics?q=EVENTS+0104&page=7").Want(http.StatusOK, "Worst lag checkout.order-events.0104")
	v.Get("/console/topics?q=nothing").Want(http.StatusOK, "Nothing matches")
}

// BenchmarkConsole_Pages loads pages at 1,000 topics and 1,000 groups. The baseline lists both over the Kafka protocol.
func BenchmarkConsole_Pages(b *testing.B) {
	testenv.Heavy(b)
	v, root := populated(b, 1000)
	b.Run("baseline", func(b *testing.B) {
		for b.Loop() {
			_, err1 := root.Topics(b.Context(), true)
			if _, err2 := root.Groups(b.Context()); err1 != nil || err2 != nil {
				b.Fatal(err1, err2)
			}
		}
	})
	for _, page := range [][2]string{
		{"overview", "/?range=1h"}, {"topics", "/topics"}, {"topics-by-rate", "/topics?sort=-rate"}, {"groups", "/groups?sort=-lag"},
		{"records", "/topics/checkout.order-events.0500"}, {"partitions", "/topics/checkout.order-events.0500/partitions"},
		{"group", "/group?name=reader-of-checkout.order-events.0500"},
	} {
		b.Run(page[0], func(b *testing.B) {
			for b.Loop() {
				if p := v.Get("/console" + page[1]); p.StatusCode != http.StatusOK {
					b.Fatal(p.Status)
				}
			}
		})
	}
}

// BenchmarkScale_Lists lists all topics or groups, at two sizes of each.
func BenchmarkScale_Lists(b *testing.B) {
	testenv.Heavy(b)
	for _, n := range []int{1000, 10_000} {
		b.Run(fmt.Sprint("n=", n), func(b *testing.B) {
			v, _ := populated(b, n)
			for _, page := range []string{"topics", "groups"} {
				b.Run(page, func(b *testing.B) {
					b.ReportAllocs()
					for b.Loop() {
						v.Get("/console/" + page).Want(http.StatusOK)
					}
				})
			}
		})
	}
}

func TestConsoleSaysThatItOmitsGroups(t *testing.T) {
	t.Parallel()
	const warning = "more groups than its memory limit allows"
	b := harness.StartOverridden(t, override.Parts{Capacity: &meta.Capacity{MemoryBytes: 1 << 20}}, broker.Options{},
		harness.MemDir(t), harness.AnyWeb)
	b.CreatePartitionedTopic("t", 10)
	var offsets kadm.Offsets
	for p := range int32(10) {
		offsets.AddOffset("t", p, 0, -1)
	}
	adm, v := b.Admin(), b.Visitor()
	for n := range 50 {
		harness.Must(t, adm.CommitAllOffsets(harness.Context(t), fmt.Sprint("reader-", n), offsets))
		if n == 0 && strings.Contains(v.Shows("/console/groups", "reader-0").HTML, warning) {
			t.Error("a complete list has the warning")
		}
	}
	if rows := strings.Count(v.Shows("/console/groups", warning).HTML, ">reader-"); rows == 0 || rows >= 50 {
		t.Errorf("the list has %d groups", rows)
	}
	if strings.Contains(v.Shows("/console/", warning).HTML, "its leader did not report it") {
		t.Error("the listed groups have no lag")
	}
}
