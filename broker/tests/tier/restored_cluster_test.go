package tier

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/recovery/restore"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The old brokers' retention outlasts tools that reset the cluster-wide settings, until the operator unsets it.
func TestRestoredSettingsSurviveReset(t *testing.T) {
	t.Parallel()
	const key = "log.retention.ms"
	store, ctx := harness.FaultyDir(t), harness.Context(t)
	old := harness.StartTiered(t, harness.MemDir(t), store, append(slices.Clone(eagerBackups), key+"=-1", "offsets.retention.minutes=99999")...)
	harness.Must(t, harness.Connect(t, old.Endpoint).AwaitBackup(ctx, nil))
	old.Stop()
	b, _ := restored(t, store, func(*restore.Options) {}, key+"=3600000")
	harness.CreateTopic(t, b.Adm, "t", 1)
	operator := harness.Connect(t, b.Endpoint)
	want := func(when, value, source string) {
		t.Helper()
		got, err := operator.Settings(ctx, admin.Resource{Topic: "t"}, false, "retention.ms")
		if err != nil || got[0].Value != value || got[0].Source != source {
			t.Errorf("%s: %v, %v", when, got, err)
		}
	}
	if listed, err := operator.Settings(ctx, admin.Resource{}, true); err != nil || len(listed) > 0 {
		t.Errorf("a tool would find %v, %v", listed, err)
	}
	replace := func(settings ...kadm.AlterConfig) {
		t.Helper()
		results, err := b.Adm.AlterBrokerConfigsState(ctx, settings)
		harness.Must(t, errors.Join(err, results[0].Err))
	}
	replace(kadm.AlterConfig{Name: "offsets.retention.minutes", Value: new("99999")})
	want("after AlterConfigs", "-1", "STATIC_BROKER_CONFIG")
	if listed, err := operator.Settings(ctx, admin.Resource{}, true); err != nil || len(listed) != 1 {
		t.Errorf("a tool that has declared one setting finds %v, %v", listed, err)
	}
	results, err := b.Adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: key}})
	harness.Must(t, errors.Join(err, results[0].Err))
	want("after IncrementalAlterConfigs", "-1", "STATIC_BROKER_CONFIG")
	_, err = operator.AlterSettings(ctx, admin.Resource{}, nil, []string{key}, false)
	harness.Must(t, err)
	want("after config unset", "3600000", "STATIC_BROKER_CONFIG")
}

// The first broker of a restored cluster serves reads, but acknowledges one copy only if the operator chooses that.
func TestRestoredClusterHonoursMinISR(t *testing.T) {
	t.Parallel()
	for name, resolve := range map[string]func(*harness.Cluster){
		"another broker joins": func(c *harness.Cluster) { c.Start(1) },
		"the operator chooses a smaller cluster": func(c *harness.Cluster) {
			unset := []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "remote.restore.brokers"}}
			_, err := c.Brokers[0].Admin().AlterBrokerConfigs(harness.Context(c.T), unset)
			harness.Must(c.T, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store, ctx := new(buckettest.Memory), harness.Within(t, 2*harness.Timeout)
			c := harness.NewCluster(t, harness.MemDir, append(slices.Clone(harness.EagerTiering), "remote.storage.url=/bucket",
				"remote.backup.interval.ms=20", "min.insync.replicas=2")...)
			c.Bucket = store
			c.StartAll()
			cl := c.Client(harness.ManualPartitions)
			harness.CreateTopic(t, kadm.NewClient(cl), "t", 1)
			harness.ProduceNumbered(t, cl, "t", 0, 0, 10)
			operator := harness.Connect(t, c.Brokers[0].Endpoint)
			_, err := operator.Demote(ctx, 1)
			harness.Must(t, err)
			harness.Must(t, operator.AwaitBackup(ctx, nil))
			cl.Close()
			for _, b := range c.Brokers {
				b.Stop()
			}
			c.Dirs = []string{harness.MemDir(t), harness.MemDir(t), harness.MemDir(t)}
			_, err = restore.Run(ctx, restoreOptions(store, c.Dirs[0]))
			harness.Must(t, err)
			c.Start(0)

			harness.WantNumbered(t, c.Brokers[0].Client(kgo.ConsumeTopics("t")), 0, 10)
			const factor = "remote.restore.replication.factor" // which a topic manager neither sees nor removes
			manager, topic := harness.Connect(t, c.Brokers[0].Endpoint), admin.Resource{Topic: "t"}
			_, err = manager.AlterSettings(ctx, topic, nil, []string{factor}, false)
			harness.Must(t, err)
			if got, err := manager.Settings(ctx, topic, false, factor); err != nil || got[0].Value != "3" || got[0].Source != "DEFAULT_CONFIG" {
				t.Errorf("the former replication factor: %v, %v", got, err)
			}
			if got, err := manager.Settings(ctx, admin.Resource{Broker: "1"}, false, "broker.demotion"); err != nil || got[0].Value != "none" {
				t.Errorf("the old machine's demotion: %v, %v", got, err)
			}
			_, err = c.Brokers[0].Admin().AlterBrokerConfigsState(ctx, nil) // nor does one that resets the cluster-wide settings
			harness.Must(t, err)
			once := c.Brokers[0].Client(kgo.DefaultProduceTopic("t"), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
			write := func() error { return once.ProduceSync(ctx, kgo.StringRecord("new")).FirstErr() }
			if err := write(); !errors.Is(err, kerr.NotEnoughReplicas) {
				t.Errorf("a write with one broker: %v", err)
			}
			o, err := harness.Connect(t, c.Brokers[0].Endpoint).Overview(ctx)
			if all := strings.Join(o.Remarks, "\n"); err != nil || !strings.Contains(all, "1 of 3 brokers are up, and 0 of 1 partitions") {
				t.Errorf("the overview says %q, %v", all, err)
			}
			resolve(c)
			testenv.Eventually(t, "a write is acknowledged", func() bool { return write() == nil })
		})
	}
}
