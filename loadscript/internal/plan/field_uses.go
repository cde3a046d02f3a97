package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/shape"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
)

// FieldUse is a place where a script reads a field of the values in a topic.
type FieldUse struct {
	Pos   Pos
	Arg   string // the argument of the call at Pos
	Topic string
	// Schema decodes the values. It is nil if they are JSON, or if a registry has their schemas.
	Schema *Schema
	// Values generate the requests in Topic. It is nil for a use that reads other records.
	Values []Value
	Path   string
	// Op is the operator of a Condition on the field, and empty for any other use.
	Op string
	// Silent says that the run would pass if no record had the field.
	Silent bool
}

// FieldUses lists the fields that the scenario's consume(…) and replies(…) flows read.
func (s *Scenario) FieldUses() (list []FieldUse) {
	add := func(in FieldUse, arg string, l Locator, op string) {
		if l.Kind == "field" {
			in.Arg, in.Path, in.Op, in.Silent = arg, l.Name, op, in.Silent || op == "missing"
			list = append(list, in)
		}
	}
	for _, f := range s.Consume {
		for _, c := range f.Expect {
			add(FieldUse{Pos: f.Pos, Topic: f.Topic.Name, Schema: f.Schema}, "expect", c.Part, c.Op)
		}
	}
	for _, r := range s.AllReplies() {
		request := FieldUse{Pos: r.Pos, Topic: r.To, Schema: s.RequestSchema(r)}
		for _, p := range s.Produce {
			if p.Topic.Name == r.To {
				request.Values = append(request.Values, p.Value)
			}
		}
		if !r.ExpectsNone() {
			add(request, "match", r.Request, "")
		}
		if r.Count != nil {
			add(request, "count", r.Count.Part, "")
		}
		for _, c := range r.When {
			add(request, "when", c.Part, c.Op)
		}
		for i, o := range r.Outputs() {
			reply := FieldUse{Pos: r.Pos, Topic: o.Topic}
			if i == 0 {
				reply.Schema = r.Schema
			}
			if !r.ExpectsNone() {
				add(reply, "reply_match", o.Reply, "")
			}
			add(reply, "distinct", r.Distinct, "")
			for _, c := range o.Expect {
				add(reply, "expect", c.Part, c.Op)
				add(request, "expect", c.Request, "")
			}
			reply.Silent = r.ExpectsNone() // a filter that matches nothing hides every forbidden record
			for _, c := range r.ReplyWhen {
				add(reply, "reply_when", c.Part, c.Op)
			}
		}
	}
	return list
}

// Elements returns the names in the path.
func (u FieldUse) Elements() []string {
	return strings.Split(strings.Replace(u.Path, "[].", ".", 1), ".")
}

// TestsPresence reports whether the use only asks if a record has the field.
func (u FieldUse) TestsPresence() bool { return u.Op == "exists" || u.Op == "missing" }

// CheckValues compares the path with the layout of the generated requests. A scenario may leave out a field on purpose, so
// the use may test for the presence of any field.
func (u FieldUse) CheckValues(layout shape.Layout) *Problem {
	if u.TestsPresence() {
		return nil
	}
	return u.check(layout, "the scenario's records in topic "+u.Topic+" have")
}

// Check compares the path with the layout of the topic's values. It returns nil if they agree, and a Problem that is only a
// Warning if the field exists but the operator cannot test it.
func (u FieldUse) Check(layout shape.Layout) *Problem {
	return u.check(layout, "the schema of topic "+u.Topic+" has")
}

func (u FieldUse) check(layout shape.Layout, subject string) *Problem {
	path := u.Elements()
	for i, name := range path {
		members, open := layout.Members(path[:i])
		named := slices.DeleteFunc(slices.Clone(members), func(m shape.Member) bool { return m.Name != name })
		if open {
			continue
		}
		if len(named) == 0 {
			return &Problem{Pos: u.Pos, Arg: u.Arg, Message: subject + " " + u.UnknownField(i, members)}
		}
		testsPresence := i == len(path)-1 && u.TestsPresence()
		if testsPresence && !slices.ContainsFunc(named, func(m shape.Member) bool { return !m.Defaulted }) {
			return &Problem{Pos: u.Pos, Arg: u.Arg, Warning: true, Message: fmt.Sprintf(
				`"value.%s %s" cannot tell whether a record of %s sets the field, because Protobuf gives a field without presence `+
					`its default value: compare it with that value, or declare it optional`, u.Path, u.Op, u.Topic)}
		}
	}
	return nil
}

// UnknownField describes a path whose element i is none of the members, and gives the right spelling if there is one.
func (u FieldUse) UnknownField(i int, members []shape.Member) string {
	path := u.Elements()
	message := "no field value." + strings.Join(path[:i+1], ".")
	var names []string
	for _, m := range members {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	right := diag.Nearest(path[i], names)
	if j := slices.IndexFunc(members, func(m shape.Member) bool { return m.Alias != "" && m.Alias == path[i] }); j >= 0 {
		right = members[j].Name
	}
	switch {
	case right != "":
		return fmt.Sprintf("%s: did you mean value.%s?", message, strings.Join(slices.Concat(path[:i], []string{right}, path[i+1:]), "."))
	case len(names) == 0:
		return fmt.Sprintf("%s: %s has no fields", message, strings.Join(append([]string{"value"}, path[:i]...), "."))
	}
	return fmt.Sprintf("%s: the fields there are %s", message, diag.Clip(strings.Join(names, ", "), 200))
}
