package acl

import (
	"fmt"
	"strings"
)

// Filter selects rules.
type Filter struct {
	Type            Type    // or Any
	Pattern         Pattern // or Any, or Match
	Name            *string // nil: any
	Principal, Host *string // nil: any
	Op              Op      // or Any; implied operations do not match
	Permission      Permission
}

// Check validates a filter. Unknown positive values are valid and match nothing. Errors: ErrRule.
func (f Filter) Check() error {
	if f.Type < Any || f.Pattern < Any || f.Op < Any || f.Permission < Any {
		return fmt.Errorf("%w: filter with resource type %d, pattern type %d, operation %d, permission %d; use 1 for any",
			ErrRule, f.Type, f.Pattern, f.Op, f.Permission)
	}
	return nil
}

// Exact returns the only rule that the filter can match, if the filter is that specific.
func (f Filter) Exact() (r Rule, ok bool) {
	if f.Name == nil || f.Principal == nil || f.Host == nil || f.Type == Any || f.Pattern < Literal || f.Op == Any || f.Permission == Any {
		return r, false
	}
	return Rule{f.Type, f.Pattern, *f.Name, *f.Principal, *f.Host, f.Op, f.Permission}, true
}

// Matches reports whether the filter selects r.
func (f Filter) Matches(r Rule) bool {
	return (f.Type == Any || f.Type == r.Type) && f.matchesName(r) && matchesText(f.Principal, r.Principal) && matchesText(f.Host, r.Host) &&
		(f.Op == Any || f.Op == r.Op) && (f.Permission == Any || f.Permission == r.Permission)
}

func matchesText(want *string, got string) bool { return want == nil || *want == got }

func (f Filter) matchesName(r Rule) bool {
	if f.Pattern != Any && f.Pattern != Match && f.Pattern != r.Pattern {
		return false
	}
	if f.Name == nil || *f.Name == r.Name {
		return true
	}
	return f.Pattern == Match && r.covers(*f.Name)
}

// covers reports whether r applies to the resource with this name.
func (r Rule) covers(name string) bool {
	if r.Pattern == Prefixed {
		return strings.HasPrefix(name, r.Name)
	}
	return r.Name == name || r.Name == Wildcard
}
