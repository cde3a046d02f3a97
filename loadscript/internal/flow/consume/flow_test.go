package consume

import (
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Preparation waits for a consumer that reads nothing. It does not wait long for one that is reading a backlog.
func TestReadersThatAreBehind(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		backlog, limited, alive bool
		waiting                 bool // the context has not expired
		notes                   int
		want                    string
	}{
		"there is no time left":     {alive: true, notes: 1},
		"the load is the backlog":   {alive: true, waiting: true, backlog: true, notes: 1},
		"it is slow on purpose":     {alive: true, waiting: true, limited: true},
		"it reads nothing":          {want: "a probe record was not seen by group g"},
		"it reads nothing, limited": {limited: true, backlog: true, want: "a probe record was not seen by group g"},
	} {
		sc := plan.Scenario{Backlog: c.backlog}
		f := &flow.Topic{Partitions: 2}
		r := &consumeFlow{plan: &plan.Consume{Group: "g"}, topic: f, assignment: assignment{seen: map[int32]bool{0: true}}}
		r.assignment.seen[1] = c.alive
		if !c.alive {
			delete(r.assignment.seen, 1)
		}
		if c.limited {
			r.limiter = &limiter{every: 1}
		}
		ctx, cancel := setup.NewIdleContext(t.Context(), time.Hour, nil)
		if !c.waiting {
			cancel()
		}
		s := &consumeFlows{consumers: consumers{r}, Env: &flow.Env{Plan: &sc, Outcome: &evaluate.Outcome{},
			ResendProbes: func(*setup.IdleContext) error { return nil }}}
		r.run = s.Env
		err := s.Ready(ctx)
		cancel()
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
		if len(s.Outcome.Notes) != c.notes || r.started.Load() != (err == nil) {
			t.Errorf("%s: notes %q, started %v", name, s.Outcome.Notes, r.started.Load())
		}
	}
}
