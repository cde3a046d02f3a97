package registry

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
)

// A data contract is the metadata and the rule set of a schema. Both are JSON objects that the registry stores, and that
// clients interpret.

// versionProperty is the property of the metadata that repeats the version's number. It lets one schema have several
// versions, each with an ID of its own.
const versionProperty = "confluent:version"

// Properties returns the properties in the schema's metadata.
func (s *Schema) Properties() map[string]string {
	var m struct{ Properties map[string]string }
	_ = json.Unmarshal(s.Metadata, &m) // other metadata has none
	return m.Properties
}

// HasRule reports whether the schema has a rule of a type, such as CEL.
func (s *Schema) HasRule(kind string) bool {
	type rule struct{ Type string }
	var set struct{ DomainRules, MigrationRules, EncodingRules []rule }
	_ = json.Unmarshal(s.RuleSet, &set) // another rule set has none
	return slices.Contains(slices.Concat(set.DomainRules, set.MigrationRules, set.EncodingRules), rule{kind})
}

type members = map[string]json.RawMessage

// membersOf returns the members of a JSON object that are not empty. Clients differ in whether they send those.
func membersOf(object json.RawMessage) members {
	var m members
	if json.Unmarshal(object, &m) != nil || m == nil {
		return members{}
	}
	maps.DeleteFunc(m, func(_ string, v json.RawMessage) bool {
		return slices.Contains([]string{"null", "{}", "[]"}, string(v))
	})
	return m
}

// withVersion returns metadata in which versionProperty is a number, or absent if that is 0.
func withVersion(metadata json.RawMessage, number int64) json.RawMessage {
	m := membersOf(metadata)
	properties := members{}
	_ = json.Unmarshal(m["properties"], &properties) // absent
	delete(properties, versionProperty)
	if number > 0 {
		properties[versionProperty] = mustJSON(strconv.FormatInt(number, 10))
	}
	m["properties"] = mustJSON(properties)
	if len(properties) == 0 {
		delete(m, "properties")
	}
	return mustJSON(m)
}

// acceptsContract reports whether a version has the metadata and rules of a request, where that has any. Only one side
// need have versionProperty.
func (s *Schema) acceptsContract(v Version) bool {
	if s.RuleSet != nil && !bytes.Equal(mustJSON(membersOf(s.RuleSet)), mustJSON(membersOf(v.RuleSet))) {
		return false
	}
	if s.Metadata == nil {
		return true
	}
	stored, numbered := v.Properties()[versionProperty]
	if !numbered {
		stored = strconv.Itoa(int(v.Number))
	}
	wanted, asked := s.Properties()[versionProperty]
	return (!asked || wanted == stored) && bytes.Equal(withVersion(s.Metadata, 0), withVersion(v.Metadata, 0))
}

// mergeContracts merges metadata, or rule sets. A later one overrides the tags of a path, a property, a rule of the same
// name, and any other member. A single one stays as it is, and none gives nil.
func mergeContracts(layers ...json.RawMessage) json.RawMessage {
	layers = slices.DeleteFunc(layers, func(layer json.RawMessage) bool { return layer == nil })
	if len(layers) < 2 {
		return append(layers, nil)[0]
	}
	merged := members{}
	for _, layer := range layers {
		for name, value := range membersOf(layer) {
			merged[name] = mergeMember(merged[name], value)
		}
	}
	return canonicalJSON(mustJSON(merged))
}

func mergeMember(earlier, later json.RawMessage) json.RawMessage {
	var object members
	if json.Unmarshal(earlier, &object) == nil && json.Unmarshal(later, &object) == nil {
		return mustJSON(object)
	}
	var kept, added []json.RawMessage
	if json.Unmarshal(earlier, &kept) != nil || json.Unmarshal(later, &added) != nil {
		return later
	}
	identity := func(item json.RawMessage) string { // of a rule, or of a sensitive property
		if name := membersOf(item)["name"]; name != nil {
			return string(name)
		}
		return string(item)
	}
	replaced := map[string]bool{}
	for _, item := range added {
		replaced[identity(item)] = true
	}
	return mustJSON(append(slices.DeleteFunc(kept, func(item json.RawMessage) bool { return replaced[identity(item)] }), added...))
}
