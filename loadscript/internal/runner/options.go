package runner

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/streambus/streambus/internal/shape"
	"github.com/streambus/streambus/loadscript/internal/cluster/fault"
	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/proxy"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/wire/client"
)

// Options configures Run. Brokers is required; all other fields have defaults.
type Options struct {
	// Unreachable is the error of an earlier attempt to ask the cluster for something that the plan depends on. If it is
	// set, the run sends nothing and reports that error.
	Unreachable error

	Brokers []string
	Cluster report.Cluster // facts for the report; Run fills in Brokers and Nodes
	// BrokerPIDs returns the local broker processes by broker ID. It is called every second, because a restart changes
	// the PID. It may be nil.
	BrokerPIDs func() map[int32]int
	BrokerHTTP map[int32]string      // host:port of /metrics for StreamBus brokers, by broker ID
	Sink       report.Sink           // receives samples and events during the run; may be nil
	Dead       <-chan struct{}       // closed when the embedded broker exits; may be nil
	Progress   func(report.Snapshot) // called about once a second, from one goroutine at a time
	// Prepared is called before the load of each round of scenarios, once none of them can be refused. It may be nil.
	Prepared func()
	// Checkpoint receives partial results during the run, from one goroutine at a time. It must not block, and may be nil.
	Checkpoint func(*report.Results)
	// FrequentCheckpoints keeps the interval between checkpoints from growing, for a live report.
	FrequentCheckpoints bool
	Note                func(format string, a ...any)
	RunID               uint64        // identifies the run's records; 0 picks a random ID
	Prepare             time.Duration // how long preparation may make no progress; default 30 s
	// Grace limits the drain after an interrupt, and how long verification may then make no progress. It raises the
	// cleanup timeout if it is longer. The default is 5 s.
	Grace       time.Duration
	LateLimit   time.Duration   // default pace.DefaultLateLimit
	Virtual     bool            // the run is in a testing/synctest bubble and cannot use kernel timers
	LagFloor    time.Duration   // generator lag below this never invalidates a run
	CPUFraction float64         // fraction of the usable cores above which the generator is overloaded
	Security    client.Security // TLS and SASL
	Dial        kclient.Dial    // nil dials TCP, with TLS if Security has it
	Control     fault.Control   // controls the broker processes; nil if the run did not start them
	Hooks       fault.Hooks     // apply kill and restart faults to brokers that the run did not start; may be nil
	Operation   *Operation      // holds the load of the plan's only scenario, see CheckOperation; may be nil
	Peers       *proxy.Net      // controls the links between brokers; nil if the run does not own them
	FreeSpace   FreeSpace       // of the brokers' data directory; nil if unknown
	Dedicated   bool            // the cluster was started for this run and has no other users

	Segment       workload.Segment // this generator's share of a distributed run
	OnlyNewTopics bool             // refuse existing topics, unless loadscript runs created or filled them

	// AllowCapturedTopic lets a replay write to a topic from which its capture was taken.
	AllowCapturedTopic bool
	// SkipTopicCheck lets flows send records whose format or key placement does not fit their topic.
	SkipTopicCheck bool
	// HasSubject reports whether the registry has a subject. It is nil without a registry, and needs Decode.
	HasSubject func(subject string) (bool, error)
	// Layout describes the records of a subject's latest version, or returns nil. It is nil without a registry.
	Layout func(subject string) (shape.Layout, error)

	// Decode lets replies(…) read records that have a registered schema. It is nil without a registry.
	Decode flow.Decode
	// RestartApplication runs the hook of fault.restart_application. It may be nil.
	RestartApplication func(group string) error
	// Verify runs the verify hook after the drain of each scenario that produces. An error fails the check. It may be nil.
	Verify func(ctx context.Context, scenario string, inputs flow.InputFiles) error

	endRun func(diskFullError) // set by Run
}

// Defaults of Options.
const (
	DefaultPrepare = 30 * time.Second
	DefaultGrace   = 5 * time.Second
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
	if o.Progress == nil {
		o.Progress = func(report.Snapshot) {}
	}
	if o.Note == nil {
		o.Note = func(string, ...any) {}
	}
}

func (o *Options) client() kclient.Config {
	return kclient.Config{Brokers: o.Brokers, Security: o.Security, Dial: o.Dial}
}

// setup returns the options of the run's fixtures. Cancelling ctx interrupts the run.
func (o *Options) setup(ctx context.Context) setup.Options {
	return setup.Options{
		Client: o.client(), RunID: o.RunID, Segment: o.Segment, Dedicated: o.Dedicated, OnlyNewTopics: o.OnlyNewTopics,
		Grace: o.Grace, Note: o.Note,
		Interrupted: func() bool { return ctx.Err() != nil }, BrokerDied: func() bool { return flow.Died(o.Dead) },
	}
}

// drill reports whether commands disrupt the cluster during the run.
func (o *Options) drill() bool { return o.Hooks != nil || o.Operation != nil }
