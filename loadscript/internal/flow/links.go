package flow

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/proxy"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Links connects a scenario's clients to the cluster, through proxies if the scenario has network faults.
type Links struct {
	Plan   *plan.Scenario
	Client kclient.Config
	Net    *proxy.Net // nil if the clients connect directly
	fronts map[string]*proxy.Front
}

// Open puts a proxy front between each flow and the cluster if the scenario has network faults. Admin requests bypass
// the proxies, so that leader lookups work while clients are partitioned. The notes describe how the faults changed the
// setup.
func (l *Links) Open() (notes []string, err error) {
	if len(l.Plan.Faults) > 0 {
		notes = append(notes, "clients refreshed metadata every "+plan.FormatDuration(metadataAge)+", because this scenario has faults")
	}
	// Clients use proxies from the start, so that their overhead is the same during and outside faults.
	if !l.Plan.Injects(plan.OnLink) {
		return notes, nil
	}
	l.Net, l.fronts = proxy.NewNet(Upstream(l.Client)), map[string]*proxy.Front{}
	for _, flow := range l.Plan.FlowNames() {
		front, err := l.Net.Front(flow, l.Client.Brokers)
		if err != nil {
			return notes, err
		}
		l.fronts[flow] = front
	}
	notes = append(notes, "clients connected through local proxies from the first record on, because this scenario has network faults")
	return notes, nil
}

func (l *Links) Close() {
	if l.Net != nil {
		l.Net.Close()
	}
}

// Upstream returns the dialer from the proxies to the brokers. TLS starts at the proxy, which must see plaintext
// frames.
func Upstream(opts kclient.Config) proxy.Dial {
	if opts.Dial != nil {
		return proxy.Dial(opts.Dial)
	}
	return opts.Security.DialTLS()
}

// ClientOpts returns the options that all clients of a flow share. They connect through the flow's front if it has one.
func (l *Links) ClientOpts(client string, flow ...string) []kgo.Opt {
	opts := l.Client
	if front := l.fronts[flowName(flow...)]; front != nil {
		opts.Brokers, opts.Dial, opts.Security.TLS = front.Seeds(), nil, nil
	}
	// A proxy in front of a stopped broker accepts connections and closes them. By default the client takes that for wrong
	// security settings, which the run has ruled out by now, and fails its records. Kafka's Java client retries.
	list := append(opts.Opts(client), kgo.AlwaysRetryEOF())
	if len(l.Plan.Faults) > 0 {
		// By default the client waits 10 to 20 s (Kafka's Java client: 30 s) for a paused or partitioned broker, long
		// after failover. With frequent metadata refreshes and a short timeout it moves to the new leader quickly, so
		// the run measures the cluster's failover time and not the client's.
		// A response that takes four times the added delay is slow, not lost.
		list = append(list, kgo.MetadataMaxAge(metadataAge), kgo.RequestTimeoutOverhead(metadataTimeout+4*plan.MaxAddedDelay(l.Plan.Faults)))
	}
	return list
}

// In a scenario with faults, metadataAge is the metadata refresh interval and metadataTimeout the request timeout on
// links without added latency.
const (
	metadataAge     = time.Second
	metadataTimeout = 2 * time.Second
)

// flowName returns the name by which faults target a flow. It must match plan.Scenario.FlowNames.
func flowName(words ...string) string {
	if words[len(words)-1] == "" {
		words = words[:len(words)-1]
	}
	return strings.Join(words, ":")
}
