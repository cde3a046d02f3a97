package broker_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/tier/bucket/buckettest"
	"github.com/streambus/streambus/broker/internal/tier/restore"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The first broker of a restored cluster serves reads, but acknowledges one copy only if the operator chooses that.
func TestRestoredClusterHonoursMinISR(t *testing.T) {
	t.Parallel()
	for name, resolve := range map[string]func(*testCluster){
		"another broker joins": func(c *testCluster) { c.start(1) },
		"the operator chooses a smaller cluster": func(c *testCluster) {
			unset := []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "remote.restore.brokers"}}
			_, err := c.brokers[0].admin().AlterBrokerConfigs(within(c.t, testTimeout), unset)
			must(c.t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store, ctx := new(buckettest.Memory), within(t, 2*testTimeout)
			c := newCluster(t, memDir, append(slices.Clone(eagerTiering), "remote.storage.url=/bucket",
				"remote.backup.interval.ms=20", "min.insync.replicas=2")...)
			c.bucket = store
			c.startAll()
			cl := c.client(manualPartitions)
			createWith(t, kadm.NewClient(cl), "t", 1)
			produceNumbered(t, cl, "t", 0, 0, 10)
			must(t, connect(t, c.brokers[0].addr).AwaitBackup(ctx, nil))
			cl.Close()
			for _, b := range c.brokers {
				b.stop()
			}
			c.dirs = []string{memDir(t), memDir(t), memDir(t)}
			_, err := restore.Run(ctx, restoreOptions(store, c.dirs[0]))
			must(t, err)
			c.start(0)

			wantNumbered(t, c.brokers[0].client(kgo.ConsumeTopics("t")), 0, 10)
			const factor = "remote.restore.replication.factor" // which a topic manager neither sees nor removes
			manager, topic := connect(t, c.brokers[0].addr), admin.Resource{Topic: "t"}
			_, err = manager.AlterSettings(ctx, topic, nil, []string{factor}, false)
			must(t, err)
			if got, err := manager.Settings(ctx, topic, false, factor); err != nil || got[0].Value != "3" || got[0].Source != "DEFAULT_CONFIG" {
				t.Errorf("the former replication factor: %v, %v", got, err)
			}
			once := c.brokers[0].client(kgo.DefaultProduceTopic("t"), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
			write := func() error { return once.ProduceSync(ctx, kgo.StringRecord("new")).FirstErr() }
			if err := write(); !errors.Is(err, kerr.NotEnoughReplicas) {
				t.Errorf("a write with one broker: %v", err)
			}
			o, err := connect(t, c.brokers[0].addr).Overview(ctx)
			if all := strings.Join(o.Remarks, "\n"); err != nil || !strings.Contains(all, "1 of 3 brokers are up, and 0 of 1 partitions") {
				t.Errorf("the overview says %q, %v", all, err)
			}
			resolve(c)
			testenv.Eventually(t, "a write is acknowledged", func() bool { return write() == nil })
		})
	}
}
