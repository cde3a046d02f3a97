package plan

import (
	"fmt"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
)

// The values of Executor.Kind.
const (
	ExecutorClients     = "clients"
	ExecutorFullSpeed   = "full_speed"
	ExecutorRecords     = "records"
	ExecutorFindMaxRate = "find_max_rate"
)

// executorKind defines a kind of executor. Package script has its arguments. Package runner runs it as a closed model or
// as a search, limited by the Executor's fields that are set.
type executorKind struct {
	searches bool // it tries rates in an open model; otherwise it is a closed model
	timed    bool // it lasts for Executor.Duration; otherwise its length is unknown
	describe func(e *Executor) string
	check    func(c *loadChecker, e *Executor)
}

func (e *Executor) kind() executorKind {
	switch e.Kind {
	case ExecutorClients:
		return executorKind{timed: true, describe: describeClients, check: (*loadChecker).clients}
	case ExecutorFullSpeed:
		return executorKind{timed: true, describe: describeFullSpeed, check: (*loadChecker).timed}
	case ExecutorRecords:
		return executorKind{describe: describeRecords, check: (*loadChecker).records}
	case ExecutorFindMaxRate:
		return executorKind{searches: true, describe: describeSearch, check: (*loadChecker).findMaxRate}
	}
	return executorKind{}
}

// Searches reports whether the scenario searches for the highest rate.
func (s *Scenario) Searches() bool { return s.Executor != nil && s.Executor.kind().searches }

// Closed reports whether the scenario is a closed model, in which responses rather than a schedule pace the load.
func (s *Scenario) Closed() bool { return s.Executor != nil && !s.Searches() }

// EndsByCount reports whether the load lasts until its last record is acknowledged, instead of for a planned time.
func (s *Scenario) EndsByCount() bool { return s.Closed() && !s.Executor.kind().timed }

// SLO returns the thresholds that each rate of a search must pass.
func (s *Scenario) SLO() []Threshold {
	if s.Executor == nil {
		return nil
	}
	return s.Executor.SLO
}

// Stage returns the one stage that stands for the executor during the run. A search begins with its first rate.
func (e *Executor) Stage() Stage {
	st := Stage{Kind: "hold", Name: e.Kind, Pos: e.Pos, Duration: e.Duration}
	if kind := e.kind(); kind.searches {
		st.Duration, st.From, st.To = e.Hold, e.StartRate, e.StartRate
	} else if !kind.timed {
		st.Duration = MaxDuration
	}
	return st
}

func describeClients(e *Executor) string {
	s := fmt.Sprintf("%s, each with one record in flight", text.Plural(e.Clients, "client"))
	if e.Think > 0 {
		s += ", think time " + FormatDuration(e.Think)
	}
	return s
}

func (c *loadChecker) clients(e *Executor) {
	c.timed(e)
	if e.Clients < 1 || e.Clients > MaxClients {
		c.add(e.Pos, "n", fmt.Sprintf("%d clients: must be between 1 and %d", e.Clients, MaxClients), `clients(50, "1m")`)
	}
}

func describeFullSpeed(e *Executor) string {
	if e.InFlight > 0 {
		return fmt.Sprintf("full speed, %s records in flight", humanize.Count(int64(e.InFlight)))
	}
	return "full speed"
}

func (c *loadChecker) timed(e *Executor) {
	if e.Duration <= 0 || e.Duration > MaxDuration {
		c.add(e.Pos, "duration", fmt.Sprintf("%s must last longer than 0s, and at most %s", e.Kind, FormatDuration(MaxDuration)), e.Kind+`("1m")`)
	}
	if e.InFlight < 0 {
		c.add(e.Pos, "in_flight", "must not be negative", "")
	}
}

func describeRecords(e *Executor) string {
	if e.Throttle > 0 {
		return fmt.Sprintf("%s records at up to %s", humanize.Count(e.Records), FormatRate(e.Throttle))
	}
	return humanize.Count(e.Records) + " records at full speed"
}

func (c *loadChecker) records(e *Executor) {
	if e.Records < 1 {
		c.add(e.Pos, "n", "at least one record must be sent", `records("1M")`)
	}
}

func describeSearch(e *Executor) string {
	return fmt.Sprintf("search for the highest passing rate, from %s, %s per probe, to within %s",
		FormatRate(e.StartRate), FormatDuration(e.Hold), FormatPercent(e.Tolerance))
}

func (c *loadChecker) findMaxRate(e *Executor) {
	if !(e.StartRate > 0 && e.StartRate <= MaxRate) {
		c.add(e.Pos, "start", fmt.Sprintf("%s: must be above 0/s and at most %s", FormatRate(e.StartRate),
			FormatRate(MaxRate)), `start = "10k/s"`)
	}
	if e.Hold < time.Second {
		c.add(e.Pos, "hold", fmt.Sprintf("%s is too short to evaluate a rate: use at least 1s", FormatDuration(e.Hold)), `hold = "30s"`)
	}
	if !(e.Tolerance > 0 && e.Tolerance < 1) {
		c.add(e.Pos, "tolerance", "must be between 0% and 100%", `tolerance = "5%"`)
	}
	if len(e.SLO) == 0 {
		c.add(e.Pos, "slo", "find_max_rate needs at least one threshold", `find_max_rate("produce.latency.p99 < 20ms")`)
	}
	for i := range e.SLO {
		(&thresholdChecker{c.problems, c.s}).threshold(&e.SLO[i])
	}
}
