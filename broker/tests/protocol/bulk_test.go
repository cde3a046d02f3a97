package protocol

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// bulkBroker is a broker that enforces ACLs, and a client that is not a super user.
type bulkBroker struct {
	*kadm.Client
	metrics string
}

var bulkModes = []string{"standalone", "cluster"}

func startBulk(tb testing.TB, mode string) (b bulkBroker, stop func()) {
	m := child.NewCluster(freeport.Find(tb, 2))[0]
	set := []string{
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true",
		"listeners=PLAINTEXT://" + m.Client, "http.listeners=http://127.0.0.1:0",
	}
	if mode == "cluster" {
		set = append(set, m.Settings()...)
	}
	c, err := config.Load(config.Sources{DataDir: testenv.MemDir(tb), Set: slices.Concat(harness.SmallDisk, set)})
	if err != nil {
		tb.Fatal(err)
	}
	server, err := broker.New(tb.Context(), broker.Options{Config: c, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		tb.Fatal(err)
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(server.Addr().String()), kgo.RequestTimeoutOverhead(harness.Timeout))
	if err != nil {
		tb.Fatal(err)
	}
	return bulkBroker{kadm.NewClient(cl), fmt.Sprintf("http://%v/metrics/kafka", server.HTTPAddr())}, func() {
		cl.Close()
		if err := server.Close(); err != nil {
			tb.Error(err)
		}
	}
}

// bulkSteps run in this order, each on n items.
var bulkSteps = []struct {
	name string
	run  func(ctx context.Context, b bulkBroker, n int) error
}{
	{"create-topics", func(ctx context.Context, b bulkBroker, n int) error {
		return inRequests(n, 20, func(names []string) error {
			r, err := b.CreateTopics(ctx, 1, 1, nil, names...)
			return cmp.Or(err, r.Error())
		})
	}},
	{"scrape", func(_ context.Context, b bulkBroker, _ int) error {
		resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true}}).Get(b.metrics)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("status %s", resp.Status)
		}
		_, err = io.Copy(io.Discard, resp.Body)
		return err
	}},
	{"create-acls", func(ctx context.Context, b bulkBroker, n int) error {
		return inRequests(n, 1, func(names []string) error {
			r, err := b.CreateACLs(ctx, bulkACL(names))
			if err != nil {
				return err
			}
			return r[0].Err
		})
	}},
	{"delete-acls", func(ctx context.Context, b bulkBroker, n int) error {
		return inRequests(n, 1, func(names []string) error {
			r, err := b.DeleteACLs(ctx, bulkACL(names))
			if err == nil && len(r[0].Deleted) != 1 {
				return fmt.Errorf("deleted %+v", r)
			}
			return err
		})
	}},
	{"delete-topics", func(ctx context.Context, b bulkBroker, n int) error {
		return inRequests(n, 20, func(names []string) error {
			r, err := b.DeleteTopics(ctx, names...)
			return cmp.Or(err, r.Error())
		})
	}},
}

func bulkACL(topics []string) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:app").AllowHosts("*").Topics(topics...).Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
}

// inRequests calls send with n names, size at a time.
func inRequests(n, size int, send func(names []string) error) error {
	for first := 0; first < n; first += size {
		var names []string
		for i := first; i < min(first+size, n); i++ {
			names = append(names, fmt.Sprint("app.topic-", i))
		}
		if err := send(names); err != nil {
			return err
		}
	}
	return nil
}

// bulkCost is what a step costs per item.
type bulkCost struct {
	bytes   float64
	elapsed time.Duration
}

func runBulk(tb testing.TB, mode string, n int) (costs []bulkCost) {
	b, stop := startBulk(tb, mode)
	defer stop()
	for _, step := range bulkSteps {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		began := time.Now()
		if err := step.run(tb.Context(), b, n); err != nil {
			tb.Fatalf("%s: %v", step.name, err)
		}
		runtime.ReadMemStats(&after)
		costs = append(costs, bulkCost{float64(after.TotalAlloc-before.TotalAlloc) / float64(n), time.Since(began) / time.Duration(n)})
	}
	return costs
}

// The bytes allocated per topic or ACL hardly depend on how many there are. One copy of all of them
// per change would break the limit. The test is not parallel, because it counts the allocations of the whole process.
func TestBulkChangesScale(t *testing.T) {
	testenv.Slow(t)
	if testenv.Race {
		t.Skip("the race detector makes allocations of its own")
	}
	const limit = 2.5 // an update copies a path of a trie, which is up to twice as large at 1,000 keys as at 100
	for _, mode := range bulkModes {
		few, many := runBulk(t, mode, 100), runBulk(t, mode, 1000)
		for i, step := range bulkSteps {
			t.Logf("%s %s: %.0f bytes per item of 100, %.0f of 1,000", mode, step.name, few[i].bytes, many[i].bytes)
			if many[i].bytes > limit*few[i].bytes {
				t.Errorf("%s %s allocates %.1f times as much per item", mode, step.name, many[i].bytes/few[i].bytes)
			}
		}
	}
}

// BenchmarkBulk reports the time per topic or ACL for each step.
func BenchmarkBulk(b *testing.B) {
	testenv.Heavy(b)
	for _, mode := range bulkModes {
		for _, n := range []int{300, 3000} {
			b.Run(fmt.Sprintf("mode=%s/n=%d", mode, n), func(b *testing.B) {
				for b.Loop() {
					for i, cost := range runBulk(b, mode, n) {
						b.ReportMetric(float64(cost.elapsed.Microseconds()), bulkSteps[i].name+"-µs")
					}
				}
			})
		}
	}
}
