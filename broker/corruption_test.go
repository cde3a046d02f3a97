package broker_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A corrupt replica is re-replicated from another broker, and consumers notice nothing.
func TestCorruptReplicaIsRepaired(t *testing.T) {
	t.Parallel()
	for name, place := range map[string]struct{ segment, at int }{"a sealed segment": {0, 50_000}, "data that startup reads": {100, 9}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, "leader.imbalance.check.interval.seconds=1")
			ctx := within(t, 2*testTimeout)
			cl := c.client(kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchMaxBytes(10_000),
				kgo.ProducerBatchCompression(kgo.NoCompression()))
			adm := kadm.NewClient(cl)
			segment := "100000"
			if _, err := adm.CreateTopic(ctx, 1, 3, map[string]*string{"segment.bytes": &segment}, "orders"); err != nil {
				t.Fatal(err)
			}
			var records []*kgo.Record
			for n := range 300 {
				records = append(records, kgo.StringRecord(fmt.Sprintf("%04d%s", n, strings.Repeat("x", 1000))))
			}
			if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
				t.Fatal(err)
			}
			at := func() kadm.PartitionDetail {
				m, err := adm.Metadata(ctx, "orders")
				if err != nil {
					t.Fatal(err)
				}
				return m.Topics["orders"].Partitions[0]
			}
			i := int(at().Leader) - 1
			c.brokers[i].stop()
			files := logFiles(t, c.dirs[i], "orders-0", ".log")
			if len(files) < 3 {
				t.Fatal(files)
			}
			flip(t, diskOf(c.dirs[i]), files[min(place.segment, len(files)-1)], place.at)
			c.start(i)
			leads := func() bool { p := at(); return int(p.Leader) == i+1 && len(p.ISR) == 3 }
			read := func() {
				t.Helper()
				reader := c.client(kgo.ConsumeTopics("orders"))
				defer reader.Close()
				for n := 0; n < len(records); {
					reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
						if string(r.Value) != string(records[n].Value) {
							t.Fatalf("record %d is %.20s…", n, r.Value)
						}
						n++
					})
					if ctx.Err() != nil {
						t.Fatalf("%d records are read", n)
					}
				}
			}
			testenv.Eventually(t, "the broker leads again", leads)
			reReplicated := func() bool { return strings.Contains(c.brokers[i].logs.String(), "replica is corrupt; re-replicating") }
			for !reReplicated() && ctx.Err() == nil { // the client may try the previous leader first
				read()
			}
			testenv.Eventually(t, "the broker leads again", leads)
			found := strings.Count(c.brokers[i].logs.String(), "level=ERROR")
			read()
			if again := strings.Count(c.brokers[i].logs.String(), "level=ERROR"); again != found {
				t.Error("records are still corrupt")
			}
		})
	}
}
