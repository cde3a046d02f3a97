package plan

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/internal/humanize"
)

// manyTimes is how often a random event must be expected for its absence to be no accident: the odds are 1 in 22,000.
const manyTimes = 10

// judgesApplication reports whether the plan's verdict is about an application of the user. A consumer that inspects a topic
// that no scenario writes reads such an application's output.
func (p *Plan) judgesApplication() bool {
	readsOutput := func(c Consume) bool { return (c.ChecksContent() || c.ByTimestamp) && !p.writes(c.Topic.Name) }
	return slices.ContainsFunc(p.Scenarios, func(s Scenario) bool { return s.TestsApplication() || slices.ContainsFunc(s.Consume, readsOutput) })
}

func (p *Plan) writes(topic string) bool {
	return slices.ContainsFunc(p.Scenarios, func(s Scenario) bool { return slices.Contains(s.WrittenTopics(), topic) })
}

// WithRequiredSteps returns the plan with RequiresSteps set in all scenarios, if it or a verify hook judges an application.
// It also sets CheckedLater.
func (p *Plan) WithRequiredSteps(verifyHook bool) *Plan {
	if !verifyHook && !p.judgesApplication() {
		return p
	}
	out := *p
	out.Scenarios = slices.Clone(p.Scenarios)
	for i := range out.Scenarios {
		out.Scenarios[i].RequiresSteps = true
		out.Scenarios[i].CheckedLater = p.checkedLater(i)
	}
	return &out
}

// FlowName identifies produce flow i in messages.
func (s *Scenario) FlowName(i int) string {
	p := &s.Produce[i]
	if p.Step != nil {
		return fmt.Sprintf("step %q", p.Step.Name)
	}
	return fmt.Sprintf("the flow to %s at line %d", p.Topic.Name, p.Pos.Line)
}

// Unsent explains why produce flow i may send no record, and what to change. planned is false if the flow is so rare
// that a complete run can miss it by chance.
func (s *Scenario) Unsent(i int) (why string, planned bool) {
	if !s.Produce[i].Follows() {
		return "its share of the load is too small: lengthen the run, or raise its rate or weight",
			s.FlowRecords(i, s.Duration()) >= manyTimes
	}
	first, flows := s.Lifecycle(i)
	entities, chance := s.FlowRecords(first, s.Duration()), chanceOfStep(Steps(flows), i-first)
	if chance < 1-1e-6 && entities*chance < manyTimes {
		return fmt.Sprintf("only %s of the %s entities take it: lengthen the run, or raise the rate or the branch's weight",
			FormatPercent(chance), humanize.Count(int64(entities))), false
	}
	age := s.Produce[i].Step.Ages[0]
	return fmt.Sprintf("it is due %s or more after its entity begins, and the load lasts %s: lengthen the run, or shorten the delays",
		FormatDuration(age), FormatDuration(s.Duration())), true
}

// chanceOfStep returns the probability that an entity takes a step at least once. PredictSteps must have accepted the steps.
func chanceOfStep(steps []*Step, target int) (chance float64) {
	at := make([]float64, len(steps))
	at[0] = 1
	for remaining := 1.0; remaining > negligibleEntities; {
		chance, at[target] = chance+at[target], 0
		at, remaining = advance(steps, at)
	}
	return chance
}

// unsentSteps warns of each step of which the scenario expects less than one record.
func (s *Scenario) unsentSteps(required bool) (list []Problem) {
	if s.Searches() {
		return nil // Each trial waits for all steps, and their records depend on the rate that it finds.
	}
	for i := range s.Produce {
		if !s.Produce[i].Follows() || s.FlowRecords(i, s.Duration()) >= 1 {
			continue
		}
		why, planned := s.Unsent(i)
		message := fmt.Sprintf("%s is not expected to send a record, because %s", s.FlowName(i), why)
		switch {
		case planned && required:
			message += "; without one, the run is invalid"
		case planned:
			message += "; without one, a sweep or a run with a verify hook is invalid"
		}
		list = append(list, Problem{Pos: s.Produce[i].Pos, Message: message, Warning: true})
	}
	return list
}
