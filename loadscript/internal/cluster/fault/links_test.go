package fault

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/proxy"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// bench holds an in-process cluster, a client behind a front, and an engine for the links.
type bench struct {
	engine Engine
	client *kgo.Client // behind the front
	net    *proxy.Net
	value  []byte // of each record

	mu     sync.Mutex
	events []report.Event // guarded by mu; finished events
	began  chan string
}

func newBench(t *testing.T) *bench {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(3), kfake.SeedTopics(3, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	b := &bench{net: proxy.NewNet(nil), value: make([]byte, 5000), began: make(chan string, 10)}
	t.Cleanup(b.net.Close)
	front, err := b.net.Front("produce:orders", cluster.ListenAddrs())
	if err != nil {
		t.Fatal(err)
	}
	direct := newClient(t, cluster.ListenAddrs())
	b.client = newClient(t, front.Seeds())
	b.engine = Engine{
		Clock: pace.NewWall(), Seeds: cluster.ListenAddrs(), Nets: []*proxy.Net{b.net},
		Inspect: func(ctx context.Context, f *plan.Fault) (*View, error) { return Inspect(ctx, direct, f) },
		Event: func(e report.Event) func(string) {
			b.began <- e.Name
			return func(detail string) {
				e.Detail = detail
				b.mu.Lock()
				b.events = append(b.events, e)
				b.mu.Unlock()
			}
		},
	}
	return b
}

func newClient(t *testing.T, seeds []string) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// produce sends one record to each partition through the front.
func (b *bench) produce(t *testing.T) {
	t.Helper()
	for p := range int32(3) {
		if err := b.client.ProduceSync(t.Context(),
			&kgo.Record{Topic: "orders", Partition: p, Value: b.value}).FirstErr(); err != nil {
			t.Error(err)
		}
	}
}

// heldClock calls during instead of sleeping for a fault's duration. The engine has applied and confirmed the fault by
// then, which it has not when it records the start of the event.
type heldClock struct{ during func() }

func (heldClock) Now() time.Duration { return 0 }

func (c heldClock) Sleep(ctx context.Context, d time.Duration) error {
	if d < time.Hour {
		return pace.NewWall().Sleep(ctx, d)
	}
	c.during()
	return nil
}

// run applies one fault and returns its event. The client produces before and after the fault, and also during it unless
// it is a partition.
func (b *bench) run(t *testing.T, f plan.Fault) report.Event {
	t.Helper()
	if f.Loss > 0 { // enough segments that some are lost; a high loss rate would sometimes back off for minutes
		b.value = make([]byte, 200_000)
		rand.Read(b.value) // incompressible
	}
	b.produce(t)
	f.Duration = time.Hour
	b.engine.Clock = heldClock{during: func() {
		if f.Kind != "partition" {
			b.produce(t)
		}
	}}
	b.engine.Run(t.Context(), []plan.Fault{f}, 2*time.Hour)
	b.produce(t)
	if len(b.events) != 1 {
		t.Fatalf("%d events, want 1: %+v", len(b.events), b.events)
	}
	return b.events[0]
}

func TestLinkFaultsAreConfirmed(t *testing.T) {
	for _, c := range []struct {
		fault  plan.Fault
		target string
		detail []string
	}{
		{plan.Fault{Kind: "latency", Targets: []plan.Target{{Kind: "brokers"}}, Delay: 20 * time.Millisecond},
			"broker 2", []string{"pings took at least ", "over 3 links"}},
		{plan.Fault{Kind: "partition", Targets: leader, Symmetric: true}, "broker", []string{"no ping came through"}},
		{plan.Fault{Kind: "partition", Targets: []plan.Target{{Kind: "client", Flow: "produce:orders"}}},
			"client produce:orders", []string{"no ping came through", "3 links"}},
		{plan.Fault{Kind: "bandwidth", Targets: []plan.Target{{Kind: "brokers"}}, Bandwidth: 1e5}, "broker 0", []string{"frames, "}},
		{plan.Fault{Kind: "packet_loss", Targets: []plan.Target{{Kind: "brokers"}}, Loss: 0.05}, "broker 1", []string{" stalls"}},
	} {
		t.Run(c.fault.Kind+" "+c.fault.Targets[0].Kind, func(t *testing.T) {
			t.Parallel()
			e := newBench(t).run(t, c.fault)
			if e.Error != "" || !strings.Contains(e.Target, c.target) {
				t.Errorf("%+v", e)
			}
			for _, d := range c.detail {
				if !strings.Contains(e.Detail, d) {
					t.Errorf("detail %q, want %q in it", e.Detail, d)
				}
			}
		})
	}
}

// An asymmetric partition blocks only what the target sends.
func TestRulesOfAPartition(t *testing.T) {
	cut := side{ids: []int32{2}, addrs: []string{"b:1"}, flows: []string{"consume:orders"}}
	for _, symmetric := range []bool{true, false} {
		rules := cut.partitionRules(&plan.Fault{Kind: "partition", Symmetric: symmetric}, nil)
		for name, c := range map[string]struct {
			link     *proxy.Link
			up, down bool // held
		}{
			"client to target":         {&proxy.Link{Flow: "produce:orders", From: -1, To: -1, Upstream: "b:1"}, symmetric, true},
			"client to another":        {&proxy.Link{Flow: "produce:orders", From: -1, To: -1, Upstream: "a:1"}, false, false},
			"affected client to other": {&proxy.Link{Flow: "consume:orders", From: -1, To: -1, Upstream: "a:1"}, true, symmetric},
			// on the same side
			"affected client to target": {&proxy.Link{Flow: "consume:orders", From: -1, To: -1, Upstream: "b:1"}, false, false},
			"target to peer":            {&proxy.Link{From: 2, To: 1}, true, symmetric},
			"peer to target":            {&proxy.Link{From: 1, To: 2}, symmetric, true},
			"peer to peer":              {&proxy.Link{From: 1, To: 3}, false, false},
		} {
			var up, down bool
			for _, r := range rules {
				if r.Match(c.link) {
					up, down = up || r.Up.Hold, down || r.Down.Hold
				}
			}
			if up != c.up || down != c.down {
				t.Errorf("symmetric=%t, %s: up held %t, down held %t; want %t, %t", symmetric, name, up, down, c.up, c.down)
			}
		}
	}
}

// A fault between two brokers affects only their links, in both dialing directions.
func TestRulesBetweenTwo(t *testing.T) {
	one, other := side{ids: []int32{2}, addrs: []string{"b:1"}}, side{ids: []int32{3}, addrs: []string{"c:1"}}
	for _, kind := range []string{"partition", "latency"} {
		rulesOf := one.shapingRules
		if kind == plan.FaultPartition {
			rulesOf = one.partitionRules
		}
		rules := rulesOf(&plan.Fault{Kind: kind, Symmetric: true, Delay: time.Second}, &other)
		for link, want := range map[*proxy.Link]bool{
			{From: 2, To: 3}: true, {From: 3, To: 2}: true, {From: 2, To: 1}: false, {From: 1, To: 2}: false, {From: 1, To: 3}: false,
			{Flow: "produce:orders", From: -1, To: -1, Upstream: "b:1"}: false,
		} {
			if got := slices.ContainsFunc(rules, func(r proxy.Rule) bool { return r.Match(link) }); got != want {
				t.Errorf("%s, %d to %d: affected %t", kind, link.From, link.To, got)
			}
		}
	}
}

// A network fault without traffic reports that it had no effect (F3).
func TestNoTraffic(t *testing.T) {
	b := newBench(t)
	b.engine.Run(t.Context(), []plan.Fault{{Kind: "bandwidth", Targets: []plan.Target{{Kind: "brokers"}}, Bandwidth: 1e6,
		Duration: 10 * time.Millisecond}}, time.Hour)
	if len(b.events) != 2 || !strings.Contains(b.events[1].Error, "no traffic") {
		t.Errorf("%+v", b.events)
	}
}

func TestSameListener(t *testing.T) {
	for _, c := range []struct {
		a, b string
		same bool
	}{{"localhost:9092", "127.0.0.1:9092", true}, {"localhost:9092", "127.0.0.1:9093", false},
		{"127.0.0.2:1", "127.0.0.1:1", false}, {"nonsense", "127.0.0.1:1", false}} {
		if got := sameListener(t.Context(), c.a, c.b); got != c.same {
			t.Errorf("%s and %s: %t", c.a, c.b, got)
		}
	}
}

// When the load ends during a ping, the event reports the actual wait, not the timeout.
func TestAPingThatTheEndCutsShort(t *testing.T) {
	b := newBench(t)
	b.produce(t)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-b.began
		cancel()
	}()
	b.engine.Run(ctx, []plan.Fault{{Kind: "latency", Targets: []plan.Target{{Kind: "brokers"}}, Delay: time.Hour,
		Duration: time.Hour}}, time.Hour)
	if len(b.events) != 1 || !strings.Contains(b.events[0].Detail, "no ping came back within ") ||
		strings.Contains(b.events[0].Detail, "within 3h") {
		t.Errorf("%+v", b.events)
	}
}
