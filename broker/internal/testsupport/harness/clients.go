package harness

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
)

// Client returns a franz-go client that is closed with the test.
func (b *Broker) Client(opts ...kgo.Opt) *kgo.Client { return Client(b.T, b.Endpoint, opts...) }

// Client returns a franz-go client with short backoffs, which is closed with the test.
func Client(t *testing.T, addr string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	opts = append([]kgo.Opt{
		kgo.SeedBrokers(addr), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }), kgo.MetadataMinAge(20 * time.Millisecond),
		kgo.RequestTimeoutOverhead(Timeout), // the default is only 10 s
		kgo.WithContext(t.Context()),        // so that Close does not try to leave groups on a stopped broker
	}, opts...)
	c, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// QuickClient returns a franz-go client that retries without delay. The caller closes it.
func QuickClient(ctx context.Context, t testing.TB, addrs []string, opts ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(addrs...), kgo.WithContext(ctx), kgo.UnknownTopicRetries(-1),
		kgo.ProducerLinger(0), kgo.MetadataMinAge(10 * time.Millisecond), kgo.RequestTimeoutOverhead(Timeout),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond })}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Admin returns a kadm client that is closed with the test.
func (b *Broker) Admin() *kadm.Client { return kadm.NewClient(b.Client()) }

// Connect returns an admin client with a generous timeout, which is closed with the test.
func Connect(t *testing.T, addr string) *admin.Client {
	t.Helper()
	c, err := admin.Connect(admin.Options{Brokers: []string{addr}, Timeout: Timeout / 4})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// MaxProduceVersion pins the Produce version, because later versions need topic IDs, which raw requests lack.
func MaxProduceVersion(v int16) *kversion.Versions {
	vs := kversion.Stable()
	vs.SetMaxKeyVersion(0, v)
	return vs
}

// ThrottleCounter counts how often a franz-go client is throttled.
type ThrottleCounter struct{ N atomic.Int32 }

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (h *ThrottleCounter) OnBrokerThrottle(_ kgo.BrokerMetadata, d time.Duration, _ bool) {
	if d > 0 {
		h.N.Add(1)
	}
}
