package meta

import (
	"maps"
	"testing"
)

func TestTopicDefaults(t *testing.T) {
	declared := map[string]string{"default.a": "1", "default.b": "2", "b": "3", "c": "4"}
	stored := StoredSettings(declared)
	// A release without topic defaults reads a, b and c.
	if want := (map[string]string{"a": "1", "inherited.a": "", "default.b": "2", "b": "3", "c": "4"}); !maps.Equal(stored, want) {
		t.Errorf("stored %v, want %v", stored, want)
	}
	if !maps.Equal(StoredSettings(stored), stored) || !maps.Equal(DeclaredSettings(stored), declared) {
		t.Errorf("stored twice: %v; declared again: %v", StoredSettings(stored), DeclaredSettings(stored))
	}
	overrides, defaults := SplitSettings(WithDefault(WithoutSetting(stored, "a"), "c", "5"))
	if !maps.Equal(overrides, map[string]string{"b": "3"}) || !maps.Equal(defaults, map[string]string{"b": "2", "c": "5"}) {
		t.Errorf("overrides %v, defaults %v", overrides, defaults)
	}
}
