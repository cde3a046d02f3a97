package authn

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// maxGroupBytes limits a user's groups as a JSON list, the form in which every forwarded request carries them.
const maxGroupBytes = 16 << 10

// groupsOf returns the groups that a token's claim lists, sorted and distinct. A missing claim means none. A claim that
// cannot be read in full is an error, because a user who lost a group would escape its deny rules.
func groupsOf(claims map[string]any, name string) (groups []string, err error) {
	if name == "" {
		return nil, nil
	}
	refuse := func(why string) ([]string, error) {
		return nil, fmt.Errorf("the token's claim %q (sasl.oauthbearer.groups.claim.name) %s", name, why)
	}
	value, ok := lookUp(claims, name)
	if !ok {
		return refuse("is inside a claim that is not an object")
	}
	switch value := value.(type) {
	case nil:
		if omitted(claims, name) {
			return refuse("is only a reference to the provider, as Entra ID sends beyond 200 groups; " +
				"limit the claim to the groups that are assigned to the application")
		}
	case string:
		groups = []string{value}
		if name == "scope" || name == "scp" { // RFC 8693 separates scopes by spaces; other names may contain them
			groups = strings.Fields(value)
		}
	case []any:
		for _, item := range value {
			group, ok := item.(string)
			if !ok {
				return refuse("lists a value that is not a string")
			}
			groups = append(groups, group)
		}
	default:
		return refuse("is neither a string nor a list of strings")
	}
	slices.Sort(groups)
	groups = slices.Compact(groups)
	if text, _ := json.Marshal(groups); len(text) > maxGroupBytes { // strings always encode
		return refuse(fmt.Sprintf("exceeds %d KiB; let the provider list fewer groups", maxGroupBytes>>10))
	}
	return groups, nil
}

// lookUp returns the claim with a name, or else the one at that dotted path, or nil. ok is false if the path leads
// through a value that is not an object.
func lookUp(claims map[string]any, name string) (value any, ok bool) {
	if value, found := claims[name]; found {
		return value, true
	}
	ok = true
	for i := range len(name) { // any dot may be part of a name, as in resource_access.kafka.example.com.roles
		if name[i] != '.' || claims[name[:i]] == nil {
			continue
		}
		inner, isObject := claims[name[:i]].(map[string]any)
		value, valid := lookUp(inner, name[i+1:])
		if value != nil {
			return value, true
		}
		ok = ok && isObject && valid
	}
	return nil, ok
}

// omitted reports whether the provider has replaced a claim with a reference: a distributed or aggregated claim of
// OpenID Connect, or Entra ID's hasgroups.
func omitted(claims map[string]any, name string) bool {
	references, _ := claims["_claim_names"].(map[string]any)
	for claim := range references {
		if claim == name || strings.HasPrefix(name, claim+".") {
			return true
		}
	}
	return name == "groups" && (claims["hasgroups"] == true || claims["hasgroups"] == "true")
}
