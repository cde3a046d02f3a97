package authn

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestGroupsOf(t *testing.T) {
	for _, c := range []struct{ name, claims, groups, why string }{
		{"", `{"groups": ["a"], "": ["b"]}`, "", ""},
		{"groups", `{}`, "", ""},
		{"groups", `{"groups": null}`, "", ""},
		{"groups", `{"Groups": ["a"]}`, "", ""},
		{"groups", `{"groups": ["b", "a", "b", "A"]}`, "A|a|b", ""},
		{"groups", `{"groups": "site ops,x"}`, "site ops,x", ""},
		{"scope", `{"scope": "write read"}`, "read|write", ""},
		{"scp", `{"scp": "write read"}`, "read|write", ""},
		{"https://example.com/groups", `{"https://example.com/groups": ["a"]}`, "a", ""},
		{"realm_access.roles", `{"realm_access": {"roles": ["a"]}}`, "a", ""},
		{"realm_access.roles", `{"realm_access": {}}`, "", ""},
		{"a.b", `{"a.b": ["literal"], "a": {"b": ["nested"]}}`, "literal", ""},
		{"resource_access.kafka.prod.roles", `{"resource_access": {"kafka": {}, "kafka.prod": {"roles": ["a"]}}}`, "a", ""},
		{"roles", `{"roles": ["a"], "hasgroups": true, "_claim_names": {"groups": "src1"}}`, "a", ""},
		{"realm_access.roles", `{"realm_access": ["a"]}`, "", "not an object"},
		{"groups", `{"groups": {"a": true}}`, "", "neither a string nor a list"},
		{"groups", `{"groups": ["a", 7]}`, "", "not a string"},
		{"groups", `{"_claim_names": {"groups": "src1"}}`, "", "beyond 200 groups"},
		{"groups", `{"hasgroups": true}`, "", "beyond 200 groups"},
		{"access.roles", `{"_claim_names": {"access": "src1"}}`, "", "only a reference"},
		{"groups", fmt.Sprintf(`{"groups": %q}`, strings.Repeat("g", maxGroupBytes)), "", "exceeds 16 KiB"},
		{"groups", fmt.Sprintf(`{"groups": %q}`, strings.Repeat("<", maxGroupBytes/4)), "", "exceeds 16 KiB"}, // when escaped
	} {
		var claims map[string]any
		if err := json.Unmarshal([]byte(c.claims), &claims); err != nil {
			t.Fatal(err)
		}
		groups, err := groupsOf(claims, c.name)
		if strings.Join(groups, "|") != c.groups || (err == nil) != (c.why == "") || !strings.Contains(fmt.Sprint(err), c.why) {
			t.Errorf("%q in %.100s: %q, %v", c.name, c.claims, groups, err)
		}
	}
}

func FuzzGroupsOf(f *testing.F) {
	f.Add("a.b", `{"a": {"b": ["y", "x"]}, "_claim_names": {"a": "src1"}}`)
	f.Fuzz(func(t *testing.T, name, text string) {
		var claims map[string]any
		if json.Unmarshal([]byte(text), &claims) != nil {
			return
		}
		groups, err := groupsOf(claims, name)
		if err != nil && groups != nil || !slices.IsSorted(groups) || len(strings.Join(groups, "")) > maxGroupBytes {
			t.Errorf("%q, %v", groups, err)
		}
	})
}
