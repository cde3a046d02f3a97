package plan

import (
	"fmt"
	"slices"
)

// checkLifecycles validates what a lifecycle requires of its scenario. Package script has validated its steps.
func checkLifecycles(found *problems, s *Scenario) {
	stray := func(pos Pos, v *Value) {
		if v.UsesEntity() {
			found.add(pos, "", "gen.entity(…) has a value only in the steps of a lifecycle(…): to use one value in several places "+
				"of a record, share it", "id = gen.shared(gen.uuid())")
		}
	}
	for i := range s.Produce {
		if p := &s.Produce[i]; p.Step == nil {
			for _, v := range p.Generators() {
				stray(p.Pos, v)
			}
		}
	}
	for _, f := range s.Processes() {
		if f.Process.Value != nil {
			stray(f.Pos, f.Process.Value)
		}
	}
	if !s.HasLifecycle() {
		return
	}

	if s.Closed() || s.Count > 0 {
		found.add(s.Pos, "executor", "a lifecycle(…) needs a rate at which its entities begin: give stages, a rate and a duration, or find_max_rate(…)",
			`rate = "100/s", duration = "1m"`)
	} else if problem := s.EntityLimit(); problem != "" {
		found.add(s.Pos, "", problem, "")
	}
	for _, r := range s.AllReplies() {
		if len(r.When) == 0 && !r.ExpectsNone() && s.repeatsRequestID(r) {
			found.add(r.Pos, "match", fmt.Sprintf("an entity sends several requests to %q with the same ID: "+
				"match by a part that each step generates separately, or select one step with when", r.To),
				`value = dict(order, event = gen.uuid()) in the steps, and match = "value.event"`)
		}
	}
}

// repeatsRequestID reports whether an entity can send two requests whose ID is its key or one of its fields. The run
// detects the other ways to repeat an ID.
func (s *Scenario) repeatsRequestID(r *Replies) bool {
	perEntity := func(p *Produce) bool {
		if p.Step == nil || p.Topic.Name != r.To {
			return false
		}
		return r.Request.Kind == "key" || (r.Request.Kind == "field" &&
			slices.ContainsFunc(p.Value.Fields, func(f Field) bool { return f.Name == r.Request.Name && f.Value.Entity != 0 }))
	}
	for i := range s.Produce {
		if !perEntity(&s.Produce[i]) {
			continue
		}
		first, flows := s.Lifecycle(i)
		for j, later := range Reachable(Steps(flows), i-first) {
			if later && perEntity(&flows[j]) {
				return true
			}
		}
	}
	return false
}

// UsesEntity reports whether the value contains a field of an entity.
func (v *Value) UsesEntity() (found bool) {
	v.Walk(func(v *Value) { found = found || v.Entity != 0 })
	return found
}

// FixedPerEntity reports whether the value is the same in all records of an entity.
func (v Value) FixedPerEntity() bool {
	if v.Entity != 0 || v.Kind == ValueConst {
		return true
	}
	composed := v.ChoosesRows() || slices.Contains([]string{ValueJSON, ValueTemplate, ValueField, ValueBinary, ValueEncoded}, v.Kind)
	return composed &&
		!slices.ContainsFunc(v.Fields, func(f Field) bool { return !f.Value.FixedPerEntity() }) &&
		!slices.ContainsFunc(v.List, func(e Value) bool { return !e.FixedPerEntity() })
}
