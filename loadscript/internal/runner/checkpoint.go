package runner

import (
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// checkpoints assembles partial results from the latest state of each scenario (D12). It is safe for concurrent use.
// A nil one saves nothing.
type checkpoints struct {
	save   func(*report.Results)
	header report.Results // without scenarios

	mu        sync.Mutex
	scenarios []*report.Scenario // guarded by mu; in script order, nil until a scenario starts
}

// update replaces the state of scenario i, which must not change afterwards, and saves a checkpoint.
func (c *checkpoints) update(i int, s report.Scenario) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scenarios[i] = &s
	res := c.header
	for _, s := range c.scenarios {
		if s != nil {
			res.Scenarios = append(res.Scenarios, *s)
		}
	}
	res.ElapsedNs = int64(time.Since(res.Started))
	evaluate.FinishPartial(&res)
	c.save(&res)
}

// The interval between checkpoints is a tenth of the time so far, within these bounds.
const (
	minCheckpointInterval = 5 * time.Second
	maxCheckpointInterval = time.Minute
)

// checkpointer decides when a running scenario takes a checkpoint. Only the sampler's goroutine uses it.
type checkpointer struct {
	started    time.Time // of the load
	last       time.Time // zero before the first
	violations int64     // at the last checkpoint
	frequent   bool      // always use the shortest interval
}

// due reports whether to take a checkpoint now. The first violation, and the end of the load, get one at once.
func (c *checkpointer) due(now time.Time, violations int64, final bool) bool {
	interval := min(max(now.Sub(c.started)/10, minCheckpointInterval), maxCheckpointInterval)
	if c.frequent || violations > c.violations {
		interval = minCheckpointInterval
	}
	if !final && now.Sub(c.last) < interval && (violations == 0 || c.violations > 0) {
		return false
	}
	c.last, c.violations = now, violations
	return true
}

// checkpoint saves the scenario's results so far, if a checkpoint is due. The sampler's goroutine calls it.
func (s *scenario) checkpoint(final bool) {
	violations, count := s.meter.violations.violations()
	if s.checkpoints == nil || !s.checkpointer.due(time.Now(), count, final) {
		return
	}
	o := &evaluate.Outcome{Topics: s.topicOutcomes(), ProbeRecords: s.Outcome.ProbeRecords}
	collectRunning[flow.Flow](s.flows, o)
	r := evaluate.Checkpoint(s.meter.monitor, s.Metrics, o, violations)
	r.Started = s.checkpointer.started
	s.checkpoints.update(s.position.index, r)
}
