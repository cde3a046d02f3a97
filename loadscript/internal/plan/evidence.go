package plan

import "slices"

// AddEvidence tells the user what a scenario needs if ForbidsAllReplies holds.
const AddEvidence = "count = 0 also holds for a stopped application: add watch(GROUP), a replies(…) that expects replies, " +
	"or --hook verify=COMMAND"

// ForbidsAllReplies reports whether the scenario has replies(…) flows, and all have count = 0.
func (s *Scenario) ForbidsAllReplies() bool {
	return s.Replies != nil && !slices.ContainsFunc(s.AllReplies(), func(r *Replies) bool { return !r.ExpectsNone() })
}

// checkedLater reports whether a scenario after scenario i expects replies to the same topic of requests, or checks the
// records of an output. An earlier one proves nothing, because the requests of scenario i may stop the application.
func (p *Plan) checkedLater(i int) bool {
	first := p.Scenarios[i].Replies
	answers := func(r *Replies) bool { return !r.ExpectsNone() && r.To == first.To }
	checksOutput := func(c Consume) bool { return c.ChecksContent() && !p.writes(c.Topic.Name) }
	return first != nil && slices.ContainsFunc(p.Scenarios[i+1:], func(s Scenario) bool {
		return slices.ContainsFunc(s.AllReplies(), answers) || slices.ContainsFunc(s.Consume, checksOutput)
	})
}

// lacksEvidence warns if nothing in the script can show that the application works during scenario i.
func (p *Plan) lacksEvidence(i int) []Problem {
	s := &p.Scenarios[i]
	if !s.ForbidsAllReplies() || len(s.Watch) > 0 || p.checkedLater(i) {
		return nil
	}
	return []Problem{{Pos: s.Replies.Pos, Warning: true, Message: AddEvidence + "; without one, the run is invalid"}}
}
