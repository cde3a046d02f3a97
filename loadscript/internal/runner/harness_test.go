package runner

import (
	"cmp"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// bubble runs a test in virtual time, which advances only when all goroutines are blocked. The test takes no longer
// than its work, and a busy machine cannot change the result.
//
// Three kinds of test need real time and use loopback instead: closed models, which never block; faults on links, whose
// proxies use TCP; and classic rebalances under load, during which franz-go waits for a mutex and so stops the clock.
func bubble(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	name := t.Name()
	defer time.AfterFunc(10*time.Minute, func() { // by the real clock
		debug.SetTraceback("all")
		panic(name + ": the virtual clock has stopped: a goroutine retries without backoff or waits for a mutex")
	}).Stop()
	synctest.Test(t, test)
}

// fakeBroker is a broker in this process.
type fakeBroker struct {
	*kfake.Cluster
	dial kclient.Dial // nil on the loopback
}

// fake starts a broker on an in-memory network. The test must run in a bubble.
func fake(t *testing.T, opts ...kfake.Opt) fakeBroker {
	t.Helper()
	network := &mock.Network{}
	b := startFake(t, append(opts, kfake.Ports(9092), kfake.ListenFn(network.Listen))...)
	b.dial = network.DialContext
	return b
}

// loopback starts a broker on a TCP port, for a test in real time.
func loopback(t *testing.T, opts ...kfake.Opt) fakeBroker {
	t.Helper()
	testenv.RealTime(t)
	return startFake(t, opts...)
}

func startFake(t *testing.T, opts ...kfake.Opt) fakeBroker {
	t.Helper()
	c, err := kfake.NewCluster(append([]kfake.Opt{
		kfake.NumBrokers(1),
		kfake.BrokerConfigs(map[string]string{"group.initial.rebalance.delay.ms": "10", "group.consumer.heartbeat.interval.ms": "100"}),
	}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return fakeBroker{Cluster: c}
}

// client connects to the broker until the test ends.
func (b fakeBroker) client(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	if b.dial != nil {
		opts = append(opts, kgo.Dialer(b.dial))
	}
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(b.ListenAddrs()...))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// options points a run at the broker.
func options(b fakeBroker, o Options) Options {
	o.Brokers, o.Dial, o.Virtual = b.ListenAddrs(), b.dial, b.dial != nil
	return lenient(o)
}

// lenient turns off the checks of the generator's own speed, which have their own tests.
func lenient(o Options) Options {
	o.LagFloor, o.CPUFraction, o.LateLimit = time.Hour, 100, time.Minute
	o.Prepare, o.Grace = cmp.Or(o.Prepare, 3*time.Minute), cmp.Or(o.Grace, time.Minute)
	return o
}

func run(t *testing.T, b fakeBroker, p *plan.Plan) *report.Results {
	t.Helper()
	return Run(t.Context(), p, options(b, Options{Note: t.Logf}))
}

// virtual runs a test in a bubble with a mock broker.
func virtual(t *testing.T, o mock.Options, test func(t *testing.T, b *mock.Broker, opts Options)) {
	t.Helper()
	bubble(t, func(t *testing.T) {
		o.Network = &mock.Network{}
		b, err := mock.Start(o)
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		test(t, b, options(fakeBroker{b.Cluster, o.Network.DialContext}, Options{Note: t.Logf}))
		if err := b.Err(); err != nil || o.Bug != mock.NoBug && b.Injected() == 0 {
			t.Errorf("the broker injected its fault %d times: %v", b.Injected(), err)
		}
	})
}

// runMocked runs a plan in a bubble against a mock broker.
func runMocked(t *testing.T, o mock.Options, p *plan.Plan) (res *report.Results) {
	t.Helper()
	virtual(t, o, func(t *testing.T, _ *mock.Broker, opts Options) { res = Run(t.Context(), p, opts) })
	return res
}

// runVirtual runs a plan in a bubble against a correct broker.
func runVirtual(t *testing.T, p *plan.Plan) *report.Results {
	t.Helper()
	return runMocked(t, mock.Options{}, p)
}

// newProtocol makes the groups use the consumer protocol (KIP-848), whose rebalances work in a bubble.
func newProtocol(sc *plan.Scenario) {
	for i := range sc.Consume {
		sc.Consume[i].Protocol = "consumer"
	}
}
