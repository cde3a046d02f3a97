package cluster

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// All brokers stop, and the last to stop stays down. With the dynamic min.insync.replicas=2, the other two have every
// acknowledged record and may lead. A controller that used the static value, 1, would elect no leader.
func TestDynamicSettingsApplyToFirstElection(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, "min.insync.replicas=1")
	cl := c.Client(kgo.DefaultProduceTopic("orders"))
	adm, ctx := kadm.NewClient(cl), harness.Context(t)
	two := "2"
	if r, err := adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "min.insync.replicas", Value: &two}}); err != nil || r[0].Err != nil {
		t.Fatal(r, err)
	}
	harness.CreateReplicated(t, adm, 1, "orders")
	if err := cl.ProduceSync(ctx, kgo.StringRecord("before")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	stopped := c.Brokers[2].Address("BROKERS").String()
	for _, b := range c.Brokers {
		b.Stop()
	}
	silent, err := net.Listen("tcp", stopped) // like a power failure, without controlled shutdown
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	var wg sync.WaitGroup
	for i := range 2 {
		wg.Go(func() { c.Start(i) })
	}
	wg.Wait()
	if err := cl.ProduceSync(ctx, kgo.StringRecord("after")).FirstErr(); err != nil {
		t.Error("two of three brokers are back, and produce fails: ", err)
	}
}

// TestAlterOtherBrokerSettings appends to a list from the configuration file of a broker that is not the controller,
// and alters that broker's settings while it is down.
func TestAlterOtherBrokerSettings(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	m, err := kadm.NewClient(c.Client()).Metadata(harness.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	const key = "max.connections.per.ip.overrides"
	i := int(m.Controller) % 3 // not the controller
	c.Settings[i] = append(c.Settings[i], key+"=127.0.0.2:20, 127.0.0.5:50")
	c.Brokers[i].Stop()
	c.Start(i)
	id, more := fmt.Sprint(i+1), "127.0.0.3:30"
	adm := kadm.NewClient(c.Client())
	testenv.Eventually(t, "accepted by the restarted broker", func() bool {
		r, err := adm.AlterBrokerConfigs(harness.Context(t),
			[]kadm.AlterConfig{{Op: kadm.AppendConfig, Name: key, Value: &more}}, int32(i+1))
		return err == nil && r[0].Err == nil
	})
	has := func(want string) func() bool {
		return func() bool {
			s, err := harness.Connect(t, c.Brokers[i].Endpoint).Settings(harness.Context(t), admin.Resource{Broker: id}, false, key)
			return err == nil && len(s) == 1 && s[0].Value == want
		}
	}
	testenv.Eventually(t, "appended to its own list", has("127.0.0.2:20,127.0.0.5:50,127.0.0.3:30"))
	c.Brokers[i].Stop()
	other := harness.Connect(t, c.Brokers[(i+1)%3].Endpoint)
	if _, err := other.AlterSettings(harness.Context(t), admin.Resource{Broker: id},
		map[string]string{key: "127.0.0.4:40"}, nil, false); err != nil {
		t.Errorf("alter the settings of a broker that is down: %v", err)
	}
	r, err := kadm.NewClient(harness.Client(t, c.Brokers[(i+1)%3].Endpoint)).AlterBrokerConfigs(harness.Context(t),
		[]kadm.AlterConfig{{Op: kadm.AppendConfig, Name: key, Value: &more}})
	if err != nil || r[0].Err != nil {
		t.Error("append to a cluster-wide setting: ", r, err)
	}
	c.Start(i)
	testenv.Eventually(t, "changed while it was down", has("127.0.0.4:40"))
}

// Concurrent changes to one topic's settings all take effect.
func TestConcurrentTopicSettingChanges(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	adm, ctx := kadm.NewClient(c.Client()), harness.Context(t)
	harness.CreateReplicated(t, adm, 1, "orders")
	const writers, changes = 6, 5
	var wg sync.WaitGroup
	for w := range writers {
		adm := kadm.NewClient(c.Client()) // the requests of one connection would run in turn
		wg.Go(func() {
			for i := range changes {
				change := kadm.AlterConfig{Op: kadm.AppendConfig, Name: throttledReplicas, Value: new(fmt.Sprintf("%d:%d", w, i))}
				if r, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{change}, "orders"); err != nil || r[0].Err != nil {
					t.Error(r, err)
				}
			}
		})
	}
	wg.Wait()
	all, err := harness.Connect(t, c.Brokers[0].Endpoint).Settings(ctx, admin.Resource{Topic: "orders"}, false)
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(all, func(s admin.Setting) bool { return s.Key == throttledReplicas })
	if i < 0 || strings.Count(all[i].Value, ":") != writers*changes {
		t.Errorf("after %d appends to %s, the settings are %v", writers*changes, throttledReplicas, all)
	}
}

// Unless the operator or the client chooses otherwise, a topic survives the loss of a disk wherever the cluster has a second broker.
func TestDefaultReplicationFactor(t *testing.T) {
	t.Parallel()
	const setting = "default.replication.factor"
	c := harness.StartCluster(t, setting+"="+config.Find(setting).Default) // in place of the harness's value
	c.Add(harness.MemDir(t))
	ctx, a := harness.Context(t), harness.Connect(t, c.Brokers[0].Endpoint)
	replicasOn(t, a, 4)
	expect := func(topic string, factor int) {
		t.Helper()
		if _, err := a.CreateTopics(ctx, admin.NewTopic{Partitions: 1, Replication: -1}, topic); err != nil {
			t.Fatal(err)
		}
		if all, err := a.Partitions(ctx, topic); err != nil || len(all[0].Replicas) != factor {
			t.Errorf("%s has the partitions %+v, %v; want %d replicas", topic, all, err, factor)
		}
	}
	set := func(broker, name, value string) {
		t.Helper()
		if _, err := a.AlterSettings(ctx, admin.Resource{Broker: broker}, map[string]string{name: value}, nil, false); err != nil {
			t.Fatal(err)
		}
	}

	expect("four-brokers", 3)
	set("3", "cordoned.log.dirs", "*")
	set("4", "cordoned.log.dirs", "*")
	expect("two-usable-brokers", 2)
	set("", setting, "1")
	expect("chosen", 1)
}

// Applications often start together with a new cluster, and create their topics at the first broker that answers.
func TestFirstTopicOfANewClusterHasThreeReplicas(t *testing.T) {
	t.Parallel()
	const setting = "default.replication.factor"
	c := harness.NewCluster(t, harness.MemDir, setting+"="+config.Find(setting).Default)
	var joining atomic.Bool
	joining.Store(true)
	c.Disks[2] = disk.Inject(harness.DiskOf(c.Dirs[2]), func(op disk.Op, _ string) error {
		if op == "sync" && joining.Load() {
			time.Sleep(20 * time.Millisecond) // The third broker registers last.
		}
		return nil
	})
	var others sync.WaitGroup
	others.Go(func() { c.Start(1, 2) })
	defer others.Wait()
	c.Start(0)
	joining.Store(false)
	r, err := c.Brokers[0].Admin().CreateTopic(harness.Context(t), 1, -1, nil, "orders")
	if err != nil || r.ReplicationFactor != 3 {
		t.Errorf("the topic has %d replicas; %v", r.ReplicationFactor, err)
	}
}

// Unless the operator or the topic chooses otherwise, a topic with three replicas acknowledges no record that is on one disk only.
func TestDefaultMinISR(t *testing.T) {
	t.Parallel()
	const setting = "min.insync.replicas"
	c := harness.NewCluster(t, harness.MemDir)
	for i := range c.Settings {
		c.Settings[i] = slices.DeleteFunc(c.Settings[i], func(s string) bool { return strings.HasPrefix(s, setting+"=") })
	}
	c.StartAll().Add(harness.MemDir(t)) // It has the harness's value, but never leads.
	cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
	ctx, adm := harness.Context(t), kadm.NewClient(cl)
	replicasOn(t, harness.Connect(t, c.Brokers[0].Endpoint), 4)
	for factor, want := range map[int16]string{2: "1", 3: "2"} {
		r, err := adm.CreateTopic(ctx, 1, factor, nil, fmt.Sprint("factor-", factor))
		if got := r.Configs[setting]; err != nil || got.MaybeValue() != want {
			t.Fatalf("a new topic with %d replicas has %s=%s, want %s; %v", factor, setting, got.MaybeValue(), want, err)
		}
	}

	// The second partition loses one of its two replicas. The first decides the topic's replication factor.
	req, topic := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "orders", -1, -1
	topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}, {Partition: 1, Replicas: []int32{1, 4}}}
	req.Topics = append(req.Topics, topic)
	if resp, err := req.RequestWith(ctx, cl); err != nil || resp.Topics[0].ErrorCode != 0 {
		t.Fatal(resp, err)
	}
	c.Brokers[3].Stop()
	await := func(what string, want error) {
		t.Helper()
		testenv.Eventually(t, what, func() bool {
			return errors.Is(cl.ProduceSync(ctx, &kgo.Record{Topic: "orders", Partition: 1}).FirstErr(), want)
		})
	}
	await("a topic with two replicas accepts writes with one", nil)
	harness.Reassign(t, adm, "orders", 1, 2, 3)
	await("a topic with three replicas refuses them", kerr.NotEnoughReplicas)
	harness.Reassign(t, adm, "orders", 1, 2)
	await("the topic accepts them again", nil)
}
