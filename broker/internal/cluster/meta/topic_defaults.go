package meta

import (
	"maps"
	"strings"
)

// A topic default is a value that one topic inherits in place of the broker's. Clients set it as DefaultPrefix+NAME. It
// is no override, so tools that copy or reconcile overrides leave it alone.
//
// Topic.Settings holds the value in effect under the setting's own name, so a release without topic defaults applies it:
//
//	declared by clients     stored
//	default.NAME=D          NAME=D  inherited.NAME=
//	default.NAME=D  NAME=V  NAME=V  default.NAME=D
const (
	DefaultPrefix   = "default."
	inheritedPrefix = "inherited."
)

// DeclaredSettings returns a copy of a topic's stored settings in the form that clients use.
func DeclaredSettings(stored map[string]string) map[string]string {
	declared := make(map[string]string, len(stored))
	for key, value := range stored {
		if _, inherited := stored[inheritedPrefix+key]; inherited {
			declared[DefaultPrefix+key] = value
		} else if !strings.HasPrefix(key, inheritedPrefix) {
			declared[key] = value
		}
	}
	return declared
}

// StoredSettings is the inverse of DeclaredSettings. It leaves settings that are already in the stored form as they are.
func StoredSettings(declared map[string]string) map[string]string {
	stored := maps.Clone(declared)
	for key, value := range declared {
		name, isDefault := strings.CutPrefix(key, DefaultPrefix)
		if _, overridden := declared[name]; isDefault && !overridden {
			delete(stored, key)
			stored[name], stored[inheritedPrefix+name] = value, ""
		}
	}
	return stored
}

// SplitSettings separates a topic's stored settings into its overrides and its defaults, both by the settings' names.
func SplitSettings(stored map[string]string) (overrides, defaults map[string]string) {
	overrides, defaults = map[string]string{}, map[string]string{}
	for key, value := range DeclaredSettings(stored) {
		if name, isDefault := strings.CutPrefix(key, DefaultPrefix); isDefault {
			defaults[name] = value
		} else {
			overrides[key] = value
		}
	}
	return overrides, defaults
}

// WithoutSetting returns a copy of a topic's stored settings that has neither an override nor a default for a name.
func WithoutSetting(stored map[string]string, name string) map[string]string {
	stored = maps.Clone(stored)
	for _, prefix := range []string{"", DefaultPrefix, inheritedPrefix} {
		delete(stored, prefix+name)
	}
	return stored
}

// WithDefault returns a copy of a topic's stored settings in which a default is in effect.
func WithDefault(stored map[string]string, name, value string) map[string]string {
	declared := DeclaredSettings(WithoutSetting(stored, name))
	declared[DefaultPrefix+name] = value
	return StoredSettings(declared)
}
