package plan

import (
	"fmt"
	"slices"
	"time"
)

// Rounds groups the indexes of scenarios that run concurrently. Rounds run sequentially, in the order of their first
// scenarios.
func (p *Plan) Rounds() (rounds [][]int) {
	at := map[string]int{} // the round of a scenario
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		if r, ok := at[s.Beside]; ok && s.Beside != "" {
			rounds[r] = append(rounds[r], i)
			at[s.Name] = r
			continue
		}
		at[s.Name] = len(rounds)
		rounds = append(rounds, []int{i})
	}
	return rounds
}

// Length returns the known load duration of the plan: the sum of each round's longest scenario.
func (p *Plan) Length() (sum time.Duration) {
	for _, round := range p.Rounds() {
		var longest time.Duration
		for _, i := range round {
			length, _ := p.Scenarios[i].Length()
			longest = max(longest, length)
		}
		sum += longest
	}
	return sum
}

// checkRounds validates the beside references. Concurrent scenarios cannot verify each other's records, so they must
// not share a topic or group.
func checkRounds(found *problems, p *Plan) {
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		if s.Beside == "" || slices.ContainsFunc(p.Scenarios[:i], func(b Scenario) bool { return b.Name == s.Beside }) {
			continue
		}
		var names []string
		for _, b := range p.Scenarios[:i] {
			names = append(names, b.Name)
		}
		has := "this is the first"
		if len(names) > 0 {
			has = "there are " + quoteList(names)
		}
		found.report(Problem{Pos: s.Pos, Arg: "beside", Wrong: s.Beside, Among: names,
			Message: fmt.Sprintf("no earlier scenario is named %q; %s", s.Beside, has),
			Example: `scenario("payments", …, beside = "orders")`})
	}
	for _, round := range p.Rounds() {
		for n, i := range round {
			for _, j := range round[:n] {
				checkDisjoint(found, &p.Scenarios[j], &p.Scenarios[i])
			}
		}
	}
}

// checkDisjoint reports a topic or group that two concurrent scenarios share.
func checkDisjoint(found *problems, a, b *Scenario) {
	const hint = `scenario("both", produce("orders", rate = "1k/s"), produce("payments", rate = "50/s"), duration = "30s")`
	for _, t := range b.Topics() {
		if slices.ContainsFunc(a.Topics(), func(o Topic) bool { return o.Name == t.Name }) {
			found.add(b.Pos, "beside",
				fmt.Sprintf("scenarios %q and %q run concurrently and both use topic %q: put its flows into one scenario",
					a.Name, b.Name, t.Name), hint)
			return
		}
	}
	for _, g := range b.GroupNames() {
		if slices.Contains(a.GroupNames(), g) {
			found.add(b.Pos, "beside",
				fmt.Sprintf("scenarios %q and %q run concurrently and both use group %q: put its flows into one scenario",
					a.Name, b.Name, g), hint)
			return
		}
	}
}
