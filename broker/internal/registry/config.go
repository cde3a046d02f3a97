package registry

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/wire/schema"
)

// Config is the configuration of a subject, a context or the registry, with the field names of the REST API. A stored
// one is immutable, and keeps the fields of other registries that this one does not support.
type Config map[string]json.RawMessage

// The supported fields of a Config.
const (
	LevelField  = "compatibilityLevel"
	policyField = "compatibilityPolicy"
	groupField  = "compatibilityGroup"
	aliasField  = "alias"
)

// contractFields add metadata or rules to each new version.
var contractFields = []string{"defaultMetadata", "overrideMetadata", "defaultRuleSet", "overrideRuleSet"}

// complete returns a new version's "Metadata" or "RuleSet" between the configured default and override.
func (c Config) complete(part string, own json.RawMessage) json.RawMessage {
	return mergeContracts(canonicalJSON(c["default"+part]), own, canonicalJSON(c["override"+part]))
}

// text returns a string field, or "".
func (c Config) text(field string) (s string) {
	_ = json.Unmarshal(c[field], &s) // absent, or not a string
	return s
}

// Level returns the compatibility level, or "" if none is set.
func (c Config) Level() schema.Level { return schema.Level(c.text(LevelField)) }

// with returns c overridden by the fields of o. A null field changes nothing, and an empty string removes the field.
func (c Config) with(o Config) Config {
	out := Config{}
	maps.Copy(out, c)
	for field, value := range o {
		switch string(value) {
		case "null":
		case `""`:
			delete(out, field)
		default:
			out[field] = value
		}
	}
	return out
}

// checked validates a requested change of a scope's configuration, and returns it in its stored spelling.
func (c Config) checked(scope string) (Config, error) {
	out := Config{}
	for _, field := range slices.Sorted(maps.Keys(c)) {
		value, text := c[field], c.text(field)
		switch isText := len(value) > 0 && value[0] == '"'; {
		case string(value) == "null": // many clients serialize their unset fields so
			continue
		case field == LevelField:
			level, err := schema.ParseLevel(text)
			if err != nil {
				return nil, Errorf(InvalidConfig, "Invalid compatibility level: %v.", err)
			}
			value = mustJSON(level)
		case field == policyField && isText:
			if p := schema.Policy(text); p != schema.Strict && p != schema.Lenient && p != schema.Sound && p != "" {
				return nil, Errorf(InvalidConfig, "Invalid compatibility policy %.40q: use STRICT, LENIENT or SOUND.", text)
			}
		case field == aliasField && isText && !isScope(scope):
			if err := checkSubject(text); err != nil && text != "" {
				return nil, err
			}
		case field == groupField && isText && len(text) <= maxSubject:
		case slices.Contains(contractFields, field) && (string(value) == `""` || value[0] == '{' && len(value) <= maxContractBytes/4):
			value = canonicalJSON(value)
		case field == "normalize" && string(value) == "true": // equality always ignores spelling
		case slices.Contains([]string{"normalize", "validateFields", "validateRules", "validateNewSchemas"}, field) &&
			string(value) == "false":
		default:
			return nil, Errorf(InvalidConfig, "The configuration %.40s=%.40s is not supported here. The supported fields are "+
				"compatibility, compatibilityPolicy, compatibilityGroup, normalize, %s and, for a subject, alias.",
				field, value, strings.Join(contractFields, ", "))
		}
		out[field] = value
	}
	if len(out) == 0 {
		return nil, Errorf(InvalidConfig, `The request sets nothing. Example: {"compatibility":"FULL"}. `+
			`A null changes nothing; DELETE removes a configuration.`)
	}
	return out, nil
}

// Mode says which writes a subject accepts.
type Mode string

// The modes. ReadOnlyOverride makes a context or the registry read-only whatever the modes of its subjects.
const (
	ReadWrite        Mode = "READWRITE"
	ReadOnly         Mode = "READONLY"
	ReadOnlyOverride Mode = "READONLY_OVERRIDE"
	Import           Mode = "IMPORT"
)

func (m Mode) valid() bool {
	return m == ReadWrite || m == ReadOnly || m == ReadOnlyOverride || m == Import
}

// permit returns an error unless the mode allows a write. mayImport is the caller's permission for IMPORT mode.
func (m Mode) permit(subject string, mayImport bool) error {
	switch {
	case m == Import && !mayImport:
		return Errorf(Denied, "Subject '%s' is in IMPORT mode, which requires AlterConfigs on the cluster.", subject)
	case m != Import && m != ReadWrite:
		return Errorf(NotPermitted, "Subject '%s' is in read-only mode (%.40s). Set its mode to READWRITE to change it.", subject, m)
	}
	return nil
}
