package mirror

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A standby takes over from a primary that is lost in the middle of a transaction, and after a registration that the
// mirror has missed.
func TestMirrorFailover(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"forced cutover", "setting"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			primary, standby := harness.Start(t, harness.MemDir(t), harness.AnyWeb), harness.Start(t, harness.MemDir(t), harness.AnyWeb)
			ctx, to := harness.Context(t), harness.Connect(t, standby.Endpoint)
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			primary.CreatePartitionedTopic("orders", 2)
			primary.Registry().Want("POST /subjects/a/versions", harness.AvroBody("A"), 0, `"id":1,`)
			record := func(value string) *kgo.Record { return &kgo.Record{Topic: "orders", Value: []byte(value)} }
			toFirst := kgo.RecordPartitioner(kgo.ManualPartitioner())
			must(primary.Client(toFirst).ProduceSync(ctx, record("old")).FirstErr())
			app := primary.Client(toFirst, kgo.TransactionalID("app"), kgo.TransactionTimeout(10*time.Minute))
			must(errors.Join(app.BeginTransaction(), app.ProduceSync(ctx, record("open")).FirstErr()))
			var offsets kadm.Offsets
			offsets.AddOffset("orders", 0, 1, -1)
			must(primary.Admin().CommitAllOffsets(ctx, "billing", offsets))
			must(to.Mirror(ctx, harness.Connect(t, primary.Endpoint), admin.MirrorOptions{Until: true}))
			primary.Registry().Want("POST /subjects/b/versions", harness.AvroBody("B"), 0, `"id":2,`)
			primary.Stop()

			if way == "setting" {
				must(errors.Join(standby.AlterTopic("orders", "mirror.enable=false"), standby.AlterTopic("_schemas", "mirror.enable=false"),
					to.AdoptSchemas(ctx)))
			} else {
				lost, err := admin.Connect(admin.Options{Brokers: []string{primary.Endpoint}, Timeout: 200 * time.Millisecond,
					Dial: func(context.Context) (net.Conn, error) { return nil, syscall.ECONNREFUSED }})
				must(err)
				defer lost.Close()
				if done, err := to.Cutover(ctx, lost, admin.MirrorOptions{}); len(done) > 0 || !strings.Contains(fmt.Sprint(err), "--force") {
					t.Fatalf("without Force: %v, %v", done, err)
				}
				var table string
				done, err := to.Cutover(ctx, lost, admin.MirrorOptions{Force: true, Report: func(c []admin.MirrorCheck) { table = fmt.Sprint(c) }})
				if err != nil || len(done) != 2 {
					t.Fatalf("cut over %v: %v", done, err)
				}
				for _, text := range []string{"records: current as of", "offsets: current as of", "transaction orders-0 ? 1..", "no offset for orders-1", "has adopted"} {
					if !strings.Contains(table, text) {
						t.Errorf("the table lacks %q: %s", text, table)
					}
				}
				state := standby.Client(kgo.ConsumeTopics("__streambus_mirror_state"))
				for found := false; !found; {
					fetches := state.PollFetches(ctx)
					must(fetches.Err())
					fetches.EachRecord(func(r *kgo.Record) { found = found || strings.Contains(string(r.Value), `"cutover_ends":[2,0]`) })
				}
			}
			must(standby.Client(toFirst).ProduceSync(ctx, record("new")).FirstErr())
			consumer := standby.Client(kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
			if got := harness.ReadValues(t, consumer, 2); !slices.Equal(got, []string{"old", "new"}) {
				t.Errorf("a consumer reads %q", got)
			}
			standby.Registry().Want("POST /subjects/c/versions", harness.AvroBody("C"), 0, `"id":1000002,`)
			standby.Registry().Want("POST /subjects/d/versions", harness.AvroBody("D"), 0, `"id":1000003,`)
		})
	}
}
