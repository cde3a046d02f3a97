package gen

import (
	"encoding/json"
	"strings"

	"github.com/streambus/streambus/internal/shape"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Layout is the shape.Layout of the JSON that several generators make. It is open wherever the plan does not tell the
// members, as for the records of a file.
type Layout []plan.Value

// Members implements shape.Layout.
func (l Layout) Members(path []string) (members []shape.Member, open bool) {
	for _, v := range l {
		found, unknown := valueMembers(v, path)
		members, open = append(members, found...), open || unknown
	}
	return members, open
}

func valueMembers(v plan.Value, path []string) (members []shape.Member, open bool) {
	switch {
	case v.Schema != nil && v.Schema.Kind == "json":
		if parsed, err := ParseJSONSchema(v.Schema); err == nil {
			return parsed.Members(path)
		}
	case v.Kind == plan.ValueJSON, v.Kind == plan.ValueList, v.Kind == plan.ValuePick:
		for _, f := range v.Fields {
			if len(path) == 0 {
				members = append(members, shape.Member{Name: f.Name})
			} else if f.Name == path[0] {
				return valueMembers(f.Value, path[1:])
			}
		}
		found, open := Layout(v.List).Members(path)
		return append(members, found...), open
	case v.Kind == plan.ValueConst, v.Kind == plan.ValueTemplate && v.Markup == "":
		// Outside a string, a placeholder can only have been a value if this is valid JSON.
		var document any
		if json.Unmarshal([]byte(placeholder.ReplaceAllString(v.Text, "null")), &document) == nil {
			return documentMembers(document, path)
		}
	}
	return nil, true
}

// documentMembers takes null for a placeholder. A string is open too, because it may be sent without its quotes.
func documentMembers(document any, path []string) (members []shape.Member, open bool) {
	switch d := document.(type) {
	case []any:
		for _, item := range d {
			found, unknown := documentMembers(item, path)
			members, open = append(members, found...), open || unknown
		}
	case map[string]any:
		for name, value := range d {
			switch {
			case strings.Contains(name, "null"):
				open = true
			case len(path) == 0:
				members = append(members, shape.Member{Name: name})
			case name == path[0]:
				found, unknown := documentMembers(value, path[1:])
				members, open = found, open || unknown
			}
		}
	default:
		open = true
	}
	return members, open
}
