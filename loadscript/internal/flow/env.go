package flow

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

// Env is what a scenario's flows share with each other and with the runner: the cluster, the identity of
// their records, the clock and the metrics.
type Env struct {
	Plan     *plan.Scenario // the same as schedule.Plan
	Schedule *workload.Schedule
	Opts     Options
	Admin    *kadm.Client
	Conn     *kgo.Client // admin's, for the requests that kadm lacks
	RunID    uint64      // identifies this scenario's records, because scenarios may share topics
	ProbeID  uint64

	Clocks   *measure.Clocks
	Links    *Links
	InFlight *InFlight
	Metrics  *measure.Metrics
	Sampler  *measure.Sampler
	Timeline *measure.Timeline
	Inputs   *inputLog // nil without a verify hook
	Paths    *Paths
	Fixtures *setup.Fixtures
	Topics   map[string]*Topic
	// Outcome takes the notes and findings of a flow, except while the load runs.
	Outcome *evaluate.Outcome

	// The flows set the remaining fields during preparation.

	// Groups holds the groups in which the scenario has members, by their names in the script.
	Groups map[string]Group
	// Generators lists what generates records, so that the runner can report their errors.
	Generators []Generators
	// ResendProbes sends the probe records again, for consumers that have missed them.
	ResendProbes func(*setup.IdleContext) error
}

// CountError counts an error for the report.
func (x *Env) CountError(err error) {
	text := err.Error()
	if errors.Is(err, kgo.ErrClientClosed) {
		text = "no response by the end of the run"
	}
	x.Metrics.CountError(text)
}

func Died(dead <-chan struct{}) bool {
	select {
	case <-dead:
		return true
	default:
		return false // also when dead is nil
	}
}

// Options holds the options of a run that concern its flows. They are documented in package runner.
type Options struct {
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

// Group is a group as faults see it.
type Group struct {
	// Name is the group's name on the cluster.
	Name string
	// Resize removes members, and then adds others.
	Resize func(join, leave int) error
}

// Generators generate records for one topic. Any of them may be nil.
type Generators struct {
	Topic  string
	Values *gen.Values
	// Others generate the key and the headers.
	Others []*gen.Values
}
