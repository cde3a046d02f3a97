package plan

import (
	"fmt"
	"slices"
	"time"
)

// Problem is a validation error in a plan, with its position in the script.
type Problem struct {
	Pos     Pos      `json:"pos"`           // the offending call (scenario, produce, hold, …) or threshold
	Arg     string   `json:"arg,omitempty"` // the offending keyword argument; empty = the whole call
	Message string   `json:"message"`
	Wrong   string   `json:"wrong,omitempty"`   // an unknown name
	Among   []string `json:"among,omitempty"`   // candidates for Wrong; the printer suggests the closest
	Example string   `json:"example,omitempty"` // correct usage, as code
	Warning bool     `json:"warning,omitempty"` // a note that is printed as a warning
}

// Plan limits. They keep arithmetic exact and stop a typo ("1000h" for "1000s") from filling a disk.
const (
	MaxDuration   = 366 * 24 * time.Hour
	MaxRate       = 1e9 // records per second, per scenario
	MaxValueBytes = 100 << 20
	MaxClients    = 10_000 // producers per flow, members per group
	MaxPartitions = 100_000
	MaxScenarios  = 1_000
	MaxFaults     = 1_000
	BatchOverhead = 512 // bytes that a one-record batch needs besides the value: batch header, key, record headers

	MaxLocalBrokers = 9 // brokers in a cluster that the run starts
)

// Check returns all problems in script order; nil means that the plan can run (P1). It is cheap and does no I/O.
func (p *Plan) Check() []Problem {
	var found problems
	if len(p.Scenarios) == 0 {
		found.add(Pos{File: p.Script, Line: 1, Column: 1}, "", "the script declares no scenario: there is nothing to run",
			`scenario("smoke", produce("orders"), rate = "1k/s", duration = "30s")`)
	}
	if len(p.Scenarios) > MaxScenarios {
		found.add(p.Scenarios[MaxScenarios].Pos, "", fmt.Sprintf("more than %d scenarios", MaxScenarios), "")
	}
	flows := &flowChecker{problems: &found, produced: map[string]bool{}}
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		checkName(&found, p.Scenarios[:i], s)
		checkScenario(&found, flows, s)
	}
	checkRounds(&found, p)
	return found
}

// problems collects the findings of all checkers.
type problems []Problem

func (p *problems) add(pos Pos, arg, message, example string) {
	p.report(Problem{Pos: pos, Arg: arg, Message: message, Example: example})
}

func (p *problems) report(found Problem) { *p = append(*p, found) }

// knownGroup reports whether the scenario has the consumer group, and records a problem if not.
func (p *problems) knownGroup(pos Pos, arg, group string, s *Scenario) bool {
	names := s.GroupNames()
	if slices.Contains(names, group) {
		return true
	}
	has := "it has none"
	if len(names) > 0 {
		has = "it has " + quoteList(names)
	}
	p.report(Problem{Pos: pos, Arg: arg, Wrong: group, Among: names,
		Message: fmt.Sprintf("scenario %q has no group %q; %s", s.Name, group, has),
		Example: fmt.Sprintf("consume(%q, group = %q)", firstTopic(s), group)})
	return false
}

// checkName rejects a duplicate scenario name.
func checkName(found *problems, before []Scenario, s *Scenario) {
	for _, b := range before {
		if b.Name == s.Name {
			found.add(s.Pos, "name", fmt.Sprintf("duplicate scenario name %q (first used at %s:%d)",
				s.Name, b.Pos.File, b.Pos.Line), `scenario("cap-acks=%s" % acks, …)`)
			return
		}
	}
}

func checkScenario(found *problems, flows *flowChecker, s *Scenario) {
	if s.Name == "" {
		found.add(s.Pos, "name", "a scenario needs a name", `scenario("smoke", …)`)
	}
	if len(s.Produce) == 0 && (len(s.Consume)+len(s.Watch) == 0 || s.Executor != nil || s.PeakRate() > 0) {
		found.add(s.Pos, "", fmt.Sprintf("scenario %q has no produce(…) to apply its rate to", s.Name),
			`scenario("smoke", produce("orders"), rate = "1k/s", duration = "30s")`)
	}
	flows.scenario(s)
	(&loadChecker{found, s}).scenario()
	checkLifecycles(found, s)
	(&faultChecker{found, s}).scenario()
	(&thresholdChecker{found, s}).scenario()
}

// Watches reports whether the scenario monitors the lag of this external consumer group.
func (s *Scenario) Watches(group string) bool {
	return slices.ContainsFunc(s.Watch, func(w Watch) bool { return w.Group == group })
}

// WrittenTopics returns the names of the topics that the scenario's producers and processing flows write.
func (s *Scenario) WrittenTopics() (names []string) {
	produced := map[string]bool{}
	for i := range s.Produce {
		produced[s.Produce[i].Topic.Name] = true
	}
	for _, t := range s.Topics() {
		if produced[t.Name] || s.Processed(t.Name) {
			names = append(names, t.Name)
		}
	}
	return names
}
