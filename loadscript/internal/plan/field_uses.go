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

// Check compares the path with the layout of the topic's values. It returns nil if they agree, and a Problem that is only a
// Warning if the field exists but the operator cannot test it.
func (u FieldUse) Check(layout shape.Layout) *Problem {
	path := strings.Split(strings.Replace(u.Path, "[].", ".", 1), ".")
	for i, name := range path {
		members, open := layout.Members(path[:i])
		named := slices.DeleteFunc(slices.Clone(members), func(m shape.Member) bool { return m.Name != name })
		if open {
			continue
		}
		if len(named) == 0 {
			return &Problem{Pos: u.Pos, Arg: u.Arg, Message: u.unknownField(path, i, members)}
		}
		testsPresence := i == len(path)-1 && (u.Op == "exists" || u.Op == "missing")
		if testsPresence && !slices.ContainsFunc(named, func(m shape.Member) bool { return !m.Defaulted }) {
			return &Problem{Pos: u.Pos, Arg: u.Arg, Warning: true, Message: fmt.Sprintf(
				`"value.%s %s" cannot tell whether a record of %s sets the field, because Protobuf gives a field without presence `+
					`its default value: compare it with that value, or declare it optional`, u.Path, u.Op, u.Topic)}
		}
	}
	return nil
}

// unknownField describes a path whose element i is none of the members, and gives the right spelling if there is one.
func (u FieldUse) unknownField(path []string, i int, members []shape.Member) string {
	message := fmt.Sprintf("the schema of topic %s has no field value.%s", u.Topic, strings.Join(path[:i+1], "."))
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
