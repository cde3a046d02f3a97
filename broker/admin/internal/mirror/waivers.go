package mirror

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// waivableKinds are the kinds of checks that can differ.
var waivableKinds = []string{"topic", "partition", "setting", "override", "broker", "group", "acl", "access", "quota", "rollback"}

// Waiver accepts the differences of one kind of Check, or of those whose names match a pattern.
type Waiver struct{ kind, pattern string }

// ParseWaiver parses KIND or KIND:NAME. NAME is a pattern of path.Match, except that * matches / too.
func ParseWaiver(text string) (Waiver, error) {
	kind, pattern, named := strings.Cut(text, ":")
	if !named {
		pattern = "*"
	}
	if !slices.Contains(waivableKinds, kind) {
		return Waiver{}, fmt.Errorf("cannot waive %q: the kinds of checks are %s", text, strings.Join(waivableKinds, ", "))
	}
	if _, err := path.Match(pattern, ""); err != nil || pattern == "" {
		return Waiver{}, fmt.Errorf("cannot waive %q: give KIND, or KIND:NAME with a name or pattern from the table", text)
	}
	return Waiver{kind, pattern}, nil
}

func (w Waiver) covers(c Check) bool {
	if c.Kind != w.kind {
		return false
	}
	match, _ := path.Match(strings.ReplaceAll(w.pattern, "/", "\x00"), strings.ReplaceAll(c.Name, "/", "\x00"))
	return match || c.Name == w.pattern
}

func waived(c Check, waivers []Waiver) bool {
	return slices.ContainsFunc(waivers, func(w Waiver) bool { return w.covers(c) })
}

// unwaived returns the sorted differences that no waiver covers.
func unwaived(checks []Check, waivers []Waiver) []Check {
	return slices.DeleteFunc(sortedDifferences(checks), func(c Check) bool { return waived(c, waivers) })
}
