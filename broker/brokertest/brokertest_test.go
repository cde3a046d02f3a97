package brokertest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/brokertest"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func client(t testing.TB, addrs []string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(addrs...), kgo.WithContext(t.Context()), kgo.DefaultProduceTopic("orders"), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(20 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
	}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

func produce(t testing.TB, cl *kgo.Client, values ...string) {
	t.Helper()
	for _, v := range values {
		if err := cl.ProduceSync(t.Context(), kgo.StringRecord(v)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// wantRecords consumes orders in a group, up to the last of want.
func wantRecords(t *testing.T, c *brokertest.Cluster, want ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cl := client(t, c.Addrs(), kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("readers"))
	var got []string
	for !slices.Contains(got, want[len(want)-1]) && ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, want) {
		t.Errorf("consumed %q, want %q", got, want)
	}
}

func TestKillLeader(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	c := brokertest.Start(t, brokertest.Brokers(3), brokertest.Topic("orders", 1))
	cl := client(t, c.Addrs())
	produce(t, cl, "before")
	killed := c.KillLeader("orders", 0)
	produce(t, cl, "after")
	if leader := c.Leader("orders", 0); leader == killed || killed.Running() {
		t.Errorf("broker %d was killed, and %d leads", killed.ID(), leader.ID())
	}
	killed.Restart()
	c.PowerOff()
	c.Restart()
	produce(t, cl, "restarted")
	wantRecords(t, c, "before", "after", "restarted")
}

// A kill keeps what was not flushed, and a power cut loses it.
func TestKillAndPowerOff(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		opts []brokertest.Option
		stop func(*brokertest.Broker)
		want []string
	}{
		"power off":            {[]brokertest.Option{brokertest.Topic("orders", 1)}, (*brokertest.Broker).PowerOff, []string{"a", "b"}},
		"power off, unflushed": {[]brokertest.Option{brokertest.Topic("orders", 1, "flush.messages=1000")}, (*brokertest.Broker).PowerOff, []string{"b"}},
		"power off, Kafka's default": {[]brokertest.Option{brokertest.Topic("orders", 1, "flush.messages=9223372036854775807")},
			(*brokertest.Broker).PowerOff, []string{"a", "b"}},
		"power off, Kafka's default for the broker": {[]brokertest.Option{brokertest.Topic("orders", 1),
			brokertest.Set("log.flush.interval.messages=9223372036854775807")}, (*brokertest.Broker).PowerOff, []string{"a", "b"}},
		"kill, unflushed": {[]brokertest.Option{brokertest.Topic("orders", 1, "flush.messages=1000")}, (*brokertest.Broker).Kill, []string{"a", "b"}},
		"kill, on disk":   {[]brokertest.Option{brokertest.Topic("orders", 1), brokertest.OnDisk()}, (*brokertest.Broker).Kill, []string{"a", "b"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := brokertest.Start(t, c.opts...)
			produce(t, client(t, cluster.Addrs()), "a")
			c.stop(cluster.Broker(1))
			cluster.Broker(1).Restart()
			if !strings.Contains(cluster.Logs(), `recovery="after a crash`) {
				t.Error("the broker did not recover from a crash")
			}
			produce(t, client(t, cluster.Addrs()), "b")
			wantRecords(t, cluster, c.want...)
		})
	}
}

func TestFullDisk(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Topic("orders", 1))
	cl := client(t, c.Addrs(), kgo.DisableIdempotentWrite(), kgo.RecordRetries(1))
	large := func() error {
		return cl.ProduceSync(t.Context(), kgo.StringRecord(strings.Repeat("x", 500_000))).FirstErr()
	}
	c.Broker(1).FillDisk()
	if err := large(); !errors.Is(err, kerr.KafkaStorageError) {
		t.Errorf("produce to a full disk: %v", err)
	}
	c.Broker(1).RepairDisk()
	testenv.Eventually(t, "the broker accepts records again", func() bool { return large() == nil })
}

func TestSlowDisk(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Topic("orders", 1))
	cl := client(t, c.Addrs())
	produce(t, cl, "a")
	c.Broker(1).SlowDisk(time.Hour)
	done := make(chan error, 1)
	cl.Produce(t.Context(), kgo.StringRecord("b"), func(_ *kgo.Record, err error) { done <- err })
	select {
	case err := <-done:
		t.Fatalf("the record was answered before its flush: %v", err)
	case <-time.After(50 * time.Millisecond):
	}
	c.Broker(1).RepairDisk()
	if err := <-done; err != nil {
		t.Error(err)
	}
	c.Broker(1).SlowDisk(time.Hour) // must not delay the cleanup
	cl.Produce(t.Context(), kgo.StringRecord("c"), nil)
}

func TestUsersAndTLS(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.TLS(), brokertest.Topic("orders", 1),
		brokertest.User("alice", "secret"), brokertest.RestrictedUser("bob", "secret"))
	for _, login := range []struct {
		user, password string
		want           error
	}{{"alice", "secret", nil}, {"alice", "wrong", kerr.SaslAuthenticationFailed}, {"bob", "secret", kerr.TopicAuthorizationFailed}} {
		cl := client(t, c.Addrs(), kgo.DialTLSConfig(c.TLSConfig()),
			kgo.SASL(scram.Auth{User: login.user, Pass: login.password}.AsSha256Mechanism()))
		if _, err := kadm.NewClient(cl).ListTopics(t.Context(), "orders"); !errors.Is(err, login.want) {
			t.Errorf("%s with password %s: %v, want %v", login.user, login.password, err, login.want)
		}
	}
}

// Code written for production asks for three replicas, two of them in sync.
func TestProductionTopicOnOneBroker(t *testing.T) {
	t.Parallel()
	c := brokertest.Start(t, brokertest.Set("default.replication.factor=3"))
	cl := client(t, c.Addrs())
	if r, err := kadm.NewClient(cl).CreateTopic(t.Context(), 1, 3, map[string]*string{"min.insync.replicas": new("2")}, "orders"); err != nil ||
		r.ReplicationFactor != 1 {
		t.Fatal(r, err)
	}
	produce(t, cl, "a")
	if !strings.Contains(c.Logs(), "fewer replicas than requested") {
		t.Error("the lower replication factor was not logged")
	}
}

// fatalRecorder is a test whose Fatal ends a function instead of failing.
type fatalRecorder struct{ testing.TB }

func (fatalRecorder) Fatal(args ...any)                 { panic(fmt.Sprint(args...)) }
func (fatalRecorder) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

func TestMistakesAreExplained(t *testing.T) {
	t.Parallel()
	for want, mistake := range map[string]func(testing.TB){
		"num.partitions":           func(t testing.TB) { brokertest.Start(t, brokertest.Brokers(3), brokertest.Set("num.partition=3")) },
		"must be key=value":        func(t testing.TB) { brokertest.Start(t, brokertest.Topic("orders", 1, "compact")) },
		"orders-0 does not exist":  func(t testing.TB) { brokertest.Start(t).KillLeader("orders", 0) },
		"the IDs are 1 to 1":       func(t testing.TB) { brokertest.Start(t).Broker(0) },
		"remove the option OnDisk": func(t testing.TB) { brokertest.Start(t, brokertest.OnDisk()).PowerOff() },
	} {
		t.Run(want, func(t *testing.T) {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("the test failed with: %s", got)
				}
			}()
			mistake(fatalRecorder{t})
		})
	}
}
