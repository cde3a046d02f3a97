package drive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/fault"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/proxy"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// ErrUnreachable wraps an error that prevented the use of the cluster. The measurement is missing or incomplete.
var ErrUnreachable = errors.New("the cluster cannot be reached")

// Options configures Run. Brokers is required; all other fields have defaults.
type Options struct {
	Brokers []string
	Cluster report.Cluster // facts for the report; Run fills in Brokers and Nodes
	// BrokerPIDs returns the local broker processes by broker ID. It is called every second, because a restart changes
	// the PID. It may be nil.
	BrokerPIDs func() map[int32]int
	BrokerHTTP map[int32]string      // host:port of /metrics for StreamBus brokers, by broker ID
	Sink       report.Sink           // receives samples and events during the run; may be nil
	Dead       <-chan struct{}       // closed when the embedded broker exits; may be nil
	Progress   func(report.Snapshot) // called about once a second, from one goroutine at a time
	Note       func(format string, a ...any)
	RunID      uint64        // identifies the run's records; 0 picks a random ID
	Prepare    time.Duration // how long preparation may make no progress; default 30 s
	// Grace limits drain and verification after an interrupt, and raises the cleanup timeout if it is longer. The
	// default is 5 s.
	Grace     time.Duration
	LateLimit time.Duration // default pace.DefaultLateLimit
	Virtual   bool          // the run is in a testing/synctest bubble and cannot use kernel timers
	LagFloor  time.Duration // generator lag below this never invalidates a run
	CPUShare  float64       // fraction of all cores above which the generator is overloaded
	Security  Security      // TLS and SASL
	Dial      Dial          // nil dials TCP, with TLS if Security has it
	Control   fault.Control // controls the broker processes; nil if the run did not start them
	Peers     *proxy.Net    // controls the links between brokers; nil if the run does not own them
	FreeSpace FreeSpace     // of the brokers' data directory; nil if unknown
	Dedicated bool          // the cluster was started for this run and has no other users

	Segment       Segment // this generator's share of a distributed run
	OnlyNewTopics bool    // refuse existing topics, unless loadscript runs created or filled them
}

// FreeSpace returns the free bytes of a directory, and its path.
type FreeSpace func() (free int64, dir string, err error)

// Dial connects to a broker.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// Defaults of Options.
const (
	DefaultPrepare     = 30 * time.Second
	DefaultGrace       = 5 * time.Second
	DefaultMaxInFlight = 50_000
)

func (o *Options) defaults() {
	if o.Prepare == 0 {
		o.Prepare = DefaultPrepare
	}
	if o.Grace == 0 {
		o.Grace = DefaultGrace
	}
	if o.RunID == 0 {
		o.RunID = rand.Uint64() | 1
	}
	if o.LagFloor == 0 {
		o.LagFloor = DefaultLagFloor
	}
	if o.CPUShare == 0 {
		o.CPUShare = DefaultCPUShare
	}
	if o.Progress == nil {
		o.Progress = func(report.Snapshot) {}
	}
	if o.Note == nil {
		o.Note = func(string, ...any) {}
	}
}

// Run executes the plan's scenarios in order and evaluates them. The result is never nil and includes any error.
// Cancelling ctx stops the run gracefully (D4).
func Run(ctx context.Context, p *plan.Plan, opts Options) *report.Results {
	opts.defaults()
	begun := time.Now()
	res := &report.Results{
		Schema: report.SchemaVersion, RunID: fmt.Sprintf("%016x", opts.RunID),
		Script: p.Script, Title: p.Title, Params: p.Params, Started: begun,
		Host: HostFacts(), Cluster: opts.Cluster,
	}
	res.Cluster.Brokers = opts.Brokers
	code := plan.ExitPass
	err := runAll(ctx, p, opts, res)
	if err != nil {
		code = plan.ExitUnreachable
		if errors.Is(err, ErrOccupied) {
			code = plan.ExitConfig
		}
		res.Verdict.Reasons = append(res.Verdict.Reasons, err.Error())
		if IsDenied(err) {
			res.Verdict.Reasons = append(res.Verdict.Reasons, ACLAdvice(opts.Security))
		}
	}
	res.Interrupted = ctx.Err() != nil
	res.ElapsedNs = int64(time.Since(begun))
	Finish(res, code)
	if opts.Segment.Distributed() && res.Verdict.Pass {
		res.Verdict.Meaning = fmt.Sprintf("segment %d of %d is complete; `loadscript merge` evaluates the run", opts.Segment.Index, opts.Segment.Of)
	}
	return res
}

func runAll(ctx context.Context, p *plan.Plan, opts Options, res *report.Results) error {
	if err := opts.Segment.Validate(p); err != nil {
		return err
	}
	client, err := kgo.NewClient(append(clientOpts(opts, "admin"), kgo.RequestRetries(4),
		kgo.RequestTimeoutOverhead(min(10*time.Second, opts.Prepare)))...) // the default of 10 s also applies to the handshake
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	admin.SetTimeoutMillis(int32(opts.Prepare.Milliseconds()))
	connectCtx, cancel := context.WithTimeout(ctx, opts.Prepare)
	defer cancel()
	meta, err := admin.BrokerMetadata(connectCtx)
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return refusal(opts, opts.Prepare, err)
	}
	res.Cluster.Nodes = len(meta.Brokers)
	res.Cluster.Config = BrokerConfig(connectCtx, admin, meta.Brokers.NodeIDs())
	fixtures := newFixtures(admin, opts, res.Cluster.Nodes)
	fixtures.interrupted = func() bool { return ctx.Err() != nil }
	defer fixtures.Close(context.WithoutCancel(ctx))
	if !opts.Dedicated {
		fixtures.otherRuns.registry.StartHeartbeat(ctx)
	}
	if err := fixtures.inspect(connectCtx, p); err != nil {
		return err
	}
	for _, topic := range slices.Sorted(maps.Keys(fixtures.warnings)) {
		fixtures.notices.show(fixtures.warnings[topic])
	}
	parcel := openParcel(opts, p, res)
	results := make([]*report.Scenario, len(p.Scenarios))
	defer func() {
		for _, r := range results { // in script order, without scenarios that never started
			if r != nil {
				res.Scenarios = append(res.Scenarios, *r)
			}
		}
	}()
	done := map[int]bool{}
	var last round
	for number, numbers := range p.Rounds() {
		if ctx.Err() != nil {
			return nil
		}
		var r round
		for _, i := range numbers {
			s := newScenario(p, i, admin, fixtures, opts)
			s.position.round, s.packet.parcel = number, parcel
			r = append(r, s)
			done[i] = true
		}
		last.finish()
		last = r
		some, err := r.run(ctx)
		for n, i := range numbers {
			results[i] = &some[n]
		}
		fixtures.Release(context.WithoutCancel(ctx), p, done)
		if err != nil {
			return err
		}
		if died(opts.Dead) {
			return fmt.Errorf("%w: the embedded broker died", ErrUnreachable)
		}
	}
	return nil
}

func died(dead <-chan struct{}) bool {
	select {
	case <-dead:
		return true
	default:
		return false // also when dead is nil
	}
}

// Opts returns the options that all of loadscript's clients share. name becomes part of the client ID.
func clientOpts(opts Options, name string) []kgo.Opt {
	list := []kgo.Opt{
		kgo.SeedBrokers(opts.Brokers...),
		kgo.ClientID("loadscript-" + name),
		kgo.SoftwareNameAndVersion("loadscript", "1"),
		kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.DisableClientMetrics(),
		// the Java client's default; with franz-go's 30 s, a light load would measure reconnects
		kgo.ConnIdleTimeout(9 * time.Minute),
		// Kafka's Java client backs off for 50 ms to 1 s. franz-go's default reaches 2.5 s, which would be measured as
		// broker recovery time.
		kgo.RetryBackoffFn(func(tries int) time.Duration {
			return min(50*time.Millisecond<<min(tries, 5), time.Second)
		}),
	}
	list = append(list, opts.Security.opts()...)
	if opts.Dial != nil {
		return append(list, kgo.Dialer(opts.Dial)) // replaces DialTimeout
	}
	return append(list, kgo.DialTimeout(5*time.Second))
}
