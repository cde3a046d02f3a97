package runner

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

// execution is what a scenario's flows share with each other and with the runner: the cluster, the identity of
// their records, the clock and the metrics.
type execution struct {
	plan     *plan.Scenario // the same as schedule.Plan
	schedule *workload.Schedule
	opts     flowOptions
	admin    *kadm.Client
	conn     *kgo.Client // admin's, for the requests that kadm lacks
	runID    uint64      // identifies this scenario's records, because scenarios may share topics
	probeID  uint64

	clocks   *measure.Clocks
	links    *links
	inFlight *inFlight
	metrics  *measure.Metrics
	sampler  *measure.Sampler
	timeline *measure.Timeline
	inputs   *inputLog // nil without a verify hook
	fixtures *setup.Fixtures
	topics   map[string]*topicState
	// outcome takes the notes and findings of a flow, except while the load runs.
	outcome *evaluate.Outcome

	// The flows set the remaining fields during preparation.

	// Groups holds the groups in which the scenario has members, by their names in the script.
	Groups map[string]memberGroup
	// Generators lists what generates records, so that the runner can report their errors.
	Generators []flowGenerators
	// ResendProbes sends the probe records again, for consumers that have missed them.
	ResendProbes func(*setup.IdleContext) error
}

// countError counts an error for the report.
func (x *execution) countError(err error) {
	text := err.Error()
	if errors.Is(err, kgo.ErrClientClosed) {
		text = "no response by the end of the run"
	}
	x.metrics.CountError(text)
}

func died(dead <-chan struct{}) bool {
	select {
	case <-dead:
		return true
	default:
		return false // also when dead is nil
	}
}

// flowOptions holds the options of a run that concern its flows. They are documented in package runner.
type flowOptions struct {
	Segment          workload.Segment
	Dead             <-chan struct{}
	Grace, LateLimit time.Duration
	Virtual          bool
	Decode           Decode
	Note             func(format string, a ...any)
	// Show displays a phase of the preparation.
	Show func(phase string)
	// Drill is set if commands disrupt the cluster during the run.
	Drill bool
}

// memberGroup is a group as faults see it.
type memberGroup struct {
	// Name is the group's name on the cluster.
	Name string
	// Resize removes members, and then adds others.
	Resize func(join, leave int) error
}

// flowGenerators generate records for one topic. Any of them may be nil.
type flowGenerators struct {
	Topic  string
	Values *gen.Values
	// Others generate the key and the headers.
	Others []*gen.Values
}
