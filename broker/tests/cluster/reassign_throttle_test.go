package cluster

import (
	"bytes"
	"context"
	"maps"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	throttledReplicas = "follower.replication.throttled.replicas"
	followerRate      = "follower.replication.throttled.rate"
)

var broker2 = admin.Resource{Broker: "2"}

// throttleFixture is a cluster with topic t, whose two partitions are on broker 1 and too large to move at a few bytes
// per second.
type throttleFixture struct {
	*testing.T
	a *admin.Client
}

func newThrottleFixture(t *testing.T) throttleFixture {
	c := harness.StartCluster(t)
	f, ctx := throttleFixture{t, harness.Connect(t, c.Brokers[0].Endpoint)}, harness.Context(t)
	if _, err := f.a.CreateTopics(ctx, admin.NewTopic{Partitions: 2, Replication: 1}, "t"); err != nil {
		t.Fatal(err)
	}
	if _, err := f.a.Reassign(ctx, admin.ReassignOptions{}, "t", nil, []int32{1}); err != nil {
		t.Fatal(err)
	}
	cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range int32(8) {
		if err := cl.ProduceSync(ctx,
			&kgo.Record{Topic: "t", Partition: i % 2, Value: bytes.Repeat([]byte("x"), 900_000)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

func (f throttleFixture) set(of admin.Resource, key, value string) {
	f.Helper()
	if _, err := f.a.AlterSettings(f.Context(), of, map[string]string{key: value}, nil, false); err != nil {
		f.Fatal(err)
	}
}

// throttles returns every throttle setting of the cluster, broker 2 and the topic.
func (f throttleFixture) throttles() map[string]string {
	f.Helper()
	out := map[string]string{}
	for _, of := range []admin.Resource{{}, broker2, {Topic: "t"}} {
		all, err := f.a.Settings(f.Context(), of, false)
		if err != nil {
			f.Fatal(err)
		}
		for _, s := range all {
			if strings.Contains(s.Key, "throttled") {
				out[s.Source+" "+s.Key] = s.Value
			}
		}
	}
	return out
}

func (f throttleFixture) await(rate, replicas string) {
	f.Helper()
	testenv.Eventually(f.T, "rate "+rate+" applies to "+replicas, func() bool {
		now := f.throttles()
		return now["DYNAMIC_BROKER_CONFIG "+followerRate] == rate && now["DYNAMIC_TOPIC_CONFIG "+throttledReplicas] == replicas
	})
}

// start runs a throttled reassignment of one partition to broker 2. end interrupts it, or waits until it notices that
// another has replaced it.
func (f throttleFixture) start(partition int32, rate int64) (end func(interrupt bool)) {
	ctx, cancel := context.WithCancel(harness.Context(f.T))
	started, result := make(chan struct{}, 1), make(chan error, 1)
	go func() {
		_, err := f.a.Reassign(ctx, admin.ReassignOptions{Throttle: rate, Progress: func(int, int) {
			select {
			case started <- struct{}{}:
			default:
			}
		}}, "t", []int32{partition}, []int32{2})
		result <- err
	}()
	select {
	case <-started:
	case err := <-result:
		f.Fatalf("the reassignment was not throttled: %v", err)
	}
	return func(interrupt bool) {
		f.Helper()
		defer cancel()
		if interrupt {
			cancel()
		}
		if err := <-result; err == nil || !strings.Contains(err.Error(), map[bool]string{true: "interrupted", false: "replaced"}[interrupt]) {
			f.Fatal(err)
		}
	}
}

// Whichever of two concurrent commands ends first, and however it ends, the other stays throttled and the operator's
// settings are restored.
func TestThrottleIsRestored(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(f throttleFixture, first, second func(interrupt bool)){
		"first is interrupted first": func(f throttleFixture, first, second func(bool)) {
			first(true)
			f.await("10", "0:3,1:2")
			second(true)
		},
		"second is interrupted first": func(f throttleFixture, first, second func(bool)) {
			second(true)
			f.await("10", "0:3,0:2")
			first(true)
		},
		"both finish together": func(f throttleFixture, first, second func(bool)) {
			if _, err := f.a.Reassign(f.Context(), admin.ReassignOptions{NoWait: true}, "t", nil, []int32{1}); err != nil {
				f.Fatal(err)
			}
			first(false)
			second(false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newThrottleFixture(t)
			// The operator's rates are low too: one applies for a moment between the two commands, and must not finish the copy.
			f.set(admin.Resource{}, followerRate, "77")
			f.set(broker2, followerRate, "66")
			f.set(admin.Resource{Topic: "t"}, throttledReplicas, "0:3")
			before := f.throttles()

			first := f.start(0, 20)
			f.await("20", "0:3,0:2")
			if o, err := f.a.Overview(f.Context()); err != nil || strings.Contains(strings.Join(o.Remarks, ""), "ISR") ||
				o.Brokers[1].Behind > 0 || o.Moving != 1 {
				t.Errorf("a replica being added counts as missing: %+v, %v", o, err)
			}
			second := f.start(1, 10)
			f.await("10", "0:3,0:2,1:2")
			end(f, first, second)
			if after := f.throttles(); !maps.Equal(after, before) {
				t.Errorf("afterwards %v, want %v", after, before)
			}
		})
	}
}

// Rerunning a command removes the throttle that a killed one left behind.
func TestThrottleOfKilledCommand(t *testing.T) {
	t.Parallel()
	f := newThrottleFixture(t)
	if _, err := f.a.Reassign(f.Context(), admin.ReassignOptions{Throttle: 10, NoWait: true}, "t", []int32{0}, []int32{2}); err != nil {
		t.Fatal(err)
	}
	again := f.start(0, 10)
	if _, err := f.a.Reassign(f.Context(), admin.ReassignOptions{NoWait: true}, "t", nil, []int32{1}); err != nil {
		t.Fatal(err)
	}
	again(false)
	if left := f.throttles(); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}
