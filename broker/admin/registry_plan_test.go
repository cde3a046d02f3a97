package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/wire/schema"
)

// Only --prune, or an adoption, removes a setting that the source lacks.
func TestImportPlanKeepsSettings(t *testing.T) {
	registry := func(versions int, global, subject scopeSettings) *snapshot {
		s := &snapshot{versions: map[versionKey]SchemaVersion{}, highest: map[string]int{},
			scopes: map[string]scopeSettings{"": global, "a": subject}}
		for i := range versions {
			v := SchemaVersion{Subject: "a", Version: i + 1, ID: i + 1, Type: schema.Avro, Schema: `"int"`}
			s.all, s.versions[v.key()] = append(s.all, v), v
		}
		return s
	}
	const kept, removed = "[compatibility=FULL compatibilityPolicy=LENIENT] [mode=READONLY]", "[compatibility=FULL] []"
	for _, c := range []struct {
		inSource, inTarget int
		o                  ImportOptions
		want               string
	}{
		{1, 0, ImportOptions{}, kept},
		{1, 1, ImportOptions{}, "the target has 2 versions or settings"},
		{1, 1, ImportOptions{Merge: true}, kept},
		{1, 1, ImportOptions{Prune: true}, removed},
		{1, 0, ImportOptions{Prune: true}, removed},
		{1, 1, ImportOptions{adopting: true}, removed},
		{0, 1, ImportOptions{Prune: true}, "the source lists no schemas"},
	} {
		source := registry(c.inSource, scopeSettings{config: map[string]any{"compatibility": "FULL"}}, scopeSettings{})
		target := registry(c.inTarget, scopeSettings{config: map[string]any{"compatibility": "NONE", "compatibilityPolicy": "LENIENT"}},
			scopeSettings{mode: "READONLY"})
		p, err := planImport(source, target, c.o)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(p.wanted[""], p.wanted["a"])
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
